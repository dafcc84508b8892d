//! The objects and the settings that the translator reads.

use haptic_model::{
    MinorVersion,
    translation::{HostResult, Inputs, ParsedSettings},
};
use minijinja::{Error, State, Value, value::ValueKind};

use super::{Host, charge, json_text, to_json, variable};
use crate::{
    resources::{fetch, get_single, is_watched},
    session::with,
    strings,
};

/// Returns a field, or an undefined value.
fn field(value: Value, path: &[&str]) -> Value {
    path.iter()
        .fold(value, |value, name| value.get_attr(name).unwrap_or_default())
}

fn object_field(resource: &str, key: &[&str], path: &[&str]) -> Result<Value, Error> {
    if !is_watched(resource) {
        return Ok(Value::UNDEFINED);
    }

    let object = get_single(
        strings::shared(resource),
        key.iter().copied().map(strings::shared).collect(),
    )?;
    Ok(object.map_or_default(|object| field(object.as_value(), path)))
}

fn elements(value: &Value, kind: ValueKind) -> impl Iterator<Item = Value> {
    value
        .try_iter()
        .ok()
        .filter(|_| value.kind() == kind)
        .into_iter()
        .flatten()
}

fn item_field(state: &State, path: &[&str]) -> Value {
    field(variable(state, "item"), path)
}

impl Inputs for Host<'_, '_, '_> {
    fn object(&mut self, resource: &str, key: &[&str], path: &[&str]) -> HostResult<Option<String>> {
        self.look_up(|state| to_json(state, &object_field(resource, key, path)?))
    }

    fn objects(&mut self, resource: &str, prefix: &[&str], path: &[&str]) -> HostResult<Vec<String>> {
        self.look_up(|state| {
            let mut texts = Vec::new();
            if is_watched(resource) {
                let prefix = prefix.iter().copied().map(strings::shared).collect();
                for object in fetch(strings::shared(resource), prefix)? {
                    texts.extend(to_json(state, &field(object.as_value(), path))?);
                }
            }
            Ok(texts)
        })
    }

    fn object_keys(&mut self, resource: &str, key: &[&str], path: &[&str]) -> HostResult<Vec<String>> {
        self.look_up(|state| {
            let map = object_field(resource, key, path)?;
            let keys: Vec<_> = elements(&map, ValueKind::Map).map(|key| key.to_string()).collect();
            charge(state, keys.iter().map(String::len).sum())?;
            Ok(keys)
        })
    }

    fn is_watched(&mut self, resource: &str) -> HostResult<bool> {
        self.look_up(|_| Ok(is_watched(resource)))
    }

    fn item(&mut self, path: &[&str]) -> HostResult<Option<String>> {
        self.look_up(|state| to_json(state, &item_field(state, path)))
    }

    fn item_fields(&mut self, list: &[&str], name: &str) -> HostResult<Vec<String>> {
        self.look_up(|state| {
            let mut texts = Vec::new();
            for element in elements(&item_field(state, list), ValueKind::Seq) {
                texts.push(to_json(state, &field(element, &[name]))?.unwrap_or_else(|| "null".to_owned()));
            }
            Ok(texts)
        })
    }

    fn setting(&mut self, name: &str) -> HostResult<Option<String>> {
        self.attempt(|state| {
            let value = field(variable(state, "extraContext"), &[name]);
            let is_set = !value.is_none() && !value.is_undefined();
            is_set.then(|| json_text(&value)).transpose()
        })
    }

    fn installation(&mut self) -> HostResult<String> {
        self.attempt(|state| json_text(&variable(state, "installation")))
    }

    fn parsed_settings(&self) -> &ParsedSettings {
        &self.parsed_settings
    }

    fn haproxy_version(&mut self) -> HostResult<MinorVersion> {
        self.attempt(|_| with(|session| session.inputs.haproxy))
    }

    fn remaining_hosts(&mut self) -> HostResult<Option<Vec<String>>> {
        self.look_up(|_| {
            with(|session| {
                let object = session.frame().object.clone()?;
                let hosts = session.inputs.quarantined.remains.get(&object)?;
                let hosts = hosts.iter().map(ToString::to_string).collect();
                session.frame().depends_on_quarantine = true;
                Some(hosts)
            })
        })
    }
}
