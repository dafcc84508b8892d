//! How far tenants are isolated, and the settings that an installation needs before isolation starts.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use crate::translation::{Collection, Query, Result, Stop, Translation};

/// The set of the entries that the settings lack for all traffic to continue: the setting's name, the key in it, which
/// is empty for a list, and the item.
const MISSING_VALUES: Collection<(String, String, String), bool> = Collection::new("_missing-values");

/// The key under which a render records whether it has isolated the tenants.
const MODE_DECISION: &str = "isolation";
const SHARED: &str = "shared";

pub(crate) const SHARED_HOSTS: &str = "shared_hosts";
pub(crate) const ALLOWED_NETWORKS: &str = "allowed_networks";
pub(crate) const ALLOWED_NAMES: &str = "allowed_names";

/// The value of the setting `untrusted_tenants`.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Isolation {
    Off,
    /// A namespace has its own hosts on the ports of the Ingresses, and reaches no private address.
    Default,
    /// The same holds for the hosts of Gateways, and tenants cannot write HAProxy directives.
    Strict,
}

impl Isolation {
    pub(crate) fn read(translation: &mut Translation) -> Result<Self> {
        Ok(match translation.setting("untrusted_tenants")? {
            Some(false) => Self::Off,
            None => Self::Default,
            Some(true) => Self::Strict,
        })
    }
}

/// Records an item that a setting needs so that a request is served as without isolation.
pub(crate) fn record_missing(translation: &mut Translation, setting: &str, key: &str, item: &str) {
    MISSING_VALUES.insert(translation, (setting, key, item));
}

pub(crate) fn record_mode(translation: &mut Translation, _: Value) -> Result<()> {
    let is_shared = Isolation::read(translation)? == Isolation::Off;
    translation.decide(MODE_DECISION, if is_shared { SHARED } else { "isolated" });
    Ok(())
}

/// Fails the first render with isolation if it would take requests from routes that were served without it. For
/// `haptic preflight` and `haptic migrate`, it reports the missing values instead.
pub(crate) fn check_values(translation: &mut Translation) -> Result<()> {
    if Isolation::read(translation)? != Isolation::Default {
        return Ok(());
    }

    let is_preview: bool = translation.setting("_reports_missing_values")?;
    let was_shared = match translation.recall(MODE_DECISION)? {
        Some(mode) => mode == SHARED,
        None => translation.get(Query::predates_decisions())?,
    };
    if !is_preview && !was_shared {
        return Ok(());
    }

    let Some(values) = missing_values(translation)? else {
        return Ok(());
    };
    if is_preview {
        report_items(translation, "", &values);
        return Ok(());
    }

    let message = format!(
        "isolating the tenants would take requests from routes that are served now; these settings keep them: {values}"
    );
    let hint = "review them, and add them to spec.extraContext (config.extraContext in the chart); \
        `haptic preflight` prints all of them";
    Err(Stop::invalid(message, hint))
}

/// Reports each item after the JSON pointer of its list, because the length of a message is limited.
fn report_items(translation: &mut Translation, pointer: &str, values: &Value) {
    for (name, field) in values.as_object().into_iter().flatten() {
        report_items(translation, &format!("{pointer}/{name}"), field);
    }
    for item in values.as_array().into_iter().flatten().filter_map(Value::as_str) {
        translation.note(&json!([pointer, item]).to_string(), "MissingValue");
    }
}

/// Returns the settings with their missing items. Each list is complete, because it replaces the operator's own.
fn missing_values(translation: &mut Translation) -> Result<Option<Value>> {
    let missing = MISSING_VALUES.keys(translation, ())?;
    if missing.is_empty() {
        return Ok(None);
    }

    let destinations = translation.value(Query::setting("external_names"));
    let mut values = Value::Object(Map::new());
    for group in missing.chunk_by(|one, other| one.0 == other.0 && one.1 == other.1) {
        let (setting, key, _) = &group[0];
        let (list, given) = if setting == SHARED_HOSTS {
            (&mut values[setting][key], &Value::Null)
        } else {
            (&mut values["external_names"][setting], &destinations[setting])
        };

        let given = given.as_array().into_iter().flatten().filter_map(Value::as_str);
        let items: BTreeSet<&str> = given.chain(group.iter().map(|(_, _, item)| item.as_str())).collect();
        *list = json!(items);
    }
    Ok(Some(values))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translation::testing::record;

    fn reasons(fields: &Value) -> Vec<String> {
        let mut world = json!({ "keys _missing-values": [["shared_hosts", "a.test", "shop"]] });
        for (lookup, result) in fields.as_object().into_iter().flatten() {
            world[lookup] = result.clone();
        }
        let translated = record(&world, check_values);
        translated.reasons().into_iter().map(str::to_owned).collect()
    }

    #[test]
    fn only_the_first_render_with_isolation_needs_the_values() {
        for (fields, expected) in [
            (json!({}), &[][..]),
            (json!({ "predates-decisions ": true }), &["InvalidValue"]),
            (json!({ "recall isolation": "shared" }), &["InvalidValue"]),
            (
                json!({ "recall isolation": "isolated", "predates-decisions ": true }),
                &[],
            ),
            (
                json!({ "predates-decisions ": true, "setting untrusted_tenants": false }),
                &[],
            ),
            (
                json!({ "predates-decisions ": true, "setting untrusted_tenants": true }),
                &[],
            ),
            (json!({ "predates-decisions ": true, "keys _missing-values": [] }), &[]),
            (json!({ "setting _reports_missing_values": true }), &["MissingValue"]),
        ] {
            assert_eq!(reasons(&fields), expected, "{fields}");
        }
    }

    #[test]
    fn a_list_keeps_the_items_that_it_has() {
        let world = json!({
            "keys _missing-values": [["allowed_networks", "", "10.0.0.1"], ["shared_hosts", "*", "a"], ["shared_hosts", "*", "b"]],
            "setting external_names": { "allowed_networks": ["10.9.0.0/16"] },
        });
        let expected = json!({
            "external_names": { "allowed_networks": ["10.0.0.1", "10.9.0.0/16"] },
            "shared_hosts": { "*": ["a", "b"] },
        });
        assert_eq!(record(&world, missing_values).value, expected);
    }
}
