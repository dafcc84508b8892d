#![allow(clippy::unwrap_used, reason = "tests")]

use super::*;
use crate::testing;

/// Returns each server's name and a value of it.
fn servers(text: &str, read: impl Fn(&Server<'_>) -> String) -> Vec<String> {
    let request = testing::rendered_output(text);
    let config = HaproxyConfig::of(&request);
    let servers = config.sections().flat_map(|section| section.servers().unwrap());
    servers
        .map(|server| format!("{} {}", server.name, read(&server)))
        .collect()
}

fn verification(server: &Server<'_>) -> String {
    let verify = if server.options.has("ssl") {
        server.verify()
    } else {
        "plain"
    };
    verify.to_owned()
}

fn bind_versions(request: &RenderedOutput) -> Vec<&'static str> {
    let config = HaproxyConfig::of(request);
    let mut binds: Vec<_> = config.sections().flat_map(|section| section.binds().unwrap()).collect();
    binds.dedup_by_key(|bind| bind.line);
    binds
        .iter()
        .map(|bind| bind.min_tls_version().map_or("", TlsVersion::name))
        .collect()
}

/// Returns each variant of each backend, with its `timeout server` in milliseconds.
fn server_timeouts(text: &str) -> Vec<String> {
    let request = testing::rendered_output(text);
    let config = HaproxyConfig::of(&request);
    let mut found = Vec::new();
    for section in config.sections().filter(|section| section.kind().is_backend()) {
        for settings in section.settings().unwrap() {
            let timeout = settings.timeouts().get("server").copied().unwrap_or_default();
            found.push(format!("{} {}", section.name(), timeout.as_millis()));
        }
    }
    found
}

#[test]
fn a_proxy_inherits_from_the_last_or_the_named_defaults() {
    let text = "
backend first
defaults base
  timeout server 1m
defaults derived from base
  timeout connect 1s
defaults from base
listen anonymous
defaults empty
backend last
backend named from derived
backend own from base
  timeout server 250
backend unlimited from base
  timeout server 0
";
    let expected = [
        "first 0",
        "anonymous 60000",
        "last 0",
        "named 60000",
        "own 250",
        "unlimited 0",
    ];
    assert_eq!(server_timeouts(text), expected);
}

#[test]
fn no_option_removes_an_inherited_option() {
    let request = testing::rendered_output("defaults\n mode http\n option a\n option b\nbackend x\n no option a");
    let config = HaproxyConfig::of(&request);
    let settings = config.sections().last().unwrap().settings().unwrap();
    assert_eq!(settings[0].mode(), "http");
    assert_eq!(Vec::from_iter(settings[0].options()), ["b"]);
}

#[test]
fn default_server_applies_to_later_lines_and_accumulates() {
    let text = "
defaults
  default-server ssl
backend app
  server a 192.0.2.1:443
  default-server verify none
  server b 192.0.2.1:443
  server c 192.0.2.1:443 no-ssl
  server-template d 3 app.example:443 'verify' required
  server e 192.0.2.1:443 cookie no-ssl
backend other
  server f 192.0.2.1:443
peers mesh
  peer g 192.0.2.1:1024
";
    let expected = [
        "a required",
        "b none",
        "c plain",
        "d required",
        "e none",
        "f required",
        "g plain",
    ];
    assert_eq!(servers(text, verification), expected);
}

#[test]
fn a_later_global_section_sets_verification_but_no_default_options() {
    let text = "
backend app
  server a 192.0.2.1:443 ssl
  server b 192.0.2.1:443 ssl verify required no-tlsv10
global
  ssl-server-verify none
  ssl-default-server-options ssl-min-ver TLSv1.3
backend later
  server c 192.0.2.1:443 ssl
";
    assert_eq!(servers(text, verification), ["a none", "b required", "c none"]);
    let versions = servers(text, |server| server.min_tls_version().unwrap().to_string());
    assert_eq!(versions, ["a TLSv1.0", "b TLSv1.1", "c TLSv1.3"]);
}

