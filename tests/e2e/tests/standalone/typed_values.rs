//! Values as people write them, and the findings for input that would have no effect.

use std::{fmt::Write as _, fs};

use anyhow::Result;
use fastrand::Rng;
use serde_json::{Value, json};

use crate::first_use::Directory;

/// An option, its plain value as a list or a text, and another spelling of it.
type Spelling = (&'static str, Value, Value);

fn site() -> Result<Directory> {
    let directory = Directory::new()?;
    directory.ok("haptic init site")?;
    Ok(directory)
}

fn write(directory: &Directory, name: &str, objects: &[Value]) -> Result<()> {
    let text = objects.iter().fold(String::new(), |text, object| {
        text + "---\n" + &object.to_string() + "\n"
    });
    Ok(fs::write(directory.0.path().join("site").join(name), text)?)
}

fn ingress(name: &str, metadata: &Value) -> Value {
    let backend = json!({ "service": { "name": "app", "port": { "number": 80 } } });
    let rule = json!({ "host": format!("{name}.test"), "http": { "paths": [{ "path": "/", "pathType": "Prefix", "backend": backend }] } });
    let mut ingress = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": { "rules": [rule] } });
    ingress["metadata"]["name"] = name.into();
    ingress
}

fn policy(name: &str, mut spec: Value) -> Value {
    spec["targetRefs"] = json!([{ "group": "networking.k8s.io", "kind": "Ingress", "name": name }]);
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": name }, "spec": spec })
}

fn any_case(rng: &mut Rng, text: &str) -> String {
    text.chars()
        .map(|c| if rng.bool() { c.to_ascii_uppercase() } else { c })
        .collect()
}

fn spellings(rng: &mut Rng) -> Vec<Spelling> {
    let minutes = rng.u64(1..50);
    let seconds = rng.u64(1..60);
    let count = rng.u64(1..999);
    let mut pick = |texts: &[&'static str]| texts[rng.usize(..texts.len())];
    let time = format!(
        "{minutes}{}{seconds}{}",
        pick(&["m", "min ", " minutes "]),
        pick(&["s", "S", "sec"])
    );
    let size = format!("{count}{}", pick(&["m", "M", "Mi", "MB", "mb", " MiB"]));
    let (period, unit) = [("1s", "s"), ("60s", "m"), ("60s", "min"), ("60m", "1h"), ("24h", "d")]
        [usize::try_from(count % 5).unwrap_or(0)];
    let rate = format!(
        "{count}{}/{unit}{}7",
        pick(&["", "r"]),
        pick(&[" burst ", " burst=", " BURST "])
    );
    let balance = pick(&["least_conn", "least-conn", "leastconn"]);
    let hsts = pick(&[
        "preload;max-age=5 ; includesubdomains",
        "max-age=\"5\";includesubdomains;preload;",
    ]);
    let plain_time = json!(format!("{}ms", (60 * minutes + seconds) * 1000));
    vec![
        ("response-timeout", plain_time.clone(), json!(time)),
        ("timeout-connect", plain_time, json!(time)),
        ("max-body-size", json!((count << 20).to_string()), json!(size)),
        (
            "rate-limit",
            json!([format!("{count}/{period} burst 7"), "9/1s"]),
            json!([rate, "9/s"]),
        ),
        ("load-balance", json!("leastconn"), json!(any_case(rng, balance))),
        (
            "hsts",
            json!("max-age=5; includeSubDomains; preload"),
            json!(any_case(rng, hsts)),
        ),
        ("satisfy", json!("any"), json!(any_case(rng, "any"))),
        (
            "allow-list",
            json!(["10.0.0.0/8", "2001:db8::/32"]),
            json!(["10.0.0.0/8", any_case(rng, "2001:db8::/32")]),
        ),
        ("cors", json!(true), json!(true)),
        (
            "cors-origins",
            json!(["https://a.test", "http://b.test"]),
            json!([any_case(rng, "https://a.test:443"), "http://b.test:80/"]),
        ),
        (
            "cors-methods",
            json!(["GET", "PUT"]),
            json!([any_case(rng, "get"), "put"]),
        ),
        (
            "retry-on",
            json!(["conn-failure", "503"]),
            json!([any_case(rng, "conn-failure"), "503"]),
        ),
    ]
}

/// Returns an Ingress with the options as annotations, and one with a policy.
fn objects(rng: &mut Rng, number: usize, options: &[(&str, &Value)]) -> [Value; 3] {
    let mut annotations = json!({});
    let mut fields = json!({});
    for (option, value) in options {
        annotations[format!("haptic.rs/{option}")] = match value {
            Value::Array(items) => items
                .iter()
                .filter_map(Value::as_str)
                .collect::<Vec<_>>()
                .join([",", ", ", " ", "\n", ",\r\n"][rng.usize(..5)])
                .into(),
            Value::Bool(_) => ["true", "On", "YES", "1"][rng.usize(..4)].into(),
            text => (*text).clone(),
        };
        let field = option.split('-').fold(String::new(), |mut name, word| {
            let _ = if name.is_empty() {
                write!(name, "{word}")
            } else {
                write!(name, "{}{}", word[..1].to_uppercase(), &word[1..])
            };
            name
        });
        fields[field] = (*value).clone();
    }
    let name = format!("p{number}");
    [
        ingress(&format!("a{number}"), &json!({ "annotations": annotations })),
        ingress(&name, &json!({})),
        policy(&name, fields),
    ]
}

#[test]
#[ignore = "make test-proxy"]
fn every_spelling_renders_as_its_plain_form_in_annotations_and_policies() -> Result<()> {
    let directory = site()?;
    let mut rng = Rng::with_seed(1);
    let cases: Vec<_> = (0..25).map(|_| spellings(&mut rng)).collect();
    for (is_plain, out) in [(true, "plain"), (false, "written")] {
        let mut all = Vec::new();
        for (number, case) in cases.iter().enumerate() {
            let options: Vec<_> = case
                .iter()
                .map(|(option, plain, other)| (*option, if is_plain { plain } else { other }))
                .collect();
            all.extend(objects(&mut rng, number, &options));
        }
        write(&directory, "values.yaml", &all)?;
        directory.ok(&format!("haptic render site --out {out}"))?;
    }
    directory.ok("diff -r plain/maps written/maps && diff plain/haproxy.cfg written/haproxy.cfg")?;
    assert!(directory.read("written/maps/path-prefix.map").contains("p24.test/"));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn input_without_effect_gets_a_finding_and_fails_a_strict_validation() -> Result<()> {
    let directory = site()?;
    assert!(
        directory
            .ok("haptic validate --strict site")?
            .contains("0 closed routes, 0 policies")
    );
    directory.ok(
        "haptic library new site/unused && sed -i 's/^  - addresses: .*/  - addresses: [localhost]/' site/example.yaml",
    )?;
    directory.ok(r"sed -i '/^  validators:/,/files: \[/d' site/config.yaml")?;
    let gateway = json!({ "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": { "name": "edge" }, "spec": {} });
    let jwt = json!({ "haptic.rs/jwt-issuer": "a", "haptic.rs/jwt-audiences": "web api", "haptic.rs/jwt-jwks-secret": "missing" });
    let warned = [
        gateway,
        ingress(
            "cors",
            &json!({ "annotations": { "haptic.rs/cors-origins": "https://a.test" } }),
        ),
        ingress("jwt", &json!({ "annotations": jwt })),
        policy("misspelt", json!({ "allowList": ["10.0.0.0/8"] })),
    ];
    write(&directory, "warned.yaml", &warned)?;
    let lenient = directory.run("haptic validate site")?;
    let strict = directory.run("haptic validate --strict site")?;
    assert_eq!((lenient.code, strict.code), (0, 1), "{}", lenient.err);
    assert!(lenient.out.contains("1 closed route, 1 policy"), "{}", lenient.out);
    for expected in [
        "{name: unused}",
        "`localhost` is not an IP",
        "is never called",
        "{name: gateway, bundled: true}",
        "CORS is off",
        "`web api`",
    ] {
        assert!(lenient.err.contains(expected), "{expected}: {}", lenient.err);
    }

    let open = [
        ingress(
            "prefix",
            &json!({ "annotations": { "haptic.io/allow-list": "10.0.0.0/8" } }),
        ),
        ingress(
            "label",
            &json!({ "labels": { "haptic.rs/basic-auth-secret": "users", "haptic.rs/shard": "a", "app": "web" } }),
        ),
        ingress("policy", &json!({})),
        policy("policy", json!({ "rateLimit": ["often"], "hsts": "true" })),
    ];
    write(&directory, "warned.yaml", &open)?;
    let output = directory.run("haptic validate site")?;
    for expected in [
        "did you mean haptic.rs/allow-list?",
        "basic-auth-secret as a label",
        "such as `10/s`",
        "max-age=31536000",
    ] {
        assert!(
            output.code == 1 && output.err.contains(expected),
            "{expected}: {}",
            output.err
        );
    }
    assert!(
        !output.err.contains("shard is") && !output.err.contains("[0-9]"),
        "{}",
        output.err
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_new_library_runs_its_test_and_its_errors_name_the_field_and_the_line() -> Result<()> {
    let directory = site()?;
    directory.ok(
        r"haptic library new site/my-sites && sed -i 's/^  libraryRefs:/&\n    - {name: my-sites}/' site/config.yaml",
    )?;
    directory
        .ok("cd site/my-sites && mv library.haptic.yaml library.haptic.yml && echo 'kind: Other' >tests/data.yaml")?;
    directory.ok(r"sed -i '1s/^/\xef\xbb\xbf/; s/$/\r/' site/my-sites/*.yml site/my-sites/tests/*.yaml site/my-sites/snippets/*.j2")?;
    assert!(
        directory
            .ok("haptic validate --strict site")?
            .contains("ok   my-sites-routes")
    );

    let site = json!({ "apiVersion": "example.com/v1", "kind": "Site", "metadata": { "name": "a" }, "spec": { "host": "a.test", "service": "app" } });
    write(&directory, "site.yaml", &[site])?;
    for (edit, expected) in [
        (
            r#"s/"backend": name/"backend": name ~ "x"/"#,
            &["which no template declares"][..],
        ),
        (
            r#"s/"backend": name[^}]*/"backend": name, "weight": "x"/"#,
            &["`targets[0].weight`: invalid type", "line 5 of", "my-sites-site"],
        ),
        (
            r#"s/"hosts": .item.spec.host./"hosts": item.spec.host/"#,
            &["`hosts`: invalid type", "my-sites-site"],
        ),
    ] {
        let output = directory.run(&format!(
            "sed -i '{edit}' site/my-sites/snippets/*.j2 && haptic validate --strict site"
        ))?;
        assert!(
            output.code == 1 && expected.iter().all(|text| output.err.contains(text)),
            "{}",
            output.err
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_setting_takes_any_duration_and_its_error_has_no_pattern() -> Result<()> {
    let directory = site()?;
    directory.ok(r"sed -i 's/^  extraContext:/&\n    server_timeout: 1m30s/' site/config.yaml")?;
    assert!(directory.ok("haptic render site")?.contains("timeout server 90000ms"));
    let output =
        directory.run(r"sed -i 's/^  extraContext:/&\n    hsts: always/' site/config.yaml && haptic validate site")?;
    assert!(
        output.err.contains("is not valid") && !output.err.contains("[0-9]"),
        "{}",
        output.err
    );
    Ok(())
}
