//! No length and no form of a request target takes a request from a protected route to its host's default backend.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, ingress, on_haproxy};
use serde_json::{Value, json};

use super::super::client::{Request, status};

/// A configuration with its own limits or its own rules for routing.
struct Setup {
    raw_urls: bool,
    /// The name and the text of an operator's snippet.
    snippet: Option<(&'static str, &'static str)>,
    buffer_bytes: usize,
}

const HOST: &str = "guarded.test";
const MAX_HEADER_BYTES: usize = 32_768;
/// The reserve in a buffer for the edits of a route.
const RESERVE_BYTES: usize = 16_384;
const ENGINE: Setup = Setup {
    raw_urls: false,
    snippet: None,
    buffer_bytes: MAX_HEADER_BYTES + 6144 + RESERVE_BYTES,
};
const SETUPS: [Setup; 4] = [
    ENGINE,
    Setup {
        raw_urls: true,
        ..ENGINE
    },
    Setup {
        snippet: Some(("routing-path/90-own", "http-request set-var(txn.own) int(1)")),
        ..ENGINE
    },
    Setup {
        snippet: Some(("global/50-own", "tune.bufsize 20480")),
        buffer_bytes: 20_480,
        ..ENGINE
    },
];

on_haproxy!(targets_stay_guarded:
    #[ignore = "make test-proxy"] no_length_or_form_of_a_target_passes_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] no_length_or_form_of_a_target_passes_on_3_4 = "3.4",
);

async fn targets_stay_guarded(haproxy: HaproxyBuild) -> Result<()> {
    for setup in SETUPS {
        let shop = setup.open_shop().await?;
        let _haptic = Haptic::serve(&shop, &haproxy).await?;
        ensure!(
            status(&Request::get(HOST, "/other").send(shop.http()).await?) == 200,
            "nothing is served"
        );

        for request in forms().into_iter().chain(long_requests(setup.buffer_bytes)) {
            expect_rejection(shop.http(), &request).await?;
        }

        let escaped_too_long = Request::get(HOST, &format!("/admin/{}", "ä".repeat(setup.buffer_bytes / 6 + 1)));
        assert_eq!(
            status(&escaped_too_long.send_http2(shop.http()).await?),
            414,
            "{:?}",
            setup.snippet
        );
    }
    Ok(())
}

/// Returns the forms of RFC 9112, section 3.2, in which a backend may find a protected path.
fn forms() -> Vec<Request> {
    let targets = [
        "/admin".to_owned(),
        "*".to_owned(),
        format!("http://{HOST}/admin"),
        format!("HTTPS://{HOST}:443//admin?a"),
        format!("http://{HOST}"),
        format!("http://{HOST}?a"),
        format!("http://{HOST}?/other"),
        format!(r"http://a\admin\@{HOST}/other"),
    ];
    let authority = format!("{HOST}:80");
    let tunnel = Request {
        method: "CONNECT",
        ..Request::get(&authority, &authority)
    };
    targets
        .iter()
        .map(|target| Request::get(HOST, target))
        .chain([tunnel])
        .collect()
}

/// Returns requests whose size is near a limit, as they are sent or with their escapes.
fn long_requests(buffer_bytes: usize) -> Vec<Request> {
    let limits = [
        4096,
        MAX_HEADER_BYTES + 4096,
        buffer_bytes - RESERVE_BYTES,
        buffer_bytes / 2,
        buffer_bytes,
    ];
    let mut requests = Vec::new();
    for bytes in limits.into_iter().flat_map(|limit| (limit - 96..limit + 24).step_by(6)) {
        let letters = "a".repeat(bytes);
        let targets = [
            format!("/admin/{letters}"),
            format!("//admin?{letters}"),
            format!("/{letters}/../admin"),
            format!("/admin/{}", "ä".repeat(bytes / 6)),
        ];
        requests.extend(targets.iter().map(|target| Request::get(HOST, target)));
        requests.push(Request::get(HOST, "/admin").with("X-Forwarded-For", &letters));
        requests.push(Request::get(&format!("{HOST}:{}", "0".repeat(bytes)), "/admin"));
    }
    requests
}

/// HAProxy may also reset the connection or the stream.
async fn expect_rejection(address: SocketAddr, request: &Request) -> Result<()> {
    let responses = [request.send(address).await, request.send_http2(address).await];
    for response in responses.into_iter().flatten() {
        let Request { method, target, .. } = request;
        let is_rejected = status(&response) >= 400 && response.header("x-served-by").is_none();
        ensure!(
            is_rejected,
            "{method} {target:.60} with {} bytes got {}",
            target.len(),
            response.start_line
        );
    }
    Ok(())
}

impl Setup {
    /// Opens a shop in which exactly `/` and everything below `/admin` are protected.
    async fn open_shop(&self) -> Result<Shop> {
        let shop = Shop::open().await?;
        shop.configure(&json!({ "raw_urls": self.raw_urls, "access_log": { "enabled": false } }))?;
        if let Some((name, template)) = self.snippet {
            let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
            config["spec"]["templateSnippets"][name]["template"] = template.into();
            shop.write(CONFIG, &serde_norway::to_string(&config)?)?;
        }

        let listed = [("haptic.rs/allow-list", "192.0.2.0/24")];
        let admin: Value = serde_json::from_str(&ingress("admin", HOST, "/admin", &listed, "web"))?;
        let mut root: Value = serde_json::from_str(&ingress("root", HOST, "/", &listed, "web"))?;
        root["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = "Exact".into();
        let mut open: Value = serde_json::from_str(&ingress("open", HOST, "/other", &[], "web"))?;
        open["spec"]["defaultBackend"] = open["spec"]["rules"][0]["http"]["paths"][0]["backend"].clone();
        shop.apply("guarded", &[admin, root, open])?;
        Ok(shop)
    }
}
