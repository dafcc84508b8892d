//! Starts the proxies and their backends, each on its own loopback address.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    fs::{self, DirBuilder, File},
    net::{Ipv4Addr, SocketAddr},
    os::unix::fs::{DirBuilderExt as _, symlink},
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{CommandOutput, Network, get};
use rustix::{
    process::{Pid, Signal, kill_process},
    thread::{CpuSet, sched_getaffinity},
};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::sleep;

use super::{
    Case,
    kinds::{DOMAIN, Kind, LOCATION, NETWORKS, ORIGIN, password_file},
    load::Protocol,
    manifests::{self, Backends, GATEWAY_PORTS, PORTS},
    variants::{TRUSTED_NETWORK, Variant},
};
use crate::{Subject, arguments::path_in, processes};

/// The environment variable that names the directory with the previous release's binary.
pub(super) const BASELINE_VARIABLE: &str = "HAPTIC_BASELINE";
const START_TIMEOUT: Duration = Duration::from_mins(5);
const BACKEND_PORT: u16 = 9001;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Proxy {
    Haproxy,
    HaproxyWithHeaders,
    Baseline,
    Haptic,
    HapticWithHooks,
    Nginx,
    Traefik,
}

/// A proxy with the configuration of one variant. Each has its own processes, because trust is a global setting.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Instance {
    pub(super) proxy: Proxy,
    pub(super) variant: Variant,
}

/// The running proxies and backends.
pub(super) struct Testbed {
    proxies: BTreeMap<Instance, Process>,
    backend_process: Option<Process>,
    backends: Backends,
    /// The core of the load generator and the backends, and that of the proxies.
    cores: [usize; 2],
    network: Network,
    directory: TempDir,
}

/// A process that is killed on drop, with its descendants.
struct Process {
    child: Child,
    output: PathBuf,
}

// === impl Proxy ===

impl Proxy {
    pub(super) const ALL: [Self; 7] = [
        Self::Haproxy,
        Self::HaproxyWithHeaders,
        Self::Baseline,
        Self::Haptic,
        Self::HapticWithHooks,
        Self::Nginx,
        Self::Traefik,
    ];

    pub(super) fn name(self) -> &'static str {
        self.names().0
    }

    pub(super) fn label(self) -> &'static str {
        self.names().1
    }

    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Haproxy => ("haproxy", "HAProxy without rules"),
            Self::HaproxyWithHeaders => ("haproxy-headers", "HAProxy with the forwarding headers"),
            Self::Baseline => ("baseline", "The previous release"),
            Self::Haptic => ("haptic", "haptic"),
            Self::HapticWithHooks => ("haptic-hooks", "haptic with rules in two hooks"),
            Self::Nginx => ("nginx", "nginx"),
            Self::Traefik => ("traefik", "Traefik"),
        }
    }

    /// Returns whether this kind of route is measured in this proxy.
    pub(super) fn has(self, kind: Kind) -> bool {
        match self {
            Self::Haptic => true,
            Self::Baseline => kind != Kind::AuthCache,
            Self::Nginx if matches!(kind, Kind::TlsPost | Kind::Grpc) => false,
            Self::Nginx | Self::Traefik => !matches!(
                kind,
                Kind::HttpRoute | Kind::AuthCache | Kind::ApiKey | Kind::Jwt | Kind::Plugin | Kind::BothPhases
            ),
            Self::HapticWithHooks => kind == Kind::Plain || kind.is_decided_at_once(),
            Self::Haproxy | Self::HaproxyWithHeaders => kind == Kind::Plain,
        }
    }
}

// === impl Instance ===

impl Instance {
    /// Returns the name in messages and files.
    fn name(self) -> String {
        format!("{}-{}", self.proxy.name(), self.variant.name())
    }
}

// === impl Testbed ===

impl Testbed {
    /// Starts the backends and these proxies, and waits until they serve. haptic also gets `routes` plain Ingresses.
    pub(super) async fn start(subject: &Subject, instances: &BTreeSet<Instance>, routes: usize) -> Result<Self> {
        // Keep the path short: a Unix socket path is limited to 97 characters.
        let directory = tempfile::Builder::new().prefix("hb").tempdir_in("/tmp")?;
        let network = Network::claim()?;
        let [web, canary, auth, transfers, tls, grpc] =
            [1, 2, 3, 4, 5, 6].map(|last| SocketAddr::from((network.address(last), BACKEND_PORT)));
        let allowed = sched_getaffinity(None)?;
        let cores: Vec<_> = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).collect();
        let mut testbed = Self {
            proxies: BTreeMap::new(),
            backend_process: None,
            backends: Backends {
                web,
                canary,
                auth,
                transfers,
                tls,
                grpc,
            },
            // Two neighbours could be threads of one physical core.
            cores: [cores[0], cores[(cores.len() - 1).min(2)]],
            network,
            directory,
        };
        let [certificate, key] = testbed.issue_certificate()?;
        fs::write(testbed.file("tls.pem"), format!("{certificate}{key}"))?;
        for (name, size) in Kind::ALL.into_iter().filter_map(Kind::body) {
            fs::write(testbed.file(name), vec![b'x'; size])?;
        }
        super::transfers::start(transfers).await?;
        fs::write(testbed.file("passwords"), password_file())?;
        fs::write(
            testbed.file("routes.yaml"),
            manifests::routes(&testbed.backends, [&certificate, &key], routes)?,
        )?;

