//! Shared test fixtures.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use haptic_e2e::{Network, Registry, RegistryAccess, RegistryStorage};
use haptic_model::Digest;
use haptic_plugin_fetch::{
    Cache, ComponentNames, Credentials, FetchError, Fetcher, Limits, ModuleRequest, Pushed, Reason, Source, Transport,
    push,
};
use serde_json::Value;

/// Not a valid component. This crate never parses modules.
pub(crate) const MODULE: &[u8] = b"\0asm the module";

pub(crate) const PORT: u16 = 5000;

pub(crate) struct Fixture {
    pub(crate) dir: RegistryStorage,
    pub(crate) registry: Option<Registry>,
    pub(crate) address: std::net::SocketAddr,
    _network: Network,
}

impl Fixture {
    pub(crate) async fn start(access: RegistryAccess) -> Self {
        let mut fixture = Self::stopped(access);
        fixture.registry = Some(fixture.dir.start().await.unwrap());
        fixture
    }

    /// Creates the fixture without starting the registry.
    pub(crate) fn stopped(access: RegistryAccess) -> Self {
        let network = Network::claim().unwrap();
        let address = (network.address(1), PORT).into();
        Self {
            dir: RegistryStorage::new(address, access).unwrap(),
            registry: None,
            address,
            _network: network,
        }
    }

    pub(crate) async fn push(&self, name: &str, module: &'static [u8], credentials: Option<&Credentials>) -> Pushed {
        let image = self.dir.image(name).parse().unwrap();
        push(
            &transport(),
            &image,
            Bytes::from_static(module),
            &ComponentNames::default(),
            credentials,
        )
        .await
        .unwrap()
    }

    /// Reads the manifest or index of a tag from the registry's storage.
    pub(crate) fn manifest_at(&self, repository: &str, tag: &str) -> Value {
        let link = fs::read_to_string(self.repository(repository).join(format!("tags/{tag}/current/link"))).unwrap();
        serde_json::from_slice(&fs::read(self.blob(link.strip_prefix("sha256:").unwrap())).unwrap()).unwrap()
    }

    /// Writes a manifest or index for a tag directly into the registry's storage.
    pub(crate) fn put_manifest(&self, repository: &str, tag: &str, manifest: &Value) {
        let text = manifest.to_string();
        let digest = Digest::compute(text.as_bytes()).to_string();
        let links = self.repository(repository);
        let link = format!("sha256:{digest}");
        for (path, content) in [
            (self.blob(&digest), &text),
            (links.join(format!("revisions/sha256/{digest}/link")), &link),
            (links.join(format!("tags/{tag}/index/sha256/{digest}/link")), &link),
            (links.join(format!("tags/{tag}/current/link")), &link),
        ] {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
    }

    fn repository(&self, name: &str) -> PathBuf {
        self.dir
            .path()
            .join(format!("data/docker/registry/v2/repositories/{name}/_manifests"))
    }

    fn blob(&self, digest: &str) -> PathBuf {
        self.dir.path().join(format!(
            "data/docker/registry/v2/blobs/sha256/{}/{digest}/data",
            &digest[..2]
        ))
    }

    pub(crate) fn image(&self, name: &str) -> ModuleRequest {
        oci(&self.dir.image(name))
    }
}

pub(crate) fn limits() -> Limits {
    Limits {
        module_bytes: 1 << 20,
        total: Duration::from_secs(20),
        connect: Duration::from_secs(5),
    }
}

pub(crate) fn transport() -> Transport {
    Transport::new(limits()).unwrap()
}

pub(crate) fn fetcher() -> Fetcher {
    Fetcher::new(transport(), None)
}

pub(crate) fn caching(dir: &Path) -> Fetcher {
    Fetcher::new(transport(), Some(Cache::open(dir).unwrap()))
}

/// Builds an OCI request pinned to [`MODULE`].
pub(crate) fn oci(image: &str) -> ModuleRequest {
    wanted(Source::Oci {
        image: image.to_owned(),
        pull_secret: None,
    })
}

pub(crate) fn http(url: &str) -> ModuleRequest {
    wanted(Source::Http {
        url: url.to_owned(),
        authorization: None,
    })
}

pub(crate) fn wanted(source: Source) -> ModuleRequest {
    ModuleRequest {
        name: "guard".to_owned(),
        source,
        pin: Some(Digest::compute(MODULE)),
        cosign_key: None,
        kind: haptic_plugin_fetch::ContentKind::Module,
    }
}

/// Asserts that a fetch fails with `reason` and a hint, and returns the error.
pub(crate) async fn expect_failure(fetcher: &Fetcher, wanted: &ModuleRequest, reason: Reason) -> FetchError {
    let error = fetcher.fetch(wanted).await.expect_err("the fetch should fail");
    assert_eq!(error.reason, reason, "{error}");
    assert!(!error.next_step.is_empty(), "{error}");
    error
}
