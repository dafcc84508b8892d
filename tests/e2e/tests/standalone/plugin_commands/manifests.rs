//! Tests `haptic plugin test`, `bench` and `run` with manifests instead of rendered files.

use std::fs;

use anyhow::{Context, Result, ensure};
use haptic_e2e::modules;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::plugin;

const INGRESS: &str = "\
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, namespace: shop}
spec:
  rules:
    - host: shop.example
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
";

const HTTP_ROUTE: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: api, namespace: shop}
spec: {parentRefs: [{name: edge}], hostnames: [api.example], rules: [{backendRefs: [{name: api, port: 8080}]}]}
";

const GATEWAY: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec: {gatewayClassName: haptic, listeners: [{name: http, port: 80, protocol: HTTP}]}
";

/// A configuration that already uses the plugin under test.
const CONFIGURATION: &str = "\
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: main}
spec:
  libraryRefs: [{name: base, bundled: true}, {name: ssl, bundled: true}, {name: ingress, bundled: true}]
  plugins: [{name: policy}]
  validators: [{plugin: policy}]
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata: {name: policy}
spec:
  module: {builtin: {name: policy}}
  config: {forbidden: [{directive: global, reason: test}]}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: own, annotations: {ingressclass.kubernetes.io/is-default-class: 'true'}}
spec: {controller: haptic.rs/ingress}
";

/// Creates a project for the validator that requires a login on each route.
fn project() -> Result<TempDir> {
    let project = tempfile::tempdir()?;
    write(
        &project,
        "plugin.yaml",
        "name: login\nlanguage: rust\nmodule: login.wasm\nroutes: v1\nlimits: {timeout: 30s}\n",
    )?;
    fs::copy(modules::guest("require-login"), project.path().join("login.wasm"))?;
    Ok(project)
}

fn write(project: &TempDir, name: &str, text: &str) -> Result<()> {
    let path = project.path().join(name);
    fs::create_dir_all(path.parent().context("no parent")?)?;
    Ok(fs::write(path, text)?)
}

fn add_case(project: &TempDir, name: &str, config: &Value, manifests: &[&str]) -> Result<()> {
    write(
        project,
        &format!("cases/{name}/case.json"),
        &json!({ "description": name, "config": config }).to_string(),
    )?;
    write(
        project,
        &format!("cases/{name}/manifests/all.yaml"),
        &manifests.join("---\n"),
    )
}

/// Returns the errors that a case expects, without their messages.
fn expected_places(project: &TempDir, name: &str) -> Result<Value> {
    let case: Value = serde_json::from_slice(&fs::read(project.path().join(format!("cases/{name}/case.json")))?)?;
    let mut errors = case["expect"]["errors"]
        .as_array()
        .with_context(|| format!("no report in {case}"))?
        .clone();
    for error in errors.iter_mut().filter_map(Value::as_object_mut) {
        error.remove("message");
    }
    Ok(errors.into())
}

