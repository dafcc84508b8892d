//! Resolves a `PLUGIN` argument to a module: a project directory, a component file, a built-in name or an OCI image.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use clap::Args;
use haptic_command::{builtin, failure::NegativeResult};
use haptic_model::Digest;
use haptic_plugin_fetch::{FetchError, Fetcher, ImageReference, Limits, PublicKey, Reason, Stage, Transport};
use haptic_plugin_metadata::{EmbeddedManifest, Metadata};
use haptic_plugin_testing::manifest::{MANIFEST, Manifest};

use crate::{login, module};

/// The checks that a module must pass before it is used.
#[derive(Args, Debug)]
pub(crate) struct Verification {
    /// Require this digest of the module, like `sha256` in an HAProxyPlugin
    #[arg(long, value_name = "DIGEST", value_parser = digest)]
    pub(crate) sha256: Option<Digest>,
    /// Require a cosign signature of the image by the public key in this file, like `cosignKey` in an HAProxyPlugin
    #[arg(long, value_name = "FILE")]
    pub(crate) cosign_key: Option<PathBuf>,
}

/// A module that passed its [`Verification`].
pub(crate) struct Module {
    pub(crate) name: String,
    pub(crate) bytes: Bytes,
    pub(crate) origin: ModuleOrigin,
}

pub(crate) enum ModuleOrigin {
    Project(Box<Manifest>),
    File,
    BuiltIn,
    /// An image, by the digest of its manifest, with the PEM key that signed it if one was required.
    Image {
        image: ImageReference,
        cosign_key: Option<String>,
        annotations: BTreeMap<String, String>,
    },
}

// === impl Module ===

impl Module {
    /// Reads or fetches the module that `plugin` names. A failed verification is a [`NegativeResult`] error.
    pub(crate) async fn open(plugin: &str, verification: &Verification) -> anyhow::Result<Self> {
        let Some(module) = Self::local(plugin)? else {
            return Self::fetch(&plugin.parse()?, verification).await;
        };
        ensure!(
            verification.cosign_key.is_none(),
            "{plugin} is not an OCI image, so it has no signature; remove --cosign-key"
        );
        let actual = Digest::compute(&module.bytes);
        match verification.sha256 {
            Some(pin) if pin != actual => {
                bail!(NegativeResult::new(format!(
                    "{plugin} has sha256 {actual}, not {pin}; check the module, or --sha256"
                )))
            }
            _ => Ok(module),
        }
    }

    /// Reads a module without network access. Returns `None` if `plugin` names an image.
    fn local(plugin: &str) -> anyhow::Result<Option<Self>> {
        let path = Path::new(plugin);
        let built_in = builtin::modules();
        // A directory that is not a project, such as the rendered `maps`, does not hide a built-in plugin.
        if let Some(manifest) = path.is_dir().then(|| Manifest::read(path)).transpose()?.flatten() {
            let bytes = module::read(&path.join(manifest.module()))?;
            let name = manifest.name.clone();
            return Ok(Some(Self {
                name,
                bytes: bytes.into(),
                origin: ModuleOrigin::Project(Box::new(manifest)),
            }));
        }
        if let Some(bytes) = built_in.get(plugin) {
            return Ok(Some(Self {
                name: plugin.to_owned(),
                bytes: Bytes::from_static(bytes),
                origin: ModuleOrigin::BuiltIn,
            }));
        }
        ensure!(
            !path.is_dir(),
            "{plugin} contains no {MANIFEST}; specify a project directory or a .wasm file"
        );
        if path.exists() || path.extension().is_some_and(|extension| extension == "wasm") {
            let bytes = module::read(path)?;
            let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            return Ok(Some(Self {
                name,
                bytes: bytes.into(),
                origin: ModuleOrigin::File,
            }));
        }
        ensure!(
            names_a_registry(plugin),
            "no plugin `{plugin}` was found; specify a project directory, a .wasm file, an image with its registry \
             (ghcr.io/acme/my-check:1.0.0), or a built-in plugin: {}",
            built_in.into_keys().collect::<Vec<_>>().join(", ")
        );
        Ok(None)
    }

