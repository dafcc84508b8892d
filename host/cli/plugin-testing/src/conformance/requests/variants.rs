//! Unusual requests that HAProxy can pass to a plugin, and failures of what the plugin depends on.

use std::{net::Ipv6Addr, sync::Arc};

use haptic_request_api::{CheckRequest, ResponseHead};
use serde_json::{Map, json};

use crate::{
    conformance::filled,
    request::{HandlerEnvironment, ResponseText},
};

/// About half of what fits into HAProxy's default buffer.
const LONG_BYTES: usize = 8000;

/// HAProxy's default limit.
const MAX_HEADERS: usize = 101;

/// A list of changed copies of a value, each with a description that continues a sentence.
struct Variants<'a, T> {
    original: &'a T,
    list: Vec<(String, T)>,
}

pub(super) fn targets(request: &CheckRequest) -> Vec<(String, CheckRequest)> {
    let mut variants = Variants::new(request);
    for method in ["HEAD", "OPTIONS", "PROPFIND"] {
        variants.add(format!("with the method {method}"), |variant| {
            method.clone_into(&mut variant.method);
        });
    }
    for target in ["/", "*", "//", "/?", "/a/../..", "/ü"] {
        variants.add(format!("with the target {target}"), |variant| {
            target.clone_into(&mut variant.target);
        });
    }
    for suffix in ["%", "%zz", "%00", "%ff%fe", "%0d%0a", "?&=&&a", "?a=1&a=2", ";a"] {
        variants.add(format!("with {suffix} after its target"), |variant| {
            variant.target.push_str(suffix);
        });
    }
    variants.add("with a long target", |variant| {
        variant.target.push_str(&"/a".repeat(LONG_BYTES / 2));
    });
    for authority in ["", "[::1]:8080", "SHOP.EXAMPLE."] {
        variants.add(format!("with the host {authority:?}"), |variant| {
            authority.clone_into(&mut variant.authority);
            variant.headers[0].1 = authority.into();
        });
    }
    variants.add("from an IPv6 client", |variant| {
        variant.client = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into();
    });
    variants.add("on a route without a name", |variant| variant.route.clear());
    variants.list
}

pub(super) fn headers(request: &CheckRequest) -> Vec<(String, CheckRequest)> {
    let values: [(&str, &[u8]); 7] = [
        ("empty", b""),
        ("not UTF-8", b"\xff\xfe"),
        ("not ASCII", "ü²".as_bytes()),
        ("with control characters", b"a\x01\t\x7fb"),
        ("of separators", b"\",;= ,;=\\"),
        ("a negative number", b"-1"),
        ("very long", &[b'9'; LONG_BYTES]),
    ];
    let mut variants = Variants::new(request);
    // The first header is `host`.
    for (index, (name, value)) in request.headers.iter().enumerate().skip(1) {
        variants.add(format!("without `{name}`"), |variant| {
            drop(variant.headers.remove(index));
        });
        variants.add(format!("with `{name}` twice"), |variant| {
            variant.headers.push((name.clone(), value.clone()));
        });
        variants.add(format!("with `{name}` cut in half"), |variant| {
            variant.headers[index].1.truncate(value.len() / 2);
        });
        for (description, value) in values {
            variants.add(format!("with `{name}` {description}"), |variant| {
                variant.headers[index].1 = value.to_vec();
            });
        }
    }
    for (description, value) in values {
        variants.add(format!("with another header {description}"), |variant| {
            variant.headers.push(("x-other".to_owned(), value.to_vec()));
        });
    }
    variants.add("with many headers", |variant| {
        variant
            .headers
            .extend((variant.headers.len()..MAX_HEADERS).map(|number| (format!("x-{number}"), b"a".to_vec())));
    });
    variants.list
}

pub(super) fn bodies(request: &CheckRequest, limit: usize) -> Vec<(String, CheckRequest)> {
    let mut variants = Variants::new(request);
    let bodies = [
        ("an empty body", Vec::new()),
        ("its body cut in half", request.body[..request.body.len() / 2].to_vec()),
        ("a body of all byte values", (0..=u8::MAX).take(limit).collect()),
        ("a body of opening brackets", vec![b'['; limit]),
        ("its body repeated to the limit", filled(&request.body, limit)),
    ];
    for (description, body) in bodies {
        for (is_complete, suffix) in [(true, ""), (false, " that is incomplete")] {
            variants.add(format!("with {description}{suffix}"), |variant| {
                variant.body.clone_from(&body);
                variant.is_body_complete = is_complete;
            });
        }
    }
    variants.list
}

