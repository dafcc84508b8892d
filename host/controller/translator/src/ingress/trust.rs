//! How HAProxy verifies the servers that URLs and ExternalName Services name.

use std::net::IpAddr;

use crate::translation::{Collection, Finding, Reason, Setting, Translation, without_nulls};
use route_model::{Destination, text};
use serde::Serialize;
use serde_json::{Value, json};

use super::url::Url;
use crate::backends::shortened;

/// The set of the ports of the servers that the system's CAs verify.
const REMOTE_PORTS: Collection<(u64,), bool> = Collection::new("_remote-ports");

/// The set of the further backends, by name and by how they verify: `none` without TLS, `any`, `system`, or a Secret's
/// `NAMESPACE/NAME`.
const REMOTE_BACKENDS: Collection<(String, String), bool> = Collection::new("_remote-backends");

pub(crate) const SYSTEM_CA: &str = "@system-ca";

const IS_PREFLIGHT: Setting<bool> = Setting::new(VerifiedServer::SETTING);

/// The report of a server that the system's CAs verify.
#[derive(PartialEq, Serialize)]
pub struct VerifiedServer(pub String);

impl VerifiedServer {
    /// The private setting that requests these reports.
    pub const SETTING: &str = "_is_preflight";
}

/// The certificates that the server of a URL may have.
pub(super) enum Trust {
    /// Those of the system's CAs. The pods of a Service are verified only with a BackendTLSPolicy.
    Default,
    /// Those of the CAs in the Secret `NAMESPACE/NAME`.
    Authority(String),
    Any,
}

/// Who has written a URL.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum UrlAuthor {
    Operator,
    Tenant,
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
    if IS_PREFLIGHT.value(translation).is_ok_and(|is_preflight| is_preflight) {
        translation.report(VerifiedServer(server.to_owned()));
    }
}

impl Trust {
    /// Returns the destination through DNS, and declares its backend or server.
    pub(super) fn remote(
        &self,
        translation: &mut Translation,
        option: &str,
        url: Url,
        author: UrlAuthor,
    ) -> Destination {
        let mut remote = url.remote;
        let verification = match self {
            _ if url.scheme != "https" => "none",
            Self::Any => {
                "haptic-remote-unverified".clone_into(&mut remote.backend);
                "any"
            }
            Self::Default => {
                REMOTE_PORTS.insert(translation, (remote.port,));
                // The path and the query may have a credential.
                list_for_preflight(translation, &format!("https://{} ({option})", remote.host));
                "system"
            }
            Self::Authority(secret) => {
                remote.backend = shortened(format!("haptic-remote-tls:{}", secret.replace('/', ":")));
                secret
            }
        };

        if author == UrlAuthor::Operator {
            // This name has the same length, and lets the backend connect to private addresses.
            remote.backend = remote.backend.replacen("haptic-remote", "haptic-direct", 1);
        }
        if author == UrlAuthor::Operator || verification.contains('/') {
            REMOTE_BACKENDS.insert(translation, (&remote.backend, verification));
        }
        if !["none", "any"].contains(&verification) {
            let opt_out = option.replace("-url", "-skip-tls-verify");
            report_address(
                translation,
                &format!("the {option}"),
                remote.name.as_deref().unwrap_or_default(),
                &opt_out,
            );
        }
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
