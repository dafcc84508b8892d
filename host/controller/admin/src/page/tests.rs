#![allow(clippy::unwrap_used, reason = "tests")]

use std::{net::SocketAddr, sync::Arc};

use haptic_model::{Finding, FindingCode, ObjectRef};
use haptic_pipeline::{clock::WallClock, compiled::ActiveConfig, testing::compile};
use haptic_stages::{
    bus::EventBus,
    events::{Correlation, Event},
    telemetry::commentator::History,
    testing::{test_render, trigger},
};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    sync::watch,
};
use tokio_util::sync::CancellationToken;

use crate::{
    DebugServer, DebugState, Health, SharedRegistry,
    overview::{IterationInfo, ProcessInfo},
};

/// A debug server with one render that carries a finding.
struct Fixture {
    address: SocketAddr,
    shutdown: CancellationToken,
}

const HOSTILE: &str = "<script>alert(1)</script><img src=x onerror=alert(2)>\"'&";

impl Fixture {
    async fn new(text: &str, finding: Finding) -> Self {
        let debug_state = DebugState::default();
        let overview = debug_state.overview();
        let clock = WallClock::fixed(60);
        let bus = EventBus::new();
        overview.init(ProcessInfo {
            identity: "standalone".into(),
            clock: clock.clone(),
            manifests: watch::Sender::default().subscribe(),
            plugins: watch::Sender::default().subscribe(),
            config_state: None,
        });
        let compiled = ActiveConfig::new(Arc::new(compile("global\n")));
        overview.set_active(IterationInfo {
            number: 1,
            compiled,
            cluster: None,
        });
        let observer = overview.observe(&bus, clock);
        let mut render = test_render(1, text, trigger());
        render.output.findings.push(finding);
        bus.start();
        bus.publish(Event::TemplateRendered {
            correlation: Correlation(1),
            render: Arc::new(render),
        });
        bus.close();
        observer.run().await;
        Self::serve(debug_state).await
    }

    async fn serve(debug_state: DebugState) -> Self {
        let local = "127.0.0.1:0".parse().unwrap();
        let health = Health::default();
        let history = History::default();
        let server = DebugServer::bind(local, health, history, debug_state, SharedRegistry::default())
            .await
            .unwrap();
        let address = server.address();
        let shutdown = CancellationToken::new();
        tokio::spawn(server.run(shutdown.clone()));
        Self { address, shutdown }
    }

    /// Sends a request and returns the response's status, headers and body.
    async fn send(&self, request: &str) -> (u16, String, String) {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (
            head.split(' ').nth(1).unwrap().parse().unwrap(),
            head.to_ascii_lowercase(),
            body.to_owned(),
        )
    }

