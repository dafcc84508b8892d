//! Route changes under load.

use anyhow::Result;
use fastrand::Rng;
use haptic_e2e::{Connection, Haptic, Load, Target, builds, eventually, is_long_run};
use serde_json::{Value, json};

use super::{PORT, SERVICES, address, apply, http_listener, label, open, route};

const ROUTES: usize = 4;

/// Every version of a route serves `/`, so each request must succeed whichever version it meets.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn random_route_changes_cause_no_reload_and_no_failed_request() -> Result<()> {
    let shop = open(http_listener()).await?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    let rng = &mut Rng::with_seed(haptic_e2e::seed()?);
    let write = |rng: &mut Rng, number: usize, text: &str| {
        shop.apply(
            &format!("churn-{number}"),
            &[route(&format!("churn-{number}"), random_rules(rng, text))],
        )
    };
    for number in 0..ROUTES {
        write(rng, number, "first")?;
    }
    apply(&shop, "ready", &[]).await?;
    let processes = haptic.processes()?;
    let target = |number| Target {
        host: format!("churn-{number}.test"),
        served_by: String::new(),
    };
    let load = Load::start(address(&shop, PORT), &(0..ROUTES).map(target).collect::<Vec<_>>());
    let mut connection = Connection::open(address(&shop, PORT)).await?;
    for change in 0..if is_long_run() { 500 } else { 80 } {
        let number = rng.usize(..ROUTES);
        let text = change.to_string();
        write(rng, number, &text)?;
        let request = format!("GET / HTTP/1.1\r\nHost: churn-{number}.test\r\n\r\n");
        eventually(&format!("change {change}"), async || {
            let response = connection.request(&request).await.expect("the connection stays open");
            assert_eq!(response.status, 200, "{response:?}");
            (response
                .header("x-rule")
                .expect("a route never serves without its filters")
                == text)
                .then_some(())
        })
        .await;
    }
    let report = load.finish().await;
    report.assert_clean();
    assert_eq!(report.served_by.len(), SERVICES.len());
    assert_eq!(haptic.processes()?, processes);
    Ok(())
}

fn random_rules(rng: &mut Rng, text: &str) -> Value {
    let matches = [
        json!({ "method": "GET" }),
        json!({ "headers": [{ "name": "X-Canary", "value": text }] }),
        json!({ "queryParams": [{ "name": "debug", "value": "1" }] }),
        json!({ "path": { "type": "PathPrefix", "value": format!("/v{text}") } }),
        json!({ "path": { "type": "RegularExpression", "value": "/[a-z]*" } }),
        json!({ "path": { "type": "Exact", "value": "/" }, "headers": [{ "name": "Connection", "value": "close" }] }),
    ];
    let mut rules: Vec<Value> = Vec::new();
    for _ in 0..rng.usize(..3) {
        rules.push(random_rule(rng, text));
        rules.last_mut().expect("a rule was added")["matches"] = json!([rng.choice(&matches)]);
    }
    rules.push(random_rule(rng, text));
    rules.into()
}

fn random_rule(rng: &mut Rng, text: &str) -> Value {
    let optional = [
        json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": { "add": [{ "name": "X-Change", "value": text }] } }),
        json!({ "type": "URLRewrite", "urlRewrite": { "hostname": "inner.test", "path": { "type": "ReplaceFullPath", "replaceFullPath": "/new" } } }),
        json!({ "type": "CORS", "cors": { "allowOrigins": ["https://*.example"] } }),
        json!({ "type": "RequestMirror", "requestMirror": { "backendRef": { "name": "web-2", "port": 80 }, "percent": 10 } }),
    ];
    let filters: Vec<_> = optional
        .into_iter()
        .filter(|_| rng.u8(..3) == 0)
        .chain([label(text)])
        .collect();
    // Few references, so that backends appear and disappear.
    let backend = |rng: &mut Rng| {
        let name = SERVICES[rng.usize(..SERVICES.len())].0;
        json!({ "name": name, "port": 80, "weight": rng.u32(1..100) })
    };
    let backends: Vec<_> = (0..=usize::from(rng.u8(..3) == 0)).map(|_| backend(rng)).collect();
    json!({ "filters": filters, "backendRefs": backends, "timeouts": { "request": format!("{}s", rng.u8(10..60)) } })
}
