//! Tests whether a handler can work with its grants, Secrets and data files.
//!
//! The contract gives `configure` none of them, so a throwaway instance handles one invented request. A correct handler
//! may fail on that request, for example because it has no headers. A failure therefore counts only if the host has
//! seen another cause, or if the handler marks it with [`UNUSABLE`].

use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_model::traits::PluginFailureKind;
use haptic_request_api::{CheckError, CheckRequest, Decision, Headers, Response, ResponseHead};
use thiserror::Error;

use crate::{
    request::{HttpCaller, InstanceOptions, ManualState, RequestInstance, RequestModule, StartError},
    wasi::ManualClock,
};

/// The route of the trial request. No real route has this name.
const ROUTE: &str = "haptic:trial";
/// The start of an error with which a handler reports that it cannot handle any request.
const UNUSABLE: &str = "unusable: ";
/// Part of every error that a host function returns for a missing grant.
const GRANTS_FIELD: &str = "`spec.request.grants";
/// Shorter values occur in any message by chance.
const MIN_REDACTED_BYTES: usize = 4;

/// The limits of a trial.
#[derive(Clone, Copy, Debug)]
pub struct TrialLimits {
    /// The time to start and configure the instance.
    pub start: Duration,
    /// The time for each call of the handler.
    pub call: Duration,
    /// How many bytes of a body the plugin reads.
    pub body_bytes: u32,
}

/// The reason why a handler cannot work.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TrialError {
    #[error(transparent)]
    Start(StartError),
    /// The name that the handler has requested, as `NAME/KEY`.
    #[error("the Secret value `{0}` is missing")]
    MissingSecret(String),
    /// A message without the values of Secrets.
    #[error("{0}")]
    Unusable(String),
}

/// What a handler has used or lacked.
#[derive(Default)]
pub(super) struct Usage {
    pub(super) missing_secret: Option<String>,
    /// The error for a missing grant or data file.
    denial: Option<String>,
    pub(super) has_read_data: bool,
    /// Whether it has attempted an HTTP request, with a grant for URLs.
    pub(super) has_sent: bool,
}

struct OfflineHttp;

// === impl RequestModule ===

impl RequestModule {
    /// Tests the handler, and returns whether it has a response phase. Blocks.
    ///
    /// The instance gets a state of its own and no network, whatever `options` has for these.
    pub fn trial(&self, options: InstanceOptions, limits: TrialLimits) -> Result<bool, TrialError> {
        let secrets = Arc::clone(&options.secrets);
        let options = InstanceOptions {
            http: Arc::new(OfflineHttp),
            state: Arc::new(ManualState::new(ManualClock::default(), usize::MAX)),
            ..options
        };
        let mut instance = self
            .instantiate(options, after(limits.start))
            .map_err(TrialError::Start)?;
        match find_error(&mut instance, limits) {
            None => Ok(instance.has_response_phase()),
            Some(TrialError::Unusable(message)) => Err(TrialError::Unusable(redact(message, &secrets))),
            Some(error) => Err(error),
        }
    }
}

fn find_error(instance: &mut RequestInstance, limits: TrialLimits) -> Option<TrialError> {
    let failure = exchange(instance, limits).err()?;
    let usage = instance.take_usage();
    // The trial has no network, and only a handler with data files gets ample time.
    if usage.has_sent || matches!(failure, PluginFailureKind::Timeout { .. }) && !usage.has_read_data {
        return None;
    }
    if let Some(name) = usage.missing_secret {
        return Some(TrialError::MissingSecret(name));
    }
    if let Some(message) = own_explanation(&failure).or(usage.denial) {
        return Some(TrialError::Unusable(message));
    }
    if !usage.has_read_data {
        return None;
    }
    // A handler may load its data files once, and then fail because of the request. It does not read them again.
    if instance.is_usable() && (exchange(instance, limits).is_ok() || !instance.take_usage().has_read_data) {
        return None;
    }
    let field = match failure {
        PluginFailureKind::MemoryLimit { .. } => "raise `spec.limits.memory`, or check `spec.request.data`",
        _ => "check `spec.request.data`",
    };
    Some(TrialError::Unusable(format!(
        "with its data files, it {failure}; {field} of the HAProxyPlugin"
    )))
}

/// Sends the trial request. If the handler lets it continue, it also gets a response.
fn exchange(instance: &mut RequestInstance, limits: TrialLimits) -> Result<(), PluginFailureKind> {
    let mut request = CheckRequest {
        method: "GET".to_owned(),
        scheme: "https".to_owned(),
        authority: "trial.invalid".to_owned(),
        target: "/".to_owned(),
        headers: Vec::new(),
        client: Ipv4Addr::new(192, 0, 2, 1).into(),
        route: ROUTE.to_owned(),
        body: Vec::new(),
        is_body_complete: limits.body_bytes > 0,
        claims: None,
        response: None,
    };
    if let Decision::Respond(_) = instance.handle(&request, after(limits.call))? {
        return Ok(());
    }
    let context = instance.take_effects().context;
    request.response = Some(ResponseHead {
        status: 200,
        headers: Vec::new(),
        context,
    });
    instance.handle(&request, after(limits.call)).map(drop)
}

/// Returns the handler's message if it is marked, or if it passes on the denial of an optional grant.
fn own_explanation(failure: &PluginFailureKind) -> Option<String> {
    let PluginFailureKind::Reported { message } = failure else {
        return None;
    };
    message
        .strip_prefix(UNUSABLE)
        .or_else(|| message.contains(GRANTS_FIELD).then_some(message.as_str()))
        .map(str::to_owned)
}

/// A finding is public, and a parser's error may quote its input.
fn redact(message: String, secrets: &BTreeMap<String, String>) -> String {
    let lines = secrets.values().flat_map(|value| value.lines()).map(str::trim);
    lines
        .filter(|line| line.len() >= MIN_REDACTED_BYTES)
        .fold(message, |text, line| text.replace(line, "[redacted]"))
}

fn after(limit: Duration) -> Instant {
    let now = Instant::now();
    now.checked_add(limit).unwrap_or(now)
}

// === impl Usage ===

impl Usage {
    /// Records the error of a host function, and returns it.
    pub(super) fn deny(&mut self, denial: String) -> String {
        self.denial = Some(denial.clone());
        denial
    }
}

// === impl OfflineHttp ===

impl HttpCaller for OfflineHttp {
    fn call(&self, _: &str, _: &str, _: &Headers, _: Vec<u8>, _: Instant) -> Result<Response, CheckError> {
        Err(CheckError::Unavailable(
            "the controller's trial request has no network".to_owned(),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::redact;

    #[test]
    fn messages_lose_the_values_of_secrets() {
        let secrets = [("api/token".to_owned(), "hunter2\n".to_owned())].into();
        assert_eq!(
            redact("`hunter2` is no key".to_owned(), &secrets),
            "`[redacted]` is no key"
        );
    }
}
