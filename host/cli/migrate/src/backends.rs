//! Finds the differences that come from several Ingresses sharing a Service port. All three controllers give them one
//! backend, and haptic gives each Ingress its own.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{
    difference::DifferenceCatalog,
    hosts::{IngressDifference, by_controller},
    served::ServedIngress,
    vocabulary::{HAPROXY_INGRESS, HAPROXYTECH, NGINX},
};

/// The keys without which a backend may not understand or accept a request.
const PROTOCOL_KEYS: &str = "backend-protocol secure-backends secure-crt-secret secure-sni proxy-protocol server-ssl \
    server-proto server-crt server-ca send-proxy-protocol";
const NGINX_KEYS: &str = "load-balance upstream-hash-by service-upstream";
const HAPROXYTECH_KEYS: &str = "server-ssl server-proto server-crt server-ca send-proxy-protocol load-balance \
    cookie-persistence cookie-persistence-no-dynamic timeout-server pod-maxconn forwarded-for check-http \
    backend-config-snippet";
const HAPROXY_INGRESS_KEYS: &str = "backend-protocol secure-backends secure-crt-secret secure-sni proxy-protocol \
    secure-verify-ca-secret secure-verify-hostname affinity session-cookie-name session-cookie-domain balance-algorithm \
    limit-rps limit-connections limit-whitelist maxconn-server maxqueue-server headers request-set-headers \
    request-add-headers request-del-headers response-set-headers response-add-headers response-del-headers \
    timeout-connect timeout-queue timeout-server timeout-tunnel health-check-uri service-upstream config-backend \
    config-backend-early config-backend-late";

pub(crate) fn differences<'a>(all: &'a [ServedIngress<'a>], catalog: &DifferenceCatalog) -> Vec<IngressDifference<'a>> {
    let mut by_port: BTreeMap<_, Vec<&ServedIngress<'_>>> = BTreeMap::new();
    for served in all
        .iter()
        .filter(|served| !served.is_on("standalone-backend") && !served.is_canary())
    {
        for (_, path) in served.ingress.routes() {
            let port = (&served.ingress.object.namespace, service_name(path));
            by_port.entry(port).or_default().push(served);
        }
    }
    let mut found = paths_without_canary(all, catalog);
    for ((_, service), sharing) in by_port.iter().filter(|(_, sharing)| sharing.len() > 1) {
        for group in by_controller(sharing) {
            let keys = match group[0].library {
                NGINX => NGINX_KEYS,
                HAPROXY_INGRESS => HAPROXY_INGRESS_KEYS,
                HAPROXYTECH => HAPROXYTECH_KEYS,
                _ => continue,
            };
            // An annotation of the Service applies to all of them.
            for key in keys
                .split(' ')
                .filter(|key| group[0].own(key) == group[0].annotation(key))
            {
                // ingress-nginx reads only the oldest Ingress, even if that lacks the key.
                let Some(owner) = group
                    .iter()
                    .find(|member| member.library == NGINX || member.own(key).is_some())
                else {
                    continue;
                };
                let id = if PROTOCOL_KEYS.split(' ').any(|known| known == key) {
                    "backend-protocol"
                } else {
                    "shared-backend"
                };
                for other in group.iter().filter(|other| other.get(key) != owner.get(key)) {
                    let mut routes = other.ingress.routes();
                    let route = routes.find(|(_, path)| service_name(path) == *service);
                    let target = route.map_or_else(|| other.target(), |(host, path)| other.path_target(host, path));
                    found.push((
                        *other,
                        catalog.named(id, &target, &[("other", &owner.name()), ("key", key)]),
                    ));
                }
            }
        }
    }
    found
}

/// Finds the paths to which only ingress-nginx applies a canary, because they use the same Service port as its main
/// path.
fn paths_without_canary<'a>(all: &'a [ServedIngress<'a>], catalog: &DifferenceCatalog) -> Vec<IngressDifference<'a>> {
    let path_key = |served: &ServedIngress<'_>, host: &str, path: &Value| {
        (
            served.ingress.object.namespace.to_string(),
            host.to_owned(),
            path["path"].to_string(),
        )
    };
    let mut canaries = BTreeMap::new();
    for canary in all.iter().filter(|served| served.is_canary()) {
        canaries.extend(
            canary
                .ingress
                .routes()
                .map(|(host, path)| (path_key(canary, host, path), canary)),
        );
    }
    let mut canary_by_port = BTreeMap::new();
    let mut uncovered = Vec::new();
    for served in all
        .iter()
        .filter(|served| served.library == NGINX && !served.is_canary())
    {
        for (host, path) in served.ingress.routes() {
            let port = (&served.ingress.object.namespace, service_name(path));
            match canaries.get(&path_key(served, host, path)) {
                Some(canary) if canary.has_same_controller(served) => {
                    canary_by_port.insert(port, *canary);
                }
                _ => uncovered.push((port, served, served.path_target(host, path))),
            }
        }
    }
    let mut found = Vec::new();
    for (port, served, target) in uncovered {
        if let Some(canary) = canary_by_port
            .get(&port)
            .filter(|canary| canary.has_same_controller(served))
        {
            found.push((
                served,
                catalog.named("canary-of-service", &target, &[("other", &canary.name())]),
            ));
        }
    }
    found
}

/// Returns the name and the port of a path's Service, as one text.
fn service_name(path: &Value) -> String {
    path["backend"]["service"].to_string()
}
