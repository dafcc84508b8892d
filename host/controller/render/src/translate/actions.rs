//! The actions of the native translator. They call the functions that templates call.

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::translation::{Action, Items, Server};
use minijinja::{
    Error, State, Value,
    value::{Kwargs, Rest},
};
use serde_json::Value as Json;

use super::native::{charge, convert, size};
use crate::{blocks, resources::Resources, server::server, session::safe, unit_list::render_each, values};

type Keywords = BTreeMap<String, Value>;

/// Returns the text that the action prints.
pub(super) fn perform(state: &mut State, action: Action<'_>) -> Result<Value, Error> {
    match action {
        Action::MapEntries { keys, keywords } => map_entries(state, keys, &keywords),
        Action::Backend {
            name,
            keywords,
            lines,
            servers,
        } => backend(state, name, &keywords, lines, servers),

        Action::KeepResources { snippet } => {
            let arguments = [snippet.into(), item(state)];
            function(state, "keep_resources").call(state, &arguments)
        }
        Action::Include { snippet, variables } => include(state, snippet, &variables),
        Action::RenderEach { snippet, items } => match resolve(state, items)? {
            Some(items) => render_each(state, snippet, &items),
            None => Ok(safe("")),
        },
    }
}

fn item(state: &State) -> Value {
    state.lookup("item").unwrap_or_default()
}

fn function(state: &State, name: &str) -> Value {
    state.lookup(name).expect("the environment has all template functions")
}

fn read_keywords(state: &State, keywords: &Json) -> Result<Keywords, Error> {
    charge(state, size(keywords))?;
    convert(keywords)
}

fn map_entries(state: &mut State, keys: &[(&str, String)], keywords: &Json) -> Result<Value, Error> {
    let common = read_keywords(state, keywords)?;
    let map_entry = function(state, "map_entry");

    for (map, key) in keys {
        charge(state, map.len() + key.len())?;
        let own = [("key".to_owned(), Value::from(key.as_str()))];
        let keywords: Kwargs = common.clone().into_iter().chain(own).collect();
        map_entry.call(state, &[Value::from(*map), keywords.into()])?;
    }
    Ok(safe(""))
}

fn backend(state: &mut State, name: &str, keywords: &Json, lines: &str, servers: Vec<Server>) -> Result<Value, Error> {
    charge(state, lines.len())?;
    let keywords = read_keywords(state, keywords)?;

    blocks::declare_backend(state, name, &keywords.into_iter().collect(), |state| {
        for Server {
            name,
            address,
            port,
            keywords,
        } in servers
        {
            let keywords = read_keywords(state, &keywords)?;
            server(state, &name, &address, &convert(&port)?, keywords.into_iter().collect())?;
        }
        Ok(lines.to_owned())
    })
}

/// Renders a snippet. The caller pays for its fuel.
fn include(state: &mut State, snippet: &str, variables: &Json) -> Result<Value, Error> {
    let mut variables = read_keywords(state, variables)?;
    variables.insert("item".to_owned(), item(state));

    let rendered = state
        .env()
        .get_template(snippet)?
        .render_captured(Value::from(variables))?;
    state.consume_fuel(rendered.state().fuel_levels().map_or(0, |(consumed, _)| consumed))?;
    Ok(safe(rendered.output()))
}

/// Returns the items, or `None` if their resource is not watched.
fn resolve(state: &mut State, items: Items<'_>) -> Result<Option<Value>, Error> {
    match items {
        Items::Objects { resource } => read_resource(state, resource, "list", &[]),
        Items::Selected {
            resource,
            field,
            values,
        } => read_resource(state, resource, "select", &[field.into(), values.into()]),
        Items::Named(names) => {
            let mut objects = Vec::new();
            for (resource, namespace, name) in names {
                objects.extend(read_resource(
                    state,
                    &resource,
                    "get_single",
                    &[namespace.into(), name.into()],
                )?);
            }
            Ok(Some(objects.into()))
        }
        Items::Keys { collection } => values::collected_keys(Arc::from(collection), Rest(Vec::new())).map(Some),

        Items::Values(items) => convert(&items.into()).map(Some),
    }
}

fn read_resource(state: &mut State, name: &str, method: &str, arguments: &[Value]) -> Result<Option<Value>, Error> {
    let resource = Value::from_object(Resources).get_attr(name)?;
    if resource.is_undefined() {
        return Ok(None);
    }

    resource.call_method(state, method, arguments).map(Some)
}
