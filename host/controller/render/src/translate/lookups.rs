//! The lookups of a plugin's translation. They use the functions that templates use, so the render tracks them as reads.

use minijinja::{
    Error, ErrorKind, State, Value, context,
    value::{Kwargs, Rest, ValueKind},
};
use serde::{Deserialize, Serialize};

use crate::{
    filters::dig,
    macro_result,
    resources::{Haproxy, Resources},
    session::with,
    snippet, values,
};

/// The fuel for a lookup, apart from the size of its result.
pub(super) const FUEL: u64 = 50;

/// A kind of lookup, the name of a resource or collection, a key, and the path of the wanted field.
#[derive(Serialize, Deserialize)]
pub(super) struct Query(String, String, Vec<Value>, Vec<Value>);

impl Query {
    pub(super) fn perform(&self, state: &mut State, nesting: usize) -> Result<Value, Error> {
        let Self(kind, name, key, path) = self;
        state.consume_fuel(FUEL)?;
        let resource = || Value::from_object(Resources).get_attr(name);
        let collected = || values::collected(name, Rest(key.clone()));
        let setting = |state: &State| {
            dig(
                &dig(&state.lookup("extraContext").unwrap_or_default(), &[name.into()]),
                path,
            )
        };
        Ok(match kind.as_str() {
            "object" | "objects" if resource()?.is_undefined() => Value::from(()),
            "object" => dig(&resource()?.call_method(state, "get_single", key)?, path),
            "objects" => resource()?
                .call_method(state, "fetch", key)?
                .try_iter()?
                .map(|object| dig(&object, path))
                .collect(),
            "collected" => collected()?,
            "first" => dig(&collected()?.get_item_by_index(0)?, path),
            "count" => collected()?.len().into(),
            "keys" => values::collected_keys(name, Rest(key.clone()))?,
            "key-count" => values::collected_keys(name, Rest(key.clone()))?.len().into(),
            "is-watched" => (!resource()?.is_undefined()).into(),
            "is-blank" => with(|session| session.names.is_blank(name))?.into(),
            "item-list" => {
                let list = dig(&state.lookup("item").unwrap_or_default(), key);
                let elements = list.try_iter().ok().filter(|_| list.kind() == ValueKind::Seq);
                elements
                    .into_iter()
                    .flatten()
                    .map(|element| dig(&element, path))
                    .collect()
            }
            "item" | "installation" => dig(&state.lookup(kind).unwrap_or_default(), path),
            "haproxy" => Value::from_object(Haproxy).get_attr("version")?,
            "setting" => setting(state),
            "setting-keys" => setting(state).try_iter().into_iter().flatten().collect(),
            "hook" => snippet::hook(state, name, Kwargs::try_from(Value::UNDEFINED)?)?
                .to_string()
                .split_whitespace()
                .collect(),
            "filter" => match state.apply_filter(name, key) {
                Err(error) if error.kind() == ErrorKind::UnknownFilter => Value::from(()),
                result => dig(&result?, path),
            },
            "translation" => {
                let input = key.first().and_then(Value::as_str).unwrap_or("null");
                super::run(state, name, input.as_bytes(), nesting + 1)?
            }
            _ => self.render(state)?,
        })
    }

    /// Returns the value that the snippet for this kind passes to `returns`. The unit pays for its fuel.
    fn render(&self, state: &mut State) -> Result<Value, Error> {
        let Self(kind, name, key, _) = self;
        let template = state.env().get_template(&format!("_lookup-{kind}"))?;
        let item = state.lookup("item").unwrap_or_default();
        macro_result::capture(|| {
            let rendered = template.render_captured(context! { name => name.as_str(), key => key.clone(), item })?;
            state.consume_fuel(rendered.state().fuel_levels().map_or(0, |(consumed, _)| consumed))?;
            Ok(rendered.output().into())
        })
    }
}
