//! The load state of a plugin, and the conditions derived from it.

use std::sync::Arc;

use haptic_api::{ConditionStatus, PluginConditionType, PluginReason};
use haptic_config::NamedPlugin;
use haptic_model::traits::PluginFailureKind;
use haptic_plugin_fetch::{FetchError, ModuleRequest, Reason};
use haptic_plugin_host::{InvalidPluginSet, LastFailure, LoadErrorReason, request::TrialError};
use serde_json::Value;

use crate::DataState;

/// The state of one plugin of the newest configuration.
#[derive(Clone, Debug)]
pub struct PluginState {
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    /// The `metadata.generation` of the HAProxyPlugin. Manifests have none.
    pub generation: Option<i64>,
    /// The verification to apply to the module once it is available.
    pub verification: Verification,
    /// `Ok` if the plugin is ready, otherwise the reason it is not.
    pub progress: Result<(), PluginError>,
    /// The module, if it has not been fetched yet.
    pub missing: Option<ModuleRequest>,
    /// The data files, once the module has loaded.
    pub data: Vec<DataState>,
    pub last_failure: LastFailure,
}

/// The method by which a module's integrity is verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    BuiltIn,
    Pin,
    PinAndSignature,
}

/// The reason a plugin is not ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginError {
    pub reason: PluginReason,
    pub message: String,
    pub next_step: String,
}

/// One condition of a plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginCondition {
    pub kind: PluginConditionType,
    pub status: ConditionStatus,
    pub reason: PluginReason,
    pub message: String,
}

// === impl PluginState ===

impl PluginState {
    /// Returns the state of a plugin that has no error.
    pub(crate) fn from_resource(named: &NamedPlugin) -> Self {
        let spec = &named.plugin.spec;
        let verification = match (&spec.module.builtin, &spec.module.oci, &spec.cosign_key) {
            (Some(_), ..) => Verification::BuiltIn,
            (None, Some(_), Some(_)) => Verification::PinAndSignature,
            (None, ..) => Verification::Pin,
        };
        Self {
            namespace: named.raw.namespace.clone(),
            name: named.raw.name.clone(),
            generation: named
                .raw
                .value()
                .pointer("/metadata/generation")
                .and_then(Value::as_i64),
            verification,
            progress: Ok(()),
            missing: None,
            data: Vec::new(),
            last_failure: LastFailure::default(),
        }
    }

    /// Returns whether a fetch may still change the result of the load.
    pub fn awaits_fetch(&self) -> bool {
        self.missing.is_some() || self.data.iter().any(DataState::may_change)
    }

    /// Returns one condition of each type, in order.
    pub fn conditions(&self) -> Vec<PluginCondition> {
        PluginConditionType::ALL
            .into_iter()
            .map(|kind| self.condition(kind))
            .collect()
    }

    fn condition(&self, kind: PluginConditionType) -> PluginCondition {
        let condition = |status, reason, message: String| PluginCondition {
            kind,
            status,
            reason,
            message,
        };
        let satisfied = || {
            condition(
                ConditionStatus::True,
                self.success(kind),
                self.success_message(kind).to_owned(),
            )
        };
        let Err(error) = &self.progress else {
            // The plugin is ready with the last good version of such a file.
            return match self
                .data
                .iter()
                .find_map(DataState::error)
                .filter(|_| kind == PluginConditionType::Fetched)
            {
                Some(PluginError {
                    reason,
                    message,
                    next_step,
                }) => {
                    let message = format!("{message}; the last good version stays in use; next step: {next_step}");
                    condition(ConditionStatus::False, reason, message)
                }
                None => satisfied(),
            };
        };
        let failed_kind = error.condition();
        let message = format!("{}; next step: {}", error.message, error.next_step);
        let fetching = error.reason == PluginReason::Fetching;
        match kind {
            _ if kind == failed_kind && fetching => condition(ConditionStatus::Unknown, error.reason, message),
            PluginConditionType::Ready => condition(ConditionStatus::False, error.reason, message),
            _ if kind == failed_kind => condition(ConditionStatus::False, error.reason, message),
            // A module that fails verification is discarded, so it does not count as fetched.
            PluginConditionType::Fetched if failed_kind == PluginConditionType::Verified => condition(
                ConditionStatus::Unknown,
                PluginReason::Pending,
                "the module is stored only after it has been verified".to_owned(),
            ),
            _ if kind < failed_kind => satisfied(),
            _ => condition(
                ConditionStatus::Unknown,
                PluginReason::Pending,
                format!("waiting for the {failed_kind} condition"),
            ),
        }
    }

    fn success(&self, kind: PluginConditionType) -> PluginReason {
        match (kind, self.verification) {
            (PluginConditionType::Fetched | PluginConditionType::Verified, Verification::BuiltIn) => {
                PluginReason::BuiltIn
            }
            (PluginConditionType::Verified, Verification::PinAndSignature) => PluginReason::SignatureVerified,
            _ => PluginReason::Succeeded,
        }
    }

    fn success_message(&self, kind: PluginConditionType) -> &'static str {
        match (kind, self.verification) {
            (PluginConditionType::Fetched, Verification::BuiltIn) => "the module is built into haptic",
            (PluginConditionType::Fetched, _) => "the module is available",
            (PluginConditionType::Verified, Verification::BuiltIn) => "the module is part of the binary",
            (PluginConditionType::Verified, Verification::Pin) => "the module matches the pinned digest",
            (PluginConditionType::Verified, Verification::PinAndSignature) => {
                "the module matches the pinned digest, and the image has a valid signature for cosignKey"
            }
            (PluginConditionType::Compiled, _) => "the module is a component that this version of haptic supports",
            (PluginConditionType::Ready, _) => "the plugin accepted its configuration",
        }
    }
}

