//! The global keys of the two HAProxy controllers.

use anyhow::Result;
use haptic_e2e::{Haptic, Shop, builds};
use serde_json::{Value, json};

use super::{Annotations, column, config_map, find, ids, ingress, items, on_own_host, report, workload};

const HAPROXYTECH: &str = "haproxy.org/ingress-controller/haproxy";
const HAPROXY_INGRESS: &str = "haproxy-ingress.github.io/controller";
const OFFICE: &str = "192.0.2.0/24";

fn class(name: &str, controller: &str, parameters: Option<&str>) -> Value {
    let mut spec = json!({ "controller": controller });
    if let Some(name) = parameters {
        spec["parameters"] = json!({ "kind": "ConfigMap", "name": name });
    }
    json!({ "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": { "name": name }, "spec": spec })
}

fn controller(image: &str) -> Value {
    let mut object = workload("edge", &[]);
    object["spec"]["template"]["spec"]["containers"][0] =
        json!({ "name": "controller", "image": image, "args": ["--configmap=$(POD_NAMESPACE)/settings"] });
    object
}

pub(super) fn ingress_with_class(class: &str, name: &str, annotations: Annotations<'_>) -> Value {
    let mut object = on_own_host(name, annotations);
    object["spec"]["ingressClassName"] = class.into();
    object
}

pub(super) fn haproxytech(data: Value) -> Vec<Value> {
    let image = "registry.example:5000/haproxytech/kubernetes-ingress:3.2.11";
    vec![
        class("haproxy", HAPROXYTECH, None),
        controller(image),
        config_map("edge", "settings", data),
    ]
}

fn defaults(report: &Value) -> &Value {
    &report["values"]["config"]["extraContext"]["default_annotations"]
}

