//! The `request` assertion: prepares the requests of a test, and compares their outcomes with the expectations.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use haptic_api::{Assertion, AssertionType, BackendResponse, ExpectedBackendRequest, ExpectedOutcome, TestRequest};
use haptic_config::ConfigCheckBudget;
use haptic_model::{BindRecord, Plan, Rendered, ServerAddress};
use reqwest::{
    Method, StatusCode,
    header::{HeaderName, HeaderValue},
};
use serde::{Deserialize, Serialize};

use crate::{
    config_check::Cancellation,
    validation_tests::{AssertionResult, TestRun, assertion::regex},
};

const DEFAULT_SOURCE_V4: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const DEFAULT_SOURCE_V6: IpAddr = IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1));
const QUOTED_CHARACTERS: usize = 200;

/// Sends requests through an isolated HAProxy.
pub trait RequestRunner: Sync {
    /// Starts one HAProxy on `rendered` and returns the outcome of each request of the scenario, in order. Blocks.
    fn run(
        &self,
        rendered: &Rendered,
        scenario: &Scenario,
        budget: ConfigCheckBudget,
        cancelled: &Cancellation,
    ) -> Result<Vec<Result<Exchange, String>>, RunError>;
}

/// The handling of `request` assertions in a test run.
#[derive(Clone, Copy)]
pub enum Requests<'a> {
    /// Skips them for this reason.
    Skip(&'static str),
    /// Skips them if this machine cannot isolate HAProxy.
    IfPossible(&'a dyn RequestRunner),
    /// Fails them if this machine cannot isolate HAProxy.
    Required(&'a dyn RequestRunner),
}

/// The reason why no request was sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RunError {
    /// This machine cannot isolate HAProxy.
    Unsupported(String),
    Failed(String),
}

/// The mock servers and the requests of one test.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Scenario {
    /// The addresses that must exist.
    pub addresses: BTreeSet<IpAddr>,
    pub servers: BTreeSet<SocketAddr>,
    pub requests: Vec<PreparedRequest>,
}

/// A validated request with its defaults filled in.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PreparedRequest {
    pub source: IpAddr,
    pub destination: SocketAddr,
    /// The server name, if the request uses TLS. It is empty to send none.
    pub sni: Option<String>,
    pub method: String,
    pub path: String,
    pub headers: Vec<(String, String)>,
    pub body: String,
    pub backend_response: BackendResponse,
}

/// The outcome of a request that got a response.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Exchange {
    pub status: u16,
    pub headers: Headers,
    pub body: String,
    /// The backends that handled it. There are several if HAProxy connects to itself.
    pub backends: Vec<String>,
    pub received: Vec<ReceivedRequest>,
    /// HAProxy's alerts during the whole test, such as Lua errors.
    pub alerts: Vec<String>,
    /// The possible reasons why a check of the request has failed.
    pub check_errors: Vec<String>,
}

/// A request that a mock server received.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReceivedRequest {
    pub server: SocketAddr,
    pub method: String,
    pub path: String,
    pub headers: Headers,
}

/// Header values by lower-case name.
pub type Headers = BTreeMap<String, Vec<String>>;

/// Evaluates the `request` assertions among `assertions` with one HAProxy, and returns their results by index.
pub(super) fn evaluate(
    run: &TestRun<'_>,
    rendered: Result<&Rendered, &String>,
    assertions: &[Assertion],
) -> BTreeMap<usize, AssertionResult> {
    let mut results = BTreeMap::new();
    let mut indexes = Vec::new();
    let mut requests = Vec::new();
    for (index, assertion) in assertions.iter().enumerate() {
        if assertion.kind != AssertionType::Request {
            continue;
        }
        let rendered = rendered.map_err(String::clone);
        match rendered.and_then(|rendered| prepare(assertion, &rendered.plan)) {
            Ok(request) => {
                indexes.push(index);
                requests.push(request);
            }
            Err(error) => drop(results.insert(index, AssertionResult::from_outcome(assertion, Err(error)))),
        }
    }
    let Some(rendered) = rendered.ok().filter(|_| !requests.is_empty()) else {
        return results;
    };
    let outcomes = match run.requests {
        Requests::Skip(reason) => Err(RunError::Unsupported(reason.to_owned())),
        Requests::IfPossible(runner) | Requests::Required(runner) => {
            let scenario = Scenario::new(&rendered.plan, requests);
            runner.run(rendered, &scenario, run.candidate.settings.check_budget, run.cancelled)
        }
    };
    for (position, index) in indexes.into_iter().enumerate() {
        let assertion = &assertions[index];
        let result = match outcomes.as_ref().map(|outcomes| &outcomes[position]) {
            Ok(Ok(exchange)) => AssertionResult::from_outcome(assertion, compare(assertion, exchange)),
            Err(RunError::Unsupported(reason)) if !matches!(run.requests, Requests::Required(_)) => AssertionResult {
                skipped: Some(reason.clone()),
                ..AssertionResult::from_outcome(assertion, Ok(()))
            },
            Ok(Err(error)) | Err(RunError::Unsupported(error) | RunError::Failed(error)) => {
                AssertionResult::from_outcome(assertion, Err(error.clone()))
            }
        };
        results.insert(index, result);
    }
    results
}

