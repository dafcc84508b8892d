#![allow(clippy::unwrap_used, reason = "tests")]

use axum::http::StatusCode;
use haptic_config::ConfigObjects;
use haptic_kubernetes::testing::FakeApi;
use haptic_model::{MinorVersion, traits::Now};
use haptic_pipeline::{
    compiled::CompiledConfig,
    quarantine::Exclusions,
    testing::{compile_candidate, raw},
};
use haptic_stages::testing::{test_render, trigger};
use serde_json::{Value, json};

use super::*;
use crate::{applier::served::span_differences, config_state::ConfigState};

fn set(addresses: &[&str]) -> BTreeSet<Arc<str>> {
    addresses.iter().map(|address| Arc::from(*address)).collect()
}

fn entry(value: Value) -> LoadBalancerEntry {
    serde_json::from_value(value).unwrap()
}

#[test]
fn foreign_entries_keep_their_content_and_position() {
    let theirs = entry(json!({ "ip": "198.51.100.1", "ports": [{ "port": 80, "protocol": "TCP" }] }));
    let entries = [theirs.clone(), entry(json!({ "ip": "192.0.2.1" }))];
    let own = set(&["192.0.2.1", "192.0.2.2"]);
    assert_eq!(next(&entries, &own, &set(&["192.0.2.1"])), None);
    assert_eq!(
        next(&entries, &own, &set(&["192.0.2.2"])),
        Some(vec![theirs.clone(), entry(json!({ "ip": "192.0.2.2" }))])
    );
    assert_eq!(next(&entries, &own, &set(&[])), Some(vec![theirs.clone()]));
    assert_eq!(next(&[theirs], &own, &set(&[])), None);
}

#[test]
fn does_not_duplicate_an_address_that_is_already_listed() {
    let entries = [entry(json!({ "hostname": "lb.example.com" }))];
    assert_eq!(next(&entries, &set(&[]), &set(&["lb.example.com"])), None);
    assert_eq!(
        next(&[], &set(&[]), &set(&["lb.example.com", "192.0.2.1"])),
        Some(vec![
            entry(json!({ "ip": "192.0.2.1" })),
            entry(json!({ "hostname": "lb.example.com" }))
        ])
    );
}

#[test]
fn keeps_a_shared_address_that_another_controller_wrote() {
    let owner = |name: &str| ConfigOwner {
        namespace: "shop".into(),
        name: name.into(),
        uid: "".into(),
    };
    let ours = field_manager(&owner("main"));
    let own = set(&["192.0.2.1"]);
    let written_by = |manager: &str| {
        let fields = json!({ "f:status": { "f:loadBalancer": { "f:ingress": {} } } });
        let object = json!({
            "metadata": { "managedFields": [
                { "manager": ours, "fieldsV1": { "f:metadata": {} } },
                { "manager": manager, "subresource": "status", "fieldsV1": fields },
            ] },
            "status": { "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } },
        });
        decode::<StatusObject<Value>>(&object).unwrap()
    };
    let task = |addresses, marked| StatusUpdate {
        object: ObjectRef::new("Ingress", "shop", "web"),
        location: Arc::new(ListLocation {
            api_version: "networking.k8s.io/v1".into(),
            resources: "ingresses".into(),
            fields: vec!["loadBalancer".into(), "ingress".into()],
        }),
        serial: None,
        addresses: Arc::new(addresses),
        current: set(&["192.0.2.1"]),
        has_own_entries: marked,
    };
    let removed = Some(Vec::new());
    let unserved = task(set(&[]), false);
    for theirs in [
        "traefik",
        &field_manager(&owner("next")),
        &field_manager(&owner("main-2")),
    ] {
        assert_eq!(unserved.entries(&written_by(theirs), &own, &ours), None, "{theirs}");
    }
    let beside_another = list_manager(&ours, &[entry(json!({ "ip": "198.51.100.1" }))], &own);
    for known in [&ours, &beside_another, FIELD_MANAGER] {
        assert_eq!(unserved.entries(&written_by(known), &own, &ours), removed, "{known}");
    }
    // Another controller has added its own entry since.
    assert_eq!(
        task(set(&[]), true).entries(&written_by("traefik"), &own, &ours),
        removed
    );
    let long = field_manager(&owner(&"a".repeat(253)));
    let foreign = vec![entry(json!({ "ip": "198.51.100.1" })); 100];
    assert_eq!([long.len(), list_manager(&long, &foreign, &own).len()], [128, 128]);
}

/// Returns a configuration that serves every Ingress, unless one is named `no-` and its name, and publishes
/// the address 192.0.2.1.
fn compiled() -> CompiledConfig {
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "shop", "name": "main" },
        "spec": {
            "watchedResources": { "ingresses": { "apiVersion": "networking.k8s.io/v1", "resources": "ingresses" } },
            "haproxyConfig": { "template": "global\n{{ render_each('ingress', resources.ingresses.list()) }}\n" },
            "templateSnippets": { "ingress": {
                "template": "{% if not resources.ingresses.fetch('shop', 'no-' ~ item.metadata.name) %}\n\
                    {% call backend(item.metadata.name) %}\n  {{ server('a', '10.0.0.1', 80) }}\n{% endcall %}\n\
                    {% endif %}\n",
            } },
            "controller": { "ingressStatus": { "addresses": ["192.0.2.1"] } },
        },
    });
    compile_candidate(&ConfigObjects::select([raw(&config)]).candidate().unwrap())
}

