//! The commands of `haptic plugin`, with which authors create, build, test and publish plugins.

mod bench;
mod build;
mod capture;
mod describe;
mod inspect;
mod list;
mod login;
mod module;
mod new;
mod project;
mod pull;
mod push;
mod report;
mod run;
mod serve;
mod snippet;
mod source;
mod staleness;
mod test;

use std::{env, path::PathBuf, process::ExitCode};

use clap::Subcommand;

#[derive(Subcommand, Debug)]
pub enum PluginCommand {
    /// Create a plugin project that is ready to build and test
    New(new::NewOptions),
    /// Build a project's component and print its HAProxyPlugin manifest
    Build(build::BuildOptions),
    /// List the built-in plugins
    List(list::ListOptions),
    /// Show a plugin's description, config, limits, grants and digest, or compare two versions
    Inspect(inspect::InspectOptions),
    /// Try a plugin on files or on a request, or call one of its filters, without writing a test case
    Run(Box<run::RunOptions>),
    /// Run a plugin's test cases and the conformance checks
    Test(test::TestOptions),
    /// Save the input of a plugin's last failure as a test case
    Capture(capture::CaptureOptions),
    /// Measure a plugin's compile time, call latency and memory use
    Bench(bench::BenchArguments),
    /// Push a component or a data file to an OCI registry and print its manifest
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
    pub fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            Self::New(options) => options.run(),
            Self::Build(options) => options.run(),
            Self::List(options) => options.run(),
            Self::Inspect(options) => haptic_command::blocking(options.run()),
            Self::Capture(options) => options.run(),
            Self::Run(options) => haptic_command::blocking(options.run()),
            Self::Test(options) => options.run(),
            Self::Bench(options) => options.run(),
            Self::Push(options) => haptic_command::blocking(options.run()),
            Self::Pull(options) => haptic_command::blocking(options.run()),
            Self::Toolchain(options) => options.run(),
            Self::Serve(options) => haptic_command::blocking(options.run()),
        }
    }
}

/// Returns the directory for build tools: `HAPTIC_CACHE`, or else the user's cache directory if there is one.
fn tools_dir() -> Option<PathBuf> {
    env::var_os("HAPTIC_CACHE")
        .map(PathBuf::from)
        .or_else(haptic_command::plugin_host::user_cache)
}
