//! Changes of RoutePolicies under load.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use fastrand::Rng;
use futures_util::future::try_join_all;
use haptic_e2e::{Haptic, Load, Shop, Target, builds, eventually, ingress, is_long_run, service};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncWriteExt as _, BufReader},
    net::{TcpSocket, TcpStream},
    time::{MissedTickBehavior, interval, timeout},
};

use super::{PORT, address, apply, backends, gateway, http_listener, object, open, route};
use crate::annotations::{message::Message, mock::Mocks};

/// What a policy protects. Each has the path `/admin` of the host `NAME.test`, and one policy of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    /// An HTTPRoute or its rule, beside an open route for `/`.
    Targeted,
    /// A rule with an ExtensionRef, beside an open rule for `/`.
    Referenced,
    /// An Ingress, beside an open one for `/`.
    Ingress,
    /// The Gateway `guarded` or its listener.
    Gateway,
    /// Another route of that Gateway, whose own policy admits everyone.
    Inner,
}

/// The objects of one version of a policy.
struct Version {
    objects: Vec<Value>,
    /// The status that a permitted client gets.
    status: u16,
}

/// A client with its own source address, which keeps its connection if it can.
struct Client {
    source: SocketAddr,
    address: SocketAddr,
    stream: Option<BufReader<TcpStream>>,
}

const SUBJECTS: [Subject; 5] = [
    Subject::Targeted,
    Subject::Referenced,
    Subject::Ingress,
    Subject::Gateway,
    Subject::Inner,
];
const GUARDED_PORT: u16 = PORT + 1;
/// The last address octets of the client that every version denies, and of one that every valid version admits.
const EXCLUDED: u8 = 7;
const MEMBER: u8 = 8;
const AUTH: u8 = 47;
/// The password `ann:secret`, and a session of the auth mock.
const CREDENTIALS: &str = "Authorization: Basic YW5uOnNlY3JldA==\r\nCookie: session=ann\r\n";
const PROBE_INTERVAL: Duration = Duration::from_millis(3);
const TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn random_policy_changes_cause_no_reload_no_failed_request_and_no_open_moment() -> Result<()> {
    let shop = open(http_listener()).await?;
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "dns_servers": [format!("{}:5353", shop.address(AUTH))] }))?;
    let mut mocks = Mocks::default();
    let login = SocketAddr::new(shop.address(AUTH).parse()?, 9000);
    mocks.start("auth", login).await?;
    shop.apply("login", &[service("login", login, None)])?;
    shop.apply("routes", &routes()?)?;
    let rng = &mut Rng::with_seed(haptic_e2e::seed()?);
    for subject in SUBJECTS {
        shop.apply(subject.name(), &subject.valid_version(&shop, rng, "first").objects)?;
    }
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    apply(&shop, "ready", &[]).await?;
    let processes = haptic.processes()?;

    // These routes share their hosts and their Service with the protected ones.
    let target = |name| Target {
        host: format!("{name}.test"),
        served_by: "web-1".to_owned(),
    };
    let loads = [
        Load::start(address(&shop, PORT), &["targeted", "referenced", "ready"].map(target)),
        Load::start(shop.http(), &[target("ingress")]),
    ];
    let is_done = AtomicBool::new(false);
    let changes = async {
        change_policies(&shop, rng, if is_long_run() { 500 } else { 50 }).await?;
        is_done.store(true, Ordering::Relaxed);
        anyhow::Ok(())
    };
    tokio::try_join!(
        changes,
        try_join_all(SUBJECTS.map(|subject| stays_denied(&shop, subject, &is_done)))
    )?;
    for load in loads {
        load.finish().await.assert_clean();
    }
    assert_eq!(
        haptic.processes()?,
        processes,
        "{:#?}",
        haptic.lines_with(0, &["reload", "because"])
    );
    Ok(())
}

/// Waits for the effect of each change, so that no two are merged.
async fn change_policies(shop: &Shop, rng: &mut Rng, count: usize) -> Result<()> {
    let mut closed = Vec::new();
    for change in 0..count {
        let mut subject = SUBJECTS[rng.usize(..SUBJECTS.len())];
        let text = change.to_string();
        if subject == Subject::Inner && closed.contains(&Subject::Gateway) {
            subject = Subject::Gateway;
        }
        let mut version = subject.valid_version(shop, rng, &text);
        if closed.contains(&subject) {
            closed.retain(|other| *other != subject);
        } else if rng.u8(..4) == 0 {
            version.spoil(subject, rng);
            closed.push(subject);
        }
        shop.apply(subject.name(), &version.objects)?;
        let mut member = Client::new(shop, subject, MEMBER)?;
        eventually(&format!("change {change}: {}", json!(version.objects)), async || {
            let response = member.get(subject, CREDENTIALS).await.ok()?;
            let is_current = response
                .header(&format!("x-{}", subject.name()))
                .is_some_and(|found| found == text);
            (response.word(1) == version.status.to_string() && (is_current || version.status != 200)).then_some(())
        })
        .await;
    }
    Ok(())
}

