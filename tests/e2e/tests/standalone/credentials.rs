//! Plants a credential in each place that can hold one, and searches every output for it.

use std::{fs, path::Path, process::Command};

use anyhow::Result;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_e2e::{CONFIG, Haptic, RunOptions, Shop, binary, builds, eventually, get, ingress};
use serde_json::{Value, json};

/// The place of a credential. Its texts have `SECRET` for it, or `LONG` for so many copies that it becomes fragments.
#[derive(Debug)]
enum Place {
    Annotation(&'static str, &'static str),
    /// An annotation of an Ingress with `auth-url`.
    Authentication(&'static str, &'static str),
    /// The filter of an HTTPRoute that sets a header: its type, its field and the value.
    Filter(&'static str, &'static str, &'static str),
    /// The match of an HTTPRoute: its field, its type and the value.
    Match(&'static str, &'static str, &'static str),
    /// A line of the hook `frontend`.
    Rule(&'static str),
}

const SNIPPET: &str = "haptic.rs/nginx-location-snippet";

/// The places from which a credential reaches HAProxy's files.
const VALID: &[Place] = &[
    Place::Annotation("haptic.rs/request-headers", "X-Api-Key: SECRET"),
    Place::Annotation("haptic.rs/request-headers", "X-Api-Key: aSECRET"),
    Place::Annotation("haptic.rs/request-headers", "X-Api-Key: aaSECRET"),
    Place::Annotation("haptic.rs/request-headers", "Cookie: a=SECRET; b=$host"),
    Place::Annotation("haptic.rs/response-headers", "Set-Cookie: a=SECRET"),
    Place::Annotation("haptic.rs/auth-url", "http://web.shop.svc/check?key=SECRET"),
    Place::Annotation("haptic.rs/mirror-url", "http://web.shop.svc/?key=SECRET"),
    Place::Annotation("haptic.rs/rewrite-target", "/a?key=SECRET"),
    Place::Annotation(SNIPPET, "proxy_set_header X-Key SECRET;"),
    Place::Annotation(SNIPPET, "if ($http_x_key != SECRET) { return 403; }"),
    Place::Annotation(SNIPPET, "set $key SECRET; proxy_set_header X-Key $key;"),
    Place::Authentication("haptic.rs/auth-request-headers", "X-Auth: SECRET"),
    Place::Authentication("haptic.rs/nginx-auth-snippet", "proxy_set_header X-Key SECRET;"),
    Place::Filter("RequestHeaderModifier", "requestHeaderModifier", "SECRET"),
    Place::Filter("RequestHeaderModifier", "requestHeaderModifier", "LONG"),
    Place::Filter("ResponseHeaderModifier", "responseHeaderModifier", "SECRET"),
    Place::Match("headers", "Exact", "SECRET"),
    Place::Match("headers", "Exact", "LONG"),
    Place::Match("headers", "RegularExpression", "SECRET.*"),
    Place::Match("queryParams", "Exact", "SECRET"),
    Place::Rule("http-request set-header X-Api-Key SECRET"),
    Place::Rule("http-request set-var(txn.known) bool(1) if { req.hdr(x-api-key) -m str SECRET }"),
    Place::Rule("http-request redirect location https://me:SECRET@a.test/ if { path /moved }"),
];

/// The places that get a finding.
const INVALID: &[Place] = &[
    Place::Annotation("haptic.rs/request-headers", "X Api: SECRET"),
    Place::Annotation("haptic.rs/request-hedaers", "X-Api: SECRET"),
    Place::Annotation("haptic.rs/canary-header-pattern", "(SECRET"),
    Place::Annotation("haptic.rs/auth-url", "http://me:SECRET@web.shop.svc/"),
    Place::Annotation("haptic.rs/auth-url", "ftp://web.shop.svc/?key=SECRET"),
    Place::Annotation(SNIPPET, "more_set_input_headers 'X-Key SECRET';"),
    Place::Annotation(SNIPPET, "if ($http_x_key ~ '(SECRET') { return 403; }"),
    Place::Match("headers", "RegularExpression", "(SECRET"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn no_output_shows_a_credential() -> Result<()> {
    let haproxy = builds(&["3.4"]).remove(0);
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations", "gateway"])?;
    shop.add_plugin("nginx")?;
    shop.add_gateway(9200)?;
    shop.edit(
        CONFIG,
        "templateSnippets:\n",
        &format!("templateSnippets:\n    frontend/45-keys: {}\n", rules()),
    )?;
    let directory = tempfile::tempdir()?;
    let [old, new, out] = ["old.yaml", "new.yaml", "out"].map(|name| directory.path().join(name));
    fs::write(&old, objects("old"))?;
    fs::write(&new, objects("new"))?;

    let run = |arguments: &[&str]| -> Result<String> {
        let mut command = Command::new(binary());
        command
            .args(arguments)
            .arg("--haproxy")
            .arg(&haproxy.path)
            .arg(shop.manifests())
            .arg(&new);
        let output = command.output()?;
        Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
    };
    run(&["render", "--out", &out.to_string_lossy()])?;
    assert_planted(&out)?;

    let mut shown = Vec::new();
    for format in ["text", "json"] {
        let [manifests, old] = [&shop.manifests(), &old].map(|path| path.to_string_lossy().into_owned());
        let difference = run(&["diff", "--from", &manifests, "--from", &old, "--output", format])?;
        assert!(
            difference.contains("x-api-key:***"),
            "a changed credential is a change: {difference}"
        );
        shown.push(difference);
    }
    for arguments in [
        &["render"][..],
        &["render", "--file", "maps/path-prefix.map"],
        &["render", "--file", "maps/routes.map"],
        &["render", "--statuses"],
        &["render", "--routes"],
        &["explain", "--host", "place0.test"],
    ] {
        shown.push(run(arguments)?);
    }

    let options = RunOptions {
        debug: Some(shop.debug()),
        ..RunOptions::default()
    };
    shop.apply("planted", &[objects("new")])?;
    let mut haptic = Haptic::start(&shop, &haproxy, options)?;
    eventually("the status page has the routes", async || {
        let response = get(shop.debug(), "localhost", "/debug/explain?host=place0.test")
            .await
            .ok()?;
        response.body.contains("x-api-key:***").then_some(())
    })
    .await;
    let mut paths = [
        "/",
        "/debug/vars",
        "/debug/events",
        "/debug/status",
        "/debug/haproxy.cfg",
        "/debug/explain?line=@",
    ]
    .map(str::to_owned)
    .to_vec();
    for (index, _) in places() {
        let host = format!("place{index}.test");
        paths.extend([
            format!("/?host={host}"),
            format!("/debug/explain?host={host}"),
            format!("/debug/explain?line={host}"),
            format!("/debug/routes?routes={host}"),
        ]);
    }
    for path in paths {
        let response = get(shop.debug(), "localhost", &path).await?;
        assert_eq!(response.status, 200, "{path}");
        shown.push(response.body);
    }
    let search = get(shop.debug(), "localhost", "/debug/explain?line=hunter").await?;
    assert!(
        !search.body.contains("\"file\""),
        "a credential cannot be guessed: {}",
        search.body
    );
    haptic.stop().await;
    shown.extend(haptic.lines());

    for (index, place) in places() {
        let forms = encoded_forms(&secret(index));
        for text in &shown {
            assert!(
                forms.iter().all(|form| !text.contains(form)),
                "{place:?} is shown in: {text}"
            );
        }
    }
    Ok(())
}

/// Asserts that the search finds each valid credential in the files that HAProxy loads.
fn assert_planted(directory: &Path) -> Result<()> {
    let mut loaded = String::new();
    for file in ["haproxy.cfg", "maps/path-prefix.map", "maps/routes.map"] {
        loaded.push_str(&fs::read_to_string(directory.join(file))?);
    }

    for (index, place) in VALID.iter().enumerate() {
        assert!(
            encoded_forms(&secret(index)).iter().any(|form| loaded.contains(form)),
            "{place:?} has no effect"
        );
    }
    Ok(())
}

fn places() -> impl Iterator<Item = (usize, &'static Place)> {
    VALID.iter().chain(INVALID).enumerate()
}

fn secret(index: usize) -> String {
    format!("hunter{index:02}abcdefgh")
}

/// Returns a text as it is, percent-encoded, and in Base64 at each of the three alignments.
fn encoded_forms(text: &str) -> Vec<String> {
    let percent_encoded = text.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let mut forms = vec![text.to_owned(), percent_encoded];
    for padding in ["", "a", "aa"] {
        let encoded = BASE64_STANDARD.encode([padding, text].concat());
        // The first and the last group depend on the neighbouring bytes.
        forms.push(encoded[4..encoded.len() - 4].to_owned());
    }
    forms
}

/// Returns the snippet with all rules.
fn rules() -> Value {
    let mut template = String::new();
    for (index, place) in places() {
        if let Place::Rule(rule) = place {
            template.push_str(&rule.replace("SECRET", &secret(index)));
            template.push('\n');
        }
    }
    json!({ "template": template })
}

/// Returns the manifests of all routes. `version` is appended to each credential.
fn objects(version: &str) -> String {
    let mut documents = Vec::new();
    for (index, place) in places() {
        let name = format!("place{index}");
        let host = format!("{name}.test");
        let manifest = match *place {
            Place::Annotation(key, value) => ingress(&name, &host, "/", &[(key, value)], "web"),
            Place::Authentication(key, value) => ingress(
                &name,
                &host,
                "/",
                &[(key, value), ("haptic.rs/auth-url", "http://web.shop.svc/")],
                "web",
            ),
            Place::Filter(kind, field, value) => {
                let filter = json!({ "type": kind, field: { "set": [{ "name": "X-Key", "value": value }] } });
                http_route(&name, &host, json!({ "filters": [filter] }))
            }
            Place::Match(field, kind, value) => {
                let test = json!({ "name": "key", "type": kind, "value": value });
                http_route(&name, &host, json!({ "matches": [{ field: [test] }] }))
            }
            Place::Rule(_) => continue,
        };
        let manifest = manifest.replace("LONG", &"SECRET".repeat(150));
        documents.push(manifest.replace("SECRET", &(secret(index) + version)));
    }
    documents.join("\n---\n")
}

fn http_route(name: &str, host: &str, mut rule: Value) -> String {
    rule["backendRefs"] = json!([{ "name": "web", "port": 80 }]);
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "HTTPRoute",
        "metadata": { "name": name, "namespace": "shop" },
        "spec": { "parentRefs": [{ "name": "edge" }], "hostnames": [host], "rules": [rule] },
    });
    route.to_string()
}
