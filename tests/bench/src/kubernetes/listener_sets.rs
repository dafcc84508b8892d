//! The objects of the scenario `listenersets`, which has the size of gateway-api-bench's largest case.
//!
//! Each ListenerSet has one HTTPS listener with a wildcard certificate, and 16 HTTPRoutes.

use std::{fs, path::Path};

use anyhow::{Context as _, Result};
use haptic_e2e::{Certificate, cluster::stack::route};
use serde_json::{Value, json};

use super::{
    options::listener_set_routes,
    workload::{self, GATEWAY, LOAD_ROUTES, gateway},
};
use crate::arguments::Arguments;

pub(crate) const MANIFESTS_USAGE: &str = "usage: haptic-bench listenerset-manifests DIRECTORY [--listener-sets=N]";
pub(super) const ROUTES_PER_SET: usize = 16;
pub(super) const PORT: u16 = 9443;

/// The namespace of the Gateway in the written manifests.
const GATEWAY_NAMESPACE: &str = "shop";
/// The objects that the chart creates in a cluster.
const INSTALLATION: &str = "\
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: bench}
spec:
  libraryRefs:
  - {name: ssl, bundled: true}
  - {name: annotations, bundled: true}
  - {name: gateway, bundled: true}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: haptic}
spec: {controllerName: haptic.rs/gateway}
";

/// The ListenerSet with this number.
#[derive(Clone, Copy)]
pub(super) struct ListenerSet(pub(super) usize);

/// Writes the objects of the scenario for `haptic render`, with one file for each ListenerSet.
pub(crate) fn write_manifests(directory: &Path, arguments: &[&str]) -> Result<()> {
    let mut arguments = Arguments::new(arguments);
    let routes = listener_set_routes(&mut arguments)?;
    arguments.finish(MANIFESTS_USAGE)?;

    fs::create_dir_all(directory).with_context(|| format!("creating {}", directory.display()))?;
    let write = |name: &str, text: String| {
        let path = directory.join(format!("{name}.yaml"));
        fs::write(&path, text).with_context(|| format!("writing {}", path.display()))
    };

    write(
        "installation",
        format!("{INSTALLATION}---\n{}\n", gateway(GATEWAY_NAMESPACE)),
    )?;
    for set in (0..routes / ROUTES_PER_SET).map(ListenerSet) {
        write(&set.name(), set.manifests()?)?;
    }
    Ok(())
}

/// Returns whether a route is also attached to the Gateway's HTTP listener, where the load and endpoint changes poll it.
pub(super) fn serves_http(number: usize) -> bool {
    number.is_multiple_of(ROUTES_PER_SET) || LOAD_ROUTES.contains(&number)
}

pub(super) fn host(number: usize) -> String {
    format!(
        "{}.{}",
        workload::name(number),
        ListenerSet::from_route(number).domain()
    )
}

pub(super) fn http_route(number: usize, gateway_namespace: &str) -> Value {
    let set = ListenerSet::from_route(number);
    let mut parents = vec![json!({ "kind": "ListenerSet", "name": set.name(), "namespace": set.namespace() })];
    if serves_http(number) {
        parents.push(json!({ "name": GATEWAY, "namespace": gateway_namespace }));
    }
    workload::http_route(number, &host(number), &parents)
}

// === impl ListenerSet ===

impl ListenerSet {
    pub(super) fn from_route(number: usize) -> Self {
        Self(number / ROUTES_PER_SET)
    }

    /// Returns the name of the ListenerSet and of its Secret.
    pub(super) fn name(self) -> String {
        format!("set-{}", self.0)
    }

    pub(super) fn namespace(self) -> String {
        workload::namespace(self.0)
    }

    pub(super) fn hostname(self) -> String {
        format!("*.{}", self.domain())
    }

    pub(super) fn object(self, gateway_namespace: &str) -> Value {
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "ListenerSet",
            "metadata": { "name": self.name(), "namespace": self.namespace() },
            "spec": {
                "parentRef": { "name": GATEWAY, "namespace": gateway_namespace },
                "listeners": [{
                    "name": "https", "protocol": "HTTPS", "port": PORT, "hostname": self.hostname(),
                    "tls": { "certificateRefs": [{ "name": self.name() }] },
                    "allowedRoutes": { "namespaces": { "from": "All" } },
                }],
            },
        })
    }

    fn domain(self) -> String {
        format!("{}.localhost", self.name())
    }

    /// Returns the ListenerSet, its Secret, and its routes with their Services and three endpoints each.
    fn manifests(self) -> Result<String> {
        let secret = Certificate::issue(&self.hostname())?.manifest(&self.name());
        let mut documents = vec![
            secret.replace("namespace: shop", &format!("namespace: {}", self.namespace())),
            self.object(GATEWAY_NAMESPACE).to_string(),
        ];

        let first = self.0 * ROUTES_PER_SET;
        for number in first..first + ROUTES_PER_SET {
            let [service, mut slice, _] = route(&workload::name(number), "", &workload::namespace(number), "", "");
            slice["endpoints"] = (1..=3)
                .map(|pod| workload::endpoint(number, &format!("web-{pod}"), &format!("10.0.0.{pod}")))
                .collect();
            documents.extend([service, slice, http_route(number, GATEWAY_NAMESPACE)].map(|object| object.to_string()));
        }
        Ok(documents.join("\n---\n"))
    }
}
