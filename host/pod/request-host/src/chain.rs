//! Runs the checks of a request, or the response phases of its plugins, in their order.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_request_api::{CheckRequest, Decision, FailureMode, HeaderEdit, Response, ResponseHead};
use serde_json::{Map, Value};

use crate::{
    check::{CheckOutput, LoadedCheck},
    checks::Checks,
    edits::NetEdits,
    failure::Failure,
    report::{Outcome, UNKNOWN_CHECK},
};

/// One message from HAProxy.
pub(crate) struct Call {
    /// Separated by commas.
    pub(crate) check_ids: String,
    pub(crate) request: CheckRequest,
    pub(crate) bytes: usize,
    /// Whether an inner object may have checks, which need the body and the claims that these verify.
    pub(crate) has_more: bool,
    /// The ticket of the body, if the agent has passed it.
    pub(crate) upload: Option<String>,
}

/// The data that accumulates over the calls for one request. HAProxy stores it between calls.
#[derive(Default)]
pub(crate) struct Record {
    /// `NAME=OUTCOME` for each check, separated by commas.
    pub(crate) log: String,
    /// Whether the last check of this call has made no decision.
    pub(crate) has_failed: bool,
    pub(crate) time: Duration,
    /// The plugins' fields of the access log.
    pub(crate) fields: Vec<(String, String)>,
    /// The bytes that plugins keep for their response phase, by the ID of the check.
    pub(crate) contexts: Vec<(String, Vec<u8>)>,
}

pub(crate) enum Verdict {
    Continue(Admission),
    Respond(Response),
    /// The result of the response phase. The edits are by the ID of the check, and concern the replacement if there is one.
    Review {
        replacement: Option<Response>,
        edits: Vec<(String, NetEdits)>,
    },
}

#[derive(Default)]
pub(crate) struct Admission {
    pub(crate) request: NetEdits,
    pub(crate) response: NetEdits,
    pub(crate) claims: Option<Arc<Map<String, Value>>>,
    pub(crate) path: Option<String>,
    pub(crate) query: Option<String>,
}

/// Returns a response without a body, for which HAProxy sends the configuration's error page.
pub(crate) fn error_page(status: u16) -> Response {
    Response {
        status,
        headers: Vec::new(),
        body: Vec::new(),
    }
}

fn failure_response(failure: Failure) -> Response {
    match failure {
        Failure::WithPage { page, .. } => page,
        Failure::BodyTooLarge => error_page(413),
        _ => error_page(503),
    }
}

// === impl Checks ===

impl Checks {
    pub(crate) async fn run(&self, mut call: Call, record: &mut Record) -> Verdict {
        if let Some(ticket) = &call.upload {
            let body = if call.has_more {
                self.uploads.copy(ticket)
            } else {
                self.uploads.take(ticket)
            };
            // This host has replaced the one that got the body.
            let Some(body) = body else {
                return Verdict::Respond(self.report_missing(record));
            };
            (call.request.body, call.request.is_body_complete) = body;
        }
        match call.request.response.take() {
            Some(response) => self.review(call, response, record).await,
            None => self.admit(call, record).await,
        }
    }

    /// Runs checks until one responds.
    async fn admit(&self, call: Call, record: &mut Record) -> Verdict {
        let mut request = Arc::new(call.request);
        let mut admission = Admission::default();
        admission.request.lists_absent = call.has_more;
        let mut all_response_edits = Vec::new();
        let mut ids = call.check_ids.split(',');
        let mut response = loop {
            let Some(id) = ids.next() else {
                let response = NetEdits::for_response(Vec::new(), all_response_edits);
                let claims = request.claims.clone().filter(|_| call.has_more);
                return Verdict::Continue(Admission {
                    response,
                    claims,
                    ..admission
                });
            };
            let Some(check) = self.get(id) else {
                break self.report_missing(record);
            };
            let CheckOutput { decision, effects } = match record.run(&check, &request, call.bytes).await {
                Ok(decided) => decided,
                Err(failure) => break failure_response(failure),
            };
            if !effects.context.is_empty() {
                record.contexts.push((id.to_owned(), effects.context));
            }
            match decision {
                Decision::Continue {
                    request_edits,
                    response_edits,
                    claims,
                } => {
                    for edit in request_edits {
                        admission
                            .request
                            .edit_request(&mut Arc::make_mut(&mut request).headers, edit);
                    }
                    if claims.is_some() {
                        Arc::make_mut(&mut request).claims = claims;
                    }
                    all_response_edits.extend(response_edits);
                    admission.path = effects.path.or(admission.path);
                    admission.query = effects.query.or(admission.query);
                }
                Decision::Respond(response) => break response,
            }
        };
        response.headers = NetEdits::for_response(response.headers, all_response_edits).added;
        Verdict::Respond(response)
    }

