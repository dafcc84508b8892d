#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_model::{FindingCode, ObjectRef};
use serde_json::json;

use super::*;

fn finding(number: usize, message: &str) -> Finding {
    Finding::error(FindingCode::TemplateFailed, format!("{number}: {message}"))
        .about(Some(ObjectRef::new("Ingress", "shop", "web")))
        .at("snippet ingress", 7, 0)
        .hint("correct Ingress shop/web")
}

fn to_json(response: &AdmissionResponse) -> Value {
    serde_json::to_value(response).unwrap()
}

#[test]
fn denial_names_the_object_template_line_and_next_step() {
    let response = to_json(&AdmissionResponse::denied(
        "u-1".to_owned(),
        &[finding(1, "wrong\nword")],
    ));
    assert_eq!(
        response,
        json!({
            "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
            "response": { "uid": "u-1", "allowed": false, "status": { "code": 400, "reason": "BadRequest", "message":
                "this change would break the HAProxy configuration: Ingress shop/web: snippet ingress:7: 1: wrong \
                 word (next step: correct Ingress shop/web)" } },
        })
    );
}

#[test]
fn causes_and_warnings_are_bounded_in_number_and_length() {
    let many: Vec<_> = (0..25).map(|number| finding(number, &"long ".repeat(1000))).collect();
    let denied = to_json(&AdmissionResponse::denied(String::new(), &many));
    let message = denied["response"]["status"]["message"].as_str().unwrap();
    assert!(
        message.ends_with("(next step: correct Ingress shop/web); and 20 more"),
        "{message}"
    );
    assert!(message.chars().count() < MAX_CAUSES * (CAUSE_LENGTH + 10) + 100);
    let allowed = to_json(&AdmissionResponse::allowed(String::new(), &many));
    let warnings = allowed["response"]["warnings"].as_array().unwrap();
    assert_eq!(warnings.len(), MAX_WARNINGS + 1);
    assert_eq!(warnings[MAX_WARNINGS], "15 more warnings are not shown");
    assert!(
        warnings
            .iter()
            .all(|warning| warning.as_str().unwrap().chars().count() <= WARNING_LENGTH)
    );
    // The API server's limit for all warnings together.
    assert!(
        warnings
            .iter()
            .map(|warning| warning.as_str().unwrap().len())
            .sum::<usize>()
            < 4_096
    );
    let eleven = to_json(&AdmissionResponse::allowed(String::new(), &many[..MAX_WARNINGS]));
    assert_eq!(eleven["response"]["warnings"].as_array().unwrap().len(), MAX_WARNINGS);
}

#[test]
fn no_denial_looks_like_a_change_of_an_immutable_field() {
    let quoted = [finding(1, "`this\timmutable  field is immutable` is not a duration")];

    for response in [
        AdmissionResponse::denied(String::new(), &quoted),
        AdmissionResponse::denied_without_causes(String::new()),
    ] {
        let status = response.response.status.unwrap();
        assert_eq!(status.code, 400);
        assert_eq!(status.reason, "BadRequest");
        assert!(!status.message.contains("is immutable"), "{}", status.message);
        assert!(!status.message.contains("immutable field"), "{}", status.message);
    }
}

#[test]
fn response_omits_empty_warnings() {
    let response = to_json(&AdmissionResponse::allowed("u".to_owned(), &[]));
    assert_eq!(response["response"], json!({ "uid": "u", "allowed": true }));
}

#[test]
fn rejects_bodies_that_are_not_a_v1_admission_review() {
    let parse = |value: &Value| Review::parse(value.to_string().as_bytes()).err().unwrap().to_string();
    let beta = json!({ "apiVersion": "admission.k8s.io/v1beta1", "kind": "AdmissionReview" });
    assert!(parse(&beta).contains("list `v1`"));
    let empty = json!({ "apiVersion": API_VERSION, "kind": KIND });
    assert!(parse(&empty).contains("no request"));
    assert!(
        Review::parse(b"{")
            .err()
            .unwrap()
            .to_string()
            .contains("not an AdmissionReview")
    );
}
