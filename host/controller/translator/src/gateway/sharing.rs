//! Shared Gateways, which use the addresses and ports of the Ingresses instead of their own.
//!
//! Each host name has one owner for both HTTP and HTTPS: the Ingresses, or one Gateway. A request is routed by the
//! owner's maps. It crosses from the Ingresses to a Gateway only through an entry of [`moving`], and only after all
//! spellings of its path have been checked against the maps of the Ingresses.

mod certificates;
pub(crate) mod claims;
pub(crate) mod holders;
mod ingress;
pub(crate) mod moving;
#[cfg(test)]
mod tests;

use serde_json::Value;

pub(crate) use self::certificates::publish_certificates;
use crate::{
    gateway::{claims::Gateway, objects::ListenerMode},
    translation::{
        Finding, Reason, Result, Translation,
        settings::{HTTP_PORT, HTTPS_PORT, PUBLIC_HTTPS_PORT, SHARED_GATEWAYS, TLS_PASSTHROUGH},
    },
};

const PUBLIC_HTTP_PORT: u64 = 80;

/// The settings of an installation that has shared Gateways.
#[derive(Default)]
pub(crate) struct SharingSettings {
    /// The Gateways as `NAMESPACE/NAME`.
    gateways: Vec<String>,
    http_port: u64,
    /// `None` without the library `ssl`.
    https_port: Option<u64>,
    public_https_port: u64,
    tls_passthrough: bool,
    /// The field `controller.ingressStatus` of the configuration.
    pub(crate) ingress_status: Value,
}

/// Reports the settings that do not work with shared Gateways.
pub(crate) fn report_settings(translation: &mut Translation) -> Result<()> {
    for id in SHARED_GATEWAYS.value(translation)? {
        if !Gateway::exists(translation, &id)? {
            let message = format!("shared_gateways lists {id}, which is not a Gateway of haptic's classes");
            let hint = "create the Gateway, or fix the name";
            translation.warn(&Finding::warning(Reason::UnresolvedReference, message, hint));
        }
    }

    if !translation.hook_words("frontend-gateway")?.is_empty() {
        let message = "the hook frontend-gateway does not apply to the listeners on the ports of the Ingresses";
        let hint = "move its rules to the hook routed, with the condition `{ var(txn.listener) -m found }`";
        translation.warn(&Finding::warning(Reason::TemplateWarning, message, hint));
    }
    Ok(())
}

impl SharingSettings {
    pub(super) fn read(translation: &mut Translation) -> Result<Self> {
        let gateways = SHARED_GATEWAYS.value(translation)?;
        if gateways.is_empty() {
            return Ok(Self::default());
        }

        Ok(Self {
            gateways,
            http_port: HTTP_PORT.value(translation)?,
            https_port: HTTPS_PORT.value(translation)?,
            public_https_port: PUBLIC_HTTPS_PORT.value(translation)?.unwrap_or_default(),
            tls_passthrough: TLS_PASSTHROUGH.value(translation)?,
            ingress_status: translation.installation()?.ingress_status.clone(),
        })
    }

    pub(crate) fn includes(&self, gateway: &str) -> bool {
        self.gateways.iter().any(|id| id == gateway)
    }

    /// Returns the protocol that the Ingresses have on a port of a shared Gateway. A listener can name either the
    /// public port or the one that HAProxy binds.
    pub(crate) fn port_mode(&self, gateway: &str, port: u64) -> Option<ListenerMode> {
        let ports = [
            (Some(PUBLIC_HTTP_PORT), ListenerMode::Http),
            (self.https_port.map(|_| self.public_https_port), ListenerMode::Https),
            (Some(self.http_port), ListenerMode::Http),
            (self.https_port, ListenerMode::Https),
        ];
        ports
            .into_iter()
            .find(|(number, _)| *number == Some(port) && self.includes(gateway))
            .map(|(_, mode)| mode)
    }

    /// Returns why a shared Gateway, which has no Service, cannot have another port.
    pub(crate) fn other_port_problem(&self) -> String {
        format!(
            "a shared Gateway has only the ports of the Ingresses; use HTTP on {PUBLIC_HTTP_PORT} or HTTPS on {}, or move \
             the listener to another Gateway",
            self.public_https_port
        )
    }
}
