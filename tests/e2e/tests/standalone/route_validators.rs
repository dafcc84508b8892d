//! Runs the example validator of `haptic plugin new --contract routes` on the shop.

use std::{fs, process::Command};

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, binary, eventually, ingress, modules, on_haproxy};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

const PASSWORD_FILE: &str = "ann:{SHA}GpHWL3ymc5liWkNopqtdSjuqYHM=";

fn set_validator(shop: &Shop, mode: &str) -> Result<()> {
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    config["spec"]["validators"] = json!([{ "plugin": "require-login", "routes": "v1", "mode": mode }]);
    shop.write(CONFIG, &serde_norway::to_string(&config)?)
}

/// Adds the plugin, and a protected and an open path of one host.
fn add_plugin_and_routes(shop: &Shop) -> Result<()> {
    let path = modules::guest("require-login");
    let digest = hex::encode(Sha256::digest(fs::read(&path)?));
    let spec = json!({ "module": { "file": { "path": path } }, "sha256": digest, "limits": { "timeout": "5s" } });
    shop.add_plugin_with("require-login", &spec)?;
    shop.add_libraries(&["annotations"])?;
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "users", "namespace": "shop" },
        "stringData": { "auth": PASSWORD_FILE },
    });
    let protected = ingress(
        "protected",
        "a.test",
        "/admin",
        &[("haptic.rs/basic-auth-secret", "users")],
        "web",
    );
    shop.apply(
        "routes",
        &[
            secret.to_string(),
            protected,
            ingress("open", "a.test", "/open", &[], "web"),
        ],
    )
}

/// Returns the output of `haptic render --routes`.
fn render(shop: &Shop, haproxy: &HaproxyBuild) -> Result<Value> {
    let mut command = Command::new(binary());
    command
        .args(["render", "--routes", "--output", "json", "--haproxy"])
        .arg(&haproxy.path)
        .arg(shop.manifests());
    Ok(serde_json::from_slice(&command.output()?.stdout)?)
}

fn object_severities<'a>(output: &'a Value, object: &str) -> Vec<&'a Value> {
    let findings = output["findings"].as_array().into_iter().flatten();
    let validator_findings = findings.filter(|finding| finding["code"] == "RefusedByValidator");
    validator_findings
        .filter(|finding| finding["object"]["name"] == object)
        .map(|finding| &finding["severity"])
        .collect()
}

async fn audit_reports_and_enforcement_skips(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    add_plugin_and_routes(&shop)?;
    set_validator(&shop, "Audit")?;
    let output = render(&shop, &haproxy)?;
    assert_eq!(object_severities(&output, "open"), ["warning"], "{output}");
    assert!(object_severities(&output, "protected").is_empty(), "{output}");
    let is_protected = |route: &Value| route["owner"]["name"] == "protected" && route["access"]["login"] == true;
    assert!(
        output["routes"]
            .as_array()
            .is_some_and(|routes| routes.iter().any(is_protected)),
        "{output}"
    );

    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    shop.curl("a.test", "/open").until(200).await;
    assert!(haptic.file_set()?.keys().all(|path| !path.ends_with("routes.v1.jsonl")));
    haptic.stop().await;

    // A running haptic rejects a configuration that would lose an active object.
    fs::remove_dir_all(shop.state())?;
    set_validator(&shop, "Enforce")?;
    assert_eq!(object_severities(&render(&shop, &haproxy)?, "open"), ["error"]);
    let _haptic = Haptic::start(&shop, &haproxy, haptic_e2e::RunOptions::default())?;
    shop.curl("a.test", "/admin").until(401).await;
    shop.curl("a.test", "/open").until(404).await;

    let mut exempt: Value = serde_json::from_str(&ingress("exempt", "a.test", "/exempt", &[], "web"))?;
    exempt["metadata"]["labels"] = json!({ "example.com/public": "true" });
    shop.apply("exempt", &[&exempt])?;
    shop.curl("a.test", "/exempt").until(200).await;
    exempt["metadata"]["labels"] = json!({});
    shop.apply("exempt", &[&exempt])?;
    shop.curl("a.test", "/exempt").until(404).await;
    Ok(())
}

on_haproxy!(audit_reports_and_enforcement_skips:
    #[ignore = "make test"]
    an_audit_reports_an_open_route_and_enforcement_skips_it = "3.4",
);

async fn exceptions_name_a_message(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    add_plugin_and_routes(&shop)?;
    set_validator(&shop, "DenyNew")?;
    let manifests = shop.manifests().to_string_lossy().into_owned();
    let printed = crate::commands::haptic(&["exceptions", &manifests])?;
    let printed: Value = serde_norway::from_str(&printed.out)?;
    let exceptions = &printed["validators"][0]["exceptions"];
    assert!(exceptions[0]["message"].is_string(), "{printed}");

    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    config["spec"]["validators"][0]["exceptions"] = exceptions.clone();
    shop.write(CONFIG, &serde_norway::to_string(&config)?)?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    shop.curl("a.test", "/open").until(200).await;
    haptic.stop().await;
    drop(haptic);

    let mut exempt: Value = serde_json::from_str(&ingress("exempt", "b.test", "/exempt", &[], "web"))?;
    exempt["metadata"]["labels"] = json!({ "example.com/public": "true" });
    shop.apply(
        "later",
        &[exempt.to_string(), ingress("later", "b.test", "/open", &[], "web")],
    )?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    shop.curl("b.test", "/exempt").until(200).await;
    shop.curl("b.test", "/open").until(404).await;
    shop.curl("a.test", "/open").until(200).await;
    Ok(())
}

on_haproxy!(exceptions_name_a_message:
    #[ignore = "make test-proxy"]
    the_exceptions_of_a_users_validator_admit_only_old_violations = "3.4",
);

async fn wait_for_accepted(haptic: &Haptic, status: &str) {
    let has_status = async || (haptic.status("config").ok()?["accepted"]["status"] == status).then_some(());
    eventually("the verdict on the configuration", has_status).await;
}

async fn enforcement_starts_once_the_violation_is_fixed(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let rule = json!({ "name": "closed", "expression": "route.match.path != '/open'", "message": "is forbidden" });
    let spec = json!({ "module": { "builtin": { "name": "route-rules" } }, "config": { "rules": [rule] } });
    shop.add_plugin_with("require-login", &spec)?;
    shop.apply("old", &[ingress("old", "a.test", "/open", &[], "web")])?;
    set_validator(&shop, "Audit")?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    shop.curl("a.test", "/open").until(200).await;

    set_validator(&shop, "Enforce")?;
    wait_for_accepted(&haptic, "False").await;
    shop.apply("old", &[ingress("old", "a.test", "/fixed", &[], "web")])?;
    wait_for_accepted(&haptic, "True").await;
    shop.apply(
        "new",
        &[
            ingress("new", "b.test", "/open", &[], "web"),
            ingress("other", "b.test", "/other", &[], "web"),
        ],
    )?;
    shop.curl("b.test", "/other").until(200).await;
    shop.curl("b.test", "/open").until(404).await;
    Ok(())
}

on_haproxy!(enforcement_starts_once_the_violation_is_fixed:
    #[ignore = "make test-proxy"]
    a_rejected_change_to_enforce_is_retried = "3.4",
);
