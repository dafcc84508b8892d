#![allow(clippy::unwrap_used, reason = "tests")]

use prometheus_client::{encoding::text::encode, registry::Registry};
use serde_json::json;

use super::*;

fn handler() -> (Handler, Registry) {
    let mut registry = Registry::default();
    let metrics = WebhookMetrics::register(&mut registry);
    // The sender is dropped, so no iteration ever becomes active.
    let (_, active_reviewer) = watch::channel(None);
    (
        Handler::new(AdmissionQueue::new(metrics.clone()), active_reviewer, metrics),
        registry,
    )
}

async fn send(handler: &Handler, body: &str) -> (StatusCode, String) {
    let response = handler
        .respond(Body::from(body.to_owned()), Duration::from_secs(9), Access::Findings)
        .await;
    let status = response.status();
    let body = to_bytes(response.into_body(), 1 << 16).await.unwrap();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

#[tokio::test]
async fn caller_without_the_token_gets_no_finding() {
    let finding = Finding::error(FindingCode::InvalidValue, "confidential");
    for decision in [
        AdmissionDecision::Allowed {
            warnings: vec![finding.clone()],
        },
        AdmissionDecision::Denied {
            causes: vec![finding.clone()],
        },
        AdmissionDecision::Undetermined(finding.clone()),
    ] {
        let (_, response) = respond_without_findings("u".to_owned(), &decision);
        let body = to_bytes(response.into_body(), 1 << 16).await.unwrap();
        let text = String::from_utf8_lossy(&body);
        assert!(!text.contains("confidential"), "{text}");
        assert_eq!(
            text.contains(r#""allowed":true"#),
            matches!(decision, AdmissionDecision::Allowed { .. })
        );
    }
}

#[test]
fn parses_the_api_servers_timeout_as_a_go_duration() {
    assert_eq!(seconds("10s"), Some(Duration::from_secs(10)));
    assert_eq!(seconds("1m30s"), Some(Duration::from_secs(90)));
    assert_eq!(seconds("0.5s"), Some(Duration::from_millis(500)));
    for text in ["", "ten", "10", "-1s", "1h"] {
        assert_eq!(seconds(text), None, "{text}");
    }
}

#[tokio::test]
async fn returns_an_explanatory_error_without_an_active_iteration() {
    let (handler, registry) = handler();
    let review = json!({
        "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "request": {
            "uid": "u", "operation": "CREATE", "name": "x",
            "kind": { "group": "", "version": "v1", "kind": "Service" },
            "resource": { "group": "", "version": "v1", "resource": "services" },
        },
    });
    let (status, text) = send(&handler, &review.to_string()).await;
    assert_eq!(status, StatusCode::INTERNAL_SERVER_ERROR);
    assert!(
        text.contains("no configuration is active") && text.contains("try again"),
        "{text}"
    );
    let (status, text) = send(&handler, "nonsense").await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(text.contains("not an AdmissionReview"), "{text}");
    let (status, text) = send(&handler, &" ".repeat(MAX_BODY_BYTES + 1)).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(text.contains("more than"), "{text}");
    let mut metrics = String::new();
    encode(&mut metrics, &registry).unwrap();
    for line in [
        r#"haptic_webhook_requests_total{gvk="unregistered",result="error"} 1"#,
        r#"haptic_webhook_requests_total{gvk="unregistered",result="malformed"} 2"#,
    ] {
        assert!(metrics.contains(line), "{line} is not in:\n{metrics}");
    }
}
