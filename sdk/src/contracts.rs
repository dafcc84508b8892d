use std::fmt;

use serde::{Deserialize, de::DeserializeOwned};

use crate::{File, Report};

/// A validator for individual rendered files other than `haproxy.cfg`, such as error pages, maps, certificates and
/// files for other programs.
///
/// haptic creates a new instance for each file that matches the validator's `files` globs.
pub trait AuxiliaryFileValidator: Sized {
    /// The type of the plugin's `config`. Use `#[serde(deny_unknown_fields)]`, so that misspelled fields are reported
    /// instead of ignored. Use [`NoConfig`] if the plugin has no settings.
    type Config: DeserializeOwned;

    /// Creates the validator. On error, haptic does not load the plugin. The message should name the invalid field and
    /// the expected value.
    fn new(config: Self::Config) -> Result<Self, String>;

    /// Validates one file. The same request must always produce the same report.
    fn validate(&self, request: &AuxiliaryFile) -> Result<Report, PluginError>;
}

/// A validator for the whole rendered output: the exact configuration and every file that it may refer to.
pub trait RenderedOutputValidator: Sized {
    /// See [`AuxiliaryFileValidator::Config`].
    type Config: DeserializeOwned;

    /// See [`AuxiliaryFileValidator::new`].
    fn new(config: Self::Config) -> Result<Self, String>;

    /// Validates one render. The same request must always produce the same report.
    fn validate(&self, request: &RenderedOutput) -> Result<Report, PluginError>;
}

/// A request to an [`AuxiliaryFileValidator`].
#[derive(Debug)]
pub struct AuxiliaryFile {
    /// The file to check.
    pub file: File,
    /// All files that the `dataFiles` globs match, sorted by path.
    pub data_files: Vec<File>,
    /// The current time in seconds since the Unix epoch. Plugins have no other clock.
    pub now: u64,
}

/// A request to a [`RenderedOutputValidator`].
#[derive(Debug)]
pub struct RenderedOutput {
    /// `haproxy.cfg`, byte for byte as HAProxy would load it.
    pub config: File,
    /// Every other rendered file, sorted by path.
    pub files: Vec<File>,
    /// The current time in seconds since the Unix epoch. Plugins have no other clock.
    pub now: u64,
}

/// The config type for a plugin without settings. It accepts `{}` or no config, and rejects any field.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(description = "The plugin has no config.")
)]
#[serde(deny_unknown_fields)]
pub struct NoConfig {}

/// A failure of the plugin itself, handled according to the configured `failurePolicy`. Report problems with the input
/// as a [`crate::Finding`] instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginError {
    message: String,
}

// === impl PluginError ===

impl PluginError {
    /// Creates an error. The message should say what failed and what the operator can do about it.
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
        }
    }

    /// Returns the error message.
    pub fn message(&self) -> &str {
        &self.message
    }
}

impl fmt::Display for PluginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for PluginError {}
