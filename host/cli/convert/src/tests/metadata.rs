//! The labels, annotations and namespaces of the converted objects.

use serde_json::json;

use super::fixtures::{HOST, OFFICE_NETWORK, TestIngress, convert_one, find_object, installation, kinds};

#[test]
fn labels_and_annotations_go_where_other_tools_read_them() {
    let dns_target = "external-dns.kubernetes.io/target";
    let mut web = TestIngress::new("shop/web", HOST)
        .with_certificate(HOST)
        .with_annotation(dns_target, "tunnel.example")
        .with_annotation("external-dns.kubernetes.io/ttl", "60")
        .with_annotation(
            "external-dns.alpha.kubernetes.io/ingress-hostname-source",
            "defined-hosts-only",
        )
        .with_annotation("team.example/public", "true")
        .with_annotation(
            "argocd.argoproj.io/tracking-id",
            "shop:networking.k8s.io/Ingress:shop/web",
        )
        .with_annotation("nginx.ingress.kubernetes.io/proxy-body-size", "2m");
    web.input.metadata = json!({ "uid": "1", "labels": { "zone": "public", "app.kubernetes.io/instance": "shop" } });
    let result = convert_one(web, &installation());

    let route = &find_object(&result, "HTTPRoute")["metadata"];
    let expected = json!({
        "haptic.rs/converted-from": "Ingress/web",
        "external-dns.alpha.kubernetes.io/gateway-hostname-source": "defined-hosts-only",
        "external-dns.kubernetes.io/ttl": "60",
        "team.example/public": "true",
    });
    assert_eq!(route["labels"], json!({ "zone": "public" }));
    assert_eq!(route["annotations"], expected);
    assert_eq!(
        find_object(&result, "ListenerSet")["metadata"]["annotations"][dns_target],
        "tunnel.example"
    );
}

#[test]
fn the_instance_label_of_a_manifest_that_was_never_applied_is_copied() {
    let labels = json!({ "app.kubernetes.io/instance": "shop" });
    let mut web = TestIngress::new("shop/web", HOST);
    web.input.metadata["labels"] = labels.clone();
    let result = convert_one(web, &installation());
    assert_eq!(find_object(&result, "HTTPRoute")["metadata"]["labels"], labels);
}

#[test]
fn a_manifest_without_a_namespace_gives_objects_without_one() {
    let mut web = TestIngress::new("default/web", HOST)
        .with_certificate(HOST)
        .with_allow_list(OFFICE_NETWORK);
    web.input.is_namespace_implied = true;
    let result = convert_one(web, &installation());
    assert_eq!(kinds(&result), ["RoutePolicy", "ListenerSet", "HTTPRoute"]);
    assert!(
        result
            .objects
            .iter()
            .all(|object| object["metadata"].get("namespace").is_none())
    );
}
