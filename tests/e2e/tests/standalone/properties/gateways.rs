//! The model of a Gateway with a ListenerSet, their policies, a tenant's routes and a rival's, and the objects for them.

use fastrand::Rng;
use serde_json::{Value, json};

use super::{metadata, password_file, pick};

/// A Gateway on a port of its own. Its ListenerSet has the hosts under `set.`.
#[derive(Debug)]
pub(super) struct Edge {
    pub(super) number: u16,
    pub(super) login: Login,
    /// The options of the ListenerSet's policy.
    pub(super) set: Options,
    /// The options of each route. The first route has none, and is on the Gateway's own listener.
    pub(super) routes: Vec<(String, Options)>,
    rival: Rival,
}

/// The access control of a Gateway's policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Login {
    AddressList,
    Password,
    ApiKey,
    AuthUrl,
    Jwt,
}

/// The fields of an inner policy, and the filters of a rule.
#[derive(Clone, Debug, Default)]
pub(super) struct Options {
    policy: serde_json::Map<String, Value>,
    filters: Vec<Value>,
}

/// How a newer object of another namespace asks for the tenant's hosts.
#[derive(Clone, Copy, Debug)]
enum Rival {
    SameHosts,
    Wildcard,
    NoHostnames,
    OwnListenerSet,
}

pub(super) const LOGINS: [Login; 5] = [
    Login::AddressList,
    Login::Password,
    Login::ApiKey,
    Login::AuthUrl,
    Login::Jwt,
];
pub(super) const NAMESPACES: [&str; 3] = ["operator", "tenant", "rival"];
/// The path prefix of the tenant's routes.
pub(super) const PATH: &str = "/app";
/// The path that the Gateway's authentication service gets. Inner options use other ones.
pub(super) const AUTH_PATH: &str = "/outer";
pub(super) const API_KEY: &str = "the-gateways-key";
/// `ann:secret` in Base64.
pub(super) const PASSWORD: &str = "YW5uOnNlY3JldA";
/// Signed with [`JWKS`], for `ann`, until 2100.
pub(super) const TOKEN: &str = "eyJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJlZGdlIiwiYXVkIjoiZWRnZSIsInN1YiI6ImFubiIsImV4cCI6NDEwMjQ0NDgwMH0.\
    JypE7SL-eORh1KapT8cPwgd2PtF867tt-wFk5X98hPk";
const JWKS: &str = r#"{"keys": [{"kty": "oct", "alg": "HS256", "k": "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY"}]}"#;
const VERSION: &str = "gateway.networking.k8s.io/v1";
const ROUTES: usize = 8;

// === impl Edge ===

impl Edge {
    pub(super) fn generate(number: u16, login: Login, random: &mut Rng) -> Self {
        let mut routes = vec![(format!("plain.edge{number}.test"), Options::default())];
        for route in 1..ROUTES {
            let parent = if random.u8(..3) == 0 { "set." } else { "" };
            routes.push((
                format!("route{route}.{parent}edge{number}.test"),
                Options::generate(random, 3),
            ));
        }
        let set = Options {
            filters: Vec::new(),
            ..Options::generate(random, 1)
        };
        let rival = pick(
            random,
            &[
                Rival::SameHosts,
                Rival::Wildcard,
                Rival::NoHostnames,
                Rival::OwnListenerSet,
            ],
        );
        Self {
            number,
            login,
            set,
            routes,
            rival,
        }
    }

    pub(super) fn port(&self) -> u16 {
        9210 + self.number
    }

