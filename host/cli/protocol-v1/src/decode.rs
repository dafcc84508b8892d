//! Decodes and validates request bodies.

use serde::{Deserialize, de::IgnoredAny};

use crate::{RequestError, RequestFile, VERSION, ValidationRequest};

/// A request whose version has not been checked yet. Unknown fields are ignored for forward compatibility.
#[derive(Deserialize)]
struct RawRequest<F> {
    #[serde(default)]
    protocol_version: i64,
    files: Option<F>,
    #[serde(default)]
    staged_root: Option<String>,
}

// === impl ValidationRequest ===

impl ValidationRequest {
    /// Decodes a request body. An unsupported version is reported as such, even if the other fields do not parse.
    pub fn decode(body: &[u8]) -> Result<Self, RequestError> {
        let text = std::str::from_utf8(body).map_err(|error| RequestError::NotUtf8 {
            at: error.valid_up_to(),
        })?;
        let RawRequest {
            protocol_version,
            files,
            staged_root,
        } = match serde_json::from_str::<RawRequest<Vec<RequestFile>>>(text) {
            Ok(raw) => raw,
            Err(error) => {
                return Err(match serde_json::from_str::<RawRequest<IgnoredAny>>(text) {
                    Ok(RawRequest {
                        protocol_version: version,
                        ..
                    }) if version != VERSION => RequestError::Version { version },
                    _ => RequestError::NotJson(error),
                });
            }
        };
        if protocol_version != VERSION {
            return Err(RequestError::Version {
                version: protocol_version,
            });
        }
        let files = files.ok_or(RequestError::MissingFiles)?;
        if files.is_empty() {
            return Err(RequestError::NoFiles);
        }
        Ok(Self {
            protocol_version,
            files,
            staged_root,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use crate::Connection;

    use super::*;

    fn decode_error(body: &[u8]) -> (String, Connection) {
        let decode_error = ValidationRequest::decode(body).unwrap_err();
        (decode_error.to_string(), decode_error.connection())
    }

    #[test]
    fn decodes_all_request_fields() {
        let body = br#"{"protocol_version":1,"staged_root":"/tmp/x","files":[{"path":"a","content":"\u00e4"},
            {"path":"b","content":"","kind":"data"},{"path":"c","content":"","kind":null}]}"#;
        let request = ValidationRequest::decode(body).unwrap();
        assert_eq!(request.staged_root.as_deref(), Some("/tmp/x"));
        assert_eq!(
            request.files.iter().map(|file| file.kind.is_some()).collect::<Vec<_>>(),
            [false, true, false]
        );
        assert_eq!(request.files[0].content, "ä");
    }

    #[test]
    fn ignores_unknown_fields() {
        let body = br#"{"protocol_version":1,"later":{"x":[1]},"files":[{"path":"a","content":"","mode":420}]}"#;
        assert_eq!(ValidationRequest::decode(body).unwrap().files.len(), 1);
    }

    #[test]
    fn invalid_json_closes_the_connection() {
        for body in [
            &b""[..],
            b"{",
            b"nonsense",
            b"{} {}",
            b"[]",
            b"\xef\xbb\xbf{}",
            br#"{"protocol_version":1,"files":{}}"#,
            br#"{"protocol_version":1,"files":[{"path":"a"}]}"#,
            br#"{"protocol_version":1,"files":[{"path":"a","content":"","kind":"other"}]}"#,
            br#"{"protocol_version":1,"files":[{"path":"a","content":"\ud800"}]}"#,
            br#"{"protocol_version":"1","files":[]}"#,
            br#"{"protocol_version":1.5,"files":[]}"#,
            br#"{"protocol_version":1,"protocol_version":1,"files":[]}"#,
        ] {
            let (message, connection) = decode_error(body);
            assert!(message.starts_with("request body is not valid JSON: "), "{message}");
            assert_eq!(connection, Connection::Closed, "{message}");
        }
        // Invalid UTF-8 is rejected even in an ignored field.
        let (message, connection) = decode_error(b"{\"protocol_version\":1,\"x\":\"\xff\"}");
        assert_eq!(
            (message.as_str(), connection),
            (
                "request body is not valid JSON: invalid UTF-8 at byte 27",
                Connection::Closed
            )
        );
    }

    #[test]
    fn rejects_unbounded_nesting() {
        let files = "[".repeat(1 << 20);
        let (message, _) = decode_error(format!("{{\"protocol_version\":1,\"files\":{files}").as_bytes());
        assert!(message.starts_with("request body is not valid JSON: "), "{message}");
    }

    #[test]
    fn invalid_request_keeps_the_connection_open() {
        for (body, message) in [
            (
                r#"{"protocol_version":2,"files":[]}"#,
                "protocol version 2 not supported (max: 1)",
            ),
            (
                r#"{"protocol_version":2,"files":{"a":1}}"#,
                "protocol version 2 not supported (max: 1)",
            ),
            (
                r#"{"protocol_version":-1}"#,
                "protocol version -1 not supported (max: 1)",
            ),
            ("{}", "protocol version 0 not supported (max: 1)"),
            (r#"{"protocol_version":1}"#, "missing required field 'files'"),
            (
                r#"{"protocol_version":1,"files":null}"#,
                "missing required field 'files'",
            ),
            (
                r#"{"protocol_version":1,"files":[]}"#,
                "'files' array must be non-empty",
            ),
        ] {
            assert_eq!(
                decode_error(body.as_bytes()),
                (message.to_owned(), Connection::Open),
                "{body}"
            );
        }
    }
}
