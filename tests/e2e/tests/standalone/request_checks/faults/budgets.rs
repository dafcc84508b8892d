//! The host's queues, memory budgets and sandbox, without HAProxy.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::Shutdown,
};

use anyhow::Result;
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use haptic_e2e::eventually;
use serde_json::json;

use super::host::Host;

/// A timeout that no test waits for.
const NEVER_MS: u64 = 600_000;
const CONTINUE: &str = "guest=continue";

#[tokio::test]
#[ignore = "make test-proxy"]
async fn looping_tenant_starves_nobody_and_host_exits_with_its_agent() -> Result<()> {
    let mut host = Host::start(1 << 30)?;
    for id in ["a", "b", "c"] {
        assert_eq!(
            host.set(id, "noisy", NEVER_MS, &json!({ "when": "/loop", "fault": "loop" }))?,
            "Done"
        );
    }
    assert_eq!(host.set("quiet", "quiet", NEVER_MS, &json!({}))?, "Done");
    let mut spop = host.connect()?;

    // After quick calls, the loop starts on the thread that serves this connection.
    for _ in 0..50 {
        assert_eq!(spop.outcome("a", "/")?, CONTINUE);
    }
    spop.send(2, "a", "/loop", &[])?;
    assert_eq!(spop.outcome("quiet", "/")?, CONTINUE);

    // Two checks fill the tenant's queue.
    for (id, count) in [("a", 2047), ("b", 2048)] {
        (0..count).try_for_each(|_| spop.send(2, id, "/loop", &[]))?;
        assert_eq!(spop.outcome(id, "/loop")?, "guest=overloaded");
    }
    assert_eq!(spop.outcome("c", "/")?, "guest=overloaded");
    assert_eq!(spop.outcome("quiet", "/")?, CONTINUE);
    let overloaded = r#"haptic_request_checks_total{namespace="noisy",check="guest",outcome="overloaded"} 3"#;
    assert!(host.metrics()?.contains(overloaded));

    host.control.get_ref().shutdown(Shutdown::Both)?;
    let exit = eventually("the host's exit", async || host.process.try_wait().ok().flatten()).await;
    assert!(exit.success(), "{exit}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn expensive_tokens_do_not_delay_another_tenant() -> Result<()> {
    const TOKENS: usize = 50;
    let encode = |bytes: &[u8]| BASE64_URL_SAFE_NO_PAD.encode(bytes);
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?;
    let (x, y) = pair.public_key_raw()[1..].split_at(48);
    let key = json!({ "kty": "EC", "crv": "P-384", "x": encode(x), "y": encode(y) });
    let spec = json!({
        "tenant": "noisy", "owner": "Ingress/test", "kind": { "jwt": { "urls": [] } },
        "settings": { "issuer": "https://issuer.example", "audiences": ["api"], "algorithms": ["ES384"] },
        "secrets": { "jwks.json": json!({ "keys": vec![key; 8] }).to_string() },
        "timeout_ms": NEVER_MS, "on_failure": "deny",
    });
    let mut host = Host::start(1 << 30)?;
    assert_eq!(
        host.command(&json!({ "SetCheck": { "id": "jwt", "spec": spec } }), &[])?,
        "Done"
    );
    host.set("quiet", "quiet", NEVER_MS, &json!({}))?;
    let mut spop = host.connect()?;

    let token = format!(
        "Bearer {}.{}.{}",
        encode(br#"{"alg":"ES384"}"#),
        encode(b"{}"),
        encode(&[1; 96])
    );
    (0..TOKENS).try_for_each(|_| spop.send(2, "jwt", "/", &[("authorization", &token)]))?;
    spop.send(1, "quiet", "/", &[])?;
    let results = (0..=TOKENS).map(|_| spop.receive()).collect::<Result<Vec<_>>>()?;
    let logs: Vec<_> = results.iter().map(|(_, variables)| variables["log"].as_str()).collect();
    assert_eq!(
        logs.iter().filter(|log| **log == "jwt=respond").count(),
        TOKENS,
        "{logs:?}"
    );
    assert!(logs[..TOKENS].contains(&CONTINUE), "{logs:?}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn leaking_tenant_loses_only_its_own_instances() -> Result<()> {
    // Instances get 256 MiB, and those of one tenant 192 MiB.
    let mut host = Host::start(512 << 20)?;
    let ids = ["a", "b", "c", "d"];
    for id in ids {
        host.set(id, "leaky", NEVER_MS, &json!({ "leak": 30 << 20 }))?;
    }
    host.set("quiet", "quiet", NEVER_MS, &json!({ "count": true }))?;
    host.set("large", "large", NEVER_MS, &json!({ "leak": 100 << 20 }))?;
    let mut spop = host.connect()?;
    assert_eq!(spop.outcome("quiet", "/")?, CONTINUE);

    // Idle instances make room for the one that grows.
    for id in ids.repeat(3) {
        assert_eq!(spop.outcome(id, "/")?, CONTINUE);
    }
    assert_eq!(spop.outcome("large", "/")?, CONTINUE);
    assert_eq!(spop.outcome("large", "/")?, "guest=failed");

    spop.send(1, "quiet", "/", &[])?;
    assert_eq!(
        spop.receive()?.1["request_add"],
        "\x07x-calls\x012\0\0",
        "the instance was replaced"
    );

    for id in ids.into_iter().chain(["quiet", "large"]) {
        host.command(&json!({ "RemoveCheck": { "id": id } }), &[])?;
    }
    let metrics = host.metrics()?;
    assert!(
        metrics.contains("\nhaptic_request_plugin_memory_bytes 0\n") && !metrics.contains("leaky"),
        "{metrics}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn confined_host_nets_edits_and_fails_closed() -> Result<()> {
    let mut host = Host::start(1 << 30)?;
    let process = format!("/proc/{}", host.process.id());
    assert_eq!(fs::read_to_string(format!("{process}/oom_score_adj"))?, "1000\n");
    for thread in fs::read_dir(format!("{process}/task"))? {
        // The compiler's threads may be exiting.
        let Ok(status) = fs::read_to_string(thread?.path().join("status")) else {
            continue;
        };
        for line in ["Seccomp:\t2", "NoNewPrivs:\t1", "CapPrm:\t0000000000000000"] {
            assert!(status.contains(line) || status.contains("\nThreads:\t0"), "{status}");
        }
    }

    let first = json!({
        "request": [{ "add": ["x-gone", "1"] }, { "set": ["x-user", "ann"] }],
        "response": [{ "add": ["set-cookie", "a=1"] }],
    });
    host.set("first", "shop", NEVER_MS, &first)?;
    host.set(
        "second",
        "shop",
        NEVER_MS,
        &json!({ "request": [{ "remove": "x-gone" }] }),
    )?;
    host.set(
        "deny",
        "shop",
        NEVER_MS,
        &json!({ "respond": { "status": 401, "body": "no" } }),
    )?;
    host.set(
        "large",
        "shop",
        NEVER_MS,
        &json!({ "response": [{ "add": ["x-large", "x".repeat(9000)] }] }),
    )?;
    assert!(host.set("rejected", "shop", NEVER_MS, &json!({ "unknown": 1 }))?["Rejected"].is_string());
    let mut spop = host.connect()?;
    let mut run = |checks, headers| spop.send(300, checks, "/", headers).and_then(|()| spop.receive());

    let (stream, passed) = run("first,second", &[("x_user", "eve"), ("connection", "X-User, x-hop")])?;
    assert_eq!((stream, passed["result"].as_str()), (300, "continue"));
    assert_eq!(passed["request_remove"], "\x0aconnection\x06x_user\x06x-gone\0");
    assert_eq!(passed["request_add"], "\x0aconnection\x05x-hop\x06x-user\x03ann\0\0");

    let (_, denied) = run("first,deny,second", &[])?;
    let values = ["result", "status", "body", "response_add", "log"].map(|name| denied[name].as_str());
    assert_eq!(
        values,
        [
            "respond",
            "401",
            "no",
            "\x0aset-cookie\x03a=1\0\0",
            "guest=continue,guest=respond"
        ]
    );

    for (checks, log) in [
        ("rejected", "guest=failed"),
        ("absent", "unknown=missing"),
        ("", "unknown=missing"),
        ("large,large", "unknown=failed"),
    ] {
        let (_, failed) = run(checks, &[])?;
        assert_eq!([&failed["status"], &failed["log"]], ["503", log]);
    }

    // More results than the socket buffers.
    (0..50).try_for_each(|stream| spop.send(stream, "large", "/", &[]))?;
    for _ in 0..50 {
        assert_eq!(spop.receive()?.1["log"], CONTINUE);
    }

    // An invalid frame closes only its connection.
    let mut broken = host.connect()?;
    broken.0.write_all(&[0, 0, 0, 1, 3])?;
    assert_eq!(broken.0.read(&mut [0])?, 0);
    assert_eq!(spop.outcome("second", "/")?, CONTINUE);
    Ok(())
}