// === impl Scenario ===

impl Scenario {
    /// Plans a mock for every server with an IP address, except those that are listeners of HAProxy itself.
    fn new(plan: &Plan, requests: Vec<PreparedRequest>) -> Self {
        let is_listener = |server: &SocketAddr| {
            let on_port = plan.binds.iter().filter(|bind| bind.port == server.port());
            on_port
                .map(specific_address)
                .any(|bound| bound.map_or(server.ip().is_loopback(), |ip| ip == server.ip()))
        };
        let records = plan.backends.values().flat_map(|backend| &backend.servers);
        let servers = records.filter_map(|server| match server.address {
            ServerAddress::Ip(ip) => Some(SocketAddr::new(ip.to_canonical(), server.port)),
            ServerAddress::Host(_) => None,
        });
        let servers: BTreeSet<_> = servers.filter(|server| !is_listener(server)).collect();
        let listeners = plan.binds.iter().filter_map(specific_address);
        let clients = requests.iter().map(|request| request.source);
        Self {
            addresses: servers
                .iter()
                .map(SocketAddr::ip)
                .chain(listeners)
                .chain(clients)
                .collect(),
            servers,
            requests,
        }
    }
}

fn specific_address(bind: &BindRecord) -> Option<IpAddr> {
    bind.address.filter(|address| !address.is_unspecified())
}

/// Validates an assertion, so that its errors are reported even where requests are skipped.
fn prepare(assertion: &Assertion, plan: &Plan) -> Result<PreparedRequest, String> {
    let Assertion {
        target,
        pattern,
        expected,
        jsonpath,
        patterns,
        ..
    } = assertion;
    if target.is_some() || pattern.is_some() || !expected.is_null() || jsonpath.is_some() || !patterns.is_empty() {
        return Err("a request assertion takes only `request`, `backendResponse` and `expect`".to_owned());
    }
    let request = assertion.request.clone().unwrap_or_default();
    let expect = assertion
        .expect
        .as_ref()
        .filter(|expect| **expect != ExpectedOutcome::default());
    expect
        .ok_or("`expect` is missing or empty")?
        .body
        .as_deref()
        .map(regex)
        .transpose()?;
    let source = request.source.as_deref().map(str::parse::<IpAddr>).transpose();
    let source = source.map_err(|_| "`request.source` is not an IP address")?;
    let destination = destination(&request, plan, source)?;

    let TestRequest {
        method,
        host,
        path,
        headers,
        body,
        tls,
        sni,
        ..
    } = request;
    if sni.is_some() && !tls {
        return Err("`request.sni` needs `tls: true`".to_owned());
    }
    if headers.keys().any(|name| name.eq_ignore_ascii_case("host")) {
        return Err("set the Host header with `request.host`".to_owned());
    }
    let method = method.unwrap_or_else(|| "GET".to_owned());
    Method::from_bytes(method.as_bytes()).map_err(|_| format!("`{method}` is not a valid method"))?;
    let host = host.unwrap_or_else(|| "localhost".to_owned());
    let host_name = || {
        if host.starts_with('[') {
            ""
        } else {
            host.split(':').next().unwrap_or_default()
        }
        .to_owned()
    };
    let sni = tls.then(|| sni.unwrap_or_else(host_name));
    let headers: Vec<_> = [("host".to_owned(), host)].into_iter().chain(headers).collect();
    let backend_response = assertion.backend_response.clone().unwrap_or_default();
    if backend_response
        .status
        .is_some_and(|status| status < 200 || StatusCode::from_u16(status).is_err())
    {
        return Err("`backendResponse.status` must be from 200 to 999".to_owned());
    }
    for (name, value) in headers
        .iter()
        .map(|(name, value)| (name, value))
        .chain(&backend_response.headers)
    {
        if HeaderName::from_bytes(name.as_bytes()).is_err() || HeaderValue::from_str(value).is_err() {
            return Err(format!("the header {name:?} has an invalid name or value"));
        }
    }
    let source = source.unwrap_or(if destination.is_ipv6() {
        DEFAULT_SOURCE_V6
    } else {
        DEFAULT_SOURCE_V4
    });
    let path = path.unwrap_or_else(|| "/".to_owned());
    Ok(PreparedRequest {
        source,
        destination,
        sni,
        method,
        path,
        headers,
        body,
        backend_response,
    })
}

