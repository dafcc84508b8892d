#![allow(clippy::unwrap_used, reason = "tests")]

use crate::translation::testing::{Translated, translate};
use route_options::{AccessProperty, OptionName};
use serde_json::{Value, json};

use crate::checks::CheckFamily;

fn merged(mut input: Value, fields: Value) -> Value {
    input
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    input
}

/// Returns a native table under `a/` and another controller's under `b/`, which have the same keys.
fn tables(keys: &Value) -> Value {
    let foreign =
        json!({ "rank": 1, "prefixes": ["b/"], "fallback_prefixes": ["ingress.kubernetes.io/"], "keys": keys });
    json!([{ "rank": 0, "prefixes": ["a/"], "keys": keys }, foreign])
}

fn read(keys: Value, fields: Value) -> Translated {
    let settings = json!({
        "unenforced_access_control": "close", "max_header_bytes": 8192, "https_redirect": false, "hsts": "", "tls_passthrough": false,
        "server_timeout": null,
    });
    let input = json!({
        "metadata": { "namespace": "shop", "name": "web" }, "tables": tables(&keys), "settings": settings, "claimed": [],
        "defaults": {}, "default_annotations": {},
    });
    translate(crate::ingress::summary::read, &merged(input, fields), &json!({}))
}

/// Translates an Ingress with one path and no host. The value is its plan.
fn plan(options: Value, path: &str, world: Value) -> Translated {
    let path = json!({ "path": path, "pathType": "Prefix", "backend": { "service": { "name": "web", "port": { "number": 80 } } } });
    let ingress = json!({ "metadata": { "namespace": "shop", "name": "web" }, "spec": { "rules": [{ "http": { "paths": [path] } }] } });
    let settings = json!({
        "setting external_names cluster_domain": "cluster.local", "setting public_https_port": 443, "haproxy ": [3, 4],
        "setting-keys annotation_vocabularies": ["a", "b"], "setting normalize_paths": true, "setting _ingress_outlines": true,
        "first ingress-claimed-hosts shop web": [],
        "first ingress-options shop web": { "options": options },
    });

    let mut translated = translate(
        crate::ingress::declarations::declare,
        &ingress,
        &merged(settings, world),
    );
    translated.value = translated.calls("perform")[0].0["include"]["variables"]["outline"]["plan"].clone();
    assert!(translated.value.is_object(), "{:?}", translated.calls("fail"));
    translated
}

fn target(options: Value, path: &str) -> Value {
    plan(options, path, json!({})).value["annotated"]["targets"][0].take()
}

fn is_closed(plan: &Translated) -> bool {
    plan.value["paths"][0]["target"]["index"].is_null()
}

fn declare_route(target: &Value) -> Translated {
    let route = json!({ "name": "shop/web", "hosts": ["a.test"], "targets": [target] });
    let input = json!({ "route": route, "checks": [], "on_error": "close" });
    translate(
        crate::entries::declare,
        &input,
        &json!({ "setting normalize_paths": true }),
    )
}

#[test]
fn a_route_becomes_map_entries() {
    let declared = declare_route(&json!({ "backend": "web" }));
    assert_eq!(declared.entries(), ["path-prefix.map a.test/ web|shop/web"]);
    assert_eq!(declared.calls("map_entry")[0].1["backends"], json!(["web"]));
}

#[test]
fn a_route_whose_policy_cannot_be_enforced_is_closed() {
    let declared = declare_route(&json!({ "backend": "web", "policy": { "addresses": [["deny", "::1"]] } }));
    assert_eq!(
        declared.calls("map_entry").last().unwrap().1["backends"],
        json!(["haptic-closed"])
    );
    assert_eq!(declared.reasons(), ["RouteClosed"]);
}

