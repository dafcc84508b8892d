//! `http.fetch(url, …)`: a tracked read of the fetched content in the snapshot.
//!
//! A render never uses the network. It records the requests that the snapshot lacks, and its caller fetches them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_model::{Finding, FindingCode, Severity};
use haptic_store::{HttpAccess, HttpRequest};
use minijinja::{
    Error, State, Value,
    value::{Kwargs, Object, ObjectRepr, ValueKind, from_args},
};

use crate::{
    failure::Cause,
    functions::excerpt,
    session::{Session, try_with},
};

/// The name of the global.
pub(crate) const GLOBAL: &str = "http";

/// The maximum size of a URL and its headers together.
const MAX_REQUEST_BYTES: usize = 16 << 10;
/// Headers that select another virtual host, frame the request or change the meaning of the response.
const RESERVED_HEADERS: [&str; 11] = [
    "accept-encoding",
    "connection",
    "content-length",
    "expect",
    "host",
    "if-modified-since",
    "if-none-match",
    "range",
    "te",
    "transfer-encoding",
    "upgrade",
];

/// The global `http`.
#[derive(Debug)]
pub(crate) struct Http;

/// The calls of `http.fetch` that the memo's tracked reads do not cover.
#[derive(Clone, Default)]
pub(crate) struct HttpCalls {
    /// The keys of all calls that ran in the last render, which includes those outside of units and cached snippets.
    pub(crate) keys: BTreeSet<Arc<str>>,
    /// The requests that had no entry, by key. They stay until they are taken, because a cached unit does not repeat
    /// its calls.
    pub(crate) missing: BTreeMap<Arc<str>, Arc<HttpRequest>>,
}

// === impl Http ===

impl Object for Http {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Map
    }

    fn call_method(self: &Arc<Self>, _: &mut State, method: &str, args: &[Value]) -> Result<Value, Error> {
        if method != "fetch" {
            return Err(Cause::usage("`http` supports only `fetch(url, …)`").into());
        }
        let (url, kwargs): (Value, Kwargs) = from_args(args)?;
        let critical = kwargs.get::<Option<bool>>("critical")?.unwrap_or(true);
        let request = Arc::new(request(&url, &kwargs)?);
        try_with(|session| read(session, &request, critical))
    }
}

fn read(session: &mut Session, request: &Arc<HttpRequest>, critical: bool) -> Result<Value, Cause> {
    let snapshot = session.read(request.read());
    let name = excerpt(&request.to_string());
    let allowed = match snapshot.http().access() {
        HttpAccess::Denied => Err("the configuration has no httpSources".to_owned()),
        HttpAccess::Network(policy) => policy.check(request.url()),
        HttpAccess::Fixtures(fixtures) => {
            return fixtures
                .get(request.url())
                .map(|text| Value::from(Arc::clone(text)))
                .ok_or_else(|| {
                    Cause::usage(format!("the test has no fixture for {name}"))
                        .hint("add the URL to httpResources of the test, or of `_global` for all tests")
                });
        }
    };
    allowed.map_err(|reason| {
        Cause::data(
            FindingCode::InvalidValue,
            format!("the URL {name} is not allowed: {reason}"),
        )
        .hint("use a URL that spec.httpSources allows, or add it there")
    })?;
    session.memo.http.keys.insert(Arc::clone(request.key()));
    let entry = snapshot.http().get(request.key());
    if entry.is_none() {
        session
            .memo
            .http
            .missing
            .insert(Arc::clone(request.key()), Arc::clone(request));
    }
    let retry = "check the server and its content; the fetch is retried";
    let cause = match entry.map_or((None, None), |entry| (entry.text(), entry.error.as_ref())) {
        (Some(text), error) => {
            if let Some(error) = error {
                let message = format!("the last good content of {name} stays active: {}", excerpt(error));
                session.report(Finding::warning(FindingCode::FetchFailed, message).hint(retry));
            }
            return Ok(Value::from(Arc::clone(text)));
        }
        (None, Some(error)) => Cause::data(
            FindingCode::FetchFailed,
            format!("{name} has no content: {}", excerpt(error)),
        )
        .hint(retry),
        (None, None) => Cause::data(FindingCode::FetchPending, format!("{name} has not been fetched yet"))
            .hint("wait for the controller to fetch and validate it"),
    };
    if critical {
        return Err(cause);
    }
    session.report(Finding {
        severity: Severity::Warning,
        ..cause.finding()
    });
    Ok(Value::from(""))
}

