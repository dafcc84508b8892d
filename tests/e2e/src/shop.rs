use std::{
    fs::{self, DirBuilder},
    net::{IpAddr, SocketAddr},
    os::unix::fs::{DirBuilderExt as _, symlink},
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

use anyhow::{Context, Result, ensure};
use haptic_test_support::{repository_path, scratch_path};
use serde_json::json;
use tempfile::TempDir;

use crate::{Certificate, Curl, Echo, Network, Target};

/// A copy of `tests/examples/shop` with its own addresses and running backends. Files are replaced by rename, as
/// editors and scripts do.
pub struct Shop {
    directory: TempDir,
    network: Network,
    backends: Vec<Echo>,
    written: AtomicU64,
    plugin_cache: Option<PathBuf>,
}

const HTTP_PORT: u16 = 8080;
const HTTPS_PORT: u16 = 8443;
const DEBUG_PORT: u16 = 8081;
/// The shop's configuration, relative to [`Shop::manifests`].
pub const CONFIG: &str = "common/config.yaml";
/// The EndpointSlices of both services.
pub const SLICES: &str = "standalone/endpointslices.yaml";

/// The directory with a copy of each bundled library.
const LIBRARIES: &str = "common/libraries";

/// The name, last address octet and port of each backend. The example's manifests do not use `api-3`, `new-1` and
/// `new-2`.
const BACKENDS: [(&str, u8, u16); 7] = [
    ("web-1", 11, 9001),
    ("web-2", 12, 9001),
    ("api-1", 21, 9002),
    ("api-2", 22, 9002),
    ("api-3", 23, 9002),
    ("new-1", 31, 9003),
    ("new-2", 32, 9003),
];

// === impl Shop ===

impl Shop {
    pub async fn open() -> Result<Self> {
        let network = Network::claim()?;
        // Keep the path short: a Unix socket path is limited to 97 characters.
        let directory = tempfile::Builder::new()
            .prefix("h")
            .rand_bytes(6)
            .tempdir_in("/tmp")
            .context("create a directory")?;
        for part in ["common", "standalone"] {
            copy(&example().join(part), &directory.path().join("m").join(part))?;
        }
        let plugin_cache = Some(scratch_path("plugin-cache"));
        let mut shop = Self {
            directory,
            network,
            backends: Vec::new(),
            written: AtomicU64::new(0),
            plugin_cache,
        };
        let address = shop.network.address(1);
        shop.edit(CONFIG, "bind_address: 127.0.0.1", &format!("bind_address: {address}"))?;
        shop.edit(SLICES, "127.0.0.", &shop.network.prefix())?;
        for (name, host) in [
            ("shop-tls", "shop.localhost"),
            ("api-tls", "api.shop.localhost"),
            ("default-tls", "default.shop.localhost"),
        ] {
            shop.issue(name, host)?;
        }
        for (name, last, port) in BACKENDS {
            let address = shop.network.address(last);
            shop.backends
                .push(Echo::start(name, SocketAddr::new(address.into(), port)).await?);
        }
        Ok(shop)
    }

    /// Opens the shop as `make run` serves it, with `/admin` behind a password.
    pub async fn open_with_admin() -> Result<Self> {
        let shop = Self::open().await?;
        copy(&example().join("admin"), &shop.manifests().join("common/admin"))?;
        Ok(shop)
    }

    /// Makes haptic create its state directory and compile every plugin, as on a first installation.
    #[must_use]
    pub fn without_plugin_cache(mut self) -> Self {
        self.plugin_cache = None;
        self
    }

    /// Links the cache of compiled plugins that all tests share into the state directory. Compiling the example's
    /// plugins takes more CPU time than the rest of a typical test.
    pub(crate) fn link_plugin_cache(&self) -> Result<()> {
        let link = self.state().join("plugin-cache");
        let Some(shared) = self.plugin_cache.as_ref().filter(|_| !link.exists()) else {
            return Ok(());
        };
        for directory in [shared, &self.state()] {
            let created = DirBuilder::new().recursive(true).mode(0o700).create(directory);
            created.with_context(|| format!("create {}", directory.display()))?;
        }
        symlink(fs::canonicalize(shared)?, link).context("link the shared plugin cache")
    }

    /// Returns the manifest directory.
    pub fn manifests(&self) -> PathBuf {
        self.directory.path().join("m")
    }

    pub fn state(&self) -> PathBuf {
        self.directory.path().join("s")
    }

    pub fn http(&self) -> SocketAddr {
        SocketAddr::new(IpAddr::V4(self.network.address(1)), HTTP_PORT)
    }

    pub fn https(&self) -> SocketAddr {
        SocketAddr::new(IpAddr::V4(self.network.address(1)), HTTPS_PORT)
    }

    /// Returns an address on which a test may serve the status page.
    pub fn debug(&self) -> SocketAddr {
        SocketAddr::new(IpAddr::V4(self.network.address(1)), DEBUG_PORT)
    }

    /// Formats the shop's IP address with this last octet.
    pub fn address(&self, last: u8) -> String {
        self.network.address(last).to_string()
    }

    pub fn backend(&self, name: &str) -> &Echo {
        self.backends
            .iter()
            .find(|backend| backend.name == name)
            .expect("the shop has a backend with this name")
    }

    /// Returns the number of requests that all backends have served.
    pub fn served(&self) -> u64 {
        self.backends.iter().map(Echo::served).sum()
    }

    /// Returns a load target for each of the example's two services.
    pub fn targets() -> [Target; 2] {
        [("shop.localhost", "web-"), ("api.shop.localhost", "api-")].map(|(host, served_by)| Target {
            host: host.to_owned(),
            served_by: served_by.to_owned(),
        })
    }

    /// Creates or replaces a manifest atomically. `path` is relative to [`Self::manifests`].
    pub fn write(&self, path: &str, text: &str) -> Result<()> {
        let number = self.written.fetch_add(1, Ordering::Relaxed);
        let staged = self.directory.path().join(format!("staged-{number}"));
        let target = self.manifests().join(path);
        fs::create_dir_all(target.parent().context("the manifest has no parent directory")?)
            .context("create a directory")?;
        fs::write(&staged, text).with_context(|| format!("write {path}"))?;
        fs::rename(&staged, &target).with_context(|| format!("write {path}"))
    }

    pub fn read(&self, path: &str) -> Result<String> {
        fs::read_to_string(self.manifests().join(path)).with_context(|| format!("read {path}"))
    }

    pub fn remove(&self, path: &str) -> Result<()> {
        fs::remove_file(self.manifests().join(path)).with_context(|| format!("remove {path}"))
    }

    /// Replaces every occurrence of `from` in a manifest. Fails if there is none.
    pub fn edit(&self, path: &str, from: &str, to: &str) -> Result<()> {
        let text = self.read(path)?;
        ensure!(text.contains(from), "{path} has no `{from}` to replace");
        self.write(path, &text.replace(from, to))
    }

    /// Replaces these keys of the configuration's `extraContext`.
    pub fn configure(&self, settings: &serde_json::Value) -> Result<()> {
        let mut config: serde_json::Value = serde_norway::from_str(&self.read(CONFIG)?)?;
        for (name, value) in settings.as_object().context("the settings are not an object")? {
            config["spec"]["extraContext"][name] = value.clone();
        }
        self.write(CONFIG, &serde_norway::to_string(&config)?)
    }

    /// Adds these bundled libraries to the configuration, unless it already refers to them.
    pub fn add_libraries(&self, names: &[&str]) -> Result<()> {
        names
            .iter()
            .try_for_each(|name| self.add_reference("libraryRefs", json!({ "name": name, "bundled": true })))
    }

    /// Writes a library as `haptic library export` does, so that a test may edit it, and returns the manifest's path.
    /// Adds the library to the configuration, unless it already refers to it.
    pub fn export_library(&self, name: &str) -> Result<String> {
        let packed = fs::read_to_string(repository_path(format!("charts/libraries/{name}.yaml")))?;
        let mut library: serde_norway::Value = serde_norway::from_str(&packed)?;
        let origin = format!("{name}@{}", env!("CARGO_PKG_VERSION"));
        library["metadata"]["annotations"]["haptic.rs/copy-of"] = origin.into();

        let path = format!("{LIBRARIES}/{name}.yaml");
        self.write(&path, &serde_norway::to_string(&library)?)?;
        self.add_reference("libraryRefs", json!({ "name": name }))?;
        Ok(path)
    }

    /// Exports a library, and edits the templates of some of its snippets.
    pub fn edit_snippets(&self, library: &str, snippets: &[String], edit: impl Fn(&str) -> String) -> Result<()> {
        let path = self.export_library(library)?;
        let mut manifest: serde_json::Value = serde_norway::from_str(&self.read(&path)?)?;
        for snippet in snippets {
            let template = &mut manifest["spec"]["templateSnippets"][snippet]["template"];
            let original = template
                .as_str()
                .with_context(|| format!("{library} has no snippet `{snippet}`"))?;
            let edited = edit(original);
            anyhow::ensure!(edited != original, "the edit of `{snippet}` changes nothing");
            *template = edited.into();
        }
        self.write(&path, &manifest.to_string())
    }

    /// Removes the copies of the libraries, so that each binary uses its own.
    pub fn use_bundled_libraries(&self) -> Result<()> {
        let mut config: serde_json::Value = serde_norway::from_str(&self.read(CONFIG)?)?;
        for reference in config["spec"]["libraryRefs"].as_array_mut().into_iter().flatten() {
            *reference = json!({ "name": reference["name"], "bundled": true });
        }
        self.write(CONFIG, &serde_norway::to_string(&config)?)?;

        fs::remove_dir_all(self.manifests().join(LIBRARIES)).context("remove the libraries")
    }

    /// Adds a built-in plugin to the configuration.
    pub fn add_plugin(&self, name: &str) -> Result<()> {
        self.add_plugin_with(name, &json!({ "module": { "builtin": { "name": name } } }))
    }

    /// Creates or replaces a plugin, and adds it to the configuration.
    pub fn add_plugin_with(&self, name: &str, spec: &serde_json::Value) -> Result<()> {
        let plugin = json!({
            "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyPlugin",
            "metadata": { "name": name, "namespace": "haptic" }, "spec": spec,
        });
        self.apply(&format!("plugin-{name}"), &[plugin])?;
        self.add_reference("plugins", json!({ "name": name }))
    }

    /// Creates the Gateway `shop/edge`, with an HTTP listener for the routes of all namespaces.
    pub fn add_gateway(&self, port: u16) -> Result<()> {
        let version = "gateway.networking.k8s.io/v1";
        let class = json!({
            "apiVersion": version, "kind": "GatewayClass", "metadata": { "name": "haptic" },
            "spec": { "controllerName": "haptic.rs/gateway" },
        });
        let routes = json!({ "namespaces": { "from": "All" } });
        let listener = json!({ "name": "http", "protocol": "HTTP", "port": port, "allowedRoutes": routes });
        let gateway = json!({
            "apiVersion": version, "kind": "Gateway", "metadata": { "name": "edge", "namespace": "shop" },
            "spec": { "gatewayClassName": "haptic", "listeners": [listener] },
        });
        self.apply("edge", &[class, gateway])
    }

    fn add_reference(&self, field: &str, reference: serde_json::Value) -> Result<()> {
        let mut config: serde_json::Value = serde_norway::from_str(&self.read(CONFIG)?)?;
        let references = config["spec"][field]
            .as_array_mut()
            .with_context(|| format!("the configuration has no {field}"))?;
        if references.iter().all(|other| other["name"] != reference["name"]) {
            references.push(reference);
        }
        self.write(CONFIG, &serde_norway::to_string(&config)?)
    }

    /// Creates or replaces a manifest with these objects.
    pub fn apply(&self, name: &str, objects: &[impl ToString]) -> Result<()> {
        let mut documents: Vec<_> = objects.iter().map(ToString::to_string).collect();
        // An emptied file would keep its objects.
        if documents.is_empty() {
            documents.push("{apiVersion: v1, kind: List, items: []}".to_owned());
        }
        self.write(&format!("common/{name}.yaml"), &documents.join("\n---\n"))
    }

    /// Starts a plain HTTP request for `host`.
    pub fn curl(&self, host: &str, path: &str) -> Curl {
        Curl::new(self.http(), &format!("http://{host}{path}"))
    }

    /// Starts an HTTPS request for `host`.
    pub fn curl_tls(&self, host: &str, path: &str) -> Curl {
        Curl::new(self.https(), &format!("https://{host}{path}"))
    }

    /// Writes a new certificate to the Secret `name`.
    pub fn issue(&self, name: &str, host: &str) -> Result<Certificate> {
        let certificate = Certificate::issue(host)?;
        self.write(&format!("common/generated/{name}.yaml"), &certificate.manifest(name))?;
        Ok(certificate)
    }

    /// Returns a manifest with an Ingress for `host`, a Service `name`, and an EndpointSlice for `new-1` and `new-2`.
    pub fn route(&self, name: &str, host: &str) -> String {
        let one = self.address(31);
        let two = self.address(32);
        format!(
            r"apiVersion: v1
kind: Service
metadata: {{name: {name}, namespace: shop}}
spec:
  selector: {{app: {name}}}
  ports: [{{name: http, port: 80, targetPort: 9003}}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: {name}-1
  namespace: shop
  labels: {{kubernetes.io/service-name: {name}}}
addressType: IPv4
ports: [{{name: http, port: 9003, protocol: TCP}}]
endpoints:
  - {{addresses: [{one}], conditions: {{ready: true}}, targetRef: {{kind: Pod, namespace: shop, name: {name}-1}}}}
  - {{addresses: [{two}], conditions: {{ready: true}}, targetRef: {{kind: Pod, namespace: shop, name: {name}-2}}}}
---
{}",
            ingress(name, host, "/", &[], name)
        )
    }
}

/// Returns the manifest of an Ingress in the shop. Values are written as JSON strings, so they may contain any
/// character.
pub fn ingress(name: &str, host: &str, path: &str, annotations: &[(&str, &str)], service: &str) -> String {
    let annotations: serde_json::Map<_, _> = annotations
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).into()))
        .collect();
    let object = json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "Ingress",
        "metadata": { "name": name, "namespace": "shop", "annotations": annotations,
            "creationTimestamp": "2026-02-01T00:00:00Z" },
        "spec": {
            "ingressClassName": "haptic",
            "rules": [{ "host": host, "http": { "paths": [{
                "path": path, "pathType": "Prefix",
                "backend": { "service": { "name": service, "port": { "number": 80 } } },
            }] } }],
        },
    });
    // JSON is valid YAML, so the result works in a file of either type.
    format!("{object}\n")
}