#[test]
fn each_form_parses_its_values_and_rejects_others() {
    for (form, text, value, invalid) in [
        ("boolean", " False ", json!(false), &["maybe"][..]),
        ("integer", "007", json!(7), &["-1", "+1", "2147483648"]),
        ("size", "8M", json!(8 << 20), &["8x", "999999999999999g"]),
        ("duration", "2m", json!(120_000), &["2", "1M"]),
        (
            "networks",
            "10.0.0.0/8 ::A",
            json!(["10.0.0.0/8", "::a"]),
            &["010.0.0.1", "::1/129", "1.2.3.4/08", ","],
        ),
        ("hosts", "A.b,a.b,*.c", json!(["a.b", "*.c"]), &["a..b", "-a", "a.*"]),
        (
            "template",
            "$1$$${Host}$http_a",
            json!("$1$$${Host}$http_a"),
            &["$hosts", "${host", "$", "a\nb"],
        ),
        (
            "headers",
            "A: b:c\n\nD:",
            json!([["A", "b:c"], ["D", ""]]),
            &["A", "Connection: close"],
        ),
        (
            "rates",
            "10/1s, 9/2m burst 3",
            json!([[10, 1000, 9], [9, 120_000, 2]]),
            &["0/1s", "1/500ms", "1/s x"],
        ),
        ("secret", "users", json!("shop/users"), &["a/b/c", "../a"]),
        (
            "haproxy-headers",
            "A \"$ %[req.hdr(X-B)]\"",
            json!([["A", "$$ ${http_x_b}"]]),
            &["A %[env(B)]"],
        ),
        (
            "haproxytech-rewrite",
            r"/a/(.*) /\1",
            json!([["/a/(.*)", "/$1"]]),
            &["a b c"],
        ),
        (
            "nginx-next-upstream",
            "timeout http_502",
            json!(["502", "conn-failure", "response-timeout"]),
            &["http_418"],
        ),
    ] {
        let parse = |text| {
            read(
                json!({ "x": { "form": form } }),
                json!({ "annotations": { "a/x": text } }),
            )
        };
        assert_eq!(parse(text).value["options"]["x"], value, "{form}");
        for text in invalid {
            assert_eq!(parse(text).reasons(), ["InvalidValue"], "{form} {text}");
        }
    }
}

#[test]
fn the_lowest_rank_wins_but_deny_lists_add_up() {
    let keys = json!({ "retries": { "form": "integer" }, "deny-list": { "form": "networks" } });
    let annotations = json!({
        "a/retries": "1", "b/retries": "2", "a/deny-list": "::1", "b/deny-list": "::2", "ingress.kubernetes.io/deny-list": "::3",
    });
    let reading = read(
        keys.clone(),
        json!({ "annotations": annotations, "defaults": { "retries": 9, "cors": true } }),
    );
    assert_eq!(
        reading.value["options"],
        json!({ "retries": 1, "cors": true, "deny-list": ["::2", "::1"] })
    );
    assert_eq!(reading.reasons(), ["IgnoredAnnotation"]);

    let tables: Vec<crate::Table> = serde_json::from_value(tables(&keys)).unwrap();
    let resolved = crate::resolve_keys(annotations.as_object().unwrap().keys(), &tables);
    let winners = [
        "a/retries",
        "b/retries",
        "b/deny-list",
        "ingress.kubernetes.io/deny-list",
    ]
    .map(|key| &resolved[key].winner);
    assert_eq!(json!(winners), json!([null, "a/retries", null, "a/deny-list"]));
}

#[test]
fn a_restriction_that_cannot_be_enforced_closes_the_routes() {
    for (option, class, text, is_closed) in [
        ("allow-list", "supported", "::1", false),
        ("allow-list", "supported", "", true),
        ("allow-list", "supported", "nobody", true),
        ("allow-list", "unsupported", "::1", true),
        ("alow-list", "supported", "::1", true),
    ] {
        let keys = json!({ "x": { "option": option, "class": class, "form": "networks", "access": true } });
        assert_eq!(
            read(keys, json!({ "annotations": { "a/x": text } })).value["closed"],
            is_closed,
            "{option} {text}"
        );
    }
}

#[test]
fn only_a_challenge_path_skips_the_login_and_it_keeps_the_address_list() {
    let options = json!({ "auth-url": "http://auth/", "deny-list": ["::1"] });
    assert_eq!(
        target(options.clone(), "/.well-known/acme-challenge/a")["policy"],
        json!({ "addresses": [["deny", "::1"]] })
    );
    assert!(target(options, "/.well-known/acme-challenge/../../admin")["policy"]["auth"].is_object());
}

