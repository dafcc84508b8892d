//! RoutePolicy, ExternalAuth and session persistence. The cases are in `tests/annotations/gateway`.

use anyhow::Result;
use haptic_e2e::on_haproxy;
use serde_json::json;

use crate::{
    annotations::gateway_cases_pass,
    misspellings::{findings, with_config},
};

on_haproxy!(gateway_cases_pass: cases_pass_on_3_0 = "3.0", cases_pass_on_3_4 = "3.4");

#[test]
fn frozen_libraries_report_a_policy_as_an_error() -> Result<()> {
    let libraries = ["base", "ssl", "ingress", "annotations"].map(|name| json!({ "name": name, "bundled": true }));
    // Only the frozen libraries have this snippet.
    let snippets = json!({ "annotated-hosts": { "template": "{# none #}" } });
    let workspace = with_config(json!({ "libraryRefs": libraries, "templateSnippets": snippets }))?;
    let policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": "office" },
        "spec": { "allowList": ["10.0.0.0/8"] },
    });
    workspace.write_manifest("policy.json", &policy.to_string())?;
    let (code, findings) = findings(&workspace)?;
    let is_reported = findings.iter().any(|it| it.starts_with("error") && it.contains("not enforced"));
    assert!(is_reported && code == Some(1), "{code:?}: {findings:#?}");
    Ok(())
}
