//! Ordinary requests, and random ones that differ from them in a few ways.

use std::net::SocketAddr;

use fastrand::Rng;
use haptic_e2e::{Curl, Shop};

pub(super) const GATEWAY_PORT: u16 = 8090;
pub(super) const GATEWAY_TLS_PORT: u16 = 8091;
/// The last bytes of the addresses from which requests come.
pub(super) const PROXY: u8 = 50;
const OTHER_CLIENT: u8 = 51;

const HOSTS: [&str; 11] = [
    "paths",
    "limit",
    "timeout",
    "hsts",
    "redirect",
    "guarded",
    "pattern",
    "gateway",
    "gateway-exact",
    "gateway-method",
    "shared",
];
const OTHER_HOSTS: [&str; 7] = [
    "partial.test",
    "unknown.test",
    "PATHS.test",
    "paths.test.",
    "paths.test:81",
    "paths.test,a.test",
    "*.test",
];
const TARGETS: [&str; 20] = [
    "/",
    "/a",
    "/a/",
    "/ab",
    "/a/b",
    "/a/b/",
    "/a/b/c",
    "/a?b=/../%2F",
    "/A",
    "/a.b/~c",
    "//a",
    "/x/../a",
    "/./a",
    "/%61",
    "/x%2F..%2Fa",
    "/a;b",
    "/x\\..\\a",
    "/%zz",
    "/haptic/healthz.txt",
    "/.well-known/acme-challenge/a",
];
const METHODS: [&str; 8] = ["POST", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE", "post", "PROPFIND"];
const HEADERS: [&str; 38] = [
    "Upgrade-Insecure-Requests: 1",
    "Cookie: haptic-session=1; a=b",
    "Proxy-Authorization: a",
    "Proxy: a",
    "Forwarded: for=a",
    "Under_Score: 1",
    "With.Dot: 1",
    "X-Real-IP: 192.0.2.1",
    "X-Scheme: ftp",
    "X-Forwarded-Scheme: ftp",
    "X-Forwarded-Host: other.test",
    "X-Forwarded-Prefix: /a",
    "X-Original-Forwarded-For: a",
    "X-Original-Forwarded-Host: a",
    "SSL-Client-Verify: SUCCESS",
    "X-Haptic-Depth: 1",
    "Connection: upgrade",
    "X-Request-ID: kept-1",
    "X-Request-ID: not kept",
    "X-Request-ID: a!b",
    "X-Request-ID;",
    "X-Forwarded-Port: 8443",
    "X-Forwarded-Port: 123456",
    "X-Forwarded-Port: a",
    "X-Forwarded-Port;",
    "X-Forwarded-Proto: https",
    "X-Forwarded-Proto: HTTPS",
    "X-Forwarded-Proto: http, https",
    "X-Forwarded-Proto: wss",
    "X-Forwarded-For: 192.0.2.9",
    "X-Forwarded-For: 192.0.2.9, 203.0.113.8",
    "X-Forwarded-For: 192.0.2.9:80",
    "X-Forwarded-For: 192.0.2.09",
    "X-Forwarded-For: 2001:db8::1",
    "X-Forwarded-For: 2001:DB8:0::1",
    "X-Forwarded-For: ::192.0.2.9",
    "X-Forwarded-For: unknown",
    "X-Forwarded-For;",
];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Transport {
    Http1,
    Http2,
    TlsHttp1,
    TlsHttp2,
}

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) host: String,
    /// The SNI name.
    server_name: String,
    transport: Transport,
    source: u8,
    method: &'static str,
    target: &'static str,
    headers: Vec<&'static str>,
    body_bytes: usize,
}

fn pick<T: Clone>(random: &mut Rng, items: &[T]) -> T {
    items[random.usize(..items.len())].clone()
}

impl Request {
    pub(super) fn new(host: &str, transport: Transport) -> Self {
        Self {
            host: host.to_owned(),
            server_name: host.to_owned(),
            transport,
            source: PROXY,
            method: "GET",
            target: "/a/b?c",
            headers: Vec::new(),
            body_bytes: 0,
        }
    }

