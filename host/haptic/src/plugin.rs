//! `haptic plugin …`.

mod bench;
mod build;
mod inspect;
mod login;
mod module;
mod new;
mod project;
mod pull;
mod push;
mod run;
mod serve;
mod snippet;
mod source;
mod staleness;
mod test;

use std::{env, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Subcommand;
use haptic_plugin_host::{CompileLimits, Compiler, CompilerProcess, HostError, PluginHost};

use crate::output;

#[derive(Subcommand, Debug)]
pub(crate) enum PluginCommand {
    /// Create a plugin project that is ready to build and test
    New(new::NewOptions),
    /// Build a project's component and print its HAProxyPlugin manifest
    Build(build::BuildOptions),
    /// Show a component's contracts, imports, generation and digest
    Inspect(inspect::InspectOptions),
    /// Try a plugin on files or on a request, or call one of its filters, without writing a test case
    Run(Box<run::RunOptions>),
    /// Run a plugin's test cases and the conformance checks
    Test(test::TestOptions),
    /// Measure a plugin's compile time, call latency and memory use
    Bench(bench::BenchOptions),
    /// Push a component to an OCI registry and print its HAProxyPlugin manifest
    Push(push::PushOptions),
    /// Fetch and verify a published module, and print its HAProxyPlugin manifest
    Pull(pull::PullOptions),
    /// Install the pinned Python and JavaScript build tools, which `build` otherwise installs on first use
    Toolchain(build::ToolchainOptions),
    /// Serve a validator plugin to protocol v1 clients on a Unix socket
    Serve(serve::ServeOptions),
}

// === impl PluginCommand ===

impl PluginCommand {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            Self::New(options) => options.run(),
            Self::Build(options) => options.run(),
            Self::Inspect(options) => options.run(),
            Self::Run(options) => crate::blocking(options.run()),
            Self::Test(options) => options.run(),
            Self::Bench(options) => options.run(),
            Self::Push(options) => crate::blocking(options.run()),
            Self::Pull(options) => crate::blocking(options.run()),
            Self::Toolchain(options) => options.run(),
            Self::Serve(options) => crate::blocking(options.run()),
        }
    }
}

/// Creates the plugin host for short-lived commands, with the user's compilation cache. If there is no usable cache
/// directory, e.g. in a container without a home, plugins are compiled on every run.
pub(crate) fn host() -> anyhow::Result<PluginHost> {
    Ok(host_and_cache()?.0)
}

/// Returns [`host()`] and the cache directory that it uses.
fn host_and_cache() -> anyhow::Result<(PluginHost, Option<PathBuf>)> {
    let host = match host_with_cache(cache_dir()) {
        Err(HostError::Cache(error)) => {
            output::print_error(&format!(
                "warning: compiled plugins will not be cached: {:#}",
                anyhow::Error::from(error)
            ));
            host_with_cache(None).map(|host| (host, None))
        }
        host => host.map(|host| (host, cache_dir())),
    };
    host.context("setting up the plugin host")
}

pub(crate) fn host_with_cache(cache: Option<PathBuf>) -> Result<PluginHost, HostError> {
    // This path works even if the binary was replaced or deleted.
    let compiler =
        CompilerProcess::new("/proc/self/exe".into(), vec!["compile-plugin".into()], CompileLimits::default());
    Ok(PluginHost::with_compiler(cache, Compiler::Process(compiler))?.with_embedded(crate::builtin::images()))
}

/// Returns the compilation cache directory, or `None` if there is no home directory.
fn cache_dir() -> Option<PathBuf> {
    Some(user_cache()?.join("plugin-cache"))
}

/// Returns the directory for build tools: `HAPTIC_CACHE`, or else the user's cache directory if there is one.
fn tools_dir() -> Option<PathBuf> {
    env::var_os("HAPTIC_CACHE").map(PathBuf::from).or_else(user_cache)
}

fn user_cache() -> Option<PathBuf> {
    let cache = env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache.or_else(|| Some(PathBuf::from(env::var_os("HOME")?).join(".cache")))?;
    Some(cache.join("haptic"))
}
