//! Random routes, with requests near the edges of their address lists and paths.

use std::net::{Ipv4Addr, Ipv6Addr};

use anyhow::Result;
use fastrand::Rng;
use serde_json::{Value, json};

use super::{NGINX, Request, canary, http_route, policy, replace_prefix, route};

const HOSTS: usize = 60;
const REQUESTS_PER_HOST: usize = 20;
const PATHS: [&str; 4] = ["/", "/app", "/app/", "/app/v1"];
const PATTERNS: [&str; 12] = [
    "/app(/|$)(.*)",
    "/app(/|$)(.*)",
    "/App(/|$)(.*)",
    "/app/v1(/|$)(.*)",
    "/app(.*)",
    "/app/(.*)",
    "/app/v1(.*)",
    "/(.*)",
    "/app",
    "/app/v1",
    "/app(/[a-z0-9]+)",
    "/(app|other)/(x|v1/x)",
];
const REWRITES: [&str; 9] = ["/", "/$2", "/$2", "/$1", "/$1$2", "/new/$2", "/new$1", "/new", "/new?b=$1"];
const PREFIXES: [&str; 4] = ["/", "/new", "/new/", "/a.b/c"];
const LOCATIONS: [&str; 6] = [
    "https://other.test",
    "https://other.test/a?b=c+d%20",
    "https://other.test$request_uri",
    "https://$host$request_uri",
    "/login",
    "https://other.test/$is_args$args",
];
const ORIGINS: [&str; 4] = ["*", "https://a.test", "https://a.test,https://b.test", "https://*.test"];
const STARTS: [&str; 8] = ["/", "/app", "/app", "/app/", "/app/", "/APP/", "/app/v1", "/app/v1/"];
const ENDS: [&str; 16] =
    ["", "", "", "", "x", "x", "x", "x/y.z/", "a,b", ".", "..", "../x", "/x", "%2F", "a%20b", "a;b"];
const QUERIES: [&str; 6] = ["", "", "", "?", "?a=b&c=%20/../", "?a?b"];
const HEADERS: [&str; 8] = [
    "Origin: https://a.test",
    "Origin: https://B.test",
    "Origin: https://a.test.other",
    "Origin: ",
    "Access-Control-Request-Method: PUT",
    "X-Forwarded-Proto: https",
    "X-Forwarded-Proto: https",
    "Content-Length: 0",
];

type Annotations = Vec<(&'static str, String)>;

/// An address, of which IPv4 uses the first 32 bits.
#[derive(Clone, Copy)]
struct Address {
    bits: u128,
    length: u32,
}

pub(super) fn cases(rng: &mut Rng) -> Result<(Vec<Value>, Vec<Request>)> {
    let (mut objects, mut requests) = (Vec::new(), Vec::new());
    for index in 0..HOSTS {
        let name = format!("{}-{index}", if index % 6 == 0 { "gateway" } else { "host" });
        let addresses = [32, 128].map(|length| Address { bits: rng.u128(..), length });
        if index % 6 == 0 {
            objects.extend(gateway_route(rng, &name, addresses));
        } else {
            for neighbour in 0..pick(rng, &[1, 1, 2, 3]) {
                let mut object = ingress(rng, &name, index, addresses)?;
                object["metadata"]["name"] = json!(format!("{name}-{neighbour}"));
                objects.push(object);
            }
            if rng.usize(..4) == 0 {
                objects.push(canary(&name, pick(rng, &["0", "100"]))?);
            }
        }
        requests.extend((0..REQUESTS_PER_HOST).map(|_| Request {
            method: pick(rng, &["GET", "GET", "GET", "GET", "GET", "POST", "OPTIONS", "get"]),
            client: pick(rng, &addresses).client(rng),
            is_forwarded: rng.bool(),
            headers: (0..rng.usize(..3)).map(|_| pick(rng, &HEADERS)).collect(),
            ..Request::new(&name, &[pick(rng, &STARTS), pick(rng, &ENDS), pick(rng, &QUERIES)].concat())
        }));
    }
    Ok((objects, requests))
}

fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    items[rng.usize(..items.len())]
}

fn networks(rng: &mut Rng, addresses: [Address; 2]) -> Vec<String> {
    [0, 1, rng.usize(..2)].map(|family| addresses[family].network(rng)).into_iter().skip(rng.usize(..2)).collect()
}

