use std::{
    fs,
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use haptic_test_support::tools;
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

use crate::eventually;

/// The user of a private registry.
pub const USER: &str = "puller";
pub const PASSWORD: &str = "correct horse";
/// The same credentials as a bcrypt htpasswd entry, which the registry requires.
const HTPASSWD: &str = "puller:$2y$05$dYbZIh9.KtvYS7A.iGss/eizIw2CYDYlmYKeIPWZD8RjljwCbAdzu\n";

/// The authentication mode of a registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistryAccess {
    Open,
    /// Only [`USER`] with [`PASSWORD`] has access.
    Private,
}

/// The data and settings of a registry, which persist across restarts.
pub struct RegistryStorage {
    directory: TempDir,
    address: SocketAddr,
    access: RegistryAccess,
}

/// A running CNCF Distribution registry. It is killed on drop.
pub struct Registry {
    child: Child,
    address: SocketAddr,
}

/// The real cosign, with its own key pair and home directory.
pub struct Cosign {
    home: TempDir,
    registry_user: Option<(SocketAddr, String)>,
}

/// The format in which cosign stores a signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignatureFormat {
    /// Under the tag `sha256-….sig`, the format of cosign up to version 2.
    Tag,
    /// A Sigstore bundle that refers to the image.
    Bundle,
}

// === impl RegistryStorage ===

impl RegistryStorage {
    pub fn new(address: SocketAddr, access: RegistryAccess) -> Result<Self> {
        let directory = tempfile::tempdir().context("create the registry directory")?;
        fs::write(directory.path().join("htpasswd"), HTPASSWD).context("write the registry's htpasswd file")?;
        Ok(Self {
            directory,
            address,
            access,
        })
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns an image reference such as `127.64.9.1:5000/name`.
    pub fn image(&self, name: &str) -> String {
        format!("{}/{name}", self.address)
    }

    /// Starts the registry and waits until it accepts connections.
    pub async fn start(&self) -> Result<Registry> {
        let path = |name: &str| self.directory.path().join(name);
        let mut config = format!(
            "version: 0.1\nlog: {{level: error}}\nstorage: {{filesystem: {{rootdirectory: {}}}}}\n\
             http: {{addr: '{}', secret: tests}}\n",
            path("data").display(),
            self.address
        );
        if self.access == RegistryAccess::Private {
            config.push_str(&format!(
                "auth: {{htpasswd: {{realm: tests, path: {}}}}}\n",
                path("htpasswd").display()
            ));
        }
        fs::write(path("config.yml"), config).context("write the registry configuration")?;
        let log = fs::File::create(path("log")).context("create the registry log")?;
        let binary = tool("registry");
        let mut command = Command::new(&binary);
        command
            .arg("serve")
            .arg(path("config.yml"))
            .env("OTEL_TRACES_EXPORTER", "none")
            .stdin(Stdio::null());
        command
            .stdout(log.try_clone().context("clone the log file handle")?)
            .stderr(log);
        let child = command.spawn().with_context(|| format!("start {}", binary.display()))?;
        let mut registry = Registry {
            child,
            address: self.address,
        };
        eventually("the registry to accept connections", async || {
            if let Ok(Some(status)) = registry.child.try_wait() {
                panic!(
                    "the registry exited with {status}: {}",
                    fs::read_to_string(path("log")).unwrap_or_default()
                );
            }
            TcpStream::connect(registry.address).ok()
        })
        .await;
        Ok(registry)
    }
}

// === impl Registry ===

impl Registry {
    /// Pushes a module to an open registry in the CNCF Wasm layout, without using haptic's code. Returns the image
    /// reference by digest.
    pub fn push(&self, name: &str, module: &[u8]) -> Result<String> {
        let (repository, tag) = name.rsplit_once(':').context("the image name has no tag")?;
        let digest = |bytes: &[u8]| format!("sha256:{}", hex::encode(Sha256::digest(bytes)));
        let config = serde_json::json!({ "architecture": "wasm", "os": "wasip2", "layerDigests": [digest(module)] });
        let config = config.to_string().into_bytes();
        let descriptor = |kind: &str, bytes: &[u8]| serde_json::json!({ "mediaType": kind, "digest": digest(bytes), "size": bytes.len() });
        let kind = "application/vnd.oci.image.manifest.v1+json";
        let manifest = serde_json::json!({
            "schemaVersion": 2,
            "mediaType": kind,
            "config": descriptor("application/vnd.wasm.config.v0+json", &config),
            "layers": [descriptor("application/wasm", module)],
        });
        for blob in [module, &config] {
            let upload = self.exchange("POST", &format!("/v2/{repository}/blobs/uploads/"), "text/plain", &[])?;
            let location = upload
                .lines()
                .find_map(|line| line.strip_prefix("Location: "))
                .context("the response has no upload location")?;
            let upload_path = location
                .trim()
                .split_once(&self.address.to_string())
                .map_or(location, |(_, path)| path);
            self.exchange(
                "PUT",
                &format!("{upload_path}&digest={}", digest(blob)),
                "application/octet-stream",
                blob,
            )?;
        }
        let manifest = manifest.to_string().into_bytes();
        self.exchange("PUT", &format!("/v2/{repository}/manifests/{tag}"), kind, &manifest)?;
        Ok(format!("{}/{repository}@{}", self.address, digest(&manifest)))
    }

