//! RoutePolicies in a cluster: their schema, their absence, and how `haptic migrate` finds policies.

mod absence;

use std::process::Command;

use anyhow::{Context as _, Result};
use haptic_e2e::{CommandOutput, binary, cluster::TestEnv, ingress};
use serde_json::{Value, json};
use tokio::task::block_in_place;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn api_server_stores_every_value_of_the_right_type() -> Result<()> {
    let env = TestEnv::open("policy-schema").await?;
    let apply = async |spec: &Value| {
        let metadata = json!({ "name": "all", "namespace": env.shop() });
        let policy =
            json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata, "spec": spec });
        env.cluster().apply_text(&policy.to_string()).await
    };
    let target = |group: &str, kind: &str| json!([{ "group": group, "kind": kind, "name": "shop" }]);

    let valid = json!({
        "targetRefs": target("networking.k8s.io", "Ingress"), "denyList": null, "authMethod": "GET", "redirectCode": 308,
        "allowList": ["0.0.0.0/0", "192.0.2.255", "::/0", "2001:DB8::1", "1:2:3:4:5:6:7::/128"],
        "appRoot": format!("/{}", "a".repeat(1023)), "authUrl": "$scheme://login.example/$request_uri\n", "redirect": "",
        "maxBodySize": 0, "bandwidthLimit": "1G", "hsts": "max-age=1; includesubdomains", "checkInterval": "100ms", "slowStart": "1h", "corsMaxAge": "24d",
        "corsOrigins": ["*", "HTTPS://*.example:8443/"], "hostAliases": ["*.Shop.example"], "retryOn": ["503"],
        "rateLimit": ["10/s", "1000/1d burst 20"], "satisfy": "Any", "responseTimeout": "1m30s", "errorStatuses": [404], "fallbackService": "shared/errors:http",
        "requestHeaders": [{ "name": "X-Empty", "value": "" }], "replacePath": [{ "pattern": "^/a(.*)", "replacement": "$1" }],
    });
    apply(&valid).await?;
    // Nothing is defaulted, and the empty restriction reaches the controller.
    let stored = env
        .cluster()
        .kubectl(&["get", "hpol/all", "-n", env.shop(), "-o=json"])
        .await?;
    assert_eq!(serde_json::from_str::<Value>(&stored)?["spec"], valid);
    env.cluster().kubectl(&["delete", "hpol/all", "-n", env.shop()]).await?;

    let invalid = [
        json!({
            "targetRefs": target("", "Service"), "allowList": [], "denyList": ["192.0.2.256"], "authUrl": "", "satisfy": "some",
            "appRoot": format!("/{}", "a".repeat(1024)), "redirectCode": 200, "limitStatus": 399, "maxBodySize": "8 floppies",
            "bandwidthLimit": -1, "rateLimit": ["often"], "responseTimeout": "30", "basicAuthRealm": "a".repeat(1025),
            "requestHeaders": [{ "name": "a b", "value": "c" }], "basicAuthSecret": "a/b/c", "errorStatuses": [200],
        }),
        json!({
            "targetRefs": target("networking.k8s.io", "HTTPRoute"), "checkInterval": "99ms", "slowStart": "61m",
            "corsMaxAge": "25d", "bandwidthLimit": "1025m",
        }),
    ];
    // A rejected policy would leave its targets open, so the values are left to the controller.
    for spec in &invalid {
        apply(spec).await?;
    }
    let error = apply(&json!({ "cors": ["yes"] }))
        .await
        .err()
        .context("a list was accepted")?;
    assert!(format!("{error:#}").contains("spec.cors"), "{error:#}");
    env.cluster().kubectl(&["delete", "hpol/all", "-n", env.shop()]).await?;
    env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn migrate_finds_policies_by_their_definition() -> Result<()> {
    let env = TestEnv::open("policy-kinds").await?;
    let group = format!("{}.example", env.shop());
    let any = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let spec = json!({ "type": "object", "properties": { "targetRef": any, "jwt": any } });
    let version = json!({
        "name": "v1", "served": true, "storage": true,
        "schema": { "openAPIV3Schema": { "type": "object", "properties": { "spec": spec } } },
    });
    let name = format!("loginpolicies.{group}");
    env.objects
        .apply(&json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": { "name": name },
            "spec": {
                "group": group, "scope": "Namespaced", "names": { "kind": "LoginPolicy", "plural": "loginpolicies" },
                "versions": [version],
            },
        }))
        .await?;
    env.cluster()
        .kubectl(&["wait", "--for=condition=Established", "crd", &name])
        .await?;
    let policy = json!({
        "apiVersion": format!("{group}/v1"), "kind": "LoginPolicy", "metadata": { "name": "login", "namespace": env.shop() },
        "spec": { "targetRef": { "kind": "Ingress", "name": "web" }, "jwt": {} },
    });
    env.cluster().apply_text(&policy.to_string()).await?;
    env.apply_text(&ingress("web", "web.localhost", "/", &[], "web"))
        .await?;

    let mut command = Command::new(binary());
    command.args([
        "migrate",
        "--output=json",
        "--class",
        env.ingress_class(),
        "--kubeconfig",
    ]);
    let output = block_in_place(|| CommandOutput::capture(command.arg(env.cluster().kubeconfig())))?;
    let report: Value = serde_json::from_str(&output.out).context(output.err)?;
    assert_eq!(
        (output.code, &report["ingresses"][0]["verdict"]),
        (1, &json!("unsupported")),
        "{report:#}"
    );
    assert_eq!(report["findings"][0]["reason"], "IgnoredPolicy", "{report:#}");
    env.close().await
}