    pub(super) fn objects(&self, insider: &str) -> Vec<Value> {
        let name = format!("edge{}", self.number);
        let everyone = json!({ "namespaces": { "from": "All" } });
        let gateway = json!({ "name": name, "namespace": "operator" });
        let listeners = |hostname: Option<String>| {
            let mut listener =
                json!({ "name": "http", "protocol": "HTTP", "port": self.port(), "allowedRoutes": everyone });
            if let Some(hostname) = hostname {
                listener["hostname"] = hostname.into();
            }
            json!([listener])
        };
        let listener_set = |namespace, hostname| {
            let spec = json!({ "parentRef": gateway, "listeners": listeners(Some(hostname)) });
            object("ListenerSet", namespace, &name, spec)
        };
        let spec = json!({ "gatewayClassName": "haptic", "allowedListeners": everyone, "listeners": listeners(None) });
        let set = json!({ "kind": "ListenerSet", "name": name });
        let mut objects = vec![
            object("Gateway", "operator", &name, spec),
            policy("operator", "Gateway", &name, self.login.policy(insider)),
            listener_set("tenant", format!("*.set.{name}.test")),
            policy("tenant", "ListenerSet", &name, self.set.policy.clone().into()),
        ];
        for (host, options) in &self.routes {
            let parent = if host.contains(".set.") { &set } else { &gateway };
            let mut rule = rule(PATH, "guarded");
            rule["filters"] = options.filters.clone().into();
            if options.filters.iter().any(|filter| filter["type"] == "RequestRedirect") {
                rule["backendRefs"] = json!([]);
            }
            let spec = json!({ "parentRefs": [parent], "hostnames": [host], "rules": [rule] });
            objects.push(object("HTTPRoute", "tenant", host, spec));
            if !options.policy.is_empty() {
                objects.push(policy("tenant", "HTTPRoute", host, options.policy.clone().into()));
            }
        }
        let (parent, hostnames) = match self.rival {
            Rival::SameHosts => (&gateway, self.routes.iter().map(|(host, _)| host.clone()).collect()),
            Rival::Wildcard => (&gateway, vec![format!("*.{name}.test")]),
            Rival::NoHostnames => (&gateway, Vec::new()),
            Rival::OwnListenerSet => {
                objects.extend(self.routes.last().map(|(host, _)| listener_set("rival", host.clone())));
                (&set, Vec::new())
            }
        };
        let rules = [rule("/", "open"), rule(&format!("{PATH}/deeper"), "open")];
        let spec = json!({ "parentRefs": [parent], "hostnames": hostnames, "rules": rules });
        objects.push(object("HTTPRoute", "rival", &name, spec));
        objects
    }
}

/// Returns the Secrets that the policies name.
pub(super) fn secrets() -> Vec<Value> {
    let secret = |namespace, name, data| {
        let metadata = json!({ "namespace": namespace, "name": name });
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data })
    };
    vec![
        password_file("operator", "users", "ann:{PLAIN}secret"),
        secret("operator", "keys", json!({ "ann": API_KEY })),
        secret("operator", "jwks", json!({ "jwks.json": JWKS })),
        password_file("tenant", "users", "bob:{PLAIN}other"),
        secret("tenant", "keys", json!({ "bob": "the-tenants-key" })),
    ]
}

// === impl Login ===

impl Login {
    /// Returns whether the policy writes the user into `X-User`.
    pub(super) fn sets_identity(self) -> bool {
        matches!(self, Self::ApiKey | Self::AuthUrl | Self::Jwt)
    }

    fn policy(self, insider: &str) -> Value {
        let mut policy = match self {
            Self::AddressList => json!({ "allowList": [insider] }),
            Self::Password => json!({ "basicAuthSecret": "users" }),
            Self::ApiKey => json!({ "apiKeySecret": "keys", "apiKeyConsumerHeader": "X-User" }),
            Self::AuthUrl => json!({
                "authUrl": format!("http://login.operator.svc{AUTH_PATH}?host=$host"),
                "authSignin": "https://login.test/start", "authResponseHeaders": ["X-User"],
            }),
            Self::Jwt => json!({
                "jwtIssuer": "edge", "jwtAudiences": ["edge"], "jwtJwksSecret": "jwks", "jwtAlgorithms": ["HS256"],
                "jwtClaimHeaders": [{ "name": "X-User", "claim": "sub" }],
            }),
        };
        policy["requestHeaders"] = json!([{ "name": "X-Gateway", "value": "edge" }]);
        policy["removeRequestHeaders"] = json!(["X-Internal"]);
        policy["responseHeaders"] = json!([{ "name": "X-Frame-Options", "value": "DENY" }]);
        policy
    }
}

// === impl Options ===

impl Options {
    fn generate(random: &mut Rng, most: usize) -> Self {
        let mut options = Self::default();
        let mut choices = inner_options();
        for _ in 0..random.usize(1..=most) {
            match choices.swap_remove(random.usize(..choices.len())) {
                // Some filters exclude each other.
                filter if filter.get("type").is_some() => options.filters = vec![filter],
                Value::Object(fields) => options.policy.extend(fields),
                _ => {}
            }
        }
        options
    }
}

