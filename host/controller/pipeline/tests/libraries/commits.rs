//! Commits that are valid as a whole. A GitOps tool validates each object against the old state, and prunes last.

use std::collections::BTreeMap;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_model::Severity;
use serde_json::{Value, json};

use super::{
    Fixture,
    ingress::{SHOP, rule},
};

fn ingress(name: &str, path: &str, annotations: &Value) -> Value {
    let mut spec: Value = serde_norway::from_str(&rule("shop.test", path, "Prefix")).unwrap();
    spec["ingressClassName"] = "haptic".into();

    json!({ "metadata": { "name": name, "namespace": "shop", "annotations": annotations }, "spec": spec })
}

fn ca_secret(name: &str) -> Value {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut parameters = rcgen::CertificateParams::default();
    parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let pem = parameters.self_signed(&key).unwrap().pem();

    json!({ "metadata": { "name": name, "namespace": "shop" }, "data": { "ca.crt": BASE64_STANDARD.encode(pem) } })
}

/// Asserts that no object of `new` causes an error when it is applied alone to `old`.
fn assert_passes_dry_run(old: &[Value], new: &[Value]) {
    let libraries = ["annotations", "ssl", "route-policies"].map(|name| json!({ "name": name, "bundled": true }));
    let fixture = Fixture(json!({ "libraryRefs": libraries })).context(json!({ "tls_passthrough": true }));
    let secrets = json!([ca_secret("old-ca"), ca_secret("new-ca")]);

    for proposed in new {
        let mut by_name = BTreeMap::new();
        for object in old.iter().chain([proposed]) {
            by_name.insert(object["metadata"]["name"].to_string(), object);
        }

        let ingresses = json!(by_name.values().collect::<Vec<_>>());
        let rendered = fixture.render(&format!("{SHOP}secrets: {secrets}\ningresses: {ingresses}\n"));
        for finding in &rendered.findings {
            assert_ne!(finding.severity, Severity::Error, "{finding} for {proposed}");
        }
    }
}

#[test]
fn canary_can_be_renamed() {
    let canary = json!({ "haptic.rs/canary": "true", "haptic.rs/canary-weight": "10" });
    let old = [ingress("shop", "/", &json!({})), ingress("shop-v2", "/", &canary)];

    assert_passes_dry_run(
        &old,
        &[ingress("shop-v1", "/", &canary), ingress("shop-v3", "/", &canary)],
    );
}

#[test]
fn all_ingresses_of_a_host_can_change_their_client_ca() {
    let with_ca = |secret: &str| {
        let annotations = json!({ "haptic.rs/client-ca-secret": secret });
        [ingress("api", "/api", &annotations), ingress("web", "/", &annotations)]
    };

    assert_passes_dry_run(&with_ca("old-ca"), &with_ca("new-ca"));
}

#[test]
fn ingress_can_be_renamed_and_refer_to_objects_of_the_same_commit() {
    let old = [ingress("shop", "/", &json!({}))];

    for annotations in [
        json!({}),
        json!({ "haptic.rs/canary": "true" }),
        json!({ "haptic.rs/tls-passthrough": "true" }),
        json!({ "haptic.rs/route-policy": "added" }),
        json!({ "haptic.rs/basic-auth-secret": "added" }),
        json!({ "haptic.rs/client-ca-secret": "added" }),
    ] {
        let new = ["a-shop", "shop", "the-shop"].map(|name| ingress(name, "/", &annotations));
        assert_passes_dry_run(&old, &new);
    }
}
