//! Runs the request host, the process that decides on requests for HAProxy, for as long as there are checks.
//!
//! The engine edits a [`Table`] of the checks that the host must have. A supervisor task passes each edit to the host,
//! and the whole table to a new host. A slow or dead host therefore never blocks the engine.
//!
//! A change of a check's settings, Secrets or plugin makes it a new check, and its routes switch to it in one command.
//! The previous check serves the requests that have already found their route.
//!
//! A pod compiles a module itself only if the controller's machine code does not fit its processor or its version of
//! haptic. It compiles one module at a time, and loads other checks meanwhile. A check fails until its module is
//! compiled, unless only its module has changed: it then runs the previous module.

mod check_file;
mod fixed;
mod keys;
mod modules;
mod process;
mod supervisor;
mod table;
mod totals;
mod uploads;

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use haptic_haproxy::process::{ProcessIdentity, check_socket_path};
use haptic_model::{Digest, FilePath};
use haptic_request_api::CHECKS_DIRECTORY;
use haptic_util::AtomicFile;
use tokio::{sync::watch, task::JoinSet, time::timeout};
use tracing::warn;

use crate::{
    AgentConfig, AgentError,
    request_host::{supervisor::Supervisor, uploads::UploadServer},
    tree::file_error,
};

pub(crate) use check_file::{CheckFile, check_id};
pub use fixed::FixedHost;
pub(crate) use keys::KeyStore;
pub(crate) use modules::ModuleStore;
pub use process::{HostCommand, HostFailure};
pub(crate) use table::Table;
pub(crate) use totals::check_totals;

/// The name is as long as those of HAProxy's own sockets, so it fits wherever they do.
const SOCKET_NAME: &str = "checks.sock";

/// The engine's handle to the request host. Dropping it kills the host.
pub(crate) struct RequestHost {
    pub(crate) socket: PathBuf,
    pub(crate) modules: Arc<ModuleStore>,
    pub(crate) keys: Arc<KeyStore>,
    table: watch::Sender<Table>,
    uploads: Arc<UploadServer>,
    /// The directory with the files of the retired checks, which a restarted agent needs for the old workers.
    retired: PathBuf,
    _tasks: JoinSet<()>,
}

// === impl RequestHost ===

impl RequestHost {
    /// Starts the supervisor with the checks that an earlier agent has retired.
    pub(crate) fn open(config: &AgentConfig) -> Result<Self, AgentError> {
        let socket = config.run_dir.join(SOCKET_NAME);
        // A relative path also works, because HAProxy then inherits the agent's working directory.
        let socket = std::path::absolute(&socket)
            .ok()
            .filter(|path| check_socket_path(path).is_ok())
            .unwrap_or(socket);
        let modules = Arc::new(ModuleStore::open(config.state_dir.join("modules"))?);
        let keys = Arc::new(KeyStore::open(config.state_dir.join("provider-keys"))?);
        let retired = config.state_dir.join("retired-checks");
        let table = watch::Sender::new(read_retired(&retired)?);
        let mut tasks = JoinSet::new();
        tasks.spawn(keys.clone().write_changes());
        let uploads = UploadServer::new(&socket);
        match &config.request_host {
            Some(command) => {
                drop(tasks.spawn(Supervisor::new(config, command, &socket, &modules, &keys, &table, &uploads).run()));
            }
            None => table.send_modify(Table::disable),
        }
        Ok(Self {
            socket,
            modules,
            keys,
            table,
            uploads,
            retired,
            _tasks: tasks,
        })
    }

    pub(crate) fn table(&self) -> watch::Ref<'_, Table> {
        self.table.borrow()
    }

    /// Adds or replaces a check.
    pub(crate) fn set(&self, file: CheckFile) {
        self.reinstate(&file.path, file.digest);
        self.table.send_if_modified(|table| table.set(file));
    }

    /// Keeps these modules, once they are stored or compiled, even if no check uses them.
    pub(crate) fn set_installed_modules(&self, modules: &[Digest]) {
        self.table
            .send_modify(|table| table.installed_modules = modules.to_vec());
    }

    /// Ends the retirement of a check. Returns whether the table has it with this digest.
    pub(crate) fn reinstate(&self, path: &FilePath, digest: Digest) -> bool {
        if self.table.send_if_modified(|table| table.reinstate(path)) {
            self.remove_retired_file(path);
        }
        self.table().get(path).is_some_and(|file| file.digest == digest)
    }

    /// Marks a check as no longer part of the file set. The host keeps it until [`Self::expire`] removes it.
    pub(crate) fn retire(&self, path: &FilePath) {
        if !self.table.send_if_modified(|table| table.retire(path)) {
            return;
        }
        let Some(spec) = self.table().get(path).and_then(|file| file.spec.clone()) else {
            return;
        };
        let content = serde_json::to_vec(&*spec).expect("a check has only string keys");
        if let Err(error) = AtomicFile::new(self.retired_file(path))
            .owner_only()
            .single_writer()
            .write(&content)
        {
            warn!(%error, %path, "could not store a removed check; old workers lose it if the agent restarts");
        }
    }

    /// Removes the retired checks that no worker uses any more. The current worker must run the files on disk.
    pub(crate) fn expire(&self, old_workers: &[ProcessIdentity]) {
        let mut expired = Vec::new();
        self.table.send_if_modified(|table| {
            table.oldest_upload = self.uploads.oldest();
            expired = table.expire(old_workers);
            !expired.is_empty()
        });
        for path in &expired {
            self.remove_retired_file(path);
        }
    }

    /// Passes a rejected check to the host again.
    pub(crate) fn retry(&self, path: &FilePath) {
        self.table.send_modify(|table| table.retry(path));
    }

    /// Waits until the host has accepted or rejected these checks, or fails to start. Returns `false` after `limit`.
    pub(crate) async fn wait_for(&self, paths: &[FilePath], limit: Duration) -> bool {
        let mut table = self.table.subscribe();
        timeout(limit, table.wait_for(|table| table.has_processed(paths)))
            .await
            .is_ok()
    }

    fn retired_file(&self, path: &FilePath) -> PathBuf {
        self.retired.join(&path.as_str()[CHECKS_DIRECTORY.len()..])
    }

    fn remove_retired_file(&self, path: &FilePath) {
        // A file that remains only makes the next agent retire the check again.
        let _ = fs::remove_file(self.retired_file(path));
    }
}

fn read_retired(directory: &Path) -> Result<Table, AgentError> {
    fs::create_dir_all(directory).map_err(file_error("create", directory))?;
    let mut table = Table::default();
    for entry in fs::read_dir(directory)
        .map_err(file_error("list", directory))?
        .flatten()
    {
        let path = FilePath::new(&format!("{CHECKS_DIRECTORY}{}", entry.file_name().to_string_lossy())).ok();
        let Some((path, content)) = path
            .filter(|path| check_id(path).is_some())
            .zip(fs::read(entry.path()).ok())
        else {
            let _ = fs::remove_file(entry.path());
            continue;
        };
        table.set(CheckFile::parse(&path, Digest::compute(&content), &content));
        table.retire(&path);
    }
    Ok(table)
}