    /// Sends one request over a new connection and returns the response, which must be a success.
    fn exchange(&self, method: &str, target: &str, kind: &str, body: &[u8]) -> Result<String> {
        let mut stream = TcpStream::connect(self.address).context("connect to the registry")?;
        let head = format!(
            "{method} {target} HTTP/1.1\r\nHost: {}\r\nContent-Type: {kind}\r\nContent-Length: {}\r\n\
             Connection: close\r\n\r\n",
            self.address,
            body.len()
        );
        stream
            .write_all(head.as_bytes())
            .and_then(|()| stream.write_all(body))
            .context("write to the registry")?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response).context("read from the registry")?;
        let response = String::from_utf8_lossy(&response).into_owned();
        ensure!(response.starts_with("HTTP/1.1 20"), "{method} {target}: {response}");
        Ok(response.replace("\r\n", "\n"))
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

// === impl Cosign ===

impl Cosign {
    /// Generates a key pair with cosign's default algorithm, ECDSA P-256.
    pub fn with_new_key() -> Result<Self> {
        let cosign = Self {
            home: tempfile::tempdir().context("create a home directory for cosign")?,
            registry_user: None,
        };
        cosign.run(&["generate-key-pair"])?;
        Ok(cosign)
    }

    /// Imports a private key in PKCS #8 PEM.
    pub fn with_key(pem: &str) -> Result<Self> {
        let cosign = Self {
            home: tempfile::tempdir().context("create a home directory for cosign")?,
            registry_user: None,
        };
        fs::write(cosign.home.path().join("own.pem"), pem).context("write a private key")?;
        cosign.run(&[
            "import-key-pair",
            "--key",
            "own.pem",
            "--output-key-prefix",
            "cosign",
            "--yes",
        ])?;
        Ok(cosign)
    }

    /// Signs in to a private registry as [`USER`].
    #[must_use]
    pub fn signed_in(mut self, address: SocketAddr) -> Self {
        self.registry_user = Some((address, docker_config(address, PASSWORD)));
        self
    }

    /// Returns the public key in PEM.
    pub fn public_key(&self) -> Result<String> {
        fs::read_to_string(self.home.path().join("cosign.pub")).context("read cosign.pub")
    }

    /// Signs an image by digest without contacting any Sigstore service.
    pub fn sign(&self, image: &str, format: SignatureFormat) -> Result<()> {
        let config = self.home.path().join("signing-config.json");
        fs::write(
            &config,
            r#"{"mediaType":"application/vnd.dev.sigstore.signingconfig.v0.2+json"}"#,
        )
        .context("write a signing configuration with no services")?;
        let mut arguments = vec!["sign", "--key", "cosign.key", "--yes", "--allow-http-registry"];
        match format {
            SignatureFormat::Tag => {
                arguments.extend([
                    "--new-bundle-format=false",
                    "--use-signing-config=false",
                    "--tlog-upload=false",
                ]);
            }
            SignatureFormat::Bundle => arguments.extend(["--signing-config", "signing-config.json"]),
        }
        arguments.push(image);
        self.run(&arguments)
    }

    /// Attaches an attestation, which is not an image signature, to an image.
    pub fn attest(&self, image: &str) -> Result<()> {
        fs::write(self.home.path().join("predicate.json"), "{}").context("write a predicate")?;
        fs::write(
            self.home.path().join("signing-config.json"),
            r#"{"mediaType":"application/vnd.dev.sigstore.signingconfig.v0.2+json"}"#,
        )
        .context("write a signing configuration with no services")?;
        self.run(&[
            "attest",
            "--key",
            "cosign.key",
            "--yes",
            "--allow-http-registry",
            "--signing-config",
            "signing-config.json",
            "--type",
            "https://example.com/scan",
            "--predicate",
            "predicate.json",
            image,
        ])
    }

    fn run(&self, arguments: &[&str]) -> Result<()> {
        let home = self.home.path();
        if let Some((_, config)) = &self.registry_user {
            fs::write(home.join("config.json"), config).context("write cosign's registry credentials")?;
        }
        let mut command = Command::new(tool("cosign"));
        command.args(arguments).current_dir(home).stdin(Stdio::null());
        command
            .env("HOME", home)
            .env("DOCKER_CONFIG", home)
            .env("COSIGN_PASSWORD", "tests");
        let output = command.output().context("run cosign")?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "cosign {}: {stderr}", arguments.join(" "));
        Ok(())
    }
}

/// Returns the content of a pull secret for [`USER`].
pub fn docker_config(address: SocketAddr, password: &str) -> String {
    use base64::{Engine as _, prelude::BASE64_STANDARD};
    let auth = BASE64_STANDARD.encode(format!("{USER}:{password}"));
    serde_json::json!({ "auths": { address.to_string(): { "auth": auth } } }).to_string()
}

/// Returns the path of an installed tool.
///
/// # Panics
/// Panics if the tool is missing, so that tests are never skipped silently.
fn tool(name: &str) -> PathBuf {
    tools::program(name, "registry-tools")
}
