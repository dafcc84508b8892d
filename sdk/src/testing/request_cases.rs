//! Runs the cases of a request handler locally.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    net::IpAddr,
    path::Path,
};

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::{
    Decision, Edits, HeaderEdit, HttpRequest, Request, RequestHandler, Response, ResponseHead,
    testing::{Handler, request, response},
};

/// A `case.json`. `haptic plugin test` rejects unknown fields and applies `grants`.
#[derive(Deserialize)]
struct Case {
    #[serde(default)]
    config: Value,
    #[serde(default)]
    settings: Value,
    #[serde(default)]
    secrets: BTreeMap<String, String>,
    #[serde(default)]
    http: Vec<CannedCall>,
    #[serde(default)]
    requests: Vec<RequestText>,
    expect: Option<Rejection>,
}

#[derive(Deserialize)]
struct Rejection {
    config_refused: String,
}

#[derive(Deserialize)]
struct CannedCall {
    method: Option<String>,
    url: String,
    response: Option<ResponseText>,
    #[serde(default)]
    error: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RequestText {
    method: Option<String>,
    url: String,
    #[serde(default)]
    headers: Vec<String>,
    client: Option<IpAddr>,
    route: Option<String>,
    #[serde(default)]
    body: String,
    body_complete: Option<bool>,
    claims: Option<Map<String, Value>>,
    response: Option<HeadText>,
    expect: Option<DecisionText>,
    #[serde(default)]
    effects: BTreeSet<String>,
}

#[derive(Deserialize)]
struct HeadText {
    status: u16,
    #[serde(default)]
    headers: Vec<String>,
    context: Option<String>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum DecisionText {
    Continue {
        #[serde(default)]
        request: Vec<EditText>,
        #[serde(default)]
        response: Vec<EditText>,
    },
    Respond(ResponseText),
    Failed(String),
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum EditText {
    Set(String),
    Add(String),
    Remove(String),
}

#[derive(Debug, PartialEq, Deserialize)]
struct ResponseText {
    status: u16,
    #[serde(default)]
    headers: Vec<String>,
    #[serde(default)]
    body: String,
}

/// Runs the cases of a request handler. `haptic plugin test --bless` records their expectations.
///
/// # Panics
///
/// Panics if a case fails or cannot be read, or if there are no cases.
pub fn check_request_cases<H: RequestHandler>(cases: impl AsRef<Path>) {
    let cases = cases.as_ref();
    let entries = fs::read_dir(cases).unwrap_or_else(|error| panic!("reading {}: {error}", cases.display()));
    let mut paths: Vec<_> = entries
        .flatten()
        .map(|entry| entry.path().join("case.json"))
        .filter(|path| path.is_file())
        .collect();
    paths.sort();
    assert!(!paths.is_empty(), "there are no cases in {}", cases.display());
    let check = |path: &Path| {
        check_case::<H>(path)
            .err()
            .map(|error| format!("{}: {error}", path.display()))
    };
    let failures: Vec<String> = paths.iter().filter_map(|path| check(path)).collect();
    assert!(
        failures.is_empty(),
        "{} of {} cases failed:\n{}",
        failures.len(),
        paths.len(),
        failures.join("\n")
    );
}

fn check_case<H: RequestHandler>(path: &Path) -> Result<(), String> {
    let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
    let Case {
        config,
        settings,
        secrets,
        http,
        requests,
        expect,
    } = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    let started = Handler::<H>::new(config, settings);
    let expected = expect.map(|rejection| rejection.config_refused);
    let actual = started.as_ref().err();
    if expected.as_ref() != actual {
        return Err(format!("expected the rejection {expected:?}\n  but got {actual:?}"));
    }
    let Ok(handler) = started else { return Ok(()) };
    let handler = secrets
        .into_iter()
        .fold(handler, |handler, (name, value)| handler.with_secret(name, value));
    let mut handler = handler.with_http(move |sent| canned_response(&http, sent));
    for file in fs::read_dir(path.with_file_name("../../data"))
        .into_iter()
        .flatten()
        .flatten()
    {
        let content = fs::read(file.path()).map_err(|error| format!("{}: {error}", file.path().display()))?;
        handler = handler.with_data(file.file_name().to_string_lossy(), content);
    }
    // The contexts of the requests that have had no response yet.
    let mut contexts: BTreeMap<_, Vec<Vec<u8>>> = BTreeMap::new();
    for (text, number) in requests.iter().zip(1..) {
        let request = text.to_request();
        let pending = contexts
            .entry((request.client, request.authority.clone(), request.target.clone()))
            .or_default();
        let result = if let Some(HeadText {
            status,
            headers,
            context,
        }) = &text.response
        {
            let kept = pending.pop().unwrap_or_default();
            handler.handle_response(&ResponseHead {
                headers: headers.iter().map(|line| field(line)).collect(),
                context: context.clone().map_or(kept, String::into_bytes),
                ..response(&request, *status)
            })
        } else {
            let result = handler.handle(&request);
            pending.push(handler.context());
            result
        };
        let actual = result.map_or_else(|error| DecisionText::Failed(error.to_string()), DecisionText::from);
        if text.expect.as_ref() != Some(&actual) {
            return Err(format!(
                "request {number}\n  expected {:?}\n  but got  {actual:?}",
                text.expect
            ));
        }
        let effects = BTreeSet::from_iter(handler.effects());
        if effects != text.effects {
            return Err(format!(
                "request {number}\n  expected the effects {:?}\n  but got {effects:?}",
                text.effects
            ));
        }
    }
    Ok(())
}

fn canned_response(calls: &[CannedCall], HttpRequest { method, url, .. }: &HttpRequest) -> Result<Response, String> {
    let call = calls
        .iter()
        .find(|call| call.url == *url && call.method.as_deref().unwrap_or("GET") == method);
    let call = call.ok_or_else(|| format!("the case has no response for `{method} {url}`"))?;
    let ResponseText { status, headers, body } = call.response.as_ref().ok_or_else(|| call.error.clone())?;
    Ok(Response {
        status: *status,
        headers: headers.iter().map(|line| field(line)).collect(),
        body: body.clone().into(),
    })
}

fn field(line: &str) -> (String, Vec<u8>) {
    let (name, value) = line.split_once(':').expect("a header is written as `name: value`");
    (
        name.to_ascii_lowercase(),
        value.strip_prefix(' ').unwrap_or(value).into(),
    )
}

fn line(name: &str, value: &[u8]) -> String {
    format!("{}: {}", name.to_ascii_lowercase(), String::from_utf8_lossy(value))
}

// === impl RequestText ===

impl RequestText {
    fn to_request(&self) -> Request {
        let mut request = request(self.method.as_deref().unwrap_or("GET"), &self.url);
        request.headers.extend(self.headers.iter().map(|line| field(line)));
        Request {
            client: self.client.unwrap_or(request.client),
            route: self.route.clone().unwrap_or(request.route),
            body: self.body.clone().into(),
            is_body_complete: self.body_complete.unwrap_or(true),
            claims: self.claims.clone(),
            ..request
        }
    }
}

// === impl DecisionText ===

impl From<Decision> for DecisionText {
    fn from(decision: Decision) -> Self {
        let edit = |edit: &HeaderEdit| match edit {
            HeaderEdit::Set(name, value) => EditText::Set(line(name, value)),
            HeaderEdit::Add(name, value) => EditText::Add(line(name, value)),
            HeaderEdit::Remove(name) => EditText::Remove(name.to_ascii_lowercase()),
        };
        match decision {
            Decision::Continue(Edits { request, response }) => Self::Continue {
                request: request.iter().map(edit).collect(),
                response: response.iter().map(edit).collect(),
            },
            Decision::Respond(Response { status, headers, body }) => Self::Respond(ResponseText {
                status,
                headers: headers.iter().map(|(name, value)| line(name, value)).collect(),
                body: String::from_utf8_lossy(&body).into_owned(),
            }),
        }
    }
}
