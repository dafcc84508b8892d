//! The arguments that HAProxy's rules send, and the variables that they expect.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use haptic_request::Request;

use crate::{
    chain::{self, Call, Verdict},
    edits::NetEdits,
    spop::{self, Ack, FrameId, InvalidFrame, Value},
};

/// Reads the message `check` or `check-body`. An argument that HAProxy could not fetch is null.
pub(crate) fn read_call(arguments: &[(&[u8], Value<'_>)], frame_bytes: usize) -> Result<Call, InvalidFrame> {
    let value = |name: &str| arguments.iter().find(|(it, _)| *it == name.as_bytes()).map(|(_, value)| *value);
    let bytes = |name| match value(name) {
        Some(Value::Text(bytes) | Value::Binary(bytes)) => bytes,
        _ => &[],
    };
    let client = match value("client") {
        Some(Value::Address(address)) => address,
        _ => text(bytes("client")).parse().unwrap_or(Ipv4Addr::UNSPECIFIED.into()),
    };
    let headers = spop::parse_headers(bytes("headers"))?;
    let request = Request {
        method: text(bytes("method")),
        scheme: text(bytes("scheme")),
        authority: headers.iter().find(|(name, _)| name == "host").map(|(_, host)| text(host)).unwrap_or_default(),
        target: text(bytes("target")),
        headers,
        client: client.to_canonical(),
        route: text(bytes("route")),
        body: bytes("body").to_vec(),
        is_body_complete: matches!(value("complete"), Some(Value::Boolean(true) | Value::Integer(1))),
        claims: Some(bytes("claims"))
            .filter(|it| !it.is_empty())
            .and_then(|it| serde_json::from_slice(it).ok())
            .map(Arc::new),
    };
    Ok(Call {
        check_ids: text(bytes("checks")),
        request,
        bytes: frame_bytes,
        has_more: !bytes("more").is_empty(),
        earlier_log: text(bytes("log")),
        earlier_time: Duration::from_micros(if let Some(Value::Integer(time)) = value("time_us") { time } else { 0 }),
    })
}

/// Encodes the result of the checks. `log` lists their outcomes.
pub(crate) fn acknowledge(id: FrameId, verdict: &Verdict, log: &str, time: Duration) -> Ack {
    let mut ack = Ack::new(id);
    match verdict {
        Verdict::Continue { request, response, claims } => {
            if let Some(claims) = claims.as_deref().and_then(|claims| serde_json::to_vec(claims).ok()) {
                ack.set("claims", Value::Binary(&claims));
            }
            set_edits(&mut ack, ["request_remove", "request_add"], request);
            set_edits(&mut ack, ["response_remove", "response_add"], response);
            ack.set("result", Value::Text(b"continue"));
        }
        Verdict::Respond(response) => {
            if !response.headers.is_empty() {
                ack.set("response_add", Value::Binary(&spop::header_block(&response.headers)));
            }
            ack.set("status", Value::Integer(response.status.into()));
            ack.set("body", Value::Binary(&response.body));
            ack.set("result", Value::Text(b"respond"));
        }
    }
    ack.set("log", Value::Text(log.as_bytes()));
    ack.set("time_us", Value::Integer(time.as_micros().try_into().unwrap_or(u64::MAX)));
    ack
}

/// Encodes a 503 for a message that cannot be read, or whose result cannot be sent.
pub(crate) fn reject(id: FrameId) -> Vec<u8> {
    acknowledge(id, &Verdict::Respond(chain::error_page(503)), "unknown=failed", Duration::ZERO).finish()
}

fn set_edits(ack: &mut Ack, [remove, add]: [&str; 2], edits: &NetEdits) {
    if !edits.removed.is_empty() {
        ack.set(remove, Value::Binary(&spop::string_list(edits.removed.iter().map(String::as_bytes))));
    }
    if !edits.added.is_empty() {
        ack.set(add, Value::Binary(&spop::header_block(&edits.added)));
    }
}

/// Percent-encodes the bytes that are not UTF-8, so that a check that decodes a path sees what the backend sees.
fn text(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|byte| format!("%{byte:02X}")));
    }
    text
}
