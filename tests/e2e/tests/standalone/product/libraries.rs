//! Reads and renders the bundled template libraries.

use std::{collections::BTreeMap, path::Path};

use anyhow::{Context as _, Result};
use haptic_e2e::ingress;
use serde_json::{Value, json};

use crate::product::{list, read, templates::config, workspace::Workspace};

/// The class and the Service of the Ingress that [`render`] adds.
pub(crate) const OBJECTS: &str = "apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: haptic}
spec: {controller: haptic.rs/ingress}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web, namespace: shop, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
ports: [{name: http, port: 9000}]
endpoints: [{addresses: [10.0.0.1]}]
";

const LOAD_ORDER: &str = "base ssl ingress tcp routing route-policies route-access route-rules annotation-routes \
    annotations ingress-nginx haproxytech haproxy-ingress gateway-listeners gateway-routes gateway metrics \
    service-servers";

/// Returns the libraries of a checkout in load order.
pub(crate) fn libraries(checkout: &Path) -> Result<Vec<Value>> {
    libraries_in(&checkout.join("charts/libraries"))
}

/// Returns the libraries in a directory in load order.
pub(crate) fn libraries_in(directory: &Path) -> Result<Vec<Value>> {
    let parse = |path: &Path| serde_norway::from_str(&read(path)?).with_context(|| format!("parse {}", path.display()));
    let mut libraries = BTreeMap::new();
    for path in list(directory)? {
        let library: Value = parse(&path)?;
        let position = LOAD_ORDER.split(' ').position(|name| library["metadata"]["name"] == name);
        libraries.insert(position.with_context(|| format!("add {} to LOAD_ORDER", path.display()))?, library);
    }
    Ok(libraries.into_values().collect())
}

/// Returns the text of all templates in a library that make up haproxy.cfg.
pub(crate) fn template_text(library: &Value) -> String {
    let snippets = library["spec"]["templateSnippets"].as_object().into_iter().flat_map(serde_json::Map::values);
    snippets.chain([&library["spec"]["haproxyConfig"]]).filter_map(|entry| entry["template"].as_str()).collect()
}

/// Renders haproxy.cfg from all libraries of a checkout, additional snippets and one Ingress. Fails on any finding.
pub(crate) fn render(checkout: &Path, snippets: Value, annotations: &[(&str, &str)]) -> Result<String> {
    let workspace = Workspace::new()?;
    let mut references = Vec::new();
    for (index, library) in libraries(checkout)?.iter().enumerate() {
        workspace.write_manifest(&format!("library-{index}.json"), &library.to_string())?;
        references.push(json!({ "name": library["metadata"]["name"], "revision": library["spec"]["revision"] }));
    }
    let spec =
        json!({ "libraryRefs": references, "templateSnippets": snippets, "templating": { "rawText": "Allowed" } });
    workspace.write_manifest("config.json", &config(spec))?;
    workspace.write_manifest("objects.yaml", OBJECTS)?;
    workspace.write_manifest("ingress.json", &ingress("web", "shop.localhost", "/", annotations, "web"))?;
    workspace.render("haproxy.cfg")
}
