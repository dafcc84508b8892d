//! Compares the results of requests with a case's expectations, and with the results from nginx.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::{Map, Value, json};

use super::{
    case::{ComparedHeaders, text},
    client::{Call, Exchange, Request},
    matrix::{Bodies, LARGE_BODY_BYTES},
    message::Message,
    mock::{Role, Seen},
    stage::Stage,
};

/// The checks of one request. A bare status is short for `{status: STATUS}`.
#[derive(Default)]
pub(super) struct Expectation {
    checks: Checks,
    /// The checks as lower-case JSON.
    text: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Checks {
    status: Option<Statuses>,
    headers: Map<String, Value>,
    body: Option<Value>,
    milliseconds: Option<Count>,
    backend: Option<Backends>,
    distinct: Option<Count>,
    saw: Option<SeenChecks>,
    auth: Option<SeenChecks>,
    mirror: Option<SeenChecks>,
}

/// The checks of the requests that a mock received.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct SeenChecks {
    count: Option<Count>,
    method: Option<Value>,
    path: Option<Value>,
    headers: Map<String, Value>,
    body: Option<Count>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Statuses {
    All(u16),
    Sequence(Vec<u16>),
    Counts(BTreeMap<String, Count>),
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Backends {
    All(String),
    Counts(BTreeMap<String, Count>),
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(untagged)]
enum Count {
    Exactly(usize),
    Between(usize, usize),
}

/// The unmet expectations, without duplicates.
#[derive(Default)]
struct Problems(BTreeSet<String>);

/// Limits the length of a value in a failure message.
const MAX_SHOWN_CHARACTERS: usize = 400;

/// Returns whether haptic itself must respond to a request with 401 or 403.
pub(super) fn is_denial(request: &Request) -> bool {
    let denies = |expectation: &Expectation| {
        matches!(expectation.checks.status, Some(Statuses::All(401 | 403))) && expectation.checks.backend.is_none()
    };
    request.expect.as_ref().is_some_and(denies)
        && !request
            .headers
            .keys()
            .any(|header| header.eq_ignore_ascii_case("mock-status"))
}

fn mismatch(subject: &str, matcher: &Value, found: Option<&str>) -> Option<String> {
    (!is_match(matcher, found).unwrap_or(false)).then(|| format!("{subject}: expected {matcher}, got {found:?}"))
}

// === impl Expectation ===

impl<'de> Deserialize<'de> for Expectation {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let value = if value.is_object() {
            value
        } else {
            json!({ "status": value })
        };
        let text = value.to_string().to_lowercase();
        Ok(Self {
            checks: serde_json::from_value(value).map_err(D::Error::custom)?,
            text,
        })
    }
}

impl Expectation {
    /// Returns whether a checked request may arrive after the response.
    pub(super) fn is_asynchronous(&self) -> bool {
        self.checks.mirror.is_some()
    }

    pub(super) fn mentions(&self, word: &str) -> bool {
        self.text.contains(word)
    }

    /// Returns whether it expects status 200, and checks a header or the path that a backend got.
    pub(super) fn checks_an_edit(&self) -> bool {
        let checks = &self.checks;
        matches!(checks.status, None | Some(Statuses::All(200))) && (checks.saw.is_some() || !checks.headers.is_empty())
    }

    fn single_status(&self) -> Option<u16> {
        match self.checks.status {
            None => Some(200),
            Some(Statuses::All(status)) => Some(status),
            Some(_) => None,
        }
    }

    /// Returns the expectations that a reply of the engine does not meet, or `None` if the repetitions must differ.
    pub(super) fn check_reply(&self, status: u16, location: Option<&str>) -> Option<Vec<String>> {
        let expected = self.single_status()?;
        if status != expected {
            return Some(vec![format!("expected {expected}, got {status}")]);
        }
        let matcher = self
            .checks
            .headers
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case("location"));
        Some(
            matcher
                .and_then(|(_, matcher)| mismatch("location", matcher, location))
                .into_iter()
                .collect(),
        )
    }

    /// Returns the expectations that a request to one of `mocks` does not meet, or `None` if HAProxy must fail it.
    pub(super) fn check_forward(&self, mocks: &[&str], target: &str) -> Option<Vec<String>> {
        match self.single_status()? {
            200 => {}
            expected @ (300..=399 | 401 | 403..=405) => {
                return Some(vec![format!("expected {expected}, but it is forwarded")]);
            }
            _ => return None,
        }
        let mut problems = Vec::new();
        if let (Some(Backends::All(expected)), [mock]) = (&self.checks.backend, mocks) {
            problems.extend(mismatch("backend", &json!(expected), Some(mock)));
        }
        // A trace masks the query parameters that a route adds.
        if let Some(matcher) = self.checks.saw.as_ref().and_then(|saw| saw.path.as_ref())
            && !target.contains("***")
        {
            problems.extend(mismatch("path", matcher, Some(target)));
        }
        Some(problems)
    }

