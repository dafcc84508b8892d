//! The snippets, hooks and filters that the translator runs. Its unit pays for their fuel.

use std::collections::BTreeMap;

use haptic_model::translation::{HostResult, Items, Templates};
use minijinja::{
    Error, ErrorKind, State, Value,
    value::{Kwargs, Rest},
};
use serde_json::Value as Json;

use super::{Host, charge, from_json, to_json, variable};
use crate::{
    macro_result,
    resources::Resources,
    session::{safe, with},
    snippet,
    unit_list::render_each,
    values,
};

fn render(state: &State, snippet: &str, variables: &Json) -> Result<Value, Error> {
    let mut context = BTreeMap::from([("item".to_owned(), variable(state, "item"))]);
    for (name, value) in variables.as_object().into_iter().flatten() {
        context.insert(name.clone(), from_json(state, value)?);
    }

    let rendered = state
        .env()
        .get_template(snippet)?
        .render_captured(Value::from(context))?;
    state.consume_fuel(rendered.state().fuel_levels().map_or(0, |(consumed, _)| consumed))?;
    Ok(safe(rendered.output()))
}

/// Returns the items, or `None` if their resource is not watched.
fn resolve(state: &mut State, items: Items) -> Result<Option<Value>, Error> {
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
                    resource,
                    "get_single",
                    &[namespace.into(), name.into()],
                )?);
            }
            Ok(Some(objects.into()))
        }
        Items::Keys { collection } => values::collected_keys(collection, Rest(Vec::new())).map(Some),
        Items::Values(items) => from_json(state, &items.into()).map(Some),
    }
}

fn read_resource(state: &mut State, name: &str, method: &str, arguments: &[Value]) -> Result<Option<Value>, Error> {
    let resource = Value::from_object(Resources).get_attr(name)?;
    if resource.is_undefined() {
        return Ok(None);
    }

    resource.call_method(state, method, arguments).map(Some)
}

impl Templates for Host<'_, '_, '_> {
    fn is_blank(&mut self, name: &str) -> HostResult<bool> {
        self.look_up(|_| with(|session| session.names.is_blank(name)))
    }

    fn hook_text(&mut self, name: &str) -> HostResult<String> {
        self.look_up(|state| {
            let text = snippet::hook(state, name, Kwargs::try_from(Value::UNDEFINED)?)?.to_string();
            charge(state, text.len())?;
            Ok(text)
        })
    }

    fn include(&mut self, snippet: &str, variables: &Json) -> HostResult<()> {
        self.print(|state| render(state, snippet, variables))
    }

    fn evaluate(&mut self, snippet: &str, variables: &Json) -> HostResult<Option<String>> {
        self.look_up(|state| to_json(state, &macro_result::capture(|| render(state, snippet, variables))?))
    }

    fn render_each(&mut self, snippet: &str, items: Items) -> HostResult<()> {
        self.print(|state| match resolve(state, items)? {
            Some(items) => render_each(state, snippet, &items),
            None => Ok(safe("")),
        })
    }

    fn filter(&mut self, name: &str, arguments: &[Json]) -> HostResult<Option<String>> {
        self.look_up(|state| {
            let arguments = arguments.iter().map(|argument| from_json(state, argument));
            let arguments = arguments.collect::<Result<Vec<_>, _>>()?;
            match state.apply_filter(name, &arguments) {
                Err(error) if error.kind() == ErrorKind::UnknownFilter => Ok(None),
                result => to_json(state, &result?),
            }
        })
    }
}
