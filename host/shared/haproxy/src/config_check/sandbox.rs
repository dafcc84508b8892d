//! Runs a live HAProxy on an untrusted file set, so that template tests can send requests through it.
//!
//! Unlike `haproxy -c`, this HAProxy needs sockets, so the sandbox isolates them instead of denying them. It has its
//! own user, network, PID and IPC namespaces. Listeners and servers therefore keep their addresses, and reach only each
//! other. Its root directory holds only copies, which also hides the host's Unix sockets.
//!
//! ```text
//! Sandbox::run ─spawns─▶ helper: SandboxSpec::enter ─spawns─▶ SandboxSpec::exec_haproxy
//! ```

mod confine;
mod loopback;

use std::{
    collections::BTreeSet,
    fs, io,
    net::IpAddr,
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use haptic_model::{CONFIG_PATH, FileSet};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use crate::{
    config_check::{
        Cancellation, ConfigCheckError, ConfigCheckLimits, ConfigCheckMessage, ConfigChecker, PodContents,
        TimeoutCause, fallback, loader,
        output::{self, Redaction},
        tree::Tree,
        watch::{self, ConfigCheckExit},
    },
    engine,
    process::{IpFamily, ProcessSettings},
};

/// The names of files in the root directory.
const BINARY: &str = "haproxy";
const LOADER: &str = "loader";
const LIBRARIES: &str = "lib";
const SETTINGS: &str = "agent.cfg";
const REQUEST_SOCKET: &str = "checks.sock";
/// The locations of `@system-ca`. Each gets a certificate, because HAProxy rejects an empty directory.
const CA_DIRECTORIES: [&str; 3] = ["etc/ssl/certs", "etc/pki/tls/certs", "usr/lib/ssl/certs"];
/// The directories in which configurations usually create sockets.
const SOCKET_DIRECTORIES: [&str; 3] = ["run", "tmp", "var/run"];

/// A prepared root directory, which is removed on drop.
pub struct Sandbox<'a> {
    spec: SandboxSpec,
    files: &'a FileSet,
    _tree: Tree,
    directory: TempDir,
}

/// The description of a sandbox for the processes that enter it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SandboxSpec {
    root: PathBuf,
    /// The directory of the file set, as an absolute path within the root directory.
    tree: PathBuf,
    is_static: bool,
    limits: ConfigCheckLimits,
}

// === impl Sandbox ===

impl<'a> Sandbox<'a> {
    /// Creates a root directory with the checker's HAProxy, its libraries and `files`.
    pub fn new(checker: &ConfigChecker, files: &'a FileSet) -> Result<Self, ConfigCheckError> {
        let config = files.get(CONFIG_PATH).ok_or(ConfigCheckError::NoConfig)?;
        let failed = |source| ConfigCheckError::Tree {
            path: std::env::temp_dir(),
            source,
        };
        let directory = tempfile::Builder::new()
            .prefix("haptic-test-")
            .tempdir()
            .map_err(failed)?;
        let root = std::path::absolute(directory.path().join("root")).map_err(failed)?;
        let certificate = fallback::certificate().map_err(ConfigCheckError::FallbackCertificate)?;
        create_directories(&root, certificate).map_err(failed)?;
        let module = checker
            .engine
            .map(|module| module.write_to(&root))
            .transpose()
            .map_err(failed)?;
        let is_static = copy_program(&checker.binary, &root).map_err(|source| ConfigCheckError::Spawn {
            binary: checker.binary.clone(),
            source,
        })?;
        let tree = Tree::write_in(&root, Path::new("/"), files)?;
        let inside = Path::new("/").join(tree.path().file_name().unwrap_or_default());
        let settings = ProcessSettings {
            access_log: true,
            ipv6: std::net::UdpSocket::bind((std::net::Ipv6Addr::UNSPECIFIED, 0)).is_ok(),
            preferred_family: IpFamily::V4,
            has_resolv_conf: true,
            draining: false,
            can_switch_user: false,
            fallback_certificate: inside.join(fallback::FILE_NAME),
            password_socket: None,
            request_socket: Path::new("/").join(REQUEST_SOCKET),
            request_engine: module.map(|_| Path::new("/").join(engine::FILE_NAME)),
            request_engine_build: None,
            agent_ports: BTreeSet::new(),
            max_connections: 100,
            threads: 1,
        };
        let settings = settings.render(
            Path::new(SandboxSpec::STATS_ADDRESS),
            &String::from_utf8_lossy(&config.content),
        );
        // The configuration's own `maxconn` may need more file descriptors than this process may have.
        fs::write(
            root.join(SETTINGS),
            settings + "    no strict-limits\n" + &PodContents::from_files(files).variable_lines(),
        )
        .map_err(failed)?;
        let spec = SandboxSpec {
            root,
            tree: inside,
            is_static,
            limits: checker.limits.for_files(files),
        };
        Ok(Self {
            spec,
            files,
            _tree: tree,
            directory,
        })
    }

    pub fn spec(&self) -> &SandboxSpec {
        &self.spec
    }

    /// Returns the path at which a request host outside the sandbox must listen.
    pub fn request_socket(&self) -> PathBuf {
        self.spec.root.join(REQUEST_SOCKET)
    }