fn destination(request: &TestRequest, plan: &Plan, source: Option<IpAddr>) -> Result<SocketAddr, String> {
    let default = request
        .port
        .is_none()
        .then_some(if request.tls { "https" } else { "http" });
    let frontend = request.frontend.as_deref().or(default);
    let is_wanted = |bind: &&BindRecord| {
        frontend.is_none_or(|name| *bind.frontend == *name) && request.port.is_none_or(|port| port == bind.port)
    };
    let Some(bind) = plan.binds.iter().find(is_wanted) else {
        let known: BTreeSet<_> = plan
            .binds
            .iter()
            .map(|bind| format!("{}:{}", bind.frontend, bind.port))
            .collect();
        return Err(format!(
            "the render has no listener {}:{}; set `request.frontend` or `request.port` to one that `bind` declares: [{}]",
            frontend.unwrap_or("*"),
            request.port.map_or_else(|| "*".to_owned(), |port| port.to_string()),
            haptic_util::join(known.iter().take(20), ", ")
        ));
    };
    let is_ipv6 = source.or(bind.address).is_some_and(|address| address.is_ipv6());
    let loopback = if is_ipv6 {
        Ipv6Addr::LOCALHOST.into()
    } else {
        Ipv4Addr::LOCALHOST.into()
    };
    Ok(SocketAddr::new(specific_address(bind).unwrap_or(loopback), bind.port))
}

/// Returns every difference from the expectation in one message.
fn compare(assertion: &Assertion, exchange: &Exchange) -> Result<(), String> {
    let expect = assertion.expect.as_ref().ok_or("`expect` is missing")?;
    let mut differences = Vec::new();
    if let Some(status) = expect.status.filter(|status| *status != exchange.status) {
        differences.push(format!("the status is {}, expected {status}", exchange.status));
    }
    differences.extend(compare_headers(
        "response",
        &exchange.headers,
        &expect.headers,
        &expect.absent_headers,
    ));
    if let Some(pattern) = &expect.body
        && !regex(pattern)?.is_match(&exchange.body)
    {
        let start: String = exchange.body.chars().take(QUOTED_CHARACTERS).collect();
        differences.push(format!("`{pattern}` was not found in the body {start:?}"));
    }
    if let Some(backend) = expect
        .backend
        .as_ref()
        .filter(|backend| !exchange.backends.contains(backend))
    {
        differences.push(format!(
            "the backends are [{}], expected {backend}",
            exchange.backends.join(", ")
        ));
    }
    if let Some(expected) = &expect.backend_request {
        let closest = exchange
            .received
            .iter()
            .map(|received| compare_received(received, expected))
            .min_by_key(Vec::len);
        let none = || {
            vec![format!(
                "no mock server received a request, and the status is {}",
                exchange.status
            )]
        };
        differences.extend(closest.unwrap_or_else(none));
    }
    if differences.is_empty() {
        return Ok(());
    }
    differences.extend(exchange.alerts.iter().map(|alert| format!("HAProxy logged: {alert}")));
    differences.extend(exchange.check_errors.iter().cloned());
    Err(differences.join("; "))
}

fn compare_received(received: &ReceivedRequest, expected: &ExpectedBackendRequest) -> Vec<String> {
    let fields = [
        ("server", &received.server.to_string(), &expected.server),
        ("method", &received.method, &expected.method),
        ("path", &received.path, &expected.path),
    ];
    let mut differences = Vec::new();
    for (name, found, expected) in fields {
        if let Some(expected) = expected.as_ref().filter(|expected| *expected != found) {
            differences.push(format!(
                "the backend request's {name} is {found:?}, expected {expected:?}"
            ));
        }
    }
    differences.extend(compare_headers(
        "backend request",
        &received.headers,
        &expected.headers,
        &expected.absent_headers,
    ));
    differences
}

fn compare_headers(owner: &str, found: &Headers, present: &BTreeMap<String, String>, absent: &[String]) -> Vec<String> {
    let expected = present
        .iter()
        .map(|(name, value)| (name, Some(value)))
        .chain(absent.iter().map(|name| (name, None)));
    let describe = |value: Option<&String>| value.map_or_else(|| "absent".to_owned(), |value| format!("{value:?}"));
    let difference = |(name, expected): (&String, Option<&String>)| {
        let found = found.get(&name.to_ascii_lowercase()).map(|values| values.join(", "));
        (found.as_ref() != expected).then(|| {
            format!(
                "the {owner}'s header {name} is {}, expected {}",
                describe(found.as_ref()),
                describe(expected)
            )
        })
    };
    expected.filter_map(difference).collect()
}
