//! Validates that an error file is one complete HTTP response, before HAProxy sends it to clients.
#![forbid(unsafe_code)]

mod response;

use common::{DEFAULT_BUFFER_BYTES, Findings};
use haptic_plugin_sdk::{AuxiliaryFile, AuxiliaryFileValidator, PluginError, Report};
use schemars::JsonSchema;
use serde::Deserialize;

/// The size limit for a file if the buffer size is unknown.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The error file validator.
pub struct ErrorFile {
    config: Config,
}

/// The plugin's configuration.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Config {
    /// HAProxy's `tune.bufsize`: an error file must fit into one buffer. Defaults to the value in `haproxy.cfg`, if that
    /// is a data file.
    buffer_bytes: Option<u64>,
}

impl AuxiliaryFileValidator for ErrorFile {
    type Config = Config;

    fn new(config: Config) -> Result<Self, String> {
        if config.buffer_bytes.is_some_and(|bytes| bytes < 1024) {
            return Err("`bufferBytes` must be HAProxy's `tune.bufsize`, at least 1024".to_owned());
        }
        Ok(Self { config })
    }

    fn validate(&self, request: &AuxiliaryFile) -> Result<Report, PluginError> {
        let file = &request.file;
        let mut findings = Findings::default();
        let buffer = self
            .config
            .buffer_bytes
            .or_else(|| common::buffer_bytes(&request.data_files));
        let size = file.size();
        if size > buffer.unwrap_or(MAX_FILE_BYTES) {
            let message = match buffer {
                Some(limit) => {
                    format!(
                        "the file has {size} bytes and does not fit in HAProxy's buffer of {limit} bytes; shorten it"
                    )
                }
                None => format!(
                    "the file has {size} bytes, far more than a usual `tune.bufsize`; shorten it, or set `bufferBytes`"
                ),
            };
            findings.error(file.whole(), message);
            return Ok(findings.finish(|| file.whole()));
        }
        let needed = response::check(file, &file.read_all(), &mut findings).map_or(0, |bytes| bytes as u64);
        match buffer {
            Some(limit) if needed > limit => findings.error(
                file.whole(),
                format!("the parsed response needs {needed} bytes, but HAProxy's buffer holds {limit}; shorten it"),
            ),
            None if needed > DEFAULT_BUFFER_BYTES => findings.warn(
                file.whole(),
                format!(
                    "the parsed response needs {needed} bytes, but HAProxy's default buffer holds \
                     {DEFAULT_BUFFER_BYTES}; shorten it, or add haproxy.cfg to `dataFiles` if it raises `tune.bufsize`"
                ),
            ),
            _ => {}
        }
        Ok(findings.finish(|| file.whole()))
    }
}

haptic_plugin_sdk::export! { auxiliary_file: ErrorFile }
haptic_plugin_sdk::schemas! { config: Config }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases() {
        haptic_plugin_sdk::testing::check_auxiliary_file_cases::<ErrorFile>(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/cases"
        ));
    }
}
