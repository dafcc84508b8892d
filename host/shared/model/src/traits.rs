//! Traits through which one crate calls another without depending on it.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{File, FileSet, RequestModules, translation::Translator};

/// The filters of all configured plugins. Calls block, so run them on a blocking thread.
pub trait TemplateFilters: Send + Sync {
    /// Lists every available filter in a stable order. Names are unique.
    fn declared(&self) -> Vec<FilterDeclaration>;

    /// Starts a session for one render. It creates at most one fresh instance per plugin, on that plugin's first call.
    fn session(&self) -> Box<dyn FilterSession>;

    /// Returns the request checks that templates may declare, which include those of the same plugins.
    fn request_checks(&self) -> Option<Arc<dyn RequestChecks>> {
        None
    }

    /// Returns the native functions that `translate` runs beside these filters.
    fn translator(&self) -> Option<Arc<dyn Translator>> {
        None
    }
}

/// The checks that the request host can run under one configuration. Calls block, so run them on a blocking thread.
pub trait RequestChecks: Send + Sync {
    /// Validates a template's description of a check. The error is a message for the author of the settings.
    fn declare(&self, description: serde_json::Value) -> Result<DeclaredCheck, String>;

    /// Tests whether this version of a plugin can take over a policy, with its settings as JSON text and its Secrets.
    /// A plugin that is absent or unavailable is no error here.
    fn test_takeover(&self, plugin: &str, settings: &str, secrets: &BTreeMap<String, String>) -> Result<(), String>;

    /// Returns the Secrets that the operator grants a plugin, each as `NAME` or `NAMESPACE/NAME`.
    fn granted_secrets(&self, plugin: &str) -> Vec<String>;

    /// Returns what the installed plugins need from the rules, for the template function `request_plugin_features`.
    fn plugin_features(&self) -> Vec<String>;

    /// Returns the modules and the data files of the plugins.
    fn modules(&self) -> RequestModules;
}

/// A valid request check, with the file from which the agent loads it.
pub struct DeclaredCheck {
    pub id: String,
    /// The number of bytes of a body that it reads.
    pub body_bytes: u32,
    pub accepts_partial_body: bool,
    pub sees_responses: bool,
    pub file: File,
}

