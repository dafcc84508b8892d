//! Reloads a server's certificate from files after a rotation.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use haptic_model::{Digest, Framer};
use parking_lot::Mutex;
use rustls::{ServerConfig, server::danger::ClientCertVerifier};
use rustls_pki_types::{CertificateDer, UnixTime};
use thiserror::Error;

use crate::tls::{Credentials, CredentialsError, CredentialsPart, NotAfter, PeerName, ServerPair};

/// Remaining validity below which a certificate expires [soon](Expiry::Soon).
const EXPIRY_WARNING: Duration = Duration::from_hours(24);
/// The time after a start during which missing files are no reason for a warning.
const MOUNT_GRACE: Duration = Duration::from_mins(2);

/// The TLS configuration for new handshakes. Missing, invalid or mismatched files never replace the current one.
///
/// The owner decides when to [`reload`](Self::reload) and how to report the result.
#[derive(Debug)]
pub struct CertificateReloader {
    certificate: PathBuf,
    key: PathBuf,
    /// The CA file and the name that a client must present. `None` disables client authentication.
    client_auth: Option<(PathBuf, PeerName)>,
    state: Mutex<ReloaderState>,
}

/// The result of reading the files.
#[derive(Debug)]
pub enum Reload {
    /// The files are valid and already in use.
    Unchanged,
    /// The files are used from the next handshake on.
    Loaded(NotAfter),
    /// The files are unusable.
    Failed {
        /// The cause.
        error: TlsFilesError,
        /// Whether the previous reload failed in the same way.
        repeated: bool,
    },
}

/// The expiry state of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Expiry {
    /// Less than a day is left.
    Soon,
    /// Clients reject the certificate.
    Expired,
}

/// An error in one of the files.
#[derive(Debug, Error)]
pub enum TlsFilesError {
    /// The file cannot be read.
    #[error("could not read {path}; mount a Secret that contains this file, or correct the path")]
    Read {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// The content is invalid or does not match the other files.
    #[error("invalid TLS file {path}")]
    Content {
        /// The file that most likely caused the error.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: CredentialsError,
    },
}

#[derive(Debug, Default)]
struct ReloaderState {
    current: Option<LoadedFiles>,
    last_read: Option<LastRead>,
    reported_expiry: Option<Expiry>,
}

#[derive(Debug)]
struct LoadedFiles {
    config: Arc<ServerConfig>,
    not_after: NotAfter,
    /// `None` without client authentication.
    client_verifier: Option<Arc<dyn ClientCertVerifier>>,
}

#[derive(Debug, PartialEq, Eq)]
enum LastRead {
    Valid(Digest),
    Invalid(Digest),
    Unreadable(PathBuf),
}

// === impl TlsFilesError ===

impl TlsFilesError {
    /// Returns whether the error is normal `uptime` after a start. A new Secret is issued after the pod starts, and the
    /// kubelet can take more than a minute to mount it.
    pub fn is_expected_at(&self, uptime: Duration) -> bool {
        let is_missing = matches!(self, Self::Read { source, .. } if source.kind() == io::ErrorKind::NotFound);
        is_missing && uptime < MOUNT_GRACE
    }
}

// === impl CertificateReloader ===

impl CertificateReloader {
    /// Creates a reloader for a server without client authentication. It reads nothing yet.
    pub fn new(certificate: PathBuf, key: PathBuf) -> Self {
        Self {
            certificate,
            key,
            client_auth: None,
            state: Mutex::default(),
        }
    }

    /// Requires mTLS: a client must present `name` in a certificate from a CA in the file `ca`.
    #[must_use]
    pub fn with_client_auth(self, ca: PathBuf, name: PeerName) -> Self {
        Self {
            client_auth: Some((ca, name)),
            ..self
        }
    }

    /// Returns the current configuration, or `None` until a reload has succeeded.
    pub fn config(&self) -> Option<Arc<ServerConfig>> {
        self.state.lock().current.as_ref().map(|loaded| loaded.config.clone())
    }

