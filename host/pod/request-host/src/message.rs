//! The arguments that HAProxy's rules send, and the variables that they expect.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use haptic_request_api::{CheckRequest, Response, ResponseHead};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::{
    chain::{self, Admission, Call, Record, Verdict},
    edits::NetEdits,
    spop::{self, Ack, FrameId, InvalidFrame, Value},
};

/// Reads a message. One with a `status` is for the response phase, and its headers are the response's. An argument that
/// HAProxy could not fetch is null.
pub(crate) fn read_call(arguments: &[(&[u8], Value<'_>)], frame_bytes: usize) -> Result<(Call, Record), InvalidFrame> {
    let value = |name: &str| {
        arguments
            .iter()
            .find(|(key, _)| *key == name.as_bytes())
            .map(|(_, value)| *value)
    };
    let bytes = |name| match value(name) {
        Some(Value::Text(bytes) | Value::Binary(bytes)) => bytes,
        _ => &[],
    };
    let number = |name| {
        if let Some(Value::Integer(number)) = value(name) {
            Some(number)
        } else {
            None
        }
    };
    let client = match value("client") {
        Some(Value::Address(address)) => address,
        _ => text(bytes("client")).parse().unwrap_or(Ipv4Addr::UNSPECIFIED.into()),
    };
    let mut headers = spop::parse_headers(bytes("headers"))?;
    // The response phase gets no headers of the request, and haptic's own 401 can precede the request phase.
    if number("status") == Some(401) && number("authorizations") == Some(0) {
        headers.push(("haptic-authorization".to_owned(), b"absent".to_vec()));
    }
    let response = number("status").map(|status| ResponseHead {
        status: status.try_into().unwrap_or_default(),
        headers: std::mem::take(&mut headers),
        context: Vec::new(),
    });
    let host = headers
        .iter()
        .find(|(name, _)| name == "host")
        .map(|(_, host)| host.as_slice());
    let request = CheckRequest {
        method: text(bytes("method")),
        scheme: text(bytes("scheme")),
        authority: text(host.unwrap_or_else(|| bytes("authority"))),
        target: text(bytes("target")),
        headers,
        client: client.to_canonical(),
        route: text(bytes("route")),
        body: bytes("body").to_vec(),
        is_body_complete: matches!(value("complete"), Some(Value::Boolean(true) | Value::Integer(1))),
        claims: Some(bytes("claims"))
            .filter(|claims| !claims.is_empty())
            .and_then(|claims| serde_json::from_slice(claims).ok())
            .map(Arc::new),
        response,
    };
    let record = Record {
        has_failed: false,
        log: text(bytes("log")),
        time: Duration::from_micros(number("time_us").unwrap_or(0)),
        fields: text(bytes("fields")).split('&').filter_map(read_field).collect(),
        contexts: if bytes("contexts").is_empty() {
            Vec::new()
        } else {
            spop::parse_headers(bytes("contexts"))?
        },
    };
    let has_more = !bytes("more").is_empty();
    let upload = Some(text(bytes("upload"))).filter(|upload| !upload.is_empty());
    Ok((
        Call {
            check_ids: text(bytes("checks")),
            request,
            bytes: frame_bytes,
            has_more,
            upload,
        },
        record,
    ))
}

fn read_field(pair: &str) -> Option<(String, String)> {
    let (name, value) = pair.split_once('=')?;
    Some((
        name.to_owned(),
        percent_decode_str(value).decode_utf8_lossy().into_owned(),
    ))
}

/// Encodes the result of the checks.
pub(crate) fn acknowledge(id: FrameId, verdict: &Verdict, record: &Record) -> Ack {
    let mut ack = Ack::new(id);
    let result = match verdict {
        Verdict::Continue(Admission {
            request,
            response,
            claims,
            path,
            query,
        }) => {
            if let Some(claims) = claims.as_deref().and_then(|claims| serde_json::to_vec(claims).ok()) {
                ack.set("claims", Value::Binary(&claims));
            }
            set_edits(&mut ack, ["request_remove", "request_add"], request);
            set_edits(&mut ack, ["response_remove", "response_add"], response);
            if let Some(path) = path {
                ack.set("path", Value::Text(path.as_bytes()));
            }
            if let Some(query) = query {
                // The `?` distinguishes an empty query from none.
                ack.set("query", Value::Text(format!("?{query}").as_bytes()));
            }
            "continue"
        }
        Verdict::Respond(response) => set_response(&mut ack, response),
        Verdict::Review {
            replacement: None,
            edits,
        } if edits.is_empty() => "unchanged",
        Verdict::Review { replacement, edits } => {
            let parts: Vec<_> = edits
                .iter()
                .flat_map(|(id, edit)| [id.clone().into(), removed(edit), added(edit)])
                .collect();
            ack.set(
                "edits",
                Value::Binary(&spop::string_list(parts.iter().map(Vec::as_slice))),
            );
            replacement
                .as_ref()
                .map_or("continue", |response| set_response(&mut ack, response))
        }
    };
    ack.set("result", Value::Text(result.as_bytes()));
    if record.has_failed && matches!(verdict, Verdict::Respond(_)) {
        ack.set("failed", Value::Text(b"1"));
    }
    ack.set("log", Value::Text(record.log.as_bytes()));
    ack.set(
        "time_us",
        Value::Integer(record.time.as_micros().try_into().unwrap_or(u64::MAX)),
    );
    if !record.fields.is_empty() {
        let pair =
            |(name, value): &(String, String)| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC));
        ack.set(
            "fields",
            Value::Text(record.fields.iter().map(pair).collect::<Vec<_>>().join("&").as_bytes()),
        );
    }
    if !record.contexts.is_empty() && !matches!(verdict, Verdict::Review { .. }) {
        ack.set("contexts", Value::Binary(&spop::header_block(&record.contexts)));
    }
    ack
}

/// Encodes a 503 for a message that cannot be read, or whose result cannot be sent.
pub(crate) fn reject(id: FrameId) -> Vec<u8> {
    let record = Record {
        has_failed: true,
        log: "unknown=failed".to_owned(),
        ..Record::default()
    };
    acknowledge(id, &Verdict::Respond(chain::error_page(503)), &record).finish()
}

/// Returns the value of `result`.
fn set_response(ack: &mut Ack, response: &Response) -> &'static str {
    if !response.headers.is_empty() {
        ack.set("response_add", Value::Binary(&spop::header_block(&response.headers)));
    }
    ack.set("status", Value::Integer(response.status.into()));
    ack.set("body", Value::Binary(&response.body));
    "respond"
}

fn set_edits(ack: &mut Ack, [remove, add]: [&str; 2], edits: &NetEdits) {
    if !edits.removed.is_empty() {
        ack.set(remove, Value::Binary(&removed(edits)));
    }
    if !edits.added.is_empty() {
        ack.set(add, Value::Binary(&added(edits)));
    }
}

fn removed(edits: &NetEdits) -> Vec<u8> {
    spop::string_list(edits.removed.iter().map(String::as_bytes))
}

fn added(edits: &NetEdits) -> Vec<u8> {
    spop::header_block(&edits.added)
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
