//! Loads a module's bytes into a callable plugin.

use std::{
    collections::{BTreeMap, HashMap},
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_model::{
    Digest,
    traits::{Contract, FailurePolicy, FilterDeclaration, PluginBacktrace, PluginFailureKind},
};
use parking_lot::Mutex;
use thiserror::Error;
use wasmtime::{
    Engine,
    component::{InstancePre, Linker},
};

use crate::{
    cache::{Cache, CacheError},
    call::Call,
    compile_cost::TooCostly,
    compiler::{CompileFailure, Compiler},
    component::{CompiledOnce, classify_pool_error},
    config_view,
    engine::engine,
    failure::{CallFailure, classify},
    image::EmbeddedModule,
    inspect::{ComponentShape, generation},
    last_failure::LastFailure,
    limits::Limits,
    metrics::PluginMetrics,
    network,
    plugin::{Exports, LoadedPlugin},
    report::printable,
    request::{abi::HandlerIndices, grants},
    rule_set,
    snapshot::{Accessors, Snapshot},
    stack,
    ticker::Ticker,
    totals::{AllTotals, Origin, Totals},
    v1, wasi,
};

/// Maximum module size. A Python plugin is 18 MB.
pub const MAX_MODULE_BYTES: usize = 64 << 20;

/// Maximum number of filters per plugin.
const MAX_FILTERS: usize = 256;

/// Maximum length of a filter name.
const MAX_FILTER_NAME_BYTES: usize = 64;

/// Maximum length of an error message from a plugin.
const MAX_MESSAGE_BYTES: usize = 1024;

/// Maximum number of import or export names in an error message.
const MAX_NAMES: usize = 8;
const MAX_NAME_BYTES: usize = 120;

/// The plugin loader. Create one per process, because hosts share no state.
pub struct PluginHost {
    pub(crate) engine: Engine,
    linker: Linker<Call>,
    ticker: Ticker,
    pub(crate) cache: Option<Cache>,
    pub(crate) embedded: Vec<EmbeddedModule>,
    /// Compiled modules that are still in use, so that plugins with the same module compile it once.
    pub(crate) compiled: Mutex<HashMap<Digest, Arc<CompiledOnce>>>,
    pub(crate) compiler: Compiler,
    totals: AllTotals,
}

/// Settings for loading a plugin.
#[derive(Clone, Debug)]
pub struct PluginSettings {
    /// Passed to the plugin as JSON text. `null` is passed as `{}`.
    pub config: serde_json::Value,
    pub limits: Limits,
    pub failure_policy: FailurePolicy,
    pub purity: Purity,
    /// Replaces the compiler's limit on CPU time.
    pub compile_time: Option<Duration>,
}

/// The imports that a plugin is allowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Purity {
    /// `haptic:plugin/*` and a stubbed WASI.
    #[default]
    Wasi,
    /// Only `haptic:plugin/*`.
    Pure,
}

/// An error starting the plugin host.
#[derive(Debug, Error)]
pub enum HostError {
    #[error("starting the wasm runtime: {0}")]
    Runtime(wasmtime::Error),
    #[error("starting the epoch ticker of the wasm runtime")]
    Ticker(#[source] std::io::Error),
    #[error("opening the cache of compiled plugins")]
    Cache(#[from] CacheError),
}

/// An error loading a plugin.
#[derive(Debug, Error)]
#[error("loading plugin `{plugin}`: {reason}")]
pub struct LoadError {
    pub plugin: Arc<str>,
    #[source]
    pub reason: LoadErrorReason,
}

#[derive(Debug, Error)]
pub enum LoadErrorReason {
    #[error("the module has sha256 {actual}, but {expected} is pinned; if the change is intended, pin the new digest")]
    Digest { expected: Digest, actual: Digest },
    #[error("the module is {bytes} bytes, which exceeds the limit of {limit}")]
    TooLarge { bytes: usize, limit: usize },
    #[error("the module is a core module, not a component; build it with `cargo build --target wasm32-wasip2`")]
    CoreModule,
    #[error("the module is not a valid component: {}", sanitized(.0))]
    NotAComponent(wasmtime::Error),
    #[error("the module is too expensive to compile: {0}")]
    TooCostly(#[from] TooCostly),
    #[error("the module failed to compile: {}", chain(.0))]
    Compile(#[from] CompileFailure),
    #[error(
        "the module imports {}, but only `haptic:plugin/{{types,files,logging,secrets,http}}` and the WASI \
         interfaces of a standard wasm32-wasip2 build are allowed", list(.0)
    )]
    ForeignImports(Vec<String>),
    #[error("a pure plugin is required, but the module imports {}; build it for wasm32-unknown-unknown", list(.0))]
    NotPure(Vec<String>),
    #[error(
        "the module targets generation {found} of `haptic:plugin`, but this host supports {served}; use matching \
         versions of the plugin and haptic"
    )]
    Generation { found: String, served: &'static str },
    #[error("the module exports no `haptic:plugin` contract; it exports {}", list(.0))]
    NoContract(Vec<String>),
    #[error("the module's type does not match generation {generation}: {}", sanitized(.0), generation = v1::GENERATION)]
    Type(wasmtime::Error),
    #[error("the plugin rejected its config: {message}")]
    Config { message: String },
    #[error("invalid filter declaration: {message}")]
    Declaration { message: String },
    #[error("the rules of the module cannot be used: {0}")]
    Rules(String),
    #[error("during startup, the plugin {0}{1}")]
    Start(PluginFailureKind, PluginBacktrace),
    #[error("this process may not reserve the 4 GiB of address space that each plugin instance needs")]
    AddressSpace,
    #[error("the wasm runtime failed to start: {0}")]
    Runtime(wasmtime::Error),
}

// === impl PluginHost ===

impl PluginHost {
    /// Starts a host that compiles in process, for short-lived tools. See [`PluginHost::with_compiler`].
    pub fn new(cache_dir: Option<PathBuf>) -> Result<Self, HostError> {
        Self::with_compiler(cache_dir, Compiler::InProcess)
    }

