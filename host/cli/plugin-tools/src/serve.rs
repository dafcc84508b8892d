//! `haptic plugin serve`, which exposes a validator plugin to protocol v1 clients.

use std::{
    fs,
    num::NonZero,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    thread,
};

use anyhow::{Context as _, bail, ensure};
use clap::{Args, ValueEnum};
use haptic_command::{
    logging::{self, LogOptions},
    offline, plugin_host, stop,
};
use haptic_model::traits::{Contract, FailurePolicy, Now};
use haptic_plugin_host::{LoadedPlugin, PluginSettings, Purity};
use haptic_plugin_testing::manifest::ManifestLimits;
use haptic_protocol_v1::serve::{Clock, Service, Socket, Timeouts, serve};
use serde_json::{Map, Value};

use crate::{module, project::ProjectDirectory};

#[derive(Args, Debug)]
pub struct ServeOptions {
    /// Project directory, or component file (.wasm)
    #[arg(required_unless_present = "project", value_name = "DIR|FILE")]
    plugin: Option<PathBuf>,
    /// Unix socket to listen on; a stale socket is replaced
    #[arg(long, value_name = "PATH")]
    socket: PathBuf,
    /// Project directory whose plugin.yaml provides the config, limits and purity for a component file
    #[arg(long, value_name = "DIR")]
    project: Option<PathBuf>,
    /// Plugin config as JSON, or @FILE to read it from a file
    #[arg(long, value_name = "JSON|@FILE", value_parser = config)]
    config: Option<Map<String, Value>>,
    /// Limits per call, as in an HAProxyPlugin [default: timeout=100ms,memory=64Mi,outputBytes=1Mi]
    #[arg(long, value_name = "NAME=VALUE,...", value_parser = limits)]
    limits: Option<ManifestLimits>,
    /// Reject a component that imports anything other than haptic's own interfaces
    #[arg(long)]
    pure: bool,
    /// Contract to serve if the plugin exports both validators
    #[arg(long, value_enum)]
    contract: Option<ValidatorContract>,
    /// Pass this fixed time to the plugin instead of the current time, for reproducible results
    #[arg(long, value_name = "SECONDS SINCE 1970")]
    now: Option<u64>,
    /// Directory for caching compiled plugins, which speeds up later starts
    #[arg(long, value_name = "DIR")]
    cache: Option<PathBuf>,
    /// Close connections that are idle for this long [default: 1m]
    #[arg(long, value_name = "DURATION")]
    idle_timeout: Option<haptic_api::Duration>,
    /// Timeout for receiving a request and for sending a response [default: 10s]
    #[arg(long, value_name = "DURATION")]
    transfer_timeout: Option<haptic_api::Duration>,
    #[command(flatten)]
    log: LogOptions,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum ValidatorContract {
    AuxiliaryFile,
    RenderedOutput,
}

// === impl ServeOptions ===

impl ServeOptions {
    pub(crate) async fn run(self) -> anyhow::Result<ExitCode> {
        logging::start(self.log.format());
        let stop = stop::on_signal()?;
        let plugin = self.load()?;
        let contract = served(&plugin, self.contract)?;
        let clock: Clock = match self.now {
            Some(seconds) => Arc::new(move || Now(seconds)),
            None => Arc::new(offline::now),
        };
        let default = Timeouts::default();
        let timeouts = Timeouts {
            idle: self.idle_timeout.map_or(default.idle, haptic_api::Duration::get),
            transfer: self
                .transfer_timeout
                .map_or(default.transfer, haptic_api::Duration::get),
        };
        let workers = thread::available_parallelism().unwrap_or(NonZero::<usize>::MIN);
        let socket = Socket::bind(&self.socket)?;
        tracing::info!(target: "haptic::plugin::serve",
            plugin = %plugin.name(), digest = %plugin.digest(), %contract, socket = %self.socket.display(), workers,
            "serving protocol v1"
        );
        serve(socket, Service::new(plugin, contract, clock), timeouts, workers, stop).await?;
        Ok(ExitCode::SUCCESS)
    }

