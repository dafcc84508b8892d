#![allow(clippy::unwrap_used, reason = "tests")]

use super::*;

const TOKEN: &str = "0123456789abcdef0123456789abcdef";
const LIMIT: Duration = Duration::from_secs(2);

fn copy(was_written: bool) -> CurrentCopy {
    let source = [json!({ "name": "a", "clientConfig": { "service": { "path": "/validate" } } })];
    CurrentCopy {
        webhooks: with_token(&source, TOKEN),
        was_written,
    }
}

/// Returns a check whose every read gives `result`.
fn check_with(result: CopyState) -> TokenCheck {
    let (states, state) = watch::channel(CopyState::default());
    let requests = Arc::new(Notify::new());
    let check = TokenCheck {
        state,
        requests: requests.clone(),
    };
    tokio::spawn(async move {
        loop {
            requests.notified().await;
            states.send_replace(CopyState {
                read_at: Some(Instant::now()),
                ..result.clone()
            });
        }
    });
    check
}

#[test]
fn copy_keeps_the_token_in_a_path_or_url() {
    for client in [
        json!({ "service": { "path": "/validate" } }),
        json!({ "url": "https://haptic.test/validate" }),
    ] {
        let source = [json!({ "clientConfig": client })];
        assert_eq!(find_token(&source), None);
        let token = generate_token().unwrap();
        assert_eq!(find_token(&with_token(&source, &token)), Some(token));
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_token_gets_findings() {
    let mut state = CopyState::default();
    state.record(&copy(false), &[], Instant::now());
    let check = check_with(state);

    assert_eq!(check.access(Some(TOKEN), LIMIT).await, Some(Access::Findings));
    assert_eq!(check.access(None, LIMIT).await, Some(Access::Nothing));
    for wrong in ["", &TOKEN[1..], &TOKEN.replace('f', "e")] {
        assert_eq!(check.access(Some(wrong), LIMIT).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn calls_without_the_token_are_reviewed_until_a_new_copy_has_propagated() {
    let mut state = CopyState::default();
    state.record(&copy(true), &[], Instant::now());
    let check = check_with(state);

    assert_eq!(check.access(None, LIMIT).await, Some(Access::Findings));
    tokio::time::advance(PROPAGATION_DELAY).await;
    assert_eq!(check.access(None, LIMIT).await, Some(Access::Nothing));
}

#[tokio::test(start_paused = true)]
async fn missing_or_unreadable_copy_neither_skips_reviews_nor_reveals_findings() {
    assert_eq!(
        check_with(CopyState::default()).access(None, LIMIT).await,
        Some(Access::Decision)
    );

    let mut outdated = CopyState::default();
    outdated.record(&copy(false), &[], Instant::now());
    let (_states, state) = watch::channel(outdated);
    let stalled = TokenCheck {
        state,
        requests: Arc::default(),
    };
    assert_eq!(stalled.access(None, LIMIT).await, Some(Access::Decision));
    assert_eq!(stalled.access(Some(TOKEN), LIMIT).await, Some(Access::Findings));
}

#[test]
fn only_a_live_replica_without_the_flag_delays_the_copy() {
    let pod = |arguments: &[&str]| json!({ "spec": { "containers": [{ "args": arguments }] } });
    let mut tokenless = pod(&["run", "--config=main", "--webhook-listen=[::]:10250"]);
    assert!(serves_without_token(&tokenless, "main"));
    assert!(!serves_without_token(&tokenless, "other"));
    assert!(!serves_without_token(&pod(&["--config", "main"]), "main"));
    assert!(!serves_without_token(
        &pod(&["--config=main", "--webhook-listen=:1", "--webhook-token-for=a"]),
        "main"
    ));

    tokenless["metadata"] = json!({ "deletionTimestamp": "2026-01-01T00:00:00Z" });
    assert!(!serves_without_token(&tokenless, "main"));
    tokenless["status"] = json!({ "conditions": [{ "type": "Ready", "status": "True" }] });
    assert!(serves_without_token(&tokenless, "main"));
}
