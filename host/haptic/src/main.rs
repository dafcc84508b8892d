//! The `haptic` binary. It parses the command line, sets up tracing and calls the library crates, with one module per
//! subcommand.

mod agent;
mod certificates;
mod cli;
mod crds;
mod demo_secret;
mod descriptors;
mod diff;
mod docs;
mod doctor;
mod echo;
mod embedded;
mod exceptions;
mod explain;
mod gitignore;
mod init;
mod library;
mod ports;
mod preflight;
mod probe;
mod process_metrics;
mod rbac;
mod render;
mod render_input;
mod request_host;
mod request_test;
mod routes;
mod run;
mod show;
mod stored_state;
mod validate;
mod webhook_configuration;

use std::{fs, process::ExitCode};

use anyhow::Context as _;
use clap::CommandFactory as _;
use haptic_command::{blocking, failure, logging, output, stop};
use serde_json::json;

use crate::cli::{Cli, Command};

/// Objects arrive in bursts, and jemalloc returns the freed memory to the OS. `allocator.c` sets the decay time.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    if let Err(error) = embedded::register() {
        return failure::report(&error);
    }
    let cli = Cli::from_arguments().unwrap_or_else(|error| failure::exit_with_usage(&error));
    let code = run(cli.command).unwrap_or_else(|error| failure::report(&error));
    logging::flush();
    code
}

fn run(command: Command) -> anyhow::Result<ExitCode> {
    if matches!(
        command,
        Command::Run(_) | Command::Agent(_) | Command::Preflight(_) | Command::Exceptions(_)
    ) {
        descriptors::raise_soft_limit();
    }

    match command {
        Command::Run(options) => blocking(options.run()),
        Command::Agent(options) => options.run(),
        Command::Echo(options) => {
            logging::start(options.log.format());
            blocking(async {
                echo::serve(options.backends, stop::on_signal()?).await?;
                Ok(ExitCode::SUCCESS)
            })
        }
        Command::Probe(options) => blocking(options.run()),
        Command::Init(options) => options.run(),
        Command::Library(command) => command.run(),
        Command::Docs(options) => options.run(),
        Command::Doctor(options) => options.run(),
        Command::Man { out } => {
            let written = fs::create_dir_all(&out).and_then(|()| clap_mangen::generate_to(Cli::command(), &out));
            written.with_context(|| format!("writing the manual pages to {}", out.display()))?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Validate(options) => options.run(),
        Command::Render(options) => options.run(),
        Command::Routes(options) => options.run(),
        Command::Diff(options) => blocking(options.run()),
        Command::Show(options) => blocking(options.run()),
        Command::Explain(options) => options.run(),
        Command::Preflight(options) => options.run(),
        Command::Exceptions(options) => options.run(),
        Command::Migrate(options) => options.run(),
        Command::Crds(options) => options.run(),
        Command::Rbac(options) => options.run(),
        Command::WebhookConfiguration(options) => options.run(),
        Command::Plugin(command) => command.run(),
        Command::DemoSecret(options) => options.run(),
        Command::Functions(output) => print_functions(output),
        Command::Completions { shell, output } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "haptic", &mut script);
            let script = String::from_utf8_lossy(&script);
            output.print(&json!({ "shell": shell.to_string(), "script": script }), || {
                script.to_string()
            })?;
            Ok(ExitCode::SUCCESS)
        }
        Command::CompilePlugin => {
            haptic_plugin_host::compile_for_parent()
                .context("communicating with the parent process about a plugin compilation")?;
            Ok(ExitCode::SUCCESS)
        }
        Command::CheckJail { order } => {
            haptic_haproxy::config_check::start_for_parent(&order).context("reporting the check to the parent process")
        }
        Command::RequestHost(options) => options.run(),
        Command::TestSandbox(command) => command.run(),
        Command::Version(output) => {
            let version = env!("CARGO_PKG_VERSION");
            output.print(&json!({ "version": version }), || format!("haptic {version}\n"))?;
            Ok(ExitCode::SUCCESS)
        }
    }
}

fn print_functions(output: output::OutputOption) -> anyhow::Result<ExitCode> {
    let mut result = json!({});
    let mut text = String::new();
    for (title, entries) in [
        ("functions", haptic_render::functions()),
        ("filters", haptic_render::filters()),
    ] {
        result[title] = entries
            .iter()
            .map(|(name, line)| json!({ "name": name, "description": line }))
            .collect();
        text += &format!("{title}:\n");
        text.extend(entries.iter().map(|(name, line)| format!("  {name:<16} {line}\n")));
    }
    output.print(&result, || text)?;
    Ok(ExitCode::SUCCESS)
}