        let mut backends = testbed.beside_proxies(&subject.haproxy.path);
        let bare = Instance {
            proxy: Proxy::Haproxy,
            variant: Variant::Direct,
        };
        backends
            .arg("-f")
            .arg(testbed.configure("backends.cfg", include_str!("backends.cfg"), bare)?);
        testbed.backend_process = Some(Process::start(backends, testbed.file("backends.log"))?);
        for &instance in instances {
            let process = Process::start(testbed.command(subject, instance)?, testbed.log(instance))?;
            testbed.proxies.insert(instance, process);
        }
        for &instance in instances {
            let address = SocketAddr::from((testbed.ip(instance), PORTS[0]));
            let process = testbed
                .proxies
                .get_mut(&instance)
                .context("the proxy was not started")?;
            process
                .wait_until_serving(address)
                .await
                .with_context(|| format!("starting {}", instance.name()))?;
        }
        Ok(testbed)
    }

    pub(super) fn address(&self, case: Case) -> SocketAddr {
        let [http, https] = if case.kind == Kind::HttpRoute {
            GATEWAY_PORTS
        } else {
            PORTS
        };
        SocketAddr::from((
            self.ip(case.instance()),
            if case.protocol == Protocol::Http1 { http } else { https },
        ))
    }

    pub(super) fn pid(&self, instance: Instance) -> Result<i32> {
        Ok(self.proxies.get(&instance).context("the proxy was not started")?.pid())
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns a command that runs on another core than the proxies.
    pub(super) fn beside_proxies(&self, program: impl AsRef<OsStr>) -> Command {
        on_core(self.cores[0], program)
    }

    /// Fails if a proxy has logged the requests so far although it should not, or the other way round.
    pub(super) fn verify_access_log(&self, instance: Instance) -> Result<()> {
        let output = fs::read_to_string(self.log(instance))?;
        let has_log = output.contains("/products/42/reviews");
        ensure!(
            has_log != matches!(instance.proxy, Proxy::Haproxy | Proxy::HaproxyWithHeaders),
            "the access log is {}",
            if has_log { "on" } else { "off" }
        );
        Ok(())
    }

    fn log(&self, instance: Instance) -> PathBuf {
        self.file(&format!("{}.log", instance.name()))
    }

    fn ip(&self, instance: Instance) -> Ipv4Addr {
        self.network
            .address(10 + 10 * (instance.variant as u8) + instance.proxy as u8)
    }

    fn command(&self, subject: &Subject, instance: Instance) -> Result<Command> {
        let Instance { proxy, variant } = instance;
        let name = instance.name();
        let ip = self.ip(instance);
        let mut command;
        match proxy {
            Proxy::Haproxy | Proxy::HaproxyWithHeaders => {
                command = on_core(self.cores[1], &subject.haproxy.path);
                command
                    .arg("-f")
                    .arg(self.configure(&name, include_str!("haproxy.cfg"), instance)?);
                command.envs((proxy == Proxy::HaproxyWithHeaders).then_some(("FORWARDING_HEADERS", "1")));
            }
            Proxy::Baseline | Proxy::Haptic | Proxy::HapticWithHooks => {
                let binary = match proxy {
                    Proxy::Baseline => path_in(BASELINE_VARIABLE)?.join("haptic"),
                    _ => subject.haptic.clone(),
                };
                let manifests = self.file(&name);
                let state = self.file(&format!("{name}-state"));
                // The compiled plugins are kept between runs, as in the end-to-end tests.
                let cache = binary.with_file_name("e2e-plugin-cache");
                for directory in [&manifests, &state, &cache] {
                    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
                }
                symlink(fs::canonicalize(cache)?, state.join("plugin-cache"))?;
                let snippets = if proxy == Proxy::HapticWithHooks {
                    manifests::hook_rules()
                } else {
                    json!({})
                };
                fs::write(
                    manifests.join("config.yaml"),
                    manifests::config(ip, &snippets, variant)?,
                )?;
                fs::copy(self.file("routes.yaml"), manifests.join("routes.yaml"))?;
                command = on_core(self.cores[1], binary);
                command
                    .args(["run", "--standalone"])
                    .arg(manifests)
                    .arg("--state")
                    .arg(state);
                command.arg("--haproxy").arg(&subject.haproxy.path);
            }
            Proxy::Nginx => {
                command = on_core(self.cores[1], "nginx");
                command
                    .arg("-c")
                    .arg(self.configure("nginx.conf", include_str!("nginx.conf"), instance)?);
                command.args(["-e", "stderr", "-p"]).arg(self.directory.path());
            }
            Proxy::Traefik => {
                let routes = self.configure(&format!("{name}.yaml"), include_str!("traefik-routes.yaml"), instance)?;
                command = on_core(self.cores[1], path_in("TRAEFIK")?);
                command.env("GOMAXPROCS", "1").args([
                    "--global.checknewversion=false",
                    "--global.sendanonymoususage=false",
                    "--accesslog.format=json",
                    "--entrypoints.websecure.http.tls=true",
                    &format!("--providers.file.filename={}", routes.display()),
                    &format!("--entrypoints.web.address={ip}:{}", PORTS[0]),
                    &format!("--entrypoints.websecure.address={ip}:{}", PORTS[1]),
                ]);
                if variant == Variant::Proxied {
                    for entry_point in ["web", "websecure"] {
                        command.arg(format!(
                            "--entrypoints.{entry_point}.forwardedheaders.trustedips={TRUSTED_NETWORK}"
                        ));
                    }
                }
            }
        }
        command.current_dir(self.directory.path());
        Ok(command)
    }

    /// Fills in the placeholders of a configuration file, writes it and returns its path.
    fn configure(&self, name: &str, template: &str, instance: Instance) -> Result<PathBuf> {
        let values = [
            ("@HTTP@", format!("{}:{}", self.ip(instance), PORTS[0])),
            ("@HTTPS@", format!("{}:{}", self.ip(instance), PORTS[1])),
            ("@WEB@", self.backends.web.to_string()),
            ("@CANARY@", self.backends.canary.to_string()),
            ("@AUTH@", self.backends.auth.to_string()),
            ("@TRANSFERS@", self.backends.transfers.to_string()),
            ("@TLS@", self.backends.tls.to_string()),
            ("@GRPC@", self.backends.grpc.to_string()),
            // The client's position in X-Forwarded-For, from the right. With 0, the client is the peer.
            (
                "@FORWARDED_DEPTH@",
                u8::from(instance.variant == Variant::Proxied).to_string(),
            ),
            ("@DIRECTORY@", self.directory.path().display().to_string()),
            ("@DOMAIN@", DOMAIN.to_owned()),
            ("@LOCATION@", LOCATION.to_owned()),
            ("@ORIGIN@", ORIGIN.to_owned()),
            ("@NETWORKS@", NETWORKS.join(", ")),
            ("@ALLOW@", NETWORKS.map(|network| format!("allow {network};")).join(" ")),
        ];
        let text = values
            .iter()
            .fold(template.to_owned(), |text, (name, value)| text.replace(name, value));
        fs::write(self.file(name), text)?;
        Ok(self.file(name))
    }

    /// Returns a certificate for all hosts and its ECDSA key, in PEM.
    fn issue_certificate(&self) -> Result<[String; 2]> {
        let mut openssl = Command::new("openssl");
        openssl.args(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -out tls.crt -keyout tls.key".split(' '),
        );
        openssl.args([
            "-subj",
            &format!("/CN={DOMAIN}"),
            "-addext",
            &format!("subjectAltName=DNS:*.{DOMAIN}"),
        ]);
        let output = CommandOutput::capture(openssl.current_dir(self.directory.path()))?;
        ensure!(output.code == 0, "openssl: {}", output.err);
        Ok([
            fs::read_to_string(self.file("tls.crt"))?,
            fs::read_to_string(self.file("tls.key"))?,
        ])
    }
}

