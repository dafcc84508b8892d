#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;

use crate::translation::testing::{Translated, record, translate};
use route_options::{AccessProperty, OptionName};
use serde_json::{Value, json};

use crate::{
    checks::CheckFamily,
    ingress::{
        canary,
        certificates::{self, CertificateHosts},
        declarations, neighbours, summary,
    },
    translation::Metadata,
};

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
    json!({ "a": { "rank": 0, "prefixes": ["a/"], "keys": keys }, "b": foreign })
}

fn read(keys: Value, fields: Value) -> Translated {
    let settings = json!({
        "unenforced_access_control": "close", "max_header_bytes": 8192, "https_redirect": false, "hsts": "", "tls_passthrough": false,
        "server_timeout": null,
    });
    let input = json!({
        "metadata": { "namespace": "shop", "name": "web" }, "settings": settings, "claimed": [], "defaults": {},
    });
    let world = json!({ "setting annotation_vocabularies": tables(&keys) });
    translate(summary::read, &merged(input, fields), &world)
}

/// Translates an Ingress with one path and no host. The value is its plan.
fn plan(options: Value, path: &str, world: Value) -> Translated {
    let path = json!({ "path": path, "pathType": "Prefix", "backend": { "service": { "name": "web", "port": { "number": 80 } } } });
    let ingress = json!({ "metadata": { "namespace": "shop", "name": "web" }, "spec": { "rules": [{ "http": { "paths": [path] } }] } });
    let settings = json!({
        "setting external_names cluster_domain": "cluster.local", "setting public_https_port": 443, "haproxy": [3, 4],
        "setting annotation_vocabularies": tables(&json!({})), "setting normalize_paths": true, "setting _ingress_outlines": true,
        "first ingress-claimed-hosts shop web": [],
        "first ingress-options shop web": { "options": options },
    });

    let mut translated = translate(declarations::declare, &ingress, &merged(settings, world));
    translated.value = translated.reports()[0]["plan"].clone();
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
    let declared = declare_route(&json!({ "backend": "web", "policy": { "addresses": "::1" } }));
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

    let tables: BTreeMap<String, crate::Table> = serde_json::from_value(tables(&keys)).unwrap();
    let tables: Vec<_> = tables.into_values().collect();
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
        let expected = json!({
            "name": "192.0.2.1-8080", "address": "192.0.2.1", "port": 8080, "is_disabled": is_ready, "spare": null,
        });
        assert_eq!(servers[0], expected);
        assert_eq!(servers[1].is_object(), is_ready);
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
    assert!(backend(json!({ "port": 8080, "by_target_port": true }), &[json!({})]).value["servers"][0].is_object());
}

