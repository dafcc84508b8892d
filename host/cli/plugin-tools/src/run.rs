//! `haptic plugin run`, which tries a plugin on files, on manifests, on one request or on one filter call.

mod files;
mod filter;
mod manifests;
mod request;
mod validator;

use std::{path::PathBuf, process::ExitCode};

use clap::Args;
use haptic_api::{PluginLimitCeiling, PluginLimits, RouteListVersion};
use haptic_command::{
    exit,
    failure::NegativeResult,
    logging::{self, LogFormat},
    offline,
    output::{self, OutputOption},
    plugin_host,
};
use haptic_model::{
    Finding, FindingCode, Severity,
    traits::{Now, PluginFailure, PluginFailureKind},
};
use haptic_plugin_host::{PluginSettings, Purity};
use haptic_plugin_metadata::{Metadata, call_limits, missing_grants};
use haptic_plugin_testing::{
    manifest::{ManifestLimits, ManifestRequest},
    request::DecisionText,
};
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::{
    login, module,
    serve::{self, ValidatorContract},
    source::{Module, ModuleOrigin, Verification},
};

/// Shows all of the plugin's own log messages, but not its failures, which are printed as findings.
const LOG_FILTER: &str = "warn,haptic_plugin_host::call=debug,haptic_plugin_host::plugin=off";

const EXAMPLES: &str = "Examples:
  haptic plugin run error-file general/503.http
  haptic plugin run . haproxy.cfg --data maps/host.map
  haptic plugin run . --manifests ingress.yaml
  haptic plugin run dist/my-filters.wasm --filter shorten --value 'Some text' --arg 4
  haptic plugin run . --request https://shop.example/cart --header 'x-client-version: 3'";

#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{}", login::HELP))]
pub struct RunOptions {
    /// Project directory, component file (.wasm), name of a built-in plugin, or OCI reference
    plugin: String,
    /// Files to validate, each in its own call, or the directory of `haptic render --out`; `-` reads standard input
    #[arg(value_name = "FILE", required_unless_present_any = ["filter", "request", "manifests"], conflicts_with = "filter")]
    files: Vec<PathBuf>,
    /// Render this file or directory of manifests, and validate the output or the rendered FILE; can be repeated
    #[arg(long, value_name = "PATH", conflicts_with_all = ["data", "base", "filter", "request"])]
    manifests: Vec<PathBuf>,
    /// Pass the route list to the validator, like `routes: v1` in plugin.yaml
    #[arg(long, conflicts_with_all = ["filter", "request"])]
    routes: bool,
    /// Another rendered file or directory that the validator may read; can be repeated
    #[arg(long, value_name = "FILE", conflicts_with = "filter")]
    data: Vec<PathBuf>,
    /// Directory that the paths passed to the validator are relative to; a file outside it is passed by its name
    /// [default: that of the file's haproxy.cfg, or else the current one]
    #[arg(long, value_name = "DIR", conflicts_with = "filter")]
    base: Option<PathBuf>,
    /// Contract to call if the plugin exports both validators [default: rendered-output for haproxy.cfg, otherwise
    /// auxiliary-file]
    #[arg(long, value_enum, conflicts_with = "filter")]
    contract: Option<ValidatorContract>,
    /// Pass this fixed time to the validator instead of the current time
    #[arg(long, value_name = "SECONDS SINCE 1970", conflicts_with = "filter")]
    now: Option<u64>,
    #[command(flatten)]
    call: filter::CallOptions,
    #[command(flatten)]
    http: request::RequestOptions,
    /// Plugin config as JSON, or @FILE to read it from a file [default: the project's, or the module's example]
    #[arg(long, value_name = "JSON|@FILE", value_parser = serve::config)]
    config: Option<Map<String, Value>>,
    /// Limits per call, as in an HAProxyPlugin [default: the project's or the module's, or timeout=100ms,memory=64Mi,outputBytes=1Mi]
    #[arg(long, value_name = "NAME=VALUE,...", value_parser = serve::limits)]
    limits: Option<ManifestLimits>,
    #[command(flatten)]
    verification: Verification,
    #[command(flatten)]
    output: OutputOption,
}

/// The result of the calls.
#[derive(Default)]
struct CallOutcome {
    findings: Vec<Finding>,
    /// The filter's result.
    value: Option<Value>,
    /// The request handler's result.
    decision: Option<DecisionText>,
    /// One line per validated file, or the decision as text.
    summary: String,
    skipped: Vec<SkippedFile>,
}

/// A file that could not be passed to the validator.
#[derive(Serialize)]
struct SkippedFile {
    file: String,
    error: String,
}

// === impl RunOptions ===

