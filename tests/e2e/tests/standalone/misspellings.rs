//! Errors in a configuration or a manifest that would otherwise have no effect, or a surprising one.

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::product::{templates::config, workspace::Workspace};

pub(crate) fn with_config(spec: Value) -> Result<Workspace> {
    let workspace = Workspace::new()?;
    let pretty = serde_json::to_string_pretty(&serde_json::from_str::<Value>(&config(spec))?)?;
    workspace.write_manifest("config.json", &pretty)?;
    Ok(workspace)
}

/// Runs `haptic validate`, and returns its exit code and each finding as `SEVERITY FILE: SOURCE LINE: MESSAGE`.
pub(crate) fn findings(workspace: &Workspace) -> Result<(Option<i32>, Vec<String>)> {
    let (code, output) = workspace.run(&["validate", "--requests", "never", "--output", "json"])?;
    let report: Value = serde_json::from_str(&output).with_context(|| output.clone())?;
    let describe = |finding: &Value| {
        let text = |pointer| finding.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let path = text("/location/file");
        let line: usize = serde_json::from_value(finding["location"]["line"].clone()).unwrap_or_default();
        let content = std::fs::read_to_string(path).unwrap_or_default();
        let source = line
            .checked_sub(1)
            .and_then(|index| content.lines().nth(index))
            .unwrap_or_default();
        let file = path.rsplit('/').next().unwrap_or_default();
        format!("{} {file}: {}: {}", text("/severity"), source.trim(), text("/message"))
    };
    Ok((
        code,
        report["findings"]
            .as_array()
            .into_iter()
            .flatten()
            .map(describe)
            .collect(),
    ))
}

/// Returns a workspace with the Gateway API libraries, the GatewayClass `haptic` and its Gateway `edge`.
pub(crate) fn gateway_workspace(settings: Value) -> Result<Workspace> {
    const GATEWAY: &str = "
{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: haptic}, spec: {controllerName: haptic.rs/gateway}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: edge},
 spec: {gatewayClassName: haptic, listeners: [{name: http, protocol: HTTP, port: 9080}]}}
";
    let libraries =
        ["base", "ssl", "ingress", "annotations", "gateway"].map(|name| json!({ "name": name, "bundled": true }));
    let workspace = with_config(json!({ "libraryRefs": libraries, "extraContext": settings }))?;
    workspace.write_manifest("gateway.yaml", GATEWAY)?;
    Ok(workspace)
}

fn libraries() -> Value {
    ["base", "ssl", "ingress", "metrics"]
        .map(|name| json!({ "name": name, "bundled": true }))
        .into()
}