pub trait FilterSession: Send {
    fn call(&mut self, call: FilterCall<'_>) -> Result<String, FilterError>;

    /// Calls a filter without sorting the keys of its arguments.
    fn call_verbatim(&mut self, call: FilterCall<'_>) -> Result<String, FilterError> {
        self.call(call)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilterDeclaration {
    pub name: String,
    pub plugin: Arc<str>,
    pub doc: String,
}

/// The arguments of a filter call. Every value is JSON text.
#[derive(Clone, Copy, Debug)]
pub struct FilterCall<'a> {
    pub filter: &'a str,
    pub value: &'a str,
    pub positional: &'a [String],
    pub named: &'a [(String, String)],
}

#[derive(Debug, Error)]
pub enum FilterError {
    /// The filter rejected this value. This is a data error, which fails the unit.
    #[error("{filter}: {message}")]
    Rejected { filter: String, message: String },
    /// The plugin trapped, ran out of time or memory, or violated its contract. This is a system error, which fails the
    /// render.
    #[error(transparent)]
    Failed(#[from] PluginFailure),
}

/// The validators of all configured plugins. Calls block, so run them on a blocking thread. Every matching validator
/// receives every request, including exact repeats.
pub trait OutputValidators: Send + Sync {
    /// Validates auxiliary files. Returns one report per plugin and matching file, in a stable order.
    fn validate_auxiliary(&self, files: &FileSet, now: Now) -> Vec<PluginReport>;

    /// Validates the rendered output. Returns one report per plugin that checks it.
    fn validate_output(&self, files: &FileSet, now: Now) -> Vec<PluginReport>;

    /// Returns whether a validator receives the route list.
    fn reads_routes(&self) -> bool {
        false
    }

    /// Returns what the validators that read the route list need in it.
    fn route_options(&self) -> RouteListOptions {
        RouteListOptions::default()
    }

    /// Returns the modes and exceptions of the validators. The errors of any other one are enforced.
    fn rules(&self) -> Vec<crate::ValidatorRules> {
        Vec::new()
    }
}

/// The effect of a validator's errors and failures, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Enforcement {
    /// They are warnings.
    Audit,
    #[default]
    Enforce,
}

/// The combined needs of the validators that read the route list. A name of a label or annotation may end with `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteListOptions {
    pub labels: Vec<String>,
    pub annotations: Vec<String>,
    /// The size that every one of them can read.
    pub max_bytes: u64,
    /// The strongest of their modes.
    pub enforcement: Enforcement,
}

impl Default for RouteListOptions {
    fn default() -> Self {
        Self {
            labels: vec!["*".to_owned()],
            annotations: Vec::new(),
            max_bytes: u64::MAX,
            enforcement: Enforcement::Enforce,
        }
    }
}

/// The current time in seconds since the Unix epoch, passed to a validator as an explicit argument.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Now(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Contract {
    AuxiliaryFile,
    RenderedOutput,
    TemplateFilter,
    Request,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PluginReport {
    pub plugin: Arc<str>,
    pub contract: Contract,
    /// The file that was checked.
    pub path: String,
    pub warnings: Vec<Diagnostic>,
    pub errors: Vec<Diagnostic>,
    /// Set if the plugin failed to return a valid result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<PluginFailure>,
    pub failure_policy: FailurePolicy,
    #[serde(skip)]
    pub elapsed: Duration,
}

/// A validator's message about a file. A line or column of 0 means unknown.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Diagnostic {
    pub path: String,
    pub line: u32,
    pub column: u32,
    pub message: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FailurePolicy {
    /// A plugin failure blocks whatever the plugin validates.
    #[default]
    Fail,
    /// A plugin failure is reported as a warning.
    Ignore,
}

#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[error("plugin `{plugin}` {kind}")]
pub struct PluginFailure {
    pub plugin: Arc<str>,
    pub kind: PluginFailureKind,
    /// It is not part of the message, which tenants may read and which must not vary with the moment of a timeout.
    #[serde(default, skip_serializing_if = "PluginBacktrace::is_empty")]
    pub backtrace: PluginBacktrace,
}

/// The plugin's functions that were running when it was stopped, the innermost first.
///
/// It displays as a suffix for the failure's message, which is empty if the module has no function names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PluginBacktrace(pub Vec<String>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reason", rename_all = "snake_case")]
pub enum PluginFailureKind {
    Timeout {
        limit_ms: u64,
    },
    MemoryLimit {
        limit_bytes: u64,
    },
    OutputLimit {
        limit_bytes: u64,
    },
    InputLimit {
        limit_bytes: u64,
        bytes: u64,
    },
    StackLimit,
    /// The plugin held too many handles at once: files, streams, pollables and its own resources.
    HandleLimit {
        limit: u64,
    },
    /// The component has more instances, memories or tables than allowed.
    PartsLimit {
        message: String,
    },
    Trap {
        message: String,
    },
    /// The result violates the contract, e.g. a verdict that contradicts its diagnostics, or a position outside the
    /// file.
    Contract {
        message: String,
    },
    /// The plugin itself reported an error instead of a result.
    Reported {
        message: String,
    },
    NotLoaded {
        message: String,
    },
}

impl PluginFailure {
    /// Creates a failure without a backtrace.
    pub fn new(plugin: Arc<str>, kind: PluginFailureKind) -> Self {
        Self {
            plugin,
            kind,
            backtrace: PluginBacktrace::default(),
        }
    }
}

impl PluginBacktrace {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for PluginBacktrace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return Ok(());
        }
        write!(f, "; backtrace: {}", self.0.join(" ← "))
    }
}

