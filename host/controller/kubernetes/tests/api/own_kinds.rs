//! Tests that haptic's own kinds decode after a round trip through kubectl and the API server.

use anyhow::{Context as _, Result, bail};
use haptic_api::{HAProxyPlugin, HAProxyTemplateConfig, HAProxyTemplateLibrary};
use haptic_store::RawObject;
use haptic_test_support::repository;
use http::Method;
use serde_json::{Value, json};

use crate::{
    cluster::{TestEnv, settings},
    test_source::{TestSource, spec, watch_request},
};

const OWN: &str = "haptic.rs/v1alpha1";
const KINDS: [&str; 3] = ["haproxytemplateconfigs", "haproxytemplatelibraries", "haproxyplugins"];

/// Decodes an object of any haptic kind and returns its name, generation and UID.
fn decoded(object: &RawObject) -> Result<(Option<String>, Option<i64>, Option<String>)> {
    let metadata = match &*object.kind {
        "HAProxyTemplateConfig" => object.decode::<HAProxyTemplateConfig>().map(|decoded| decoded.metadata),
        "HAProxyTemplateLibrary" => object
            .decode::<HAProxyTemplateLibrary>()
            .map(|decoded| decoded.metadata),
        "HAProxyPlugin" => object.decode::<HAProxyPlugin>().map(|decoded| decoded.metadata),
        other => bail!("{other} is not a haptic kind"),
    };
    match metadata {
        Ok(metadata) => Ok((metadata.name, metadata.generation, metadata.uid)),
        Err(findings) => bail!("failed to decode {object:?}: {findings:?}"),
    }
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn applied_objects_decode_strictly_with_server_added_fields() -> Result<()> {
    let env = TestEnv::new().await?;
    let root = repository();
    let path = |relative: &str| root.join(relative).to_string_lossy().into_owned();
    env.kubectl(&["apply", "-f", &path("crds")])?;
    env.kubectl(&["wait", "--for=condition=Established", "-f", &path("crds")])?;
    env.send(
        Method::POST,
        "/api/v1/namespaces",
        &json!({ "metadata": { "name": "haptic" } }),
    )
    .await?;
    let shop = "tests/examples/shop/common";
    for part in [
        "charts/haptic/libraries",
        &format!("{shop}/config.yaml"),
        &format!("{shop}/plugins.yaml"),
    ] {
        env.kubectl(&["apply", "-n", "haptic", "-f", &path(part)])?;
    }
    let config = "/apis/haptic.rs/v1alpha1/namespaces/haptic/haproxytemplateconfigs/shop";
    let status = json!({ "status": { "observedGeneration": 1, "conditions": [{
        "type": "Accepted", "status": "True", "reason": "Accepted", "message": "in use",
        "lastTransitionTime": "2026-01-01T00:00:00Z", "observedGeneration": 1,
    }] } });
    env.send(Method::PATCH, &format!("{config}/status"), &status).await?;

    let all = KINDS.map(|kind| watch_request(&spec(OWN, kind, "haptic"))).to_vec();
    let watched = TestSource::synced(env.api(), all, settings()).await?;
    for kind in KINDS {
        assert!(!watched.names(kind).is_empty(), "no {kind} were delivered");
    }
    for ((resource, name), object) in &watched.objects {
        let served: Value = env
            .send(
                Method::GET,
                &format!("/apis/{OWN}/namespaces/haptic/{resource}/{name}"),
                &Value::Null,
            )
            .await?;
        let uid = served["metadata"]["uid"].as_str().context("the object has no UID")?;
        let generation = served["metadata"]["generation"]
            .as_i64()
            .context("the object has no generation")?;
        assert_eq!(
            (object.uid().as_str(), object.generation()),
            (uid, generation),
            "{object:?}"
        );
        let expected = (Some(name.clone()), Some(generation), Some(uid.to_owned()));
        assert_eq!(decoded(object)?, expected);
    }
    let shop = &watched.objects[&(KINDS[0].to_owned(), "shop".to_owned())];
    assert_eq!(shop.value()["status"]["conditions"][0]["type"], "Accepted");
    assert!(
        shop.value()
            .pointer("/metadata/annotations/kubectl.kubernetes.io~1last-applied-configuration")
            .is_none()
    );
    Ok(())
}
