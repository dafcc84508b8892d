//! Deadlines, retries and quiet streams. Times are checked only from below: a scripted backend hangs where a limit must act.

mod scripted;

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use anyhow::Result;
use haptic_e2e::{Connection, Curl, HaproxyBuild, Haptic, Shop, eventually, ingress, on_haproxy, service};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::sleep,
    try_join,
};

use self::scripted::{LARGE_BYTES, Scripted};
use super::{PORT, address, backends, curl, http_listener, label, object, open, route};

const BACKOFF: Duration = Duration::from_millis(100);

struct Scene {
    shop: Shop,
    haptic: Haptic,
    backend: Scripted,
}

async fn timing(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open(http_listener()).await?;
    let endpoint = SocketAddr::new(shop.address(70).parse()?, 9000);
    let backend = Scripted::start(endpoint).await?;
    shop.apply("scripted", &[service("scripted", endpoint, None)])?;
    shop.apply("timed", &routes("1s", 2))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let scene = Scene { shop, haptic, backend };
    scene.old_worker_can_take_the_hop().await?;
    try_join!(
        scene.ends_at_deadlines(),
        scene.retries(),
        scene.keeps_the_request(),
        scene.edits_large_responses()
    )?;
    scene.changes_without_a_reload().await?;
    scene.add_annotations().await?;
    try_join!(scene.takes_both_hops(), scene.keeps_quiet_streams_open())?;
    assert_eq!(scene.haptic.lines_with(0, &["Lua", "error"]), [""; 0]);
    Ok(())
}

on_haproxy!(timing:
    #[ignore = "make test-proxy, long"]
    meets_deadlines_and_retries_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    meets_deadlines_and_retries_on_3_4 = "3.4",
);

fn scripted_route(name: &str, mut rule: Value) -> Value {
    rule["backendRefs"] = backends("scripted");
    route(name, json!([rule]))
}

fn routes(deadline: &str, attempts: u8) -> Vec<Value> {
    let long = json!([label(&"v".repeat(4000))]);
    let rules = [
        ("plain", json!({ "filters": long })),
        ("ample", json!({ "filters": long, "timeouts": { "request": "1m" } })),
        ("unlimited", json!({ "timeouts": { "request": "0s" } })),
        ("total", json!({ "timeouts": { "request": deadline } })),
        (
            "each",
            json!({ "timeouts": { "backendRequest": "1s" }, "retry": { "attempts": 1 } }),
        ),
        (
            "both",
            json!({ "timeouts": { "request": "1500ms", "backendRequest": "1s" }, "retry": { "attempts": 9 } }),
        ),
        ("native", json!({ "retry": { "attempts": 2, "codes": [503] } })),
        ("default", json!({ "retry": {} })),
        ("never", json!({ "retry": { "attempts": 0, "codes": [503] } })),
        (
            "backoff",
            json!({ "retry": { "attempts": attempts, "codes": [429, 503], "backoff": "100ms" } }),
        ),
        (
            "late",
            json!({ "timeouts": { "request": "1s" }, "retry": { "codes": [503], "backoff": "1h" } }),
        ),
    ];
    rules
        .into_iter()
        .map(|(name, rule)| scripted_route(name, rule))
        .collect()
}

/// Sends the parts with a pause between them, and returns the status line.
async fn send_parts(mut stream: TcpStream, parts: &[&str]) -> Result<String> {
    stream.set_nodelay(true)?;
    for part in parts {
        stream.write_all(part.as_bytes()).await?;
        sleep(BACKOFF).await;
    }
    let mut line = [0; 12];
    stream.read_exact(&mut line).await?;
    Ok(String::from_utf8_lossy(&line).into_owned())
}

// === impl Scene ===

impl Scene {
    fn request(&self, name: &str, script: &str) -> Curl {
        curl(&self.shop, &format!("{name}.test"), &format!("/{name}/{script}"))
    }

    /// Returns the status and the number of attempts, once the backend has no connection left for them.
    async fn outcome(&self, name: &str, script: &str) -> Result<(u16, usize)> {
        let status = self.request(name, script).send().await?.status;
        Ok((status, self.backend.finished(&format!("/{name}/{script}")).await.len()))
    }

    fn worker(&self) -> Option<String> {
        self.haptic
            .worker("show info")
            .ok()?
            .lines()
            .find(|line| line.starts_with("Pid:"))
            .map(str::to_owned)
    }

    async fn wait_for_another_worker(&self, old: Option<String>) {
        eventually("a reload", async || {
            self.worker().filter(|new| Some(new) != old.as_ref())
        })
        .await;
    }