    /// Returns the unmet expectations. `previous` is the backend that served the case's previous request.
    pub(super) fn check(&self, stage: &Stage, call: &Call, exchanges: &[Exchange], previous: &str) -> Vec<String> {
        let checks = &self.checks;
        let mut problems = Problems::default();
        let statuses: Vec<_> = exchanges.iter().map(|exchange| exchange.status).collect();
        match checks.status.as_ref().unwrap_or(&Statuses::All(200)) {
            Statuses::All(status) => {
                // The other checks would only repeat this failure.
                if let Some(wrong) = exchanges.iter().find(|exchange| exchange.status != *status) {
                    let location = wrong.response.header("location").unwrap_or_default();
                    return vec![format!(
                        "expected {status}, got {} {location}",
                        wrong.response.start_line
                    )];
                }
            }
            Statuses::Sequence(expected) if *expected == statuses => {}
            Statuses::Sequence(expected) => problems.add(format!("expected {expected:?}, got {statuses:?}")),
            Statuses::Counts(expected) => problems.counts("statuses", expected, statuses.iter().map(u16::to_string)),
        }
        let backend_rejects = call
            .request
            .headers
            .keys()
            .any(|name| name.eq_ignore_ascii_case("mock-status"));
        let wants_none = matches!(&checks.backend, Some(Backends::All(name)) if name == "none");
        for exchange in exchanges {
            problems.headers("response", &checks.headers, &exchange.response);
            problems.text(
                "body",
                checks.body.as_ref(),
                Some(&String::from_utf8_lossy(&exchange.response.body)),
            );
            let milliseconds = usize::try_from(exchange.elapsed.as_millis()).unwrap_or(usize::MAX);
            problems.count("milliseconds", checks.milliseconds, milliseconds);
            let is_denied = matches!(exchange.status, 401 | 403) && !backend_rejects && checks.backend.is_none();
            if let Some(seen) = exchange
                .seen(stage, Role::Backend)
                .first()
                .filter(|_| is_denied || wants_none)
            {
                problems.add(format!("expected no request at a backend, but {} got one", seen.server));
            }
        }
        let served: Vec<_> = exchanges.iter().map(Exchange::served_by).collect();
        match &checks.backend {
            Some(Backends::All(name)) if !wants_none => {
                let name = json!(if name == "previous" { previous } else { name });
                for server in &served {
                    problems.text("backend", Some(&name), Some(server));
                }
            }
            Some(Backends::Counts(expected)) => problems.counts("backends", expected, served.iter().cloned()),
            _ => {}
        }
        problems.count(
            "distinct backends",
            checks.distinct,
            served.iter().collect::<BTreeSet<_>>().len(),
        );
        for (name, role, checks) in [
            ("backend", Role::Backend, &checks.saw),
            ("auth", Role::Auth, &checks.auth),
            ("mirror", Role::Mirror, &checks.mirror),
        ] {
            if let Some(checks) = checks {
                let seen: Vec<_> = exchanges.iter().map(|exchange| exchange.seen(stage, role)).collect();
                problems.seen(name, checks, &seen);
            }
        }
        problems.0.into_iter().collect()
    }
}

/// Returns the violations of what holds for every request, whatever it expects.
pub(super) fn violations(stage: &Stage, call: &Call, exchange: &Exchange) -> Vec<String> {
    let mut problems = Vec::new();
    for seen in [Role::Backend, Role::Auth, Role::Mirror]
        .into_iter()
        .flat_map(|role| exchange.seen(stage, role))
    {
        let target = seen.request.word(1);
        if call.request.head.is_empty() && call.path.starts_with('/') && !target.starts_with('/') {
            problems.push(format!(
                "{} got the target {}, which is not in origin form",
                seen.server,
                shown(Some(target))
            ));
        }
        let sizes = [seen.body_bytes, exchange.response.body.len()];
        let is_large = call.variant.bodies == Bodies::Large && seen.role == Role::Backend && exchange.status == 200;
        if is_large && sizes != [LARGE_BODY_BYTES; 2] {
            problems.push(format!("the request and response bodies arrived with {sizes:?} bytes"));
        }
    }
    problems
}

/// Returns the differences between the results of one request through nginx and through haptic.
pub(super) fn differences(
    stage: &Stage,
    call: &Call,
    compared: &ComparedHeaders,
    nginx: &Exchange,
    haptic: &Exchange,
) -> Vec<String> {
    let [nginx, haptic] = [nginx, haptic].map(|exchange| observations(stage, call, compared, exchange));
    let different = nginx.into_iter().zip(haptic).filter(|(nginx, haptic)| nginx != haptic);
    let describe = |((name, nginx), (_, haptic)): (Observation, Observation)| {
        format!(
            "{name}: nginx has {}, haptic has {}",
            shown(nginx.as_deref()),
            shown(haptic.as_deref())
        )
    };
    different.map(describe).collect()
}

type Observation = (String, Option<String>);

