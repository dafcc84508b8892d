//! `http.fetch` in the offline commands: allowed URLs, redirects, credentials and limits.

use std::process::Command;

use anyhow::Result;
use haptic_e2e::{Authority, Subject, binary};
use serde_json::{Value, json};

use super::origin::{Origin, Reply, text};
use crate::product::{
    haproxy,
    templates::config_without_libraries,
    workspace::{MANIFESTS, Workspace},
};

const MAIN: &str = "global\ndefaults\n  timeout client 1s\nfrontend http\n  {{ bind('http', 8080) }}\n";

/// Runs a command on a configuration whose frontend has `lines`. Returns its exit code and all of its output.
fn run(command: &str, lines: &str, mut spec: Value) -> Result<(i32, String)> {
    let workspace = Workspace::new()?;
    spec["haproxyConfig"] = json!({ "template": format!("{MAIN}{lines}\n") });
    workspace.write_manifest("config.json", &config_without_libraries(spec))?;
    let arguments = [
        command,
        "--standalone",
        &workspace.path(MANIFESTS),
        "--haproxy",
        &haproxy(),
    ];
    let output = Command::new(binary()).args(arguments).output()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    Ok((output.status.code().unwrap_or(-1), text))
}

/// Renders the content of a URL as the frontend's description.
fn render(url: &str, arguments: &str, sources: &Value) -> Result<(i32, String)> {
    run(
        "render",
        &format!("description {{{{ http.fetch('{url}'{arguments}) }}}}"),
        json!({ "httpSources": sources }),
    )
}

#[track_caller]
fn assert_result((code, output): (i32, String), expected: i32, needle: &str) {
    assert!(
        code == expected && output.contains(needle),
        "expected {expected} and `{needle}`, got {code}:\n{output}"
    );
}

