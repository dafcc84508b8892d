//! The model of a host with an open `/` and one protected path, and the objects for each of its states.

use std::net::SocketAddr;

use haptic_e2e::Shop;
use serde_json::{Value, json};

use super::{GATEWAY_PORT, client::Request, ingress, metadata, password_file};

/// A host in a namespace of its own.
#[derive(Clone, Debug)]
pub(super) struct Site {
    pub(super) namespace: String,
    pub(super) kind: Kind,
    pub(super) path: &'static str,
    pub(super) state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Ingress,
    HttpRoute,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Absent,
    /// The open route serves the whole host.
    Open,
    Protected(Guard),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guard {
    AddressList,
    Password,
    AuthUrl,
    /// A snippet that denies every method that [`super::spellings`] generates.
    Methods,
    BadRegex,
    MissingSecret,
    HugeSecret,
    /// Many users and paths, which together may exhaust the fuel of a unit.
    ManyUsers,
    OverlongLine,
    UnusableSnippet,
    MisspeltKey,
}

/// The last octet of the address in the allow lists.
pub(super) const INSIDER: u8 = 7;
/// These paths sort between `/` and the protected one, which widens any gap between their runtime commands.
const FILLER_PATHS: u8 = 15;

// === impl Kind ===

impl Kind {
    pub(super) fn guards(self) -> Vec<Guard> {
        let shared = [
            Guard::AddressList,
            Guard::Password,
            Guard::AuthUrl,
            Guard::MissingSecret,
            Guard::OverlongLine,
            Guard::MisspeltKey,
        ];
        let own = [
            Guard::Methods,
            Guard::BadRegex,
            Guard::HugeSecret,
            Guard::ManyUsers,
            Guard::UnusableSnippet,
        ];
        shared
            .into_iter()
            .chain(own.into_iter().filter(|_| self == Self::Ingress))
            .collect()
    }
}

// === impl Site ===

impl Site {
    pub(super) fn host(&self) -> String {
        format!("{}.test", self.namespace)
    }

    pub(super) fn address(&self, shop: &Shop) -> SocketAddr {
        if self.kind == Kind::Ingress {
            shop.http()
        } else {
            SocketAddr::new(shop.http().ip(), GATEWAY_PORT)
        }
    }

    /// Returns a request that passes the guard if it comes from [`INSIDER`], unless haptic may close the route.
    pub(super) fn authorized_request(&self) -> Option<Request> {
        let request = Request::get(&self.host(), self.path);
        let State::Protected(guard) = self.state else {
            return None;
        };
        match guard {
            _ if self.kind == Kind::HttpRoute => None,
            Guard::AddressList => Some(request),
            Guard::Password => Some(request.with("Authorization", "Basic YW5uOnNlY3JldA==")),
            Guard::AuthUrl => Some(request.with("Cookie", "session=ann")),
            Guard::Methods => Some(Request {
                method: "PUT",
                ..request
            }),
            _ => None,
        }
    }

    pub(super) fn objects(&self, shop: &Shop) -> Vec<Value> {
        if self.state == State::Absent {
            return Vec::new();
        }
        let fillers: Vec<_> = (0..FILLER_PATHS).map(|number| format!("/{number}")).collect();
        let paths: Vec<_> = fillers.iter().map(String::as_str).chain(["/"]).collect();
        let mut objects = if self.kind == Kind::Ingress {
            let alias = json!({ "nginx.ingress.kubernetes.io/server-alias": format!("alias.{}", self.host()) });
            let rewrite = json!({ "haptic.rs/path-type": "begin", "haptic.rs/replace-prefix": "/public" });
            vec![
                self.route("open", &paths, "open", alias),
                self.route("files", &["/files"], "open", rewrite),
            ]
        } else {
            vec![self.route("open", &paths, "open", json!({}))]
        };
        if let State::Protected(guard) = self.state {
            objects.extend(self.protected_objects(guard, &shop.address(INSIDER)));
        }
        objects
    }

    fn protected_objects(&self, guard: Guard, insider: &str) -> Vec<Value> {
        let users = |count: usize, padding: usize| -> String {
            let others = (1..count).map(|number| format!("user{number}:{{PLAIN}}secret{}", "x".repeat(padding)));
            others
                .chain(["ann:{PLAIN}secret".to_owned()])
                .collect::<Vec<_>>()
                .join("\n")
        };
        let mut paths = vec![self.path.to_owned()];
        let mut secret = None;
        let annotations = match guard {
            Guard::AddressList => json!({ "haptic.rs/allow-list": insider }),
            Guard::AuthUrl => json!({ "haptic.rs/auth-url": format!("http://login.{}.svc/check", self.namespace) }),
            Guard::Methods => {
                let snippet = "if ($request_method ~ ^(GET|DELETE)$) { return 403; }";
                json!({ "nginx.ingress.kubernetes.io/configuration-snippet": snippet })
            }
            Guard::BadRegex => {
                paths = vec![format!("/({}|ops)(/.*", &self.path[1..])];
                json!({ "haptic.rs/allow-list": insider, "haptic.rs/path-type": "regex" })
            }
            Guard::Password | Guard::MissingSecret | Guard::HugeSecret | Guard::ManyUsers => {
                secret = match guard {
                    Guard::Password => Some(users(1, 0)),
                    Guard::HugeSecret => Some(users(3000, 230)),
                    Guard::ManyUsers => Some(users(1000, 0)),
                    _ => None,
                };
                paths.extend(
                    (0..100)
                        .filter(|_| guard == Guard::ManyUsers)
                        .map(|number| format!("/p{number}")),
                );
                json!({ "haptic.rs/basic-auth-secret": "users" })
            }
            Guard::OverlongLine => {
                let networks: Vec<_> = (0..1200).map(|number| format!("2001:db8:{number:x}::/48")).collect();
                json!({ "haptic.rs/allow-list": "2001:db8::/32", "haptic.rs/trusted-proxies": networks.join(",") })
            }
            Guard::UnusableSnippet => {
                json!({ "haptic.rs/backend-snippet": format!("http-request deny unless {{ src {insider} }}") })
            }
            Guard::MisspeltKey => json!({ "haptic.rs/allowlist": insider }),
        };
        let paths: Vec<_> = paths.iter().map(String::as_str).collect();
        let secret = secret.map(|content| password_file(&self.namespace, "users", &content));
        secret
            .into_iter()
            .chain([self.route("admin", &paths, "guarded", annotations)])
            .collect()
    }

    fn route(&self, name: &str, paths: &[&str], service: &str, annotations: Value) -> Value {
        if self.kind == Kind::Ingress {
            return ingress(&self.namespace, name, &self.host(), paths, service, annotations);
        }
        let matches: Value = paths
            .iter()
            .map(|path| json!({ "path": { "type": "PathPrefix", "value": path } }))
            .collect();
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
            "metadata": metadata(&self.namespace, name, annotations),
            "spec": {
                "parentRefs": [{ "name": "edge", "namespace": "shop" }],
                "hostnames": [self.host()],
                "rules": [{ "matches": matches, "backendRefs": [{ "name": service, "port": 80 }] }],
            },
        })
    }
}
