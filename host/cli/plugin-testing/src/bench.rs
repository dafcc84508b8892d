//! Plugin benchmarks: compile, load, start and call times.

mod table;

use std::{
    fs, io,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_model::traits::Contract;
use haptic_plugin_host::{HostError, Limits, LoadError, RUNTIME, request::StartError};
use serde::Serialize;
use thiserror::Error;

use crate::{
    Project,
    probe::{self, ConfiguredPlugin, PluginUnderTest},
    report::micros,
    request::Handler,
    sample::{self, FilterSample, RequestSample, Sample, VariedFile},
};

/// Sizes of the inputs generated from the cases.
const SIZES: [(&str, usize); 4] = [
    ("1 KiB", 1 << 10),
    ("100 KiB", 100 << 10),
    ("1 MiB", 1 << 20),
    ("5 MiB", 5 << 20),
];

/// Replaces the plugin's own timeout, so that a slow call is measured instead of being cancelled.
const BENCH_TIMEOUT: Duration = Duration::from_mins(1);

/// Time budget for the repeated measurements of one row.
const TIME_PER_ROW: Duration = Duration::from_millis(400);

const MIN_RUNS: usize = 5;
const MAX_RUNS: usize = 500;

const COMPILE_RUNS: usize = 3;
/// A larger module, such as any in Python or JavaScript, takes seconds to compile and is compiled only once.
const LARGE_MODULE_BYTES: u64 = 4 << 20;

/// Options for [`bench()`].
#[derive(Clone, Debug)]
pub struct BenchOptions {
    /// A file to validate instead of the inputs generated from the cases.
    pub input: Option<PathBuf>,
    /// An empty directory, used as the compilation cache when measuring load times.
    pub scratch: PathBuf,
    /// The compilation cache for the plugin whose calls are measured.
    pub cache_dir: Option<PathBuf>,
}

/// Benchmark results for one plugin.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BenchResults {
    pub plugin: String,
    /// The haptic version.
    pub haptic: &'static str,
    pub runtime: &'static str,
    /// Size of the component.
    pub module_bytes: u64,
    /// The plugin's timeout per call. A measured call may exceed it.
    #[serde(rename = "timeoutMicros", serialize_with = "micros")]
    pub timeout: Duration,
    pub rows: Vec<BenchRow>,
}

/// One row of the benchmark table.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BenchRow {
    /// The measured operation, e.g. `check a file, 1 MiB`.
    pub what: String,
    pub runs: usize,
    #[serde(rename = "medianMicros", serialize_with = "micros")]
    pub median: Duration,
    #[serde(rename = "p99Micros", serialize_with = "micros")]
    pub p99: Duration,
    /// Peak memory of the instance, or `None` if it was not measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
    /// The result of a call: its verdict or its failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
}

