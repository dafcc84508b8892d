//! `http.fetch` in a cluster: the leader refreshes content, a follower keeps it for a failover, and admission checks URLs.

use anyhow::{Context as _, Result};
use haptic_e2e::{
    cluster::{
        SERVICE,
        stack::{LEASE_NAME, Stack},
        webhook::{Webhook, enable_webhook},
    },
    eventually, ingress,
};
use rustix::process::Signal;
use serde_json::{Value, json};

const HEADER: &str =
    "http-response set-header X-Origin {{ 'api' if '\"api-' in http.fetch(origin ~ '/') else 'web' }}\n";
const UNIT: &str = "{% set url = (item.metadata.annotations or {})['note'] %}\
                    {% if url %}{{ map_entry('notes.map', key=item.metadata.name, value=http.fetch(url) | length) }}{% endif %}";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn content_is_refreshed_and_survives_a_failover_while_its_source_is_down() -> Result<()> {
    let stack = Stack::prepare("fetch").await?;
    let env = &stack.env;
    let shop = stack.env.shop();
    // The demo pods behind this Service respond with their name.
    let select =
        |app: &str, port: u16| json!({ "selector": { "app": app }, "ports": [{ "port": 80, "targetPort": port }] });
    let metadata = json!({ "name": "origin", "namespace": shop });
    let service = json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": select("web", 9001) });
    let service = env.objects.apply(&service).await?;
    let origin = format!(
        "http://{}",
        service["spec"]["clusterIP"]
            .as_str()
            .context("the Service has no address")?
    );
    let configured = |object: &mut Value| {
        enable_webhook(object);
        if object["kind"] == "HAProxyTemplateConfig" {
            let spec = &mut object["spec"];
            let url = format!("{origin}/");
            spec["httpSources"] = json!([{ "url": url, "interval": "2s", "timeout": "2s" }]);
            spec["validationTests"]["_global"] = json!({ "httpResources": [{ "url": url, "content": "" }] });
            spec["extraContext"]["origin"] = origin.as_str().into();
            let each = "{{ render_each('note', resources.ingresses.list()) }}";
            for (name, template) in [("frontend/50-origin", HEADER), ("note", UNIT), ("units/90-notes", each)] {
                spec["templateSnippets"][name] = json!({ "template": template });
            }
        }
    };
    let webhook = Webhook::prepare(&stack).await?;
    webhook.renew().await?;
    stack.finish(&configured).await?;
    stack.ready().await?;
    stack.wait_for_header("x-origin", "web").await?;

    let mut config = env.example("cluster/config.yaml")?.remove(0);
    configured(&mut config);
    config["spec"]["plugins"] = json!([]);
    config["spec"]["validators"] = json!([]);
    webhook.register(&config, "fail").await?;
    let noted = |url: &str| env.manifest(&ingress("noted", "noted.localhost", "/", &[("note", url)], "web"));
    webhook
        .wait_until_enforced(&noted(&format!("{origin}:81/"))?[0])
        .await?;
    let written = webhook
        .kubectl(&["create", "--dry-run=server"], &noted(&format!("{origin}/new"))?)
        .await?;
    assert!(
        written.accepted && written.text.contains("has not been fetched yet"),
        "{}",
        written.text
    );
    webhook.unregister().await?;

    env.objects
        .merge(SERVICE, shop, "origin", &json!({ "spec": select("api", 9002) }))
        .await?;
    stack.wait_for_header("x-origin", "api").await?;
    let lease = env.watch_lease(LEASE_NAME);
    let (leader, epoch) = lease
        .until("a leader", |state| Some((state.holder.clone()?, state.epoch)))
        .await?;
    let pods = env.pods(haptic_e2e::cluster::stack::HAPTIC).await?;
    let follower = pods
        .iter()
        .find(|pod| *pod.name != *leader)
        .context("there is no follower")?;
    // Each response differs, so two more of them are newer than the change of the Service.
    let accepted = || {
        env.log(&follower.name, "haptic")
            .matches("accepted new content")
            .count()
    };
    let before = accepted();
    eventually("the follower to refresh", async || {
        (accepted() >= before + 2).then_some(())
    })
    .await;

    env.objects
        .merge(SERVICE, shop, "origin", &json!({ "spec": select("nothing", 9002) }))
        .await?;
    let has_failed = async || {
        env.log(&follower.name, "haptic")
            .contains("cannot update the content")
            .then_some(())
    };
    eventually("the source to fail", has_failed).await;
    env.signal(&leader, "haptic", Signal::TERM).await?;
    lease
        .until("another leader", |state| (state.epoch > epoch).then_some(()))
        .await?;
    stack.add_route("later", "later.localhost").await?;
    stack.wait_for_header("x-origin", "api").await?;
    stack.env.close().await
}
