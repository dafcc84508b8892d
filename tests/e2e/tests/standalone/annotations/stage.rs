//! Everything around one haptic process: its configuration, the mocks, the certificates and the other programs.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    net::SocketAddr,
    path::PathBuf,
    process::Stdio,
};

use anyhow::{Context as _, Result, bail};
use haptic_e2e::{Authority, CONFIG, HaproxyBuild, Issued, SLICES, Shop, Subject, Validity, eventually};
use haptic_test_support::tools;
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    net::TcpStream,
    process::{Child, Command},
};

use super::{
    case::{Case, Placeholders, Source, merge},
    client::{Proxy, Request},
    gateways,
    mock::Mocks,
    repository_path,
};

pub(super) struct Stage {
    pub(super) shop: Shop,
    pub(super) fixtures: Fixtures,
    pub(super) mocks: Mocks,
    pub(super) placeholders: Placeholders,
    server_ca: Authority,
    client_certificates: BTreeMap<&'static str, Issued>,
    /// Killed when they are dropped.
    processes: Vec<Child>,
    directory: TempDir,
}

/// The content of `fixtures/fixtures.yaml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Fixtures {
    libraries: Vec<String>,
    plugins: Vec<String>,
    placeholders: BTreeMap<String, String>,
    /// The last address octet of each mock.
    mocks: BTreeMap<String, u8>,
    /// The last address octet of the names in each DNS zone.
    zones: BTreeMap<String, u8>,
    pub(super) services: BTreeMap<String, ServiceFixture>,
    config: Value,
    objects: Vec<Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceFixture {
    pub(super) endpoints: Vec<u8>,
    pub(super) cluster_ip: u8,
    pub(super) port: u16,
    pub(super) service_port: Option<u16>,
}

const MOCK_PORT: u16 = 9000;
/// The last octet of nginx's address.
const NGINX: u8 = 2;
const NGINX_WITH_PROXY_PROTOCOL: u8 = 65;
/// The HTTP and HTTPS ports of the Ingresses while Gateways have the usual ones.
pub(super) const MOVED_PORTS: (u16, u16) = (8180, 8543);
const BACKEND_NAME: &str = "backend.test";

// === impl Stage ===

impl Stage {
    pub(super) async fn open() -> Result<Self> {
        let fixtures: Fixtures = serde_norway::from_str(&fixture("fixtures.yaml")?).context("read fixtures.yaml")?;
        let shop = Shop::open().await?;
        let directory = tempfile::tempdir()?;
        let server_ca = Authority::new("server-ca")?;
        let client_ca = Authority::new("client-ca")?;
        let other_ca = Authority::new("other-ca")?;
        let client = |name| Subject::controller().named(name);
        let client_certificates = BTreeMap::from([
            ("alice", client_ca.issue(&client("alice"))?),
            ("bob", client_ca.issue(&client("bob"))?),
            ("expired", client_ca.issue(&client("expired").valid(Validity::Expired))?),
            ("mallory", other_ca.issue(&client("mallory"))?),
        ]);
        for (file, name) in [
            ("backend.pem", BACKEND_NAME),
            ("login.pem", "login.test"),
            ("shadow.pem", "shadow.test"),
        ] {
            let pair = server_ca.issue(&Subject::agent().named(name))?;
            fs::write(directory.path().join(file), format!("{}{}", pair.certificate, pair.key))?;
        }
        fs::write(directory.path().join("client-ca.pem"), client_ca.pem())?;

        let mut placeholders = Placeholders::default();
        placeholders.set(
            "net",
            shop.address(0).strip_suffix(".0").context("not an IPv4 address")?,
        );
        placeholders.set("files", &directory.path().display().to_string());
        for (name, ca) in [
            ("server_ca", &server_ca),
            ("client_ca", &client_ca),
            ("other_ca", &other_ca),
        ] {
            placeholders.set(name, ca.pem());
        }
        for (name, pair) in &client_certificates {
            placeholders.set(&format!("{name}_crt"), &pair.certificate);
            placeholders.set(&format!("{name}_key"), &pair.key);
        }
        for (name, value) in &fixtures.placeholders {
            let value = placeholders.expand(value);
            placeholders.set(name, &value);
        }
        let mut mocks = Mocks::default();
        for (name, last) in &fixtures.mocks {
            mocks
                .start(name, SocketAddr::new(shop.address(*last).parse()?, MOCK_PORT))
                .await?;
        }
        mocks
            .start_unresponsive(placeholders.expand("<unresponsive>").parse()?)
            .await?;
        let zones = fixtures
            .zones
            .iter()
            .map(|(zone, last)| Ok((zone.clone(), shop.address(*last).parse()?)));
        mocks
            .start_dns(placeholders.expand("<dns>").parse()?, zones.collect::<Result<_>>()?)
            .await?;
        let processes = Vec::new();
        Ok(Self {
            shop,
            fixtures,
            mocks,
            placeholders,
            server_ca,
            client_certificates,
            processes,
            directory,
        })
    }

