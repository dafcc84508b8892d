//! The options that have a fixed set of values.

use route_model::PathType;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Satisfy {
    Any,
    #[serde(other)]
    All,
}

/// Whether a client must present a certificate.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CertificateMode {
    Off,
    Optional,
    #[serde(other)]
    Required,
}

/// How a Secret lists its users.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum UserFormat {
    /// One entry for each user.
    Map,
    #[default]
    #[serde(other)]
    Htpasswd,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum BackendProtocol {
    Http,
    Https,
    H2c,
    H2,
    Grpc,
    Grpcs,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ProxyProtocol {
    Off,
    V1,
    V2,
    V2Ssl,
    V2SslCn,
}

/// The paths that match in any case.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum IgnoreCase {
    All(bool),
    Only(PathType),
}

impl UserFormat {
    pub(crate) fn name(self) -> &'static str {
        if self == Self::Map { "map" } else { "htpasswd" }
    }
}

impl BackendProtocol {
    pub(crate) fn has_tls(self) -> bool {
        matches!(self, Self::Https | Self::H2 | Self::Grpcs)
    }
}

impl ProxyProtocol {
    pub(crate) fn server_keyword(self) -> Option<&'static str> {
        match self {
            Self::Off => None,
            Self::V1 => Some("send_proxy"),
            Self::V2 => Some("send_proxy_v2"),
            Self::V2Ssl => Some("send_proxy_v2_ssl"),
            Self::V2SslCn => Some("send_proxy_v2_ssl_cn"),
        }
    }
}
