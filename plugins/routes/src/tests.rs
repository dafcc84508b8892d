#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_plugin_sdk::testing;
use serde_json::{Value, json};

use crate::Routes;

fn call(filter: &str, mut input: Value, fields: Value) -> Value {
    input.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    testing::call_filter::<Routes>(json!({}), &format!("haptic_{filter}"), input, &[], &[]).unwrap()
}

/// Reads with a native table under `a/` and another controller's under `b/`, which have the same keys.
fn read(keys: Value, fields: Value) -> Value {
    let foreign =
        json!({ "rank": 1, "prefixes": ["b/"], "fallback_prefixes": ["ingress.kubernetes.io/"], "keys": keys });
    let input = json!({
        "tables": [{ "rank": 0, "prefixes": ["a/"], "keys": keys }, foreign], "origin": "ingress", "namespace": "shop",
        "settings": { "unenforced_access_control": "close", "max_header_bytes": 8192, "https_redirect": false, "hsts": "" },
    });
    call("read_annotations", input, fields)
}

fn target(options: Value, path: &str) -> Value {
    let input = json!({
        "references": { "auth": { "backend": "auth", "host": "auth", "path": "/" } }, "service": { "name": "web" },
        "is_protected": false, "host_has_tls": false, "host_has_client_ca": false,
        "settings": { "https_redirect": false, "public_https_port": 443, "hsts": "" },
    });
    call("ingress_target", input, json!({ "options": options, "text": path, "match": { "path": path } }))["target"]
        .take()
}

/// Translates a rule whose references all resolve to a backend of their name.
fn rule(rule: Value) -> Value {
    let references = call("gateway_references", rule.clone(), json!({}));
    let resolved: Vec<_> =
        references.as_array().unwrap().iter().map(|it| json!({ "backend": it[0]["name"] })).collect();
    let input =
        json!({ "field": "rule", "kind": "HTTPRoute", "name": "HTTPRoute/a/b", "policy": {}, "is_closed": false });
    call("gateway_rule", input, json!({ "rule": rule, "resolved": resolved }))
}

#[test]
fn cases() {
    testing::check_filter_cases::<Routes>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
}

#[test]
fn each_form_parses_its_values_and_rejects_others() {
    for (form, text, value, invalid) in [
        ("boolean", " False ", json!(false), &["yes"][..]),
        ("integer", "007", json!(7), &["-1", "+1", "2147483648"]),
        ("size", "8M", json!(8 << 20), &["8mb", "999999999999999g"]),
        ("duration", "2m", json!(120_000), &["2", "1m30s"]),
        ("networks", "10.0.0.0/8 ::A", json!(["10.0.0.0/8", "::a"]), &["010.0.0.1", "::1/129", "1.2.3.4/08", ","]),
        ("hosts", "A.b,a.b,*.c", json!(["a.b", "*.c"]), &["a..b", "-a", "a.*"]),
        ("template", "$1$$${Host}$http_a", json!("$1$$${Host}$http_a"), &["$hosts", "${host", "$", "a\nb"]),
        ("headers", "A: b:c\n\nD:", json!([["A", "b:c"], ["D", ""]]), &["A", "Connection: close"]),
        ("rates", "10/1s, 9/2m burst 3", json!([[10, 1000, 9], [9, 120_000, 2]]), &["0/1s", "1/s"]),
        ("secret", "users", json!("shop/users"), &["a/b/c", "../a"]),
        ("haproxy-headers", "A \"$ %[req.hdr(X-B)]\"", json!([["A", "$$ ${http_x_b}"]]), &["A %[env(B)]"]),
        ("haproxytech-rewrite", r"/a/(.*) /\1", json!([["/a/(.*)", "/$1"]]), &["a b c"]),
        ("nginx-next-upstream", "timeout http_502", json!(["502", "conn-failure", "response-timeout"]), &["http_418"]),
    ] {
        let parse = |text| read(json!({ "x": { "form": form } }), json!({ "annotations": { "a/x": text } }));
        assert_eq!(parse(text)["summary"]["own"]["x"], value, "{form}");
        for text in invalid {
            assert_eq!(parse(text)["findings"][0]["reason"], "InvalidValue", "{form} {text}");
        }
    }
}

