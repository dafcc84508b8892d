use std::{fmt, sync::Arc};

use bytes::Bytes;
use imbl::OrdMap;
use serde::{Deserialize, Deserializer, Serialize};
use thiserror::Error;

use crate::{Content, Digest};

/// The purpose for which HAProxy uses a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FileKind {
    Config,
    Map,
    Cert,
    Ca,
    Crl,
    CrtList,
    General,
}

/// A canonical path relative to the file set's base directory. It has at most 255 bytes, contains only `[A-Za-z0-9._-]`
/// and `/`, and has no component that is empty or starts with a dot.
///
/// The same string identifies the file in HAProxy's runtime API. The restricted character set guarantees that it is a
/// single word in every command.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub struct FilePath(Arc<str>);

#[derive(Debug, Error)]
#[error("invalid file path `{path}`: {reason}")]
pub struct InvalidFilePath {
    path: String,
    reason: &'static str,
}

/// One file of a render, with its digest computed once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    pub path: FilePath,
    pub kind: FileKind,
    pub content: Content,
    /// The [digest of the content](Content::digest).
    pub digest: Digest,
    /// Whether a change must be applied to the worker: by a reload, or at run time if the file holds only ACL patterns.
    pub reload_on_change: bool,
    /// Whether the templates marked the content as secret, so that it must never be published or quoted.
    pub sensitive: bool,
    /// The texts that the templates took from Secrets, the longest first. They are masked wherever a line is displayed.
    pub secret_texts: Arc<[Arc<str>]>,
}

/// All files of a render, `haproxy.cfg` included. Consecutive renders share the unchanged parts.
pub type FileSet = OrdMap<FilePath, File>;

// === impl FilePath ===

impl FilePath {
    pub const MAX_BYTES: usize = 255;

    pub fn new(path: &str) -> Result<Self, InvalidFilePath> {
        let reject = |reason| {
            Err(InvalidFilePath {
                path: path.chars().take(300).collect(),
                reason,
            })
        };
        if path.is_empty() || path.len() > Self::MAX_BYTES {
            return reject("it must be 1 to 255 bytes long");
        }
        if !path
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-' | b'/'))
        {
            return reject("it may contain only letters, digits, `.`, `_`, `-` and `/`");
        }
        if path.split('/').any(|part| part.is_empty() || part.starts_with('.')) {
            return reject("it must be relative, and no part may be empty or start with a dot");
        }
        Ok(Self(path.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl std::borrow::Borrow<str> for FilePath {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for FilePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for FilePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for FilePath {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let path = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        Self::new(&path).map_err(serde::de::Error::custom)
    }
}

// === impl File ===

impl File {
    pub fn new(path: FilePath, kind: FileKind, content: impl Into<Bytes>) -> Self {
        let content: Bytes = content.into();
        Self::from_content(path, kind, content.into())
    }

    pub fn from_content(path: FilePath, kind: FileKind, content: Content) -> Self {
        Self {
            path,
            kind,
            digest: content.digest(),
            content,
            reload_on_change: false,
            sensitive: false,
            secret_texts: Arc::default(),
        }
    }

    /// Returns the SHA-256 of the content, which differs from `digest` for a large file.
    pub fn sha256(&self) -> Digest {
        if self.content.is_large() {
            self.content.sha256()
        } else {
            self.digest
        }
    }
}

// === impl FileKind ===

impl fmt::Display for FileKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Config => "configuration",
            Self::Map => "map",
            Self::Cert => "certificate",
            Self::Ca => "CA file",
            Self::Crl => "CRL file",
            Self::CrtList => "crt-list",
            Self::General => "file",
        })
    }
}