    async fn old_worker_can_take_the_hop(&self) -> Result<()> {
        self.request("plain", "200").until(200).await;
        let mut connection = Connection::open(address(&self.shop, PORT)).await?;
        connection
            .request("GET /200 HTTP/1.1\r\nHost: plain.test\r\n\r\n")
            .await?;
        let old = self.worker();
        self.shop
            .configure(&json!({ "client_timeout": "3s", "server_timeout": "3s" }))?;
        self.wait_for_another_worker(old).await;
        assert_eq!(
            connection
                .request("GET /200 HTTP/1.1\r\nHost: ample.test\r\n\r\n")
                .await?
                .status,
            200
        );
        Ok(())
    }

    async fn ends_at_deadlines(&self) -> Result<()> {
        let is_cut = async |request: Curl| {
            let error = request.send().await.err().map_or_default(|error| error.to_string());
            // These are curl's codes for a partial body and a reset stream.
            anyhow::ensure!(
                ["(18)", "(92)"].iter().any(|code| error.contains(code)),
                "not cut: {error}"
            );
            Ok(())
        };
        let grpc = self.request("total", "drip").arguments(&["--http2-prior-knowledge"]);
        let (total, each, both, late, ..) = try_join!(
            self.outcome("total", "hang"),
            self.outcome("each", "hang"),
            self.outcome("both", "hang"),
            self.outcome("late", "503"),
            is_cut(self.request("total", "drip")),
            is_cut(self.request("each", "hang,drip")),
            is_cut(grpc.header("Content-Type: application/grpc")),
        )?;
        assert_eq!([total, each, late], [(504, 1), (504, 2), (504, 1)]);
        assert!(matches!(both, (504, 1 | 2)), "{both:?}");
        self.backend.finished("/total/drip").await;
        Ok(())
    }

    async fn retries(&self) -> Result<()> {
        for (name, script, expected) in [
            ("native", "503", (503, 3)),
            ("default", "reset,200", (200, 2)),
            ("never", "503,200", (503, 1)),
            ("backoff", "503,429,200", (200, 3)),
            ("backoff", "reset,200", (200, 2)),
            ("backoff", "429", (429, 3)),
            ("backoff", "425,200", (425, 1)),
            ("backoff", "500,200", (500, 1)),
        ] {
            assert_eq!(self.outcome(name, script).await?, expected, "{name} {script}");
        }
        for name in ["default", "native", "backoff"] {
            let post = self.request(name, "post/reset,200").arguments(&["--data", "x"]);
            assert_eq!(
                post.send().await?.status,
                502,
                "{name} has repeated a POST that the backend has read"
            );
        }
        let attempts = self.backend.finished("/backoff/429").await;
        assert!(attempts.windows(2).all(|pair| pair[1].time - pair[0].time >= BACKOFF));

        for name in ["native", "backoff"] {
            let connect = || TcpStream::connect(address(&self.shop, PORT));
            let head = format!("POST /{name}/post/503,200 HTTP/1.1\r\nHost: {name}.test\r\nContent-Length: 1\r\n\r\n");
            assert_eq!(
                send_parts(connect().await?, &[&head, "x"]).await?,
                "HTTP/1.1 200",
                "{name}"
            );
            // The backend responds to a stream that never ends.
            let head = format!("POST /early HTTP/1.1\r\nHost: {name}.test\r\nTransfer-Encoding: chunked\r\n\r\n");
            assert_eq!(
                send_parts(connect().await?, &[&head, "1\r\nx\r\n"]).await?,
                "HTTP/1.1 200",
                "{name}"
            );
        }
        Ok(())
    }

