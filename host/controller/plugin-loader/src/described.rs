//! Applies what a module says about itself to its HAProxyPlugin.

use haptic_api::{FailurePolicy, HAProxyPluginSpec, PluginLimitCeiling, PluginReason};
use haptic_model::traits;
use haptic_plugin_host::{PluginSettings, Purity};
use haptic_plugin_metadata::{Metadata, call_limits, missing_grants};
use serde_json::Value;

use crate::PluginError;

/// What the configuration requires of its plugins.
#[derive(Clone, Copy, Default)]
pub(crate) struct Requirements {
    pub(crate) purity: Purity,
    pub(crate) ceiling: PluginLimitCeiling,
}

/// Something that a module needs and does not get. It may still work.
pub(crate) struct Shortfall {
    pub(crate) message: String,
    pub(crate) hint: &'static str,
}

pub(crate) fn read(module: &[u8]) -> Result<Metadata, PluginError> {
    Metadata::read(module).map_err(|error| {
        let next_step = "report this to the author of the plugin";
        PluginError::new(PluginReason::InvalidMetadata, error.to_string(), next_step)
    })
}

/// Returns the settings with which a module is loaded. Fails if the config violates its schema.
pub(crate) fn settings(
    spec: &HAProxyPluginSpec,
    metadata: &Metadata,
    requirements: Requirements,
) -> Result<PluginSettings, PluginError> {
    let config = Value::Object(spec.config.clone());
    if let Some(schema) = &metadata.config_schema {
        schema.check("config", &config).map_err(|message| {
            let next_step = "fix the plugin's spec.config; `haptic plugin inspect` lists its fields";
            PluginError::new(PluginReason::ConfigRefused, message, next_step)
        })?;
    }

    let own_limits = metadata.manifest.limits.at_most(requirements.ceiling);
    Ok(PluginSettings {
        config,
        limits: call_limits(spec.limits.or(own_limits)),
        failure_policy: match spec.failure_policy {
            FailurePolicy::Fail => traits::FailurePolicy::Fail,
            FailurePolicy::Ignore => traits::FailurePolicy::Ignore,
        },
        purity: if spec.pure { Purity::Pure } else { requirements.purity },
        compile_time: spec.compile_time.map(haptic_api::Duration::get),
    })
}

pub(crate) fn shortfalls(spec: &HAProxyPluginSpec, metadata: &Metadata, ceiling: PluginLimitCeiling) -> Vec<Shortfall> {
    let mut shortfalls = Vec::new();

    let wanted = spec.limits.or(metadata.manifest.limits);
    let given = spec.limits.or(metadata.manifest.limits.at_most(ceiling));
    let mut lowered = Vec::new();
    if wanted.timeout != given.timeout {
        lowered.push(format!("timeout {} instead of {}", given.timeout(), wanted.timeout()));
    }
    if wanted.memory != given.memory {
        lowered.push(format!("memory {} instead of {}", given.memory(), wanted.memory()));
    }
    if wanted.output_bytes != given.output_bytes {
        lowered.push(format!(
            "outputBytes {} instead of {}",
            given.output_bytes(),
            wanted.output_bytes()
        ));
    }
    if !lowered.is_empty() {
        shortfalls.push(Shortfall {
            message: format!("gets lower limits than its module states: {}", lowered.join(", ")),
            hint: "set them in its spec.limits, or raise spec.pluginLimitCeiling of the configuration",
        });
    }

    if let Some(needed) = &metadata.manifest.request {
        let missing = missing_grants(needed, &spec.request.clone().unwrap_or_default());
        if !missing.is_empty() {
            shortfalls.push(Shortfall {
                message: format!("lacks what its module needs in spec.request: {}", missing.join(", ")),
                hint: "review the grants that `haptic plugin inspect` lists, and add them",
            });
        }
    }
    shortfalls
}