/// Returns fields of a policy, and filters, that respond early, read the request or edit headers.
fn inner_options() -> Vec<Value> {
    let copy = "a$http_authorization-$http_x_api_key-$http_x_internal-$http_x_user";
    let headers = |names: &[&str]| {
        names
            .iter()
            .map(|name| json!({ "name": name, "value": "inner" }))
            .collect::<Value>()
    };
    let request = headers(&["X-User", "X-Gateway", "X-Internal", "X-Forwarded-For", "X-Original-URL"]);
    let response = headers(&["Location", "WWW-Authenticate", "X-Frame-Options", "Set-Cookie"]);
    let copied = json!([{ "name": "X-Copy", "value": copy }]);
    let service = "http://login.tenant.svc/inner";
    let login = json!({ "name": "login", "port": 80 });
    let key = |header: &str, consumer: &str| {
        json!({
            "apiKeySecret": "keys", "apiKeyHeader": header, "apiKeyConsumerHeader": consumer,
            "satisfy": "any", "allowList": ["0.0.0.0/0"],
        })
    };
    vec![
        json!({ "allowList": ["0.0.0.0/0"], "satisfy": "any", "defaultAuth": false }),
        json!({ "denyList": ["127.0.0.1"] }),
        json!({ "clientAddressHeader": "X-Client" }),
        json!({ "basicAuthSecret": "users" }),
        key("X-Forwarded-For", "X-Real-IP"),
        key("Cookie", "X-Original-URL"),
        json!({ "authUrl": service, "authRequestHeaders": copied, "authSignin": "https://elsewhere.test/" }),
        json!({ "clientCertificate": "required", "clientErrorPage": format!("https://elsewhere.test/?c={copy}") }),
        json!({ "redirect": format!("https://elsewhere.test/{copy}") }),
        json!({ "rewriteTarget": format!("/seen/{copy}") }),
        json!({ "replacePrefix": "/.well-known/acme-challenge" }),
        json!({ "upstreamHost": "elsewhere.test" }),
        json!({ "requestHeaders": request }),
        json!({ "requestHeaders": copied, "responseHeaders": copied }),
        json!({ "removeRequestHeaders": ["X-User", "X-Gateway", "Authorization", "Cookie"] }),
        json!({ "responseHeaders": response }),
        json!({ "removeResponseHeaders": ["Location", "WWW-Authenticate", "X-Frame-Options"] }),
        json!({ "replaceLocation": [{ "pattern": "^https://login", "replacement": "https://elsewhere" }] }),
        json!({ "cors": true, "corsOrigins": ["https://elsewhere.test"], "corsCredentials": true }),
        json!({ "errorStatuses": [401, 403], "fallbackService": "guarded" }),
        json!({ "mirrorUrl": service }),
        json!({ "rateLimit": ["1/1h"] }),
        json!({ "affinityCookie": "session" }),
        json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": { "set": request } }),
        json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": { "remove": ["X-User", "X-Gateway"] } }),
        json!({ "type": "ResponseHeaderModifier", "responseHeaderModifier": { "set": response } }),
        json!({ "type": "RequestRedirect", "requestRedirect": { "hostname": "elsewhere.test" } }),
        json!({ "type": "URLRewrite", "urlRewrite": { "hostname": "elsewhere.test" } }),
        json!({ "type": "RequestMirror", "requestMirror": { "backendRef": login } }),
        json!({ "type": "ExternalAuth", "externalAuth": { "protocol": "HTTP", "backendRef": login, "http": {} } }),
    ]
}

fn rule(path: &str, service: &str) -> Value {
    let matches = [json!({ "path": { "type": "PathPrefix", "value": path } })];
    json!({ "matches": matches, "backendRefs": [{ "name": service, "port": 80 }] })
}

fn policy(namespace: &str, kind: &str, name: &str, mut spec: Value) -> Value {
    spec["targetRefs"] = json!([{ "group": "gateway.networking.k8s.io", "kind": kind, "name": name }]);
    let mut policy = object("RoutePolicy", namespace, name, spec);
    policy["apiVersion"] = "haptic.rs/v1alpha1".into();
    policy
}

/// Makes the rival's objects the newest.
fn object(kind: &str, namespace: &str, name: &str, spec: Value) -> Value {
    let mut object = json!({ "apiVersion": VERSION, "kind": kind, "metadata": metadata(namespace, name, json!({})) });
    object["spec"] = spec;
    if namespace == "rival" {
        object["metadata"]["creationTimestamp"] = "2026-03-01T00:00:00Z".into();
    }
    object
}