    async fn keeps_the_request(&self) -> Result<()> {
        let client = self.shop.address(99);
        let request = self
            .request("ample", "200")
            .source(&client)
            .header("Host: ample.test:80");
        let response = request
            .header("X-Request-ID: across-the-hop")
            .header("X-Haptic-Internal: mine")
            .send()
            .await?;
        assert_eq!((response.status, response.header("x-haptic-hop")), (200, None));
        let head = self.backend.finished("/ample/200").await.remove(0).head;
        assert!(
            head.contains("host: ample.test:80\r\n") && head.contains(&client),
            "{head}"
        );
        assert!(!head.contains("x-haptic"), "{head}");
        let line = self.haptic.wait_for_message(0, &["across-the-hop"]).await;
        assert!(
            line.contains(r#""service":"scripted""#) && !line.contains("internal"),
            "{line}"
        );

        let mut stream = TcpStream::connect(address(&self.shop, PORT)).await?;
        stream
            .write_all(b"GET /101 HTTP/1.1\r\nHost: total.test\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n")
            .await?;
        self.outcome("total", "upgraded/hang").await?;
        stream.write_all(b"!").await?;
        while stream.read_u8().await? != b'!' {}
        Ok(())
    }

    async fn edits_large_responses(&self) -> Result<()> {
        for name in ["plain", "ample"] {
            let response = self.request(name, "large").send().await?;
            let lengths = (response.header("x-rule").map(str::len), response.body.len());
            assert_eq!((response.status, lengths), (200, (Some(4000), LARGE_BYTES)), "{name}");
        }
        Ok(())
    }

    async fn changes_without_a_reload(&self) -> Result<()> {
        let worker = self.worker();
        let mut changed = routes("1m", 3);
        changed[0]["spec"]["rules"][0]["timeouts"] = json!({ "request": "1m" });
        let marker = scripted_route("marker", json!({}));
        self.shop.apply("timed", &[changed, vec![marker]].concat())?;
        self.request("marker", "200").until(200).await;
        eventually("a third retry", async || {
            let script = format!("{}/503,503,503,200", fastrand::u64(..));
            self.outcome("backoff", &script)
                .await
                .ok()
                .filter(|outcome| *outcome == (200, 4))
        })
        .await;
        assert_eq!(self.worker(), worker);
        Ok(())
    }

    async fn add_annotations(&self) -> Result<()> {
        self.shop.add_libraries(&["annotations"])?;
        let mut policy = object("RoutePolicy", "small", json!({ "maxBodySize": "100k" }));
        policy["apiVersion"] = "haptic.rs/v1alpha1".into();
        let reference = json!({ "group": "haptic.rs", "kind": "RoutePolicy", "name": "small" });
        let filters = json!([{ "type": "ExtensionRef", "extensionRef": reference }]);
        let metered = scripted_route(
            "metered",
            json!({ "filters": filters, "timeouts": { "request": "2s" } }),
        );
        self.shop.apply("policies", &[policy, metered])?;
        self.request("metered", "200").until(200).await;
        let annotations = [("haptic.rs/response-timeout", "1h"), ("haptic.rs/max-body-size", "1m")];
        self.shop.apply(
            "quiet",
            &[ingress("quiet", "quiet.test", "/", &annotations, "scripted")],
        )?;
        self.shop.curl("quiet.test", "/200").until(200).await;
        Ok(())
    }

    async fn takes_both_hops(&self) -> Result<()> {
        let post = |script, bytes| {
            let request = self
                .request("metered", script)
                .header("Transfer-Encoding: chunked")
                .header("Expect:");
            request.arguments(&["--data-binary", &"x".repeat(bytes)])
        };
        assert_eq!(post("200", 90_000).send().await?.status, 200);
        assert_eq!(post("200", 120_000).send().await?.status, 413);
        assert!(
            post("drip", 90_000)
                .send()
                .await
                .is_err_and(|error| error.to_string().contains("(18)"))
        );
        Ok(())
    }

    async fn keeps_quiet_streams_open(&self) -> Result<()> {
        let begin = async |socket, host: &str, content_type: &str| {
            let mut stream = TcpStream::connect(socket).await?;
            let fields = format!("Host: {host}\r\nContent-Type: {content_type}\r\nTransfer-Encoding: chunked");
            stream
                .write_all(format!("POST /200 HTTP/1.1\r\n{fields}\r\n\r\n").as_bytes())
                .await?;
            anyhow::Ok(stream)
        };
        let gateway = address(&self.shop, PORT);
        let streams = [
            begin(gateway, "unlimited.test", "application/grpc").await?,
            begin(gateway, "unlimited.test", "text/plain").await?,
            begin(gateway, "ample.test", "application/grpc").await?,
            begin(self.shop.http(), "quiet.test", "application/grpc").await?,
        ];
        sleep(BACKOFF).await;
        // Other requests keep the client timeout, and their end shows that it has passed.
        let started = Instant::now();
        let other = begin(gateway, "ample.test", "text/plain").await?;
        assert!(send_parts(other, &[]).await?.starts_with("HTTP/1.1 40") && started.elapsed() > Duration::from_secs(2));
        for stream in streams {
            assert_eq!(send_parts(stream, &["0\r\n\r\n"]).await?, "HTTP/1.1 200");
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_route_with_a_deadline_is_served_at_the_connection_limit() -> Result<()> {
    const LIMIT: usize = 12;
    let shop = super::open(super::http_listener()).await?;
    shop.configure(&json!({ "max_connections": LIMIT }))?;
    let rule = json!({ "backendRefs": backends("web-1"), "timeouts": { "request": "5s" } });
    shop.apply("timed", &[route("timed", json!([rule]))])?;
    let _haptic = Haptic::serve(&shop, &haptic_e2e::builds(&["3.4"])[0]).await?;
    let mut connections = Vec::new();
    for _ in 0..LIMIT {
        let mut connection = haptic_e2e::Connection::open(address(&shop, PORT)).await?;
        assert_eq!(
            connection
                .request("GET / HTTP/1.1\r\nHost: none.test\r\n\r\n")
                .await?
                .status,
            404
        );
        connections.push(connection);
    }
    for connection in &mut connections {
        assert_eq!(
            connection
                .request("GET / HTTP/1.1\r\nHost: timed.test\r\n\r\n")
                .await?
                .status,
            200
        );
    }
    Ok(())
}