    async fn fetch(image: &ImageReference, verification: &Verification) -> anyhow::Result<Self> {
        let read = |path: &PathBuf| fs::read_to_string(path).with_context(|| format!("reading {}", path.display()));
        let cosign_key = verification.cosign_key.as_ref().map(read).transpose()?;
        let key = cosign_key
            .as_deref()
            .map(PublicKey::from_pem)
            .transpose()
            .context("invalid --cosign-key")?;
        let credentials = login::saved_credentials(image).await?;
        let fetcher = Fetcher::new(Transport::new(Limits::default())?, None);
        let pulled = fetcher
            .pull_image(image, &credentials, verification.sha256, key.as_ref())
            .await;
        let pulled = pulled.map_err(|error| fetch_error(image, &error))?;
        let name = image.repository().rsplit('/').next().unwrap_or_default().to_owned();
        Ok(Self {
            name,
            bytes: pulled.module,
            origin: ModuleOrigin::Image {
                image: pulled.image,
                cosign_key,
                annotations: pulled.annotations,
            },
        })
    }
}

// === impl ModuleOrigin ===

impl ModuleOrigin {
    /// Adds the limits and grants of an image that haptic 0.6 has pushed, which has them in an annotation.
    pub(crate) fn complete(&self, metadata: &mut Metadata) -> anyhow::Result<()> {
        const NEEDS: &str = "rs.haptic.plugin.needs";

        if let Self::Image { annotations, .. } = self
            && let Some(text) = annotations.get(NEEDS)
            && metadata.manifest == EmbeddedManifest::default()
        {
            metadata.manifest =
                serde_json::from_str(text).with_context(|| format!("reading the annotation {NEEDS}"))?;
        }
        Ok(())
    }
}

/// Returns whether `plugin` starts with a host. Docker Hub is not the default, so that a mistyped path or built-in name
/// cannot run someone else's module.
fn names_a_registry(plugin: &str) -> bool {
    plugin
        .split_once('/')
        .is_some_and(|(host, _)| host == "localhost" || (host.contains(['.', ':']) && !host.starts_with('.')))
}

/// Converts a fetch error, replacing the hints that name fields of an HAProxyPlugin.
fn fetch_error(
    image: &ImageReference,
    FetchError {
        reason,
        message,
        next_step,
        ..
    }: &FetchError,
) -> anyhow::Error {
    let next_step = match reason {
        Reason::Unauthorized if next_step.contains("pullSecret") => {
            format!("run `docker login {}` as a user with read access", image.registry())
        }
        _ => next_step.replace("module.oci.image", "the reference"),
    };
    let text = format!("pulling {image}: {message}; {next_step}").replace("cosignKey", "--cosign-key");
    match reason.stage() {
        Stage::Verify => NegativeResult::new(text).into(),
        Stage::Fetch => anyhow::Error::msg(text),
    }
}

fn digest(text: &str) -> Result<Digest, String> {
    text.strip_prefix("sha256:")
        .unwrap_or(text)
        .parse()
        .map_err(|_| "expected 64 hexadecimal digits".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_of_release_0_6_keeps_its_grants_and_limits() -> anyhow::Result<()> {
        let needs =
            r#"{"request":{"bodyBytes":9,"partialBody":"Reject","grants":{"clock":true}},"limits":{"memory":"8Mi"}}"#;
        let origin = ModuleOrigin::Image {
            image: "localhost/p:1".parse()?,
            cosign_key: None,
            annotations: BTreeMap::from([("rs.haptic.plugin.needs".to_owned(), needs.to_owned())]),
        };
        let mut metadata = Metadata::default();
        origin.complete(&mut metadata)?;

        assert_eq!(metadata.manifest.limits.memory().get(), 8 << 20);
        let request = metadata.manifest.request.unwrap_or_default();
        assert!(request.grants.clock && request.body_bytes == 9);
        Ok(())
    }

    #[test]
    fn only_a_reference_with_a_host_is_an_image() {
        for image in ["ghcr.io/acme/p:1", "localhost/p", "127.0.0.1:5000/p", "[::1]:5000/p"] {
            assert!(names_a_registry(image), "{image}");
        }
        for other in ["eror-file", "acme/p:1", "./p", "../p", "/tmp/p", ".cache/p", "p.wsam"] {
            assert!(!names_a_registry(other), "{other}");
        }
    }
}
