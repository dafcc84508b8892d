//! The spans that a receiver rejects in a successful response.

use haptic_util::truncate;
use opentelemetry_otlp::Protocol;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message as _;
use serde_json::Value;

const MAX_MESSAGE_BYTES: usize = 500;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rejection {
    pub(crate) spans: u64,
    pub(crate) message: String,
}

impl Rejection {
    /// Reads `partial_success`. Returns `None` if the body names no rejected span.
    pub(crate) fn from_body(body: &[u8], protocol: Protocol) -> Option<Self> {
        let (spans, message) = if protocol == Protocol::HttpJson {
            read_json(body)?
        } else {
            let partial = ExportTraceServiceResponse::decode(body).ok()?.partial_success?;
            (u64::try_from(partial.rejected_spans).ok()?, partial.error_message)
        };

        let message = truncate(&message, MAX_MESSAGE_BYTES);
        (spans > 0).then_some(Self { spans, message })
    }
}

/// The count is a number or a text, as every integer of 64 bits in OTLP's JSON.
fn read_json(body: &[u8]) -> Option<(u64, String)> {
    let response: Value = serde_json::from_slice(body).ok()?;
    let partial = &response["partialSuccess"];
    let spans = match &partial["rejectedSpans"] {
        Value::String(digits) => digits.parse().ok()?,
        number => number.as_u64()?,
    };
    Some((spans, partial["errorMessage"].as_str().unwrap_or_default().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_both_encodings() {
        let rejected = || {
            let message = "full".to_owned();
            Some(Rejection { spans: 2, message })
        };
        let as_text = br#"{"partialSuccess": {"rejectedSpans": "2", "errorMessage": "full"}}"#;
        let as_number = br#"{"partialSuccess": {"rejectedSpans": 2, "errorMessage": "full"}}"#;

        for (body, protocol, expected) in [
            (&as_text[..], Protocol::HttpJson, rejected()),
            (as_number, Protocol::HttpJson, rejected()),
            (b"\x0a\x08\x08\x02\x12\x04full", Protocol::HttpBinary, rejected()),
            (br#"{"partialSuccess": {}}"#, Protocol::HttpJson, None),
            (b"", Protocol::HttpBinary, None),
            (b"<html>", Protocol::HttpJson, None),
        ] {
            assert_eq!(
                Rejection::from_body(body, protocol),
                expected,
                "{}",
                body.escape_ascii()
            );
        }
    }
}
