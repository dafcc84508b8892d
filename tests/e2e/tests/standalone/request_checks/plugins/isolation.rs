//! Slow uploads, a full state and a looping response phase harm only their own namespace.

use anyhow::{Context as _, Result};
use futures_util::future::{join_all, try_join_all};
use haptic_e2e::{builds, service, usage::memory_kib};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::{Site, ingress_with, random_bytes, select, summary, with_body};
use crate::request_checks::faults::host_pid;

const LIMIT: usize = 4 << 20;
const UPLOADS: usize = 200;
/// The uploads would need 800 MiB.
const MAX_GROWTH_KIB: u32 = 96 << 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_namespace_exhausts_only_its_own_budgets() -> Result<()> {
    let site = Site::open().await?;
    site.install(
        "guest",
        &json!({ "bodyBytes": LIMIT, "grants": { "state": true, "responses": true } }),
    )?;
    site.install("hasty", &json!({ "timeout": "200ms", "grants": { "responses": true } }))?;
    let uses_all = select(
        "guest",
        &json!({ "steps": ["body", { "set": ["a", "b", 60] }], "on_response": {} }),
    );
    let quiet = [
        ingress_with("quiet", &uses_all, &[]),
        service("app", format!("{}:9000", site.shop.address(42)).parse()?, None),
    ];
    site.shop.apply(
        "quiet",
        &quiet.map(|object| object.replace(r#""namespace":"shop""#, r#""namespace":"quiet""#)),
    )?;
    let noisy = [
        ingress_with("uploads", &uses_all, &[]),
        ingress_with("fills", &select("guest", &json!({ "steps": [{ "fill": 2000 }] })), &[]),
        ingress_with(
            "loops",
            &select("hasty", &json!({ "on_response": { "fault": "loop" } })),
            &[],
        ),
    ];
    site.shop.apply("noisy", &noisy)?;
    let haptic = site.serve(&builds(&["3.4"])[0], Vec::new()).await?;
    site.ingress("quiet", "/").until(200).await;
    let host = host_pid(&haptic).context("no request host runs")?;
    let memory = || anyhow::Ok(memory_kib(haptic.pid())? + memory_kib(host)?);
    let before = memory()?;

    let filled = site.ingress("fills", "/").send().await?;
    assert!(
        filled
            .header("x-steps")
            .is_some_and(|result| result.contains("is full")),
        "{filled:?}"
    );
    // Each upload lacks its last byte. The agent rejects those that exceed the budget, and holds the others.
    let body = random_bytes(LIMIT);
    let upload = async |_| {
        let mut stream = TcpStream::connect(site.shop.http()).await?;
        stream
            .write_all(format!("POST / HTTP/1.1\r\nHost: uploads.test\r\nContent-Length: {LIMIT}\r\n\r\n").as_bytes())
            .await?;
        let (mut input, mut output) = stream.split();
        let is_held = tokio::select! {
            written = output.write_all(&body[..LIMIT - 1]) => written.is_ok(),
            _ = input.read_u8() => false,
        };
        anyhow::Ok(is_held.then_some(stream))
    };
    let uploads = try_join_all((0..UPLOADS).map(upload)).await?;
    assert!(uploads.iter().any(Option::is_some) && site.backend.requests() == 2);

    let looping = join_all((0..30).map(|_| async {
        site.ingress("loops", "/")
            .send()
            .await
            .map(|response| response.status)
            .ok()
    }));
    let request = with_body(&site, site.ingress("quiet", "/").header("Expect:"), &body)?;
    let (looping, quiet) = tokio::join!(looping, request.send());
    assert_eq!(looping, [Some(503); 30]);
    let quiet = quiet?;
    assert_eq!(
        quiet.header("x-steps"),
        Some(&*format!("{} true|ok", summary(&body))),
        "{quiet:?}"
    );
    assert!(quiet.header("x-seen").is_some());
    let after = memory()?;
    assert!(
        after < before + MAX_GROWTH_KIB,
        "the agent and the host grew from {before} KiB to {after} KiB"
    );
    assert_eq!(host_pid(&haptic), Some(host));

    drop(uploads);
    with_body(&site, site.ingress("uploads", "/").header("Expect:"), &body)?
        .until(200)
        .await;
    Ok(())
}