#[test]
fn the_lowest_rank_wins_but_deny_lists_add_up() {
    let keys = json!({ "retries": { "form": "integer" }, "deny-list": { "form": "networks" } });
    let annotations = json!({
        "a/retries": "1", "b/retries": "2", "a/deny-list": "::1", "b/deny-list": "::2", "ingress.kubernetes.io/deny-list": "::3",
    });
    let reading = read(keys, json!({ "annotations": annotations, "defaults": { "retries": 9, "cors": true } }));
    assert_eq!(reading["summary"]["options"], json!({ "retries": 1, "cors": true, "deny-list": ["::2", "::1"] }));
    assert_eq!(reading["findings"][0]["reason"], "IgnoredAnnotation");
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
            read(keys, json!({ "annotations": { "a/x": text } }))["summary"]["closed"],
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
fn fixed_headers_need_no_policy() {
    let filters = json!({ "request_remove": ["x-a", "x_a"], "request_add": [["x-a", "b"]] });
    assert_eq!(target(json!({ "request-headers": [["X-A", "b"]] }), "/"), json!({ "backend": "", "filters": filters }));
    assert_eq!(
        target(json!({ "request-headers": [["X-A", "$uri"]] }), "/")["policy"]["request"],
        json!([["X-A", "$uri"]])
    );
}

#[test]
fn every_name_inside_the_cluster_is_traced_to_its_namespace() {
    let input = json!({ "option": "auth-url", "namespace": "shop", "hosts": [""], "cluster_domain": "cluster.local" });
    let url = |host: &str| call("read_url", input.clone(), json!({ "url": format!("http://{host}/") }));
    for host in ["a.b", "A.b.svc:81", "a.b.svc.cluster.local.", "pod-0.a.b.svc", "a.b.pod.cluster.local"] {
        assert_eq!(url(host)["service"], "b/a", "{host}");
    }
    for host in ["$host", "$arg_to", "user:secret@a", "a:0"] {
        assert!(url(host)["remote"].is_null() && !url(host).to_string().contains("secret"), "{host}");
    }
}

#[test]
fn users_over_the_cost_limit_are_skipped() {
    let lines: Vec<_> = (0..9).map(|user| format!("{user}:$2y$12${}", "a".repeat(53))).collect();
    let data = json!({ "auth": lines.join("\r\n") + "\n# note\nplain::a:b" });
    let passwords =
        call("read_passwords", json!({ "secret": "shop/users", "format": "htpasswd" }), json!({ "data": data }));
    assert_eq!(passwords["entries"][8], json!(["shop/users:htpasswd|plain", "%7BPLAIN%7Da%3Ab"]));
    assert_eq!(passwords["findings"][0]["reason"], "UnresolvedReference");
}

#[test]
fn mirrors_and_backends_get_their_own_references() {
    let mirror =
        |name| json!([{ "type": "RequestMirror", "requestMirror": { "backendRef": { "name": name }, "percent": 1 } }]);
    let backends = json!([{ "name": "off", "weight": 0 }, { "name": "web", "filters": mirror("n") }]);
    let translated =
        rule(json!({ "filters": mirror("m"), "backendRefs": backends, "timeouts": { "request": "1m5ms" } }));
    let filters = json!({ "timeout": 60_005, "mirror": ["10000:m", "10000:n"] });
    assert_eq!(translated["targets"], json!([{ "backend": "web", "weight": 1, "filters": filters }]));
}

#[test]
fn a_rule_with_an_unusable_filter_keeps_its_requests() {
    for filter in [
        json!({ "type": "ExtensionRef" }),
        json!({ "type": "URLRewrite" }),
        json!({ "type": "CORS", "cors": { "allowOrigins": 1 } }),
        json!({ "type": "RequestRedirect", "requestRedirect": { "port": 65_536 } }),
        json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": { "remove": ["Host"] } }),
    ] {
        let translated = rule(json!({ "filters": [filter], "backendRefs": [{ "name": "web" }] }));
        assert_eq!(translated["targets"], json!([{ "backend": "haptic-invalid" }]), "{filter}");
        assert_eq!(translated["matches"], json!([{ "type": "prefix", "path": "/" }]));
    }
}

#[test]
fn a_gateway_keeps_its_pod_port_and_never_shares_it() {
    let requests = json!([["a/new", 80, null], ["a/old", 80, 9000], ["a/copy", 80, 9000]]);
    let ports = call(
        "gateway_ports",
        json!({ "first": 9000, "count": 2, "used": [9000, "http"] }),
        json!({ "requests": requests }),
    );
    assert_eq!(ports, json!([["a/new", 80, 9001], ["a/old", 80, 9000], ["a/copy", 80, null]]));
}