/// Returns the manifests of a Service in the shop with port 80 and one endpoint.
pub fn service(name: &str, endpoint: SocketAddr, app_protocol: Option<&str>) -> String {
    let metadata = json!({ "name": name, "namespace": "shop", "labels": { "kubernetes.io/service-name": name } });
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": metadata,
        "spec": { "ports": [{ "name": "http", "port": 80, "appProtocol": app_protocol }] },
    });
    let slice = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
        "ports": [{ "name": "http", "port": endpoint.port() }], "endpoints": [{ "addresses": [endpoint.ip()] }],
    });
    format!("{service}\n---\n{slice}\n")
}

/// Returns the command `tests/tools/http2-request.mjs` for the shop's HTTP port.
pub fn http2_request(shop: &Shop, headers: &serde_json::Value, timing: &[&str]) -> tokio::process::Command {
    let mut command = tokio::process::Command::new("node");
    command.arg(repository_path("tests/tools/http2-request.mjs"));
    command
        .args([shop.http().to_string(), headers.to_string()])
        .args(timing)
        .kill_on_drop(true);
    command
}

fn example() -> PathBuf {
    repository_path("tests/examples/shop")
}

/// Copies a directory, following symlinks so that a test can edit the files. Skips the files that `make run` generated.
fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to).with_context(|| format!("create {}", to.display()))?;
    for entry in fs::read_dir(from).with_context(|| format!("list {}", from.display()))? {
        let entry = entry.with_context(|| format!("list {}", from.display()))?;
        let source = entry.path();
        let target = to.join(entry.file_name());
        if entry.file_name() == "generated" {
            continue;
        }
        if source.is_dir() {
            copy(&source, &target)?;
        } else {
            fs::copy(&source, &target).with_context(|| format!("copy {}", source.display()))?;
        }
    }
    Ok(())
}
