//! Rules for haproxy.cfg.

use super::*;

const CONFIG: &str = "global
  ssl-default-server-options ssl-min-ver TLSv1.2
defaults
  mode http
  option redispatch
  timeout server 1m
frontend web
  bind :80
listen app
  bind :443 ssl crt a.pem
  http-request  'deny' # all
  .if defined(TEST)
  default-server verify none
  .endif
  server one 192.0.2.1:443 ssl
  server two 192.0.2.2:443 ssl
";

fn config(elements: &str, expression: &str) -> Value {
    json!({ "configRules": [{ "name": "test", "for": elements, "expression": expression, "message": "is wrong" }] })
}

fn lines(elements: &str, expression: &str) -> Vec<u32> {
    let validator = load(config(elements, expression)).unwrap();
    let report = validator.validate(&testing::rendered_output(CONFIG)).unwrap();
    report.errors().iter().map(|error| error.line).collect()
}

#[test]
fn a_rule_applies_once_to_each_of_its_elements_without_a_route_list() {
    assert_eq!(lines("sections", "false"), [1, 3, 7, 9]);
    assert_eq!(lines("frontends", "false"), [7, 9]);
    assert_eq!(lines("backends", "false"), [9]);
    assert_eq!(lines("binds", "false"), [8, 10]);
    assert_eq!(lines("servers", "false"), [15, 16]);
}

#[test]
fn an_element_must_comply_in_every_branch() {
    assert_eq!(lines("servers", "server.verify == 'required'"), [15, 16]);
    assert_eq!(
        lines("servers", "server.verify == 'none' || server.name == 'one'"),
        [16]
    );
}

#[test]
fn a_finding_starts_with_the_element() {
    let found = messages(config("binds", "bind.ssl"), &testing::rendered_output(CONFIG));
    assert_eq!(found, ["bind :80 of frontend web is wrong (rule test)"]);
}

#[test]
fn a_rule_can_read_every_field() {
    for (elements, expression) in [
        (
            "backends",
            "backend.kind == 'listen' && backend.name == 'app' && backend.mode == 'http'",
        ),
        (
            "backends",
            "backend.timeouts.server == 60000 && !has(backend.timeouts.connect)",
        ),
        (
            "backends",
            "backend.options == ['redispatch'] && 'http-request deny' in backend.directives",
        ),
        (
            "backends",
            "backend.servers.all(server, server.ssl) && backend.binds[0].options.crt == 'a.pem'",
        ),
        (
            "servers",
            "server.address.endsWith(':443') && server.minTlsVersion == 'TLSv1.2'",
        ),
        (
            "servers",
            "server.section.kind == 'listen' && server.options['ssl-min-ver'] == 'TLSv1.2'",
        ),
        (
            "binds",
            "has(bind.ssl) == (bind.address == ':443') && bind.ssl == (bind.minTlsVersion == 'TLSv1.2')",
        ),
        ("sections", "has(section.mode) == (section.kind != 'global')"),
    ] {
        assert_eq!(lines(elements, expression), [0; 0], "{expression}");
    }
}

#[test]
fn a_typo_is_rejected() {
    for (elements, expression) in [
        ("server", "true"),
        ("servers", "bind.ssl"),
        ("servers", "route.public"),
        ("servers", "server.verify != 'non'"),
        ("servers", "!('sendproxy' in server.options)"),
        ("binds", "bind.minTlsVersion != 'TLS1.0'"),
        ("backends", "!has(backend.timeouts.sever)"),
        ("backends", "backend.timeouts.server != '1m'"),
    ] {
        assert!(load(config(elements, expression)).is_err(), "{expression}");
    }
}
