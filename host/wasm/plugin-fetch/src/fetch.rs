//! A single attempt to get a module: from the cache if the entry verifies, otherwise from its source.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use haptic_model::{Digest, Framer};
use percent_encoding::percent_decode_str;
use reqwest::Url;

use crate::{
    Authorization, Cache, CacheError, Credentials, DockerConfig, FetchError, ImageReference, MAX_DATA_BYTES, PublicKey,
    Reason,
    cosign::{Base64, SignedManifest, digest_mismatch, gather},
    file::{ReadError, read_at_most},
    registry::{Manifest, Repository, RepositoryAccess, success},
    transport::{FetchRequest, Transport, redact},
};

/// The location of a module.
#[derive(Clone)]
pub enum Source {
    Oci {
        image: String,
        pull_secret: Option<DockerConfig>,
    },
    Http {
        url: String,
        /// Sent only to the origin of `url`.
        authorization: Option<Authorization>,
    },
    /// A local file.
    File { path: PathBuf },
}

/// A request for a module.
#[derive(Clone, Debug)]
pub struct ModuleRequest {
    /// The plugin name, for logging.
    pub name: String,
    pub source: Source,
    /// The expected digest. Without it, only [`ContentKind::RefreshedData`] is fetched.
    pub pin: Option<Digest>,
    /// A PEM public key. Only OCI images have signatures.
    pub cosign_key: Option<String>,
    pub kind: ContentKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentKind {
    Module,
    /// A plugin's data file. It may be larger than a module, and can be any layer of an image.
    Data,
    /// A data file on an HTTP server that has no pin, and is downloaded again at this interval.
    RefreshedData(Duration),
}

/// The result of [`Fetcher::pull_image`].
#[derive(Clone, Debug)]
pub struct PulledImage {
    pub module: Bytes,
    /// The image by the digest of its manifest.
    pub image: ImageReference,
    pub annotations: BTreeMap<String, String>,
}

/// Fetches and verifies modules. Cheap to clone.
#[derive(Clone)]
pub struct Fetcher {
    transport: Transport,
    pub(crate) cache: Option<Cache>,
    kind: ContentKind,
}

// === impl Source ===

impl Source {
    /// Formats the location for display, without user names, passwords or query strings.
    pub fn redacted(&self) -> String {
        match self {
            Self::Oci { image, .. } => match image.parse::<ImageReference>() {
                Ok(image) => image.to_string(),
                Err(_) => "an image".to_owned(),
            },
            Self::Http { url, .. } => url.parse().map_or_else(|_| "a URL".to_owned(), |url: Url| redact(&url)),
            Self::File { path } => path.display().to_string(),
        }
    }
}

impl std::fmt::Debug for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kind = match self {
            Self::Oci { .. } => "Oci",
            Self::Http { .. } => "Http",
            Self::File { .. } => "File",
        };
        write!(f, "{kind}({})", self.redacted())
    }
}

// === impl ModuleRequest ===

impl ModuleRequest {
    /// Returns a key that is equal for equivalent requests. It includes the credentials, because different ones may
    /// succeed.
    pub fn key(&self) -> Digest {
        let mut framer = Framer::default();
        match &self.source {
            Source::Oci { image, pull_secret } => {
                framer.field(b"oci").field(image.as_bytes());
                for field in pull_secret.iter().flat_map(DockerConfig::identity) {
                    framer.field(&field);
                }
            }
            Source::Http { url, authorization } => {
                framer.field(b"http").field(url.as_bytes());
                if let Some(Authorization(header)) = authorization {
                    framer.field(header.as_bytes());
                }
            }
            Source::File { path } => {
                framer.field(b"file").field(path.as_os_str().as_encoded_bytes());
            }
        }
        let pin = self.pin.map_or_else(String::new, |pin| pin.to_string());
        framer
            .field(pin.as_bytes())
            .field(self.cosign_key.as_deref().unwrap_or_default().as_bytes());
        if let Some(interval) = self.refresh() {
            framer.field(interval.as_millis().to_le_bytes());
        }
        framer.finish()
    }

