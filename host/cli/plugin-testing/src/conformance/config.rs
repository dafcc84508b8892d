//! Checks how a plugin handles an invalid config.

use std::collections::BTreeSet;

use haptic_plugin_host::LoadErrorReason;
use serde_json::{Map, Value, json};

use crate::{conformance::CheckContext, report::TestOutcome};

/// A field name that no plugin uses.
pub(super) const UNKNOWN: &str = "noSuchFieldInAnyPlugin";

/// Maximum number of fields to test. Each is tested with every invalid value.
const MAX_FIELDS: usize = 100;

pub(super) fn unknown_field(ctx: &CheckContext<'_>) -> TestOutcome {
    let Some(mut config) = configs(ctx).into_iter().next() else {
        return TestOutcome::skip("the plugin accepts no config object");
    };
    config.insert(UNKNOWN.to_owned(), true.into());
    match ctx.probe.load(&config.into()) {
        Err(error) => match &error.reason {
            LoadErrorReason::Config { message } if message.trim().is_empty() => TestOutcome::fail(
                "the plugin rejects the config with an empty message; name the invalid field and the expected \
                     value",
            ),
            LoadErrorReason::Config { message } => TestOutcome::pass(format!("rejected: {message}")),
            reason => TestOutcome::fail(format!(
                "an unknown field caused a load failure: {reason}; reject the field in `configure`"
            )),
        },
        Ok(_) => TestOutcome::warn(
            "the plugin ignores unknown fields, so a typo would go unnoticed; reject them in `configure` (in Rust: \
             `#[serde(deny_unknown_fields)]`)",
        ),
    }
}

pub(super) fn wrong_types(ctx: &CheckContext<'_>) -> TestOutcome {
    let InvalidConfigs {
        variants,
        skipped_fields,
    } = invalid_configs(&configs(ctx));
    let mut rejected = 0;
    for config in &variants {
        let Err(error) = ctx.probe.load(config) else { continue };
        match &error.reason {
            LoadErrorReason::Config { .. } => rejected += 1,
            // Filter declarations may depend on the config, so an invalid config can produce an invalid declaration.
            LoadErrorReason::Declaration { message } => {
                return TestOutcome::fail(format!(
                    "with the config {config}, the plugin declares an invalid filter: {message}"
                ));
            }
            reason => {
                return TestOutcome::fail(format!(
                    "the config {config} caused a load failure: {reason}; return an error from `configure` that \
                     names the invalid field"
                ));
            }
        }
    }
    let skipped = match skipped_fields {
        0 => String::new(),
        count => format!("; {count} more fields were not tested"),
    };
    let tried = variants.len();
    let accepted = variants.len() - rejected;
    TestOutcome::pass(format!(
        "{tried} invalid configs: {rejected} rejected, {accepted} accepted, none trapped{skipped}"
    ))
}

/// Configs that a plugin should reject.
pub(super) struct InvalidConfigs {
    pub(super) variants: Vec<Value>,
    skipped_fields: usize,
}

/// Generates non-object configs, then sets each field to a value of every type in the first config that contains it.
pub(super) fn invalid_configs(configs: &[Map<String, Value>]) -> InvalidConfigs {
    let mut variants = vec![json!([]), json!("text"), json!(1)];
    let mut fields = BTreeSet::new();
    for (config, field) in configs
        .iter()
        .flat_map(|config| config.keys().map(move |field| (config, field)))
    {
        if !fields.insert(field) || fields.len() > MAX_FIELDS {
            continue;
        }
        for value in [
            json!(null),
            json!(true),
            json!(-1),
            json!("wrong"),
            json!([1]),
            json!({ "wrong": 1 }),
        ] {
            let mut config = config.clone();
            config.insert(field.clone(), value);
            variants.push(config.into());
        }
    }
    InvalidConfigs {
        variants,
        skipped_fields: fields.len().saturating_sub(MAX_FIELDS),
    }
}

/// Returns the distinct configs of the project and its cases that the plugin accepts.
pub(super) fn configs(ctx: &CheckContext<'_>) -> Vec<Map<String, Value>> {
    let project = ctx.probe.project;
    let cases = project.cases.iter().filter_map(crate::Case::config);
    let mut configs: Vec<Map<String, Value>> = Vec::new();
    for config in std::iter::once(&project.config).chain(cases) {
        let object = match config {
            Value::Null => Map::new(),
            Value::Object(object) => object.clone(),
            _ => continue,
        };
        if !configs.contains(&object) && ctx.probe.load(config).is_ok() {
            configs.push(object);
        }
    }
    configs
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn config(fields: std::ops::Range<usize>) -> Map<String, Value> {
        fields.map(|field| (format!("field{field:03}"), field.into())).collect()
    }

    #[test]
    fn generates_non_objects_and_mutates_each_field_once() {
        let InvalidConfigs {
            variants,
            skipped_fields,
        } = invalid_configs(&[config(0..20), config(10..30)]);
        assert_eq!((variants.len(), skipped_fields), (3 + 30 * 6, 0));
        assert!(variants[..3].iter().all(|config| !config.is_object()));
        let last: Vec<_> = variants[variants.len() - 6..]
            .iter()
            .map(|config| config["field029"].clone())
            .collect();
        assert_eq!(
            last,
            [
                json!(null),
                json!(true),
                json!(-1),
                json!("wrong"),
                json!([1]),
                json!({ "wrong": 1 })
            ]
        );
        assert!(
            variants[3..]
                .iter()
                .all(|config| config.as_object().unwrap().len() == 20),
            "only one field is changed"
        );
    }

    #[test]
    fn counts_skipped_fields() {
        let InvalidConfigs {
            variants,
            skipped_fields,
        } = invalid_configs(&[config(0..80), config(50..130)]);
        assert_eq!((variants.len(), skipped_fields), (3 + MAX_FIELDS * 6, 30));
    }
}
