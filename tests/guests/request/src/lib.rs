//! A request handler whose settings select what it does. With none, it lets every request continue unchanged.

mod features;

use std::{
    hash::{BuildHasher as _, RandomState},
    hint::black_box,
    time::{Duration, Instant, SystemTime},
};

use haptic_plugin_sdk::{
    Decision, Edits, HeaderEdit, HttpRequest, Level, PluginError, Request, RequestHandler, Response, ResponseHead, log,
    secret,
};
use serde::Deserialize;
use serde_json::{Value, json};

/// The length at which an echoed body is cut, so that the response stays within its limit.
const ECHOED_BODY_BYTES: usize = 1024;

struct Guest {
    config: Value,
    settings: Settings,
    calls: u64,
    /// The result of `secret` and `fetch` during `configure`.
    at_start: Vec<(String, String)>,
}

/// The steps of a call, in their order.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "independent steps")]
struct Settings {
    on_configure: Option<Fault>,
    /// Also reports `secret` and `fetch` as `configure` saw them, in `x-secret-at-start` and `x-fetch-at-start`.
    grants_at_start: bool,
    /// A path prefix. Other requests continue unchanged.
    when: String,
    /// The number of messages to log.
    log: u32,
    fault: Option<Fault>,
    /// The bytes to allocate and keep.
    leak: usize,
    /// The time to compute. It needs the clock.
    spin_ms: u64,

    // Each of these sets a header of its name, with the prefix `x-`, on the request and the response.
    /// Reports the instance's number of calls as `x-calls`.
    count: bool,
    clock: bool,
    random: bool,
    secret: Option<String>,
    fetch: Option<String>,

