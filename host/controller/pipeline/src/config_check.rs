//! The interface to `haproxy -c` for the pipeline and the render gate.

use std::{collections::BTreeMap, sync::OnceLock};

use haptic_config::ConfigCheckBudget;
pub use haptic_haproxy::config_check::{Cancellation, NamedFile};
use haptic_haproxy::{
    config_check::{ConfigCheckError, ConfigCheckSeverity, ConfigCheckVerdict, ConfigChecker, load_messages},
    engine_probe,
    process::is_rejection,
};
use haptic_model::{FileSet, MinorVersion, Reason, ReasonCode};

/// A guard that cancels the running configuration check when dropped.
#[derive(Default)]
pub struct CancelOnDrop(Cancellation);

/// A checker that runs `haproxy -c` in a fresh jail on every call. It blocks, so call it on a blocking thread.
pub trait ConfigCheck: Send + Sync {
    /// Checks a file set. A cancelled check returns [`ConfigCheckResult::Unfinished`] and never passes.
    fn check(&self, files: &FileSet, request: ConfigCheckRequest, cancelled: &Cancellation) -> ConfigCheckResult;

    /// Returns why a configuration check with this version cannot load the request engine, with the name of the binary.
    /// Only the first call blocks.
    fn engine_failure(&self, _haproxy: MinorVersion) -> Option<String> {
        None
    }
}

/// The parameters of one configuration check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfigCheckRequest {
    /// The major and minor version of HAProxy to run.
    pub haproxy: MinorVersion,
    pub budget: ConfigCheckBudget,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigCheckResult {
    /// `build` identifies the HAProxy version and build that ran.
    Passed {
        build: String,
        warnings: Vec<ConfigCheckMessage>,
    },
    Rejected {
        build: String,
        messages: Vec<ConfigCheckMessage>,
    },
    /// No HAProxy binary is available for this version.
    Unavailable { reason: Reason },
    /// HAProxy produced no verdict: it timed out, was killed, or failed to start.
    Unfinished { reason: Reason },
}

/// One line of HAProxy's output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigCheckMessage {
    /// The path within the file set, or empty if unknown.
    pub file: String,
    /// The 1-based line number, or 0 if unknown.
    pub line: u32,
    pub text: String,
    /// Other files in the set that the message mentions.
    pub named: Vec<NamedFile>,
}

/// The available HAProxy binaries, one per minor version.
#[derive(Clone, Debug, Default)]
pub struct ConfigCheckers {
    by_version: BTreeMap<MinorVersion, ConfigChecker>,
    engine_failures: BTreeMap<MinorVersion, OnceLock<Option<String>>>,
}

// === impl ConfigCheckers ===

impl ConfigCheckers {
    pub fn new(checkers: impl IntoIterator<Item = ConfigChecker>) -> Self {
        let by_version: BTreeMap<_, _> = checkers.into_iter().map(|checker| (checker.minor(), checker)).collect();
        let engine_failures = by_version.keys().map(|version| (*version, OnceLock::new())).collect();
        Self {
            by_version,
            engine_failures,
        }
    }
}

impl ConfigCheck for ConfigCheckers {
    fn check(&self, files: &FileSet, request: ConfigCheckRequest, cancelled: &Cancellation) -> ConfigCheckResult {
        let Some(checker) = self.by_version.get(&request.haproxy) else {
            let version = request.haproxy;
            let message =
                format!("NoCheckerForVersion: no HAProxy {version} binary is available to check the configuration");
            return ConfigCheckResult::Unavailable {
                reason: Reason::new(ReasonCode::Note, message),
            };
        };
        match checker
            .clone()
            .with_limits(request.budget.limits())
            .check(files, cancelled)
        {
            Ok(verdict) => verdict.into(),
            Err(error @ ConfigCheckError::Script(_)) => ConfigCheckResult::Unavailable {
                reason: Reason::new(ReasonCode::Note, error.to_string()),
            },
            Err(error) => ConfigCheckResult::Unfinished {
                reason: Reason::new(ReasonCode::Note, error.to_string()),
            },
        }
    }

    fn engine_failure(&self, haproxy: MinorVersion) -> Option<String> {
        let checker = self.by_version.get(&haproxy)?;
        // A probe that did not finish says nothing about the module. The load gate reports a check that cannot run.
        let probe = || {
            let reason = engine_probe::check_failure(checker).ok()??;
            Some(format!("`{} -c` cannot load it: {reason}", checker.binary().display()))
        };
        self.engine_failures.get(&haproxy)?.get_or_init(probe).clone()
    }
}

// === impl ConfigCheckResult ===

impl ConfigCheckResult {
    /// Converts the output with which a pod's HAProxy `build` failed to load `files`. Returns `None` unless that is a
    /// verdict on the files, rather than on the pod's ports, resolver or memory.
    pub fn from_failed_load(build: &str, output: &str, files: &FileSet) -> Option<Self> {
        let messages = load_messages(output, files);
        let errors = messages
            .iter()
            .filter(|message| message.severity == ConfigCheckSeverity::Error);
        let messages: Vec<_> = errors.map(ConfigCheckMessage::from).collect();
        (is_rejection(output) && !messages.is_empty()).then(|| Self::Rejected {
            build: build.to_owned(),
            messages,
        })
    }
}

impl From<&haptic_haproxy::config_check::ConfigCheckMessage> for ConfigCheckMessage {
    fn from(message: &haptic_haproxy::config_check::ConfigCheckMessage) -> Self {
        let file = message.file.clone().unwrap_or_default();
        Self {
            file,
            line: message.line,
            text: message.text.clone(),
            named: message.named.clone(),
        }
    }
}

impl From<ConfigCheckVerdict> for ConfigCheckResult {
    fn from(verdict: ConfigCheckVerdict) -> Self {
        let build = verdict.haproxy_version;
        let with_severity = |severity| {
            verdict
                .messages
                .iter()
                .filter(move |message| message.severity == severity)
        };
        let convert = ConfigCheckMessage::from;
        if verdict.passed {
            return Self::Passed {
                build,
                warnings: with_severity(ConfigCheckSeverity::Warning).map(convert).collect(),
            };
        }
        let mut messages: Vec<_> = with_severity(ConfigCheckSeverity::Error).map(convert).collect();
        if messages
            .iter()
            .any(|message| message.text.contains("'zero-warning' is set"))
        {
            let warnings = with_severity(ConfigCheckSeverity::Warning).map(convert);
            messages.extend(warnings.map(|warning| ConfigCheckMessage {
                text: format!("zero-warning: {}", warning.text),
                ..warning
            }));
        }
        if messages.is_empty() {
            messages = verdict.messages.iter().map(convert).collect();
        }
        if messages.is_empty() {
            let text = "HAProxy rejected the configuration without printing a reason".to_owned();
            messages.push(ConfigCheckMessage {
                file: String::new(),
                line: 0,
                text,
                named: Vec::new(),
            });
        }
        Self::Rejected { build, messages }
    }
}

// === impl CancelOnDrop ===

impl CancelOnDrop {
    pub fn cancellation(&self) -> Cancellation {
        self.0.clone()
    }
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}