    /// Starts a host. If `cache_dir` is set, compiled modules are cached in its owner-only subdirectory `compiled`.
    pub fn with_compiler(cache_dir: Option<PathBuf>, compiler: Compiler) -> Result<Self, HostError> {
        let engine = engine().map_err(HostError::Runtime)?;
        let linker = linker(&engine).map_err(HostError::Runtime)?;
        let cache = cache_dir.map(|dir| Cache::open(&dir, &engine)).transpose()?;
        let ticker = Ticker::start(engine.clone()).map_err(HostError::Ticker)?;
        let embedded = Vec::new();
        let compiled = Mutex::default();
        let totals = AllTotals::default();
        Ok(Self {
            engine,
            linker,
            ticker,
            cache,
            embedded,
            compiled,
            compiler,
            totals,
        })
    }

    /// Makes the host load these modules without compiling them.
    #[must_use]
    pub fn with_embedded(self, embedded: Vec<EmbeddedModule>) -> Self {
        Self { embedded, ..self }
    }

    /// Returns the collector for the metrics of this host's plugins.
    pub fn metrics(&self) -> PluginMetrics {
        PluginMetrics(self.totals.clone())
    }

    /// Returns where the plugins of a name record their last failure.
    pub fn last_failure(&self, name: &Arc<str>) -> LastFailure {
        self.totals.for_plugin(name).last_failure.clone()
    }

    /// Verifies, compiles and links a plugin, then test-configures each contract under its limits, so that most
    /// problems surface before the first request.
    ///
    /// Each digest is compiled once or read from the cache. Blocks, for seconds if a large module must be compiled.
    pub fn load(
        &self,
        name: &str,
        bytes: &[u8],
        expected_sha256: Option<Digest>,
        settings: &PluginSettings,
    ) -> Result<Arc<LoadedPlugin>, LoadError> {
        let name: Arc<str> = name.into();
        let totals = self.totals.for_plugin(&name);
        let loaded = self.load_named(&totals, bytes, expected_sha256, settings);
        loaded.map_err(|reason| {
            totals.load_failed(reason.label());
            LoadError { plugin: name, reason }
        })
    }

