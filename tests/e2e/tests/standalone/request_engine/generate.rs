//! Random routes, with requests near the edges of their address lists and paths.

use std::net::{Ipv4Addr, Ipv6Addr};

use anyhow::Result;
use fastrand::Rng;
use serde_json::{Value, json};

use super::{NGINX, Request, canary, http_route, policy, replace_prefix, route};

const HOSTS: usize = 90;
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
const REWRITES: [&str; 9] = [
    "/",
    "/$2",
    "/$2",
    "/$1",
    "/$1$2",
    "/new/$2",
    "/new$1",
    "/new",
    "/new?b=$1",
];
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
const ENDS: [&str; 20] = [
    "", "", "", "", "x", "x", "x", "x/y.z/", "a,b", ".", "..", "../x", "/x", "%2F", "a%20b", "a;b", "..%2Fv1", r"\v1",
    "%0A", "%78",
];
const QUERIES: [&str; 6] = ["", "", "", "?", "?a=b&c=%20/../", "?a?b"];
const HEADERS: [&str; 18] = [
    "Origin: https://a.test",
    "Origin: https://B.test",
    "Origin: https://a.test.other",
    "Origin: ",
    "Access-Control-Request-Method: PUT",
    "X-Forwarded-Proto: https",
    "X-Forwarded-Proto: https",
    "Content-Length: 0",
    "Authorization: Basic YW5uOnNlY3JldA==",
    "Authorization: Basic YW5uOnNlY3JldA==",
    "Authorization: Basic YW5uOndyb25n",
    "X-API-Key: a-key",
    "X-API-Key: a-key",
    "X-A: client",
    "X_A: client",
    "X-Forwarded-Host: other.test",
    "X-Forwarded-Uri: /b",
    "Cookie: a=1; b=2",
];
/// Directives of nginx, of which a route's snippet has a few.
const DIRECTIVES: [&str; 10] = [
    "set $x $arg_a$cookie_b;",
    "add_header X-B $uri$x;",
    "more_set_headers 'X-C: $http_x_a';",
    "proxy_set_header X-A $args$remote_user;",
    "rewrite ^/app/(x.*) /app/v1/$1;",
    "rewrite ^/app/v1(.*) /b?c=$1 break;",
    "if ($request_method = POST) { return 201 $request_uri; }",
    "if ($http_origin ~* a\\.(test)$) { rewrite ^ /$1 redirect; }",
    "location ~ \\.z { return 410; }",
    "location /app/v1/ { deny all; }",
];

type Annotations = Vec<(&'static str, String)>;

/// An address, of which IPv4 uses the first 32 bits.
#[derive(Clone, Copy)]
struct Address {
    bits: u128,
    length: u32,
}

pub(super) fn cases(rng: &mut Rng) -> Result<(Vec<Value>, Vec<Request>)> {
    let mut outer = policy(
        "edge",
        json!({ "denyList": ["224.0.0.0/3"], "requestHeaders": [{ "name": "X-Outer", "value": "$http_x_a" }] }),
    );
    outer["spec"]["targetRefs"][0]["kind"] = json!("Gateway");
    let mut objects = vec![outer];
    let mut requests = Vec::new();
    for index in 0..HOSTS {
        let is_on_gateway = index % 6 == 0 || index % 12 == 5;
        let name = format!("{}-{index}", if is_on_gateway { "gateway" } else { "host" });
        let addresses = [32, 128].map(|length| Address {
            bits: rng.u128(..),
            length,
        });
        if is_on_gateway {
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
            headers: (0..rng.usize(..5)).map(|_| pick(rng, &HEADERS).to_owned()).collect(),
            ..Request::new(
                &name,
                &[pick(rng, &STARTS), pick(rng, &ENDS), pick(rng, &QUERIES)].concat(),
            )
        }));
    }
    Ok((objects, requests))
}

fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    items[rng.usize(..items.len())]
}

fn networks(rng: &mut Rng, addresses: [Address; 2]) -> Vec<String> {
    [0, 1, rng.usize(..2)]
        .map(|family| addresses[family].network(rng))
        .into_iter()
        .skip(rng.usize(..2))
        .collect()
}