fn ingress(rng: &mut Rng, name: &str, index: usize, addresses: [Address; 2]) -> Result<Value> {
    let mut path = pick(rng, &PATHS);
    let lists = [networks(rng, addresses).join(","), networks(rng, addresses).join(",")];
    let mut text = |items: &[&str]| pick(rng, items).to_owned();
    let on = |key| (key, "true".to_owned());
    let (prefix, list_keys, features): (_, _, Vec<Annotations>) = match index % 6 {
        1 => {
            let cors = vec![on("cors"), ("cors-origins", text(&ORIGINS)), ("cors-expose", "a,b".to_owned())];
            let features = vec![
                vec![("replace-prefix", text(&PREFIXES))],
                vec![("replace-prefix", text(&PREFIXES)), ("response-headers", "X-A: b".to_owned())],
                vec![("redirect", text(&LOCATIONS)), ("redirect-code", text(&["301", "303", "307"]))],
                vec![("app-root", "/start".to_owned())],
                cors,
            ];
            ("haptic.rs/", ["allow-list", "deny-list"], features)
        }
        2 if index % 12 == 2 => {
            let rewrite = text(&["/new", r"/app/(.*) /\1", r"(.*) /new\1", r"^/app/?(.*)$ /\1"]);
            ("haproxy.org/", ["allow-list", "deny-list"], vec![vec![("path-rewrite", rewrite)]])
        }
        2 => {
            let keys = ["allowlist-source-range", "denylist-source-range"];
            ("haproxy-ingress.github.io/", keys, vec![vec![("rewrite-target", text(&PREFIXES))]])
        }
        3 => {
            let features = vec![
                vec![("permanent-redirect", text(&LOCATIONS))],
                vec![on("force-ssl-redirect")],
                vec![on("enable-cors"), ("cors-allow-origin", text(&ORIGINS))],
                vec![on("enable-cors"), ("app-root", "/start".to_owned())],
            ];
            (NGINX, ["whitelist-source-range", "denylist-source-range"], features)
        }
        _ => {
            let features = vec![vec![on("use-regex"), ("rewrite-target", text(&REWRITES))]];
            path = pick(rng, &PATTERNS);
            (NGINX, ["whitelist-source-range", "denylist-source-range"], features)
        }
    };
    let lists: Annotations = list_keys.into_iter().zip(lists).filter(|_| rng.usize(..3) == 0).collect();
    let all = features[rng.usize(..features.len())].iter().chain(&lists);
    let mut object = route(name, path, prefix, &all.map(|(key, value)| (*key, &**value)).collect::<Vec<_>>())?;
    if rng.usize(..3) == 0 {
        object["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = json!("ImplementationSpecific");
    }
    Ok(object)
}

fn gateway_route(rng: &mut Rng, name: &str, addresses: [Address; 2]) -> Vec<Value> {
    let origins: Vec<_> = pick(rng, &ORIGINS).split(',').collect();
    let filters = match rng.usize(..4) {
        0 => json!([{ "type": "CORS", "cors": { "allowOrigins": origins, "allowCredentials": true } }]),
        1 => {
            json!([{ "type": "URLRewrite", "urlRewrite": { "path": { "type": "ReplaceFullPath", "replaceFullPath": "/new" } } }])
        }
        _ => replace_prefix(pick(rng, &PREFIXES)),
    };
    let mut objects = vec![http_route(name, pick(rng, &PATHS), &filters, &[("one", 1)])];
    if rng.bool() {
        objects.push(policy(name, json!({ pick(rng, &["allowList", "denyList"]): networks(rng, addresses) })));
    }
    objects
}

impl Address {
    fn network(self, rng: &mut Rng) -> String {
        format!("{}/{}", self.text(), rng.u32(..=self.length))
    }

    /// Returns an address that differs in one bit, so that it is inside some of the networks.
    fn client(self, rng: &mut Rng) -> String {
        let text = Self { bits: self.bits ^ (1 << (127 - rng.u32(..self.length))), ..self }.text();
        if self.length == 32 && rng.usize(..4) == 0 { format!("::ffff:{text}") } else { text }
    }

    fn text(self) -> String {
        let [a, b, c, d, ..] = self.bits.to_be_bytes();
        if self.length == 32 { Ipv4Addr::new(a, b, c, d).to_string() } else { Ipv6Addr::from(self.bits).to_string() }
    }
}