#[test]
#[ignore = "make test-proxy"]
fn a_validator_of_routes_is_blessed_tested_and_measured_on_manifests_alone() -> Result<()> {
    let project = project()?;
    add_case(&project, "ingress", &json!({}), &[INGRESS])?;
    add_case(&project, "gateway", &json!({}), &[GATEWAY, HTTP_ROUTE])?;
    let blessed = plugin(&project, &["test", "--bless"])?;
    ensure!(
        blessed.code == 0 && blessed.out.contains("2 passed, 0 warned"),
        "{blessed:?}"
    );
    assert_eq!(
        expected_places(&project, "ingress")?,
        json!([{ "object": "Ingress shop/web" }])
    );
    assert_eq!(
        expected_places(&project, "gateway")?,
        json!([{ "object": "HTTPRoute shop/api" }])
    );

    let tested = plugin(&project, &["test", "--quick"])?;
    let truncated = tested.out.lines().find(|line| line.contains("ok    truncated"));
    ensure!(
        tested.code == 0 && truncated.is_some_and(|line| line.contains("with a plugin error")),
        "{tested:?}"
    );

    let measured = plugin(&project, &["bench", "--output", "json"])?;
    let costs: Value = serde_json::from_str(&measured.out)?;
    let row = costs["rows"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|row| row["what"] == "check the route list, 1 KiB");
    ensure!(row.is_some_and(|row| row["ended"] == "error"), "{measured:?}");

    write(
        &project,
        "cases/ingress/manifests/all.yaml",
        &INGRESS.replace("{name: web, namespace", "{name: new, namespace"),
    )?;
    let changed = plugin(&project, &["test", "--filter", "ingress"])?;
    ensure!(
        changed.code == 1 && changed.out.contains("+ error Ingress shop/new: "),
        "{changed:?}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn findings_in_the_configuration_name_their_object_also_with_an_own_configuration() -> Result<()> {
    let project = tempfile::tempdir()?;
    write(
        &project,
        "plugin.yaml",
        "name: policy\nlanguage: rust\nlimits: {timeout: 30s}\n",
    )?;
    let forbidden = ["global", "backend shop_web_web_80"].map(|line| json!({ "directive": line, "reason": "test" }));
    add_case(&project, "default", &json!({ "forbidden": forbidden }), &[INGRESS])?;
    add_case(
        &project,
        "own",
        &json!({ "forbidden": forbidden }),
        &[CONFIGURATION, INGRESS],
    )?;
    let blessed = plugin(
        &project,
        &[
            "test",
            "--bless",
            "--module",
            &modules::plugin("policy").to_string_lossy(),
        ],
    )?;
    ensure!(blessed.code == 0, "{blessed:?}");
    for case in ["default", "own"] {
        assert_eq!(
            expected_places(&project, case)?,
            json!([{ "path": "haproxy.cfg" }, { "object": "Ingress shop/web" }])
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_error_of_the_render_fails_its_case_and_an_unserved_object_warns() -> Result<()> {
    let project = project()?;
    add_case(&project, "broken", &json!({}), &[INGRESS, "kind: [\n"])?;
    add_case(
        &project,
        "foreign",
        &json!({}),
        &[&INGRESS.replace("spec:\n", "spec:\n  ingressClassName: other\n")],
    )?;
    add_case(&project, "orphan", &json!({}), &[HTTP_ROUTE])?;
    add_case(&project, "twice", &json!({}), &[INGRESS])?;
    write(&project, "cases/twice/files/haproxy.cfg", "")?;
    let blessed = plugin(&project, &["test", "--bless"])?;
    ensure!(
        blessed.code == 2 && blessed.out.contains("broken/manifests/all.yaml:"),
        "{blessed:?}"
    );
    for line in ["FAIL  broken", "warn  foreign", "warn  orphan", "FAIL  twice"] {
        ensure!(blessed.out.contains(line), "{line}: {blessed:?}");
    }
    ensure!(
        expected_places(&project, "broken").is_err(),
        "a case that cannot be rendered must not be blessed"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn run_reports_the_object_in_its_manifest() -> Result<()> {
    let project = project()?;
    write(&project, "web.yaml", INGRESS)?;
    for source in [&["."][..], &["login.wasm", "--routes", "--limits", "timeout=30s"]] {
        let ran = plugin(
            &project,
            &[&["run", "--manifests", "web.yaml", "--output", "json"], source].concat(),
        )?;
        let report: Value = serde_json::from_str(&ran.out)?;
        let finding = &report["findings"][0];
        let owner = json!({ "kind": "Ingress", "namespace": "shop", "name": "web" });
        ensure!(
            ran.code == 1 && report["findings"][1].is_null() && finding["object"] == owner,
            "{ran:?}"
        );
        ensure!(
            finding["location"]["file"] == "web.yaml" && finding["location"]["line"] != 0,
            "{ran:?}"
        );
    }
    let arguments = [
        "run",
        "maps",
        "maps/path-prefix.map",
        "--manifests",
        "web.yaml",
        "--limits",
        "timeout=30s",
    ];
    let ran = plugin(&project, &arguments)?;
    ensure!(ran.code == 0 && ran.out == "maps/path-prefix.map: valid\n", "{ran:?}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn run_calls_nothing_valid_that_the_validator_did_not_get() -> Result<()> {
    let project = project()?;
    write(&project, "web.yaml", INGRESS)?;
    write(&project, "broken.yaml", "kind: [\n")?;
    write(&project, "out/haproxy.cfg", "global\n")?;
    let cases: [(&[&str], &str); 7] = [
        (&["policy", "web.yaml"], "use --manifests web.yaml"),
        (&[".", "out"], "lacks the route list"),
        (&["maps", "out"], "add --data out"),
        (&["maps", "--manifests", "web.yaml"], "name a rendered file"),
        (&["maps", "--routes", "out/haproxy.cfg"], "gets no route list"),
        (&[".", "--manifests", "web.yaml", "broken.yaml"], "repeat --manifests"),
        (&[".", "--manifests", "broken.yaml"], "broken.yaml:"),
    ];
    for (arguments, expected) in cases {
        let ran = plugin(&project, &[&["run", "--limits", "timeout=30s"], arguments].concat())?;
        ensure!(
            ran.code == 2 && ran.err.contains(expected) && !ran.out.contains(": valid"),
            "{arguments:?}: {ran:?}"
        );
    }
    Ok(())
}