    /// Returns the expiry time of the current certificate.
    pub fn not_after(&self) -> Option<NotAfter> {
        self.state.lock().current.as_ref().map(|loaded| loaded.not_after)
    }

    /// Returns whether a new handshake would accept a client with this certificate chain.
    pub fn accepts_client(&self, chain: &[CertificateDer<'_>]) -> bool {
        let state = self.state.lock();
        let Some(loaded) = &state.current else { return false };
        let Some(verifier) = &loaded.client_verifier else {
            return true;
        };
        let Some((leaf, intermediates)) = chain.split_first() else {
            return false;
        };

        verifier
            .verify_client_cert(leaf, intermediates, UnixTime::now())
            .is_ok()
    }

    /// Reads the files, and uses them if they have changed and are valid. Blocks.
    pub fn reload(&self) -> Reload {
        let contents = match self.read() {
            Ok(contents) => contents,
            Err((path, source)) => {
                let error = TlsFilesError::Read {
                    path: path.to_owned(),
                    source,
                };
                return self.state.lock().fail(LastRead::Unreadable(path.to_owned()), error);
            }
        };
        let mut framer = Framer::default();
        for content in &contents {
            framer.field(content);
        }
        let digest = framer.finish();
        let mut state = self.state.lock();
        if state.last_read == Some(LastRead::Valid(digest)) {
            return Reload::Unchanged;
        }
        match self.parse(&contents) {
            Ok(loaded) => {
                let not_after = loaded.not_after;
                let last_read = Some(LastRead::Valid(digest));
                *state = ReloaderState {
                    current: Some(loaded),
                    last_read,
                    reported_expiry: None,
                };
                Reload::Loaded(not_after)
            }
            Err(source) => {
                let path = self.part_path(source.part()).to_owned();
                state.fail(LastRead::Invalid(digest), TlsFilesError::Content { path, source })
            }
        }
    }

    /// Returns each stage of the current certificate's expiry once. `now` is in seconds since the Unix epoch.
    pub fn unreported_expiry(&self, now: u64) -> Option<(Expiry, NotAfter)> {
        let mut state = self.state.lock();
        let not_after = state.current.as_ref()?.not_after;
        let expiry = match not_after.as_secs().saturating_sub(now) {
            0 => Expiry::Expired,
            left if left < EXPIRY_WARNING.as_secs() => Expiry::Soon,
            _ => return None,
        };
        (Some(expiry) > state.reported_expiry).then(|| (*state.reported_expiry.insert(expiry), not_after))
    }

    /// Reads the certificate, the key and the client CA, which is empty without client authentication.
    fn read(&self) -> Result<[Vec<u8>; 3], (&Path, io::Error)> {
        let read = |part| {
            let path = self.part_path(part);
            std::fs::read(path).map_err(|error| (path, error))
        };
        let certificate = read(CredentialsPart::Certificate)?;
        let key = read(CredentialsPart::Key)?;
        let ca = if self.client_auth.is_some() {
            read(CredentialsPart::Ca)?
        } else {
            Vec::new()
        };
        Ok([certificate, key, ca])
    }

    fn parse(&self, [certificate, key, ca]: &[Vec<u8>; 3]) -> Result<LoadedFiles, CredentialsError> {
        if let Some((_, client_name)) = &self.client_auth {
            let credentials = Credentials::from_pem(certificate, key, ca)?;
            Ok(LoadedFiles {
                config: credentials.server_config(client_name)?,
                not_after: credentials.not_after(),
                client_verifier: Some(credentials.client_verifier(client_name)),
            })
        } else {
            let pair = ServerPair::from_pem(certificate, key)?;
            Ok(LoadedFiles {
                config: pair.server_config()?,
                not_after: pair.not_after(),
                client_verifier: None,
            })
        }
    }

    fn part_path(&self, part: CredentialsPart) -> &Path {
        match (part, &self.client_auth) {
            (CredentialsPart::Key, _) => &self.key,
            (CredentialsPart::Ca, Some((ca, _))) => ca,
            (CredentialsPart::Certificate | CredentialsPart::Ca, _) => &self.certificate,
        }
    }
}

// === impl ReloaderState ===

impl ReloaderState {
    fn fail(&mut self, read: LastRead, error: TlsFilesError) -> Reload {
        let repeated = self.last_read.as_ref() == Some(&read);
        self.last_read = Some(read);
        Reload::Failed { error, repeated }
    }
}

// === impl TlsFilesError ===

impl TlsFilesError {
    /// Returns whether the file is empty, or missing from an existing directory, as in a mounted Secret that has not
    /// been populated yet.
    pub fn is_unpopulated(&self) -> bool {
        match self {
            Self::Read { path, source } => {
                source.kind() == io::ErrorKind::NotFound && path.with_file_name(".").is_dir()
            }
            Self::Content { path, .. } => std::fs::metadata(path).is_ok_and(|file| file.len() == 0),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::fs;

    use super::*;

    fn issue(directory: &Path) -> CertificateReloader {
        let generated = rcgen::generate_simple_self_signed(["webhook.haptic.svc".to_owned()]).unwrap();
        let certificate = directory.join("tls.crt");
        let key = directory.join("tls.key");
        fs::write(&certificate, generated.cert.pem()).unwrap();
        fs::write(&key, generated.signing_key.serialize_pem()).unwrap();
        CertificateReloader::new(certificate, key)
    }

    #[test]
    fn unusable_files_keep_the_current_certificate_and_are_new_only_once() {
        let directory = tempfile::tempdir().unwrap();
        let reloader = issue(directory.path());
        assert!(matches!(reloader.reload(), Reload::Loaded(_)));
        assert!(matches!(reloader.reload(), Reload::Unchanged));
        let first = reloader.config().unwrap();

        fs::write(
            &reloader.key,
            rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
                .unwrap()
                .serialize_pem(),
        )
        .unwrap();
        let Reload::Failed {
            error: TlsFilesError::Content { path, source },
            repeated: false,
        } = reloader.reload()
        else {
            panic!("a mismatched key is a new failure");
        };
        assert!(
            path == reloader.key && matches!(source, CredentialsError::Pair { .. }),
            "{source}"
        );
        assert!(matches!(reloader.reload(), Reload::Failed { repeated: true, .. }));
        fs::remove_file(&reloader.key).unwrap();
        assert!(matches!(reloader.reload(), Reload::Failed { error, repeated: false } if error.is_unpopulated()));
        assert!(matches!(reloader.reload(), Reload::Failed { repeated: true, .. }));
        assert!(Arc::ptr_eq(&first, &reloader.config().unwrap()));
    }

    #[test]
    fn reports_each_stage_of_expiry_once_per_certificate() {
        let directory = tempfile::tempdir().unwrap();
        let reloader = issue(directory.path());
        let Reload::Loaded(not_after) = reloader.reload() else {
            panic!("the files are valid")
        };
        let with_seconds_left = |left| {
            reloader
                .unreported_expiry(not_after.as_secs() - left)
                .map(|(expiry, _)| expiry)
        };
        let expected = [None, Some(Expiry::Soon), None, Some(Expiry::Expired), None];
        assert_eq!([86_400, 86_399, 1, 0, 0].map(with_seconds_left), expected);
        issue(directory.path());
        assert!(matches!(reloader.reload(), Reload::Loaded(_)));
        assert_eq!(with_seconds_left(1), Some(Expiry::Soon));
    }

    #[test]
    fn only_missing_files_are_expected_and_only_at_first() {
        let error = |kind: io::ErrorKind| TlsFilesError::Read {
            path: "tls.crt".into(),
            source: kind.into(),
        };
        assert!(error(io::ErrorKind::NotFound).is_expected_at(Duration::ZERO));
        assert!(!error(io::ErrorKind::NotFound).is_expected_at(MOUNT_GRACE));
        assert!(!error(io::ErrorKind::PermissionDenied).is_expected_at(Duration::ZERO));
    }
}
