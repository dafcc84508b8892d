//! A user's rules that only test a request cost no further call of the engine, and see what they would see with one.

use anyhow::Result;
use fastrand::Rng;
use haptic_e2e::{CONFIG, HaproxyBuild, RunOptions, Shop, on_haproxy};
use serde_json::Value;

use super::{Request, collect_responses, common_routes, deploy, generate, open, route};

const SNIPPETS: &str = "  templateSnippets:\n";
/// Each hook denies some requests, and reports what it sees.
const TESTS: &str = r"  templateSnippets:
    frontend/40-own:
      template: |
        http-request set-var-fmt(txn.early) '%[src] %[pathq,bytes(0,200),url_enc] %[req.fhdr(x-forwarded-for)] %[req.fhdr(x-scheme)] %[var(txn.backend)]'
        http-request deny deny_status 410 if { req.fhdr(user-agent) -m sub crawler }
        http-after-response set-header X-Early %[var(txn.early)]
    routed/25-own:
      template: |
        http-request set-var-fmt(txn.late) '%[var(txn.host)] %[var(txn.route)] %[pathq,bytes(0,200),url_enc] %[req.fhdr(x-scheme)]'
        http-request return status 451 if { path_beg /blocked }
        http-after-response set-header X-Late %[var(txn.late)]
";
/// An action that edits the request, so that each call of the engine runs.
const EDIT: &str = "  templateSnippets:
    frontend/41-own:
      template: http-request del-header X-Absent
";
const OUTCOME: &str = r"  templateSnippets:
    routed/24-own:
      template: |
        http-request set-var(txn.outcome) var(txn.decision),field(1,' ')
        http-after-response set-header X-Outcome %[var(txn.outcome)]
";

/// Opens a shop whose only request rules are those of [`TESTS`].
async fn open_with_tests(objects: Vec<Value>) -> Result<Shop> {
    let shop = open(&[common_routes()?, objects].concat()).await?;
    shop.edit(
        CONFIG,
        "http-request set-header X-Shop-Network",
        "http-response set-header X-Shop-Network",
    )?;
    shop.edit(CONFIG, SNIPPETS, TESTS)?;
    Ok(shop)
}

async fn same_responses(haproxy: HaproxyBuild) -> Result<()> {
    let seed = haptic_e2e::seed()?;
    let (objects, requests) = generate::cases(&mut Rng::with_seed(seed))?;
    let shop = open_with_tests(objects).await?;
    let with_one_call = collect_responses(&shop, &haproxy, RunOptions::default(), &requests).await?;

    shop.edit(CONFIG, SNIPPETS, EDIT)?;
    let with_all_calls = collect_responses(&shop, &haproxy, RunOptions::default(), &requests).await?;

    for (request, (one, all)) in requests.iter().zip(with_one_call.iter().zip(&with_all_calls)) {
        assert_eq!(one, all, "seed {seed}: {request:?}");
    }
    Ok(())
}

on_haproxy!(same_responses:
    #[ignore = "make test-proxy"]
    one_call_responds_like_several_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    one_call_responds_like_several_on_3_4 = "3.4",
);

async fn denials_come_first(haproxy: HaproxyBuild) -> Result<()> {
    let limited = route(
        "limited",
        "/",
        "haptic.rs/",
        &[("rate-limit", "1/h"), ("limit-status", "429")],
    )?;
    let shop = open_with_tests(vec![limited]).await?;
    shop.edit(CONFIG, SNIPPETS, OUTCOME)?;
    let _haptic = deploy(&shop, &haproxy, RunOptions::default()).await?;

    let (_, response) = Request::new("prefix", "/app/x").send(&shop).await?;
    assert_eq!(response.header("x-outcome"), Some("after-redirect+"));
    assert!(response.body.contains("GET /v1/x "), "{response:?}");

    let crawler = |host| Request {
        headers: vec!["User-Agent: crawler".to_owned()],
        ..Request::new(host, "/")
    };
    for (request, status) in [
        (crawler("redirect"), 410),
        (crawler("limited"), 410),
        (Request::new("limited", "/a/..//%62locked"), 451),
        (Request::new("limited", "/"), 200),
        (Request::new("limited", "/"), 429),
    ] {
        assert_eq!(request.send(&shop).await?.1.status, status, "{request:?}");
    }
    Ok(())
}

on_haproxy!(denials_come_first:
    #[ignore = "make test-proxy"]
    own_denials_precede_replies_and_limits_on_3_2 = "3.2",
    #[ignore = "make test"]
    own_denials_precede_replies_and_limits_on_3_4 = "3.4",
);