impl RunOptions {
    pub(crate) async fn run(self) -> anyhow::Result<ExitCode> {
        logging::start_with_default(LogFormat::Text, LOG_FILTER);
        let Module { name, bytes, origin } = Module::open(&self.plugin, &self.verification).await?;
        let mut metadata = module::metadata(&name, &bytes)?;
        origin.complete(&mut metadata)?;

        let routes = match &origin {
            _ if self.routes => Some(RouteListVersion::V1),
            ModuleOrigin::Project(manifest) => manifest.routes,
            _ => metadata.manifest.routes,
        };
        let settings = self.settings(&origin, &metadata);
        let host = plugin_host::create()?;
        module::announce_compilation(&host, &bytes);
        let plugin = host
            .load(&name, &bytes, None, &settings)
            .map_err(|error| NegativeResult::new(error.to_string()))?;
        let CallOutcome {
            findings,
            value,
            decision,
            summary,
            skipped,
        } = if let Some(filter) = &self.call.filter {
            self.call.run(&plugin, filter)?
        } else if let Some(url) = &self.http.request {
            let request = granted_request(&origin, &metadata);
            let timeout = self.limits.and_then(|limits| limits.timeout).or(request.timeout);
            // The handler's HTTP calls block on this runtime.
            tokio::task::block_in_place(|| self.http.run(&plugin, url, &ManifestRequest { timeout, ..request }))?
        } else {
            let now = self.now.map_or_else(offline::now, Now);
            let validator = validator::Validator {
                plugin: &plugin,
                requested: self.contract,
                routes,
                now,
            };
            if self.manifests.is_empty() {
                files::InputFiles {
                    files: &self.files,
                    data: &self.data,
                    base: self.base.as_deref(),
                }
                .validate(&validator)?
            } else {
                tokio::task::block_in_place(|| manifests::validate(&validator, &self.manifests, &self.files))?
            }
        };
        let passed = skipped.is_empty() && findings.iter().all(|finding| finding.severity != Severity::Error);
        for file in &skipped {
            output::print_error(&format!("error: {}", file.error));
        }
        if self.output.is_json() {
            let mut report = json!({ "passed": passed, "findings": findings, "skipped": skipped });
            if let Some(value) = value {
                report["value"] = value;
            }
            if let Some(decision) = decision {
                report["decision"] = json!(decision);
            }
            output::print_json(&report)?;
        } else {
            offline::print_findings(&findings);
            output::print(&value.map_or(summary, |value| format!("{value:#}\n")));
        }
        if !skipped.is_empty() {
            return Ok(ExitCode::from(exit::FAILED));
        }
        Ok(if passed {
            ExitCode::SUCCESS
        } else {
            ExitCode::from(exit::NEGATIVE_RESULT)
        })
    }

    /// Returns the settings of the project or else of the module, overridden by the flags.
    fn settings(&self, origin: &ModuleOrigin, metadata: &Metadata) -> PluginSettings {
        let (purity, limits, config) = match origin {
            ModuleOrigin::Project(manifest) => (manifest.purity(), manifest.limits.into(), &manifest.config),
            _ => {
                let limits = metadata.manifest.limits.at_most(PluginLimitCeiling::default());
                (Purity::Wasi, limits, &metadata.manifest.config)
            }
        };

        let flags = PluginLimits::from(self.limits.unwrap_or_default());
        PluginSettings {
            config: Value::Object(self.config.as_ref().unwrap_or(config).clone()),
            limits: call_limits(flags.or(limits)),
            purity,
            ..PluginSettings::default()
        }
    }
}

/// Returns what a request handler gets. Someone else's module gets no grant by stating it.
fn granted_request(origin: &ModuleOrigin, metadata: &Metadata) -> ManifestRequest {
    match (origin, &metadata.manifest.request) {
        (ModuleOrigin::Project(manifest), _) => manifest.request.clone().unwrap_or_default(),
        (_, None) => ManifestRequest::without_project(),
        (ModuleOrigin::BuiltIn, Some(needed)) => ManifestRequest::from_spec(needed.clone()),
        (_, Some(needed)) => {
            let granted = ManifestRequest {
                grants: ManifestRequest::without_project().grants,
                ..ManifestRequest::from_spec(needed.clone())
            };
            let missing = missing_grants(needed, &granted.to_spec());
            if !missing.is_empty() {
                let missing = missing.join(", ");
                output::print_error(&format!(
                    "note: the module needs {missing}, which only --grant and --secret give it"
                ));
            }
            granted
        }
    }
}

fn failure_finding(failure: &PluginFailure) -> Finding {
    let hint = match failure.kind {
        PluginFailureKind::Timeout { .. } => "raise the limit, e.g. with --limits timeout=2s",
        PluginFailureKind::MemoryLimit { .. } => "raise the limit, e.g. with --limits memory=256Mi",
        PluginFailureKind::OutputLimit { .. } => "raise the limit, e.g. with --limits outputBytes=8Mi",
        _ => "fix the plugin, or report this input to its author",
    };
    Finding::error(FindingCode::PluginFailed, format!("{failure}{}", failure.backtrace)).hint(hint)
}
