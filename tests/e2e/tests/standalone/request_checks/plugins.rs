//! What plugins of `haptic:plugin@1.2.0` can do through HAProxy, and the first-party plugins that use it.

mod backend;
mod bodies;
mod data_sources;
mod effects;
mod first_party;
mod isolation;
mod responses;
mod trials;

use std::net::SocketAddr;

use anyhow::Result;
use haptic_e2e::{Curl, HaproxyBuild, Haptic, RunOptions, Shop, ingress, request_plugin::RequestPlugin, service};
use serde_json::{Value, json};

use self::backend::Backend;
use super::policies::{policy, route};

const GATEWAY_PORT: u16 = 9200;

/// The shop with a Gateway, and with the Service `app`, which reads bodies.
struct Site {
    shop: Shop,
    backend: Backend,
}

impl Site {
    async fn open() -> Result<Self> {
        let shop = Shop::open().await?;
        shop.add_libraries(&["annotations", "gateway"])?;
        shop.add_gateway(GATEWAY_PORT)?;
        let address: SocketAddr = format!("{}:9000", shop.address(42)).parse()?;
        shop.apply("app", &[service("app", address, None)])?;
        Ok(Self {
            backend: Backend::start(address).await?,
            shop,
        })
    }

    /// Installs the test guest with these fields of `spec.request`.
    fn install(&self, name: &str, request: &Value) -> Result<()> {
        RequestPlugin::new(name)?.request(request).install(&self.shop)
    }

    async fn serve(&self, haproxy: &HaproxyBuild, environment: Vec<(&'static str, String)>) -> Result<Haptic> {
        let arguments = vec![format!("--metrics-listen={}", self.metrics())];
        let mut haptic = Haptic::start(
            &self.shop,
            haproxy,
            RunOptions {
                arguments,
                environment,
                ..RunOptions::default()
            },
        )?;
        haptic.wait_until_served(&self.shop).await;
        Ok(haptic)
    }

    fn metrics(&self) -> SocketAddr {
        SocketAddr::new(self.shop.http().ip(), 9090)
    }

    fn ingress(&self, name: &str, path: &str) -> Curl {
        self.shop.curl(&format!("{name}.test"), path)
    }

    fn gateway(&self, name: &str, path: &str) -> Curl {
        Curl::new(
            (self.shop.http().ip(), GATEWAY_PORT).into(),
            &format!("http://{name}.test{path}"),
        )
    }

    /// Returns a request for the Ingress and for the HTTPRoute of [`both_routes`], each with HTTP/1.1 and HTTP/2.
    fn every_way(&self, name: &str, path: &str) -> [Curl; 4] {
        [
            self.ingress(name, path),
            self.shop
                .curl_tls(&format!("{name}.test"), path)
                .arguments(&["--http2"]),
            self.gateway(name, path),
            self.gateway(name, path).arguments(&["--http2-prior-knowledge"]),
        ]
    }
}

fn select(plugin: &str, settings: &Value) -> Value {
    json!([{ "name": plugin, "settings": settings }])
}

/// Returns an Ingress for `NAME.test` with these plugins and annotations.
fn ingress_with(name: &str, plugins: &Value, annotations: &[(&str, &str)]) -> String {
    let plugins = plugins.to_string();
    ingress(
        name,
        &format!("{name}.test"),
        "/",
        &[&[("haptic.rs/plugins", &*plugins)], annotations].concat(),
        "app",
    )
}

/// Returns an HTTPRoute for `NAME.test`, with a policy that has these fields.
fn route_with(name: &str, fields: &Value) -> String {
    let route = route(name, "/").replace(r#"{"name":"web""#, r#"{"name":"app""#);
    format!(
        "{route}\n---\n{}",
        policy(name, &[&format!("HTTPRoute/{name}")], fields)
    )
}

fn both_routes(name: &str, plugins: &Value) -> String {
    format!(
        "{}\n---\n{}",
        ingress_with(name, plugins, &[]),
        route_with(name, &json!({ "plugins": plugins }))
    )
}

/// Returns the length and the checksum that the guest and the backend report.
fn summary(body: &[u8]) -> String {
    format!(
        "{} {}",
        body.len(),
        body.iter()
            .fold(0_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add((*byte).into()))
    )
}

/// Adds a body to a request, from a file in the shop's directory.
fn with_body(site: &Site, request: Curl, body: &[u8]) -> Result<Curl> {
    let path = site
        .shop
        .manifests()
        .with_file_name(format!("body-{}", summary(body).replace(' ', "-")));
    std::fs::write(&path, body)?;
    Ok(request.arguments(&["--data-binary", &format!("@{}", path.display())]))
}

fn random_bytes(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    fastrand::Rng::with_seed(length as u64).fill(&mut bytes);
    bytes
}
