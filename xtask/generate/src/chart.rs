//! Generates the files of the chart `haptic`.

pub(crate) mod readme;
pub(crate) mod schema;

use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::files::{read, read_yaml};

pub(crate) const SCHEMA: &str = "charts/haptic/values.schema.json";

fn values_schema(root: &Path) -> Result<Value> {
    serde_json::from_str(&read(&root.join(SCHEMA))?).with_context(|| format!("parse {SCHEMA}"))
}

fn default_values(root: &Path) -> Result<Value> {
    read_yaml(&root.join("charts/haptic/values.yaml"))
}

#[cfg(test)]
mod tests {
    use haptic_test_support::repository;

    use super::*;

    #[test]
    fn every_value_in_the_schema_has_a_default() -> Result<()> {
        let schema = values_schema(&repository())?;
        let values = default_values(&repository())?;
        let described = |schema: &Value| {
            schema["properties"]
                .as_object()
                .map(|all| all.keys().cloned().collect::<Vec<_>>())
        };
        // Only parent charts set these.
        let is_own = |name: &&String| !["global", "enabled"].contains(&name.as_str());
        let names = described(&schema).context("the values schema has no properties")?;
        let missing: Vec<_> = names
            .iter()
            .filter(is_own)
            .filter(|name| values.get(name).is_none())
            .collect();
        assert!(missing.is_empty(), "values.yaml has no default for {missing:?}");
        for group in [
            "controller",
            "haproxy",
            "webhook",
            "certificates",
            "metrics",
            "networkPolicies",
            "ingressClass",
        ] {
            let names = described(&schema["properties"][group]).context("the group has no properties")?;
            let missing: Vec<_> = names
                .iter()
                .filter(|name| values[group][name.as_str()].is_null())
                .collect();
            assert!(
                missing.is_empty(),
                "values.yaml has no default for {missing:?} in {group}"
            );
        }
        Ok(())
    }
}
