//! The warnings in the condition `Accepted`.

use anyhow::Result;
use haptic_e2e::{
    Certificate,
    cluster::{INGRESS, SECRET, stack::Stack},
    eventually, ingress,
};
use serde_json::json;

pub(super) async fn end_with_their_cause(stack: &Stack) -> Result<()> {
    let env = &stack.env;
    env.apply_text(&ingress("dangling", "dangling.localhost", "/", &[], "absent"))
        .await?;
    eventually("an Event about the Ingress", async || {
        env.events("Ingress", "dangling").await.ok()?.pop()
    })
    .await;
    env.objects.delete(SECRET, env.shop(), "default-tls").await?;
    stack
        .wait_for_condition("Accepted", &["AcceptedWithWarnings", "default-tls"])
        .await?;

    // The load gate finds both faults.
    let change = json!({ "spec": { "maps": { "unused.map": { "template": "" } } } });
    let verdict = stack.wait_for_verdict(stack.configure(&change).await?).await?;
    assert!(
        verdict.starts_with("True ") && verdict.contains("default-tls"),
        "{verdict}"
    );
    env.objects.delete(INGRESS, env.shop(), "dangling").await?;
    env.apply_text(&Certificate::issue("default.shop.localhost")?.manifest("default-tls"))
        .await?;
    stack.wait_for_condition("Accepted", &["True Accepted:"]).await
}
