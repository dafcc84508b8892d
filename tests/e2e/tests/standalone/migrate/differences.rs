//! The requests that the report names, and the verdicts that follow from them.

use anyhow::Result;
use serde_json::{Value, json};

use super::{Annotations, column, config_map, find, ids, ingress, items, report, run, workload};

/// Returns an Ingress with a Service of its own. The number orders Ingresses by age.
fn tenant(name: &str, age: u8, url: &str, annotations: Annotations<'_>) -> Value {
    let (namespace, name) = name.split_once('/').unwrap_or(("shop", name));
    let (host, path) = url.split_at(url.find('/').unwrap_or(url.len()));
    let mut object = ingress(name, host, path, annotations);
    object["metadata"]["namespace"] = namespace.into();
    object["metadata"]["creationTimestamp"] = format!("2026-01-01T00:00:{age:02}Z").into();
    object["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] = name.into();
    object
}

fn request<'a>(report: &'a Value, name: &str) -> &'a str {
    find(&report["ingresses"], "name", name)["differences"][0]["request"]
        .as_str()
        .unwrap_or_default()
}

#[test]
#[ignore = "make test-proxy"]
fn the_values_decide_whether_an_ingress_differs() -> Result<()> {
    let cases: [(&str, Annotations<'_>, &str); 10] = [
        ("round-robin", &[("load-balance", "round_robin")], ""),
        ("ewma", &[("load-balance", "ewma")], "ewma"),
        (
            "timeouts",
            &[("proxy-read-timeout", "600"), ("proxy-send-timeout", "600")],
            "",
        ),
        (
            "long-send",
            &[("proxy-read-timeout", "5"), ("proxy-send-timeout", "600")],
            "read-timeout",
        ),
        (
            "snippet",
            &[("configuration-snippet", "add_header A b;\naccess_log off;")],
            "",
        ),
        (
            "rewrite",
            &[("configuration-snippet", "rewrite ^/app/(.*) /$1 last;")],
            "rewrite-stays-on-route",
        ),
        ("regex", &[("use-regex", "true"), ("enable-rewrite-log", "true")], ""),
        ("no-type", &[("auth-secret", "users")], "password-without-type"),
        (
            "pages",
            &[("custom-http-errors", "404"), ("default-backend", "pages")],
            "large-error-page",
        ),
        ("buffer", &[("proxy-buffer-size", "128k")], "large-response-headers"),
    ];
    let report = report(
        &cases.map(|(name, keys, _)| tenant(name, 0, &format!("{name}.example/app"), keys)),
        &[],
        0,
    )?;
    for (name, _, expected) in cases {
        let found = find(&report["ingresses"], "name", name);
        let verdict = if expected.is_empty() { "works" } else { "differs" };
        assert_eq!(
            (&*ids(&report, name), &found["verdict"]),
            (expected, &json!(verdict)),
            "{found:#}"
        );
        assert!(expected.is_empty() || request(&report, name).starts_with(&format!("GET http://{name}.example/app")));
        assert!(
            !expected.is_empty() || !column(&found["keys"], "class").contains("approximated"),
            "{found:#}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn host_wide_keys_differ_only_between_namespaces() -> Result<()> {
    let deny = [("server-snippet", "location /admin {\n deny all;\n}")];
    let mut tls = tenant("tls", 0, "tls.example/", &[]);
    tls["spec"]["tls"] = json!([{ "hosts": ["tls.example"], "secretName": "certificate" }]);
    let canary = [("canary", "true"), ("canary-weight", "50")];
    let cases = [
        (tenant("deny", 0, "deny.example/app", &deny), ""),
        (tenant("deny-near", 1, "deny.example/near", &[]), ""),
        (
            tenant("other/deny-far", 2, "deny.example/", &[]),
            "restricting-snippet-of-host",
        ),
        (
            tenant(
                "regex",
                0,
                "regex.example/a/(.*)",
                &[("rewrite-target", "/$1"), ("app-root", "/a/")],
            ),
            "app-root-of-host",
        ),
        (tenant("regex-near", 1, "regex.example/near", &[]), ""),
        (
            tenant("other/regex-far", 2, "regex.example/far", &[]),
            "regex-mode-of-host",
        ),
        (tenant("third/root-far", 3, "regex.example/", &[]), "app-root-of-host"),
        (tenant("root", 0, "order.example/", &[]), "pattern-order"),
        (
            tenant(
                "other/pattern",
                1,
                "order.example/(api|graphql)",
                &[("use-regex", "true")],
            ),
            "pattern-order",
        ),
        (
            tenant("alias", 0, "alias.example/", &[("server-alias", "www.example")]),
            "alias-certificate",
        ),
        (tenant("alias-near", 1, "alias.example/near", &[]), ""),
        (tenant("other/alias-far", 2, "alias.example/far", &[]), "alias-of-host"),
        (tls, ""),
        (tenant("tls-near", 1, "tls.example/near", &[]), ""),
        (
            tenant("other/tls-far", 2, "tls.example/far", &[]),
            "https-redirect-of-host",
        ),
        (tenant("main", 0, "canary.example/", &[]), "canary-of-other-namespace"),
        (
            tenant("other/canary", 1, "canary.example/", &canary),
            "canary-of-other-namespace",
        ),
        (tenant("older", 0, "contested.example/", &[]), ""),
        (tenant("newer", 1, "contested.example/", &[]), ""),
        (tenant("twin-a", 0, "twins.example/", &[]), "same-age"),
        (tenant("twin-b", 0, "twins.example/", &[]), "same-age"),
    ];
    let report = report(&cases.clone().map(|(object, _)| object), &[], 1)?;
    for (object, expected) in &cases {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let found = find(&report["ingresses"], "name", name);
        assert_eq!(ids(&report, name), *expected, "{found:#}");
        assert_eq!(found["verdict"] == "unsupported", name == "deny-far", "{found:#}");
    }
    assert_eq!(request(&report, "regex-far"), "GET http://regex.example/FAR");
    assert_eq!(request(&report, "alias-far"), "GET http://www.example/far");
    assert!(request(&report, "pattern").starts_with("GET http://order.example/api,"));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_path_that_relied_on_the_client_certificates_of_its_host_is_less_protected() -> Result<()> {
    let client = [("auth-tls-secret", "ca")];
    let mut lost = tenant("lost", 2, "mtls.example/api", &[]);
    lost["metadata"]["namespace"] = "blog".into();
    let mut other_class = tenant("other-class", 3, "mtls.example/other", &[]);
    other_class["spec"]["ingressClassName"] = "internal".into();
    let objects = [
        tenant("mtls", 0, "mtls.example/", &client),
        tenant("too", 1, "mtls.example/too", &client),
        tenant("covered", 2, "mtls.example/covered", &[]),
        lost,
        other_class,
        workload("edge", &["--default-ssl-certificate=edge/wildcard"]),
    ];
    let report = report(&objects, &[], 1)?;
    for found in items(&report["ingresses"]) {
        let reasons = if found["name"] == "lost" { "LessProtected" } else { "" };
        assert_eq!(column(&found["findings"], "reason"), reasons, "{found:#}");
    }
    let first = json!({ "harm": "exposure", "id": "client-certificate-of-host", "ingresses": ["blog/lost"] });
    assert_eq!(report["summary"]["differences"][0], first);

    let text = run(&[&objects], &[])?.out;
    assert!(text.starts_with("Summary of 5 Ingresses\n"), "{text}");
    assert!(
        text.lines().find(|line| line.starts_with("Ingress ")) == Some("Ingress blog/lost: unsupported"),
        "{text}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn differences_of_the_controller_are_listed_once() -> Result<()> {
    let data = json!({ "load-balance": "ewma", "block-cidrs": "198.51.100.0/24", "server-snippet": "add_header A b;" });
    let objects = [
        tenant("plain", 0, "plain.example/", &[]),
        tenant(
            "own",
            0,
            "own.example/",
            &[
                ("denylist-source-range", "192.0.2.1"),
                ("server-snippet", "add_header C d;"),
            ],
        ),
        tenant(
            "allow",
            0,
            "allow.example/",
            &[("allowlist-source-range", "198.51.0.0/16")],
        ),
        config_map("edge", "ingress-nginx-controller", data),
    ];
    let report = report(&objects, &[], 0)?;
    assert_eq!(
        ["plain", "own", "allow"].map(|name| ids(&report, name)),
        ["", "", "block-cidrs-and-allow-list"]
    );
    for id in [
        "ewma",
        "header-case",
        "forwarded-headers",
        "large-chunked-body",
        "raw-urls",
        "connect-error-status",
        "https-redirect-slash",
    ] {
        assert_eq!(
            items(&report["differences"])
                .filter(|difference| difference["id"] == id)
                .count(),
            1,
            "{id}"
        );
    }
    assert!(!column(&report["differences"], "request").contains('<'), "{report:#}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_snippet_differs_if_the_installed_version_ignores_it_by_default() -> Result<()> {
    for (version, expected) in [("1.8.4", ""), ("1.11.2", "snippets-disabled")] {
        let mut controller = workload("edge", &["--configmap=edge/settings"]);
        controller["spec"]["template"]["spec"]["containers"][0]["image"] =
            format!("registry.k8s.io/ingress-nginx/controller:v{version}").into();
        let web = tenant(
            "web",
            0,
            "web.example/",
            &[("configuration-snippet", "add_header A b;")],
        );
        assert_eq!(
            ids(
                &report(&[web, controller, config_map("edge", "settings", json!({}))], &[], 0)?,
                "web"
            ),
            expected
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_canary_differs_on_the_other_paths_of_its_main_service() -> Result<()> {
    let mut objects = [
        tenant("cart", 0, "shop.example/cart", &[]),
        tenant("account", 1, "shop.example/account", &[]),
        tenant("blog", 2, "shop.example/blog", &[]),
        tenant(
            "next",
            3,
            "shop.example/cart",
            &[("canary", "true"), ("canary-weight", "10")],
        ),
    ];
    objects[1]["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] = "cart".into();
    let report = report(&objects, &[], 0)?;
    assert_eq!(
        ["cart", "account", "blog"].map(|name| ids(&report, name)),
        ["", "canary-of-service", ""]
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn global_keys_have_no_further_effect() -> Result<()> {
    let data = json!({
        "enable-real-ip": "true", "use-proxy-protocol": "true", "proxy-real-ip-cidr": "10.0.0.0/8", "client-body-timeout": "5",
        "proxy-read-timeout": "3", "worker-shutdown-timeout": "600", "allowlist-source-range": "192.0.2.1",
    });
    let objects = [
        tenant("web", 0, "shop.example/", &[]),
        config_map("edge", "ingress-nginx-controller", data),
    ];
    let report = report(&objects, &[], 0)?;
    let expected = json!({
        "proxy_protocol_sources": ["10.0.0.0/8"], "client_timeout": "60s", "hard_stop_after": "600s",
        "default_annotations": { "nginx.ingress.kubernetes.io/proxy-read-timeout": "3" },
    });
    assert_eq!(report["values"]["config"]["extraContext"], expected);
    assert_eq!(report["values"]["haproxy"]["drainSeconds"], 600);
    assert_eq!(
        find(&report["differences"], "id", "unlisted-balancer")["harm"],
        "failure"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn names_the_ingresses_that_only_one_controller_serves() -> Result<()> {
    let annotated = |name: &str, class: &str| {
        let mut object = tenant(name, 0, &format!("{name}.example/"), &[]);
        object["spec"]["ingressClassName"] = Value::Null;
        object["metadata"]["annotations"]["kubernetes.io/ingress.class"] = class.into();
        object
    };
    let class = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": { "name": "nginx" },
        "spec": { "controller": "k8s.io/ingress-nginx" },
    });
    let controller = workload("edge", &["--ingress-class=legacy"]);
    let objects = [annotated("old", "legacy"), annotated("new", "nginx"), class, controller];
    let report = report(&objects, &["--class", "nginx"], 1)?;
    assert_eq!(ids(&report, "new"), "newly-served");
    assert!(report["notes"].to_string().contains("legacy (1 here)"), "{report:#}");
    Ok(())
}