fn reasons(report: &Value, name: &str) -> String {
    column(&find(&report["ingresses"], "name", name)["findings"], "reason")
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn the_printed_values_enforce_a_global_allow_list() -> Result<()> {
    for is_parameter in [false, true] {
        let shop = Shop::open().await?;
        let insider = shop.address(7);
        let mut objects = if is_parameter {
            let data = json!({ "allowlist-source-range": insider });
            vec![
                class("haproxy", HAPROXY_INGRESS, Some("internal")),
                config_map("edge", "internal", data),
            ]
        } else {
            haproxytech(json!({ "allow-list": insider, "timeout-client": "10s" }))
        };
        objects.push(ingress_with_class("haproxy", "web", &[]));
        let report = report(&objects, &[], 0)?;
        let library = report["values"]["libraries"][3].as_str().unwrap_or_default();
        assert_eq!(library, if is_parameter { "haproxy-ingress" } else { "haproxytech" });

        shop.add_libraries(&[library])?;
        shop.configure(&report["values"]["config"]["extraContext"])?;
        let _haptic = Haptic::start(&shop, &builds(&["3.4"])[0], haptic_e2e::RunOptions::default())?;
        shop.curl_tls("shop.localhost", "/").source(&insider).until(200).await;
        assert_eq!(
            shop.curl_tls("shop.localhost", "/")
                .source(&shop.address(8))
                .send()
                .await?
                .status,
            403
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn reports_global_protection_that_the_values_lack() -> Result<()> {
    for (key, text) in [
        ("client-ca", "edge/ca"),
        (
            "frontend-config-snippet",
            "http-request deny if { var(txn.path) -m beg /admin }",
        ),
        ("cr-frontend-https", "edge/rules"),
        ("auth-secret", "users"),
    ] {
        let data = json!({ key: text, "deny-list": OFFICE, "global-config-snippet": "# no deny\ntune.bufsize 32768" });
        let report = report(
            &[haproxytech(data), vec![ingress_with_class("haproxy", "web", &[])]].concat(),
            &[],
            1,
        )?;
        assert_eq!(reasons(&report, "web"), "LessProtected", "{report:#}");
        assert_eq!(find(&report["settings"], "key", key)["class"], "unsupported");
        assert_eq!(*defaults(&report), json!({ "haproxy.org/deny-list": OFFICE }));
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_invalid_global_list_stays_in_the_values() -> Result<()> {
    let objects = [
        haproxytech(json!({ "allow-list": "patterns/office" })),
        vec![ingress_with_class("haproxy", "web", &[])],
    ];
    let report = report(&objects.concat(), &[], 1)?;
    assert_eq!(
        *defaults(&report),
        json!({ "haproxy.org/allow-list": "patterns/office" })
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_own_list_beside_the_global_one_loses_no_protection() -> Result<()> {
    let mut objects = haproxytech(json!({ "allow-list": OFFICE, "blacklist": "192.0.2.7" }));
    let mut unprefixed = ingress_with_class("haproxy", "unprefixed", &[]);
    unprefixed["metadata"]["annotations"] = json!({ "allow-list": "0.0.0.0/0" });
    objects.extend([
        unprefixed,
        ingress_with_class("haproxy", "older-name", &[("haproxy.com/whitelist", "0.0.0.0/0")]),
        ingress_with_class("haproxy", "same", &[("haproxy.org/allow-list", OFFICE)]),
        ingress_with_class("haproxy", "denied", &[("haproxy.org/deny-list", "192.0.2.8")]),
    ]);
    let report = report(&objects, &[], 0)?;
    let found = ["unprefixed", "older-name", "same", "denied"].map(|name| reasons(&report, name));
    assert_eq!(found, [""; 4]);
    assert_eq!(
        column(&find(&report["ingresses"], "name", "unprefixed")["keys"], "key"),
        "allow-list"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn reports_an_own_password_that_replaces_the_global_one() -> Result<()> {
    let mut objects = haproxytech(json!({ "auth-type": "basic-auth", "auth-secret": "edge/staff" }));
    objects.extend([
        ingress_with_class("haproxy", "own", &[("haproxy.org/auth-secret", "guests")]),
        ingress_with_class("haproxy", "plain", &[]),
    ]);
    let report = report(&objects, &[], 1)?;
    assert!(reasons(&report, "own").contains("LessProtected"), "{report:#}");
    assert!(!reasons(&report, "plain").contains("LessProtected"), "{report:#}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_restriction_without_a_prefix_loads_its_library() -> Result<()> {
    let mut web = ingress_with_class("unknown", "web", &[]);
    web["metadata"]["annotations"] = json!({ "allow-list": "office", "owner": "shop" });
    let report = report(&[web], &[], 1)?;
    assert_eq!(report["values"]["libraries"][3], "haproxytech");
    let found = &report["ingresses"][0];
    assert_eq!(
        (&found["closed"], &*column(&found["keys"], "class")),
        (&json!(true), "unsupported")
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn reports_classes_whose_parameters_differ_from_the_values() -> Result<()> {
    let objects = [
        class("public", HAPROXY_INGRESS, None),
        class("internal", HAPROXY_INGRESS, Some("internal")),
        controller("quay.io/jcmoraisjr/haproxy-ingress:v0.16.0"),
        config_map("edge", "settings", json!({ "denylist-source-range": "198.51.100.7" })),
        config_map("edge", "internal", json!({ "allowlist-source-range": OFFICE })),
        config_map("shop", "internal", json!({ "allowlist-source-range": "0.0.0.0/0" })),
        ingress_with_class("public", "web", &[]),
        ingress_with_class("public", "api", &[]),
        ingress_with_class("internal", "admin", &[]),
    ];
    let all = report(&objects, &[], 1)?;
    assert_eq!(["web", "admin"].map(|name| reasons(&all, name)), ["", "LessProtected"]);
    assert_eq!(
        *defaults(&all),
        json!({ "haproxy-ingress.github.io/denylist-source-range": "198.51.100.7" })
    );

    let public = report(&objects, &["--class", "public"], 1)?;
    assert_eq!(column(&public["findings"], "reason"), "LessProtected");
    assert!(
        column(&public["findings"], "message").contains("shop/admin"),
        "{public:#}"
    );

    let internal = report(&objects, &["--class", "internal"], 0)?;
    assert_eq!(
        defaults(&internal)["haproxy-ingress.github.io/allowlist-source-range"],
        OFFICE
    );
    assert_eq!(
        column(&internal["findings"], "reason"),
        "GlobalSettingAdded GlobalSettingAdded"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn reports_parameters_that_were_not_read() -> Result<()> {
    let objects = [
        class("haproxy", HAPROXY_INGRESS, Some("internal")),
        ingress_with_class("haproxy", "web", &[]),
    ];
    let report = report(&objects, &[], 1)?;
    assert_eq!(reasons(&report, "web"), "LessProtected");
    assert!(
        items(&report["notes"]).any(|note| note.to_string().contains("--configmap")),
        "{report:#}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn the_flag_selects_a_config_map_that_nothing_names() -> Result<()> {
    let objects = [
        class("haproxy", HAPROXYTECH, None),
        config_map("edge", "custom", json!({ "allow-list": OFFICE })),
        ingress_with_class("haproxy", "web", &[]),
    ];
    let report = report(&objects, &["--configmap", "edge/custom"], 0)?;
    assert_eq!(
        report["values"]["libraries"],
        json!(["base", "ssl", "ingress", "haproxytech"])
    );
    assert_eq!(*defaults(&report), json!({ "haproxy.org/allow-list": OFFICE }));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn reports_a_path_that_relied_on_the_client_certificates_of_its_host() -> Result<()> {
    let mut objects = [
        ingress(
            "mtls",
            "a.example",
            "/",
            &[("haproxy-ingress.github.io/auth-tls-secret", "ca")],
        ),
        ingress("api", "a.example", "/api", &[]),
    ];
    for object in &mut objects {
        object["spec"]["ingressClassName"] = "haproxy".into();
    }
    assert_eq!(reasons(&report(&objects, &[], 0)?, "api"), "");

    objects[1]["metadata"]["namespace"] = "blog".into();
    assert_eq!(reasons(&report(&objects, &[], 1)?, "api"), "LessProtected");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn carries_every_translatable_key_and_reports_the_others() -> Result<()> {
    let data = json!({
        "timeout-client": "10s", "timeout-server": "90000", "maxconn": "5000", "proxy-protocol": "10.0.0.0/8, 192.0.2.1",
        "ssl-redirect-code": "301", "response-set-header": "X-Edge a", "scale-server-slots": "10", "syslog-server": "stdout",
        "global-config-snippet": "ca-base /etc/ssl/certs", "tpyo": "1",
    });
    let own = ingress_with_class("haproxy", "own", &[("haproxy.org/response-set-header", "X-Own b")]);
    let report = report(
        &[haproxytech(data), vec![ingress_with_class("haproxy", "web", &[]), own]].concat(),
        &[],
        1,
    )?;
    let expected = json!({
        "client_timeout": "10s", "server_timeout": "90000ms", "max_connections": 5000,
        "proxy_protocol_sources": ["10.0.0.0/8", "192.0.2.1"],
        "default_annotations": { "haproxy.org/ssl-redirect-code": "301", "haproxy.org/response-set-header": "X-Edge a" },
    });
    assert_eq!(report["values"]["config"]["extraContext"], expected, "{report:#}");
    let classes = [
        "proxy-protocol",
        "scale-server-slots",
        "syslog-server",
        "global-config-snippet",
        "tpyo",
    ]
    .map(|key| &find(&report["settings"], "key", key)["class"]);
    assert_eq!(
        json!(classes),
        json!(["supported", "no-effect", "approximated", "unsupported", "unknown"])
    );
    assert_eq!(["own", "web"].map(|name| ids(&report, name)), ["", ""]);
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn the_controller_selects_the_library_whatever_the_keys() -> Result<()> {
    let objects = [
        class("haproxy", HAPROXYTECH, None),
        ingress_with_class("haproxy", "leftover", &[("ssl-redirect", "false")]),
        config_map("other", "ingress-nginx-controller", json!({ "proxy-body-size": "8m" })),
    ];
    let report = report(&objects, &[], 0)?;
    assert_eq!(
        report["values"]["libraries"],
        json!(["base", "ssl", "ingress", "haproxytech"])
    );
    assert_eq!(
        (defaults(&report), &report["ingresses"][0]["verdict"]),
        (&Value::Null, &json!("works"))
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn reports_a_key_that_applied_to_the_whole_backend() -> Result<()> {
    let mut other_service = ingress_with_class("haproxy", "other-service", &[]);
    other_service["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] = "other".into();
    let objects = [
        class("haproxy", HAPROXY_INGRESS, None),
        ingress_with_class(
            "haproxy",
            "tls",
            &[("haproxy-ingress.github.io/backend-protocol", "h1-ssl")],
        ),
        ingress_with_class("haproxy", "plain", &[]),
        other_service,
    ];
    let report = report(&objects, &[], 0)?;
    assert_eq!(
        ["tls", "plain", "other-service"].map(|name| ids(&report, name)),
        ["", "backend-protocol", ""]
    );
    Ok(())
}
