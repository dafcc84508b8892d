//! Tests the aids for template authors: the profile, the trace and findings about common errors.

use std::process::Command;

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, binary, on_haproxy};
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
    validate_template(MAIN, plural, arguments)
}

fn validate_template(main: &str, plural: &str, arguments: &[&str]) -> Result<(Option<i32>, String)> {
    let workspace = Workspace::new()?;
    let widget = |name: &str| {
        let metadata = json!({ "name": name, "namespace": "shop" });
        json!({ "apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata, "token": "hunter2" })
    };
    let test = json!({ "fixtures": { "widgets": [widget("fixture")] }, "assertions": [{ "type": "deterministic" }] });
    let spec = json!({
        "watchedResources": { "widgets": { "apiVersion": "example.com/v1", "resources": plural } },
        "haproxyConfig": { "template": main },
        "templateSnippets": { "widget": { "template": "{% include 'token' %}" }, "token": { "template": "# {{ item.token }}\n" } },
        "validationTests": if plural == "widgets" { json!({ "one": test }) } else { json!({}) },
    });
    workspace.write_manifest("config.json", &config(spec))?;
    workspace.write_manifest("widget.json", &widget("real").to_string())?;
    let mut command = Command::new(binary());
    command
        .args([
            "validate",
            "--standalone",
            &workspace.path(MANIFESTS),
            "--haproxy",
            &haproxy(),
        ])
        .args(arguments);
    let output = command.output()?;
    Ok((output.status.code(), String::from_utf8(output.stderr)?))
}

#[test]
#[ignore = "make test-proxy"]
fn profile_and_trace_name_templates_and_objects_but_no_values() -> Result<()> {
    let (code, trace) = validate("widgets", &["--trace-templates"])?;
    let lines: Vec<_> = trace
        .lines()
        .filter_map(|line| Some(line.split_once(" ms  ")?.1))
        .collect();
    let expected = [
        "HAProxyTemplateConfig haptic/test, haproxyConfig",
        "  HAProxyTemplateConfig haptic/test, snippet widget for Widget shop/real",
        "    HAProxyTemplateConfig haptic/test, snippet token",
    ];
    assert_eq!((code, lines), (Some(0), expected.to_vec()), "{trace}");
    let (_, both) = validate("widgets", &["--profile", "--trace-templates", "--test", "one"])?;
    assert!(
        both.contains("for Widget shop/fixture") && !both.contains("shop/real"),
        "{both}"
    );
    assert!(
        both.contains(" 1  HAProxyTemplateConfig haptic/test, snippet token\n"),
        "{both}"
    );
    assert!(!format!("{trace}{both}").contains("hunter2"));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn misspelt_plural_fails_the_validation_and_points_at_the_unread_manifest() -> Result<()> {
    let (code, errors) = validate("widgts", &[])?;
    assert_eq!(code, Some(1), "{errors}");
    assert!(
        errors.contains("watchedResources.widgets") && errors.contains("widget.json"),
        "{errors}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn rejected_line_with_a_joined_list_suggests_the_filter_that_haproxy_accepts() -> Result<()> {
    let main = |filter: &str| format!("{MAIN}\n  acl office src {{{{ ['10.0.0.0/8', '::1'] | {filter} }}}}\n");
    let (code, errors) = validate_template(&main("join(' ')"), "widgets", &[])?;
    assert!(code == Some(1) && errors.contains("| words"), "{errors}");
    let (code, errors) = validate_template(&main("words"), "widgets", &[])?;
    assert_eq!(code, Some(0), "{errors}");
    Ok(())
}

async fn misspelt_resources(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let mut config: serde_json::Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    config["spec"]["watchedResources"]["widgets"] = json!({ "apiVersion": "example.com/v1", "resources": "widgts" });
    config["spec"]["watchedResources"]["pods"] = json!({ "apiVersion": "v1", "resources": "pod" });
    shop.write(CONFIG, &serde_norway::to_string(&config)?)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    haptic.wait_for_message(0, &["watchedResources.pods"]).await;
    let metadata = json!({ "name": "late", "namespace": "shop" });
    shop.apply(
        "widget",
        &[json!({ "apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata })],
    )?;
    haptic
        .wait_for_message(0, &["watchedResources.widgets", "widget.yaml"])
        .await;
    Ok(())
}

on_haproxy!(misspelt_resources:
    #[ignore = "make test-proxy"]
    standalone_mode_logs_misspelt_resources = "3.4",
);