    /// Replaces the shop's configuration and objects. Any case of a group has the group's settings.
    pub(super) fn configure(&self, case: &Case) -> Result<()> {
        let shop = &self.shop;
        let mut libraries = self.fixtures.libraries.clone();
        let library_file = |name: &str| shop.manifests().join(format!("common/libraries/{name}.yaml"));
        libraries.retain(|name| !case.without.contains(name));
        for entry in fs::read_dir(shop.manifests().join("common/libraries"))? {
            let path = entry?.path();
            if libraries.iter().all(|name| library_file(name) != path) {
                fs::remove_file(path)?;
            }
        }
        for path in [
            "common/plugins.yaml",
            "common/ingresses.yaml",
            "common/services.yaml",
            SLICES,
        ] {
            shop.remove(path)?;
        }
        let mut plugins = self.fixtures.plugins.clone();
        plugins.retain(|name| !case.without.contains(name));

        let mut config = self.placeholders.expand_value(&self.fixtures.config);
        config["spec"]["libraryRefs"] = libraries
            .iter()
            .map(|name| json!({ "name": name, "revision": "1" }))
            .collect();
        config["spec"]["plugins"] = plugins.iter().map(|name| json!({ "name": name })).collect();
        if let Some(path) = std::env::var_os("HAPTIC_CASES_SPEC") {
            let text = fs::read_to_string(crate::product::root().join(path)).context("read HAPTIC_CASES_SPEC")?;
            merge(
                &mut config["spec"],
                &serde_norway::from_str(&text).context("parse HAPTIC_CASES_SPEC")?,
            );
        }
        merge(&mut config["spec"]["extraContext"], &case.settings);
        merge(&mut config["spec"], &case.config);
        shop.write(CONFIG, &config.to_string())?;
        if let Some(edit) = &case.edited_library {
            shop.edit_snippets(&edit.name, &edit.snippets, |template| edit.apply(template))?;
        }

        let plugin = |name: &String| {
            json!({
                "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyPlugin",
                "metadata": { "name": name, "namespace": "haptic" }, "spec": { "module": { "builtin": { "name": name } } },
            })
        };
        let objects: Vec<_> = plugins
            .iter()
            .map(plugin)
            .chain(self.fixtures.objects.iter().cloned())
            .collect();
        shop.apply("fixtures", &objects)
    }

    /// Lets the two namespaces of a case use each other's hosts, unless the case is about their isolation.
    pub(super) fn share_hosts<'a>(&self, cases: impl IntoIterator<Item = (&'a Source, &'a Case)>) -> Result<()> {
        let mut shared = serde_json::Map::new();
        for (source, case) in cases {
            let has_tenant = case.ingresses.iter().any(|ingress| ingress.namespace.is_some());
            if !has_tenant || case.isolated || case.settings.contains_key("untrusted_tenants") {
                continue;
            }

            let named = case.ingresses.iter().filter_map(|ingress| ingress.host.as_ref());
            for host in named.flat_map(|hosts| hosts.as_slice().to_vec()).chain([source.host()]) {
                let key = if host.is_empty() { "*".to_owned() } else { host };
                shared.insert(key, json!([source.namespace, source.other_namespace()]));
            }
        }