fn observations(stage: &Stage, call: &Call, compared: &ComparedHeaders, exchange: &Exchange) -> Vec<Observation> {
    let response = &exchange.response;
    let absolute = |location: String| {
        let is_path = location.starts_with('/') && !location.starts_with("//");
        if is_path {
            format!("{}://{}{location}", call.variant.scheme, call.host)
        } else {
            location
        }
    };
    let body = (200..300)
        .contains(&exchange.status)
        .then(|| String::from_utf8_lossy(&response.body).into_owned());
    let mut observations = vec![
        ("status".to_owned(), Some(exchange.status.to_string())),
        ("location".to_owned(), response.header("location").map(absolute)),
        ("body".to_owned(), body),
    ];
    observations.extend(
        compared
            .response
            .iter()
            .map(|name| (format!("response {name}"), response.field(name))),
    );
    for (mock, role, headers) in [
        ("backend", Role::Backend, &compared.backend),
        ("auth", Role::Auth, &compared.auth),
    ] {
        let seen = exchange.seen(stage, role).pop();
        let target = seen
            .as_ref()
            .map(|seen| format!("{} at {}", seen.request.word(0), seen.server));
        let path = seen.as_ref().map(|seen| seen.request.word(1).to_owned());
        observations.extend([(format!("{mock} request"), target), (format!("{mock} path"), path)]);
        let header = |name: &str| seen.as_ref()?.request.field(name);
        observations.extend(headers.iter().map(|name| (format!("{mock} {name}"), header(name))));
    }
    observations
}

// === impl Problems ===

impl Problems {
    fn add(&mut self, problem: String) {
        self.0.insert(problem);
    }

    fn text(&mut self, subject: &str, matcher: Option<&Value>, actual: Option<&str>) {
        let Some(matcher) = matcher else { return };
        match is_match(matcher, actual) {
            Ok(true) => {}
            Ok(false) => self.add(format!("{subject}: expected {matcher}, got {}", shown(actual))),
            Err(error) => self.add(format!("{subject}: {error}")),
        }
    }

    fn headers(&mut self, subject: &str, expected: &Map<String, Value>, message: &Message) {
        for (name, matcher) in expected {
            self.text(
                &format!("{subject} {name}"),
                Some(matcher),
                message.field(name).as_deref(),
            );
        }
    }

    fn count(&mut self, subject: &str, expected: Option<Count>, actual: usize) {
        if let Some(expected) = expected.filter(|expected| !expected.contains(actual)) {
            self.add(format!("{subject}: expected {expected:?}, got {actual}"));
        }
    }

    fn counts(&mut self, subject: &str, expected: &BTreeMap<String, Count>, values: impl Iterator<Item = String>) {
        let mut actual = BTreeMap::new();
        for value in values {
            *actual.entry(value).or_insert(0) += 1;
        }
        let all_met = expected
            .iter()
            .all(|(name, count)| count.contains(actual.get(name).copied().unwrap_or(0)));
        if !all_met || actual.keys().any(|name| !expected.contains_key(name)) {
            self.add(format!("{subject}: expected {expected:?}, got {actual:?}"));
        }
    }

    /// Checks the last request that each exchange caused, and the total number of requests.
    fn seen(&mut self, mock: &str, checks: &SeenChecks, exchanges: &[Vec<Seen>]) {
        self.count(
            &format!("{mock} requests"),
            checks.count,
            exchanges.iter().map(Vec::len).sum(),
        );
        if checks.count.is_none() && exchanges.iter().any(Vec::is_empty) {
            self.add(format!("the {mock} got no request"));
        }
        for seen in exchanges.iter().filter_map(|seen| seen.last()) {
            self.text(
                &format!("{mock} method"),
                checks.method.as_ref(),
                Some(seen.request.word(0)),
            );
            self.text(
                &format!("{mock} path"),
                checks.path.as_ref(),
                Some(seen.request.word(1)),
            );
            self.headers(mock, &checks.headers, &seen.request);
            self.count(&format!("{mock} body bytes"), checks.body, seen.body_bytes);
        }
    }
}

// === impl Count ===

impl Count {
    fn contains(self, actual: usize) -> bool {
        match self {
            Self::Exactly(count) => count == actual,
            Self::Between(low, high) => (low..=high).contains(&actual),
        }
    }
}

pub(super) fn is_match(matcher: &Value, actual: Option<&str>) -> Result<bool, regex::Error> {
    match matcher {
        Value::Null => return Ok(actual.is_none()),
        Value::Array(all) => return all.iter().try_fold(true, |met, one| Ok(met && is_match(one, actual)?)),
        _ => {}
    }
    let expected = text(matcher);
    let finds = |pattern: &str| Regex::new(pattern).map(|regex| actual.is_some_and(|actual| regex.is_match(actual)));
    match (expected.strip_prefix('~'), expected.strip_prefix("!~")) {
        (Some(pattern), _) => finds(pattern),
        (_, Some(pattern)) => finds(pattern).map(|found| !found),
        _ => Ok(actual == Some(expected.as_str())),
    }
}

fn shown(value: Option<&str>) -> String {
    value.map_or_else(
        || "none".to_owned(),
        |value| format!("{:?}", value.chars().take(MAX_SHOWN_CHARACTERS).collect::<String>()),
    )
}