fn settled(compiled: &CompiledConfig, ingresses: &[Value]) -> StatusInputs {
    let snapshot = {
        let mut store = compiled.store.lock();
        store
            .replace_all("ingresses", &ingresses.iter().map(raw).collect::<Vec<_>>())
            .unwrap();
        store.snapshot()
    };
    let output = compiled
        .pipeline
        .execute(
            &snapshot,
            MinorVersion::new(3, 2),
            Exclusions::default(),
            &mut compiled.memo.lock(),
            Now(0),
        )
        .unwrap();
    let owner = ConfigOwner {
        namespace: "shop".into(),
        name: "main".into(),
        uid: "uid-1".into(),
    };
    let mut inputs = StatusInputs::default();
    inputs.config_state = Arc::new(ConfigState {
        owner: Some(owner),
        ..ConfigState::default()
    });
    inputs.settled = Some(Arc::new(Render {
        output,
        snapshot,
        ..test_render(1, "", trigger())
    }));
    inputs
}

#[tokio::test]
async fn skips_a_rejected_ingress_and_keeps_only_the_old_addresses_it_still_lists() {
    let server = FakeApi::start().await;
    let config = "/apis/haptic.rs/v1alpha1/namespaces/shop/haproxytemplateconfigs/main";
    let known = json!({ "ingressAddresses": ["192.0.2.8", "192.0.2.9"] });
    server.put(config, &json!({ "metadata": { "uid": "uid-1" }, "status": known }));
    let path = |name: &str| format!("/apis/networking.k8s.io/v1/namespaces/shop/ingresses/{name}");
    let ingress = |name: &str, entries: Value| {
        let object = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": { "namespace": "shop", "name": name },
            "status": { "loadBalancer": { "ingress": entries } },
        });
        server.put(&path(name), &object);
        object
    };
    let ingresses = [
        ingress("good", json!([])),
        ingress("refused", json!([{ "ip": "192.0.2.9" }])),
    ];
    server.reject_writes("/refused/status", StatusCode::FORBIDDEN, "a policy forbids it");
    let compiled = compiled();
    let mut inputs = settled(&compiled, &ingresses);
    let mut pass = AddressPass::new(
        server.api.clone(),
        ActiveConfig::new(Arc::new(compiled)),
        OwnWrites::default(),
    );
    for _ in 0..MAX_ATTEMPTS {
        assert!(pass.write(&inputs).await.is_err());
    }
    pass.write(&inputs).await.unwrap();
    assert_eq!(server.writes("/refused/status"), 3);
    assert_eq!(
        server.get(&path("good"))["status"]["loadBalancer"]["ingress"],
        json!([{ "ip": "192.0.2.1" }])
    );
    assert_eq!(
        server.get(config)["status"]["ingressAddresses"],
        json!(["192.0.2.1", "192.0.2.9"])
    );

    inputs.resync_count += 1;
    assert!(pass.write(&inputs).await.is_err(), "a resync retries the Ingress");
}

#[tokio::test]
async fn visits_only_the_changed_ingresses_and_still_notices_unchanged_ones_that_leave_the_output() {
    let server = FakeApi::start().await;
    server.put(
        "/apis/haptic.rs/v1alpha1/namespaces/shop/haproxytemplateconfigs/main",
        &json!({ "metadata": { "uid": "uid-1" } }),
    );
    let path = |name: &str| format!("/apis/networking.k8s.io/v1/namespaces/shop/ingresses/{name}");
    let ingress = |name: &str, entries: &Value| {
        let object = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": { "namespace": "shop", "name": name },
            "status": { "loadBalancer": { "ingress": entries } },
        });
        server.put(&path(name), &object);
        object
    };
    let listed = |name: &str| server.get(&path(name))["status"]["loadBalancer"]["ingress"].clone();
    let ours = json!([{ "ip": "192.0.2.1" }]);
    let empty = json!([]);
    let mut ingresses: Vec<_> = (0..600)
        .map(|number| ingress(&format!("app-{number}"), &ours))
        .collect();
    let compiled = Arc::new(compiled());
    let mut pass = AddressPass::new(
        server.api.clone(),
        ActiveConfig::new(compiled.clone()),
        OwnWrites::default(),
    );
    let first = settled(&compiled, &ingresses);
    pass.write(&first).await.unwrap();

    ingresses.push(ingress("app-3x", &empty));
    let second = settled(&compiled, &ingresses);
    let [before, after] = [&first, &second].map(|inputs| inputs.settled.as_ref().unwrap());
    let spans = span_differences(&before.output.rendered.sources, &after.output.rendered.sources).len();
    assert!(spans < 300, "the spans of {spans} objects were visited");
    assert_eq!(pass.candidates(after, &set(&["192.0.2.1"])).stored.len(), 1);
    pass.write(&second).await.unwrap();
    assert_eq!(listed("app-3x"), ours);

    // The first Ingress no longer matches the watch's selector.
    ingresses[0] = ingress("new", &empty);
    pass.write(&settled(&compiled, &ingresses)).await.unwrap();
    assert_eq!([listed("app-0"), listed("new")], [empty.clone(), ours.clone()]);

    ingresses.push(ingress("no-app-7", &ours));
    pass.write(&settled(&compiled, &ingresses)).await.unwrap();
    assert_eq!([listed("app-7"), listed("app-8")], [empty, ours]);
}
