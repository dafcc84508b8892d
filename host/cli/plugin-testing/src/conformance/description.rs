//! Checks what a module says about itself. The controller rejects a config that violates the schema, even if the code
//! would accept it.

use haptic_plugin_metadata::Metadata;
use serde_json::{Value, json};

use crate::{
    conformance::{CheckContext, config},
    report::TestOutcome,
};

pub(super) fn agrees_with_cases(ctx: &CheckContext<'_>) -> TestOutcome {
    let metadata = match Metadata::read(&ctx.probe.bytes) {
        Ok(metadata) => metadata,
        Err(error) => return TestOutcome::fail(format!("{error}; run `haptic plugin build`")),
    };

    let mut accepted = Vec::new();
    if let Ok(samples) = &ctx.fixture().requests {
        for sample in samples {
            accepted.push(("config", &metadata.config_schema, sample.environment.config.clone()));
            accepted.push((
                "settings",
                &metadata.settings_schema,
                sample.environment.settings.clone(),
            ));
        }
    }
    // A request handler reads its config only together with settings.
    if accepted.is_empty() && ctx.fixture().base.request_module().is_none() {
        let configs = config::configs(ctx).into_iter();
        accepted.extend(configs.map(|config| ("config", &metadata.config_schema, Value::Object(config))));
    }

    let mut checked = 0;
    for (name, schema, value) in accepted {
        let Some(schema) = schema else { continue };
        let value = if value.is_null() { json!({}) } else { value };
        if let Err(error) = schema.check(name, &value) {
            return TestOutcome::fail(format!(
                "the plugin accepts {value}, but its schema does not: {error}; correct {name}.schema.json"
            ));
        }
        checked += 1;
    }
    TestOutcome::pass(format!("{checked} values match their schemas"))
}