async fn stays_denied(shop: &Shop, subject: Subject, is_done: &AtomicBool) -> Result<()> {
    let mut excluded = Client::new(shop, subject, EXCLUDED)?;
    let mut ticks = interval(PROBE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let headers = format!("X-Client: {}\r\n", shop.address(MEMBER));
    while !is_done.load(Ordering::Relaxed) {
        ticks.tick().await;
        let response = excluded
            .get(subject, &headers)
            .await
            .with_context(|| format!("probe {subject:?}"))?;
        let is_denied = matches!(response.word(1), "302" | "401" | "403" | "500");
        ensure!(
            is_denied,
            "{subject:?} was open: {response:?}\n{}",
            shop.read(&format!("common/{}.yaml", subject.name()))?
        );
    }
    Ok(())
}

fn routes() -> Result<Vec<Value>> {
    let everything = json!({ "backendRefs": backends("web-1") });
    let admin =
        json!({ "name": "admin", "matches": [{ "path": { "value": "/admin" } }], "backendRefs": backends("web-1") });
    let mut beside = route("beside", json!([everything]));
    beside["spec"]["hostnames"] = json!(["targeted.test"]);
    let mut referring = admin.clone();
    let reference = json!({ "group": "haptic.rs", "kind": "RoutePolicy", "name": "referenced" });
    referring["filters"] = json!([{ "type": "ExtensionRef", "extensionRef": reference }]);
    let guarded = |name| {
        let mut route = route(name, json!([admin]));
        route["spec"]["parentRefs"] = json!([{ "name": "guarded" }]);
        route
    };
    Ok(vec![
        route("targeted", json!([admin])),
        beside,
        route("referenced", json!([referring, everything])),
        serde_json::from_str(&ingress("ingress", "ingress.test", "/admin", &[], "web-1"))?,
        serde_json::from_str(&ingress("beside", "ingress.test", "/", &[], "web-1"))?,
        gateway(
            "guarded",
            json!([{ "name": "http", "protocol": "HTTP", "port": GUARDED_PORT }]),
        ),
        guarded("gateway"),
        guarded("inner"),
    ])
}

fn pick(rng: &mut Rng, choices: &[Value]) -> Value {
    choices[rng.usize(..choices.len())].clone()
}

fn extend(spec: &mut Value, fields: &Value) {
    for (name, value) in fields.as_object().into_iter().flatten() {
        spec[name] = value.clone();
    }
}

// === impl Subject ===

impl Subject {
    fn name(self) -> &'static str {
        match self {
            Self::Targeted => "targeted",
            Self::Referenced => "referenced",
            Self::Ingress => "ingress",
            Self::Gateway => "gateway",
            Self::Inner => "inner",
        }
    }

    /// Returns a policy that sets the response header `X-NAME` to `text`, and then a Secret with passwords.
    fn valid_version(self, shop: &Shop, rng: &mut Rng, text: &str) -> Version {
        let secret = format!("{}-{}", self.name(), rng.u8(..2));
        let mut spec = pick(rng, &self.guards(shop, &secret));
        let optional = [
            json!({ "rateLimit": [format!("{}/1s", rng.u32(50_000..60_000))] }),
            json!({ "connectionLimit": rng.u32(100..200) }),
            json!({ "maxBodySize": rng.u32(1000..2000) }),
            json!({ "cors": true, "corsOrigins": ["https://app.example"] }),
            json!({ "requestHeaders": [{ "name": "X-Change", "value": text }] }),
            json!({ "replacePrefix": format!("/v{text}") }),
            json!({ "responseTimeout": format!("{}s", rng.u8(10..60)) }),
            json!({ "serverMaxConnections": rng.u32(100..104) }),
            json!({ "affinityCookie": "route" }),
        ];
        optional
            .iter()
            .filter(|_| rng.u8(..4) == 0)
            .for_each(|fields| extend(&mut spec, fields));
        spec["responseHeaders"] = json!([{ "name": format!("X-{}", self.name()), "value": text }]);
        extend(&mut spec, &self.targets(rng));
        let mut policy = object("RoutePolicy", self.name(), spec);
        policy["apiVersion"] = json!("haptic.rs/v1alpha1");
        let users = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": secret, "namespace": "shop" },
            "stringData": { "auth": format!("ann:{{PLAIN}}secret\nuser-{text}:{{PLAIN}}{text}") },
        });
        Version {
            objects: vec![policy, users],
            status: 200,
        }
    }

    fn guards(self, shop: &Shop, secret: &str) -> Vec<Value> {
        let member = [shop.address(MEMBER)];
        let excluded = [shop.address(EXCLUDED)];
        let url = "http://login.shop.svc/verify";
        if self == Self::Inner {
            return vec![
                json!({}),
                json!({ "allowList": [member[0], excluded[0]] }),
                json!({ "satisfy": "any", "allowList": excluded, "basicAuthSecret": secret }),
                json!({ "clientAddressHeader": "X-Client", "defaultAuth": false }),
            ];
        }
        vec![
            json!({ "allowList": member }),
            json!({ "denyList": excluded }),
            json!({ "basicAuthSecret": secret }),
            json!({ "authUrl": url, "authResponseHeaders": ["X-User"] }),
            json!({ "authUrl": url, "authSignin": "/login" }),
            json!({ "allowList": member, "basicAuthSecret": secret, "authUrl": url }),
            json!({ "satisfy": "any", "allowList": ["192.0.2.0/24"], "basicAuthSecret": secret }),
            json!({ "satisfy": "any", "allowList": member, "authUrl": url }),
        ]
    }

    fn targets(self, rng: &mut Rng) -> Value {
        let group = "gateway.networking.k8s.io";
        let (mut target, section) = match self {
            Self::Referenced => return json!({}),
            Self::Ingress => (
                json!({ "group": "networking.k8s.io", "kind": "Ingress", "name": self.name() }),
                None,
            ),
            Self::Gateway => (
                json!({ "group": group, "kind": "Gateway", "name": "guarded" }),
                Some("http"),
            ),
            _ => (
                json!({ "group": group, "kind": "HTTPRoute", "name": self.name() }),
                Some("admin"),
            ),
        };
        if let Some(section) = section.filter(|_| rng.bool()) {
            target["sectionName"] = json!(section);
        }
        json!({ "targetRefs": [target] })
    }
}