#[test]
fn the_redirect_to_a_trailing_slash_keeps_the_guard_and_takes_no_path_below() {
    let planned = plan(
        json!({ "like-nginx": true, "deny-list": ["::1"] }),
        "/admin/",
        json!({}),
    )
    .value;
    assert_eq!(
        planned["paths"][0]["route"]["match"],
        json!({ "type": "begin", "path": "/admin/" })
    );
    let redirect = &planned["annotated"]["routes"][0];
    assert_eq!([&redirect["yields"], &redirect["targets"][0]["guard"]], [true, true]);
    assert_eq!(
        [&redirect["match"]["path"], &redirect["claimed"][0]],
        ["/admin", "path-prefix.map/admin/"]
    );
}

#[test]
fn a_backend_with_rules_for_paths_never_gets_the_original_path() {
    assert_eq!(
        target(json!({ "like-nginx": true }), "/")["filters"]["nginx"],
        json!([])
    );
    let options = json!({ "like-nginx": true, "backend-snippet": "http-request deny if { path_beg /a }" });
    assert_eq!(target(options, "/")["filters"]["nginx"], json!(["path"]));
}

#[test]
fn fixed_headers_need_no_policy() {
    let filters = json!({ "request_remove": ["x-a", "x_a"], "request_add": [["x-a", "b"]] });
    assert_eq!(
        target(json!({ "request-headers": [["X-A", "b"]] }), "/"),
        json!({ "backend": "", "filters": filters })
    );
    assert_eq!(
        target(json!({ "request-headers": [["X-A", "$uri"]] }), "/")["policy"]["request"],
        json!([["X-A", "$uri"]])
    );
}

#[test]
fn every_name_inside_the_cluster_is_traced_to_its_namespace() {
    let world = json!({ "object services b a spec": { "ports": [{ "port": 80 }] } });
    let with_url = |host: &str| plan(json!({ "auth-url": format!("http://{host}/") }), "/", world.clone());
    for host in [
        "a.b",
        "A.b.svc:81",
        "a.b.svc.cluster.local.",
        "pod-0.a.b.svc",
        "a.b.pod.cluster.local",
    ] {
        assert!(
            is_closed(&with_url(host)) && with_url(host).reasons().contains(&"ReferenceNotPermitted"),
            "{host}"
        );
    }
    for host in ["$host", "$arg_to", "user:secret@a", "a:0"] {
        assert!(
            is_closed(&with_url(host)) && !json!(with_url(host).calls("warn")).to_string().contains("secret"),
            "{host}"
        );
    }
    assert!(!is_closed(&with_url("auth.example.com")));
}

#[test]
fn every_user_can_log_in_unless_its_line_is_not_text() {
    let lines: Vec<_> = (0..9).map(|user| format!("{user}:$2y$12${}", "a".repeat(53))).collect();
    let world = json!({
        "object services shop web spec": { "ports": [{ "port": 80 }] },
        "object secrets shop users metadata name": "users",
        "object secrets shop users stringData auth": lines.join("\r\n") + "\n# B\u{fffd}ro\nold::p\u{fffd}ss\nplain::a:b",
    });
    let planned = plan(json!({ "basic-auth-secret": "shop/users" }), "/", world);
    let (_, last) = planned
        .calls("map_entry")
        .into_iter()
        .filter(|(map, _)| *map == "credentials.map")
        .nth(9)
        .unwrap();
    assert_eq!(
        [&last["key"], &last["value"]],
        ["shop/users:htpasswd|plain", "%7BPLAIN%7Da%3Ab"]
    );
    assert_eq!(planned.reasons(), ["UnresolvedReference"]);
}

#[test]
fn a_missing_secret_closes_the_path() {
    for option in ["basic-auth-secret", "client-ca-secret"] {
        assert!(
            is_closed(&plan(json!({ option: "shop/gone" }), "/", json!({}))),
            "{option}"
        );
    }
}

#[test]
fn every_option_of_a_check_is_a_restriction() {
    for option in OptionName::ALL
        .iter()
        .filter(|option| CheckFamily::for_option(option.as_str()).is_some())
    {
        assert_eq!(option.access(), AccessProperty::Restriction, "{option:?}");
    }
}

