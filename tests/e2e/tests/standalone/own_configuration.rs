//! An operator's own haproxy.cfg, and ordinary lines in the hooks.

mod findings;
mod import;
mod patterns;
mod real_sizes;
mod servers;
mod sites;

use std::net::SocketAddr;

use anyhow::{Context as _, Result};
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, RunOptions, Shop};
use serde_json::{Value, json};

const PAGE: &str = include_str!("../../../../docs/haproxy/own-configuration.md");
const DEFAULTS: &str = "defaults\nmode http\ntimeout connect 5s\ntimeout client 30s\ntimeout server 30s\n";

/// Returns the first YAML block under a heading.
fn example<'a>(page: &'a str, heading: &str) -> Result<&'a str> {
    let (_, section) = page
        .split_once(&format!("## {heading}\n"))
        .context("the heading is missing")?;
    Ok(section
        .split_once("```yaml\n")
        .and_then(|(_, rest)| rest.split_once("```"))
        .context("the block is missing")?
        .0)
}

fn manifest(spec: &Value) -> String {
    let metadata = json!({ "name": "own", "namespace": "shop" });
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig", "metadata": metadata, "spec": spec })
        .to_string()
}

fn bundled(names: &[&str]) -> Value {
    names
        .iter()
        .map(|name| json!({ "name": name, "bundled": true }))
        .collect()
}

/// Replaces the shop's configuration, and waits until it is deployed. `bind :PORT` gets the shop's address.
async fn serve(shop: &Shop, haproxy: &HaproxyBuild, spec: &Value) -> Result<Haptic> {
    shop.write(
        CONFIG,
        &manifest(spec).replace("bind :", &format!("bind {}:", shop.address(1))),
    )?;
    let environment = vec![("HOSTNAME", format!("pod-{}", shop.address(1)))];
    let haptic = Haptic::start(
        shop,
        haproxy,
        RunOptions {
            debug: Some(shop.debug()),
            environment,
            ..RunOptions::default()
        },
    )?;
    haptic.wait_until_deployed(None).await;
    Ok(haptic)
}

fn port(shop: &Shop, port: u16) -> SocketAddr {
    SocketAddr::new(shop.http().ip(), port)
}

/// Writes a Service whose pods have these names and last bytes of their addresses.
fn write_service(shop: &Shop, name: &str, [port, target]: [u16; 2], pods: &[(&str, u8)]) -> Result<()> {
    let metadata = json!({ "namespace": "shop", "name": name, "labels": { "kubernetes.io/service-name": name } });
    let endpoint =
        |(pod, last): &(&str, u8)| json!({ "addresses": [shop.address(*last)], "targetRef": { "name": pod } });
    let service =
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "ports": [{ "port": port }] } });
    let slice = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
        "ports": [{ "port": target }], "endpoints": pods.iter().map(endpoint).collect::<Value>(),
    });
    shop.apply(name, &[service, slice])
}
