//! A temporary directory, and the haptic processes that run in it.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
};

use anyhow::{Context as _, Result};
use haptic_e2e::{binary, eventually, stop_directory_processes};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::product::{haproxy, haptic, list};

/// The directory for manifests, relative to the workspace.
pub(crate) const MANIFESTS: &str = "manifests";
const LOG: &str = "log";

/// Dropping a workspace stops its processes, including their HAProxy.
pub(crate) struct Workspace {
    directory: TempDir,
    children: Vec<Child>,
    variables: Vec<(&'static str, String)>,
}

// === impl Workspace ===

impl Workspace {
    pub(crate) fn new() -> Result<Self> {
        // Keep the path short: a Unix socket path is limited to 97 bytes.
        let directory = tempfile::Builder::new()
            .prefix("h")
            .tempdir_in("/tmp")
            .context("create a directory")?;
        fs::create_dir(directory.path().join(MANIFESTS)).context("create the manifest directory")?;
        Ok(Self {
            directory,
            children: Vec::new(),
            variables: Vec::new(),
        })
    }

    /// Returns an absolute path in the workspace, as a command-line argument.
    pub(crate) fn path(&self, name: &str) -> String {
        self.directory.path().join(name).to_string_lossy().into_owned()
    }

    /// Creates or replaces a manifest atomically.
    pub(crate) fn write_manifest(&self, name: &str, text: &str) -> Result<()> {
        let staged = self.path("staged");
        fs::write(&staged, text).with_context(|| format!("write {name}"))?;
        fs::rename(staged, self.path(&format!("{MANIFESTS}/{name}"))).with_context(|| format!("write {name}"))
    }

    /// Runs `haptic render` on the manifests and returns one rendered file. Fails on any finding.
    pub(crate) fn render(&self, file: &str) -> Result<String> {
        haptic(&[
            "render",
            "--standalone",
            &self.path(MANIFESTS),
            "--haproxy",
            &haproxy(),
            "--file",
            file,
        ])
    }

    /// Runs an offline command on the manifests, and returns its exit code and standard output.
    pub(crate) fn run(&self, arguments: &[&str]) -> Result<(Option<i32>, String)> {
        let mut command = Command::new(binary());
        command
            .args(arguments)
            .args(["--standalone", &self.path(MANIFESTS), "--haproxy", &haproxy()]);
        let output = command.output().context("run haptic")?;
        Ok((output.status.code(), String::from_utf8(output.stdout)?))
    }

    /// Sets an environment variable for [`Self::spawn`].
    pub(crate) fn set_variable(&mut self, name: &'static str, value: String) {
        self.variables.push((name, value));
    }

    /// Starts haptic in the background.
    pub(crate) fn spawn(&mut self, arguments: &[&str]) -> Result<()> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.path(LOG))
            .context("open the log")?;
        let mut command = Command::new(binary());
        command
            .args(arguments)
            .args(["--haproxy", &haproxy()])
            .envs(self.variables.clone());
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.children
            .push(command.spawn().with_context(|| format!("start {command:?}"))?);
        Ok(())
    }

    /// Sends a signal to the process that was started last, and waits until it exits.
    pub(crate) async fn stop(&mut self, signal: Signal) -> Result<()> {
        let child = self.children.last_mut().context("no process was started")?;
        kill_process(Pid::from_child(child), signal).context("signal haptic")?;
        eventually("haptic to exit", async || child.try_wait().ok().flatten()).await;
        Ok(())
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        #[allow(clippy::print_stderr, reason = "the log belongs in the output of the failed test")]
        if thread::panicking() {
            eprintln!("{}", fs::read_to_string(self.path(LOG)).unwrap_or_default());
        }
        for child in &mut self.children {
            let _ = child.kill();
            let _ = child.wait();
        }
        stop_directory_processes(self.directory.path());
    }
}

/// Returns the files below a directory, relative to it.
pub(crate) fn files(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for path in list(directory)? {
        let name = PathBuf::from(path.strip_prefix(directory)?);
        if path.is_dir() {
            found.extend(files(&path)?.into_iter().map(|file| name.join(file)));
        } else {
            found.push(name);
        }
    }
    Ok(found)
}
