//! The command line.

mod help;

use std::{path::PathBuf, process::ExitCode};

use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use haptic_command::{logging::LogOptions, output::OutputOption};
use haptic_migrate::{MigrateOptions, compare::CompareOptions, convert::ConvertOptions};
use haptic_plugin_tools::PluginCommand;

use crate::{
    agent::AgentOptions, crds::CrdsOptions, demo_secret::DemoSecret, diff::DiffOptions, docs::DocsOptions,
    doctor::DoctorOptions, echo::EchoBackend, exceptions::ExceptionsOptions, explain::ExplainOptions,
    init::InitOptions, library::LibraryCommand, preflight::PreflightOptions, probe::ProbeOptions, rbac::RbacOptions,
    render::RenderOptions, request_host::RequestHostOptions, request_test::SandboxCommand, routes::RoutesOptions,
    run::RunOptions, show::ShowOptions, validate::ValidateOptions, webhook_configuration::WebhookConfigurationOptions,
};

/// Renders HAProxy configuration from Kubernetes resources, validates it, and deploys it without a reload whenever
/// possible.
#[derive(Parser, Debug)]
#[command(name = "haptic", version, disable_help_subcommand = true, after_help = help::FOOTER)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Write a small working configuration and an example route, or wrap an existing haproxy.cfg
    Init(InitOptions),
    /// Run the controller, in a cluster or standalone with a local HAProxy
    Run(Box<RunOptions>),
    /// Run the agent, which manages HAProxy's process, files and sockets
    Agent(AgentOptions),
    /// Validate manifests as the controller would: load gate, validation tests and a strict render
    Validate(ValidateOptions),
    /// Render manifests and print the result
    Render(RenderOptions),
    /// List the effective routes with their owners, backends, TLS and access control
    Routes(RoutesOptions),
    /// Show the routes that a change concerns, and whether it causes a reload
    Diff(DiffOptions),
    /// Print the existing violations of the rules as exceptions, to add to the configuration
    Exceptions(ExceptionsOptions),
    /// Show which object and template produced a configuration line, or how a request is routed
    Explain(ExplainOptions),
    /// Run a `show` command of the running HAProxy, such as `show stat` or `show table`
    Show(ShowOptions),
    /// Test a configuration against existing cluster objects before installing it
    Preflight(PreflightOptions),
    /// Report how haptic would serve the Ingresses of ingress-nginx or another controller, and print the chart values
    Migrate(Box<Migrate>),
    /// Check this machine or an installation in a cluster, with a next step for each problem
    Doctor(DoctorOptions),
    /// Print a page of the manual, or the cause and fix of a finding
    Docs(DocsOptions),
    /// List, print or export the bundled template libraries
    #[command(subcommand)]
    Library(LibraryCommand),
    /// List the template functions and filters
    Functions(OutputOption),
    /// Generate the CustomResourceDefinitions
    Crds(CrdsOptions),
    /// Generate the least-privilege ServiceAccount and Roles for a configuration
    Rbac(RbacOptions),
    /// Generate the ValidatingWebhookConfiguration for a configuration
    WebhookConfiguration(WebhookConfigurationOptions),
    /// Create, build, test, inspect and push Wasm plugins
    #[command(subcommand)]
    Plugin(PluginCommand),
    /// Poll an HTTP URL until it responds
    Probe(ProbeOptions),
    /// Run demo backends that respond with 200 and their name
    Echo(EchoOptions),
    /// Print a self-signed TLS Secret for demos
    DemoSecret(DemoSecret),
    /// Print a shell completion script, e.g. `source <(haptic completions bash)`
    Completions {
        /// Target shell
        shell: Shell,
        #[command(flatten)]
        output: OutputOption,
    },
    /// Write the manual pages
    #[command(hide = true)]
    Man {
        /// Target directory
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
    },
    /// Compile a plugin for the parent process: read the module from stdin and write the compiled image to stdout
    #[command(hide = true)]
    CompilePlugin,
    /// Start a sandboxed `haproxy -c` for the parent process
    #[command(hide = true)]
    CheckJail {
        /// The check request, as serialized by the parent process
        order: String,
    },
    /// Run the checks of requests for the agent
    #[command(hide = true)]
    RequestHost(RequestHostOptions),
    /// Run a process of the sandbox for request assertions
    #[command(hide = true, subcommand)]
    TestSandbox(SandboxCommand),
    /// Print the version
    Version(OutputOption),
}

#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Migrate {
    #[command(subcommand)]
    command: Option<MigrateCommand>,
    #[command(flatten)]
    options: MigrateOptions,
}

#[derive(Subcommand, Debug)]
enum MigrateCommand {
    /// Send the same requests to the old and the new controller, and show where the responses differ
    Compare(CompareOptions),
    /// Write Gateway API objects and RoutePolicies for Ingresses, and show the requests that they handle differently
    Convert(ConvertOptions),
}

#[derive(Args, Debug)]
pub(crate) struct EchoOptions {
    /// Listen address and name of a backend; can be repeated
    #[arg(required = true, value_name = "ADDRESS:PORT=NAME")]
    pub(crate) backends: Vec<EchoBackend>,
    #[command(flatten)]
    pub(crate) log: LogOptions,
}

// === impl Cli ===

impl Cli {
    /// Parses the arguments of this process. The help lists the commands in groups.
    pub(crate) fn from_arguments() -> Result<Self, clap::Error> {
        let command = Self::command();
        let template = help::template(&command);
        Self::from_arg_matches(&command.help_template(template).try_get_matches()?)
    }
}

// === impl Migrate ===

impl Migrate {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        match self.command {
            Some(MigrateCommand::Compare(options)) => haptic_command::blocking(options.run()),
            Some(MigrateCommand::Convert(options)) => options.run(),
            None => self.options.run(),
        }
    }
}
