//! Checks the certificates of the controller, the agents and the webhook.

use std::collections::BTreeSet;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_agent_api::tls::Credentials;
use haptic_command::offline;
use haptic_kubernetes::{ApiError, Objects};
use haptic_util::json::{items, text};
use serde_json::Value;

use super::{Installation, flag};
use crate::doctor::Report;

/// The remaining lifetime below which a renewal is overdue, in seconds.
const RENEWAL_MARGIN: u64 = 7 * 24 * 3600;
const NEXT_STEP: &str = "renew it; if the controller or cert-manager issues it, read their logs";

pub(super) async fn check(installation: &Installation<'_>, report: &mut Report) -> Result<(), ApiError> {
    let reference = &installation.config["spec"]["credentialsSecretRef"];
    let own = reference["name"]
        .as_str()
        .map(|name| (reference["namespace"].as_str().unwrap_or(installation.namespace), name));
    let agents = installation
        .haproxies
        .iter()
        .filter_map(|pod| mounted_secret(pod, "--tls-cert"));
    let webhooks = installation
        .controllers
        .iter()
        .filter_map(|pod| mounted_secret(pod, "--webhook-tls"));
    let secrets: BTreeSet<_> = agents
        .chain(webhooks)
        .map(|name| (installation.namespace, name))
        .chain(own)
        .collect();
    for (namespace, name) in secrets {
        let subject = format!("Secret {namespace}/{name}");
        let Some(secret) = Objects::in_namespace(installation.api, "v1", "secrets", namespace)
            .get(name)
            .await?
        else {
            report.fail(
                "certificates",
                format!("{subject} does not exist"),
                "create it, or run `helm upgrade`",
            );
            continue;
        };
        let [certificate, key, ca] = ["tls.crt", "tls.key", "ca.crt"]
            .map(|field| BASE64_STANDARD.decode(text(&secret["data"][field])).unwrap_or_default());
        // The webhook's Secret need not have a CA.
        let is_webhook = installation
            .controllers
            .iter()
            .any(|pod| mounted_secret(pod, "--webhook-tls") == Some(name));
        match Credentials::from_pem(&certificate, &key, if is_webhook { &certificate } else { &ca }) {
            Err(error) => report.fail("certificates", format!("{subject} is unusable: {error}"), NEXT_STEP),
            Ok(credentials) => {
                let end = credentials.not_after();
                match end.as_secs().saturating_sub(offline::now().0) {
                    0 => report.fail("certificates", format!("{subject} expired at {end}"), NEXT_STEP),
                    1..RENEWAL_MARGIN => report.warn("certificates", format!("{subject} expires at {end}"), NEXT_STEP),
                    _ => report.ok("certificates", format!("{subject} is valid until {end}")),
                }
            }
        }
    }
    Ok(())
}

/// Returns the Secret whose volume has the path that a flag names.
fn mounted_secret<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    let path = std::path::Path::new(flag(pod, name)?);
    let mut mounts = items(&pod["spec"]["containers"])
        .iter()
        .flat_map(|container| items(&container["volumeMounts"]));
    let mount = mounts.find(|mount| path.starts_with(text(&mount["mountPath"])))?;
    items(&pod["spec"]["volumes"])
        .iter()
        .find(|volume| volume["name"] == mount["name"])?["secret"]["secretName"]
        .as_str()
}
