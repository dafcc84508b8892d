//! The ModSecurity of ingress-nginx's ConfigMap, and the firewall that replaces it.

use haptic_translator::ModSecurityMode;

use crate::controller::NginxInstallation;

pub(crate) const KEY: &str = "haptic.rs/firewall";
pub(crate) const GLOBAL_KEY: &str = "enable-modsecurity";
/// The agent's application that replaces the global ModSecurity.
pub(crate) const DEFAULT_APPLICATION: &str = "default";

/// Returns whether the global ModSecurity may block a request, after an Ingress's own `modsecurity-snippet`.
pub(crate) fn may_block(controller: &NginxInstallation, own_snippet: Option<&str>) -> bool {
    let snippets = [controller.get("modsecurity-snippet"), own_snippet].map(Option::unwrap_or_default);
    controller.switch(GLOBAL_KEY) == Some(true)
        && ModSecurityMode::from_snippet(&snippets.join("\n")) == ModSecurityMode::MayBlock
}
