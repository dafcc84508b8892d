//! The facts outside of its own entries that a route depends on. If one changes, the pipeline reads all routes again.

use std::collections::BTreeMap;

use route_list::Protocol;
use serde::Serialize;

use crate::{DecodedRoute, RenderLookups};

/// The map in which `_gateway-binds` has `required` or `optional` for each socket that verifies client certificates.
const CLIENT_VALIDATION: &str = "maps/haptic-client-validation.map";
const DEFAULT_CLASS_ANNOTATION: [&str; 3] = ["metadata", "annotations", "ingressclass.kubernetes.io/is-default-class"];

/// The settings and classes that apply to the routes of all objects.
#[derive(PartialEq, Serialize)]
pub struct RouteListSettings {
    pub(super) https_redirect: bool,
    /// The networks whose peers may set the client address, in a header or with the PROXY protocol.
    pub(super) trusted_peers: Vec<String>,
    pub(super) default_ingress_class: String,
    /// The sockets of Gateways whose binds require a client certificate.
    verified_sockets: Vec<String>,
    /// The class of most Gateways. A new Gateway of that class therefore changes no setting.
    usual_gateway_class: String,
    other_gateway_classes: BTreeMap<String, String>,
}

impl RouteListSettings {
    pub(super) fn read(render: &mut RenderLookups<'_>) -> Self {
        let networks = |name: &str| serde_json::from_value::<Vec<String>>(render.setting(name)).unwrap_or_default();
        let trusted_peers = [networks("trusted_proxies"), networks("proxy_protocol_sources")].concat();

        let ingress_classes = render.field_by_object("IngressClass", &DEFAULT_CLASS_ANNOTATION);
        let default_ingress_class = ingress_classes.into_iter().find(|(_, is_default)| is_default == "true");

        let mut gateways = BTreeMap::from_iter(render.field_by_object("Gateway", &["spec", "gatewayClassName"]));
        let usual_gateway_class = most_frequent(gateways.values());
        gateways.retain(|_, class| *class != usual_gateway_class);

        Self {
            https_redirect: render.setting("https_redirect") == true,
            trusted_peers,
            default_ingress_class: default_ingress_class.map_or_default(|(name, _)| name),
            verified_sockets: verified_sockets(render),
            usual_gateway_class,
            other_gateway_classes: gateways,
        }
    }

    pub(super) fn gateway_class(&self, gateway: &str) -> &str {
        self.other_gateway_classes
            .get(gateway)
            .unwrap_or(&self.usual_gateway_class)
    }

    /// Returns whether the bind of a route requires a client certificate. A port's TLSRoutes have binds of their own.
    pub(super) fn requires_client_certificate(&self, decoded: &DecodedRoute<'_>) -> bool {
        let Some(listener) = &decoded.route.listener else {
            return false;
        };
        if decoded.is_passthrough || decoded.route.protocol == Protocol::Tcp || listener.gateway.is_empty() {
            return false;
        }

        let suffix = if decoded.route.protocol == Protocol::Tls {
            "/tls"
        } else {
            ""
        };
        self.verified_sockets
            .contains(&format!("{}:{}{suffix}", listener.gateway, listener.port))
    }
}

fn verified_sockets(render: &mut RenderLookups<'_>) -> Vec<String> {
    let entries = render.with_value(CLIENT_VALIDATION, "required");
    entries
        .iter()
        .filter_map(|entry| entry.key.strip_prefix("routes:"))
        .map(str::to_owned)
        .collect()
}

fn most_frequent<'a>(names: impl Iterator<Item = &'a String>) -> String {
    let mut counts = BTreeMap::<&String, usize>::new();
    for name in names {
        *counts.entry(name).or_default() += 1;
    }
    counts
        .into_iter()
        .max_by_key(|(_, count)| *count)
        .map_or_default(|(name, _)| name.clone())
}
