//! The manifests and the output in `docs/routing/gateway-api.md`.

use std::process::Command;

use anyhow::Result;
use haptic_e2e::{CONFIG, Curl, Haptic, Shop, binary, builds};

use super::{address, expect_condition};

const GUIDE: &str = include_str!("../../../../../docs/routing/gateway-api.md");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn example_serves_the_shop() -> Result<()> {
    let shop = Shop::open().await?;
    shop.edit(
        CONFIG,
        "  plugins:\n",
        "    - {name: gateway, bundled: true}\n  plugins:\n",
    )?;
    let blocks = GUIDE.split("```").filter_map(|block| block.strip_prefix("yaml\n"));
    shop.apply(
        "guide",
        &blocks
            .filter(|block| block.starts_with("apiVersion"))
            .collect::<Vec<_>>(),
    )?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    expect_condition(&haptic, "gateways/shop/edge", "", "Programmed=True/Programmed").await;
    for (path, backend) in [("/api/cart", "api-"), ("/apis", "web-")] {
        let response = Curl::new(address(&shop, 9080), &format!("http://shop.localhost{path}"))
            .send()
            .await?;
        assert!(
            response.served_by().is_some_and(|name| name.starts_with(backend)),
            "{path}: {response:?}"
        );
    }

    let mut explain = Command::new(binary());
    explain
        .args([
            "explain",
            "--host",
            "shop.localhost",
            "--path",
            "/api/cart",
            "--standalone",
        ])
        .arg(shop.manifests());
    let output =
        String::from_utf8(explain.output()?.stdout)?.replace(shop.address(1).trim_end_matches('1'), "127.0.0.");
    // The shop has a rule of its own, and the guide's configuration has none.
    let (output, _) = output.rsplit_once("  direct    no: ").unwrap_or((&output, ""));
    let listeners = &output[output.find("listener ").unwrap_or_default()..];
    assert!(
        listeners.starts_with("listener ") && GUIDE.contains(listeners),
        "{output}"
    );
    Ok(())
}
