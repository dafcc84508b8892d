//! Renders the bundled template libraries.

use std::path::Path;

use anyhow::Result;
use haptic_e2e::ingress;
use haptic_generate::libraries::libraries;
use serde_json::{Value, json};

use crate::product::{templates::config, workspace::Workspace};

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
    workspace.write_manifest(
        "ingress.json",
        &ingress("web", "shop.localhost", "/", annotations, "web"),
    )?;

    // The printed output masks the values of headers.
    let (code, output) = workspace.run(&["render", "--out", &workspace.path("out")])?;
    assert_eq!(code, Some(0), "{output}");
    Ok(std::fs::read_to_string(workspace.path("out/haproxy.cfg"))?)
}
