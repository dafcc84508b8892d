//! The firewall's set-up from the manual, with Coraza and the Core Rule Set.

use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Haptic, Shop, builds, ingress};
use haptic_test_support::tools;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
};

const PAGE: &str = include_str!("../../../../docs/routing/rate-limits.md");

/// The expected status, the target, and further arguments of curl.
const REQUESTS: [(u16, &str, &[&str]); 13] = [
    (200, "/", &[]),
    (200, "/search?q=red+shoes&page=2", &[]),
    (200, "/caf%C3%A9/menu.html", &["--cookie", "session=abc; theme=dark"]),
    (200, "/orders", &["--data", "item=1&note=a+gift"]),
    (200, "/orders", &["--json", r#"{"item": 1, "note": "a gift"}"#]),
    (200, "/orders", &["--form", "note=a gift"]),
    (403, "/search?q=1%27%20OR%20%271%27=%271", &[]),
    (403, "/search?q=%3Cscript%3Ealert(1)%3C/script%3E", &[]),
    (403, "/download?file=../../etc/passwd", &[]),
    (403, "/", &["--user-agent", "sqlmap/1.9"]),
    (403, "/", &["--cookie", "id=1 UNION SELECT password FROM users"]),
    (403, "/orders", &["--data", "note=<script>alert(1)</script>"]),
    (
        403,
        "/orders",
        &["--json", r#"{"note": "1 UNION SELECT password FROM users"}"#],
    ),
];

/// Starts the agent with the manual's directives, once they block.
async fn start_agent(address: &str) -> Result<Child> {
    let block = PAGE.split("```yaml").find(|block| block.contains("@owasp_crs"));
    let manifest = block.and_then(|block| block.split("```").next());
    let config: Value = serde_norway::from_str(manifest.context("the page has no rules")?)?;
    let directives = config["applications"][0]["directives"]
        .as_str()
        .context("no directives")?;

    let mut agent = Command::new(tools::program("haptic-firewall", "firewall-tool"))
        .args([
            "--listen",
            address,
            "--directives",
            &directives.replace("DetectionOnly", "On"),
        ])
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let output = BufReader::new(agent.stdout.as_mut().context("no standard output")?);
    ensure!(output.lines().next_line().await?.as_deref() == Some("listening"));
    Ok(agent)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn the_core_rule_set_blocks_attacks_and_admits_ordinary_requests() -> Result<()> {
    let shop = Shop::open().await?;
    let address = format!("{}:9300", shop.address(70));
    let _agent = start_agent(&address).await?;
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "firewall_agents": { "coraza": { "address": address, "applications": ["shop"] } } }))?;
    let guarded = ingress("guarded", "guarded.test", "/", &[("haptic.rs/firewall", "shop")], "web");
    shop.apply("guarded", &[guarded])?;
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;

    let mut failures = Vec::new();
    for (expected, target, arguments) in REQUESTS {
        let plain = shop.curl("guarded.test", target);
        let secure = shop.curl_tls("guarded.test", target).arguments(&["--http2"]);
        for (protocol, request) in [("HTTP/1.1", plain), ("HTTP/2", secure)] {
            let status = request.arguments(arguments).send().await?.status;
            if status != expected {
                failures.push(format!("{protocol} {target} {arguments:?}: {status}"));
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
    Ok(())
}
