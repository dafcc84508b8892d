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

fn errors_in(text: &str, elements: &str, expression: &str) -> Vec<String> {
    messages(config(elements, expression), &testing::rendered_output(text))
}

#[test]
fn a_rule_for_directives_reports_each_line() {
    assert_eq!(lines("directives", "directive.keyword != 'server'"), [15, 16]);
    assert_eq!(lines("directives", "directive.words != ['http-request', 'deny']"), [11]);
    assert_eq!(
        lines(
            "directives",
            "directive.section.kind != 'defaults' || directive.text == 'mode http'"
        ),
        [5, 6]
    );
}

#[test]
fn a_rule_reads_global_and_the_defaults_of_its_section() {
    for (elements, expression) in [
        (
            "binds",
            "global.directives == ['ssl-default-server-options ssl-min-ver TLSv1.2']",
        ),
        ("frontends", "'option redispatch' in frontend.defaults.directives"),
        ("sections", "has(section.defaults) == (section.name != '')"),
        (
            "frontends",
            "('option redispatch' in frontend.directives) == (frontend.kind == 'listen')",
        ),
    ] {
        assert_eq!(lines(elements, expression), [0; 0], "{expression}");
    }
}

#[test]
fn a_line_in_a_conditional_block_may_be_absent_and_may_be_present() {
    let has_line = "'default-server verify none' in backend.directives";
    assert_eq!(lines("backends", has_line), [9]);
    assert_eq!(lines("backends", &format!("!({has_line})")), [9]);
}

#[test]
fn an_optional_value_can_be_mapped() {
    assert_eq!(
        lines(
            "binds",
            "bind.options[?'crt'].optMap(file, file.endsWith('.key')).orValue(true)"
        ),
        [10]
    );
    assert_eq!(
        lines(
            "binds",
            "!bind.options[?'crt'].optFlatMap(file, {'a.pem': 1}[?file]).hasValue()"
        ),
        [10]
    );
    assert!(
        load(config(
            "binds",
            "bind.options[?'crt'].optMap(file, file > 1).orValue(true)"
        ))
        .is_err()
    );
}

#[test]
fn an_unknown_value_violates_only_the_rules_that_depend_on_it() {
    let text = r#"
global
  stats socket /run/admin level "${LEVEL}"
listen app
  bind "${ADDRESS}" ssl crt "${FILE}" verify "${MODE}"
  timeout server "${TIMEOUT}"
  log "${SYSLOG}" local0
  server one 192.0.2.1:443 "${MORE}"
"#;
    for (elements, expression, line) in [
        ("binds", "bind.options.verify != 'none'", Some(5)),
        ("binds", "bind.options.all(name, bind.options[name] != 'none')", Some(5)),
        ("binds", "!bind.address.startsWith('*')", Some(5)),
        ("binds", "bind.ssl && !('ciphers' in bind.options)", None),
        (
            "binds",
            "bind.section.name == 'app' || bind.options.verify != 'none'",
            None,
        ),
        (
            "binds",
            "!global.directives.exists(line, line.startsWith('stats socket') && line.endsWith('admin'))",
            Some(3),
        ),
        ("servers", "!server.ssl", Some(8)),
        ("servers", "!has(server.verify)", Some(8)),
        ("backends", "backend.servers.all(server, !server.ssl)", Some(8)),
        ("backends", "backend.timeouts[?'server'].orValue(0) < 5000", Some(6)),
        ("backends", "!('log stdout local0' in backend.directives)", Some(7)),
        ("backends", "!('stats enable' in backend.directives)", None),
        (
            "directives",
            "directive.keyword != 'stats' || !('admin' in directive.words)",
            Some(3),
        ),
    ] {
        let found = errors_in(text, elements, expression);
        let expected = line.map(|line| format!("because line {line} has a variable (rule test)"));
        assert_eq!(found.len(), expected.iter().len(), "{expression}: {found:?}");
        assert!(
            expected.is_none_or(|reason| found[0].ends_with(&reason)),
            "{expression}: {found:?}"
        );
    }
}
