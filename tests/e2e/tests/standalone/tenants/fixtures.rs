//! Manifest builders and probes for the tenant tests.

use anyhow::Result;
use haptic_e2e::{
    Certificate, Haptic, Shop, eventually, get,
    tls::{self, Sni},
};
use serde_json::{Value, json};

/// Builds an Ingress of haptic's class that is newer than those of the shop.
pub(crate) fn ingress(name: &str, mut spec: Value) -> Value {
    spec["ingressClassName"] = "haptic".into();
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "spec": spec,
        "metadata": { "name": name, "namespace": "shop", "creationTimestamp": "2026-06-01T00:00:00Z" },
    })
}

/// Builds a rule from `(path, pathType, Service)`.
pub(crate) fn rule(host: &str, paths: &[(&str, &str, &str)]) -> Value {
    let path = |(path, kind, service): &(&str, &str, &str)| json!({ "path": path, "pathType": kind, "backend": { "service": { "name": service, "port": { "number": 80 } } } });
    json!({ "host": host, "http": { "paths": paths.iter().map(path).collect::<Vec<_>>() } })
}

pub(crate) fn site(host: &str) -> Value {
    rule(host, &[("/", "Prefix", "web")])
}

pub(crate) fn tls_site(name: &str, host: &str) -> Value {
    ingress(
        name,
        json!({ "rules": [site(host)], "tls": [{ "hosts": [host], "secretName": name }] }),
    )
}

pub(crate) fn annotated(mut object: Value, key: &str, value: &str) -> Value {
    object["metadata"]["annotations"][key] = value.into();
    object
}

pub(crate) fn write(shop: &Shop, file: &str, objects: &[Value]) -> Result<()> {
    let documents: Vec<_> = objects.iter().map(Value::to_string).collect();
    shop.write(&format!("common/{file}.yaml"), &documents.join("\n---\n"))
}

/// Returns the name of the Service that responds, or the HTTP status if none does.
pub(crate) async fn outcome(shop: &Shop, host: &str, path: &str) -> String {
    match get(shop.http(), host, path).await {
        Ok(response) => response
            .served_by()
            .and_then(|pod| pod.split('-').next())
            .map_or(response.status.to_string(), str::to_owned),
        Err(error) => error.to_string(),
    }
}

pub(crate) async fn wait_for_outcome(shop: &Shop, host: &str, path: &str, expected: &str) {
    let description = format!("{host}{path:.80} to return {expected}");
    eventually(&description, async || {
        (outcome(shop, host, path).await == expected).then_some(())
    })
    .await;
}

pub(crate) async fn wait_for_certificate(shop: &Shop, host: &str, certificate: &Certificate) {
    eventually(&format!("the expected certificate for {host}"), async || {
        let (_, leaf) = tls::get(shop.https(), Sni::Name(host), host).await.ok()?;
        (leaf == certificate.der).then_some(())
    })
    .await;
}

/// Makes an unrelated change and waits for it, so that everything written before it has been applied, too.
pub(crate) async fn sync(shop: &Shop, name: &str) -> Result<()> {
    let host = format!("{name}.sync.test");
    write(shop, "zz-sync", &[ingress("sync", json!({ "rules": [site(&host)] }))])?;
    wait_for_outcome(shop, &host, "/", "web").await;
    Ok(())
}

pub(crate) async fn wait_for_finding(haptic: &Haptic, text: &str) {
    eventually(&format!("`{text}` in the status"), async || {
        (haptic.status_text("objects") + &haptic.status_text("config"))
            .contains(text)
            .then_some(())
    })
    .await;
}