    /// Returns the interval between the downloads of a refreshed data file.
    pub fn refresh(&self) -> Option<Duration> {
        match self.kind {
            ContentKind::RefreshedData(interval) => Some(interval),
            ContentKind::Module | ContentKind::Data => None,
        }
    }

    fn pin(&self) -> Result<Digest, FetchError> {
        self.pin.ok_or_else(|| {
            let message = format!(
                "{} is not pinned to a digest, so it was not fetched",
                self.source.redacted()
            );
            FetchError::new(
                Reason::NotPinned,
                message,
                "set sha256 to the digest that `sha256sum` prints for the module",
            )
        })
    }

    fn public_key(&self) -> Result<Option<PublicKey>, FetchError> {
        let key = self.cosign_key.as_deref().map(PublicKey::from_pem).transpose();
        key.map_err(|error| {
            let message = format!("invalid cosignKey: {error}");
            FetchError::new(
                Reason::InvalidKey,
                message,
                "set cosignKey to the contents of cosign.pub",
            )
        })
    }
}

// === impl Fetcher ===

impl Fetcher {
    /// Creates a fetcher. Without a cache, every fetch goes to the source.
    pub fn new(transport: Transport, cache: Option<Cache>) -> Self {
        Self {
            transport,
            cache,
            kind: ContentKind::Module,
        }
    }

    fn for_kind(&self, kind: ContentKind) -> Self {
        let mut fetcher = Self { kind, ..self.clone() };
        if kind != ContentKind::Module {
            fetcher.transport.limits.module_bytes = MAX_DATA_BYTES;
        }
        fetcher
    }

    /// Fetches and verifies a module, and stores it in the cache if there is one. A refreshed data file is only
    /// downloaded.
    pub async fn fetch(&self, wanted: &ModuleRequest) -> Result<Bytes, FetchError> {
        let own = self.for_kind(wanted.kind);
        let redacted = wanted.source.redacted();
        if let (Some(_), Source::Http { url, authorization }) = (wanted.refresh(), &wanted.source) {
            return own
                .transport
                .with_timeout(&redacted, own.fetch_http(url, authorization.as_ref()))
                .await;
        }
        let pin = wanted.pin()?;
        let key = wanted.public_key()?;
        if let Some(cached) = self.cached(wanted).await {
            return Ok(cached);
        }
        let fetched = own
            .transport
            .with_timeout(&redacted, own.get(&wanted.source, pin, key.as_ref()))
            .await?;
        let Some(cache) = self.source_cache(&wanted.source).cloned() else {
            return Ok(fetched.module);
        };
        let fetcher = self.clone();
        let request = wanted.clone();
        let module = fetched.module.clone();
        blocking(move || {
            if let Some((image, signed)) = &fetched.signed {
                cache
                    .store_signatures(pin, image, signed)
                    .map_err(|error| cache_failed(&error))?;
            }
            cache
                .store_module(&fetched.module)
                .map_err(|error| cache_failed(&error))?;
            // Read the module back. A disk that loses it would otherwise cause an endless loop of fetches without an
            // error.
            fetcher.open(&request).map(|_| ()).ok_or_else(|| {
                let message = "the module cannot be read back from the cache".to_owned();
                FetchError::new(Reason::CacheFailed, message, "check the disk of the state directory")
            })
        })
        .await??;
        Ok(module)
    }

    /// Pulls an image for a user who may not know the module's digest yet. Without `pin`, the module is verified against
    /// the digest in the manifest. Does not use the cache.
    pub async fn pull_image(
        &self,
        image: &ImageReference,
        credentials: &[Credentials],
        pin: Option<Digest>,
        key: Option<&PublicKey>,
    ) -> Result<PulledImage, FetchError> {
        let pull = self.pull_with_any(image, credentials, pin, key);
        let (fetched, image) = self.transport.with_timeout(&image.to_string(), pull).await?;
        Ok(PulledImage {
            module: fetched.module,
            image,
            annotations: fetched.annotations,
        })
    }