/// Resolves a backend for a Service whose endpoints have these conditions.
fn backend(fields: Value, conditions: &[Value]) -> Translated {
    let endpoints = (1..)
        .zip(conditions)
        .map(|(host, condition)| json!({ "addresses": [format!("192.0.2.{host}")], "conditions": condition }));
    let input = json!({
        "backend": merged(json!({ "name": "b", "namespace": "shop", "service": "web", "port": 80 }), fields),
        "service": { "ports": [{ "port": 80, "targetPort": 8080 }] },
        "slices": [{ "addressType": "IPv4", "ports": [{ "port": 8080 }], "endpoints": endpoints.collect::<Vec<_>>() }],
        "topology_mode": null, "own_rules": "", "haproxy": [3, 4], "use_app_protocol": true,
    });
    translate(
        |translation, mut input| crate::backends::resolve(translation, &mut input),
        &input,
        &json!({}),
    )
}

#[test]
fn a_terminating_endpoint_is_disabled_only_beside_a_ready_one() {
    let terminating = json!({ "ready": false, "terminating": true });
    for is_ready in [true, false] {
        let servers = backend(json!({}), &[terminating.clone(), json!({ "ready": is_ready })]).value["servers"].take();
        assert_eq!(servers[0], json!(["192.0.2.1-8080", "192.0.2.1", 8080, is_ready, null]));
        assert_eq!(servers[1].is_array(), is_ready);
    }
}

#[test]
fn a_backend_without_its_port_or_its_client_certificate_has_no_servers() {
    for fields in [
        json!({ "port": 8080 }),
        json!({ "policy": { "protocol": "https", "client": "missing" } }),
    ] {
        let resolved = backend(fields, &[json!({})]);
        assert_eq!(
            (resolved.reasons(), &resolved.value["servers"]),
            (vec!["UnresolvedReference"], &json!([]))
        );
    }
    assert!(backend(json!({ "port": 8080, "by_target_port": true }), &[json!({})]).value["servers"][0].is_array());
}

#[test]
fn a_host_that_only_the_default_certificate_names_gets_no_entry() {
    let world = json!({
        "setting default_certificate": { "namespace": "edge", "name": "wide" },
        "object secrets edge wide metadata name": "wide",
        "certificate the default certificate edge wide": { "path": "wide.pem", "names": ["*.wide.test"] },
    });
    let entries = |names: &[&str], subjects: &[&str]| {
        let metadata = json!({ "namespace": "shop", "name": "web" });
        let input = json!({ "metadata": metadata, "names": names, "subjects": subjects, "extra_hosts": {} });
        translate(crate::ingress::certificates::entries, &input, &world).value
    };
    let names = ["own.wide.test", "other.wide.test", "other.test"];
    assert_eq!(
        entries(&names, &["own.wide.test"])[0]["sni"],
        json!(["own.wide.test", "other.test"])
    );
    assert_eq!(entries(&["other.wide.test"], &["own.test"]), json!([]));
    assert_eq!(
        entries(&names, &[])[0]["sni"],
        json!(names),
        "only an Ingress of ingress-nginx has subjects"
    );
}

fn ingress_with(spec: Value) -> Translated {
    let ingress = json!({ "metadata": { "namespace": "shop", "name": "web" }, "spec": spec });
    translate(
        crate::ingress::declarations::declare,
        &ingress,
        &json!({ "first ingress-claimed-hosts shop web": [] }),
    )
}

#[test]
fn tls_entries_without_hosts_pay_for_the_hosts_of_all_rules() {
    let rules: Value = (0..2000)
        .map(|index| json!({ "host": format!("h{index}.test") }))
        .collect();
    let with_entries =
        |count| ingress_with(json!({ "rules": rules, "tls": vec![json!({ "secretName": "a" }); count] }));

    assert!(with_entries(2).has_succeeded);
    assert!(!with_entries(2000).has_succeeded);
}

#[test]
fn a_size_at_the_end_of_the_number_range_is_invalid() {
    assert_eq!(
        values::size("34028236692093846346337460743176821145.55e1", values::Multiples::Binary),
        None
    );
}
