//! The page of an operator's own haproxy.cfg, which has backends and no routes.

use anyhow::Result;
use haptic_e2e::{CONFIG, Scripts, service};
use serde_json::json;

use super::Fixture;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn header_counts_a_backend_without_a_working_server() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let shop = &fixture.shop;
    let template = format!(
        "{{% from 'service-servers' import service_servers %}}\n\
         defaults\n  mode http\n  timeout connect 5s\n  timeout client 30s\n  timeout server 30s\n\
         listen app\n  bind {}\n  {{{{ service_servers('shop/app', 80, 'check') }}}}\n",
        shop.http()
    );
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig", "metadata": { "name": "shop", "namespace": "haptic" },
        "spec": { "libraryRefs": [{ "name": "service-servers", "bundled": true }], "haproxyConfig": { "template": template } },
    });
    let dead = service("app", format!("{}:9004", shop.address(41)).parse()?, None);
    shop.apply("app", &[&dead])?;
    shop.write(CONFIG, &config.to_string())?;

    fixture.navigate("/?routes=failing").await?;
    fixture.shows("#identity", &["1 backend failing"]).await;
    fixture.shows("#backends", &["app", "NoHealthyServer"]).await;

    shop.apply("app", &dead.split("---").take(1).collect::<Vec<_>>())?;
    fixture.shows("#backends", &["backend app has no server"]).await;
    fixture.shows("#identity", &["1 backend failing"]).await;

    fixture.browser.resize(390, 800).await?;
    let label = "return getComputedStyle(document.querySelector('#backends .requests'), '::before').content";
    assert_eq!(fixture.browser.execute(label).await?, r#""Requests/s""#);
    Ok(())
}
