//! The TLS versions that options allow.

use std::fmt;

use serde::Deserialize;

use super::{LineOption, Options};

/// A TLS version. It displays and deserializes as HAProxy names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub enum TlsVersion {
    /// `SSLv3`
    #[serde(rename = "SSLv3")]
    Ssl3,
    /// `TLSv1.0`
    #[serde(rename = "TLSv1.0")]
    Tls10,
    /// `TLSv1.1`
    #[serde(rename = "TLSv1.1")]
    Tls11,
    /// `TLSv1.2`
    #[serde(rename = "TLSv1.2")]
    Tls12,
    /// `TLSv1.3`
    #[serde(rename = "TLSv1.3")]
    Tls13,
}

/// The range of versions that options set explicitly. An option such as `force-tlsv12` sets both ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TlsBounds {
    /// From `ssl-min-ver`.
    pub minimum: Option<TlsBound>,
    /// From `ssl-max-ver`.
    pub maximum: Option<TlsBound>,
}

/// One end of a range of versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TlsBound {
    /// `None` if the word is no version, such as a variable.
    pub version: Option<TlsVersion>,
    /// The line that sets it.
    pub line: u32,
    /// The column of the word that names the version.
    pub column: u32,
}

// === impl Options ===

impl Options {
    /// Returns the versions that `ssl-min-ver`, `ssl-max-ver` and `force-…` set.
    pub fn tls_bounds(&self) -> TlsBounds {
        let mut bounds = TlsBounds::default();
        for option in self.iter() {
            match option.name.as_str() {
                "ssl-min-ver" => bounds.minimum = Some(TlsBound::new(option, TlsVersion::from_name(&option.value))),
                "ssl-max-ver" => bounds.maximum = Some(TlsBound::new(option, TlsVersion::from_name(&option.value))),
                name => {
                    if let Some(version) = name.strip_prefix("force-").and_then(TlsVersion::from_suffix) {
                        bounds.minimum = Some(TlsBound::new(option, Some(version)));
                        bounds.maximum = bounds.minimum;
                    }
                }
            }
        }
        bounds
    }

    /// Returns the oldest version that the options allow, or `None` if it is unknown.
    pub(super) fn oldest_tls_version(&self, default: TlsVersion) -> Option<TlsVersion> {
        let bounds = self.tls_bounds();
        if let Some(minimum) = bounds.minimum {
            return minimum.version;
        }
        // A maximum below the default lowers the minimum. With any bound, HAProxy ignores options such as `no-tlsv12`.
        if let Some(maximum) = bounds.maximum {
            return Some(default.min(maximum.version?));
        }

        let is_excluded = |version: TlsVersion| {
            self.iter()
                .any(|option| option.name.strip_prefix("no-") == Some(version.suffix()))
        };
        let mut versions = TlsVersion::ALL.iter().copied();
        versions.find(|version| *version >= default && !is_excluded(*version))
    }
}

// === impl TlsBound ===

impl TlsBound {
    fn new(option: &LineOption, version: Option<TlsVersion>) -> Self {
        Self {
            version,
            line: option.line,
            column: option.column,
        }
    }
}

// === impl TlsVersion ===

impl TlsVersion {
    /// All versions, the oldest first.
    pub const ALL: &[Self] = &[Self::Ssl3, Self::Tls10, Self::Tls11, Self::Tls12, Self::Tls13];

    /// Returns the name in HAProxy's configuration, such as `TLSv1.2`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ssl3 => "SSLv3",
            Self::Tls10 => "TLSv1.0",
            Self::Tls11 => "TLSv1.1",
            Self::Tls12 => "TLSv1.2",
            Self::Tls13 => "TLSv1.3",
        }
    }

    /// Returns the end of its options `force-…` and `no-…`.
    fn suffix(self) -> &'static str {
        match self {
            Self::Ssl3 => "sslv3",
            Self::Tls10 => "tlsv10",
            Self::Tls11 => "tlsv11",
            Self::Tls12 => "tlsv12",
            Self::Tls13 => "tlsv13",
        }
    }

    fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|version| version.name() == name)
    }

    fn from_suffix(suffix: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|version| version.suffix() == suffix)
    }
}

impl fmt::Display for TlsVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
