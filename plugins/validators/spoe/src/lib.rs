//! Validates Stream Processing Offload Engine (SPOE) configuration files, as loaded by `filter spoe … config FILE`.
//!
//! HAProxy reads such a file only when it parses a filter that references it, and skips all scopes except that
//! filter's. It does not report misspelled keywords in a message, or messages that are never sent.
#![forbid(unsafe_code)]

mod agent;
mod expression;
mod message;
mod model;
mod parse;
mod references;
mod usage;

use common::{Findings, LoadStatus};
use haptic_plugin_sdk::{AuxiliaryFile, AuxiliaryFileValidator, PluginError, Report};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::usage::SpoeUsage;

/// The SPOE validator.
pub struct Spoe {
    config: Config,
}

/// The plugin's configuration.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Config {
    /// HAProxy's `tune.bufsize`: a frame must fit into one buffer. Defaults to the value in `haproxy.cfg`, if that is a
    /// data file.
    buffer_bytes: Option<u64>,
    /// The oldest HAProxy version that loads the file, e.g. `3.2`. Several keywords have no effect in 3.1 and later;
    /// they are reported only if this is set.
    haproxy_version: Option<String>,
    /// The backends that `use-backend` may reference. If empty, the backends in `haproxy.cfg` are used, provided that
    /// it is a data file.
    backends: Vec<String>,
}

/// The settings that apply to a whole file.
pub(crate) struct Rules {
    /// HAProxy's `tune.bufsize`, if known.
    pub(crate) buffer_bytes: Option<u64>,
    /// The filters and backends of `haproxy.cfg`, if that is a data file.
    pub(crate) usage: Option<SpoeUsage>,
    /// Whether HAProxy is version 3.1 or later, if known.
    pub(crate) multiplexed: Option<bool>,
}

// === impl Config ===

impl Config {
    fn rules(&self) -> Result<Rules, String> {
        if self.buffer_bytes.is_some_and(|bytes| bytes < 1024) {
            return Err("`bufferBytes` must be HAProxy's `tune.bufsize`, at least 1024".to_owned());
        }
        let multiplexed = match &self.haproxy_version {
            None => None,
            Some(version) => {
                let numbers = version
                    .split_once('.')
                    .map(|(major, minor)| (major.parse::<u32>(), minor.parse::<u32>()));
                let Some((Ok(major), Ok(minor))) = numbers else {
                    return Err(format!(
                        "`haproxyVersion` must be two numbers such as `3.2`, not `{version}`"
                    ));
                };
                Some((major, minor) >= (3, 1))
            }
        };
        Ok(Rules {
            buffer_bytes: self.buffer_bytes,
            usage: None,
            multiplexed,
        })
    }
}

// === impl Rules ===

impl Rules {
    /// Returns whether HAProxy loads the scope of `engine`. Without `haproxy.cfg`, every scope counts as loaded.
    pub(crate) fn part(&self, engine: Option<&str>) -> LoadStatus {
        if self.usage.as_ref().is_none_or(|usage| usage.loads(engine)) {
            LoadStatus::Loaded
        } else {
            LoadStatus::Unused
        }
    }
}

// === impl Spoe ===

impl AuxiliaryFileValidator for Spoe {
    type Config = Config;

    fn new(config: Config) -> Result<Self, String> {
        config.rules()?;
        Ok(Self { config })
    }

    fn validate(&self, request: &AuxiliaryFile) -> Result<Report, PluginError> {
        let mut rules = self.config.rules().map_err(PluginError::new)?;
        rules.buffer_bytes = rules.buffer_bytes.or_else(|| common::buffer_bytes(&request.data_files));
        rules.usage = SpoeUsage::find(&request.data_files, request.file.path());
        let mut report = Findings::default();
        let scopes = parse::scopes(&request.file, &rules, &mut report);
        references::check(&request.file, &scopes, &rules, &mut report);
        usage::check(&request.file, &rules, &scopes, &self.config.backends, &mut report);
        Ok(report.finish(|| request.file.whole()))
    }
}

haptic_plugin_sdk::export! { auxiliary_file: Spoe }
haptic_plugin_sdk::schemas! { config: Config }

#[cfg(test)]
mod tests {
    use haptic_plugin_sdk::testing;

    use super::*;

    #[test]
    fn cases() {
        testing::check_auxiliary_file_cases::<Spoe>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
    }

    #[test]
    fn rejects_invalid_haproxy_version() {
        let config = serde_json::json!({ "haproxyVersion": "new" });
        let request = testing::auxiliary_file(testing::file("general/spoe.conf", ""));
        let result = testing::validate_auxiliary_file::<Spoe>(config, &request);
        assert!(matches!(result, Err(testing::TestError::Config(message)) if message.contains("such as `3.2`")));
    }
}