#[test]
#[ignore = "make test-proxy"]
fn only_unused_settings_and_snippets_get_a_warning() -> Result<()> {
    let own = "{% include 'part' %}{% include 'tier/' ~ tier %}{{ hook('mine') }}# {{ extraContext.team }}\n";
    let mut snippets = json!({ "global/90-own": { "template": own } });
    for name in [
        "part",
        "tier/gold",
        "mine/10-x",
        "fronted/10-x",
        "frontend-10-x",
        "acces-log",
    ] {
        snippets[name] = json!({ "template": "# nothing\n" });
    }
    let settings = json!({ "https_redirct": true, "tier": "gold", "team": "a", "leftover": 1, "gateway_ports": {} });
    let spec = json!({ "libraryRefs": libraries(), "extraContext": settings, "templateSnippets": snippets });
    let (code, found) = findings(&with_config(spec)?)?;
    assert_eq!((code, found.len()), (Some(0), 6), "{found:#?}");
    for (name, ending) in [
        ("https_redirct", "did you mean `https_redirect`?"),
        ("leftover", "leftover"),
        ("gateway_ports", "gateway_ports"),
        ("fronted/10-x", "did you mean `frontend/10-x`?"),
        ("frontend-10-x", "did you mean `frontend/10-x`?"),
        ("acces-log", "did you mean `access-log`?"),
    ] {
        let start = format!("warning config.json: \"{name}\"");
        assert!(
            found
                .iter()
                .any(|line| line.starts_with(&start) && line.ends_with(ending)),
            "{name}: {found:#?}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn two_frontends_cannot_share_a_port() -> Result<()> {
    for (settings, expected) in [
        (json!({ "http_port": 8080, "https_port": 8080 }), Some("\"https_port\"")),
        (json!({ "metrics_port": 8080 }), Some("\"metrics_port\"")),
        (
            json!({ "metrics_port": 8080, "metrics_address": "127.0.0.2", "bind_address": "127.0.0.1" }),
            None,
        ),
    ] {
        let (code, found) = findings(&with_config(
            json!({ "libraryRefs": libraries(), "extraContext": settings }),
        )?)?;
        assert_eq!(code, Some(expected.is_some().into()), "{settings}: {found:#?}");
        let is_named =
            |key| found[0].starts_with(&format!("error config.json: {key}")) && found[0].contains("port 8080");
        assert!(expected.is_none_or(is_named), "{settings}: {found:#?}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn misspelt_routes_and_policies_are_reported_at_their_line() -> Result<()> {
    const ROUTE: [&str; 2] = ["gateway.networking.k8s.io/v1", "HTTPRoute"];
    const POLICY: [&str; 2] = ["haptic.rs/v1alpha1", "RoutePolicy"];
    // The type, the only line of `spec`, and the start and another part of the finding.
    let cases = [
        (ROUTE, "parentRefs: [{name: egde}]", "warning parentRefs", "`egde`"),
        (
            ROUTE,
            "parentRefs: [{name: edge, namespace: other}]",
            "warning parentRefs",
            "namespace other",
        ),
        (
            ROUTE,
            "useDefaultGateways: All",
            "warning apiVersion",
            "useDefaultGateways",
        ),
        (ROUTE, "hostnames: [a.example]", "warning apiVersion", "no parent"),
        (ROUTE, "parentRefs: [{name: theirs}]", "", ""),
        (ROUTE, "parentRefs: [{group: '', kind: Service, name: mesh}]", "", ""),
        ([ROUTE[0], "Gateway"], "gatewayClassName: other", "", ""),
        (
            [ROUTE[0], "ListenerSet"],
            "parentRef: {name: egde}",
            "warning parentRef",
            "`egde`",
        ),
        (ROUTE, "hostname: [a.example]", "error hostname", "`hostnames`"),
        (ROUTE, "rules: [{filter: []}]", "error rules", "`filters`"),
        (
            ROUTE,
            "rules: [{filters: [{externalAuth: {http: {allowHeaders: []}}}]}]",
            "error rules",
            "`allowedHeaders`",
        ),
        (
            ROUTE,
            "rules: [{sessionPersistence: {cookieConfig: {lifetime_type: a}}}]",
            "error rules",
            "`lifetimeType`",
        ),
        (POLICY, "allowList: [10.0.0.0/8, '2001:DB8::/32']", "", ""),
        (POLICY, "authMethod: GET", "", ""),
        (POLICY, "alowList: [10.0.0.0/8]", "error alowList", "alowList"),
        (POLICY, "allowList: []", "error allowList", "allowList"),
        (POLICY, "allowList:", "error allowList", "allowList"),
        (POLICY, "cors: 'yes'", "error cors", "cors"),
        (POLICY, "maxBodySize: lots", "error maxBodySize", "maxBodySize"),
        (POLICY, "checkInterval: 1ms", "error checkInterval", "checkInterval"),
        (
            [POLICY[0], "RoutePolcy"],
            "cors: true",
            "error apiVersion",
            "RoutePolcy",
        ),
        (["haptic.rs/v1", POLICY[1]], "cors: true", "error apiVersion", POLICY[0]),
        (
            ["haptic.io/v1alpha1", POLICY[1]],
            "cors: true",
            "error apiVersion",
            "haptic.io",
        ),
        ([ROUTE[0], POLICY[1]], "cors: true", "error apiVersion", "not applied"),
    ];
    let workspace = gateway_workspace(json!({}))?;
    for (number, ([api_version, kind], spec, ..)) in cases.iter().enumerate() {
        let name = if *kind == "Gateway" {
            "theirs".to_owned()
        } else {
            format!("case-{number}")
        };
        let manifest =
            format!("apiVersion: {api_version}\nkind: {kind}\nmetadata: {{name: {name}}}\nspec:\n  {spec}\n");
        workspace.write_manifest(&format!("{number}.yaml"), &manifest)?;
    }
    let (code, found) = findings(&workspace)?;
    assert_eq!(code, Some(1));
    // None of the policies has a target.
    let (unused, found): (Vec<_>, Vec<_>) = found
        .into_iter()
        .partition(|line| line.contains("policy has no effect"));
    assert_eq!(
        unused.len(),
        cases.iter().filter(|case| case.0 == POLICY).count(),
        "{unused:#?}"
    );
    for (number, (_, spec, start, part)) in cases.iter().enumerate() {
        let file = format!(" {number}.yaml: ");
        let own: Vec<_> = found
            .iter()
            .filter(|line| line.contains(&file))
            .map(|line| line.replace(&file, " "))
            .collect();
        let is_expected = |line: &String| line.starts_with(start) && line.contains(part);
        assert!(
            own.len() == usize::from(!start.is_empty()) && own.iter().all(is_expected),
            "{spec}: {found:#?}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn setting_with_a_dot_gets_the_nested_form_as_its_next_step() -> Result<()> {
    let directory = crate::first_use::Directory::new()?;
    directory
        .ok(r"haptic init m && sed -i 's/^  extraContext:/&\n    request_checks.allowed_urls: []/' m/config.yaml")?;
    let printed = directory.run("haptic render m")?.err;
    assert!(printed.contains("`request_checks: {allowed_urls: …}`"), "{printed}");
    Ok(())
}

const SECRET_READER: &str = r#"{% set secret = resources.secrets.get_single("default", "store") %}
listen store from haptic-tcp
  bind 127.0.0.1:6379
  description {{ "owner " ~ secret.data.password | b64decode }} {{ secret.data.password }}
"#;

#[test]
#[ignore = "make test"]
fn a_secret_needs_a_fixture_and_is_masked_in_any_directive() -> Result<()> {
    let libraries = ["ssl", "ingress"].map(|name| json!({ "name": name, "bundled": true }));
    let snippets = json!({ "frontends/50-store": { "template": SECRET_READER } });
    let workspace = with_config(json!({ "libraryRefs": libraries, "templateSnippets": snippets }))?;
    let secret = "{apiVersion: v1, kind: Secret, metadata: {name: store}, stringData: {password: 'hunter #2'}}";
    workspace.write_manifest("secret.yaml", secret)?;

    let (code, output) = workspace.run(&["validate", "--requests", "never", "--output", "json"])?;
    assert!(
        code == Some(1) && output.contains("validationTests._global"),
        "{output}"
    );

    let config = workspace.render("haproxy.cfg")?;
    assert!(config.contains("description owner\\ *** ***\n"), "{config}");
    Ok(())
}