pub(super) fn claims(request: &CheckRequest) -> Vec<(String, CheckRequest)> {
    let mut variants = Variants::new(request);
    variants.add("without claims", |variant| variant.claims = None);
    variants.add("with empty claims", |variant| variant.claims = Some(Arc::default()));
    let claims = request
        .claims
        .as_deref()
        .cloned()
        .unwrap_or_else(|| Map::from_iter([("sub".to_owned(), json!("a"))]));
    for name in claims.keys() {
        for value in [
            json!(null),
            json!(-1),
            json!(""),
            json!("a\r\nü"),
            json!([1]),
            json!({}),
        ] {
            variants.add(format!("with the claim `{name}` set to {value}"), |variant| {
                let mut claims = claims.clone();
                claims.insert(name.clone(), value.clone());
                variant.claims = Some(Arc::new(claims));
            });
        }
    }
    variants.list
}

pub(super) fn responses(request: &CheckRequest) -> Vec<(String, CheckRequest)> {
    let mut variants = Variants::new(request);
    let usual = request.response.clone().unwrap_or(ResponseHead {
        status: 200,
        headers: Vec::new(),
        context: Vec::new(),
    });
    let mut add =
        |description: String, response| variants.add(description, |variant| variant.response = Some(response));
    // haptic responds with some of these before the request phase, so the context is empty.
    for status in [101, 200, 204, 304, 401, 403, 429, 503, 999] {
        add(
            format!("with an empty response {status}"),
            ResponseHead {
                status,
                headers: Vec::new(),
                context: Vec::new(),
            },
        );
    }
    for (description, value) in [
        ("empty", &b""[..]),
        ("not UTF-8", b"\xff\xfe"),
        ("very long", &[b'9'; LONG_BYTES]),
    ] {
        let names = usual
            .headers
            .iter()
            .map(|(name, _)| name.clone())
            .chain(["content-type".to_owned()]);
        let headers = names
            .flat_map(|name| [(name.clone(), value.to_vec()), (name, value.to_vec())])
            .collect();
        add(
            format!("with response headers that are repeated and {description}"),
            ResponseHead {
                headers,
                ..usual.clone()
            },
        );
    }
    variants.list
}

pub(super) fn environments(environment: &HandlerEnvironment) -> Vec<(String, HandlerEnvironment)> {
    let mut variants = Variants::new(environment);
    for name in environment.secrets.keys() {
        variants.add(format!("without the Secret `{name}`"), |variant| {
            drop(variant.secrets.remove(name));
        });
        variants.add(format!("with the Secret `{name}` empty"), |variant| {
            variant.secrets.insert(name.clone(), String::new());
        });
    }
    if environment.grants.state {
        variants.add("with a full state", |variant| variant.is_state_full = true);
    }
    for (name, content) in environment.data.iter() {
        variants.add(format!("without the data file `{name}`"), |variant| {
            drop(Arc::make_mut(&mut variant.data).remove(name));
        });
        variants.add(format!("with the data file `{name}` cut in half"), |variant| {
            Arc::make_mut(&mut variant.data).insert(name.clone(), content.slice(..content.len() / 2));
        });
    }
    for (index, call) in environment.http.iter().enumerate() {
        variants.add(format!("with {} unreachable", call.url), |variant| {
            variant.http[index].response = None;
            variant.http[index].error = Some("connection refused".to_owned());
        });
        variants.add(format!("with an error page from {}", call.url), |variant| {
            let page = ResponseText {
                status: 502,
                headers: Vec::new(),
                body: "<h1>Bad Gateway</h1>".to_owned(),
            };
            variant.http[index].response = Some(page);
        });
        if let Some(response) = call.response.as_ref().filter(|response| !response.body.is_empty()) {
            variants.add(format!("with an empty body from {}", call.url), |variant| {
                variant.http[index].response = Some(ResponseText {
                    body: String::new(),
                    ..response.clone()
                });
            });
        }
    }
    variants.list
}

// === impl Variants ===

impl<'a, T: Clone> Variants<'a, T> {
    fn new(original: &'a T) -> Self {
        Self {
            original,
            list: Vec::new(),
        }
    }

    fn add(&mut self, description: impl Into<String>, change: impl FnOnce(&mut T)) {
        let mut variant = self.original.clone();
        change(&mut variant);
        self.list.push((description.into(), variant));
    }
}
