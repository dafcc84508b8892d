//! The library of `docs/haproxy/writing-a-library.md` in a cluster, with exactly the permissions that `haptic rbac` prints.

use anyhow::{Context as _, Result};
use haptic_e2e::{
    LibraryGuide,
    cluster::{
        CUSTOM_RESOURCE_DEFINITION, Kind, SERVICE, condition,
        stack::{LEASE_NAME, Stack},
    },
    eventually, get,
};
use rustix::process::Signal;
use serde_json::{Value, json};

const SITE: Kind = Kind {
    group: "sites.example.com",
    version: "v1",
    kind: "Site",
    plural: "sites",
    namespaced: true,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn site_gets_a_route_a_service_and_a_status_across_a_failover() -> Result<()> {
    let guide = LibraryGuide::read();
    let stack = Stack::prepare("library-guide").await?;
    let env = &stack.env;
    let mut library = env
        .manifest(&guide.library.replace("example.com/v1", "sites.example.com/v1"))?
        .remove(0);
    // Only HAProxy finds the error in a Site for this Service.
    let template = &mut library["spec"]["templateSnippets"]["site"]["template"];
    let rejected = "{% if item.spec.service == 'rejected' %}no-such-keyword{% endif %}\n\n{% for slice";
    *template = template
        .as_str()
        .context("the snippet exists")?
        .replace("{% for slice", rejected)
        .into();
    // The fields go into the configuration, as the guide describes for the Helm chart.
    let with_sites = |object: &mut Value| {
        for field in [
            "watchedResources",
            "ownedResources",
            "extraContext",
            "templateSnippets",
            "validationTests",
        ] {
            let entries = library["spec"][field]
                .as_object()
                .filter(|_| object["kind"] == "HAProxyTemplateConfig");
            for (name, value) in entries.into_iter().flatten() {
                object["spec"][field][name] = value.clone();
            }
        }
    };
    stack.finish(&with_sites).await?;
    stack.permit_changed(&with_sites).await?;
    stack.ready().await?;

    // The CRD appears while the controllers run.
    env.cluster()
        .apply_text(&guide.crd.replace("example.com", SITE.group))
        .await?;
    let established = |crd: &Value| (condition(crd, "Established")?["status"] == "True").then_some(());
    env.objects
        .until(
            (CUSTOM_RESOURCE_DEFINITION, "", "sites.sites.example.com"),
            "the CRD",
            established,
        )
        .await?;
    let site = json!({
        "apiVersion": "sites.example.com/v1", "kind": "Site", "metadata": { "name": "blog", "namespace": env.shop() },
        "spec": { "host": "blog.example.com", "service": "web" },
    });
    env.cluster().apply_text(&site.to_string()).await?;
    let programmed = async |reason: &str, generation: u32| {
        let is_reached = |site: &Value| {
            let found = condition(site, "Programmed")?;
            let is_current = found["reason"] == reason && found["observedGeneration"] == generation;
            (is_current && site["status"]["address"].is_string()).then(|| site.clone())
        };
        env.objects
            .until(
                (SITE, env.shop(), "blog"),
                &format!("{reason} for generation {generation}"),
                is_reached,
            )
            .await
    };
    let first = programmed("Programmed", 1).await?;
    let services = (SERVICE, env.system(), "example.com/site");
    let service = env
        .objects
        .list(SERVICE, env.system(), services.2)
        .await?
        .pop()
        .context("the Service exists")?;
    let name = service["metadata"]["name"].as_str().context("the Service has a name")?;
    assert_eq!(first["status"]["address"], service["spec"]["clusterIP"]);
    assert_eq!(
        service["metadata"]["ownerReferences"][0]["kind"],
        "HAProxyTemplateConfig"
    );
    let tunnel = env.service(name, 80).await?;
    eventually("the Site's route", async || {
        get(tunnel.address(), "blog.example.com", "/").await.ok()?.pod()
    })
    .await;

    // A deleted Service returns long before the drift check.
    env.objects.delete(SERVICE, env.system(), name).await?;
    let is_new = |found: &Value| {
        Some(found["metadata"]["uid"].clone()).filter(|uid| uid.is_string() && *uid != service["metadata"]["uid"])
    };
    let uid = env
        .objects
        .until((SERVICE, env.system(), name), "a new Service", is_new)
        .await?;
    let address = env.objects.get(SERVICE, env.system(), name).await?["spec"]["clusterIP"].take();
    let has_address = |site: &Value| (site["status"]["address"] == address).then_some(());
    env.objects
        .until((SITE, env.shop(), "blog"), "the new address", has_address)
        .await?;

    env.objects
        .merge(SITE, env.shop(), "blog", &json!({ "spec": { "service": "rejected" } }))
        .await?;
    let quarantined = programmed("Invalid", 2).await?;
    let message = condition(&quarantined, "Accepted").map(|accepted| accepted["message"].to_string());
    assert!(
        message.is_some_and(|message| message.contains("no-such-keyword")),
        "{quarantined}"
    );

    // The next leader keeps the Service of a unit that fails before it declares the Service.
    env.objects
        .merge(
            SITE,
            env.shop(),
            "blog",
            &json!({ "spec": { "host": "Not a host", "service": "web" } }),
        )
        .await?;
    programmed("Invalid", 3).await?;
    eventually("an Event with the template's reason", async || {
        env.events("Site", "blog")
            .await
            .ok()?
            .into_iter()
            .find(|event| event.starts_with("InvalidHost: "))
    })
    .await;
    let lease = env.watch_lease(LEASE_NAME);
    let (leader, epoch) = lease
        .until("a leader", |state| state.holder.clone().zip(Some(state.epoch)))
        .await?;
    env.signal(&leader, "haptic", Signal::TERM).await?;
    lease
        .until("another leader", |state| (state.epoch > epoch).then_some(()))
        .await?;
    stack.add_route("more", "more.localhost").await?;
    env.objects
        .merge(
            SITE,
            env.shop(),
            "blog",
            &json!({ "spec": { "host": "blog.example.com" } }),
        )
        .await?;
    programmed("Programmed", 4).await?;
    assert_eq!(
        env.objects.get(SERVICE, env.system(), name).await?["metadata"]["uid"],
        uid
    );

    env.objects.delete(SITE, env.shop(), "blog").await?;
    env.objects
        .until_all(services, "the Service to be pruned", |all| all.is_empty().then_some(()))
        .await?;
    stack.env.close().await
}
