//! `validate` and `migrate` report the policies of other implementations, which haptic would ignore.

use std::process::Command;

use anyhow::{Context as _, Result};
use haptic_e2e::{CommandOutput, binary};
use serde_json::{Value, json};

use crate::{
    misspellings::{findings, gateway_workspace},
    product::workspace::{MANIFESTS, Workspace},
};

/// Beside these, the workspace has the Gateway `edge` of the class `haptic`.
const ROUTES: &str = "
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: theirs},
 spec: {gatewayClassName: other, listeners: [{name: http, protocol: HTTP, port: 80}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: shop, labels: {tier: front}},
 spec: {parentRefs: [{name: edge}], rules: [{name: cart, backendRefs: [{name: web, port: 80}]}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: theirs},
 spec: {parentRefs: [{name: theirs}], rules: [{backendRefs: [{name: blog, port: 80}],
   filters: [{type: ExtensionRef, extensionRef: {group: traefik.io, kind: Middleware, name: login}}]}]}}
---
{apiVersion: traefik.io/v1alpha1, kind: Middleware, metadata: {name: login}, spec: {forwardAuth: {address: 'http://login'}}}
---
{apiVersion: traefik.io/v1alpha1, kind: Middleware, metadata: {name: short}, spec: {stripPrefix: {prefixes: [/a]}}}
---
{apiVersion: traefik.io/v1alpha1, kind: Middleware, metadata: {name: strip-prefix}, spec: {stripPrefix: {prefixes: [/a]}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {ports: [{port: 80}]}}
";

/// Each line has the name, group and kind of a policy, its `spec`, and the severity and a part of its finding.
const POLICIES: &str = "\
password gateway.envoyproxy.io SecurityPolicy | targetRefs: [{kind: HTTPRoute, name: shop, sectionName: cart}], basicAuth: {} | error rule cart of HTTPRoute default/shop
selected gateway.envoyproxy.io SecurityPolicy | targetSelectors: [{kind: HTTPRoute, matchLabels: {tier: front}}], oidc: {} | error HTTPRoute default/shop
cors gateway.envoyproxy.io SecurityPolicy | targetRef: {kind: Gateway, name: edge}, cors: {allowOrigins: ['*']} | warning Gateway default/edge
mtls gateway.envoyproxy.io ClientTrafficPolicy | targetRef: {kind: Gateway, name: edge, sectionName: http}, tls: {clientValidation: {}} | error listener http of
slow gateway.envoyproxy.io BackendTrafficPolicy | targetRef: {kind: HTTPRoute, name: shop}, timeout: {}, rateLimit: {} | warning HTTPRoute default/shop
nobody security.istio.io AuthorizationPolicy | targetRefs: [{kind: GatewayClass, name: haptic}] | error GatewayClass haptic
pods security.istio.io AuthorizationPolicy | selector: {matchLabels: {gateway.networking.k8s.io/gateway-name: edge}} | error Gateway default/edge
nested kuadrant.io AuthPolicy | targetRef: {kind: Gateway, name: edge}, defaults: {rules: {authentication: {}}} | error Gateway default/edge
proxy networking.gke.io GCPBackendPolicy | targetRef: {group: '', kind: Service, name: web}, default: {iap: {enabled: true}} | error Service default/web
body gateway.nginx.org ClientSettingsPolicy | targetRef: {kind: HTTPRoute, name: shop}, body: {maxSize: 1m} | warning HTTPRoute default/shop
their-route gateway.kgateway.dev TrafficPolicy | targetRefs: [{kind: HTTPRoute, name: theirs}], extAuth: {} |
their-service networking.gke.io GCPBackendPolicy | targetRef: {kind: Service, name: blog}, default: {iap: {}} |
other-labels gateway.envoyproxy.io SecurityPolicy | targetSelectors: [{kind: Gateway, matchExpressions: [{key: tier, operator: Exists}]}] |
other-group policy.linkerd.io AuthorizationPolicy | targetRef: {group: policy.linkerd.io, kind: HTTPRoute, name: shop} |
scaler autoscaling.k8s.io VerticalPodAutoscaler | targetRef: {kind: Deployment, name: web} |";

/// Returns the name, the manifest on one line, and the expected finding of each policy.
fn policies() -> impl Iterator<Item = (&'static str, String, &'static str)> {
    POLICIES.lines().map(|line| {
        let columns: Vec<_> = line.split('|').map(str::trim).collect();
        let words: Vec<_> = columns[0].split(' ').collect();
        let name = words[0];
        let group = words[1];
        let kind = words[2];
        let spec = columns[1];
        (
            name,
            format!("{{apiVersion: {group}/v1, kind: {kind}, metadata: {{name: {name}}}, spec: {{{spec}}}}}"),
            columns[2],
        )
    })
}

fn workspace(settings: Value) -> Result<Workspace> {
    let workspace = gateway_workspace(settings)?;
    workspace.write_manifest("routes.yaml", ROUTES)?;
    let manifests: Vec<_> = policies().map(|(_, manifest, _)| manifest).collect();
    workspace.write_manifest("policies.yaml", &manifests.join("\n---\n"))?;
    Ok(workspace)
}

fn migrate(workspace: &Workspace, arguments: &[&str]) -> Result<(i32, Value)> {
    let mut command = Command::new(binary());
    command
        .args(["migrate", "--output", "json", "--resources", &workspace.path(MANIFESTS)])
        .args(arguments);
    let output = CommandOutput::capture(&mut command)?;
    Ok((output.code, serde_json::from_str(&output.out).context(output.err)?))
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[test]
#[ignore = "make test-proxy"]
fn validate_reports_the_policies_on_what_haptic_serves() -> Result<()> {
    let (code, found) = findings(&workspace(json!({}))?)?;
    let (on_routes, found): (Vec<_>, Vec<_>) = found.into_iter().partition(|line| line.contains(" routes.yaml: "));
    assert!(
        !on_routes.is_empty() && on_routes.iter().all(|line| line.contains("RoutePolicy")),
        "{on_routes:#?}"
    );
    let expected: Vec<_> = policies().filter(|(.., finding)| !finding.is_empty()).collect();
    assert_eq!((code, found.len()), (Some(1), expected.len()), "{found:#?}");
    for (name, manifest, finding) in &expected {
        let (severity, target) = finding.split_once(' ').context("the finding has no target")?;
        let start = format!("{severity} policies.yaml: {manifest}: ");
        let message = found.iter().find_map(|line| line.strip_prefix(&start));
        assert!(
            message.is_some_and(|message| message.contains(target)),
            "{name}: {found:#?}"
        );
    }

    let (code, found) = findings(&workspace(json!({ "unenforced_access_control": "serve" }))?)?;
    assert_eq!((code, found.len()), (Some(0), expected.len()), "{found:#?}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn migrate_reports_the_policies_and_extensions_of_a_gateway_class() -> Result<()> {
    let workspace = workspace(json!({}))?;
    let (code, report) = migrate(&workspace, &["--class", "other"])?;
    assert_eq!((code, items(&report["findings"]).len()), (1, 3), "{report:#}");
    for (object, place, field) in [
        (
            "HTTPRoute default/theirs",
            "routes.yaml:8: spec.rules[0].filters[0]",
            "`authUrl`",
        ),
        ("TrafficPolicy default/their-route", "policies.yaml:21", "`authUrl`"),
        (
            "GCPBackendPolicy default/their-service",
            "policies.yaml:23",
            "`oidcIssuer`",
        ),
    ] {
        let is_expected = |finding: &Value| {
            let [message, hint] = ["message", "hint"].map(|name| finding[name].as_str().unwrap_or_default());
            message.starts_with(object) && message.contains(place) && hint.contains(field)
        };
        assert!(
            items(&report["findings"]).iter().any(is_expected),
            "{object}: {report:#}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn verdict_changes_only_for_what_names_the_ingress() -> Result<()> {
    let workspace = workspace(json!({}))?;
    let cases = [
        ("plain", "", "works"),
        ("protected", "", "unsupported"),
        ("own-policy", "", "works"),
        ("broken-policy", "", "unsupported"),
        (
            "login",
            "default-short@kubernetescrd, default-login@kubernetescrd",
            "unsupported",
        ),
        ("short", "default-strip-prefix@kubernetescrd", "differs"),
        // The controller reads no Middleware, so it closes the routes unless the name states a harmless job.
        ("vague", "default-short@kubernetescrd", "unsupported"),
        ("unread", "login@file", "unsupported"),
    ];
    for (name, middlewares, _) in cases {
        let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
        let paths = json!([{ "path": "/", "pathType": "Prefix", "backend": backend }]);
        let ingress = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": { "name": name, "annotations": { "traefik.ingress.kubernetes.io/router.middlewares": middlewares } },
            "spec": { "ingressClassName": "old", "rules": [{ "host": format!("{name}.example"), "http": { "paths": paths } }] },
        });
        workspace.write_manifest(&format!("{name}.json"), &ingress.to_string())?;
    }
    let policy = |api_version: &str, name: &str, field: &str| {
        format!(
            "---\n{{apiVersion: {api_version}, kind: RoutePolicy, metadata: {{name: {name}}}, spec: {{{field}, targetRefs: [\
             {{group: networking.k8s.io, kind: Ingress, name: {name}}}]}}}}\n"
        )
    };
    let policies = [
        policy("gateway.example.com/v1", "protected", "jwt: {}"),
        policy("haptic.rs/v1alpha1", "own-policy", "allowList: [10.0.0.0/8]"),
        policy("haptic.rs/v1alpha1", "broken-policy", "allowList: [office]"),
    ];
    workspace.write_manifest("more.yaml", &policies.concat())?;

    let (code, report) = migrate(&workspace, &["--class", "old"])?;
    for (name, _, verdict) in cases {
        let ingress = items(&report["ingresses"])
            .iter()
            .find(|ingress| ingress["name"] == name)
            .context("not reported")?;
        assert_eq!(ingress["verdict"], verdict, "{ingress:#}");
    }
    // The policy on the Ingresses' Service is reported, and those on the Gateways are not.
    let others = report["findings"].to_string();
    assert!(
        code == 1 && others.contains("default/proxy") && !others.contains("default/edge"),
        "{others}"
    );
    Ok(())
}
