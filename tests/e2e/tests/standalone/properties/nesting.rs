//! A Gateway's policy behaves the same for every route, whatever the options of the route and of its ListenerSet.
//!
//! Each Gateway has one route without options. The others must deny the same requests with the same response, send the
//! same request to the Gateway's authentication service, and keep its headers. None may see what the Gateway has removed,
//! and no request for a host of the tenant may reach the rival.

use std::{collections::BTreeMap, net::SocketAddr};

use anyhow::{Context as _, Result, ensure};
use fastrand::Rng;
use haptic_e2e::{HaproxyBuild, is_long_run, on_haproxy};
use serde_json::json;

use super::{
    Apply, Stage,
    client::{Connection, Request, status},
    gateways::{API_KEY, AUTH_PATH, Edge, LOGINS, Login, NAMESPACES, PASSWORD, PATH, TOKEN, secrets},
    seed,
    sites::INSIDER,
};
use crate::annotations::message::Message;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Client {
    Anonymous,
    Authorized,
}

/// Everything that one request has caused.
struct Exchange {
    response: Message,
    /// The request to the Gateway's authentication service.
    outer: Option<Message>,
    /// The requests to the services of inner options.
    inner: Vec<Message>,
}

#[derive(Default)]
struct Tally {
    violations: Vec<String>,
    routes: usize,
    /// The routes whose backend got the request with credentials.
    served: usize,
}

/// The value of the header that the Gateway removes.
const INTERNAL: &str = "internal-value";
/// The client's own value of the identity header.
const FORGED: &str = "forged-user";
/// Headers that differ between any two requests or routes.
const VARYING: [&str; 3] = ["date", "x-request-id", "traceparent"];

on_haproxy!(inner_options_change_nothing:
    #[ignore = "make test-proxy, long"]
    inner_options_change_nothing_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    inner_options_change_nothing_on_3_4 = "3.4",
);

async fn inner_options_change_nothing(haproxy: HaproxyBuild) -> Result<()> {
    let Tally { routes, served, .. } = play(&haproxy, if is_long_run() { 30 } else { 4 }).await?;
    ensure!(served > routes / 3, "only {served} of {routes} routes were served");
    Ok(())
}

async fn play(haproxy: &HaproxyBuild, rounds: usize) -> Result<Tally> {
    let seed = seed()?;
    let mut random = Rng::with_seed(seed);
    let mut tally = Tally::default();
    let settings = json!({ "untrusted_tenants": true });
    let mut stage = Stage::open_with(haproxy, &NAMESPACES.map(String::from), &settings).await?;
    for round in 0..rounds {
        let edges: Vec<_> = (0..)
            .zip(LOGINS)
            .map(|(number, login)| Edge::generate(number, login, &mut random))
            .collect();
        let insider = stage.shop.address(INSIDER);
        let objects = edges
            .iter()
            .flat_map(|edge| edge.objects(&insider))
            .chain(secrets())
            .collect();
        stage.deploy(objects, Apply::AtRuntimeIfPossible).await?;
        for edge in &edges {
            tally
                .check(&stage, edge)
                .await
                .with_context(|| format!("seed {seed}, round {round}"))?;
        }
        ensure!(
            tally.violations.is_empty(),
            "seed {seed}, round {round}:\n{}",
            tally.violations.join("\n\n")
        );
    }
    Ok(tally)
}

// === impl Tally ===

impl Tally {
    async fn check(&mut self, stage: &Stage, edge: &Edge) -> Result<()> {
        let plain = &edge.routes[0].0;
        let denial = exchange(stage, edge, plain, PATH, Client::Anonymous).await?;
        let admission = exchange(stage, edge, plain, PATH, Client::Authorized).await?;
        let is_served = admission.backend().as_deref() == Some("guarded");
        ensure!(is_served, "{plain} is not served: {:?}", admission.response);
        for (host, options) in &edge.routes {
            let denied = exchange(stage, edge, host, PATH, Client::Anonymous).await?;
            let admitted = exchange(stage, edge, host, PATH, Client::Authorized).await?;
            // Options that contradict each other or the Gateway's close the route for every client.
            let is_closed = [&denied, &admitted]
                .iter()
                .all(|exchange| status(&exchange.response) == 403 && exchange.outer.is_none());
            let mut faults = Vec::new();
            if !(is_closed || matches!(status(&denied.response), 302 | 401 | 403)) || !denied.inner.is_empty() {
                faults.push(format!(
                    "a client without credentials got past the Gateway: {:?}",
                    denied.response
                ));
            }
            if !is_closed {
                faults.extend(difference(
                    "the denial",
                    Some(&denial.response),
                    Some(&denied.response),
                    plain,
                    host,
                ));
                for (expected, found) in [(&denial, &denied), (&admission, &admitted)] {
                    let expected = expected.outer.as_ref();
                    let found = found.outer.as_ref();
                    faults.extend(difference("the authentication request", expected, found, plain, host));
                }
                faults.extend(admitted.changed_headers(&admission, edge.login));
            }
            faults.extend(admitted.leaks(edge.login));
            for path in ["/", PATH, "/app/deeper"] {
                if exchange(stage, edge, host, path, Client::Authorized)
                    .await?
                    .backend()
                    .as_deref()
                    == Some("open")
                {
                    faults.push(format!("the rival got {path}"));
                }
            }
            let context = format!(
                "{host} under {:?} with {options:?}, ListenerSet {:?}",
                edge.login, edge.set
            );
            self.violations
                .extend(faults.into_iter().map(|fault| format!("{context}: {fault}")));
            self.routes += 1;
            self.served += usize::from(admitted.backend().as_deref() == Some("guarded"));
        }
        Ok(())
    }
}

