//! The verdicts that follow from the controller's ConfigMap and flags.

use anyhow::Result;
use serde_json::{Value, json};

use super::{column, config_map, find, ingress, on_own_host, report, run, workload};

fn installation(data: Value, flags: &[&str], objects: &[Value]) -> Vec<Value> {
    let controller = workload("edge", &[&["--configmap=edge/settings"], flags].concat());
    [&[controller, config_map("edge", "settings", data)], objects].concat()
}

fn verdicts(report: &Value) -> String {
    column(&report["ingresses"], "verdict")
}

#[test]
#[ignore = "make test-proxy"]
fn a_setting_changes_the_verdicts_of_the_ingresses_that_it_acts_on() -> Result<()> {
    let mut catch_all = on_own_host("b", &[("proxy-body-size", "12345")]);
    catch_all["spec"]["defaultBackend"] = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    let ingresses = [ingress("a", "a.example", "/open/a", &[]), catch_all];

    for (data, flags, expected, code) in [
        (json!({}), &[][..], "works works", 0),
        (json!({ "ignore-invalid-headers": "false" }), &[], "differs differs", 0),
        (
            json!({ "http-snippet": "map $a $b {}" }),
            &[],
            "unsupported unsupported",
            1,
        ),
        (json!({ "hide-headers": "Location" }), &[], "unsupported unsupported", 1),
        (json!({ "no-auth-locations": "/x,/open" }), &[], "unsupported works", 1),
        (json!({ "no-auth-locations": "/x" }), &[], "works works", 0),
        (
            json!({ "annotation-value-word-blocklist": "2345" }),
            &[],
            "works unsupported",
            1,
        ),
        (json!({ "stream-snippet": "server {}" }), &[], "works works", 1),
        (json!({ "use-geoip": "true" }), &[], "works works", 0),
        (json!({}), &["--disable-catch-all"], "works unsupported", 1),
        (json!({}), &["--disable-svc-external-name"], "works works", 0),
        (
            json!({}),
            &["--watch-namespace-selector=a=b"],
            "unsupported unsupported",
            1,
        ),
    ] {
        let report = report(&installation(data.clone(), flags, &ingresses), &[], code)?;
        assert_eq!(verdicts(&report), expected, "{data} {flags:?}: {report:#}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_global_modsecurity_needs_a_firewall() -> Result<()> {
    let ingresses = [
        on_own_host("a", &[]),
        on_own_host("b", &[("enable-modsecurity", "false")]),
        on_own_host("c", &[("modsecurity-snippet", "SecRuleEngine DetectionOnly")]),
        on_own_host("d", &[("modsecurity-snippet", "SecRule ARGS x id:1,deny")]),
    ];
    let with_mode = |mode: &str| {
        let data = json!({ "enable-modsecurity": "true", "modsecurity-snippet": format!("SecRuleEngine {mode}") });
        installation(data, &[], &ingresses)
    };

    let lost = report(&with_mode("On"), &[], 1)?;
    assert_eq!(verdicts(&lost), "unsupported works works unsupported", "{lost:#}");
    assert_eq!(column(&lost["ingresses"][0]["findings"], "reason"), "LessProtected");

    let detecting = report(&with_mode("DetectionOnly"), &[], 1)?;
    assert_eq!(verdicts(&detecting), "works works works unsupported", "{detecting:#}");

    let replaced = report(&with_mode("On"), &["--firewall-agent", "192.0.2.1:9000"], 1)?;
    assert_eq!(
        verdicts(&replaced),
        "differs differs differs unsupported",
        "{replaced:#}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_entry_without_a_translation_keeps_its_neighbours() -> Result<()> {
    let objects = [
        on_own_host("a", &[]),
        config_map(
            "edge",
            "headers",
            json!({ "X-A": "a", "X-Country": "hunter$geoip_country_code", "X-Z": "z" }),
        ),
        config_map(
            "edge",
            "tcp",
            json!({ "22": "shop/git:22:PROXY", "5432": "shop/db:5432", "9000": "shop/db:1:PROXY" }),
        ),
    ];
    let data =
        json!({ "proxy-set-headers": "edge/headers", "block-user-agents": "~(,curl", "use-proxy-protocol": "true" });
    let report = report(
        &installation(data, &["--tcp-services-configmap=edge/tcp"], &objects),
        &[],
        1,
    )?;

    let context = &report["values"]["config"]["extraContext"];
    assert_eq!(
        context["default_annotations"]["haptic.rs/request-headers"],
        "X-A: a\nX-Z: z"
    );
    assert_eq!(context["blocked_user_agents"], json!(["(?i:^curl$)"]));
    let services = report["values"]["haproxy"]["tcpServices"]
        .as_object()
        .into_iter()
        .flatten();
    assert_eq!(
        services.map(|(name, _)| name).collect::<Vec<_>>(),
        ["tcp-22", "tcp-9000"]
    );
    for (key, entry) in [
        ("proxy-set-headers", "X-Country"),
        ("block-user-agents", "~("),
        ("--tcp-services-configmap", "5432"),
    ] {
        let setting = find(&report["settings"], "key", key);
        assert!(
            setting["class"] == "unsupported" && setting["detail"].to_string().contains(entry),
            "{setting:#}"
        );
    }
    assert!(!report.to_string().contains("hunter"), "{report:#}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn the_differences_of_every_installation_need_a_flag() -> Result<()> {
    let objects = installation(
        json!({ "ignore-invalid-headers": "false" }),
        &[],
        &[on_own_host("a", &[])],
    );
    let short = run(&[&objects], &[])?.out;
    assert_eq!(short.matches("before: ").count(), 1, "{short}");
    assert!(
        short.find("invalid-header-names: GET") < short.find("Ingress shop/a: differs"),
        "{short}"
    );

    let all = run(&[&objects], &["--all-differences"])?.out;
    assert!(all.contains("header-case: GET"), "{all}");
    Ok(())
}
