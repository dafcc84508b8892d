//! The agent's metrics and their OpenMetrics encoding.

use haptic_agent_api::ApplyMode;
use haptic_model::{FileKind, Op};

use crate::common::{Pod, Set, backend, echo};

fn assert_has_line(text: &str, line: &str) {
    assert!(text.lines().any(|found| found == line), "no line `{line}` in:\n{text}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn counts_starts_reloads_operations_rejections_and_rollbacks() {
    let mut pod = Pod::new("3.4").await;
    let before = pod.metrics();
    assert_has_line(&before, "haptic_agent_haproxy_up 0");
    assert_has_line(&before, "haptic_agent_reloads_total{result=\"refused\"} 0");
    assert_has_line(&before, "haptic_agent_limit{name=\"files\"} 50000");

    let set = Set::new(
        &pod,
        &backend("be_one", &[("s1", echo("one").await)]),
        "one.test be_one\n",
    );
    assert!(pod.reload(&set).await.ok);
    let weigh = |server: &str| Op::ServerSetWeight {
        backend: "be_one".into(),
        server: server.into(),
        weight: 7,
    };
    let one = set.with("note.txt", FileKind::General, "one");
    assert!(pod.run(&one, vec![weigh("s1")]).await.ok);
    // The server does not exist, so the agent falls back to a reload.
    let two = set.with("note.txt", FileKind::General, "two");
    assert!(pod.run(&two, vec![weigh("nobody")]).await.ok);
    let broken = format!("{}    bogus word\n", set.text("haproxy.cfg"));
    let rejected = pod.reload(&set.with("haproxy.cfg", FileKind::Config, broken)).await;
    assert!(rejected.rolled_back, "{rejected:?}");
    let (mut stale, parts) = pod.manifest(&one, ApplyMode::Auto, Vec::new()).await;
    stale.token.leader_epoch = 0;
    assert!(pod.client().apply(&stale, &parts).await.is_err());
    let (mut invalid, parts) = pod.manifest(&one, ApplyMode::Auto, Vec::new()).await;
    invalid.files.retain(|file| file.path.as_str() != "haproxy.cfg");
    assert!(pod.client().apply(&invalid, &parts).await.is_err());

    let text = pod.metrics();
    for line in [
        "haptic_agent_haproxy_up 1",
        "haptic_agent_epoch 1",
        "haptic_agent_queue_depth 0",
        "haptic_agent_files 5",
        "haptic_agent_starts_total{result=\"loaded\"} 1",
        "haptic_agent_reloads_total{result=\"loaded\"} 1",
        "haptic_agent_reloads_total{result=\"refused\"} 1",
        "haptic_agent_rollbacks_total 1",
        "haptic_agent_runtime_ops_total{op=\"server_set_weight\"} 1",
        "haptic_agent_op_errors_total{kind=\"refused\"} 1",
        "haptic_agent_apply_total{mode=\"runtime\"} 1",
        "haptic_agent_apply_total{mode=\"reload\"} 2",
        "haptic_agent_apply_total{mode=\"rejected\"} 1",
        "haptic_agent_apply_rejected_total{stage=\"load\"} 1",
        "haptic_agent_apply_rejected_total{stage=\"fence\"} 1",
        "haptic_agent_apply_rejected_total{stage=\"shape\"} 1",
        "haptic_agent_apply_ops_count 6",
        "haptic_agent_invariant_violations_total{name=\"disk_is_the_record\"} 0",
    ] {
        assert_has_line(&text, line);
    }
    assert!(text.ends_with("# EOF\n"), "{text}");
    // An external write to the set is detected at the next verification.
    std::fs::write(pod.base().join("note.txt"), "three").unwrap();
    pod.client().verified_state().await.unwrap();
    assert_has_line(
        &pod.metrics(),
        "haptic_agent_invariant_violations_total{name=\"disk_is_the_record\"} 1",
    );
}
