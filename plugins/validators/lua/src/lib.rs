//! Validates Lua files that HAProxy loads (`lua-load`): syntax errors, and errors that would surface only when a
//! request runs the code.
//!
//! HAProxy executes a file when loading it, so it detects syntax errors and errors in top-level code. A misspelled name
//! inside a function fails only when a request reaches it.
#![forbid(unsafe_code)]

mod api;
mod expressions;
mod globals;
mod lexer;
mod parser;
mod scope;
mod token;

use std::{collections::BTreeSet, path::Path};

use common::Findings;
use haptic_plugin_sdk::{AuxiliaryFile, AuxiliaryFileValidator, File, PluginError, Report};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::parser::Analysis;

/// The size limit for a file. Real scripts are much smaller.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The Lua validator.
pub struct Lua {
    config: Config,
}

/// The plugin's configuration.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Config {
    /// The Lua version that HAProxy is built with, as shown by `haproxy -vv`. Defaults to `5.4`.
    lua_version: Version,
    /// Globals that other files define.
    globals: Vec<String>,
    /// Blocking calls to allow, e.g. `os.execute`. They stall all traffic on the thread.
    allow_blocking: Vec<String>,
}

/// The versions of Lua that HAProxy can be built with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
pub(crate) enum Version {
    /// `Lua 5.3.x`.
    #[serde(rename = "5.3")]
    Lua53,
    /// `Lua 5.4.x`.
    #[default]
    #[serde(rename = "5.4")]
    Lua54,
}

// === impl Lua ===

impl AuxiliaryFileValidator for Lua {
    type Config = Config;

    fn new(config: Config) -> Result<Self, String> {
        if let Some(name) = config.globals.iter().find(|name| !lexer::is_name(name.as_bytes())) {
            return Err(format!("`globals` contains `{name}`, which is not a valid Lua name"));
        }
        if let Some(call) = config.allow_blocking.iter().find(|call| !api::is_blocking(call)) {
            let known = api::blocking_calls().collect::<Vec<_>>().join("`, `");
            return Err(format!(
                "`allowBlocking` contains the unknown call `{call}`; expected one of `{known}`"
            ));
        }
        Ok(Self { config })
    }

    fn validate(&self, request: &AuxiliaryFile) -> Result<Report, PluginError> {
        let file = &request.file;
        let mut findings = Findings::default();
        if file.size() > MAX_FILE_BYTES {
            return Ok(common::oversized(file, MAX_FILE_BYTES));
        }
        let source = file.read_all();
        match parser::parse(&source, self.config.lua_version) {
            Err(error) => findings.error(error.location.position(file), error.message),
            Ok(analysis) => self.check_analysis(request, &analysis, &mut findings),
        }
        Ok(findings.finish(|| file.whole()))
    }
}

impl Lua {
    fn check_analysis(&self, request: &AuxiliaryFile, analysis: &Analysis<'_>, findings: &mut Findings) {
        api::check(&self.config, &request.file, analysis, findings);
        globals::check(
            &self.config,
            &request.file,
            analysis,
            || self.defined_elsewhere(&request.data_files),
            findings,
        );
    }

    /// Returns the globals that the other files define, because HAProxy loads all files into one Lua state. Skips files
    /// that do not parse, which are reported separately.
    fn defined_elsewhere(&self, files: &[File]) -> BTreeSet<Vec<u8>> {
        let mut names = BTreeSet::new();
        let mut left = MAX_FILE_BYTES;
        for file in files
            .iter()
            .filter(|file| Path::new(file.path()).extension().is_some_and(|end| end == "lua"))
        {
            let Some(rest) = left.checked_sub(file.size()) else {
                break;
            };
            left = rest;
            if let Ok(analysis) = parser::parse(&file.read_all(), self.config.lua_version) {
                names.extend(analysis.defined.into_keys().map(<[u8]>::to_vec));
            }
        }
        names
    }
}

haptic_plugin_sdk::export! { auxiliary_file: Lua }
haptic_plugin_sdk::schemas! { config: Config }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases() {
        haptic_plugin_sdk::testing::check_auxiliary_file_cases::<Lua>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
    }
}
