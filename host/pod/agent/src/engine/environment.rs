//! Provides what HAProxy needs besides the file set: `agent.cfg`, the fallback certificate, a reader for its output,
//! the password socket, the request engine and the draining flag.

use std::{
    fs::DirBuilder,
    net::Ipv6Addr,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use haptic_haproxy::{
    engine,
    engine_probe::InstalledEngine,
    process::{
        DRAINING_VARIABLE, IpFamily, Launch, OWN_PORTS_VARIABLE, PASSWORD_SOCKET_VARIABLE, ProcessSettings, Running,
    },
};
use haptic_util::ErrorChain;
use tokio::net::TcpSocket;
use tracing::warn;

use crate::{
    AgentConfig, AgentError, engine::AgentTask, fallback_certificate, output::OutputReader, sensitive::SensitiveFiles,
    tree::file_error,
};

/// Installs the request engine in the run directory, if this agent has it, and probes whether HAProxy loads it.
pub(super) async fn install_request_engine(config: &AgentConfig) -> Option<Result<InstalledEngine, String>> {
    let module = config.request_engine?;
    let installed = match DirBuilder::new().recursive(true).mode(0o700).create(&config.run_dir) {
        Ok(()) => InstalledEngine::install(module, &config.haproxy.path, &config.run_dir, config.start_timeout).await,
        Err(error) => Err(format!("could not create {}: {error}", config.run_dir.display())),
    };
    Some(installed.inspect_err(|reason| warn!(reason, "HAProxy cannot load the request engine")))
}

// === impl AgentTask ===

impl AgentTask {
    /// Starts HAProxy from the files on disk.
    pub(crate) async fn launch_haproxy(&mut self) -> Result<Running, AgentError> {
        // The run directory may have been emptied, so the pipes are opened again. They must never have two readers.
        self.output = None;
        self.log_file = None;
        let output = read_output(&self.launch, None, &self.config, &self.sensitive)?;
        let started = match self.write_settings().await {
            Ok(()) => self
                .launch
                .start(|| output.take_transcript())
                .await
                .map_err(AgentError::from),
            Err(error) => Err(error),
        };
        self.output = Some(output);
        started
    }

    /// Starts reading the output of an adopted HAProxy.
    pub(crate) fn attach_output(&mut self, running: Running) -> Result<(), AgentError> {
        self.log_file = self.launch.log_file(running.master);
        if self.log_file.is_some() {
            warn!("the adopted HAProxy writes its output to a file; restart it to get access logs and traffic metrics");
        }
        self.output = Some(read_output(
            &self.launch,
            self.log_file.as_deref(),
            &self.config,
            &self.sensitive,
        )?);
        Ok(())
    }

    /// Writes `agent.cfg` for the next worker.
    pub(crate) async fn write_settings(&self) -> Result<(), AgentError> {
        let settings = ProcessSettings {
            // A file would grow with every request while no agent runs.
            access_log: self.log_file.is_none(),
            ipv6: TcpSocket::new_v6()
                .and_then(|socket| socket.bind((Ipv6Addr::UNSPECIFIED, 0).into()))
                .is_ok(),
            preferred_family: IpFamily::from_routes(),
            has_resolv_conf: std::fs::File::open("/etc/resolv.conf").is_ok(),
            draining: self.health.is_draining(),
            can_switch_user: rustix::thread::capabilities(None)
                .is_ok_and(|sets| sets.effective.contains(rustix::thread::CapabilitySet::SETUID)),
            fallback_certificate: fallback_certificate::ensure(&self.config.run_dir)?,
            password_socket: self.serve_passwords(),
            request_socket: self.request_host.socket.clone(),
            request_engine: self.installed_engine().map(|installed| installed.path.clone()),
            request_engine_build: self.installed_engine().map(|installed| installed.build.clone()),
            agent_ports: self.config.own_ports.clone(),
            max_connections: self.sizing.max_connections,
            threads: self.sizing.threads,
        };
        if let Some(installed) = self.installed_engine()
            && let Err(error) = installed.restore()
        {
            warn!(%error, path = %installed.path.display(), "could not restore the request engine");
        }
        Ok(self.launch.configure(&settings).await?)
    }

    pub(super) fn installed_engine(&self) -> Option<&InstalledEngine> {
        self.request_engine.as_ref()?.as_ref().ok()
    }

    /// Returns whether an adopted worker runs the request engine of another agent.
    pub(crate) async fn has_outdated_engine(&self) -> bool {
        let Some(installed) = self.installed_engine() else {
            return false;
        };
        self.tree.files.contains_key(engine::SCRIPT_PATH)
            && self
                .worker_variable(engine::BUILD_VARIABLE)
                .await
                .is_some_and(|build| installed.supersedes(&build))
    }

    /// Ensures that the password socket exists, if this agent verifies passwords, and returns its path.
    pub(crate) fn serve_passwords(&self) -> Option<PathBuf> {
        self.passwords.as_ref()?.listen()
    }

    /// Returns whether an adopted worker uses a password socket that this agent does not serve, or lacks one of this
    /// process's ports. An unset variable is not outdated, because templates have a default for each.
    pub(crate) async fn has_outdated_variables(&self, password_socket: Option<&Path>) -> bool {
        let is_served = |address: String| address.strip_prefix("unix@").map(Path::new) == password_socket;
        let is_complete = |ports: String| {
            self.config
                .own_ports
                .iter()
                .all(|own| ports.split('|').any(|port| port.parse() == Ok(*own)))
        };
        !(self
            .worker_variable(PASSWORD_SOCKET_VARIABLE)
            .await
            .is_none_or(is_served)
            && self.worker_variable(OWN_PORTS_VARIABLE).await.is_none_or(is_complete))
    }

    async fn worker_variable(&self, name: &str) -> Option<String> {
        let response = self.runtime.send_one(&format!("show env {name}")).await.ok()?;
        Some(
            response
                .text
                .trim_end()
                .strip_prefix(name)?
                .strip_prefix('=')?
                .to_owned(),
        )
    }

    /// Sets the draining variable in the current worker. Later workers get it from `agent.cfg`.
    pub(crate) async fn mark_draining(&mut self) {
        if self.running.is_none() {
            return;
        }
        if let Err(error) = self.runtime.set_flag(DRAINING_VARIABLE).await {
            warn!(error = %ErrorChain(&error), "could not mark the worker as draining; reloading");
            self.inventory = None;
        }
    }

    /// Returns whether the worker has the draining variable, which only a reload removes.
    pub(crate) async fn is_worker_draining(&self) -> bool {
        let response = self.runtime.send_one(&format!("get var {DRAINING_VARIABLE}")).await;
        response.is_ok_and(|response| response.text.starts_with(DRAINING_VARIABLE))
    }
}

fn read_output(
    launch: &Launch,
    log_file: Option<&Path>,
    config: &AgentConfig,
    sensitive: &SensitiveFiles,
) -> Result<OutputReader, AgentError> {
    let stdout = config.console.as_ref().map(|console| console.stdout.clone());
    let spans = config.spans.clone();
    let metrics = config.metrics.clone();
    OutputReader::spawn(
        launch.open_pipes()?,
        log_file,
        stdout,
        spans,
        metrics,
        sensitive.clone(),
    )
    .map_err(file_error("start a reader for the pipes in", &config.run_dir))
}