    fetch_headers: Vec<(String, String)>,
    request: Vec<Edit>,
    response: Vec<Edit>,
    respond: Option<Respond>,
    /// Responds with the request as JSON.
    echo: bool,
    /// The uses of the grants of 1.2.0. Their results are in `x-steps`.
    steps: Vec<features::Step>,
    /// The steps of the response phase. It reports what it has seen in `x-seen`.
    on_response: Option<Box<Settings>>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Fault {
    Loop,
    Trap,
    Error,
    Recurse,
    /// Sleeps for an hour, which returns at once.
    Sleep,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Edit {
    Set(String, String),
    Add(String, String),
    Remove(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Respond {
    status: u16,
    #[serde(default)]
    headers: Vec<(String, String)>,
    #[serde(default)]
    body: String,
}

haptic_plugin_sdk::export! { request: Guest }

impl RequestHandler for Guest {
    type Config = Value;
    type Settings = Settings;

    fn new(config: Value, settings: Settings) -> Result<Self, String> {
        trigger(settings.on_configure).map_err(|error| error.to_string())?;
        let at_start = if settings.grants_at_start {
            use_grants(&settings)
        } else {
            Vec::new()
        };
        let at_start = at_start
            .into_iter()
            .map(|(name, value)| (format!("{name}-at-start"), value))
            .collect();
        Ok(Self {
            config,
            settings,
            calls: 0,
            at_start,
        })
    }

    fn handle(&mut self, request: &Request) -> Result<Decision, PluginError> {
        self.calls += 1;
        self.decide(&self.settings, request, Vec::new())
    }

    fn has_response_phase(&self) -> bool {
        self.settings.on_response.is_some()
    }

    fn handle_response(&mut self, response: &ResponseHead) -> Result<Decision, PluginError> {
        let ResponseHead {
            status,
            headers,
            context,
            request,
            ..
        } = response;
        let Request {
            method,
            scheme,
            authority,
            target,
            client,
            ..
        } = request;
        let names: Vec<_> = headers.iter().map(|(name, _)| name.as_str()).collect();
        let seen = format!(
            "{status} {method} {scheme}://{authority}{target} {client} [{}] {}",
            line(context),
            names.join(",")
        );
        let settings = self
            .settings
            .on_response
            .as_ref()
            .ok_or_else(|| PluginError::new("there is no response phase"))?;
        Ok(
            match self.decide(settings, request, vec![("x-seen".to_owned(), seen)])? {
                Decision::Continue(edits) => Edits {
                    request: Vec::new(),
                    ..edits
                }
                .into(),
                replacement @ Decision::Respond(_) => replacement,
            },
        )
    }
}

impl Guest {
    fn decide(
        &self,
        settings: &Settings,
        request: &Request,
        mut observed: Vec<(String, String)>,
    ) -> Result<Decision, PluginError> {
        if !request.target.starts_with(&settings.when) {
            return Ok(Decision::UNCHANGED);
        }
        for number in 0..settings.log {
            log(Level::Info, &format!("message {number}"));
        }
        trigger(settings.fault)?;
        black_box(vec![1_u8; settings.leak].leak());
        if settings.spin_ms > 0 {
            let until = Instant::now() + Duration::from_millis(settings.spin_ms);
            while Instant::now() < until {}
        }
        observed.extend(self.observe());
        if !settings.steps.is_empty() {
            let results: Vec<_> = settings.steps.iter().map(|step| step.run(request)).collect();
            observed.push(("x-steps".to_owned(), line(results.join("|").as_bytes())));
        }
        let respond = |status, headers: &[(String, String)], body: String| {
            let response = Response::new(status).with_body(body);
            let headers = observed.iter().chain(headers).cloned();
            Ok(headers
                .fold(response, |response, (name, value)| response.with_header(name, value))
                .into())
        };
        if let Some(Respond { status, headers, body }) = &settings.respond {
            return respond(*status, headers, body.clone());
        }
        if settings.echo {
            return respond(200, &[], echo(request, &self.config).to_string());
        }
        let edits = |edits: &[Edit]| {
            let observed = observed
                .iter()
                .cloned()
                .map(|(name, value)| HeaderEdit::set(name, value));
            observed.chain(edits.iter().map(HeaderEdit::from)).collect()
        };
        Ok(Edits {
            request: edits(&settings.request),
            response: edits(&settings.response),
        }
        .into())
    }

    fn observe(&self) -> Vec<(String, String)> {
        let mut observed = use_grants(&self.settings);
        observed.extend_from_slice(&self.at_start);
        if self.settings.count {
            observed.push(("x-calls".to_owned(), self.calls.to_string()));
        }
        if self.settings.clock {
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
            observed.push(("x-clock".to_owned(), now.as_secs().to_string()));
        }
        if self.settings.random {
            observed.push((
                "x-random".to_owned(),
                format!("{:016x}", RandomState::new().hash_one(0)),
            ));
        }
        observed
    }
}

fn use_grants(settings: &Settings) -> Vec<(String, String)> {
    let mut observed = Vec::new();
    if let Some(name) = &settings.secret {
        observed.push((
            "x-secret".to_owned(),
            secret(name).map_or("none".to_owned(), |value| line(&value)),
        ));
    }
    if let Some(url) = &settings.fetch {
        let headers = settings.fetch_headers.iter().cloned();
        let request = headers.fold(HttpRequest::new("GET", url), |request, (name, value)| {
            request.with_header(name, value)
        });
        let result = match request.send() {
            Ok(response) => format!("{} {}", response.status, line(&response.body)),
            Err(error) => format!("error: {error}"),
        };
        observed.push(("x-fetch".to_owned(), line(result.as_bytes())));
    }
    observed
}

/// Converts bytes to a valid header value.
fn line(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes)
        .replace(char::is_control, " ")
        .trim()
        .to_owned()
}

fn echo(request: &Request, config: &Value) -> Value {
    let headers: Vec<_> = request
        .headers
        .iter()
        .map(|(name, value)| (name, String::from_utf8_lossy(value)))
        .collect();
    json!({
        "method": request.method,
        "scheme": request.scheme,
        "authority": request.authority,
        "target": request.target,
        "headers": headers,
        "client": request.client,
        "route": request.route,
        "body": String::from_utf8_lossy(&request.body[..request.body.len().min(ECHOED_BODY_BYTES)]),
        "body_bytes": request.body.len(),
        "body_complete": request.is_body_complete,
        "claims": request.claims,
        "config": config,
    })
}

#[allow(clippy::disallowed_methods, reason = "the sleep is a fault")]
fn trigger(fault: Option<Fault>) -> Result<(), PluginError> {
    match fault {
        None => {}
        Some(Fault::Loop) => while black_box(true) {},
        Some(Fault::Trap) => panic!("the settings ask for a trap"),
        Some(Fault::Error) => return Err(PluginError::new("the settings ask for an error")),
        Some(Fault::Recurse) => _ = black_box(recurse(0)),
        Some(Fault::Sleep) => std::thread::sleep(Duration::from_hours(1)),
    }
    Ok(())
}

fn recurse(depth: u64) -> u64 {
    if black_box(true) {
        black_box(recurse(depth + 1)) + 1
    } else {
        depth
    }
}

impl From<&Edit> for HeaderEdit {
    fn from(edit: &Edit) -> Self {
        match edit {
            Edit::Set(name, value) => Self::set(name, value.as_str()),
            Edit::Add(name, value) => Self::add(name, value.as_str()),
            Edit::Remove(name) => Self::remove(name),
        }
    }
}