// === impl PluginError ===

impl PluginError {
    pub(crate) fn new(reason: PluginReason, message: String, next_step: impl Into<String>) -> Self {
        Self {
            reason,
            message,
            next_step: next_step.into(),
        }
    }

    pub fn fetching(wanted: &ModuleRequest) -> Self {
        let message = format!("{} is being fetched", wanted.source.redacted());
        Self::new(
            PluginReason::Fetching,
            message,
            "wait for the fetch to finish; no action is needed",
        )
    }

    pub(crate) fn from_invalid_set(error: &InvalidPluginSet) -> Self {
        Self::new(
            PluginReason::UseRefused,
            error.to_string(),
            "fix spec.plugins and spec.validators in the configuration",
        )
    }

    pub(crate) fn from_error(error: &LoadErrorReason) -> Self {
        let (reason, next_step) = match error {
            LoadErrorReason::Digest { .. } => (
                PluginReason::DigestMismatch,
                "pin the new digest if the change is intended",
            ),
            LoadErrorReason::TooLarge { .. } => (PluginReason::TooLarge, "optimize the plugin's build for size"),
            LoadErrorReason::CoreModule | LoadErrorReason::NotAComponent(_) => (
                PluginReason::NotAComponent,
                "build a component with `haptic plugin build`",
            ),
            LoadErrorReason::TooCostly(_) => (PluginReason::TooCostly, "reduce the size and complexity of the plugin"),
            LoadErrorReason::Compile(failure) if failure.is_cost() => (
                PluginReason::TooCostly,
                "raise the plugin's spec.compileTime, give haptic more memory or CPU, or reduce the size of the plugin",
            ),
            LoadErrorReason::Compile(_) => (
                PluginReason::CompilerFailed,
                "check haptic's log and the system log, and report this as a bug with the module attached",
            ),
            LoadErrorReason::ForeignImports(_) | LoadErrorReason::NotPure(_) => (
                PluginReason::ImportsRefused,
                "run `haptic plugin inspect` to list the module's imports",
            ),
            LoadErrorReason::Generation { .. } => (
                PluginReason::WrongGeneration,
                "use versions of the plugin and of haptic that support the same contract generation",
            ),
            LoadErrorReason::NoContract(_) | LoadErrorReason::Type(_) => (
                PluginReason::NoContract,
                "run `haptic plugin inspect` to list the module's exports",
            ),
            LoadErrorReason::Rules(_) => (PluginReason::InvalidMetadata, "report this to the author of the plugin"),
            LoadErrorReason::Config { .. } => (PluginReason::ConfigRefused, "fix the plugin's spec.config"),
            LoadErrorReason::Declaration { .. } => (
                PluginReason::DeclarationRefused,
                "report this to the author of the plugin",
            ),
            LoadErrorReason::Start(PluginFailureKind::Timeout { .. } | PluginFailureKind::MemoryLimit { .. }, _) => {
                (PluginReason::StartFailed, "raise the plugin's spec.limits")
            }
            LoadErrorReason::AddressSpace => (
                PluginReason::StartFailed,
                "remove the limit of `ulimit -v` or LimitAS; the reservation uses no memory",
            ),
            LoadErrorReason::Start(..) | LoadErrorReason::Runtime(_) => {
                (PluginReason::StartFailed, "report this to the author of the plugin")
            }
        };
        Self::new(reason, error.to_string(), next_step)
    }

    /// Returns the condition that this error makes false.
    pub fn condition(&self) -> PluginConditionType {
        use PluginReason as R;
        match self.reason {
            R::NotPinned | R::DigestMismatch | R::InvalidKey | R::SignatureMissing | R::SignatureInvalid => {
                PluginConditionType::Verified
            }
            R::NotAComponent
            | R::InvalidMetadata
            | R::TooCostly
            | R::CompilerFailed
            | R::ImportsRefused
            | R::WrongGeneration
            | R::NoContract => PluginConditionType::Compiled,
            R::ConfigRefused | R::DeclarationRefused | R::StartFailed | R::UseRefused => PluginConditionType::Ready,
            _ => PluginConditionType::Fetched,
        }
    }
}

impl From<TrialError> for PluginError {
    fn from(error: TrialError) -> Self {
        let message = format!("the request handler cannot work: {error}");
        Self::new(
            PluginReason::StartFailed,
            message,
            "fix the grants or data files in spec.request",
        )
    }
}

impl From<FetchError> for PluginError {
    fn from(error: FetchError) -> Self {
        let reason = match error.reason {
            Reason::NotPinned => PluginReason::NotPinned,
            Reason::InvalidSource => PluginReason::InvalidSource,
            Reason::InvalidPullSecret => PluginReason::InvalidPullSecret,
            Reason::Unreachable => PluginReason::Unreachable,
            Reason::TimedOut => PluginReason::TimedOut,
            Reason::NotFound => PluginReason::NotFound,
            Reason::Unauthorized => PluginReason::Unauthorized,
            Reason::ServerError => PluginReason::ServerError,
            Reason::RedirectRefused => PluginReason::RedirectRefused,
            Reason::TooLarge => PluginReason::TooLarge,
            Reason::WrongMediaType => PluginReason::WrongMediaType,
            Reason::DigestMismatch => PluginReason::DigestMismatch,
            Reason::InvalidKey => PluginReason::InvalidKey,
            Reason::SignatureMissing => PluginReason::SignatureMissing,
            Reason::SignatureInvalid => PluginReason::SignatureInvalid,
            Reason::CacheFailed => PluginReason::CacheFailed,
        };
        Self::new(reason, error.message, error.next_step)
    }
}