/// Builds the request. Errors never quote a value, which may be a credential.
fn request(url: &Value, kwargs: &Kwargs) -> Result<HttpRequest, Error> {
    // An argument that is present but `none` or undefined is an error, so that a missing Secret is reported.
    let given = |name: &'static str| -> Result<Option<Value>, Error> {
        if kwargs.args().any(|argument| argument == name) {
            kwargs.get(name).map(Some)
        } else {
            Ok(None)
        }
    };
    let token = given("token")?;
    let username = given("username")?;
    let password = given("password")?;
    let extra: Option<Value> = kwargs.get("headers")?;
    kwargs.assert_all_used()?;
    let mut pairs = Vec::new();
    match (token, username, password) {
        (None, None, None) => {}
        (Some(token), None, None) => {
            // A Secret that was created from a file often ends in a newline.
            pairs.push((
                "authorization".to_owned(),
                format!("Bearer {}", text(&token, "`token`")?.trim()),
            ));
        }
        (None, Some(username), Some(password)) => {
            let pair = format!("{}:{}", text(&username, "`username`")?, text(&password, "`password`")?);
            pairs.push(("authorization".to_owned(), format!("Basic {}", STANDARD.encode(pair))));
        }
        _ => return Err(Cause::usage("`http.fetch` takes either `token`, or both `username` and `password`").into()),
    }
    if let Some(extra) = extra {
        if extra.kind() != ValueKind::Map {
            return Err(invalid(format!("`headers` must be a map, not {}", extra.kind())));
        }
        for name in extra.try_iter()? {
            let value = text(&extra.get_item(&name)?, "a header value")?.to_owned();
            pairs.push((text(&name, "a header name")?.to_ascii_lowercase(), value));
        }
    }
    let url = text(url, "the URL")?.to_owned();
    if url.len()
        + pairs
            .iter()
            .map(|(name, value)| name.len() + value.len())
            .sum::<usize>()
        > MAX_REQUEST_BYTES
    {
        return Err(invalid(format!(
            "the URL and the headers exceed {MAX_REQUEST_BYTES} bytes"
        )));
    }
    let mut headers = BTreeMap::new();
    for (name, value) in pairs {
        check_header(&name, &value)?;
        if headers.insert(name.clone(), value).is_some() {
            return Err(invalid(format!("the header `{name}` is set twice")));
        }
    }
    Ok(HttpRequest::new(url, headers))
}

fn check_header(name: &str, value: &str) -> Result<(), Error> {
    if name.is_empty()
        || !name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
    {
        return Err(invalid(
            "a header name may contain only letters, digits, `-` and `_`".to_owned(),
        ));
    }
    if RESERVED_HEADERS.contains(&name) || name.starts_with("proxy-") {
        return Err(invalid(format!("the header `{name}` cannot be set")));
    }
    if value.chars().any(char::is_control) {
        return Err(invalid(format!(
            "the value of the header `{name}` contains a control character"
        )));
    }
    Ok(())
}

fn text<'a>(value: &'a Value, description: &str) -> Result<&'a str, Error> {
    value
        .as_str()
        .ok_or_else(|| invalid(format!("{description} must be a string, not {}", value.kind())))
}

fn invalid(message: String) -> Error {
    Cause::data(FindingCode::InvalidValue, format!("http.fetch: {message}"))
        .hint("correct the argument")
        .into()
}
