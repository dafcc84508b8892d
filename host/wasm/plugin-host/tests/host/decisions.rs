//! Tests the rules for the decisions of request checks.

use haptic_plugin_host::request::{InvalidDecision, validate_decision};
use haptic_request_api::{Decision, HeaderEdit, Response};

fn edits(request_edits: Vec<HeaderEdit>, response_edits: Vec<HeaderEdit>) -> Result<(), InvalidDecision> {
    validate_decision(&Decision::Continue {
        request_edits,
        response_edits,
        claims: None,
    })
}

fn response(status: u16, body_bytes: usize) -> Result<(), InvalidDecision> {
    validate_decision(&Decision::Respond(Response {
        status,
        headers: Vec::new(),
        body: vec![0; body_bytes],
    }))
}

/// Asserts the result for a field in each place where a decision can have one.
fn assert_field(name: &str, value: &[u8], expected: Result<(), InvalidDecision>) {
    let name = name.to_owned();
    let value = value.to_vec();
    for edit in [
        HeaderEdit::Set(name.clone(), value.clone()),
        HeaderEdit::Add(name.clone(), value.clone()),
    ] {
        assert_eq!(edits(vec![edit.clone()], Vec::new()), expected, "{name}");
        assert_eq!(edits(Vec::new(), vec![edit]), expected, "{name}");
    }
    if value.is_empty() {
        assert_eq!(
            edits(vec![HeaderEdit::Remove(name.clone())], Vec::new()),
            expected,
            "{name}"
        );
    }
    let response = Response {
        status: 200,
        headers: vec![(name, value)],
        body: Vec::new(),
    };
    assert_eq!(validate_decision(&Decision::Respond(response)), expected);
}

#[test]
fn rejects_reserved_headers_in_any_spelling() {
    for name in [
        "host",
        "Host",
        "content_length",
        "transfer-encoding",
        "connection",
        "upgrade",
        "TE",
        "X_Haptic-a",
    ] {
        assert_field(name, b"", Err(InvalidDecision::ReservedName(name.to_owned())));
    }
    for name in ["hosts", "team", "x-haptic", "set-cookie"] {
        assert_field(name, b"", Ok(()));
    }
}

#[test]
fn rejects_invalid_names_and_values() {
    for name in ["", "a b", "a:", ":path", "a\n", "x-haptic\u{e4}", &"a".repeat(256)] {
        assert_field(name, b"", Err(InvalidDecision::Name));
    }
    for value in [b"a\rb", b"a\nb", b"a\0b", b"a\x7fb"] {
        assert_field("a", value, Err(InvalidDecision::Value("a".to_owned())));
    }
    assert_field("a", b"a\t\xff b", Ok(()));
}

#[test]
fn limits_the_status_and_the_body() {
    assert_eq!([response(200, 0), response(599, 16_384)], [Ok(()), Ok(())]);
    assert_eq!(response(199, 0), Err(InvalidDecision::Status(199)));
    assert_eq!(response(600, 0), Err(InvalidDecision::Status(600)));
    assert_eq!(response(200, 16_385), Err(InvalidDecision::BodySize(16_385)));
}

#[test]
fn limits_the_headers_of_each_message_and_the_cookies_of_the_request() {
    let set = |name: &str, kib: usize| HeaderEdit::Set(name.to_owned(), vec![b'a'; kib << 10]);
    assert_eq!(edits(vec![set("a", 11), set("cookie", 23)], vec![set("b", 11)]), Ok(()));
    assert!(matches!(
        edits(vec![set("a", 6), set("b", 6)], Vec::new()),
        Err(InvalidDecision::HeaderSize(_))
    ));
    assert!(matches!(
        edits(Vec::new(), vec![set("cookie", 12)]),
        Err(InvalidDecision::HeaderSize(_))
    ));
    assert!(matches!(
        edits(vec![set("cookie", 24)], Vec::new()),
        Err(InvalidDecision::CookieSize(_))
    ));
}