    fn load(&self) -> anyhow::Result<Arc<LoadedPlugin>> {
        let (dir, file) = match &self.plugin {
            Some(dir) if dir.is_dir() => {
                ensure!(
                    self.project.is_none(),
                    "{} is a project directory; remove --project",
                    dir.display()
                );
                (Some(dir), None)
            }
            file => (self.project.as_ref(), file.clone()),
        };
        let project = dir.map(|dir| ProjectDirectory::open(dir)).transpose()?;
        let path = file
            .or_else(|| project.as_ref().map(ProjectDirectory::module))
            .context("specify a project or a component")?;
        let bytes = module::read(&path)?;
        let manifest = project.map(|project| project.manifest);
        let stated = module::metadata(&path.display().to_string(), &bytes)?.manifest;
        let (project_config, own_limits) = match &manifest {
            Some(manifest) => (manifest.config.clone(), manifest.limits.into()),
            None => (
                Map::new(),
                stated.limits.at_most(haptic_api::PluginLimitCeiling::default()),
            ),
        };
        let pure = self.pure
            || manifest
                .as_ref()
                .is_some_and(|manifest| manifest.purity() == Purity::Pure);
        let settings = PluginSettings {
            config: Value::Object(self.config.clone().unwrap_or(project_config)),
            limits: haptic_plugin_metadata::call_limits(self.limits.map_or(own_limits, Into::into)),
            failure_policy: FailurePolicy::Fail,
            purity: if pure { Purity::Pure } else { Purity::Wasi },
            compile_time: None,
        };
        let name = manifest.map_or_else(|| stem(&path), |manifest| manifest.name);
        let host = plugin_host::with_cache(self.cache.clone())?;
        module::announce_compilation(&host, &bytes);
        Ok(host.load(&name, &bytes, None, &settings)?)
    }
}

/// Selects the requested validator contract, or the only exported one.
fn served(plugin: &LoadedPlugin, requested: Option<ValidatorContract>) -> anyhow::Result<Contract> {
    let name = plugin.name();
    let mut validators = plugin.contracts();
    validators.retain(|contract| contract.is_validator());
    if let Some(requested) = requested.map(Contract::from) {
        ensure!(
            validators.contains(&requested),
            "plugin `{name}` exports no {requested}; see `haptic plugin inspect`"
        );
        return Ok(requested);
    }
    match validators[..] {
        [one] => Ok(one),
        [] if plugin.request_module().is_some() => {
            bail!("plugin `{name}` is a request handler, but protocol v1 requires a validator")
        }
        [] => bail!("plugin `{name}` exports only template filters, but protocol v1 requires a validator"),
        _ => bail!("plugin `{name}` exports both validator contracts; select one with --contract"),
    }
}

fn stem(module: &Path) -> String {
    module
        .file_stem()
        .map_or_else(|| "plugin".to_owned(), |stem| stem.to_string_lossy().into_owned())
}

pub(crate) fn config(text: &str) -> Result<Map<String, Value>, String> {
    let text = match text.strip_prefix('@') {
        Some(file) => fs::read_to_string(file).map_err(|error| format!("reading {file}: {error}"))?,
        None => text.to_owned(),
    };
    serde_json::from_str(&text).map_err(|error| format!("not a JSON object: {error}"))
}

pub(crate) fn limits(text: &str) -> Result<ManifestLimits, String> {
    let mut fields = Map::new();
    for part in text.split(',').filter(|part| !part.is_empty()) {
        let (name, value) = part
            .split_once('=')
            .ok_or_else(|| format!("`{part}` is not NAME=VALUE"))?;
        if fields.insert(name.to_owned(), value.into()).is_some() {
            return Err(format!("`{name}` is set twice"));
        }
    }
    serde_json::from_value(Value::Object(fields)).map_err(|error| error.to_string())
}

// === impl ValidatorContract ===

impl From<ValidatorContract> for Contract {
    fn from(served: ValidatorContract) -> Self {
        match served {
            ValidatorContract::AuxiliaryFile => Self::AuxiliaryFile,
            ValidatorContract::RenderedOutput => Self::RenderedOutput,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::time::Duration;

    use super::*;

    #[test]
    fn limits_use_the_crd_names_and_defaults() {
        let limits = super::limits("timeout=2s,outputBytes=32Mi").unwrap().limits();
        assert_eq!(
            (limits.timeout, limits.output_bytes, limits.memory_bytes),
            (Duration::from_secs(2), 32 << 20, 64 << 20)
        );
        for (text, expected) in [
            ("timeout", "`timeout` is not NAME=VALUE"),
            ("memroy=1Mi", "unknown field `memroy`"),
            ("memory=1Mi,memory=2Mi", "`memory` is set twice"),
            ("timeout=soon", "`soon` is not a duration"),
        ] {
            let error = super::limits(text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn reads_config_object_inline_or_from_a_file() {
        let file = std::env::temp_dir().join(format!("haptic-serve-config-{}.json", std::process::id()));
        fs::write(&file, r#"{"a":1}"#).unwrap();
        assert_eq!(
            config(&format!("@{}", file.display())).unwrap(),
            config(r#"{"a":1}"#).unwrap()
        );
        fs::remove_file(file).unwrap();
        assert!(config("[]").unwrap_err().contains("not a JSON object"));
        assert!(config("@/nowhere.json").unwrap_err().contains("reading /nowhere.json"));
    }
}
