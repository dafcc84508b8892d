//! How far tenants are isolated, and the settings that an installation needs before isolation starts.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Value, json};

use crate::translation::{Collection, Result, Setting, Stop, Translation, settings::EXTERNAL_NAMES};

/// The set of the entries that the settings lack for all traffic to continue: the setting's name, the key in it, which
/// is empty for a list, and the item.
const MISSING_VALUES: Collection<(String, String, String), bool> = Collection::new("_missing-values");

const UNTRUSTED_TENANTS: Setting<Option<bool>> = Setting::new("untrusted_tenants");
const REPORTS_MISSING_VALUES: Setting<bool> = Setting::new(MissingValues::SETTING);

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

/// The report of the settings without which isolation takes requests from routes. It has the form of `extraContext`.
#[derive(Default, PartialEq, Serialize)]
pub struct MissingValues {
    /// Each list is complete, because it replaces the operator's own.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    external_names: BTreeMap<String, BTreeSet<String>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    shared_hosts: BTreeMap<String, BTreeSet<String>>,
}

impl MissingValues {
    /// The private setting that requests this report.
    pub const SETTING: &str = "_reports_missing_values";
}

impl Isolation {
    pub(crate) fn read(translation: &mut Translation) -> Result<Self> {
        Ok(match UNTRUSTED_TENANTS.value(translation)? {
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

    let is_preview = REPORTS_MISSING_VALUES.value(translation)?;
    let was_shared = match translation.recall(MODE_DECISION)? {
        Some(mode) => mode == SHARED,
        None => translation.host.predates_decisions()?,
    };
    if !is_preview && !was_shared {
        return Ok(());
    }

    let Some(values) = missing_values(translation)? else {
        return Ok(());
    };
    if is_preview {
        translation.report(values);
        return Ok(());
    }

    let message = format!(
        "isolating the tenants would take requests from routes that are served now; these settings keep them: {}",
        json!(values)
    );
    let hint = "review them, and add them to spec.extraContext (config.extraContext in the chart); \
        `haptic preflight` prints all of them";
    Err(Stop::invalid(message, hint))
}

fn missing_values(translation: &mut Translation) -> Result<Option<MissingValues>> {
    let missing = MISSING_VALUES.keys(translation, ())?;
    if missing.is_empty() {
        return Ok(None);
    }

    let destinations = EXTERNAL_NAMES.get(translation)?;
    let mut values = MissingValues::default();
    for (setting, key, item) in missing {
        let given = match setting.as_str() {
            SHARED_HOSTS => {
                values.shared_hosts.entry(key).or_default().insert(item);
                continue;
            }
            ALLOWED_NETWORKS => &destinations.allowed_networks[..],
            _ => destinations.allowed_names.as_deref().unwrap_or_default(),
        };
        let list = values.external_names.entry(setting);
        list.or_insert_with(|| given.iter().cloned().collect()).insert(item);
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
            (json!({ "predates-decisions": true }), &["InvalidValue"]),
            (json!({ "recall isolation": "shared" }), &["InvalidValue"]),
            (
                json!({ "recall isolation": "isolated", "predates-decisions": true }),
                &[],
            ),
            (
                json!({ "predates-decisions": true, "setting untrusted_tenants": false }),
                &[],
            ),
            (
                json!({ "predates-decisions": true, "setting untrusted_tenants": true }),
                &[],
            ),
            (json!({ "predates-decisions": true, "keys _missing-values": [] }), &[]),
            (json!({ "setting _reports_missing_values": true }), &[]),
        ] {
            assert_eq!(reasons(&fields), expected, "{fields}");
        }
    }

    #[test]
    fn a_list_keeps_the_items_that_it_has() {
        let world = json!({
            "keys _missing-values": [["allowed_networks", "", "10.0.0.1"], ["shared_hosts", "*", "a"], ["shared_hosts", "*", "b"]],
            "setting external_names": { "allowed_networks": ["10.9.0.0/16"] },
            "setting _reports_missing_values": true,
        });
        let expected = json!({
            "external_names": { "allowed_networks": ["10.0.0.1", "10.9.0.0/16"] },
            "shared_hosts": { "*": ["a", "b"] },
        });
        assert_eq!(record(&world, check_values).reports(), [&expected]);
    }
}
