//! `haptic migrate` on dumps. `cluster/migrate.rs` tests it with an API server and the chart.

mod convert;
mod differences;
mod haproxy;
mod served;
mod verdicts;

use std::{fs, process::Command};

use anyhow::{Context as _, Result};
use haptic_e2e::{Certificate, CommandOutput, binary};
use serde_json::{Value, json};

const NGINX: &str = "nginx.ingress.kubernetes.io/";

type Annotations<'a> = &'a [(&'a str, &'a str)];

/// Runs the command without an HAProxy, on one `kubectl get` list for each file.
fn run(files: &[&[Value]], arguments: &[&str]) -> Result<CommandOutput> {
    let directory = tempfile::tempdir()?;
    for (number, items) in files.iter().enumerate() {
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": items });
        fs::write(directory.path().join(format!("{number}.json")), list.to_string())?;
    }
    let mut command = Command::new(binary());
    command
        .args(["migrate", "--resources"])
        .arg(directory.path())
        .args(arguments);
    CommandOutput::capture(command.env("PATH", "").env("HAPTIC_HAPROXY_DIR", directory.path()))
}

/// Returns the JSON report, after checking the exit code.
fn report(objects: &[Value], arguments: &[&str], code: i32) -> Result<Value> {
    let outcome = run(&[objects], &[arguments, &["--output", "json"]].concat())?;
    assert_eq!(outcome.code, code, "{}{}", outcome.out, outcome.err);
    serde_json::from_str(&outcome.out).context("parse the report")
}

/// Returns an Ingress of the class `nginx`. A key without a prefix gets that of ingress-nginx.
fn ingress(name: &str, host: &str, path: &str, annotations: Annotations<'_>) -> Value {
    let full = |key: &str| {
        if key.contains('/') {
            key.to_owned()
        } else {
            format!("{NGINX}{key}")
        }
    };
    let annotations: Value = annotations.iter().map(|(key, text)| (full(key), *text)).collect();
    let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "name": name, "namespace": "shop", "annotations": annotations },
        "spec": { "ingressClassName": "nginx", "rules": [{ "host": host, "http": { "paths": [
            { "path": path, "pathType": "ImplementationSpecific", "backend": backend },
        ] } }] },
    })
}

fn on_own_host(name: &str, annotations: Annotations<'_>) -> Value {
    ingress(name, &format!("{name}.example"), "/", annotations)
}

fn object(kind: &str, namespace: &str, name: &str, field: &str, content: Value) -> Value {
    json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": name, "namespace": namespace }, field: content })
}

fn service(namespace: &str, name: &str) -> Value {
    object("Service", namespace, name, "spec", json!({ "ports": [{ "port": 80 }] }))
}

fn config_map(namespace: &str, name: &str, data: Value) -> Value {
    object("ConfigMap", namespace, name, "data", data)
}

fn workload(namespace: &str, flags: &[&str]) -> Value {
    let labels = json!({ "app": "edge" });
    let arguments = [&["/nginx-ingress-controller"], flags].concat();
    json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": { "name": "edge", "namespace": namespace },
        "spec": { "selector": { "matchLabels": labels }, "template": { "metadata": { "labels": labels }, "spec": {
            "containers": [{ "name": "controller", "image": "mirror.example/edge", "args": arguments }],
        } } },
    })
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn find<'a>(list: &'a Value, field: &str, text: &str) -> &'a Value {
    items(list)
        .find(|item| item[field] == text)
        .unwrap_or_else(|| panic!("no {field} is {text} in {list:#}"))
}

