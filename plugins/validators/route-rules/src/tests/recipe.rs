//! The rules of the recipe.

use haptic_plugin_sdk::File;

use super::*;

const RECIPE: &str = include_str!("../../../../../docs/recipes/route-rules.md");
const BUNDLED: &str = include_str!("../../../../../tests/cases/golden/base.snap");

/// Returns the rules of one list that report something.
fn violated(list: &str, request: &RenderedOutput) -> Vec<String> {
    let values: Value = serde_norway::from_str(RECIPE.split("```").nth(1).unwrap().trim_start_matches("yaml")).unwrap();
    let values = &values["routeRules"];
    let found = messages(json!({ "variables": values["variables"], list: values[list] }), request);

    let names = found.iter().map(|message| message.rsplit_once("(rule ").unwrap().1);
    names.map(|name| name.trim_end_matches(')').to_owned()).collect()
}

fn compliant() -> Value {
    json!({
        "owner": {
            "kind": "Ingress", "namespace": "bank-a", "labels": { "team": "a" }, "annotations": {},
            "namespaceLabels": {}, "namespaceAnnotations": { "example.com/domains": "shop.example" },
        },
        "host": "shop.example", "protocol": "http", "match": { "type": "prefix", "path": "/" }, "action": "forward",
        "backends": [{ "service": "web", "port": "http", "portNumber": 80, "verified": true }],
        "tls": { "certificate": "default", "valid": true, "required": true, "hosts": ["www.shop.example"] },
        "access": { "login": true },
        "options": { "jwtIssuer": "https://id.example" },
    })
}

fn violated_by_route(route: &Value) -> Vec<String> {
    violated("rules", &testing::routes(route.to_string()))
}

#[test]
fn each_change_of_a_compliant_route_violates_its_rules() {
    assert_eq!(violated_by_route(&compliant()), [""; 0]);
    for (field, part, value, expected) in [
        (
            "tls",
            "hosts",
            json!(["shop.example", "bank.example"]),
            "namespace-domain",
        ),
        ("tls", "valid", json!(false), "certificate"),
        ("tls", "required", json!(false), "https-only"),
        ("access", "login", json!(false), "login"),
        ("options", "backendSnippet", json!("hidden"), "no-snippets"),
        ("options", "oidcIssuer", json!("https://other.example"), "our-provider"),
        ("options", "jwtJwksSecret", json!("keys"), "provider-keys"),
    ] {
        let mut route = compliant();
        route[field][part] = value;
        route["tls"]["pending"] = true.into();
        assert_eq!(violated_by_route(&route), [expected]);
    }

    let mut route = compliant();
    route["backends"][0]["portNumber"] = 22.into();
    assert_eq!(violated_by_route(&route), ["backend-ports"]);
    route["backends"][0]["verified"] = false.into();
    assert_eq!(violated_by_route(&route), ["backend-ports", "verified-backends"]);
}

#[test]
fn only_a_challenge_may_be_open_also_while_its_service_is_missing() {
    let mut route = compliant();
    for field in ["tls", "access", "options"] {
        route[field] = json!({});
    }
    route["action"] = "error".into();
    assert_eq!(violated_by_route(&route), ["certificate", "https-only", "login"]);

    let challenge = "/.well-known/acme-challenge/a";
    route["match"] = json!({ "type": "exact", "path": challenge });
    assert_eq!(violated_by_route(&route), [""; 0]);

    for (field, value) in [
        ("match", json!({ "type": "prefix", "path": challenge })),
        (
            "match",
            json!({ "type": "exact", "path": format!("{challenge}/../../../admin") }),
        ),
        ("match", json!({ "type": "exact", "path": format!("{challenge}%2F") })),
        ("rewrites", json!(["path"])),
    ] {
        let mut disguised = route.clone();
        disguised[field] = value;
        assert_eq!(violated_by_route(&disguised), ["certificate", "https-only", "login"]);
    }
}

#[test]
fn the_bundled_libraries_satisfy_the_config_rules() {
    assert!(BUNDLED.contains("\nbackend haptic-remote-unverified"));
    let mut request = testing::rendered_output(BUNDLED);
    request
        .files
        .push(File::in_memory("ssl/https.crtlist", "ssl/shop.pem shop.example\n"));
    assert_eq!(violated("configRules", &request), [""; 0]);
}

#[test]
fn the_config_rules_follow_inheritance_in_an_imported_file() {
    let text = "
global
  ssl-default-bind-options ssl-min-ver TLSv1.2
defaults
  timeout connect 5s
  timeout server 30s
  default-server ssl ca-file @system-ca
frontend web
  bind :443 ssl crt site.pem
backend app
  server one 192.0.2.1:443 check
";
    assert_eq!(violated("configRules", &testing::rendered_output(text)), [""; 0]);
    for (old, new, expected) in [
        ("server 30s", "server 0", "timeouts"),
        ("backend app", "defaults\nbackend app", "timeouts"),
        ("ca-file @system-ca", "verify none", "verified-servers"),
        ("global", "global\n  ssl-server-verify none", "verified-servers"),
        ("TLSv1.2", "TLSv1.1", "tls-version"),
        ("site.pem", "site.pem force-tlsv10", "tls-version"),
    ] {
        let request = testing::rendered_output(text.replace(old, new));
        assert_eq!(violated("configRules", &request), [expected], "{new}");
    }
}