    /// Returns a GET and a small POST for each host and transport. A proxy names the other scheme for each POST.
    pub(super) fn ordinary(has_proxy: bool) -> Vec<Self> {
        let mut requests = Vec::new();
        for host in HOSTS {
            for transport in [
                Transport::Http1,
                Transport::Http2,
                Transport::TlsHttp1,
                Transport::TlsHttp2,
            ] {
                let mut get = Self::new(&format!("{host}.test"), transport);
                let mut post = Self {
                    method: "POST",
                    body_bytes: 10,
                    ..get.clone()
                };
                if has_proxy {
                    let mut schemes = ["X-Forwarded-Proto: http", "X-Forwarded-Proto: https"];
                    schemes.rotate_left(usize::from(get.is_tls()));
                    get.headers = vec!["X-Forwarded-For: 203.0.113.7", schemes[0]];
                    post.headers = vec![
                        "X-Forwarded-For: 2001:db8::7",
                        schemes[1],
                        "X-Forwarded-Port: 1",
                        "X-Request-ID: a",
                    ];
                }
                requests.extend([get, post]);
            }
        }
        requests
    }

    pub(super) fn generate(random: &mut Rng, ordinary: &[Self]) -> Self {
        let mut request = pick(random, ordinary);
        for _ in 0..random.usize(1..=2) {
            match random.usize(..12) {
                0 => pick(random, &OTHER_HOSTS).clone_into(&mut request.host),
                1 => "other.test".clone_into(&mut request.server_name),
                2 => request.source = OTHER_CLIENT,
                3 => request.method = pick(random, &METHODS),
                4 => {
                    request.body_bytes = pick(random, &[10, 11, 100, 101]);
                    request
                        .headers
                        .extend(random.bool().then_some("Transfer-Encoding: chunked"));
                }
                5..8 => request.target = pick(random, &TARGETS),
                _ => request.add_header(pick(random, &HEADERS), random.bool()),
            }
        }
        request
    }

    /// Returns whether the client has used HTTPS, according to the proxy or else the connection.
    pub(super) fn is_https(&self) -> bool {
        let named = self
            .headers
            .iter()
            .find_map(|line| line.strip_prefix("X-Forwarded-Proto: "));
        named.map_or(self.is_tls(), |scheme| scheme == "https")
    }

    pub(super) fn curl(&self, shop: &Shop) -> Curl {
        let port = match (
            self.server_name.starts_with("gateway") || self.host.starts_with("gateway"),
            self.is_tls(),
        ) {
            (true, true) => GATEWAY_TLS_PORT,
            (true, false) => GATEWAY_PORT,
            (false, true) => shop.https().port(),
            (false, false) => shop.http().port(),
        };
        let scheme = if self.is_tls() { "https" } else { "http" };
        let version = match self.transport {
            Transport::Http1 | Transport::TlsHttp1 => "--http1.1",
            Transport::Http2 => "--http2-prior-knowledge",
            Transport::TlsHttp2 => "--http2",
        };

        let url = format!("{scheme}://{}{}", self.server_name, self.target);
        let mut curl = Curl::new(SocketAddr::new(shop.http().ip(), port), &url)
            .source(&shop.address(self.source))
            .arguments(&[version, "--request", self.method])
            .header(&format!("Host: {}", self.host))
            .header("X-Reflect: 1");
        if self.body_bytes > 0 {
            curl = curl.arguments(&["--data-binary", &"x".repeat(self.body_bytes)]);
        }
        self.headers.iter().fold(curl, |curl, line| curl.header(line))
    }

    fn add_header(&mut self, line: &'static str, replaces: bool) {
        let name = |line: &'static str| line.split([':', ';']).next();
        self.headers.retain(|other| !replaces || name(other) != name(line));
        self.headers.push(line);
    }

    fn is_tls(&self) -> bool {
        matches!(self.transport, Transport::TlsHttp1 | Transport::TlsHttp2)
    }
}
