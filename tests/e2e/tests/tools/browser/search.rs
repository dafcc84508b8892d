//! Submits the search forms and compares their results with HAProxy's behaviour.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Scripts, binary, builds, get, ingress};
use serde_json::Value;

use super::Fixture;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn finds_a_line_by_number_and_by_text() -> Result<()> {
    let fixture = Fixture::open(Scripts::Off).await?;
    let config = fixture.haptic.config()?;
    let number = config
        .lines()
        .position(|line| line.contains("server web-1"))
        .context("no server line found")?
        + 1;
    let found = fixture.search(&[("line", &number.to_string())]).await?;
    for expected in [
        &format!("haproxy.cfg:{number}"),
        "server web-1",
        "Ingress shop/web",
        "ingresses.yaml:",
        "HAProxyTemplateLibrary default/ingress, snippet ingress",
        "ingress.yaml:",
    ] {
        ensure!(found.contains(expected), "{expected}:\n{found}");
    }
    ensure!(
        fixture.browser.url().await?.contains(&format!("line={number}")),
        "the result must have its own URL"
    );

    let found = fixture.search(&[("line", "API.shop.localhost")]).await?;
    ensure!(
        found.contains("maps/path-prefix.map:") && found.contains("Ingress shop/api"),
        "{found}"
    );

    ensure!(
        fixture
            .search(&[("line", "no line has this")])
            .await?
            .contains("No matching lines"),
        "the search must find nothing"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn page_and_explain_predict_the_route_of_a_request() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let manifest = format!(
        "{}---\n{}---\n{}",
        ingress("cart", "shop.localhost", "/cart", &[], "api"),
        ingress("wild", "*.shop.localhost", "/wild", &[], "web"),
        ingress("deep", "shop.localhost", "/cart/deep/", &[], "web"),
    );
    fixture.shop.write("common/more.yaml", &manifest)?;
    fixture
        .eventually("/?host=deep.shop.localhost&path=/wild/x", "#answer", "shop_wild_web_80")
        .await;

    let cases = [
        ("shop.localhost", "/"),
        ("shop.localhost", "/cart"),
        ("shop.localhost", "/cart/1"),
        ("shop.localhost", "/cartoon"),
        ("shop.localhost", "/cart/deep"),
        ("shop.localhost", "/cart/deep/er?x=1"),
        ("SHOP.localhost.", "/cart/"),
        ("api.shop.localhost", "/wild"),
        ("other.shop.localhost", "/wild/x"),
        ("other.shop.localhost", "/"),
        ("nobody.localhost", "/"),
    ];
    for (host, path) in cases {
        let result = fixture.search(&[("host", host), ("path", path)]).await?;
        let offline = explain(&fixture, &["--host", host, "--path", path])?;
        // Round-robin balancing sends a request to each server.
        for _ in 0..4 {
            let response = get(fixture.shop.http(), host, path).await?;
            match response.served_by() {
                Some(server) => {
                    ensure!(
                        result.contains(&format!("{server} ")),
                        "{server} served {host}{path}:\n{result}"
                    );
                    ensure!(offline.contains(server), "{server} served {host}{path}: {offline}");
                }
                None => {
                    ensure!(
                        response.status == 404 && result.contains("no route"),
                        "{host}{path}: {response:?}\n{result}"
                    );
                    ensure!(offline.contains("no route"), "{offline}");
                }
            }
        }
    }
    Ok(())
}

/// Runs `haptic explain` on the same manifests and returns its JSON output.
fn explain(fixture: &Fixture, query: &[&str]) -> Result<String> {
    let mut command = Command::new(binary());
    command
        .arg("explain")
        .args(query)
        .args(["--output", "json"])
        .arg("--haproxy")
        .arg(&builds(&["3.4"])[0].path);
    for directory in ["common", "standalone"] {
        command
            .arg("--standalone")
            .arg(fixture.shop.manifests().join(directory));
    }
    let output = command.output().context("run haptic explain")?;
    let result: Value = serde_json::from_slice(&output.stdout)
        .with_context(|| format!("haptic explain: {}", String::from_utf8_lossy(&output.stderr)))?;
    let found = output.status.success();
    ensure!(
        found == result["entry"].is_object(),
        "the exit code must show whether a route exists: {result}"
    );
    Ok(result.to_string())
}
