//! The benchmarks behind `make bench`. Each figure is the median of one run on this machine.
//!
//! Use a release build. HAPTIC_BIN is the binary, HAPTIC_PLUGINS_DIR contains the built plugins, HAPTIC_HAPROXY_DIR
//! contains the HAProxy builds, and HAPTIC_NATIVE_VALIDATORS is the built `tests/bench/native`. The arguments select
//! the benchmark:
//!
//! - `[ROUTES]`: standalone mode, with 5,000 routes by default.
//! - `plugins [SECTION]`: plugins only.
//! - `gateway [ROUTES]`: HTTPRoutes against Ingresses, in standalone mode.
//! - `kubernetes [SCENARIO...] [OPTION...]`: the Helm chart in a real cluster. `kubernetes --help` lists the arguments.
//!   Requires root and HAPTIC_REGISTRY_TOOLS_DIR.
//! - `admission [ROUTES...]`: the admission webhook in a real cluster, with 1,000 and 10,000 routes by default.
//! - `baseline [ROUTES]`: a cold render and a start against HAPTIC_BASELINE_BIN, with 20,000 routes by default.
//! - `requests [ROUNDS [REQUESTS]]`: HAProxy's CPU time per request. Requires wrk. A debug build is enough.
//! - `checks`: the CPU time of a request with a plugin or authentication. Requires wrk and HAPTIC_GUESTS_DIR.
#![allow(clippy::print_stdout, reason = "the benchmark prints its results")]

mod admission;
mod baseline;
mod checks;
mod cluster;
mod kubernetes;
mod live;
mod plugins;
mod pod_network;
mod render;
mod requests;
mod stats;

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result};
use haptic_haproxy::version::HaproxyBinary;

/// Default number of routes.
const ROUTES: usize = 5_000;
const ADMISSION_ROUTES: [usize; 2] = [1_000, 10_000];

/// The binaries under test and the size of the workload.
pub(crate) struct Subject {
    pub(crate) haptic: PathBuf,
    pub(crate) plugins: PathBuf,
    pub(crate) guests: PathBuf,
    pub(crate) haproxy: HaproxyBinary,
    pub(crate) routes: usize,
}

fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let routes = match arguments[..] {
        ["idle", modules, cache, haptic] => {
            return plugins::idle::child(Path::new(modules), Path::new(cache), Path::new(haptic));
        }
        [] | ["plugins" | "admission" | "kubernetes", ..] | ["gateway" | "checks"] => ROUTES,
        ["requests", ..] => requests::ROUTES,
        ["baseline"] => baseline::ROUTES,
        [name @ ("gateway" | "baseline"), number, ..] => {
            number.parse().with_context(|| format!("the argument after `{name}` must be a number of routes"))?
        }
        [number, ..] => number.parse().context(
            "the first argument must be a number of routes, `plugins`, `gateway`, `kubernetes`, `admission`, `baseline`, `checks` or `requests`",
        )?,
    };
    let env_path = |name: &str| env::var_os(name).map(PathBuf::from).with_context(|| format!("{name} is not set"));
    let haproxies = env_path("HAPTIC_HAPROXY_DIR")?;
    let haproxy = HaproxyBinary::all_in(&haproxies).pop();
    let haproxy = haproxy.with_context(|| format!("no HAProxy in {}: run `make haproxies`", haproxies.display()))?;
    let subject = Subject {
        haptic: env_path("HAPTIC_BIN")?,
        plugins: env_path("HAPTIC_PLUGINS_DIR")?,
        guests: env_path("HAPTIC_GUESTS_DIR")?,
        haproxy,
        routes,
    };
    let has_own_sizes = matches!(arguments[..], ["admission" | "kubernetes" | "checks", ..]);
    let routes = if has_own_sizes { String::new() } else { format!(", {routes} routes") };
    print_heading(&subject, &routes);
    if let Some((&"requests", numbers)) = arguments.split_first() {
        return requests::measure(&subject, numbers);
    }
    if arguments == ["checks"] {
        return checks::measure(&subject);
    }
    println!("{:<62} {:>10} {:>10} {:>10} {:>6}", "", "median", "p99", "target", "n");
    if let Some((&"plugins", section)) = arguments.split_first() {
        return plugins::measure(&subject, section.first().copied());
    }
    if let Some((&"admission", numbers)) = arguments.split_first() {
        let given: Result<Vec<usize>, _> = numbers.iter().map(|number| number.parse()).collect();
        let given = given.context("the arguments after `admission` must be numbers of routes")?;
        return admission::measure(if given.is_empty() { &ADMISSION_ROUTES } else { &given });
    }
    if let Some((&"kubernetes", arguments)) = arguments.split_first() {
        return kubernetes::measure(arguments);
    }
    if arguments.first() == Some(&"baseline") {
        return baseline::measure(&subject);
    }
    if arguments.first() == Some(&"gateway") {
        return live::gateway::measure(&subject);
    }
    render::measure(&subject)?;
    live::measure(&subject)?;
    plugins::measure(&subject, None)
}

fn print_heading(subject: &Subject, routes: &str) {
    let processors = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let cores = processors.lines().filter(|line| line.starts_with("processor")).count();
    println!("haptic {}, HAProxy {}, wasmtime 48", env!("CARGO_PKG_VERSION"), subject.haproxy.version);
    println!("{cores} cores, {}{routes}", model.map_or("unknown processor", |(_, model)| model));
}