#[test]
fn a_host_that_only_the_default_certificate_names_gets_no_entry() {
    let world = json!({
        "setting default_certificate": { "namespace": "edge", "name": "wide" },
        "object secrets edge wide metadata name": "wide",
        "certificate-names ssl/edge_wide.pem": ["*.wide.test"],
    });
    let entries = |names: &[&str], subjects: &[&str]| {
        let metadata = Metadata::default();
        let extra_hosts = BTreeMap::new();
        let hosts = CertificateHosts::without_rules(&metadata, &extra_hosts);
        let [names, subjects] = [names, subjects].map(|list| list.iter().map(ToString::to_string).collect::<Vec<_>>());
        record(&world, |translation| {
            certificates::entries(translation, &hosts, names, &subjects)
        })
        .value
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
        declarations::declare,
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

fn rule(host: &str, path: &str) -> Value {
    let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    json!({ "host": host, "http": { "paths": [{ "path": path, "pathType": "Prefix", "backend": backend }] } })
}

/// Declares the Ingress `shop/NAME` with this summary.
fn declare_ingress(name: &str, spec: &Value, summary: &Value, world: Value) -> Translated {
    let ingress = json!({ "metadata": { "namespace": "shop", "name": name }, "spec": spec });
    let own = json!({
        "setting untrusted_tenants": false,
        "setting annotation_vocabularies": tables(&json!({})),
        "is-watched secrets": true,
        format!("first ingress-options shop {name}"): summary,
    });
    translate(declarations::declare, &ingress, &merged(own, world))
}

#[test]
fn the_work_for_certificates_follows_their_number() {
    let spent = |count: usize| {
        let hosts: Vec<_> = (0..count).map(|index| format!("h{index}.test")).collect();
        let rules: Value = hosts.iter().map(|host| rule(host, "/")).collect();
        let tls: Value = hosts
            .iter()
            .map(|host| json!({ "hosts": [host], "secretName": "a" }))
            .collect();
        let world = json!({ "object secrets shop a": { "stringData": { "tls.crt": "PEM" } } });

        let spec = json!({ "rules": rules, "tls": tls });
        let declared = declare_ingress("web", &spec, &json!({ "options": { "like-nginx": true } }), world);
        assert_eq!(declared.calls("crt_list_entry").len(), count);
        declared.spent
    };

    assert!(spent(400) <= 11 * spent(40));
}

#[test]
fn an_unreadable_secret_costs_only_its_certificate() {
    let tls = ["broken", "gone", "valid"].map(|name| json!({ "hosts": [format!("{name}.test")], "secretName": name }));
    let world = json!({
        "object secrets shop broken": { "data": { "tls.crt": 1 } },
        "object secrets shop valid": { "stringData": { "tls.crt": "PEM" } },
    });

    let declared = declare_ingress("web", &json!({ "tls": tls }), &json!({}), world);

    assert_eq!(declared.reasons(), ["UnresolvedReference", "InvalidValue"]);
    assert_eq!(declared.calls("crt_list_entry")[0].1["sni"], json!(["valid.test"]));
}

#[test]
fn a_canary_finds_its_main_ingress_by_key() {
    let spec = json!({ "rules": [rule("a.test", "/")] });
    let summary = json!({ "options": { "canary": true } });
    let mut world = json!({ "first _ingress-canary-paths shop a.test /": {
        "name": "canary", "service": { "name": "web" }, "options": {}, "protection": {},
    } });
    let alone = declare_ingress("canary", &spec, &summary, world.clone());
    assert_eq!(alone.reasons(), ["UnresolvedReference"]);

    world["keys _ingress-index-requests shop"] = json!([["shop", "main-paths"]]);
    let main = json!({ "metadata": { "namespace": "shop", "name": "web" }, "spec": spec });
    translate(neighbours::publish, &main, &world).publish(&mut world);
    let declared = declare_ingress("canary", &spec, &summary, world);

    assert!(declared.has_succeeded && declared.reasons().is_empty());
    assert!(!declared.lookups.iter().any(|lookup| lookup.starts_with("objects ")));
}

#[test]
fn the_canaries_of_a_host_are_one_fact() {
    let marked = translate(canary::mark_host, &json!(["shop", "a.test"]), &json!({}));

    assert_eq!(marked.emitted("ingress-hosts"), ["canary"]);
}

#[test]
fn an_ingress_that_a_foreign_key_closes_does_not_conflict_with_itself() {
    let annotations = json!({ "nginx.org/basic-auth-secret": "users" });
    let metadata = json!({ "namespace": "shop", "name": "web", "annotations": annotations });
    let ingress = json!({ "metadata": metadata, "spec": { "rules": [rule("a.test", "/")] } });
    let world = json!({ "setting untrusted_tenants": false, "first ingress-options shop web": {} });

    let mut entries = translate(declarations::declare, &ingress, &world).entries();
    entries.retain(|entry| entry.starts_with("path-prefix.map "));
    entries.dedup();

    assert_eq!(entries, ["path-prefix.map a.test/ haptic-closed|shop/web"]);
}

#[test]
fn a_size_at_the_end_of_the_number_range_is_invalid() {
    assert_eq!(
        values::size("34028236692093846346337460743176821145.55e1", values::Multiples::Binary),
        None
    );
}