    /// Reads a module from the cache and verifies its digest and signature again. Blocks.
    pub fn open(&self, wanted: &ModuleRequest) -> Option<Bytes> {
        let pin = wanted.pin?;
        let key = wanted.public_key().ok()?;
        if let (Source::File { path }, None) = (&wanted.source, &key) {
            // Local files are read in place instead of being cached. The cache has those of a restored configuration.
            let module = from_file(path, self.for_kind(wanted.kind).transport.limits.module_bytes).ok();
            return module
                .filter(|module| Digest::compute(module) == pin)
                .or_else(|| self.cache.as_ref()?.module(pin));
        }
        let cache = self.cache.as_ref()?;
        if let Some(key) = key {
            let Source::Oci { image, .. } = &wanted.source else {
                return None;
            };
            let image = image.parse().ok()?;
            cache.signatures(pin, &image)?.verify(&key, &image, pin).ok()?;
        }
        cache.module(pin)
    }

    /// Returns why a local file is not the pinned module. Blocks.
    pub(crate) fn local_file_error(&self, wanted: &ModuleRequest) -> Option<FetchError> {
        let (Source::File { path }, Some(pin)) = (&wanted.source, wanted.pin) else {
            return None;
        };
        let module = from_file(path, self.for_kind(wanted.kind).transport.limits.module_bytes);
        module
            .and_then(|module| Fetched::plain(module, &wanted.source.redacted(), pin))
            .err()
    }

    /// Returns whether [`Self::open`] can return a module from this source after [`Self::fetch`].
    pub(crate) fn is_persistent(&self, source: &Source) -> bool {
        self.cache.is_some() || matches!(source, Source::File { .. })
    }

    fn source_cache(&self, source: &Source) -> Option<&Cache> {
        self.cache.as_ref().filter(|_| !matches!(source, Source::File { .. }))
    }

    pub(crate) fn prune(&self, wanted: &[Digest]) {
        if let Some(cache) = &self.cache {
            cache.prune(wanted);
        }
    }

    async fn cached(&self, wanted: &ModuleRequest) -> Option<Bytes> {
        let fetcher = self.clone();
        let wanted = wanted.clone();
        blocking(move || fetcher.open(&wanted)).await.ok().flatten()
    }

    async fn get(&self, source: &Source, pin: Digest, key: Option<&PublicKey>) -> Result<Fetched, FetchError> {
        match source {
            Source::Oci { image, pull_secret } => self.fetch_oci(image, pull_secret.as_ref(), pin, key).await,
            _ if key.is_some() => {
                let message = format!("cosignKey is set, but {} cannot have a signature", source.redacted());
                Err(FetchError::new(
                    Reason::SignatureMissing,
                    message,
                    "use a module of type oci, or remove cosignKey",
                ))
            }
            Source::Http { url, authorization } => Fetched::plain(
                self.fetch_http(url, authorization.as_ref()).await?,
                &source.redacted(),
                pin,
            ),
            Source::File { path } => {
                let path = path.clone();
                let limit = self.transport.limits.module_bytes;
                let bytes = blocking(move || from_file(&path, limit)).await??;
                Fetched::plain(bytes, &source.redacted(), pin)
            }
        }
    }

    /// Pulls from a registry, trying each matching credential until one is accepted.
    async fn fetch_oci(
        &self,
        image: &str,
        pull_secret: Option<&DockerConfig>,
        pin: Digest,
        key: Option<&PublicKey>,
    ) -> Result<Fetched, FetchError> {
        let image: ImageReference = image.parse().map_err(|error: crate::InvalidReference| {
            FetchError::new(Reason::InvalidSource, error.to_string(), "correct module.oci.image")
        })?;
        let matching = pull_secret.map_or_default(|secret| secret.for_image(&image));
        let pulled = self.pull_with_any(&image, &matching, Some(pin), key).await;
        pulled.map(|(fetched, _)| fetched).map_err(|error| match pull_secret {
            Some(secret) if error.reason == Reason::Unauthorized && matching.is_empty() => {
                missing_entry(secret, &image, error)
            }
            _ => error,
        })
    }