// === impl Version ===

impl Version {
    /// Makes the policy invalid, or deletes it if its route then still fails closed.
    fn spoil(&mut self, subject: Subject, rng: &mut Rng) {
        if subject == Subject::Referenced && rng.bool() {
            self.objects.remove(0);
            self.status = 500;
            return;
        }
        let errors = [
            json!({ "allowList": ["10.0.0.256"] }),
            json!({ "denyList": 7 }),
            json!({ "alowList": ["192.0.2.0/24"] }),
            json!({ "basicAuthSecret": "missing" }),
            json!({ "authUrl": "login/verify" }),
        ];
        extend(&mut self.objects[0]["spec"], &pick(rng, &errors));
        self.status = 403;
    }
}

// === impl Client ===

impl Client {
    fn new(shop: &Shop, subject: Subject, source: u8) -> Result<Self> {
        let address = match subject {
            Subject::Targeted | Subject::Referenced => address(shop, PORT),
            Subject::Ingress => shop.http(),
            Subject::Gateway | Subject::Inner => address(shop, GUARDED_PORT),
        };
        Ok(Self {
            source: SocketAddr::new(shop.address(source).parse()?, 0),
            address,
            stream: None,
        })
    }

    async fn get(&mut self, subject: Subject, headers: &str) -> Result<Message> {
        let request = format!("GET /admin HTTP/1.1\r\nHost: {}.test\r\n{headers}\r\n", subject.name());
        timeout(TIMEOUT, self.exchange(&request)).await.context("no response")?
    }

    async fn exchange(&mut self, request: &str) -> Result<Message> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => {
                let socket = TcpSocket::new_v4()?;
                socket.bind(self.source)?;
                BufReader::new(socket.connect(self.address).await?)
            }
        };
        stream.write_all(request.as_bytes()).await?;
        let mut response = Message::read_head(&mut stream).await?;
        response.read_body(&mut stream).await?;
        self.stream = response
            .header("connection")
            .is_none_or(|value| value != "close")
            .then_some(stream);
        Ok(response)
    }
}