    /// Returns a directory for the helper's input and output. HAProxy cannot see its files.
    pub fn exchange_directory(&self) -> &Path {
        self.directory.path()
    }

    /// Runs the helper process that enters the sandbox, for the time limit of a check plus `extra_time`. Returns the
    /// redacted messages of the helper and of HAProxy.
    pub fn run(
        &self,
        helper: &mut Command,
        extra_time: Duration,
        cancellation: &Cancellation,
    ) -> Result<Vec<ConfigCheckMessage>, ConfigCheckError> {
        let failed = |source| ConfigCheckError::Spawn {
            binary: self.spec.root.join(BINARY),
            source,
        };
        helper
            .env_clear()
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0);
        let limit = self.spec.limits.wall + extra_time;
        let child = helper.spawn().map_err(failed)?;
        let watched = watch::until_exit(child, limit, self.spec.limits.output_bytes, cancellation)
            .map_err(ConfigCheckError::Watch)?;
        match watched.outcome {
            ConfigCheckExit::Cancelled => Err(ConfigCheckError::Cancelled),
            ConfigCheckExit::TimedOut | ConfigCheckExit::Starved { .. } => Err(ConfigCheckError::TimedOut {
                limit,
                cause: TimeoutCause::guess(self.files),
            }),
            ConfigCheckExit::Exited(_) => {
                let redaction = Redaction {
                    tree: &self.spec.tree,
                    files: self.files,
                    confined: true,
                };
                Ok(output::messages(&watched.output, &redaction))
            }
        }
    }
}

// === impl SandboxSpec ===

impl SandboxSpec {
    /// The address of HAProxy's stats socket in the sandbox. It is not a path, which HAProxy could replace with a link.
    pub const STATS_ADDRESS: &'static str = "127.255.255.254:1023";

    /// Moves this process into new namespaces, in which only `addresses` and the loopback addresses exist. The process
    /// must have one thread, and cannot start more afterwards. Its next child is the first process of the PID namespace.
    pub fn enter(&self, addresses: impl IntoIterator<Item = IpAddr>) -> io::Result<()> {
        confine::enter_namespaces()?;
        loopback::configure(addresses)
    }

    /// Confines this process, which must be the helper's first child, and replaces it with HAProxy. Returns only on
    /// failure.
    pub fn exec_haproxy(&self) -> io::Error {
        if let Err(error) = confine::confine(&self.root, &self.tree, &self.limits) {
            return error;
        }
        let absolute = |name| Path::new("/").join(name);
        let mut command = Command::new(absolute(if self.is_static { BINARY } else { LOADER }));
        if !self.is_static {
            command
                .arg("--library-path")
                .arg(absolute(LIBRARIES))
                .arg(absolute(BINARY));
        }
        command
            .args(["-db", "-dr", "-f"])
            .arg(absolute(SETTINGS))
            .args(["-f", "./haproxy.cfg"])
            .env_clear()
            .exec()
    }
}

fn create_directories(root: &Path, certificate: &str) -> io::Result<()> {
    for directory in SOCKET_DIRECTORIES.into_iter().chain([LIBRARIES, "dev"]) {
        fs::create_dir_all(root.join(directory))?;
    }
    // HAProxy 3.4 does not start without it. The limit on file sizes keeps it empty.
    fs::write(root.join("dev/null"), "")?;
    for directory in CA_DIRECTORIES.map(|directory| root.join(directory)) {
        fs::create_dir_all(&directory)?;
        fs::write(directory.join("placeholder.pem"), certificate)?;
    }
    Ok(())
}

/// Copies a binary, its dynamic loader and the libraries that the loader lists. Returns whether the binary is static.
fn copy_program(binary: &Path, root: &Path) -> io::Result<bool> {
    let binary = fs::canonicalize(binary)?;
    fs::copy(&binary, root.join(BINARY))?;
    let Some(loader) = loader::find(&binary) else {
        return Ok(true);
    };
    fs::copy(&loader, root.join(LOADER))?;
    let list = |preload: String| {
        Command::new(&loader)
            .arg("--list")
            .arg(&binary)
            .current_dir(root)
            .env_clear()
            .env("LD_PRELOAD", preload)
            .output()
    };
    // The request engine may need libraries that HAProxy does not. If one is missing, other file sets still run.
    let mut listed = list(format!("./{}", engine::FILE_NAME))?;
    if !listed.status.success() {
        listed = list(String::new())?;
    }
    if !listed.status.success() {
        let reason = String::from_utf8_lossy(&listed.stderr);
        return Err(io::Error::other(format!(
            "cannot list its libraries: {}",
            reason.trim()
        )));
    }
    // A line reads `libssl.so.3 => /usr/lib/libssl.so.3 (0x…)`.
    for line in String::from_utf8_lossy(&listed.stdout).lines() {
        let Some((name, rest)) = line.trim().split_once(" => ") else {
            continue;
        };
        if let (Some(name), Some((path, _))) = (Path::new(name).file_name(), rest.rsplit_once(" (")) {
            fs::copy(path, root.join(LIBRARIES).join(name))?;
        }
    }
    Ok(false)
}