    /// Tries each of the credentials until one is accepted, or pulls anonymously if there are none.
    async fn pull_with_any(
        &self,
        image: &ImageReference,
        credentials: &[Credentials],
        pin: Option<Digest>,
        key: Option<&PublicKey>,
    ) -> Result<(Fetched, ImageReference), FetchError> {
        let mut pulled = self.pull(image, credentials.first(), pin, key).await;
        for credentials in credentials.iter().skip(1) {
            if !pulled.as_ref().is_err_and(|error| error.reason == Reason::Unauthorized) {
                break;
            }
            pulled = self.pull(image, Some(credentials), pin, key).await;
        }
        pulled
    }

    /// Pulls the module, and returns it with the image's reference by digest.
    async fn pull(
        &self,
        image: &ImageReference,
        credentials: Option<&Credentials>,
        pin: Option<Digest>,
        key: Option<&PublicKey>,
    ) -> Result<(Fetched, ImageReference), FetchError> {
        let repository = Repository::new(&self.transport, image, credentials, RepositoryAccess::Pull);
        let raw = repository.manifest(&image.manifest_name()).await?.ok_or_else(|| {
            let message = format!("{image} was not found in the registry");
            FetchError::new(Reason::NotFound, message, "push the image, or correct module.oci.image")
        })?;
        let manifest = Manifest::parse(&raw.bytes, image)?;
        let layer = match (self.kind, pin) {
            (ContentKind::Data, Some(pin)) => manifest.layer(image, pin)?,
            _ => manifest.wasm_layer(image)?,
        };
        let pin = pin.unwrap_or(layer.digest);
        if layer.digest != pin {
            return Err(digest_mismatch(image, layer.digest, pin));
        }
        let limit = self.transport.limits.module_bytes;
        if layer.size > limit {
            let message = format!(
                "the module of {image} is {} bytes, which exceeds the limit of {limit}",
                layer.size
            );
            return Err(FetchError::new(
                Reason::TooLarge,
                message,
                "optimize the plugin for size, or use a smaller data file",
            ));
        }
        // Verify the signature before downloading the module.
        let signed = match key {
            None => None,
            Some(key) => {
                let gathered = gather(&repository, image, raw.digest).await;
                let signed = SignedManifest {
                    manifest: Base64(raw.bytes.to_vec()),
                    evidence: gathered.evidence,
                };
                if let Err(rejection) = signed.verify(key, image, pin) {
                    // The valid signature may be among those that the registry failed to return.
                    return Err(gathered.error.unwrap_or(rejection));
                }
                Some((image.clone(), signed))
            }
        };
        let module = repository.blob(pin, limit).await?;
        Ok((
            Fetched {
                module,
                signed,
                annotations: manifest.annotations,
            },
            image.at(raw.digest),
        ))
    }