#[test]
#[ignore = "make test-proxy"]
fn only_allowed_urls_are_requested_even_after_a_redirect() -> Result<()> {
    let origin = Origin::start(None)?;
    let other = Origin::start(None)?;
    origin.set("/lists/a", text("one two"));
    origin.set("/private", text("private"));
    origin.set("/lists/up", Reply::Redirect("../private".to_owned()));
    origin.set("/lists/away", Reply::Redirect(other.url("/lists/a")));
    origin.set("/lists/loop", Reply::Redirect("/lists/loop".to_owned()));
    let sources = json!([{ "url": origin.url("/lists/") }]);

    assert_result(render(&origin.url("/lists/a"), "", &json!([]))?, 1, "no httpSources");
    assert_eq!(origin.requests("/lists/a").len(), 0);
    assert_result(
        render(&origin.url("/lists/a"), "", &sources)?,
        0,
        "description one\\ two",
    );
    assert_eq!(origin.requests("/lists/a").len(), 1);
    for path in [
        "/private",
        "/lists/../private",
        "/lists/%2e%2e/private",
        "/lists/up",
        "/lists/away",
    ] {
        assert_result(render(&origin.url(path), "", &sources)?, 1, "not allowed");
    }
    assert_eq!(
        (origin.requests("/private").len(), other.requests("/lists/a").len()),
        (0, 0)
    );
    assert_result(
        render(&origin.url("/lists/loop"), "", &sources)?,
        1,
        "redirects more than",
    );
    assert_result(
        render(&origin.url("/lists/a"), "", &json!([{ "url": "lists" }]))?,
        1,
        "httpSources[0].url",
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn credentials_reach_only_the_first_url_over_verified_tls() -> Result<()> {
    let authority = Authority::new("origin")?;
    let secure = Origin::start(Some(&authority.issue(&Subject::agent().named("localhost"))?))?;
    let plain = Origin::start(None)?;
    secure.set("/start", Reply::Redirect("/end".to_owned()));
    secure.set("/end", text("done"));
    secure.set("/downgrade", Reply::Redirect(plain.url("/end")));
    let trusting = |ca: &str| json!([{ "url": secure.url("/"), "caBundle": ca }, { "url": plain.url("/") }]);

    let credentials = ", username='user', password='pass', headers={'X-Key': 'key'}";
    assert_result(
        render(&secure.url("/start"), credentials, &trusting(authority.pem()))?,
        0,
        "description done",
    );
    let first = secure.requests("/start").concat();
    let second = secure.requests("/end").concat();
    assert!(
        first.contains("authorization: Basic dXNlcjpwYXNz\r\n") && first.contains("x-key: key\r\n"),
        "{first}"
    );
    assert!(
        !second.contains("authorization") && !second.contains("x-key"),
        "{second}"
    );

    assert_result(
        render(&secure.url("/downgrade"), "", &trusting(authority.pem()))?,
        1,
        "from https",
    );
    assert_eq!(plain.requests("/end").len(), 0);
    assert_result(
        render(&secure.url("/end"), "", &trusting(Authority::new("other")?.pem()))?,
        1,
        "certificate",
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn bad_responses_fail_a_critical_fetch_and_only_warn_otherwise() -> Result<()> {
    let origin = Origin::start(None)?;
    let sources = json!([{ "url": origin.url("/"), "maxSize": 16 }, { "url": origin.url("/5"), "timeout": "200ms" }]);
    let raw = |rest: &[u8]| Reply::Raw([b"HTTP/1.1 200 OK\r\n", rest].concat());
    let cases = [
        (text("seventeen bytes!!"), "maxSize"),
        (raw(b"\r\nseventeen bytes without a length"), "maxSize"),
        (raw(b"content-length: 9\r\n\r\nshort"), "request failed"),
        (raw(b"\r\n\xff"), "UTF-8"),
        (Reply::Status(304), "HTTP 304"),
        (Reply::Stall, "timeout"),
    ];
    for (index, (reply, needle)) in cases.into_iter().enumerate() {
        origin.set(&format!("/{index}"), reply);
        assert_result(render(&origin.url(&format!("/{index}")), "", &sources)?, 1, needle);
    }
    let optional = format!(
        "description x{{{{ http.fetch('{}', critical=false) | length }}}}",
        origin.url("/absent")
    );
    let result = run("render", &optional, json!({ "httpSources": sources }))?;
    assert_result(result.clone(), 0, "description x0");
    assert_result(result, 0, "HTTP 404");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn validate_checks_dependent_content_with_haproxy_and_tests_use_fixtures() -> Result<()> {
    let origin = Origin::start(None)?;
    origin.set("/index", text("/networks"));
    origin.set("/networks", text("192.0.2.0/24"));
    let lines = |critical: bool| {
        format!(
            "{{% set base = '{}' %}}{{% set list = http.fetch(base ~ http.fetch(base ~ '/index'), critical={critical}) %}}\n\
             acl blocked src -f {{{{ file('blocked', list) }}}}",
            origin.url("")
        )
    };
    let sources = json!([{ "url": origin.url("/") }]);
    assert_result(
        run("validate", &lines(true), json!({ "httpSources": sources }))?,
        0,
        "0 failed",
    );
    origin.set("/networks", text("192.0.2.0/99"));
    assert_result(
        run("validate", &lines(true), json!({ "httpSources": sources }))?,
        1,
        "was rejected",
    );
    assert_result(
        run("validate", &lines(false), json!({ "httpSources": sources }))?,
        0,
        "/networks has no content",
    );

    let line = format!(
        "{{% if tested %}}description {{{{ http.fetch('{}') }}}}{{% endif +%}}",
        origin.url("/tested")
    );
    let spec = |url: String| {
        let assertions = json!([{ "type": "contains", "pattern": "description fixture" }, { "type": "haproxy_valid" }]);
        let fixtures = json!([{ "url": url, "content": "fixture" }]);
        let test = json!({ "extraContext": { "tested": true }, "httpResources": fixtures, "assertions": assertions });
        json!({ "httpSources": sources, "extraContext": { "tested": false }, "validationTests": { "test": test } })
    };
    assert_result(run("validate", &line, spec(origin.url("/tested")))?, 0, "1 passed");
    assert_result(run("validate", &line, spec(origin.url("/other")))?, 1, "no fixture for");
    assert_eq!(origin.requests("/tested").len(), 0);
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn gzip_responses_are_decoded_within_the_limit() -> Result<()> {
    // `one` with a file name, `two`, and 1,000 times `a`.
    const ONE: &[u8] =
        b"\x1f\x8b\x08\x08\x00\x00\x00\x00\x02\xff\x6c\x69\x73\x74\x00\xcb\xcf\x4b\x05\x00\xf1\x86\x6c\x7a\x03\x00\x00\x00";
    const TWO: &[u8] = b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\x2b\x29\xcf\x07\x00\x66\x8a\xca\x11\x03\x00\x00\x00";
    const LARGE: &[u8] =
        b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\x4b\x4c\x1c\x05\xa3\x60\x14\x0c\x77\x00\x00\x03\xda\x38\x9a\xe8\x03\x00\x00";
    let origin = Origin::start(None)?;
    let sources = json!([{ "url": origin.url("/"), "maxSize": 100 }]);
    let mut corrupt = TWO.to_vec();
    corrupt[TWO.len() - 5] ^= 1;
    for (body, code, needle) in [
        ([ONE, TWO].concat(), 0, "description onetwo"),
        (LARGE.to_vec(), 1, "maxSize"),
        (TWO[..12].to_vec(), 1, "not valid gzip"),
        (TWO[..TWO.len() - 1].to_vec(), 1, "not valid gzip"),
        (corrupt, 1, "not valid gzip"),
    ] {
        origin.set(
            "/list",
            Reply::Raw([&b"HTTP/1.1 200 OK\r\ncontent-encoding: gzip\r\n\r\n"[..], &body].concat()),
        );
        assert_result(render(&origin.url("/list"), "", &sources)?, code, needle);
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn content_of_all_urls_is_limited() -> Result<()> {
    let origin = Origin::start(None)?;
    origin.set(
        "/large",
        Reply::Raw([&b"HTTP/1.1 200 OK\r\n\r\n"[..], &vec![b'a'; 10 << 20]].concat()),
    );
    let fetch = |count: usize| {
        let fetch = format!("http.fetch('{}?' ~ n, critical=false)", origin.url("/large"));
        let lines = format!("{{% for n in range({count}) if {fetch} %}}# fetched {{{{ n }}}}\n{{% endfor %}}");
        run("render", &lines, json!({ "httpSources": [{ "url": origin.url("/") }] }))
    };
    let (_, output) = fetch(6)?;
    assert_eq!(output.matches("# fetched").count(), 6, "{output}");
    let (_, output) = fetch(7)?;
    assert!(
        output.matches("# fetched").count() <= 6 && output.contains("content of all URLs"),
        "{output}"
    );
    Ok(())
}