fn on_core(core: usize, program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("taskset");
    command.args(["--cpu-list", &core.to_string()]).arg(program);
    command
}

// === impl Process ===

impl Process {
    fn start(mut command: Command, output: PathBuf) -> Result<Self> {
        let file = File::create(&output)?;
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        Ok(Self {
            child: command.spawn().with_context(|| format!("running {command:?}"))?,
            output,
        })
    }

    fn pid(&self) -> i32 {
        self.child.id().cast_signed()
    }

    /// Waits until the plain route responds and the proxy is idle.
    async fn wait_until_serving(&mut self, address: SocketAddr) -> Result<()> {
        let start = Instant::now();
        loop {
            let before = processes::total_cpu_time(self.pid());
            sleep(Duration::from_millis(200)).await;
            if processes::total_cpu_time(self.pid()) == before
                && get(address, &Kind::Plain.host(), "/")
                    .await
                    .is_ok_and(|response| response.status == 200)
            {
                return Ok(());
            }
            let is_starting = self.child.try_wait()?.is_none() && start.elapsed() < START_TIMEOUT;
            ensure!(
                is_starting,
                "it does not serve requests; its output:\n{}",
                fs::read_to_string(&self.output)?
            );
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The ID of a process that has exited may belong to another one.
        if let Ok(None) = self.child.try_wait() {
            for pid in processes::tree(self.pid()).into_iter().filter_map(Pid::from_raw) {
                let _ = kill_process(pid, Signal::KILL);
            }
            let _ = self.child.wait();
        }
    }
}