    async fn fetch_http(&self, url: &str, authorization: Option<&Authorization>) -> Result<Bytes, FetchError> {
        let (field, if_unauthorized) = match self.kind {
            ContentKind::Module => (
                "module.http.url",
                "correct the credentials in module.http.url, or serve the module without authentication",
            ),
            ContentKind::Data | ContentKind::RefreshedData(_) => (
                "http.url",
                "set credentialsSecret, or correct the credentials in that Secret",
            ),
        };
        let invalid = || {
            let message = format!("{field} is not an http:// or https:// URL");
            FetchError::new(Reason::InvalidSource, message, format!("correct {field}"))
        };
        let mut url: Url = url.parse().map_err(|_| invalid())?;
        if !matches!(url.scheme(), "http" | "https") || url.host_str().is_none() {
            return Err(invalid());
        }
        let mut request = FetchRequest::get(url.clone());
        request.authorization = authorization.map(|header| header.0.clone());
        if !url.username().is_empty() {
            if authorization.is_some() {
                let message = format!("both {field} and credentialsSecret have credentials");
                return Err(FetchError::new(
                    Reason::InvalidSource,
                    message,
                    "remove those in the URL",
                ));
            }
            let decode = |text: &str| {
                percent_decode_str(text)
                    .decode_utf8()
                    .map(String::from)
                    .map_err(|_| invalid())
            };
            let credentials = Credentials::new(decode(url.username())?, decode(url.password().unwrap_or_default())?);
            request.authorization = credentials.basic();
            let stripped = url.set_username("").is_ok() && url.set_password(None).is_ok();
            if !stripped {
                return Err(invalid());
            }
            request.url = url;
        }
        let response = self.transport.send(request).await?;
        success(response)
            .map_err(|error| match error.reason {
                Reason::Unauthorized => FetchError {
                    next_step: if_unauthorized.into(),
                    ..error
                },
                _ => error,
            })?
            .read(self.transport.limits.module_bytes)
            .await
    }
}

/// A verified module, with its signatures if a key was given.
struct Fetched {
    module: Bytes,
    signed: Option<(ImageReference, SignedManifest)>,
    annotations: BTreeMap<String, String>,
}

impl Fetched {
    fn plain(module: Bytes, redacted: &str, pin: Digest) -> Result<Self, FetchError> {
        let actual = Digest::compute(&module);
        if actual == pin {
            return Ok(Self {
                module,
                signed: None,
                annotations: BTreeMap::new(),
            });
        }
        let message = format!("{redacted} has sha256 {actual}, but {pin} is pinned");
        Err(FetchError::new(
            Reason::DigestMismatch,
            message,
            "if the change is intended, pin the new digest",
        ))
    }
}

/// Explains a rejected anonymous pull whose pull secret has no credentials for the registry.
fn missing_entry(secret: &DockerConfig, image: &ImageReference, error: FetchError) -> FetchError {
    let registry = image.registry();
    if secret.helper_for(image).is_none() {
        return FetchError {
            next_step: format!("add an entry for {registry} to the pullSecret").into(),
            ..error
        };
    }
    let message = format!(
        "{error}: the pullSecret leaves the credentials for {registry} to a credential helper (`credHelpers` or \
         `credsStore`), which the controller never runs"
    );
    let next = "put the credentials themselves into the Secret, with `kubectl create secret docker-registry`";
    FetchError::new(Reason::InvalidPullSecret, message, next)
}

fn from_file(path: &Path, limit: u64) -> Result<Bytes, FetchError> {
    let redacted = path.display();
    read_at_most(path, limit).map(Bytes::from).map_err(|error| match error {
        ReadError::NotAFile => {
            let message = format!("the module {redacted} is not a regular file");
            FetchError::new(Reason::InvalidSource, message, "correct module.file.path")
        }
        ReadError::TooLarge => {
            let message = format!("the module {redacted} exceeds the limit of {limit} bytes");
            FetchError::new(
                Reason::TooLarge,
                message,
                "optimize the plugin for size, or use a smaller data file",
            )
        }
        ReadError::Failed(error) => {
            let absent = error.kind() == std::io::ErrorKind::NotFound;
            let reason = if absent { Reason::NotFound } else { Reason::Unreachable };
            let message = format!("the module {redacted} cannot be read: {error}");
            FetchError::new(reason, message, "build the plugin, or correct module.file.path")
        }
    })
}

fn cache_failed(error: &CacheError) -> FetchError {
    let cause = std::error::Error::source(error).map_or_default(|source| format!(": {source}"));
    FetchError::new(
        Reason::CacheFailed,
        format!("{error}{cause}"),
        "check the free space and permissions of the state directory",
    )
}

pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, FetchError> {
    tokio::task::spawn_blocking(work).await.map_err(|_| {
        FetchError::new(
            Reason::CacheFailed,
            "a disk I/O task failed unexpectedly",
            "report this as a bug and include the log",
        )
    })
}
