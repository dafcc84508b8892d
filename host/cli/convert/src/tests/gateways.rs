//! The Gateways and ListenerSets for hosts and certificates.

use haptic_util::json::{items, text};
use route_model::PathType;
use route_options::OptionName;
use serde_json::{Value, json};

use super::fixtures::{HOST, TestIngress, convert_all, convert_one, find_object, find_result, installation, kinds};
use crate::{ConvertedObjects, ExistingObject};

const ISSUER: &str = "cert-manager.io/cluster-issuer";

/// Returns the kind and the name of each parent of the HTTPRoute.
fn parents(result: &ConvertedObjects) -> Vec<(&str, &str)> {
    let references = items(&find_object(result, "HTTPRoute")["spec"]["parentRefs"]);
    references
        .iter()
        .map(|parent| (text(&parent["kind"]), text(&parent["name"])))
        .collect()
}

fn listener_hosts(result: &ConvertedObjects) -> Vec<&str> {
    let listeners = items(&find_object(result, "ListenerSet")["spec"]["listeners"]);
    listeners.iter().map(|listener| text(&listener["hostname"])).collect()
}

#[test]
fn the_shared_gateway_is_written_unless_it_exists() {
    let mut installation = installation();
    let conversion = convert_all(vec![TestIngress::new("shop/web", HOST)], &installation);
    assert_eq!(kinds(&conversion.converted[0]), ["Gateway"]);

    let name = installation.gateway.clone();
    installation.existing.push(ExistingObject {
        kind: "Gateway".to_owned(),
        name,
        manifest: Value::Null,
    });
    let conversion = convert_all(vec![TestIngress::new("shop/web", HOST)], &installation);
    assert_eq!(conversion.converted[0].objects, [] as [Value; 0]);
}

#[test]
fn a_host_with_a_certificate_gets_a_listener_set() {
    let result = convert_one(
        TestIngress::new("shop/web", HOST).with_certificate(HOST),
        &installation(),
    );
    assert_eq!(kinds(&result), ["ListenerSet", "HTTPRoute"]);
    assert_eq!(listener_hosts(&result), [HOST]);
    assert_eq!(parents(&result), [("Gateway", "haptic"), ("ListenerSet", "web")]);
}

#[test]
fn the_listener_set_requests_the_certificate_that_any_ingress_of_its_host_did() {
    let in_place = "acme.cert-manager.io/http01-edit-in-place";
    let api = TestIngress::new("shop/api", HOST)
        .with_path(PathType::Prefix, "/api")
        .with_certificate(HOST);
    let web = TestIngress::new("shop/web", HOST).with_certificate(HOST);
    let web = web.with_annotation(ISSUER, "acme").with_annotation(in_place, "true");
    let conversion = convert_all(vec![api, web], &installation());
    let annotations = &find_object(find_result(&conversion, "shop/web"), "ListenerSet")["metadata"]["annotations"];
    assert_eq!(annotations[ISSUER], "acme");
    assert!(annotations[in_place].is_null());
    assert_eq!(kinds(find_result(&conversion, "shop/api")), ["HTTPRoute"]);
}

#[test]
fn a_wildcard_certificate_gets_a_wildcard_listener_only_for_its_issuer() {
    let web = || TestIngress::new("shop/web", "shop.corp.example").with_certificate("*.corp.example");
    assert_eq!(
        listener_hosts(&convert_one(web(), &installation())),
        ["shop.corp.example"]
    );
    assert_eq!(
        listener_hosts(&convert_one(web().with_annotation(ISSUER, "acme"), &installation())),
        ["*.corp.example"]
    );
}

#[test]
fn a_client_ca_gets_a_gateway_that_may_read_it() {
    let web = TestIngress::new("shop/web", HOST).with_certificate(HOST);
    let conversion = convert_all(
        vec![web.with_option(OptionName::ClientCaSecret, json!("shop/ca"))],
        &installation(),
    );
    let shared = &conversion.converted[0];
    assert_eq!(kinds(shared), ["Gateway", "Gateway", "ReferenceGrant"]);
    let validation = &shared.objects[1]["spec"]["tls"]["frontend"]["default"]["validation"];
    assert_eq!(validation["caCertificateRefs"][0]["name"], "ca");
    assert_eq!(shared.objects[2]["metadata"]["namespace"], "shop");
    assert_eq!(
        parents(find_result(&conversion, "shop/web"))[0],
        ("Gateway", "haptic-shop-ca")
    );
}
