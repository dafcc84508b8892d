//! The benchmarks behind `make bench`, `make bench-requests` and `make bench-kubernetes`.
//!
//! HAPTIC_BIN is the binary under test, and HAPTIC_HAPROXY_DIR contains the HAProxy builds. The first argument selects
//! the benchmark:
//!
//! - `requests`: the CPU time and latency of a request in haptic, its previous release, HAProxy, nginx and Traefik.
//! - `kubernetes`: changes with the Helm chart in a real cluster. Requires root and HAPTIC_REGISTRY_TOOLS_DIR.
//! - `listenerset-manifests DIRECTORY`: writes the objects of the scenario `listenersets` for `haptic render`.
//! - `plugins [SECTION]`: plugin calls. HAPTIC_PLUGINS_DIR and HAPTIC_GUESTS_DIR contain the built plugins, and
//!   HAPTIC_NATIVE_VALIDATORS is the built `tests/bench/native`.
//!
//! The first three list their arguments with `--help`.
#![allow(clippy::print_stdout, reason = "the benchmark prints its results")]

mod arguments;
mod kubernetes;
mod plugins;
mod pod_network;
mod processes;
mod report;
mod requests;
mod stats;

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, bail};
use haptic_haproxy::version::HaproxyBinary;
use tokio::runtime::Builder;

/// The binaries under test.
pub(crate) struct Subject {
    pub(crate) haptic: PathBuf,
    pub(crate) plugins: PathBuf,
    pub(crate) guests: PathBuf,
    pub(crate) haproxy: HaproxyBinary,
}

fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let runtime = || Builder::new_multi_thread().worker_threads(2).enable_all().build();
    match &arguments[..] {
        ["requests", "--help"] => println!("{}", requests::USAGE),
        ["kubernetes", "--help"] => println!("{}", kubernetes::USAGE),
        ["requests", arguments @ ..] => runtime()?.block_on(requests::measure(&announce()?, arguments))?,
        ["kubernetes", arguments @ ..] => {
            announce()?;
            stats::print_heading();
            runtime()?.block_on(kubernetes::measure(arguments))?;
        }
        ["listenerset-manifests", "--help"] => println!("{}", kubernetes::MANIFESTS_USAGE),
        ["listenerset-manifests", directory, arguments @ ..] => {
            kubernetes::write_manifests(Path::new(directory), arguments)?;
        }
        ["plugins", section @ ..] => {
            let subject = announce()?;
            stats::print_heading();
            plugins::measure(&subject, section.first().copied())?;
        }
        ["idle", modules, cache, haptic] => {
            plugins::idle::child(Path::new(modules), Path::new(cache), Path::new(haptic))?;
        }
        _ => bail!("the first argument must be `requests`, `kubernetes`, `listenerset-manifests` or `plugins`"),
    }
    Ok(())
}

/// Finds the binaries, and prints their versions and the hardware.
fn announce() -> Result<Subject> {
    let env_path = |name: &str| {
        env::var_os(name)
            .map(PathBuf::from)
            .with_context(|| format!("{name} is not set"))
    };
    let haproxies = env_path("HAPTIC_HAPROXY_DIR")?;
    let haproxy = HaproxyBinary::all_in(&haproxies).pop();
    let subject = Subject {
        haptic: env_path("HAPTIC_BIN")?,
        plugins: env_path("HAPTIC_PLUGINS_DIR")?,
        guests: env_path("HAPTIC_GUESTS_DIR")?,
        haproxy: haproxy.with_context(|| format!("no HAProxy in {}: run `make haproxies`", haproxies.display()))?,
    };
    let processors = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let cores = processors.lines().filter(|line| line.starts_with("processor")).count();
    println!("{}, HAProxy {}", subject.haptic.display(), subject.haproxy.version);
    println!(
        "{cores} cores, {}",
        model.map_or("unknown processor", |(_, model)| model)
    );
    Ok(subject)
}
