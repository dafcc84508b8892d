//! Measures the CPU time of a request with a plugin or authentication, in HAProxy and the request host together.
//!
//! All routes share one haptic with one HAProxy thread, and get load in turn. Ratios are taken within a round.

use std::fs;

use anyhow::{Context as _, Result};
use base64::{
    Engine as _,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD},
};
use haptic_e2e::{HaproxyBuild, Haptic, Shop, ingress, request_plugin::RequestPlugin};
use ring::hmac;
use serde_json::json;

use crate::{
    Subject,
    requests::{WRK_SCRIPT, load, quartiles},
};

const ROUNDS: usize = 20;
/// Requests per route and round.
const REQUESTS: u32 = 1_000;
const KEY: &[u8; 32] = b"a key that only this run accepts";
const ISSUER: &str = "https://issuer.test";
const PASSWORDS: &str = "ann:$2b$05$r6ljJqI5ohKyeh4.4.VIbeEleJ9wV1kk/RPWBmijDuqkiufcRpZrK";

struct Route {
    name: &'static str,
    annotations: &'static [(&'static str, &'static str)],
    target: &'static str,
}

/// The first is the baseline.
const ROUTES: [Route; 7] = [
    Route { name: "plain", annotations: &[], target: "" },
    Route { name: "empty-plugin", annotations: &[("haptic.rs/plugins", "guest")], target: "2.50×" },
    Route {
        name: "cached-jwt",
        annotations: &[
            ("haptic.rs/jwt-issuer", ISSUER),
            ("haptic.rs/jwt-audiences", "shop"),
            ("haptic.rs/jwt-algorithms", "HS256"),
            ("haptic.rs/jwt-jwks-secret", "keys"),
            ("haptic.rs/jwt-claim-headers", "X-User: sub"),
        ],
        target: "2.50×",
    },
    Route { name: "api-key", annotations: &[("haptic.rs/api-key-secret", "consumers")], target: "" },
    Route { name: "cached-password", annotations: &[("haptic.rs/basic-auth-secret", "keys")], target: "" },
    Route { name: "auth-url", annotations: &[("haptic.rs/auth-url", "http://api.shop.svc/")], target: "" },
    Route { name: "address-list", annotations: &[("haptic.rs/allow-list", "127.0.0.0/8")], target: "" },
];

pub(crate) fn measure(subject: &Subject) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let shop = runtime.block_on(open())?;
    let haproxy = HaproxyBuild { version: "3.4", path: subject.haproxy.path.clone() };
    let mut haptic = runtime.block_on(Haptic::serve(&shop, &haproxy))?;
    let script = shop.state().join("wrk.lua");
    fs::write(&script, WRK_SCRIPT)?;
    let processes = [haptic.processes()?.worker, find_request_host(haptic.pid())?];
    let (bearer, basic) = (format!("Bearer {}", token()), format!("Basic {}", BASE64_STANDARD.encode("ann:bench")));

    let mut samples = vec![Vec::new(); ROUTES.len()];
    // Round 0 warms up. The order rotates, so that no route always runs first.
    for round in 0..=ROUNDS {
        for index in (0..ROUTES.len()).map(|step| (round + step) % ROUTES.len()) {
            let name = ROUTES[index].name;
            let authorization = format!("Authorization: {}", if name == "cached-password" { &basic } else { &bearer });
            let headers = [&format!("Host: {name}.test"), &authorization, "X-API-Key: a-key-for-the-benchmark"];
            let before = [cpu_micros(processes[0])?, cpu_micros(processes[1])?];
            let served = f64::from(load(&script, shop.http(), &headers, REQUESTS).context(name)?);
            let spent = [cpu_micros(processes[0])? - before[0], cpu_micros(processes[1])? - before[1]];
            if round > 0 {
                samples[index].push(spent.map(|micros| micros / served));
            }
        }
    }
    runtime.block_on(haptic.stop());

    println!(
        "{:<24} {:>10} {:>10} {:>8} {:>11} {:>7}",
        "CPU time per request", "HAProxy", "host", "ratio", "quartiles", "target"
    );
    for (route, own) in ROUTES.iter().zip(&samples) {
        let [proxy, host] = [0, 1].map(|part| quartiles(own.iter().map(|sample| sample[part]).collect())[1]);
        let ratios = own.iter().zip(&samples[0]).map(|(own, plain)| (own[0] + own[1]) / (plain[0] + plain[1]));
        let [low, median, high] = quartiles(ratios.collect());
        let (name, range) = (route.name, format!("{low:.2}-{high:.2}"));
        println!("{name:<24} {proxy:>7.1} µs {host:>7.1} µs {median:>7.2}× {range:>11} {:>7}", route.target);
    }
    println!("{ROUNDS} rounds of {REQUESTS} requests");
    Ok(())
}

async fn open() -> Result<Shop> {
    let shop = Shop::open().await?;
    RequestPlugin::new("guest")?.install(&shop)?;
    shop.add_libraries(&["gateway"])?;
    shop.configure(&json!({ "threads": 1, "access_log": { "enabled": false } }))?;
    let secret = |name, data| {
        let metadata = json!({ "name": name, "namespace": "shop" });
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data }).to_string()
    };
    let keys = json!({ "keys": [{ "kty": "oct", "k": BASE64_URL_SAFE_NO_PAD.encode(KEY) }] });
    let mut objects = vec![
        secret("keys", json!({ "jwks.json": keys.to_string(), "auth": PASSWORDS })),
        secret("consumers", json!({ "ann": "a-key-for-the-benchmark" })),
    ];
    objects.extend(ROUTES.iter().map(|it| ingress(it.name, &format!("{}.test", it.name), "/", it.annotations, "web")));
    shop.apply("routes", &objects)?;
    Ok(shop)
}

fn token() -> String {
    let claims = json!({ "iss": ISSUER, "aud": "shop", "sub": "ann", "exp": u32::MAX });
    let signed =
        [json!({ "alg": "HS256" }), claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, KEY), signed.as_bytes());
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}

fn find_request_host(parent: i32) -> Result<i32> {
    let is_host = |pid: &i32| {
        let read = |file| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
        read("status").contains(&format!("\nPPid:\t{parent}\n")) && read("cmdline").contains("request-host")
    };
    let mut pids = fs::read_dir("/proc")?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.find(is_host).context("haptic has not started the request host")
}

/// Returns the user and system time of all threads of a process.
fn cpu_micros(pid: i32) -> Result<f64> {
    let threads = fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
    let times = threads.filter_map(|thread| fs::read_to_string(thread.path().join("schedstat")).ok());
    let nanos = times.map(|text| text.split(' ').next().unwrap_or_default().parse::<f64>());
    Ok(nanos.sum::<Result<f64, _>>()? / 1e3)
}
