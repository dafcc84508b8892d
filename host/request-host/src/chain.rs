//! Runs a request's checks in their order.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use haptic_request::{Decision, FailureMode, Request, Response};
use parking_lot::RwLock;
use prometheus_client::metrics::counter::Counter;
use serde_json::{Map, Value};

use crate::{
    check::LoadedCheck,
    edits::NetEdits,
    failure::Failure,
    report::{Outcome, UNKNOWN_CHECK},
};

/// The checks that the agent has set, by ID.
pub(crate) struct Checks {
    by_id: RwLock<HashMap<String, Arc<LoadedCheck>>>,
    is_ready: AtomicBool,
    missing: Counter,
}

/// One message from HAProxy.
pub(crate) struct Call {
    /// Separated by commas.
    pub(crate) check_ids: String,
    pub(crate) request: Request,
    pub(crate) bytes: usize,
    /// Whether an inner object may have checks, which need the claims that these verify.
    pub(crate) has_more: bool,
    /// The outcomes and the time of the checks of outer objects.
    pub(crate) earlier_log: String,
    pub(crate) earlier_time: Duration,
}

pub(crate) enum Verdict {
    Continue { request: NetEdits, response: NetEdits, claims: Option<Arc<Map<String, Value>>> },
    Respond(Response),
}

/// Returns a response without a body, for which HAProxy sends the configuration's error page.
pub(crate) fn error_page(status: u16) -> Response {
    Response { status, headers: Vec::new(), body: Vec::new() }
}

// === impl Checks ===

impl Checks {
    pub(crate) fn new(missing: Counter) -> Self {
        Self { by_id: RwLock::default(), is_ready: AtomicBool::new(false), missing }
    }

    pub(crate) fn get(&self, id: &str) -> Option<Arc<LoadedCheck>> {
        self.by_id.read().get(id).cloned()
    }

    /// Returns the previous check, so that its instances are freed outside the lock.
    pub(crate) fn replace(&self, id: String, check: Option<LoadedCheck>) -> Option<Arc<LoadedCheck>> {
        match check {
            Some(check) => self.by_id.write().insert(id, Arc::new(check)),
            None => self.by_id.write().remove(&id),
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.is_ready.load(Ordering::Acquire)
    }

    pub(crate) fn set_ready(&self) {
        self.is_ready.store(true, Ordering::Release);
    }

    /// Runs checks until one responds, and appends `NAME=OUTCOME` to `log` for each.
    pub(crate) async fn run(&self, call: Call, log: &mut String) -> Verdict {
        let mut request = Arc::new(call.request);
        let mut net_request = NetEdits { lists_absent: call.has_more, ..NetEdits::default() };
        let mut all_response_edits = Vec::new();
        let mut ids = call.check_ids.split(',');
        let mut note = |name: &str, outcome: Outcome| {
            log.extend([if log.is_empty() { "" } else { "," }, name, "=", outcome.as_str()]);
        };
        let mut response = loop {
            let Some(id) = ids.next() else {
                let response = NetEdits::of_response(Vec::new(), all_response_edits);
                let claims = request.claims.clone().filter(|_| call.has_more);
                return Verdict::Continue { request: net_request, response, claims };
            };
            let Some(check) = self.get(id) else {
                self.missing.inc();
                note(UNKNOWN_CHECK, Outcome::Missing);
                break error_page(503);
            };
            let started = Instant::now();
            let result = check.decide(&request, call.bytes, started).await;
            note(&check.report.name, check.report.record(&check.spec.owner, &result, started.elapsed()));
            match result {
                Ok(Decision::Continue { request_edits, response_edits, claims }) => {
                    for edit in request_edits {
                        net_request.edit_request(&mut Arc::make_mut(&mut request).headers, edit);
                    }
                    if claims.is_some() {
                        Arc::make_mut(&mut request).claims = claims;
                    }
                    all_response_edits.extend(response_edits);
                }
                Ok(Decision::Respond(response)) => break response,
                Err(_) if check.spec.on_failure == FailureMode::Allow => {}
                Err(Failure::WithPage { page, .. }) => break page,
                Err(Failure::BodyTooLarge) => break error_page(413),
                Err(_) => break error_page(503),
            }
        };
        response.headers = NetEdits::of_response(response.headers, all_response_edits).added;
        Verdict::Respond(response)
    }
}
