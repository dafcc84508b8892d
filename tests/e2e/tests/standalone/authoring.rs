//! Tests the aids for template authors in `haptic validate`: the profile, the trace and unmatched resources.

use std::process::Command;

use anyhow::Result;
use haptic_e2e::binary;
use serde_json::json;

use crate::product::{
    haproxy,
    templates::config,
    workspace::{MANIFESTS, Workspace},
};

const MAIN: &str = "defaults\n  timeout client 1s\n  timeout server 1s\n  timeout connect 1s\nfrontend f\n  \
                    {{ bind('f', 8080) }}\n{{ render_each('widget', resources.widgets.list()) }}";

/// Validates a configuration that watches `plural`, beside one Widget. Returns the exit code and standard error.
fn validate(plural: &str, arguments: &[&str]) -> Result<(Option<i32>, String)> {
    let workspace = Workspace::new()?;
    let widget = |name: &str| {
        let metadata = json!({ "name": name, "namespace": "shop" });
        json!({ "apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata, "token": "hunter2" })
    };
    let test = json!({ "fixtures": { "widgets": [widget("fixture")] }, "assertions": [{ "type": "deterministic" }] });
    let spec = json!({
        "watchedResources": { "widgets": { "apiVersion": "example.com/v1", "resources": plural } },
        "haproxyConfig": { "template": MAIN },
        "templateSnippets": { "widget": { "template": "{% include 'token' %}" }, "token": { "template": "# {{ item.token }}\n" } },
        "validationTests": if plural == "widgets" { json!({ "one": test }) } else { json!({}) },
    });
    workspace.write_manifest("config.json", &config(spec))?;
    workspace.write_manifest("widget.json", &widget("real").to_string())?;
    let mut command = Command::new(binary());
    command.args(["validate", "--standalone", &workspace.path(MANIFESTS), "--haproxy", &haproxy()]).args(arguments);
    let output = command.output()?;
    Ok((output.status.code(), String::from_utf8(output.stderr)?))
}

#[test]
fn profile_and_trace_name_templates_and_objects_but_no_values() -> Result<()> {
    let (code, trace) = validate("widgets", &["--trace-templates"])?;
    let lines: Vec<_> = trace.lines().filter_map(|line| Some(line.split_once(" ms  ")?.1)).collect();
    let expected = [
        "HAProxyTemplateConfig haptic/test, haproxyConfig",
        "  HAProxyTemplateConfig haptic/test, snippet widget for Widget shop/real",
        "    HAProxyTemplateConfig haptic/test, snippet token",
    ];
    assert_eq!((code, lines), (Some(0), expected.to_vec()), "{trace}");
    let (_, both) = validate("widgets", &["--profile", "--trace-templates", "--test", "one"])?;
    assert!(both.contains("for Widget shop/fixture") && !both.contains("shop/real"), "{both}");
    assert!(both.contains(" 1  HAProxyTemplateConfig haptic/test, snippet token\n"), "{both}");
    assert!(!format!("{trace}{both}").contains("hunter2"));
    Ok(())
}

#[test]
fn misspelt_plural_fails_the_validation_and_points_at_the_unread_manifest() -> Result<()> {
    let (code, errors) = validate("widgts", &[])?;
    assert_eq!(code, Some(1), "{errors}");
    assert!(errors.contains("watchedResources.widgets") && errors.contains("widget.json"), "{errors}");
    Ok(())
}