    async fn get(&self, path: &str) -> (u16, String, String) {
        self.send(&format!("GET {path} HTTP/1.1\r\nHost: localhost:8081\r\n\r\n"))
            .await
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

fn invalid_ingress(name: &str, message: &str) -> Finding {
    Finding::error(FindingCode::InvalidValue, message)
        .about(Some(ObjectRef::new("Ingress", "shop", name)))
        .at(format!("{message}.yaml"), 7, 0)
        .hint(message)
}

#[tokio::test]
async fn escapes_hostile_text_everywhere() {
    let fixture = Fixture::new(&format!("global\n  {HOSTILE}\n"), invalid_ingress(HOSTILE, HOSTILE)).await;
    let query = "%3Cscript%3Ealert(1)%3C/script%3E%22'%3E";
    for path in [
        "/".to_owned(),
        format!("/?line={query}"),
        format!("/?host={query}&path={query}"),
        format!("/?host=a&method={query}&client={query}&headers=%3C/textarea%3E{query}"),
        format!("/?routes={query}"),
        "/?line=2".to_owned(),
    ] {
        let (status, head, body) = fixture.get(&path).await;
        assert_eq!(status, 200, "{path}: {body}");
        assert!(head.contains("content-type: text/html; charset=utf-8"), "{head}");
        assert!(body.contains("&lt;script&gt;alert(1)"), "{path} shows the escaped text");
        assert!(
            !body.contains("<script>alert") && !body.contains("<img src=x"),
            "{path}:\n{body}"
        );
        assert!(!body.contains("onerror=alert(2)>\""), "{path}:\n{body}");
        // The page's own script is the only script element.
        assert_eq!(body.matches("<script").count(), 1, "{path}");
    }
}

#[tokio::test]
async fn sets_security_headers_and_loads_no_external_resources() {
    let fixture = Fixture::new("global\n", invalid_ingress("web", "bad")).await;
    let (_, head, body) = fixture.get("/").await;
    for expected in [
        "content-security-policy: default-src 'none'; style-src 'self'; script-src 'self'",
        "frame-ancestors 'none'",
        "cache-control: no-store",
        "x-content-type-options: nosniff",
        "referrer-policy: no-referrer",
    ] {
        assert!(head.contains(expected), "{expected}: {head}");
    }
    assert!(
        !body.contains("style=") && !body.contains("http://") && !body.contains("https://"),
        "no inline styles or external resources"
    );
    assert!(!body.contains(" onclick") && !body.contains("javascript:"));
    for (path, kind) in [
        ("/status.css", "text/css"),
        ("/status.js", "text/javascript"),
        ("/icon.svg", "image/svg+xml"),
    ] {
        let (status, head, _) = fixture.get(path).await;
        assert!(status == 200 && head.contains(kind), "{path}: {head}");
    }
}

#[tokio::test]
async fn accepts_only_loopback_hosts_and_read_methods() {
    let fixture = Fixture::new("global\n", invalid_ingress("web", "bad")).await;
    for path in [
        "/",
        "/debug/status",
        "/debug/routes",
        "/debug/vars",
        "/debug/events",
        "/metrics",
        "/debug/explain?line=1",
    ] {
        for host in [
            "rebound.example",
            "rebound.example:8081",
            "10.0.0.1",
            "localhost.example",
        ] {
            let (status, _, body) = fixture
                .send(&format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n"))
                .await;
            assert_eq!(status, 421, "{path} for {host}: {body}");
            assert!(
                !body.contains("global") && body.contains("kubectl port-forward"),
                "{body}"
            );
        }
        for host in ["127.0.0.1:8081", "[::1]:8081", "localhost"] {
            let (status, ..) = fixture
                .send(&format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n"))
                .await;
            assert_eq!(status, 200, "{path} for {host}");
        }
        let post = format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n");
        assert_eq!(fixture.send(&post).await.0, 405, "{path}");
        let (status, _, body) = fixture
            .send(&format!("HEAD {path} HTTP/1.1\r\nHost: localhost\r\n\r\n"))
            .await;
        assert!(status == 200 && body.is_empty(), "{path}");
    }
}

#[tokio::test]
async fn serves_the_same_data_as_json() {
    let fixture = Fixture::new(
        "global\n  user x password planted-secret\n",
        invalid_ingress("web", "bad"),
    )
    .await;
    let json = async |path: &str| -> Value { serde_json::from_str(&fixture.get(path).await.2).unwrap() };
    let status = json("/debug/status").await;
    assert_eq!(status["objects"]["shown"][0]["name"], "Ingress shop/web");
    let lines = json("/debug/explain?line=2").await;
    assert_eq!(lines["lines"]["matches"][0]["text"], "user x password ***");
    let route = json("/debug/explain?host=shop.example&path=/").await;
    assert!(
        route["route"]["summary"]
            .as_str()
            .unwrap()
            .contains("none of the route maps"),
        "{route}"
    );
    let routes = json("/debug/routes").await;
    assert_eq!(routes["error"], Value::Null, "{routes}");
    assert_eq!(routes["shown"], serde_json::json!([]), "{routes}");
    for path in [
        "/",
        "/?line=2",
        "/?line=planted",
        "/debug/status",
        "/debug/explain?line=user",
        "/debug/vars",
    ] {
        let (_, _, body) = fixture.get(path).await;
        assert!(!body.contains("planted-secret"), "{path}: {body}");
    }
    assert_eq!(
        fixture.get("/debug/explain?host=shop.example&client=nobody").await.0,
        400
    );
    let (status, _, usage) = fixture.get("/debug/explain").await;
    assert!(status == 400 && usage.contains("?host=HOST&path=PATH"), "{usage}");
}

#[tokio::test]
async fn no_parameter_turns_the_page_into_an_error() {
    let fixture = Fixture::new("global\n", invalid_ingress("web", "bad")).await;
    for query in [
        "page=abc",
        "page=-1",
        "page=",
        "page=99999999999999999999999",
        "page=1&page=2",
        "routes=a&routes=b",
        "host=a&host=%ff%zz",
    ] {
        let (status, _, body) = fixture.get(&format!("/?{query}")).await;
        assert!(status == 200 && body.contains("<main"), "{query}: {body}");
        assert_eq!(fixture.get(&format!("/debug/routes?{query}")).await.0, 200, "{query}");
    }
}

#[tokio::test]
async fn page_works_before_the_first_render() {
    let fixture = Fixture::serve(DebugState::default()).await;
    let (status, _, body) = fixture.get("/").await;
    assert!(
        status == 200 && body.contains("no configuration yet") && body.contains("starting"),
        "{body}"
    );
    let (status, _, body) = fixture.get("/?line=1").await;
    assert!(
        status == 200 && body.contains("Nothing has been rendered yet"),
        "{body}"
    );
    assert_eq!(fixture.get("/debug/explain?line=1").await.0, 503);
    assert_eq!(fixture.get("/debug/routes").await.0, 503);
}

#[tokio::test]
async fn page_has_landmarks_labels_and_captions_for_assistive_technology() {
    let fixture = Fixture::new("global\n", invalid_ingress("web", "bad")).await;
    let (_, _, body) = fixture.get("/?line=global").await;
    for expected in [
        "<html lang=\"en\">",
        "<main id=\"main\"",
        "<header>",
        "<nav ",
        "<footer>",
        "<h1",
        "Skip to content",
    ] {
        assert!(body.contains(expected), "{expected}");
    }
    let ids: Vec<&str> = body
        .split("id=\"")
        .skip(1)
        .map(|rest| rest.split('"').next().unwrap())
        .collect();
    let mut unique = ids.clone();
    unique.sort_unstable();
    unique.dedup();
    assert_eq!(unique.len(), ids.len(), "ids are unique: {ids:?}");
    for field in ["line", "host", "path"] {
        assert!(
            body.contains(&format!("for=\"{field}\"")) && ids.contains(&field),
            "{field} has a label"
        );
    }
    assert_eq!(
        body.matches("<table").count(),
        body.matches("<caption").count(),
        "every table has a caption"
    );
    for reference in body
        .split("aria-labelledby=\"")
        .skip(1)
        .map(|rest| rest.split('"').next().unwrap())
    {
        assert!(ids.contains(&reference), "aria-labelledby target {reference} exists");
    }
}