/// Returns a field of every item, separated by spaces.
fn column(list: &Value, field: &str) -> String {
    items(list)
        .filter_map(|item| item[field].as_str())
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns the ids of an Ingress's differences.
fn ids(report: &Value, name: &str) -> String {
    column(&find(&report["ingresses"], "name", name)["differences"], "id")
}

#[test]
#[ignore = "make test-proxy"]
fn counts_the_routes_that_access_annotations_of_the_go_haptic_close() -> Result<()> {
    let password = [
        ("haproxy-haptic.org/auth-secret", "users"),
        ("haproxy-haptic.org/auth-type", "basic"),
    ];
    let harmless = [("haproxy-haptic.org/request-id", "true")];
    let report = report(
        &[on_own_host("protected", &password), on_own_host("open", &harmless)],
        &[],
        1,
    )?;
    assert_eq!(
        find(&report["ingresses"], "name", "protected")["closed"],
        true,
        "{report:#}"
    );
    assert_eq!(report["summary"]["closed"], 1, "{report:#}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn classes_every_key_and_gives_each_ingress_a_verdict() -> Result<()> {
    let password = [("auth-secret", "users"), ("auth-type", "basic")];
    // The name, the annotations in the order of their keys, the verdict, and the classes.
    let cases: [(&str, Annotations<'_>, &str, &str); 13] = [
        ("plain", &[("cert-manager.io/issuer", "ca")], "works", ""),
        ("supported", &[("proxy-body-size", "8m")], "works", "supported"),
        ("unchecked", &password, "works", "supported supported"),
        (
            "overridden",
            &[("haptic.rs/max-body-size", "1k"), ("proxy-body-size", "8m")],
            "works",
            "supported skipped",
        ),
        (
            "harmless",
            &[("enable-modsecurity", "false"), ("typo", "1")],
            "works",
            "no-effect unknown",
        ),
        (
            "twin",
            &[("ingress.kubernetes.io/app-root", "/a"), ("app-root", "/b")],
            "works",
            "skipped supported",
        ),
        (
            "old-prefix",
            &[("ingress.kubernetes.io/app-root", "/a")],
            "works",
            "unknown",
        ),
        ("approximated", &[("load-balance", "ewma")], "differs", "approximated"),
        ("unsupported", &[("ssl-ciphers", "ALL")], "unsupported", "unsupported"),
        (
            "bad-value",
            &[("proxy-body-size", "lots")],
            "unsupported",
            "unsupported",
        ),
        (
            "snippet",
            &[("configuration-snippet", "add_header A b;\nsub_filter a b;")],
            "unsupported",
            "unsupported",
        ),
        (
            "closed",
            &[("allowlist-source-range", "office")],
            "unsupported",
            "unsupported",
        ),
        (
            "also-bad",
            &[password[0], password[1], ("limit-rps", "x")],
            "unsupported",
            "supported supported unsupported",
        ),
    ];
    let report = report(
        &cases.map(|(name, annotations, ..)| on_own_host(name, annotations)),
        &[],
        1,
    )?;
    for (name, _, verdict, classes) in cases {
        let found = find(&report["ingresses"], "name", name);
        assert_eq!(
            (&found["verdict"], &*column(&found["keys"], "class")),
            (&json!(verdict), classes),
            "{found:#}"
        );
        assert_eq!(found["closed"], ["closed", "also-bad"].contains(&name), "{found:#}");
    }
    let ingress_report = |name| find(&report["ingresses"], "name", name);
    assert!(column(&ingress_report("approximated")["keys"], "detail").contains("ewma"));
    let untranslated =
        find(&ingress_report("snippet")["findings"], "reason", "UntranslatedSnippet")["message"].to_string();
    assert!(
        untranslated.contains("line 2") && untranslated.contains("sub_filter"),
        "{untranslated}"
    );
    assert_eq!(
        items(&report["notes"])
            .filter(|note| note.to_string().contains("not checked"))
            .count(),
        1
    );

    let summary = &report["summary"];
    let totals = [
        "ingresses",
        "works",
        "differs",
        "unsupported",
        "closed",
        "annotated",
        "keys",
    ]
    .map(|field| &summary[field]);
    assert_eq!(json!(totals), json!([13, 7, 1, 5, 2, 12, 18]));
    let counts: Value = items(&summary["classes"])
        .map(|class| json!([class["class"], class["ingresses"], class["keys"]]))
        .collect();
    let expected = json!([
        ["supported", 2, 7],
        ["approximated", 1, 1],
        ["no-effect", 1, 1],
        ["unknown", 1, 2],
        ["skipped", 2, 2],
        ["unsupported", 5, 5]
    ]);
    assert_eq!(counts, expected);
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn shares_references_to_other_namespaces_and_never_prints_a_secret() -> Result<()> {
    let password = |name| [("auth-type", "basic"), ("auth-secret", name)];
    let mut objects = vec![
        on_own_host(
            "shared",
            &[
                password("vault/users")[..].to_vec(),
                vec![("default-backend", "pages/errors")],
            ]
            .concat(),
        ),
        on_own_host("missing", &password("absent")),
        on_own_host("broken", &password("broken")),
        on_own_host("tls", &[("ssl-passthrough", "true")]),
        object(
            "Secret",
            "vault",
            "users",
            "stringData",
            json!({ "auth": "hunter:$apr1$hunter$wJnVVU1KXdBrb0Ls7wGbI/" }),
        ),
        object(
            "Secret",
            "shop",
            "broken",
            "stringData",
            json!({ "auth": "hunter hunter\nme:{hunter}hunter" }),
        ),
        service("shop", "web"),
        service("pages", "errors"),
    ];
    let shared = report(&objects, &[], 1)?;
    let expected =
        json!({ "tls_passthrough": true, "shared_secrets": ["vault/users"], "shared_services": ["pages/errors"] });
    assert_eq!(shared["values"]["config"]["extraContext"], expected);
    for name in ["shared", "tls"] {
        assert_eq!(
            find(&shared["ingresses"], "name", name)["verdict"],
            "works",
            "{shared:#}"
        );
    }
    assert_eq!(
        find(&shared["ingresses"], "name", "missing")["closed"],
        true,
        "{shared:#}"
    );
    assert!(!shared.to_string().contains("hunter"), "{shared:#}");

    let denied = json!({ "allow-cross-namespace-resources": "false" });
    objects.push(config_map("edge", "ingress-nginx-controller", denied));
    let denied = report(&objects, &[], 1)?;
    assert_eq!(
        denied["values"]["config"]["extraContext"]["shared_secrets"],
        Value::Null
    );
    assert_eq!(
        find(&denied["ingresses"], "name", "shared")["closed"],
        true,
        "{denied:#}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn translates_the_config_map_and_the_flags() -> Result<()> {
    let data = json!({
        "proxy-body-size": "20m", "hsts-max-age": "600", "hsts-preload": "True", "proxy-read-timeout": "120",
        "proxy-send-timeout": "300", "use-forwarded-headers": "true", "proxy-real-ip-cidr": "10.0.0.0/8, 192.0.2.0/24",
        "use-proxy-protocol": "false", "proxy-buffer-size": "16k", "large-client-header-buffers": "4 16k",
        "add-headers": "edge/headers", "global-auth-url": "https://login.example/check", "use-gzip": "true",
        "block-cidrs": "198.51.100.0/24", "denylist-source-range": "203.0.113.7", "ssl-protocols": "TLSv1.3",
        "ssl-session-ticket-key": "hunter2", "proxy-buffering": "on", "tpyo": "1",
        "enable-underscores-in-headers": "true", "allow-backend-server-header": "false",
        "upstream-keepalive-timeout": "30",
    });
    let flags = [
        "--configmap=$(POD_NAMESPACE)/settings",
        "--default-ssl-certificate",
        "edge/wildcard",
        "--tcp-services-configmap=edge/tcp",
        "--controller-class=example.com/edge",
        "--annotations-prefix=edge.example.com",
        "--enable-ssl-passthrough",
    ];
    let mut certificate: Value = serde_norway::from_str(&Certificate::issue("a.example")?.manifest("wildcard"))?;
    certificate["metadata"]["namespace"] = "edge".into();
    let objects = [
        on_own_host("web", &[("edge.example.com/proxy-body-size", "1g")]),
        workload("edge", &flags),
        config_map("edge", "settings", data.clone()),
        config_map(
            "edge",
            "headers",
            json!({ "X-Frame-Options": "DENY", "X-Id": "$req_id" }),
        ),
        config_map(
            "edge",
            "tcp",
            json!({ "22": "shop/git:ssh::PROXY", "5432": "shop/db:5432" }),
        ),
        certificate,
    ];
    let report = report(&objects, &[], 0)?;
    let expected = json!({
        "libraries": ["base", "ssl", "ingress", "ingress-nginx"],
        "config": { "templateSnippets": {
            "global/60-backend-tls": { "template": "ssl-default-server-options ssl-min-ver TLSv1.2\n" },
        }, "extraContext": {
            "trusted_proxies": ["10.0.0.0/8", "192.0.2.0/24"], "backend_idle_seconds": 30,
            "max_header_bytes": 65536, "compression": { "enabled": true }, "minimum_tls_version": "TLSv1.3",
            "default_certificate": { "namespace": "edge", "name": "wildcard" }, "tls_passthrough": true,
            "nginx_defaults": { "underscores_in_headers": true, "forwarded_host": true },
            "trusted_proxy_headers": [
                "X-Forwarded-User", "X-Forwarded-Email", "X-Forwarded-Groups", "X-Forwarded-Preferred-Username",
                "X-Forwarded-Access-Token",
            ],
            "annotation_vocabularies": { "ingress-nginx": { "prefixes": ["edge.example.com/"] } },
            "default_annotations": {
                "edge.example.com/proxy-body-size": "20m",
                "edge.example.com/proxy-read-timeout": "120", "edge.example.com/proxy-send-timeout": "300",
                "edge.example.com/auth-url": "https://login.example/check",
                "edge.example.com/denylist-source-range": "198.51.100.0/24,203.0.113.7",
                "haptic.rs/hsts": "max-age=600; includeSubDomains; preload",
                "haptic.rs/response-headers": "X-Frame-Options: DENY\nX-Id: $req_id",
            },
        } },
        "haproxy": { "tcpServices": {
            "tcp-22": { "port": 10022, "servicePort": 22, "sendProxy": true,
                "backend": { "namespace": "shop", "name": "git", "port": "ssh" } },
            "tcp-5432": { "port": 5432, "sendProxy": false, "backend": { "namespace": "shop", "name": "db", "port": 5432 } },
        } },
        "ingressClass": { "create": false, "name": "nginx", "controller": "example.com/edge" },
        "ingressStatus": { "fromService": false },
        "webhook": { "enabled": false },
    });
    assert_eq!(report["values"], expected, "{report:#}");
    assert_eq!(column(&report["ingresses"][0]["keys"], "class"), "supported");
    for key in data.as_object().into_iter().flatten().map(|(key, _)| key) {
        let class = match key.as_str() {
            "tpyo" => "unknown",
            "ssl-session-ticket-key" | "proxy-buffering" => "no-effect",
            "proxy-read-timeout" | "proxy-send-timeout" | "ssl-protocols" | "use-gzip" => "approximated",
            "proxy-buffer-size" | "large-client-header-buffers" => "approximated",
            _ => "supported",
        };
        assert_eq!(find(&report["settings"], "key", key)["class"], class, "{key}");
    }
    assert!(!report.to_string().contains("hunter2"));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn skips_a_bad_setting_unless_that_would_open_routes() -> Result<()> {
    let data = json!({
        "proxy-body-size": "lots", "ssl-ciphers": "HIGH", "keep-alive": "soon", "add-headers": "edge/absent",
        "block-user-agents": "~(curl", "whitelist-source-range": "office",
    });
    let objects = [on_own_host("web", &[]), config_map("edge", "nginx-configuration", data)];
    let report = report(&objects, &[], 1)?;
    assert_eq!(
        column(&report["settings"], "class"),
        ["unsupported"; 6].join(" "),
        "{report:#}"
    );
    let kept = json!({ "default_annotations": { format!("{NGINX}whitelist-source-range"): "office" } });
    assert_eq!(report["values"]["config"]["extraContext"], kept);
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn selects_the_ingresses_and_the_installation_by_class() -> Result<()> {
    let mut internal = on_own_host("internal", &[("kubernetes.io/ingress.class", "internal")]);
    internal["spec"]["ingressClassName"] = Value::Null;
    let mut classless = on_own_host("classless", &[]);
    classless["spec"]["ingressClassName"] = Value::Null;
    let objects = [
        on_own_host("public", &[("ssl-ciphers", "ALL")]),
        internal,
        classless,
        workload("a", &["--configmap=a/settings"]),
        workload(
            "b",
            &[
                "--configmap=b/settings",
                "--ingress-class=internal",
                "--watch-ingress-without-class",
            ],
        ),
        config_map("a", "settings", json!({})),
        config_map("b", "settings", json!({})),
    ];
    let report = report(&objects, &["--class", "internal"], 0)?;
    assert_eq!(column(&report["ingresses"], "name"), "classless internal");
    assert_eq!(report["configMap"], "b/settings");
    for (arguments, next_step) in [
        (&[][..], "a/settings, b/settings"),
        (&["--class", "ngnix"], "\"nginx\""),
        (&["--configmap", "c/settings"], "c/settings"),
        (&["--configmap", "settings"], "NAMESPACE/NAME"),
    ] {
        let outcome = run(&[&objects], arguments)?;
        assert!(
            outcome.code == 2 && outcome.err.contains(next_step),
            "{arguments:?}: {}",
            outcome.err
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn fails_if_an_ingress_of_the_dump_was_not_checked() -> Result<()> {
    let mut invalid = on_own_host("invalid", &[]);
    invalid["spec"]["rules"] = "none".into();
    let mut outdated = on_own_host("outdated", &[]);
    outdated["apiVersion"] = "networking.k8s.io/v1beta1".into();
    for (name, other) in [
        ("web", on_own_host("web", &[])),
        ("invalid", invalid),
        ("outdated", outdated),
    ] {
        let outcome = run(&[&[on_own_host("web", &[])], &[other]], &[])?;
        let is_named = outcome.out.contains(&format!("Ingress shop/{name}: ")) && outcome.out.contains("  error ");
        assert!(outcome.code == 1 && is_named, "{name}: {}{}", outcome.out, outcome.err);
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn no_format_prints_control_characters() -> Result<()> {
    let hostile = "x\u{1b}[2J\u{9b}\u{202e}\r\nIngress shop/forged: works";
    let mut web = on_own_host(
        "web",
        &[("proxy-body-size", hostile), ("configuration-snippet", hostile)],
    );
    web["spec"]["ingressClassName"] = Value::Null;
    web["metadata"]["annotations"]["kubernetes.io/ingress.class"] = hostile.into();
    let data = json!({ "proxy-cookie-path": hostile, "add-headers": hostile, "ssl-ciphers": hostile });
    let objects = [
        web,
        workload("edge", &["--configmap=edge/settings", &format!("--{hostile}")]),
    ];
    let objects = [&objects[..], &[config_map("edge", "settings", data)]].concat();
    for format in ["text", "json", "values"] {
        let CommandOutput { code, out, err } = run(&[&objects], &["--output", format])?;
        assert_eq!(code, 1, "{out}{err}");
        let all = format!("{out}{err}");
        assert!(
            !all.contains(['\u{1b}', '\u{9b}', '\u{202e}', '\r']) && !all.contains("\nIngress shop/forged"),
            "{all:?}"
        );
        if format == "values" {
            assert_eq!(serde_norway::from_str::<Value>(&out)?["libraries"][3], "ingress-nginx");
        }
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn loads_only_the_vocabularies_that_the_objects_use() -> Result<()> {
    for (key, library) in [
        ("haptic.rs/https-redirect", "annotations"),
        ("haproxy.org/ssl-redirect", "haproxytech"),
        ("haproxy-ingress.github.io/ssl-redirect", "haproxy-ingress"),
    ] {
        let mut web = on_own_host("web", &[(key, "true")]);
        web["spec"]["ingressClassName"] = "haproxy".into();
        let report = report(&[web], &[], 0)?;
        assert_eq!(
            report["values"]["libraries"],
            json!(["base", "ssl", "ingress", library])
        );
        let class = column(&report["ingresses"][0]["keys"], "class");
        assert!(class == "supported" || class == "approximated", "{report:#}");
    }
    Ok(())
}

#[test]
#[ignore = "make test"]
fn the_values_of_a_guest_on_a_shared_host_are_complete() -> Result<()> {
    let external = |name: &str| json!({ "type": "ExternalName", "externalName": name, "ports": [{ "port": 80 }] });
    let guest = |namespace: &str| {
        let mut guest = ingress("guest", "shop.example", &format!("/{namespace}"), &[]);
        guest["metadata"]["namespace"] = namespace.into();
        guest
    };
    let objects = [
        service("shop", "web"),
        on_own_host("shop", &[]),
        object("Service", "wiki", "web", "spec", external("nas.corp.test")),
        guest("wiki"),
        object("Service", "zoo", "web", "spec", external("web.shop.svc.cluster.local")),
        guest("zoo"),
    ];

    let values: Value = serde_norway::from_str(&run(&[&objects], &["--output", "values"])?.out)?;

    let names = &values["config"]["extraContext"]["external_names"];
    assert_eq!(names["allowed_names"], json!(["nas.corp.test"]), "{values:#}");
    assert_eq!(names["cross_namespace"], true, "{values:#}");
    Ok(())
}

#[test]
#[ignore = "make test"]
fn the_service_of_a_login_needs_no_endpoints_in_the_input() -> Result<()> {
    let web = on_own_host("web", &[("auth-url", "http://web.shop.svc/verify")]);

    let report = report(&[service("shop", "web"), web], &[], 0)?;

    assert!(!report.to_string().contains("ready endpoint"), "{report:#}");
    Ok(())
}