        if shared.is_empty() {
            return Ok(());
        }
        self.shop.configure(&json!({ "shared_hosts": shared }))
    }

    /// Adds the library and the shared Gateway, and returns the listeners to which it has moved the Ingresses.
    pub(super) fn add_gateways(&self) -> Result<Proxy> {
        let mut ingresses = self.haptic();
        let (http, https) = MOVED_PORTS;
        ingresses.http.set_port(http);
        ingresses.https.set_port(https);
        self.shop
            .configure(&json!({ "http_port": http, "https_port": https }))?;
        self.shop.add_libraries(&["gateway"])?;
        self.shop.apply("gateways", &gateways::shared(self))?;
        Ok(ingresses)
    }

    /// Adds a rule between every two stages of the frontends, so that each stage has its own call of the engine.
    pub(super) fn add_hook_rules(&self) -> Result<()> {
        let mut config: Value = serde_norway::from_str(&self.shop.read(CONFIG)?)?;
        merge(
            &mut config["spec"],
            &serde_norway::from_str(&fixture("hook-rules.yaml")?)?,
        );
        self.shop.write(CONFIG, &config.to_string())
    }

    /// Starts the programs that these cases need.
    pub(super) async fn start_programs(&mut self, haproxy: &HaproxyBuild, cases: &[(&Source, Case)]) -> Result<()> {
        let mut command = Command::new(&haproxy.path);
        command.args(["-db", "-f"]).arg(self.write_fixture("backends.cfg", "")?);
        self.spawn("backends", command, "<mirror_tls>").await?;
        let mut servers = String::new();
        for (source, case) in cases {
            let Some(directives) = &case.nginx else { continue };
            for (name, directives) in case.nginx_servers.iter().chain([(&source.host(), directives)]) {
                servers.push_str(&format!("server {{\nserver_name {name};\n<listen>\n{directives}\n}}\n"));
            }
            for (name, data) in &case.secrets {
                let directory = self.directory.path().join(&source.namespace).join(name);
                fs::create_dir_all(&directory)?;
                data.iter()
                    .try_for_each(|(key, value)| fs::write(directory.join(key), value))?;
            }
        }
        if !servers.is_empty() {
            let mut command = Command::new("nginx");
            command.args(["-e", "stderr", "-p"]).arg(self.directory.path());
            command.arg("-c").arg(self.write_fixture("nginx.conf", &servers)?);
            self.spawn("nginx", command, &self.nginx(&Request::default())?.https.to_string())
                .await?;
        }
        if cases.iter().any(|(source, _)| source.mentions("gunicorn")) {
            let mut command = Command::new("gunicorn");
            // Unlike the default worker, one with threads exits within a second after its parent is killed.
            command.args([
                "--threads",
                "4",
                "--keep-alive",
                "0",
                "--bind",
                &self.placeholders.expand("<gunicorn>"),
            ]);
            command
                .arg("--chdir")
                .arg(repository_path("tests/tools"))
                .arg("wsgi_echo:application");
            command.env("PYTHONDONTWRITEBYTECODE", "1");
            self.spawn("gunicorn", command, "<gunicorn>").await?;
        }
        if cases.iter().any(|(_, case)| case.oauth2_proxy) {
            self.write_fixture("oauth2-proxy.htpasswd", "")?;
            let mut command = Command::new(tools::program("oauth2-proxy", "oauth2-proxy"));
            command
                .env_clear()
                .arg("--config")
                .arg(self.write_fixture("oauth2-proxy.cfg", "")?);
            self.spawn("oauth2-proxy", command, "<oauth2_proxy>").await?;
        }
        Ok(())
    }

    pub(super) fn haptic(&self) -> Proxy {
        Proxy {
            http: self.shop.http(),
            https: self.shop.https(),
        }
    }

    pub(super) fn nginx(&self, request: &Request) -> Result<Proxy> {
        let last = if request.proxy_protocol.is_some() {
            NGINX_WITH_PROXY_PROTOCOL
        } else {
            NGINX
        };
        self.proxy_at(last)
    }

    /// Returns the usual ports on the address with this last octet.
    pub(super) fn proxy_at(&self, last: u8) -> Result<Proxy> {
        let mut proxy = self.haptic();
        let address = self.shop.address(last).parse()?;
        proxy.http.set_ip(address);
        proxy.https.set_ip(address);
        Ok(proxy)
    }

    /// Returns the name of the mock behind `ADDRESS:PORT`.
    pub(super) fn mock_at(&self, server: &str) -> Option<&str> {
        let (address, _) = server.split_once(':')?;
        self.fixtures
            .mocks
            .iter()
            .find(|(_, last)| self.shop.address(**last) == address)
            .map(|(name, _)| name.as_str())
    }

    pub(super) fn client_certificate(&self, name: &str) -> Result<&Issued> {
        self.client_certificates
            .get(name)
            .with_context(|| format!("there is no client certificate {name}"))
    }

    pub(super) fn server_certificate(&self, host: &str) -> Result<Issued> {
        Ok(self.server_ca.issue(&Subject::agent().named(host.to_owned().leak()))?)
    }

    /// Copies a file of `fixtures/` with its placeholders expanded, and returns the path of the copy.
    fn write_fixture(&self, name: &str, servers: &str) -> Result<PathBuf> {
        let path = self.directory.path().join(name);
        fs::write(
            &path,
            self.placeholders.expand(&fixture(name)?.replace("<servers>", servers)),
        )?;
        Ok(path)
    }

    /// Starts a program in the foreground, and waits until it listens on `address`.
    async fn spawn(&mut self, name: &str, mut command: Command, address: &str) -> Result<()> {
        let address: SocketAddr = self.placeholders.expand(address).parse()?;
        let log_path = self.directory.path().join(format!("{name}.log"));
        let log = File::create(&log_path)?;
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true);
        let mut child = command
            .spawn()
            .with_context(|| format!("start {name}; `make test-proxy` installs it"))?;
        let description = format!("{name} on {address}");
        let exit = eventually(&description, async || match child.try_wait() {
            Ok(None) => TcpStream::connect(address).await.is_ok().then_some(None),
            exit => Some(Some(exit)),
        });
        if let Some(exit) = exit.await {
            bail!("{name} exited with {exit:?}:\n{}", fs::read_to_string(log_path)?);
        }
        self.processes.push(child);
        Ok(())
    }
}

fn fixture(name: &str) -> Result<String> {
    fs::read_to_string(repository_path("tests/cases/annotations/fixtures").join(name))
        .with_context(|| format!("read {name}"))
}