    /// Runs every plugin's response phase. Each sees the response as the previous one has left it.
    async fn review(&self, call: Call, mut head: ResponseHead, record: &mut Record) -> Verdict {
        let mut replacement = None;
        let mut edits = Vec::new();
        for id in call.check_ids.split(',') {
            let decision = match self.get_for_response(id) {
                Some(check) => {
                    let context = record
                        .contexts
                        .iter()
                        .find(|(own, _)| own == id)
                        .map(|(_, context)| context.clone());
                    let response = Some(ResponseHead {
                        context: context.unwrap_or_default(),
                        ..head.clone()
                    });
                    let request = Arc::new(CheckRequest {
                        response,
                        ..call.request.clone()
                    });
                    let result = record.run(&check, &request, call.bytes).await;
                    result.map_or_else(
                        |failure| Decision::Respond(failure_response(failure)),
                        |decided| decided.decision,
                    )
                }
                None => Decision::Respond(self.report_missing(record)),
            };
            match decision {
                Decision::Continue { response_edits, .. } if response_edits.is_empty() => {}
                Decision::Continue { response_edits, .. } => {
                    head.headers = apply(head.headers, response_edits.clone());
                    edits.push((id.to_owned(), NetEdits::for_response(Vec::new(), response_edits)));
                }
                Decision::Respond(mut response) => {
                    response.headers = apply(response.headers, Vec::new());
                    head.status = response.status;
                    head.headers.clone_from(&response.headers);
                    replacement = Some(response);
                    edits = Vec::new();
                }
            }
        }
        Verdict::Review { replacement, edits }
    }

    fn report_missing(&self, record: &mut Record) -> Response {
        self.missing.inc();
        record.note(UNKNOWN_CHECK, "", Outcome::Missing);
        error_page(503)
    }
}

fn apply(headers: haptic_request_api::Headers, edits: Vec<HeaderEdit>) -> haptic_request_api::Headers {
    NetEdits::for_response(headers, edits).added
}

// === impl Record ===

impl Record {
    /// Runs one check, and applies its failure mode.
    async fn run(
        &mut self,
        check: &LoadedCheck,
        request: &Arc<CheckRequest>,
        bytes: usize,
    ) -> Result<CheckOutput, Failure> {
        let started = Instant::now();
        let mut result = check.decide(request, bytes, started).await;
        let outcome = check.report.record(&check.spec, &result, started.elapsed());
        self.note(
            &check.report.name,
            if request.response.is_some() { ":response" } else { "" },
            outcome,
        );
        for (name, value) in result
            .iter_mut()
            .flat_map(|decided| decided.effects.log_fields.drain(..))
        {
            self.fields.retain(|(other, _)| *other != name);
            self.fields.push((name, value));
        }
        match result {
            Err(_) if check.spec.on_failure == FailureMode::Allow => Ok(Decision::UNCHANGED.into()),
            other => other,
        }
    }

    fn note(&mut self, name: &str, phase: &str, outcome: Outcome) {
        self.has_failed = !matches!(outcome, Outcome::Continue | Outcome::Respond);
        self.log.extend([
            if self.log.is_empty() { "" } else { "," },
            name,
            phase,
            "=",
            outcome.as_str(),
        ]);
    }
}