impl fmt::Display for PluginFailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Timeout { limit_ms } => write!(f, "ran longer than its limit of {limit_ms} ms and was stopped"),
            Self::MemoryLimit { limit_bytes } => {
                write!(
                    f,
                    "requested more memory than its limit of {limit_bytes} bytes and was stopped"
                )
            }
            Self::OutputLimit { limit_bytes } => write!(f, "returned more than its limit of {limit_bytes} bytes"),
            Self::InputLimit { limit_bytes, bytes } => {
                write!(
                    f,
                    "has an input of {bytes} bytes, over its limit of {limit_bytes} bytes"
                )
            }
            Self::StackLimit => f.write_str("exceeded its stack limit and was stopped"),
            Self::HandleLimit { limit } => {
                write!(
                    f,
                    "held more handles than its limit of {limit} and was stopped; it must drop handles after use"
                )
            }
            Self::PartsLimit { message } => {
                write!(f, "has more instances, memories or tables than its limit: {message}")
            }
            Self::Trap { message } => write!(f, "trapped: {message}"),
            Self::Contract { message } => write!(f, "violated its contract: {message}"),
            Self::Reported { message } => write!(f, "reported an error: {message}"),
            Self::NotLoaded { message } => write!(f, "is not loaded: {message}"),
        }
    }
}

impl PluginFailureKind {
    /// Returns the kind as a metric label value, which matches its [`serde`] tag.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Timeout { .. } => "timeout",
            Self::MemoryLimit { .. } => "memory_limit",
            Self::OutputLimit { .. } => "output_limit",
            Self::InputLimit { .. } => "input_limit",
            Self::StackLimit => "stack_limit",
            Self::HandleLimit { .. } => "handle_limit",
            Self::PartsLimit { .. } => "parts_limit",
            Self::Trap { .. } => "trap",
            Self::Contract { .. } => "contract",
            Self::Reported { .. } => "reported",
            Self::NotLoaded { .. } => "not_loaded",
        }
    }
}

impl Contract {
    pub fn is_validator(self) -> bool {
        matches!(self, Self::AuxiliaryFile | Self::RenderedOutput)
    }
}

impl fmt::Display for Contract {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AuxiliaryFile => "auxiliary-file validator",
            Self::RenderedOutput => "rendered-output validator",
            Self::TemplateFilter => "template filter",
            Self::Request => "request handler",
        })
    }
}

impl PluginReport {
    /// Returns whether this report blocks the render. Errors always do, and a plugin failure does if the policy is
    /// `Fail`.
    pub fn is_blocking(&self) -> bool {
        !self.errors.is_empty() || (self.failure.is_some() && self.failure_policy == FailurePolicy::Fail)
    }
}

/// The implementation used when no plugin is configured.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoPlugins;

impl TemplateFilters for NoPlugins {
    fn declared(&self) -> Vec<FilterDeclaration> {
        Vec::new()
    }

    fn session(&self) -> Box<dyn FilterSession> {
        Box::new(Self)
    }
}

impl FilterSession for NoPlugins {
    fn call(&mut self, call: FilterCall<'_>) -> Result<String, FilterError> {
        let message = "no plugin provides this filter".to_owned();
        Err(FilterError::Rejected {
            filter: call.filter.to_owned(),
            message,
        })
    }
}

impl OutputValidators for NoPlugins {
    fn validate_auxiliary(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        Vec::new()
    }

    fn validate_output(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        Vec::new()
    }
}

/// The plugin host's counters by plugin name, for metrics and statuses.
pub type PluginCounters = BTreeMap<Arc<str>, PluginCounter>;

/// Usage counters of one plugin, summed over all of its contracts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PluginCounter {
    pub calls: u64,
    pub failures: u64,
    pub timeouts: u64,
    pub memory_denials: u64,
    /// Traps and stack overflows.
    pub traps: u64,
    pub nanos: u64,
    /// Peak size of one instance's memories and tables, in bytes.
    pub memory_peak_bytes: u64,
    /// Log messages that were dropped because of rate limiting.
    pub dropped_notes: u64,
}