#[test]
fn every_branch_counts() {
    let text = "
defaults
  .if defined(TEST)
  default-server ssl verify none
  timeout server 1s
  .elif defined(PLAIN)
  timeout server 1s
  .else
  default-server ssl verify required
  timeout server 2s
  .endif
backend app
  server a 192.0.2.1:443
  .if defined(SLOW)
  timeout server 3s
  server b 192.0.2.1:443 ssl verify required
  .endif
";
    let mut found = servers(text, verification);
    found.dedup();
    assert_eq!(found, ["a required", "a none", "a plain", "b required"]);
    let mut timeouts = server_timeouts(text);
    timeouts.dedup();
    assert_eq!(timeouts, ["app 3000", "app 2000", "app 1000"]);
}

#[test]
fn a_conditional_section_counts_as_present_and_as_absent() {
    let text = "defaults\n timeout server 1s\n.if defined(A)\ndefaults\n timeout server 2s\n.endif\nbackend app";
    assert_eq!(server_timeouts(text), ["app 1000", "app 2000"]);
}

#[test]
fn too_many_variants_are_an_error() {
    let blocks = (0..9).map(|index| format!(".if a\noption o{index}\n.endif\n"));
    let request = testing::rendered_output(format!("backend app\n{}", blocks.collect::<Vec<_>>().concat()));
    let config = HaproxyConfig::of(&request);
    let section = config.sections().next().unwrap();
    assert!(section.settings().is_err());
    assert!(section.servers().is_ok());
}

#[test]
fn a_bind_has_the_oldest_version_that_it_accepts() {
    let mut request = testing::rendered_output(
        r#"
frontend before
  bind :1 name ssl
  bind :2 ssl
  bind :3 ssl no-tlsv12
  bind :4 ssl ssl-max-ver TLSv1.1
  bind :5 ssl ssl-min-ver "${VERSION}"
global
  ssl-default-bind-options ssl-min-ver TLSv1.1
frontend after
  bind :6 ssl no-tlsv11
  bind :7 force-tlsv13 ssl
  bind quic4@:8 ssl
  bind :9 ssl ssl-min-ver TLSv1.3 crt-list /etc/ssl/list crt-list ssl/missing
frontend certificates
  bind :10 ssl ssl-min-ver TLSv1.3
  ssl-f-use crt a.pem ssl-min-ver TLSv1.2
"#,
    );
    let list = "# a.pem [ssl-min-ver SSLv3]\nb.pem [alpn h2 ssl-min-ver TLSv1.0] b.example\nc.pem\n";
    request.files.push(testing::file("ssl/list", list));
    let expected = [
        "", "TLSv1.2", "TLSv1.3", "TLSv1.1", "", "TLSv1.1", "TLSv1.3", "TLSv1.3", "TLSv1.0", "TLSv1.2",
    ];
    assert_eq!(bind_versions(&request), expected);
}

#[test]
fn elements_have_their_positions_and_names() {
    let request = testing::rendered_output("# comment\n\n\"listen\" app\r\n  bind :80\n\tserver web1 192.0.2.1");
    let config = HaproxyConfig::of(&request);
    let section = config.sections().next().unwrap();
    let at = |line, column| crate::Position::at("haproxy.cfg", line, column);

    assert_eq!(
        (section.to_string(), section.position()),
        ("listen app".into(), at(3, 1))
    );
    let bind = &section.binds().unwrap()[0];
    assert_eq!(
        (bind.to_string(), bind.position()),
        ("bind :80 of listen app".into(), at(4, 3))
    );
    let server = &section.servers().unwrap()[0];
    assert_eq!(
        (server.to_string(), server.position()),
        ("server web1 of listen app".into(), at(5, 2))
    );
}

/// Returns the lines of each variant of the last section.
fn effective_lines(text: &str) -> Vec<String> {
    let request = testing::rendered_output(text);
    let config = HaproxyConfig::of(&request);
    let variants = config.sections().last().unwrap().effective().unwrap();
    let join = |variant: &Rc<EffectiveSection>| {
        let lines: Vec<_> = variant.lines().map(ToString::to_string).collect();
        lines.join("; ")
    };
    variants.iter().map(join).collect()
}