    fn load_named(
        &self,
        totals: &Arc<Totals>,
        bytes: &[u8],
        expected: Option<Digest>,
        settings: &PluginSettings,
    ) -> Result<Arc<LoadedPlugin>, LoadErrorReason> {
        let started = Instant::now();
        let digest = verify(bytes, expected)?;
        let name = &totals.name;
        let (component, origin) = self
            .component(digest, bytes, settings.compile_time)
            .map_err(|reason| classify_pool_error(reason, settings.limits))?;
        let compile_time = started.elapsed();
        let shape = ComponentShape::from_component(&component, &self.engine);
        check_shape(&shape, settings.purity)?;
        let pre = network::link(&self.linker, &component).map_err(LoadErrorReason::Type)?;
        let exports = Exports::find(&pre, &shape).map_err(LoadErrorReason::Type)?;

        let mut plugin = LoadedPlugin {
            name: Arc::clone(name),
            digest,
            generation: printable(shape.generation().unwrap_or_default(), MAX_NAME_BYTES),
            config: guest_config(bytes, &settings.config)?,
            operator_config: settings.config.clone(),
            version: version(bytes),
            reads_config_view: config_view::is_requested(bytes),
            limits: settings.limits,
            failure_policy: settings.failure_policy,
            engine: self.engine.clone(),
            ticker: self.ticker.clone(),
            pre,
            exports,
            accessors: Accessors::find(&component),
            snapshots: BTreeMap::new(),
            filters: Vec::new(),
            compile_time,
            load_time: compile_time,
            from_cache: origin != Origin::Compiled,
            totals: Arc::clone(totals),
            all_totals: self.totals.clone(),
            component,
        };
        for contract in plugin.contracts() {
            let Trial { filters, snapshot } = trial_run(&plugin, contract)?;
            plugin.filters.extend(filters);
            plugin.snapshots.extend(snapshot.map(|snapshot| (contract, snapshot)));
        }

        plugin.load_time = started.elapsed();
        totals.loaded(origin, compile_time, plugin.load_time);
        tracing::info!(
            plugin = %name, %digest, contracts = ?plugin.contracts(), module = ?origin,
            load_ms = plugin.load_time.as_millis(), "loaded plugin"
        );
        Ok(Arc::new(plugin))
    }
}

/// Builds a linker with every interface that a plugin may import.
pub(crate) fn linker(engine: &Engine) -> wasmtime::Result<Linker<Call>> {
    let mut linker = Linker::new(engine);
    v1::link(&mut linker)?;
    grants::link(&mut linker)?;
    wasi::link(&mut linker)?;
    Ok(linker)
}

/// Returns the JSON text that `configure` gets.
fn guest_config(module: &[u8], config: &serde_json::Value) -> Result<String, LoadErrorReason> {
    let empty = serde_json::json!({});
    let config = if config.is_null() { &empty } else { config };
    Ok(match rule_set::read(module).map_err(LoadErrorReason::Rules)? {
        Some(rules) => rule_set::with_config(rules, config).to_string(),
        None => config.to_string(),
    })
}

fn version(module: &[u8]) -> Option<String> {
    let version = haptic_wasm_engine::sections::find_custom(module, "version")?;
    Some(printable(&String::from_utf8_lossy(version), MAX_NAME_BYTES))
}

/// Checks the size of a module and its pin, and returns its digest.
pub fn verify(bytes: &[u8], expected: Option<Digest>) -> Result<Digest, LoadErrorReason> {
    if bytes.len() > MAX_MODULE_BYTES {
        return Err(LoadErrorReason::TooLarge {
            bytes: bytes.len(),
            limit: MAX_MODULE_BYTES,
        });
    }
    let actual = Digest::compute(bytes);
    match expected {
        Some(expected) if expected != actual => Err(LoadErrorReason::Digest { expected, actual }),
        _ => Ok(actual),
    }
}

/// Rejects a component whose imports or exports are unsupported or not allowed.
pub(crate) fn check_shape(shape: &ComponentShape, purity: Purity) -> Result<(), LoadErrorReason> {
    let rejected = shape.forbidden_imports();
    let names = shape.exports.iter().chain(&rejected);
    if let Some(found) = names
        .filter_map(|name| generation(name))
        .find(|version| !version.starts_with("1."))
    {
        return Err(LoadErrorReason::Generation {
            found: printable(found, MAX_NAME_BYTES),
            served: v1::GENERATION,
        });
    }
    if !rejected.is_empty() {
        return Err(LoadErrorReason::ForeignImports(rejected));
    }
    if purity == Purity::Pure && !shape.impure().is_empty() {
        return Err(LoadErrorReason::NotPure(shape.impure()));
    }
    if shape.contracts().is_empty() {
        return Err(LoadErrorReason::NoContract(shape.exports.clone()));
    }
    Ok(())
}

/// What the first instance of a contract has shown.
struct Trial {
    filters: Vec<FilterDeclaration>,
    snapshot: Option<Snapshot>,
}

/// Instantiates and configures the plugin as a real call would.
fn trial_run(plugin: &LoadedPlugin, contract: Contract) -> Result<Trial, LoadErrorReason> {
    let _in_flight = plugin.ticker.enter();
    let mut store = plugin.store();
    let result: wasmtime::Result<_> = stack::with_guest_stack(|| {
        let instance = match plugin.start(&mut store, contract)? {
            Ok(instance) => instance,
            Err(message) => return Ok(Err(message)),
        };
        let snapshot = Snapshot::take(plugin, &mut store, instance)?;

        let mut declared = Vec::new();
        if let (Contract::TemplateFilter, Some(indices)) = (contract, &plugin.exports.template_filters) {
            declared = indices.load(&mut store, &instance)?.call_declarations(&mut store)?;
        }
        Ok(Ok((snapshot, declared)))
    });

    match result {
        Err(error) if format!("{error:#}").contains("mmap failed to reserve") => Err(LoadErrorReason::AddressSpace),
        Err(error) => {
            let CallFailure { kind, backtrace } = classify(&store, &error);
            Err(LoadErrorReason::Start(kind, backtrace))
        }
        Ok(Err(message)) => Err(LoadErrorReason::Config {
            message: printable(&message, MAX_MESSAGE_BYTES),
        }),
        Ok(Ok((snapshot, declared))) => Ok(Trial {
            filters: declarations(&plugin.name, declared)?,
            snapshot,
        }),
    }
}

fn declarations(
    plugin: &Arc<str>,
    declared: Vec<v1::template_filters::Declaration>,
) -> Result<Vec<FilterDeclaration>, LoadErrorReason> {
    let invalid = |message| Err(LoadErrorReason::Declaration { message });
    if declared.len() > MAX_FILTERS {
        return invalid(format!(
            "the plugin declares {} filters, more than {MAX_FILTERS}",
            declared.len()
        ));
    }
    let mut filters: Vec<FilterDeclaration> = Vec::with_capacity(declared.len());
    for v1::template_filters::Declaration { name, doc } in declared {
        if !is_filter_name(&name) {
            let name = printable(&name, MAX_FILTER_NAME_BYTES);
            return invalid(format!(
                "`{name}` must consist of lower-case letters, digits and `_`, and start with a letter"
            ));
        }
        if filters.iter().any(|other| other.name == name) {
            return invalid(format!("`{name}` is declared twice"));
        }
        filters.push(FilterDeclaration {
            name,
            plugin: Arc::clone(plugin),
            doc: doc.trim().to_owned(),
        });
    }
    Ok(filters)
}

fn is_filter_name(name: &str) -> bool {
    name.len() <= MAX_FILTER_NAME_BYTES
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_')
}

/// Formats import or export names for a message, sanitized and truncated.
fn list(names: &[String]) -> String {
    if names.is_empty() {
        return "nothing".to_owned();
    }
    let sanitized = names
        .iter()
        .take(MAX_NAMES)
        .map(|name| format!("`{}`", printable(name, MAX_NAME_BYTES)));
    let sanitized = haptic_util::join(sanitized, ", ");
    match names.len().saturating_sub(MAX_NAMES) {
        0 => sanitized,
        more => format!("{sanitized} and {more} more"),
    }
}

/// Formats a runtime error. It is sanitized, because it may quote the module.
fn sanitized(error: &wasmtime::Error) -> String {
    printable(&format!("{error:#}"), MAX_MESSAGE_BYTES)
}

/// Formats an error and its source on one line.
fn chain(failure: &CompileFailure) -> String {
    match std::error::Error::source(failure) {
        Some(source) => format!("{failure}: {source}"),
        None => failure.to_string(),
    }
}

// === impl PluginSettings ===

impl Default for PluginSettings {
    fn default() -> Self {
        Self {
            config: serde_json::Value::Null,
            limits: Limits::default(),
            failure_policy: FailurePolicy::default(),
            purity: Purity::default(),
            compile_time: None,
        }
    }
}

// === impl LoadErrorReason ===

impl LoadErrorReason {
    /// Returns the reason as a metric label value.
    fn label(&self) -> &'static str {
        match self {
            Self::Digest { .. } => "digest",
            Self::TooLarge { .. } => "too_large",
            Self::CoreModule => "core_module",
            Self::NotAComponent(_) => "not_a_component",
            Self::TooCostly(_) => "too_costly",
            Self::Compile(failure) if failure.is_cost() => "too_costly",
            Self::Compile(_) => "compiler",
            Self::ForeignImports(_) => "foreign_imports",
            Self::NotPure(_) => "not_pure",
            Self::Generation { .. } => "generation",
            Self::NoContract(_) => "no_contract",
            Self::Type(_) => "type",
            Self::Config { .. } => "config",
            Self::Declaration { .. } => "declaration",
            Self::Rules(_) => "rules",
            Self::Start(kind, _) => kind.reason(),
            Self::AddressSpace | Self::Runtime(_) => "runtime",
        }
    }
}

// === impl Exports ===

impl Exports {
    /// Resolves the exports of the contracts in `shape`. Fails if an export has the wrong type.
    fn find(pre: &InstancePre<Call>, shape: &ComponentShape) -> wasmtime::Result<Self> {
        let mut found = Self::default();
        for contract in shape.contracts() {
            match contract {
                Contract::AuxiliaryFile => {
                    found.auxiliary_file = Some(v1::auxiliary_file_validator::GuestIndices::new(pre)?);
                }
                Contract::RenderedOutput => {
                    found.rendered_output = Some(v1::rendered_output_validator::GuestIndices::new(pre)?);
                }
                Contract::TemplateFilter => {
                    found.template_filters = Some(v1::template_filters::GuestIndices::new(pre)?);
                }
                Contract::Request => found.request = Some(HandlerIndices::new(pre)?),
            }
        }
        Ok(found)
    }
}
