//! A real HAProxy to which a series of plans is applied the way the agent does it.

use std::{
    fs,
    io::{Read as _, Write as _},
    os::unix::net::UnixStream,
    process::{Child, Command},
    time::{Duration, Instant},
};

use haptic_haproxy::{
    plan::{Diff, Inventory},
    runtime::{Deletion, DeletionState, RuntimeClient, RuntimeError},
};
use haptic_model::{MinorVersion, Op, Verdict};
use haptic_test_support::tools;

use crate::plan_build::{Build, Built, diff, settled};

pub(crate) const VERSIONS: [MinorVersion; 3] = [
    MinorVersion::new(3, 0),
    MinorVersion::new(3, 2),
    MinorVersion::new(3, 4),
];
const TIMEOUT: Duration = Duration::from_secs(20);

/// Builds a configuration with the defaults section `base` and one frontend. `unix@NAME.sock` binds a socket in the
/// worker's directory.
pub(crate) fn frontend(lines: &str) -> Build {
    let mut build = Build::default();
    build.core("global", "global\n  default-path config\n  nbthread 1\n  maxconn 100\n");
    let timeouts = ["client", "server", "connect"]
        .map(|name| format!("  timeout {name} 30s\n"))
        .concat();
    build.core(
        "defaults base",
        &format!("defaults base\n  mode http\n  balance roundrobin\n{timeouts}"),
    );
    build.core("frontend f", &format!("frontend f from base\n{lines}"));
    build
}

pub(crate) struct Worker {
    version: MinorVersion,
    built: Built,
    child: Child,
    directory: tempfile::TempDir,
    client: RuntimeClient,
    runtime: tokio::runtime::Runtime,
}

impl Worker {
    pub(crate) fn load(version: MinorVersion, build: &Build) -> Self {
        let directory = tempfile::Builder::new().prefix("h").tempdir_in("/tmp").unwrap();
        let built = build.plan();
        let socket = directory.path().join("stats.sock");
        write(directory.path(), &built);
        let agent = format!("global\n  stats socket {} level admin\n", socket.display());
        fs::write(directory.path().join("agent.cfg"), agent).unwrap();
        let log = fs::File::create(directory.path().join("log")).unwrap();
        let child = Command::new(tools::haproxy(version))
            .args(["-db", "-f", "agent.cfg", "-f", "haproxy.cfg"])
            .current_dir(directory.path())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        let client = RuntimeClient::new(&socket, version, TIMEOUT);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        let worker = Self {
            version,
            built,
            child,
            directory,
            client,
            runtime,
        };
        worker.until("HAProxy starts", || {
            assert!(!worker.log().contains("[ALERT]"), "{}", worker.log());
            worker.runtime.block_on(worker.client.worker_pid()).is_ok()
        });
        worker
    }

    /// Diffs `next` against what this worker has loaded.
    pub(crate) fn diff(&self, next: &Build) -> Diff {
        let loaded = self.runtime.block_on(self.client.loaded_files()).unwrap();
        let inventory = Inventory {
            maps: loaded.maps.into_iter().collect(),
            patterns: loaded.patterns.into_iter().collect(),
            certificates: loaded.certificates.into_iter().collect(),
            ca_files: loaded.ca_files.into_iter().collect(),
            crl_files: loaded.crl_files.into_iter().collect(),
            crt_lists: loaded.crt_lists.into_iter().collect(),
        };
        diff(&next.plan(), &settled(&self.built, self.version, &inventory))
    }

    /// Diffs and applies `next`. A failed runtime command fails the test instead of causing a reload.
    pub(crate) fn apply(&mut self, next: &Build) -> Diff {
        let decided = self.diff(next);
        if decided.verdict == Verdict::Reload {
            *self = Self::load(self.version, next);
        } else {
            self.write(next);
            self.execute(&decided.ops)
                .unwrap_or_else(|error| panic!("{}: {error}\n{}", self.version, self.log()));
        }
        decided
    }

    /// Writes the files of `next`, which becomes the baseline of the next diff.
    pub(crate) fn write(&mut self, next: &Build) {
        self.built = next.plan();
        write(self.directory.path(), &self.built);
    }

    /// Runs operations and waits for their deletions.
    pub(crate) fn execute(&self, ops: &[Op]) -> Result<(), RuntimeError> {
        let deferred = self
            .runtime
            .block_on(self.client.execute(ops, self.directory.path()))?
            .deferred;
        self.until("removed servers and backends are deleted", || {
            self.try_delete(&deferred)
                .iter()
                .all(|state| *state == DeletionState::Gone)
        });
        Ok(())
    }

    pub(crate) fn try_delete(&self, deletions: &[Deletion]) -> Vec<DeletionState> {
        self.runtime.block_on(self.client.try_delete(deletions)).unwrap()
    }

    pub(crate) fn show(&self, command: &str) -> String {
        self.runtime.block_on(self.client.send_one(command)).unwrap().text
    }

    /// Returns the lines of `show map FILE` or `show acl FILE` without their memory addresses.
    pub(crate) fn entries(&self, command: &str) -> Vec<String> {
        let text = self.show(command);
        text.split('\n')
            .filter_map(|line| line.split_once(' '))
            .map(|(_, entry)| entry.to_owned())
            .collect()
    }

    pub(crate) fn connect(&self, bind: &str) -> UnixStream {
        let stream = UnixStream::connect(self.directory.path().join(format!("{bind}.sock"))).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    /// Sends a request from `source` to `unix@http.sock accept-proxy` and returns the whole response.
    pub(crate) fn get(&self, source: &str, host: &str, path: &str) -> String {
        let mut stream = self.connect("http");
        let request = format!(
            "PROXY TCP4 {source} 192.0.2.200 1000 80\r\nGET {path} HTTP/1.1\r\nhost: {host}\r\n\
             accept-encoding: gzip\r\nx_odd: 1\r\nconnection: close\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).unwrap();
        let mut response = Vec::new();
        if let Err(error) = stream.read_to_end(&mut response) {
            assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "{}", self.log());
        }
        String::from_utf8_lossy(&response).into_owned()
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap()
    }

    pub(crate) fn until(&self, description: &str, holds: impl Fn() -> bool) {
        let started = Instant::now();
        let mut ticks = self
            .runtime
            .block_on(async { tokio::time::interval(Duration::from_millis(5)) });
        while !holds() {
            assert!(
                started.elapsed() < TIMEOUT,
                "timed out waiting until {description}\n{}",
                self.log()
            );
            self.runtime.block_on(ticks.tick());
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn write(root: &std::path::Path, built: &Built) {
    for (path, file) in &built.content {
        let path = root.join(path.as_str());
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let content = std::str::from_utf8(&file.content).unwrap();
        fs::write(path, content.replace("unix@", &format!("unix@{}/", root.display()))).unwrap();
    }
}