/// An error that prevents the benchmark from running.
#[derive(Debug, Error)]
pub enum BenchError {
    #[error("reading {path}")]
    Read { path: PathBuf, source: io::Error },
    #[error("starting the plugin host")]
    Host(#[from] HostError),
    #[error("{0}")]
    Load(Arc<LoadError>),
    #[error("the compiled module was not cached in {0}; use a directory that only you can write to")]
    NotCached(PathBuf),
    #[error("--input requires a validator, but the plugin exports none")]
    NoValidator,
    #[error("{0}; add a case with a valid `config` and `settings`")]
    Handler(StartError),
}

/// Benchmarks a plugin. Blocks for seconds to minutes. Results from a debug build of the host are not meaningful.
pub fn bench(project: &Project, options: &BenchOptions) -> Result<BenchResults, BenchError> {
    let read = |path: &PathBuf| {
        fs::read(path).map_err(|source| BenchError::Read {
            path: path.clone(),
            source,
        })
    };
    let bytes = read(&project.module)?;
    let input = options.input.as_ref().map(read).transpose()?;
    let module_bytes = bytes.len() as u64;
    let probe = PluginUnderTest::new(project, bytes, options.cache_dir.clone())?;
    let base = probe.base().map_err(BenchError::Load)?;
    let compilations = if module_bytes > LARGE_MODULE_BYTES {
        1
    } else {
        COMPILE_RUNS
    };
    let mut rows = vec![
        compile(&probe, &base, options, compilations)?,
        load(&probe, &base, options)?,
    ];
    for contract in base.plugin.contracts() {
        let name = match contract {
            Contract::AuxiliaryFile => "start, auxiliary file",
            Contract::RenderedOutput => "start, rendered output",
            Contract::TemplateFilter => "start, filters",
            // Its start depends on the settings of a case.
            Contract::Request => continue,
        };
        rows.push(repeated(name, || base.plugin.try_start(contract).unwrap_or_default()));
    }
    let samples = sample::samples(&probe, &base);
    if input.is_some() && samples.is_empty() {
        return Err(BenchError::NoValidator);
    }
    for sample in sample::largest_of_each(&samples) {
        let name = match (sample.varied, sample.contract()) {
            (VariedFile::RouteList, _) => "check the route list",
            // The input of such a project is a route list.
            (_, Contract::RenderedOutput) if input.is_some() && project.routes.is_some() => continue,
            (_, Contract::RenderedOutput) => "check haproxy.cfg",
            _ => "check a file",
        };
        match &input {
            Some(content) => rows.push(call(&format!("{name}, {} B", content.len()), sample, content.clone())),
            None => rows.extend(
                SIZES
                    .iter()
                    .map(|(size, length)| call(&format!("{name}, {size}"), sample, scaled(sample, *length))),
            ),
        }
    }
    for sample in &sample::filter_samples(&probe, &base) {
        rows.push(filter(sample));
    }
    for sample in sample::request_samples(&probe, &base).map_err(BenchError::Handler)? {
        rows.extend(requests(&base, &sample).map_err(BenchError::Handler)?);
    }
    let is_handler = base.plugin.contracts() == [Contract::Request];
    Ok(BenchResults {
        plugin: project.name.clone(),
        haptic: env!("CARGO_PKG_VERSION"),
        runtime: RUNTIME,
        module_bytes,
        timeout: if is_handler {
            project.request.timeout()
        } else {
            project.limits.timeout
        },
        rows,
    })
}

// === impl BenchResults ===

impl BenchResults {
    /// Formats the results as a table for a terminal.
    pub fn text(&self) -> String {
        table::text(self)
    }
}

// === impl BenchRow ===

impl BenchRow {
    fn from_times(description: impl Into<String>, mut times: Vec<Duration>) -> Self {
        times.sort_unstable();
        let at = |percent: usize| {
            times
                .get((times.len().saturating_sub(1) * percent).div_ceil(100))
                .copied()
                .unwrap_or_default()
        };
        Self {
            what: description.into(),
            runs: times.len(),
            median: at(50),
            p99: at(99),
            memory_bytes: None,
            ended: None,
        }
    }
}

/// Measures compilation, with a new host for each run. The first run fills the cache for [`load`].
fn compile(
    probe: &PluginUnderTest<'_>,
    base: &ConfiguredPlugin<'_>,
    options: &BenchOptions,
    runs: usize,
) -> Result<BenchRow, BenchError> {
    let mut times = Vec::new();
    for run in 1..=runs {
        let host = probe.project.create_host((run == 1).then(|| options.scratch.clone()))?;
        let time = probe
            .load_in(&host, base.config)
            .map_err(|error| BenchError::Load(Arc::new(error)))?
            .compile_time();
        times.push(time);
    }
    Ok(BenchRow::from_times("compile", times))
}

/// Measures a complete load from the compilation cache, with a new host for each run.
fn load(
    probe: &PluginUnderTest<'_>,
    base: &ConfiguredPlugin<'_>,
    options: &BenchOptions,
) -> Result<BenchRow, BenchError> {
    let mut times = Vec::new();
    for _ in 0..COMPILE_RUNS * MIN_RUNS {
        let host = probe.project.create_host(Some(options.scratch.clone()))?;
        let plugin = probe
            .load_in(&host, base.config)
            .map_err(|error| BenchError::Load(Arc::new(error)))?;
        if !plugin.from_cache() {
            return Err(BenchError::NotCached(options.scratch.clone()));
        }
        times.push(plugin.load_time());
    }
    Ok(BenchRow::from_times("load from the cache", times))
}

/// Repeats the varied file to `length` bytes. A route list is rounded up to whole copies, because a cut one is invalid.
fn scaled(sample: &Sample, length: usize) -> Vec<u8> {
    let content = sample.content();
    match sample.varied {
        VariedFile::Validated => crate::conformance::filled(content, length),
        VariedFile::RouteList => content.repeat(length.div_ceil(content.len().max(1))),
    }
}

fn call(description: &str, sample: &Sample, content: Vec<u8>) -> BenchRow {
    let subject = sample.with_content(content);
    let limits = Limits {
        timeout: BENCH_TIMEOUT,
        ..sample.plugin.limits()
    };
    let mut last = None;
    let mut memory = 0;
    let mut cost = repeated(description, || {
        let result = sample.plugin.probe(&subject.validator_request(sample.now), limits);
        let elapsed = result.report.elapsed;
        memory = memory.max(result.memory_bytes);
        last = Some(match (&result.report.failure, &result.raw) {
            (Some(failure), _) => failure.kind.to_string(),
            (None, Some(raw)) => raw.verdict.as_str().to_owned(),
            (None, None) => "no report".to_owned(),
        });
        elapsed
    });
    cost.memory_bytes = Some(memory);
    cost.ended = last;
    cost
}

/// Measures a filter call in an instance that has already answered it.
fn filter(sample: &FilterSample) -> BenchRow {
    let call = sample.call.json();
    let mut filters = sample
        .plugin
        .direct_filters()
        .expect("a filter sample belongs to a plugin that exports filters");
    let ended = match probe::call(&mut filters, call.borrowed()).0 {
        Ok(_) => "answered".to_owned(),
        Err(error) => error.to_string(),
    };
    let description = format!("filter {} ({})", sample.call.filter, sample.name);
    let mut cost = repeated(&description, || probe::call(&mut filters, call.borrowed()).1);
    cost.memory_bytes = Some(filters.memory_bytes());
    cost.ended = Some(ended);
    cost
}

/// Measures the start of an instance, and each request of a case in an instance that has already handled it.
fn requests(base: &ConfiguredPlugin<'_>, sample: &RequestSample) -> Result<Vec<BenchRow>, StartError> {
    let RequestSample {
        name,
        environment,
        requests,
    } = sample;
    let start = || Handler::start(&base.plugin, environment);
    let mut rows = vec![repeated(&format!("start, request handler ({name})"), || {
        probe::time(start).1
    })];
    for (request, number) in requests.iter().zip(1..) {
        let mut handler = start()?;
        let mut result = handler.handle(request, BENCH_TIMEOUT).result;
        let phase = if request.response.is_some() {
            "response"
        } else {
            "request"
        };
        let mut cost = repeated(&format!("{phase} {number} ({name})"), || {
            let handled = handler.handle(request, BENCH_TIMEOUT);
            // Keep the first failure, because the instance is unusable afterwards.
            if result.is_ok() {
                result = handled.result;
            }
            handled.elapsed
        });
        cost.memory_bytes = Some(handler.memory_bytes());
        cost.ended = Some(result.map_or_else(|kind| kind.to_string(), |decision| decision.summary()));
        rows.push(cost);
    }
    Ok(rows)
}

fn repeated(description: &str, mut once: impl FnMut() -> Duration) -> BenchRow {
    let started = Instant::now();
    let mut times = Vec::new();
    while times.len() < MIN_RUNS || (times.len() < MAX_RUNS && started.elapsed() < TIME_PER_ROW) {
        times.push(once());
    }
    BenchRow::from_times(description, times)
}
