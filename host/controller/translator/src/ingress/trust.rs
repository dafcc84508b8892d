//! How HAProxy verifies the servers that URLs and ExternalName Services name.

use std::net::IpAddr;

use crate::translation::{Collection, Finding, Query, Reason, Translation, without_nulls};
use route_model::{Destination, text};
use serde_json::{Value, json};

use super::url::Url;
use crate::backends::shortened;

/// The set of the ports of the servers that the system's CAs verify.
const REMOTE_PORTS: Collection<(u64,), bool> = Collection::new("_remote-ports");

/// The set of the backends that a Secret's CAs verify, by backend and the Secret's namespace and name.
const REMOTE_AUTHORITIES: Collection<(String, String, String), bool> = Collection::new("_remote-authorities");

pub(crate) const SYSTEM_CA: &str = "@system-ca";

/// The certificates that the server of a URL may have.
pub(super) enum Trust {
    /// Those of the system's CAs. The pods of a Service are verified only with a BackendTLSPolicy.
    Default,
    /// Those of the CAs in the Secret `NAMESPACE/NAME`.
    Authority(String),
    Any,
}

/// Warns if the name to verify is an IP address, because HAProxy compares it only with a certificate's DNS names and
/// common name.
pub(crate) fn report_address(translation: &mut Translation, subject: &str, name: &str, opt_out: &str) {
    if name.parse::<IpAddr>().is_ok() {
        let message =
            format!("{subject} has an IP address, which HAProxy does not compare with those in a certificate");
        let hint = format!("use a DNS name of the certificate, or set haptic.rs/{opt_out}");
        translation.warn(&Finding::warning(Reason::InvalidValue, message, &hint));
    }
}

/// Names a server that the system's CAs verify, if `haptic preflight` runs the templates.
pub(crate) fn list_for_preflight(translation: &mut Translation, server: &str) {
    if translation.value(Query::setting("_is_preflight")) == true {
        translation.note(server, "VerifiedServer");
    }
}

impl Trust {
    /// Returns the destination through DNS, and declares its backend or server.
    pub(super) fn remote(&self, translation: &mut Translation, option: &str, url: Url) -> Destination {
        let mut remote = url.remote;
        if url.scheme != "https" {
            return remote;
        }

        match self {
            Self::Any => {
                return Destination {
                    backend: "haptic-remote-unverified".to_owned(),
                    ..remote
                };
            }
            Self::Default => {
                REMOTE_PORTS.insert(translation, (remote.port,));
                // The path and the query may have a credential.
                list_for_preflight(translation, &format!("https://{} ({option})", remote.host));
            }
            Self::Authority(secret) => {
                let (namespace, name) = secret.split_once('/').unwrap_or_default();
                remote.backend = shortened(format!("haptic-remote-tls:{namespace}:{name}"));
                REMOTE_AUTHORITIES.insert(translation, (&remote.backend, namespace, name));
            }
        }

        let opt_out = option.replace("-url", "-skip-tls-verify");
        report_address(
            translation,
            &format!("the {option}"),
            remote.name.as_deref().unwrap_or_default(),
            &opt_out,
        );
        remote
    }

    /// Returns the protocol of a Service's backend. `server_name` is the name that the CAs of a Secret verify.
    pub(super) fn service_protocol(&self, scheme: &str, server_name: Option<&str>) -> SharedProtocol {
        let policy = match self {
            Self::Authority(secret) if scheme == "https" => {
                without_nulls(json!({ "protocol": scheme, "ca": secret, "server_name": server_name }))
            }
            Self::Any if scheme == "https" => json!({ "protocol": scheme, "skip_verify": true }),
            _ => {
                return SharedProtocol {
                    suffix: scheme.to_owned(),
                    policy: json!({ "protocol": scheme }),
                };
            }
        };
        SharedProtocol {
            suffix: format!("{scheme}-{}", text::digest(&policy.to_string(), 32)),
            policy,
        }
    }
}

/// The protocol of a backend that all Ingresses share.
pub(super) struct SharedProtocol {
    /// The end of the backend's name, which differs for each policy.
    pub(super) suffix: String,
    pub(super) policy: Value,
}