fn ingress(rng: &mut Rng, name: &str, index: usize, addresses: [Address; 2]) -> Result<Value> {
    let mut path = pick(rng, &PATHS);
    let lists = [networks(rng, addresses).join(","), networks(rng, addresses).join(",")];
    let mut text = |items: &[&str]| pick(rng, items).to_owned();
    let on = |key| (key, "true".to_owned());
    let (prefix, list_keys, features): (_, _, Vec<Annotations>) = match index % 6 {
        1 => {
            let cors = vec![
                on("cors"),
                ("cors-origins", text(&ORIGINS)),
                ("cors-expose", "a,b".to_owned()),
            ];
            let features = vec![
                vec![("replace-prefix", text(&PREFIXES))],
                vec![
                    ("replace-prefix", text(&PREFIXES)),
                    ("response-headers", "X-A: b".to_owned()),
                ],
                vec![
                    ("redirect", text(&LOCATIONS)),
                    ("redirect-code", text(&["301", "303", "307"])),
                ],
                vec![("app-root", "/start".to_owned())],
                cors,
                vec![
                    ("basic-auth-secret", "users".to_owned()),
                    ("satisfy", text(&["all", "any"])),
                ],
                vec![
                    ("api-key-secret", "keys".to_owned()),
                    ("api-key-consumer-header", "X-A".to_owned()),
                ],
                vec![
                    ("request-headers", "X-A: $uri $http_x_a".to_owned()),
                    ("upstream-host", "in.test".to_owned()),
                ],
                vec![
                    ("auth-url", "http://two.shop.svc/".to_owned()),
                    ("auth-response-headers", text(&["X-Served-By", "*"])),
                ],
            ];
            ("haptic.rs/", ["allow-list", "deny-list"], features)
        }
        2 if index % 12 == 2 => {
            let rewrite = text(&["/new", r"/app/(.*) /\1", r"(.*) /new\1", r"^/app/?(.*)$ /\1"]);
            (
                "haproxy.org/",
                ["allow-list", "deny-list"],
                vec![vec![("path-rewrite", rewrite)]],
            )
        }
        2 => {
            let keys = ["allowlist-source-range", "denylist-source-range"];
            (
                "haproxy-ingress.github.io/",
                keys,
                vec![vec![("rewrite-target", text(&PREFIXES))]],
            )
        }
        3 => {
            let features = vec![
                vec![("permanent-redirect", text(&LOCATIONS))],
                vec![on("force-ssl-redirect")],
                vec![on("enable-cors"), ("cors-allow-origin", text(&ORIGINS))],
                vec![on("enable-cors"), ("app-root", "/start".to_owned())],
                vec![("configuration-snippet", [(); 3].map(|()| text(&DIRECTIVES)).join("\n"))],
                vec![("configuration-snippet", [(); 3].map(|()| text(&DIRECTIVES)).join("\n"))],
                vec![("server-snippet", [(); 3].map(|()| text(&DIRECTIVES)).join("\n"))],
            ];
            (NGINX, ["whitelist-source-range", "denylist-source-range"], features)
        }
        _ => {
            let features = vec![vec![on("use-regex"), ("rewrite-target", text(&REWRITES))]];
            path = pick(rng, &PATTERNS);
            (NGINX, ["whitelist-source-range", "denylist-source-range"], features)
        }
    };
    let lists: Annotations = list_keys
        .into_iter()
        .zip(lists)
        .filter(|_| rng.usize(..3) == 0)
        .collect();
    let all = features[rng.usize(..features.len())].iter().chain(&lists);
    let mut object = route(
        name,
        path,
        prefix,
        &all.map(|(key, value)| (*key, &**value)).collect::<Vec<_>>(),
    )?;
    if rng.usize(..3) == 0 {
        object["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = json!("ImplementationSpecific");
    }
    Ok(object)
}

fn gateway_route(rng: &mut Rng, name: &str, addresses: [Address; 2]) -> Vec<Value> {
    let origins: Vec<_> = pick(rng, &ORIGINS).split(',').collect();
    let edits = json!({ "set": [{ "name": "X-A", "value": "route" }], "remove": ["Origin", "X-Served-By"] });
    let filters = match rng.usize(..7) {
        4 => json!([{ "type": "RequestHeaderModifier", "requestHeaderModifier": edits }]),
        5 => json!([{ "type": "ResponseHeaderModifier", "responseHeaderModifier": edits }]),
        6 => {
            json!([{ "type": "RequestRedirect", "requestRedirect": { "hostname": "b.test", "statusCode": pick(rng, &[301, 302]) } }])
        }
        0 => json!([{ "type": "CORS", "cors": { "allowOrigins": origins, "allowCredentials": true } }]),
        1 => {
            json!([{ "type": "URLRewrite", "urlRewrite": { "path": { "type": "ReplaceFullPath", "replaceFullPath": "/new" } } }])
        }
        _ => replace_prefix(pick(rng, &PREFIXES)),
    };
    let mut neighbour = http_route(name, "/", &json!([]), &[("two", 1)]);
    neighbour["metadata"]["name"] = json!(format!("{name}-neighbour"));
    neighbour["spec"]["rules"][0]["matches"][0] = match rng.usize(..4) {
        0 => json!({ "path": { "type": "RegularExpression", "value": "/app/(x|v1).*" } }),
        1 => json!({ "path": { "value": pick(rng, &PATHS) }, "headers": [{ "name": "X-A", "value": "client" }] }),
        2 => json!({ "path": { "value": pick(rng, &PATHS) }, "queryParams": [{ "name": "a", "value": "b" }] }),
        _ => json!({ "path": { "value": "/app" }, "method": "POST" }),
    };
    let spec = match rng.usize(..5) {
        0 => json!({ "basicAuthSecret": "users", "responseHeaders": [{ "name": "X-B", "value": "$remote_user" }] }),
        1 => json!({ "maxBodySize": "1k" }),
        _ => json!({ pick(rng, &["allowList", "denyList"]): networks(rng, addresses) }),
    };
    vec![
        http_route(name, pick(rng, &PATHS), &filters, &[("one", 1)]),
        neighbour,
        policy(name, spec),
    ]
}

impl Address {
    fn network(self, rng: &mut Rng) -> String {
        format!("{}/{}", self.text(), rng.u32(..=self.length))
    }

    /// Returns an address that differs in one bit, so that it is inside some of the networks.
    fn client(self, rng: &mut Rng) -> String {
        let text = Self {
            bits: self.bits ^ (1 << (127 - rng.u32(..self.length))),
            ..self
        }
        .text();
        if self.length == 32 && rng.usize(..4) == 0 {
            format!("::ffff:{text}")
        } else {
            text
        }
    }

    fn text(self) -> String {
        let [a, b, c, d, ..] = self.bits.to_be_bytes();
        if self.length == 32 {
            Ipv4Addr::new(a, b, c, d).to_string()
        } else {
            Ipv6Addr::from(self.bits).to_string()
        }
    }
}
