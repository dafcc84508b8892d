//! Writes the result of a call for the rules of the snippet `_engine-call`.
//!
//! `txn.decision` has fields that spaces separate. The first is the outcome: `forward`, `reply=STATUS:REASON`,
//! `page=STATUS:REASON`, `stored=STATUS:REASON` for a reply that a service streams, `upload`, or `after-STAGE` if the call
//! ends before the decision. `txn.edits` has the header edits.
//!
//! The rules copy the last field to `txn.filters` unless it is empty. An action sets that variable itself, so its results
//! end with an empty field.

mod converter;

use bstr::ByteSlice as _;
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use request_engine::{
    Action, Decision, HeaderEdits, RouteNeeds, Stage, Variables,
    result_format::{
        BACKEND, LATER_VARIABLES, NAMED_HEADERS, REQUEST_FIELDS, RESPONSE_FIELDS, RESPONSE_NAMES, VARIABLES, flag,
    },
};

pub(crate) use self::converter::{CallResult, ConverterResults};
use crate::{
    ModuleSettings, blocks,
    effects::{self, Variable},
    facts::EngineCall,
    session::EngineSession,
    txn::SHORT_TEXT_BYTES,
};

const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'%');
/// A block without header fields.
const EMPTY_FIELDS: [u8; 2] = [0, 0];
const USUAL_RESULT_BYTES: usize = 2048;

/// The header edits of a decision, divided between the rules and an action.
pub(crate) struct EncodedEdits<'a> {
    /// The value of `txn.edits`.
    pub(crate) encoded: Vec<u8>,
    /// The edits of the request, if the rules cannot make them.
    pub(crate) remaining: Option<&'a HeaderEdits>,
    /// Whether the action `edit_response` must run.
    pub(crate) needs_response_action: bool,
}

/// Returns the fields of an action's decision.
pub(crate) fn for_action(call: &EngineCall<'_>, decision: &Decision, needs: RouteNeeds) -> Vec<u8> {
    let mut fields = Vec::new();
    write_decision(&mut fields, call, decision, needs);
    write_field(&mut fields, b"");
    fields
}

/// Returns the result of a converter that defers to the action. The action must use the same seed. Otherwise a random
/// choice that needs the action would be made again, which would skew the weights.
pub(crate) fn pending(seed: u64) -> Vec<u8> {
    format!("pending={seed}").into()
}

pub(crate) fn read_seed(decision: &[u8]) -> Option<u64> {
    decision.strip_prefix(b"pending=")?.to_str().ok()?.parse().ok()
}

/// Returns the fields for a request that waits.
pub(crate) fn undecided(outcome: &str, session: &EngineSession) -> Vec<u8> {
    let client = session.routed.as_ref().map_or("", |routed| &routed.variables.client);
    format!("{} {client} ", with_filters(outcome)).into()
}

/// Returns the first three fields for a request whose filters apply.
pub(crate) fn with_filters(outcome: &str) -> String {
    format!("{outcome}  filtered")
}

/// Writes the first five fields, which are all that an action needs: the outcome, whether the request takes the timed
/// hop, whether its filters apply, a new address of the client, and a new path and query.
fn write_decision(text: &mut Vec<u8>, call: &EngineCall<'_>, decision: &Decision, needs: RouteNeeds) {
    let request = &call.request;
    let last = *call.stages.end();
    let forward = if let Action::Forward(forward) = &decision.action {
        Some(forward)
    } else {
        None
    };
    if forward.is_some() && last != Stage::Decision {
        text.extend(b"after-");
        text.extend(last.name().as_bytes());
    } else {
        text.extend(effects::outcome(&decision.action).as_bytes());
    }
    write_field(text, if needs.timed_hop { b"timed" } else { b"" });
    write_field(text, if needs.filters { b"filtered" } else { b"" });
    let client = &request.variables.client;
    write_field(text, if *client == call.source { b"" } else { client.as_bytes() });
    match forward.and_then(|forward| forward.target.as_ref()) {
        Some(target) => write_field(text, &target.replace(" ", "%20")),
        None if *request.target != *call.target => write_field(text, &request.target),
        None => write_field(text, b""),
    }
}

/// Writes the variables, and returns their number.
fn write_variables(text: &mut Vec<u8>, call: &EngineCall<'_>, decision: &Decision) -> usize {
    let variables = &call.request.variables;
    let later = if *call.stages.end() == Stage::Decision {
        &[][..]
    } else {
        &LATER_VARIABLES[..]
    };

    for variable in VARIABLES.iter().chain(later) {
        let value = match chosen_backend(decision) {
            Some(backend) if variable.name == BACKEND => backend.as_bytes(),
            _ => (variable.read)(variables),
        };
        if variable.is_escaped {
            write_escaped_field(text, value);
        } else {
            write_field(text, value);
        }
    }

    write_field(text, variables.filters.as_bytes());
    VARIABLES.len() + later.len() + 1
}

/// Returns the variables with their names, for an action to set.
pub(crate) fn named_variables(variables: &Variables) -> impl Iterator<Item = (&'static str, &[u8])> {
    let listed = VARIABLES.into_iter().chain(LATER_VARIABLES);
    let named = listed.map(move |variable| (variable.name, (variable.read)(variables)));
    named
        .chain([("txn.filters", variables.filters.as_bytes())])
        .filter(|(_, value)| !value.is_empty())
}

