//! The trace of a request, as an operator reaches it during an outage.

use anyhow::{Result, ensure};
use haptic_e2e::{CONFIG, Scripts, Shop, eventually, ingress};
use serde_json::json;

use super::Fixture;

const SHOP: &str = "/?host=shop.localhost&path=/";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn a_click_on_a_regex_route_shows_its_servers() -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations", "gateway"])?;
    shop.add_gateway(9200)?;
    let pattern = "/items/(?:old|new)/[0-9]+";
    let of_ingress = ingress(
        "items",
        "ingress.test",
        pattern,
        &[("haptic.rs/use-regex", "true")],
        "web",
    );
    let rule = json!({
        "matches": [{ "path": { "type": "RegularExpression", "value": pattern } }],
        "backendRefs": [{ "name": "web", "port": 80 }],
    });
    let of_gateway = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": { "name": "items", "namespace": "shop" },
        "spec": { "parentRefs": [{ "name": "edge" }], "hostnames": ["gateway.test"], "rules": [rule] },
    });
    shop.apply(
        "items",
        &[
            of_ingress.replace("Prefix", "ImplementationSpecific"),
            of_gateway.to_string(),
        ],
    )?;
    let fixture = Fixture::with_shop(shop, Scripts::Off).await?;

    for host in ["ingress.test", "gateway.test"] {
        fixture.navigate(&format!("/?routes={host}")).await?;
        fixture.browser.click("#routes a[href*='items']").await?;
        let trace = eventually("the trace", async || fixture.browser.text("#answer").await.ok()).await;
        ensure!(trace.contains("Servers of shop_") && trace.contains("web-1"), "{trace}");
        ensure!(!trace.contains("responds with 404"), "{trace}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn the_trace_names_own_rules_and_a_deleted_class() -> Result<()> {
    let shop = Shop::open().await?;
    let snippet =
        "  templateSnippets:\n    frontend/40-deny:\n      template: http-request deny if { path /private }\n";
    shop.edit(CONFIG, "  templateSnippets:\n", snippet)?;
    let fixture = Fixture::with_shop(shop, Scripts::Off).await?;
    fixture.eventually(SHOP, "#own-rules", "frontend/40-deny, line 1").await;
    fixture.eventually(SHOP, "#answer", "forwards").await;

    let manifest = fixture.shop.read("common/ingresses.yaml")?;
    let (_class, ingresses) = manifest.split_once("---\n").unwrap();
    fixture.shop.write("common/ingresses.yaml", ingresses)?;
    let trace = fixture.eventually(SHOP, "#answer", "IngressClass").await;
    ensure!(
        trace.contains("Ingress shop/web") && trace.contains("responds with 404"),
        "{trace}"
    );
    ensure!(!trace.contains("forwards"), "{trace}");
    Ok(())
}