/// Returns a value of each variant of each bind in the last section.
fn binds<T>(text: &str, list: &str, read: impl Fn(&Bind<'_>) -> T) -> Vec<T> {
    let mut request = testing::rendered_output(text);
    request.files.push(testing::file("site.list", list));
    let config = HaproxyConfig::of(&request);
    let binds = config.sections().last().unwrap().binds().unwrap();
    binds.iter().map(read).collect()
}

#[test]
fn a_proxy_inherits_the_lines_of_its_side() {
    let defaults = "defaults\n maxconn 5\n retries 1\n stats enable\n no option redispatch\n";
    for (section, expected) in [
        ("frontend a", "maxconn 5; stats enable"),
        ("backend a", "retries 1; stats enable; no option redispatch"),
        ("listen a", "maxconn 5; retries 1; stats enable; no option redispatch"),
    ] {
        assert_eq!(effective_lines(&format!("{defaults}{section}")), [expected]);
    }
}

#[test]
fn an_own_line_replaces_or_follows_an_inherited_one() {
    for (inherited, own, expected) in [
        ("timeout server 1s", "timeout server 2s", "timeout server 2s"),
        ("option httplog", "option tcplog", "option tcplog"),
        ("option forwarded", "no option forwarded", "no option forwarded"),
        (
            "stats auth a:b",
            "stats uri /\n stats enable",
            "stats uri /; stats enable",
        ),
        ("log global", "no log", "no log"),
        ("errorfile 503 a", "errorloc 503 /b", "errorloc 503 /b"),
        ("errorfile 503 a", "errorfile 502 b", "errorfile 503 a; errorfile 502 b"),
        (
            "http-request deny",
            "http-request allow",
            "http-request deny; http-request allow",
        ),
    ] {
        let text = format!("defaults base\n {inherited}\nlisten a from base\n {own}");
        assert_eq!(effective_lines(&text), [expected]);
    }
}

#[test]
fn a_conditional_line_is_absent_from_one_variant() {
    let text = "frontend a\n bind :80\n.if defined(LOGIN)\n http-request auth\n.endif";
    assert_eq!(effective_lines(text), ["bind :80; http-request auth", "bind :80"]);
}

#[test]
fn a_line_after_a_conditional_section_makes_both_sections_unknown() {
    let unknown = |text: &str| {
        let request = testing::rendered_output(text);
        let config = HaproxyConfig::of(&request);
        Vec::from_iter(config.sections().map(|section| section.unknown().is_some()))
    };
    let start = "backend a\nbackend b\n.if defined(C)\nbackend c\n retries 1\n.endif\n";
    assert_eq!(unknown(&format!("{start}backend d")), [false; 4]);
    assert_eq!(
        unknown(&format!("{start} retries 2\nbackend d")),
        [false, true, true, false]
    );
}

#[test]
fn each_certificate_with_options_is_a_variant_of_its_bind() {
    let text = "frontend a\n bind :443 ssl crt-list site.list verify required\n ssl-f-use crt c.pem verify optional";
    let list = "a.pem [verify none] a.test\nb.pem [verify none] b.test\nd.pem\n";
    let verify = binds(text, list, |bind| bind.options.value("verify").unwrap().to_owned());
    assert_eq!(verify, ["required", "optional", "none"]);
}

#[test]
fn binds_and_servers_have_the_ciphers_of_global() {
    let text = "global\n ssl-default-bind-ciphers A\n ssl-default-server-ciphers B\n\
                listen a\n bind :1 ssl\n bind :2 ssl ciphers C\n bind :3\n server s 192.0.2.1:1 ssl";
    let ciphers = |options: &Options| options.value("ciphers").unwrap_or_default().to_owned();
    assert_eq!(binds(text, "", |bind| ciphers(&bind.options)), ["A", "C", ""]);
    assert_eq!(servers(text, |server| ciphers(&server.options)), ["s B"]);
}

#[test]
fn a_variable_or_a_missing_list_makes_only_its_options_unknown() {
    for (options, verify, ssl) in [
        ("crt \"${FILE}\"", false, false),
        ("verify \"${MODE}\"", true, false),
        ("verify '${MODE}'", false, false),
        ("\"${MORE}\"", true, true),
        ("crt \"${FILE[*]}\"", true, true),
        ("crt-list other.list", true, false),
    ] {
        let affects = |bind: &Bind<'_>, name| bind.unknown().iter().any(|unknown| unknown.affects(name));
        let text = format!("frontend a\n bind \"${{ADDRESS}}\" ssl {options}");
        let found = binds(&text, "", |bind| (affects(bind, "verify"), affects(bind, "ssl")));
        assert_eq!(found, [(verify, ssl)], "{options}");
    }
}