/// Returns whether a request has a body, and would cross the hop of `haptic-metered` with HTTP/1.
fn is_upload(call: &EngineCall<'_>) -> bool {
    let request = &call.request;
    let has_body = !request.body.is_complete || request.body.known_bytes > 0;
    let is_rpc = |(name, value): (&[u8], &[u8])| {
        name == b"content-type"
            && (value.starts_with(b"application/grpc") || value.starts_with(b"application/connect+"))
    };
    has_body && !matches!(request.method, b"GET" | b"HEAD" | b"OPTIONS") && !request.headers.iter().any(is_rpc)
}

/// Returns the variables that an action sets for a decision.
pub(crate) fn action_variables(call: &EngineCall<'_>, decision: &Decision, edits: EncodedEdits<'_>) -> Vec<Variable> {
    let mut variables = effects::variables(decision, &call.request.target);
    // If a backend resets an upload, HAProxy drops the response that waits for its error page. A hop absorbs the reset.
    if decision.response.replaces_errors() && is_upload(call) {
        variables.push(effects::flag("txn.metered"));
    }
    variables.extend(chosen_backend(decision).map(|backend| ("txn.backend", backend.into())));
    variables.extend(
        edits
            .needs_response_action
            .then(|| effects::flag(effects::EDITS_RESPONSE)),
    );
    variables.push(("txn.edits", edits.encoded));
    variables
}

fn chosen_backend(decision: &Decision) -> Option<&str> {
    if let Action::Forward(forward) = &decision.action {
        forward.backend.as_deref()
    } else {
        None
    }
}

fn write_field(text: &mut Vec<u8>, value: &[u8]) {
    text.push(b' ');
    text.extend_from_slice(value);
}

fn write_escaped_field(text: &mut Vec<u8>, value: &[u8]) {
    text.push(b' ');
    for part in percent_encode(value, ESCAPED) {
        text.extend_from_slice(part.as_bytes());
    }
}

// === impl EncodedEdits ===

impl<'a> EncodedEdits<'a> {
    pub(crate) fn new(
        call: &EngineCall<'_>,
        decision: &Decision,
        request: Option<&'a HeaderEdits>,
        settings: &ModuleSettings,
    ) -> Self {
        let mut encoded = Vec::with_capacity(USUAL_RESULT_BYTES);
        let request = request.filter(|edits| !edits.is_empty());
        let response = effects::response_edits(decision);
        if !settings.has_header_blocks {
            let remaining = request.filter(|edits| !write_named_headers(&mut encoded, edits, call));
            if encoded.is_empty() {
                encoded.resize(NAMED_HEADERS.len(), b'\n');
            }
            return Self {
                encoded,
                remaining,
                needs_response_action: response.is_none_or(|edits| !edits.is_empty()),
            };
        }
        let remaining = request.filter(|edits| !write_blocks(&mut encoded, edits, REQUEST_FIELDS, RESPONSE_NAMES));
        if encoded.is_empty() {
            encoded.resize(REQUEST_FIELDS + EMPTY_FIELDS.len(), 0);
        }
        let Some(response) = response else {
            return Self {
                encoded,
                remaining,
                needs_response_action: true,
            };
        };
        if response.is_empty() {
            return Self {
                encoded,
                remaining,
                needs_response_action: false,
            };
        }
        encoded.resize(RESPONSE_NAMES, 0);
        let is_written = write_blocks(&mut encoded, &response, RESPONSE_FIELDS, SHORT_TEXT_BYTES);
        Self {
            encoded,
            remaining,
            needs_response_action: !is_written,
        }
    }
}

/// Appends the names to remove, and at the position `fields` those to add. Returns false, and writes nothing, if a block
/// exceeds its space or the rules would skip an edit.
fn write_blocks(encoded: &mut Vec<u8>, edits: &HeaderEdits, fields: usize, end: usize) -> bool {
    let start = encoded.len();
    blocks::append_names(encoded, &edits.removed);
    let names_fit = encoded.len() <= fields;
    encoded.resize(fields, 0);
    blocks::append_fields(encoded, blocks::pairs(&edits.added));
    let is_written = names_fit && encoded.len() <= end && blocks::can_apply(edits);
    if !is_written {
        encoded.truncate(start);
    }
    is_written
}

/// Writes whether the rules remove the forwarding headers, and the values of [`NAMED_HEADERS`]. Returns false, and writes
/// nothing, if there are other edits.
fn write_named_headers(encoded: &mut Vec<u8>, edits: &HeaderEdits, call: &EngineCall<'_>) -> bool {
    // That stage removes all such headers, as the rules do.
    let is_removed_by_rules = |name: &Vec<u8>| {
        call.stages.contains(&Stage::Forwarding) && (name.starts_with(b"x-forwarded") || name == b"x-real-ip")
    };
    let mut values = [&[][..]; NAMED_HEADERS.len()];
    for (name, value) in blocks::pairs(&edits.added) {
        match NAMED_HEADERS
            .iter()
            .position(|known| known.as_bytes().eq_ignore_ascii_case(name))
        {
            Some(index) if values[index].is_empty() && !value.is_empty() => values[index] = value,
            _ => return false,
        }
    }
    let length: usize = values.iter().map(|value| value.len()).sum();
    if !edits.removed.iter().all(is_removed_by_rules) || length > SHORT_TEXT_BYTES {
        return false;
    }
    encoded.extend(flag(!edits.removed.is_empty()));
    for value in values {
        encoded.push(b'\n');
        encoded.extend_from_slice(value);
    }
    true
}