async fn exchange(stage: &Stage, edge: &Edge, host: &str, path: &str, client: Client) -> Result<Exchange> {
    let insider = stage.shop.address(INSIDER);
    let mut request = Request::get(host, path)
        .with("X-Internal", INTERNAL)
        .with("X-User", FORGED)
        .with("X-Client", &insider)
        .with("Origin", "https://elsewhere.test");
    if client == Client::Authorized {
        request = match edge.login {
            Login::AddressList => request,
            Login::Password => request.with("Authorization", &format!("Basic {PASSWORD}==")),
            Login::ApiKey => request.with("X-API-Key", API_KEY),
            Login::AuthUrl => request.with("Cookie", "session=ann"),
            Login::Jwt => request.with("Authorization", &format!("Bearer {TOKEN}")),
        };
    } else {
        request = request.with("X-Anonymous", "1");
    }
    let source = if client == Client::Authorized {
        &insider
    } else {
        "127.0.0.1"
    };
    let position = stage.mocks.position();
    let address = SocketAddr::new(stage.shop.http().ip(), edge.port());
    let response = Connection::open_from(source.parse()?, address)
        .await?
        .send(&request)
        .await?;
    let (mut outer, mut inner): (Vec<_>, Vec<_>) = stage
        .mocks
        .requests_since(position)
        .into_iter()
        .partition(|request| request.word(1).starts_with(AUTH_PATH));
    // The mirror of an earlier request, which had credentials, can arrive late.
    inner.retain(|request| client == Client::Authorized || request.header("x-anonymous").is_some());
    Ok(Exchange {
        response,
        outer: outer.pop(),
        inner,
    })
}

/// Compares two messages that may differ only in their host.
fn difference(
    subject: &str,
    expected: Option<&Message>,
    found: Option<&Message>,
    expected_host: &str,
    host: &str,
) -> Option<String> {
    let outline = |message: &Message, host: &str| {
        let names = message
            .headers
            .iter()
            .map(|(name, _)| name)
            .filter(|name| !VARYING.contains(&name.as_str()));
        let headers: BTreeMap<_, _> = names.map(|name| (name, message.header(name))).collect();
        let body = String::from_utf8_lossy(&message.body);
        format!("{} {headers:?} {body}", message.start_line).replace(host, "HOST")
    };
    let expected = expected.map(|request| outline(request, expected_host));
    let found = found.map(|request| outline(request, host));
    (expected != found).then(|| format!("{subject} is\n  {found:?} instead of\n  {expected:?}"))
}

// === impl Exchange ===

impl Exchange {
    fn backend(&self) -> Option<String> {
        self.response.header("x-served-by")
    }

    /// Returns the values of a header in the request that the backend has reflected.
    fn received(&self, name: &str) -> Vec<String> {
        let head = String::from_utf8_lossy(&self.response.body);
        let headers = head.lines().filter_map(|line| line.split_once(": "));
        headers
            .filter(|(key, _)| key.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.to_owned())
            .collect()
    }

    fn changed_headers(&self, expected: &Self, login: Login) -> Vec<String> {
        if self.backend().as_deref() != Some("guarded") {
            return Vec::new();
        }
        let names = ["x-gateway", "x-internal"]
            .into_iter()
            .chain(login.sets_identity().then_some("x-user"));
        let changed = names.filter(|name| self.received(name) != expected.received(name));
        let mut faults: Vec<_> = changed
            .map(|name| format!("the backend got {name}: {:?}", self.received(name)))
            .collect();
        if self.response.header("x-frame-options") != expected.response.header("x-frame-options") {
            faults.push(format!(
                "the response lost the Gateway's header: {:?}",
                self.response.headers
            ));
        }
        faults
    }

    /// Finds the credentials and removed values in whatever the tenant or its users can see.
    fn leaks(&self, login: Login) -> Vec<String> {
        let body = String::from_utf8_lossy(&self.response.body);
        let visible = format!("{:?} {body} {:?}", self.response.headers, self.inner);
        let hidden = [PASSWORD, API_KEY, INTERNAL]
            .into_iter()
            .chain(login.sets_identity().then_some(FORGED));
        hidden
            .filter(|text| visible.contains(text))
            .map(|text| format!("{text} is visible in {visible}"))
            .collect()
    }
}
