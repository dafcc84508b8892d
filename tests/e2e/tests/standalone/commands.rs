//! Tests the offline commands (validate, render, diff, explain, plugin inspect, crds, version) and the examples in the
//! guides.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{CONFIG, CommandOutput, Shop, binary, builds, modules};
use haptic_test_support::repository_path;

pub(crate) fn haptic(arguments: &[&str]) -> Result<CommandOutput> {
    let newest = builds(&["3.4"]).remove(0);
    let mut command = Command::new(binary());
    command.args(arguments);
    if matches!(
        arguments[0],
        "validate" | "render" | "diff" | "explain" | "preflight" | "exceptions"
    ) {
        command.arg("--haproxy").arg(newest.path);
    }
    CommandOutput::capture(&mut command)
}

fn directories(shop: &Shop) -> Vec<String> {
    let directory = |name: &str| shop.manifests().join(name).to_string_lossy().into_owned();
    vec![
        "--standalone".to_owned(),
        directory("common"),
        "--standalone".to_owned(),
        directory("standalone"),
    ]
}

fn with<'a>(first: &'a str, directories: &'a [String], rest: &[&'a str]) -> Vec<&'a str> {
    let mut arguments = vec![first];
    arguments.extend(directories.iter().map(String::as_str));
    arguments.extend(rest);
    arguments
}

#[tokio::test]
#[ignore = "make test"]
async fn validate_reports_the_same_errors_as_the_controller() -> Result<()> {
    let shop = Shop::open().await?;
    let directories = directories(&shop);
    let good = haptic(&with("validate", &directories, &[]))?;
    ensure!(good.code == 0, "{}{}", good.out, good.err);
    ensure!(good.out.contains("passed, 0 failed"), "{}", good.out);
    let junit = haptic(&with("validate", &directories, &["--output", "junit"]))?;
    ensure!(junit.code == 0 && junit.out.contains("<testsuite"), "{}", junit.out);

    shop.edit(
        CONFIG,
        "frontend/40-shop:\n      template: |\n",
        "frontend/40-shop:\n      template: |\n        nonsense here\n",
    )?;
    let bad = haptic(&with("validate", &directories, &[]))?;
    ensure!(bad.code == 1, "{}{}", bad.out, bad.err);
    ensure!(
        bad.err.contains("config.yaml:") && bad.err.contains("nonsense"),
        "{}",
        bad.err
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn explain_shows_object_template_and_route_but_no_secrets() -> Result<()> {
    let shop = Shop::open().await?;
    let directories = directories(&shop);
    let explain = |query: &[&str]| haptic(&with("explain", &directories, query));
    let line = explain(&["--line", "server web-1"])?;
    ensure!(line.code == 0, "{}{}", line.out, line.err);
    for expected in [
        "haproxy.cfg:",
        "in        backend shop_web_web_http",
        "object    Ingress shop/web (",
        "ingresses.yaml:",
    ] {
        ensure!(line.out.contains(expected), "{expected}:\n{}", line.out);
    }
    ensure!(
        line.out.contains("snippet ingress (") && line.out.contains("ingress.yaml:"),
        "{}",
        line.out
    );
    let route = explain(&["--host", "https://api.shop.localhost/v1?x"])?;
    ensure!(
        route.code == 0
            && route
                .out
                .contains("goes to backend shop_api_api_80, which has 2 servers"),
        "{}",
        route.out
    );
    let unrouted = explain(&["--host", "nobody.localhost", "--path", "/"])?;
    ensure!(
        unrouted.code == 1 && unrouted.out.contains("no route"),
        "{}",
        unrouted.out
    );
    let key = explain(&["--line", "PRIVATE KEY"])?;
    ensure!(key.code == 1 && key.out.starts_with("no line contains"), "{}", key.out);
    ensure!(explain(&[])?.code == 2, "a query must be required");
    ensure!(
        explain(&["--line", "1", "--host", "x"])?.code == 2,
        "only one query may be given"
    );

    // A skipped object is a common reason for an empty result, so its finding is printed.
    shop.edit("common/ingresses.yaml", "host: shop.localhost", "host: SHOP.localhost")?;
    let skipped = explain(&["--host", "shop.localhost"])?;
    ensure!(
        skipped.code == 1 && skipped.err.contains("host is not a lower-case DNS name"),
        "{}{}",
        skipped.out,
        skipped.err
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn preflight_checks_a_configuration_against_a_resource_dump() -> Result<()> {
    let shop = Shop::open().await?;
    let directory = |name: &str| shop.manifests().join(name).to_string_lossy().into_owned();
    let config = directory("common");
    let slices = directory("standalone");
    let preflight = || haptic(&["preflight", "--config-dir", &config, "--resources", &config, &slices]);
    let good = preflight()?;
    ensure!(good.code == 0, "{}{}", good.out, good.err);
    for line in [
        "HAProxy 3.4.",
        "ingresses: 2 objects (networking.k8s.io/v1)",
        "0 units skipped",
    ] {
        ensure!(good.out.contains(line), "{line}:\n{}", good.out);
    }
    // Without EndpointSlices the routes have no servers, which is not an error in the release.
    let empty = haptic(&["preflight", "--config-dir", &config, "--resources", &config])?;
    ensure!(
        empty.code == 0 && empty.out.contains("endpoints"),
        "{}{}",
        empty.out,
        empty.err
    );

    shop.edit("common/ingresses.yaml", "host: shop.localhost", "host: SHOP.localhost")?;
    let skipped = preflight()?;
    ensure!(
        skipped.code == 1 && skipped.out.contains("1 units skipped"),
        "{}{}",
        skipped.out,
        skipped.err
    );
    ensure!(
        skipped.err.contains("Ingress shop/web") && skipped.err.contains("lower-case"),
        "{}",
        skipped.err
    );
    shop.edit(CONFIG, "  extraContext:\n", "  unknownField: 1\n  extraContext:\n")?;
    let rejected = preflight()?;
    ensure!(
        rejected.code == 1 && rejected.err.contains("unknownField"),
        "{}{}",
        rejected.out,
        rejected.err
    );
    ensure!(
        haptic(&["preflight", "--config-dir", &config])?.code == 2,
        "resources must be required"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn preflight_checks_the_routes_of_the_classes_in_the_release() -> Result<()> {
    let shop = Shop::open().await?;
    shop.use_bundled_libraries()?;
    let release = shop.manifests().join("common").to_string_lossy().into_owned();
    let dump = shop.manifests().join("dump.yaml");
    let ingress = "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: typo, namespace: shop}, \
        spec: {ingressClassName: haptic, rules: [{host: SHOP.localhost, \
        http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}";
    let outdated_class = "{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: haptic}, \
        spec: {controller: example.com/other}}";

    for objects in [ingress.to_owned(), format!("{ingress}\n---\n{outdated_class}")] {
        fs::write(&dump, objects)?;
        let report = haptic(&["preflight", &release, "--resources", &dump.to_string_lossy()])?;
        ensure!(
            report.code == 1 && report.out.contains("1 units skipped") && report.err.contains("Ingress shop/typo"),
            "{}{}",
            report.out,
            report.err
        );
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn preflight_lists_the_servers_that_the_system_verifies() -> Result<()> {
    let shop = Shop::open().await?;
    let service = "{apiVersion: v1, kind: Service, metadata: {name: vendor, namespace: shop}, \
        spec: {type: ExternalName, externalName: api.vendor.test}}";
    let ingress = "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: vendor, namespace: shop, \
        annotations: {haptic.rs/backend-protocol: https}}, \
        spec: {ingressClassName: haptic, defaultBackend: {service: {name: vendor, port: {number: 443}}}}}";
    fs::write(
        shop.manifests().join("common/vendor.yaml"),
        format!("{service}\n---\n{ingress}\n"),
    )?;

    let config = shop.manifests().join("common").to_string_lossy().into_owned();
    let report = haptic(&["preflight", "--config-dir", &config, "--resources", &config])?;

    ensure!(
        report.code == 0 && report.out.contains("api.vendor.test"),
        "{}{}",
        report.out,
        report.err
    );
    ensure!(
        !report.err.contains("api.vendor.test"),
        "the list is no finding:\n{}",
        report.err
    );
    Ok(())
}

/// Masks numbers and profile names, which change whenever the libraries do.
fn without_numbers(text: &str) -> String {
    let word = |word: &str| match word.strip_prefix("profile-") {
        Some(_) => "profile-0".to_owned(),
        None => word
            .split(|c: char| c.is_ascii_digit())
            .filter(|part| !part.is_empty())
            .collect::<Vec<_>>()
            .join("0"),
    };
    text.lines()
        .map(|line| line.split(' ').map(word).collect::<Vec<_>>().join(" ") + "\n")
        .collect()
}

#[tokio::test]
#[ignore = "make test"]
async fn status_page_guide_matches_the_output_of_explain() -> Result<()> {
    let shop = Shop::open().await?;
    let guide = repository_path("docs/operations/troubleshooting.md");
    let guide = fs::read_to_string(&guide).with_context(|| format!("read {}", guide.display()))?;
    let mut shown = 0;
    for example in guide.split("```\n$ haptic explain DIR ").skip(1) {
        let (query, rest) = example.split_once('\n').context("the command has no line break")?;
        let expected = rest.split("```").next().unwrap_or_default();
        let query: Vec<&str> = match query.split_once('\'') {
            Some((flag, text)) => vec![flag.trim(), text.trim_end_matches('\'')],
            None => query.split(' ').collect(),
        };
        let outcome = haptic(&with("explain", &directories(&shop), &query))?;
        ensure!(outcome.code == 0, "{}{}", outcome.out, outcome.err);
        let directory = format!("{}/", shop.manifests().display());
        let actual = outcome
            .out
            .replace(&directory, "")
            .replace(shop.address(11).trim_end_matches("11"), "127.0.0.");
        ensure!(
            without_numbers(&actual) == without_numbers(expected),
            "the guide shows\n{expected}\nbut the command prints\n{actual}"
        );
        shown += 1;
    }
    ensure!(shown == 2, "the guide has {shown} examples");
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn failing_validation_test_is_reported_and_exits_with_1() -> Result<()> {
    let shop = Shop::open().await?;
    let test = "  validationTests:\n    has-a-unicorn:\n      fixtures: {}\n      assertions:\n      \
                - {type: contains, pattern: unicorn}\n  extraContext:\n";
    shop.edit(CONFIG, "  extraContext:\n", test)?;
    let outcome = haptic(&with(
        "validate",
        &directories(&shop),
        &["--test", "has-a-unicorn", "--output", "json"],
    ))?;
    ensure!(outcome.code == 1, "{}{}", outcome.out, outcome.err);
    let results: serde_json::Value = serde_json::from_str(&outcome.out)?;
    ensure!(results["failedTests"] == 1, "{results}");
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn render_prints_the_configuration_and_its_files_but_no_key() -> Result<()> {
    let shop = Shop::open().await?;
    let directories = directories(&shop);
    let config = haptic(&with("render", &directories, &[]))?;
    ensure!(
        config.code == 0 && config.out.contains("\nfrontend http from haptic\n"),
        "{}{}",
        config.out,
        config.err
    );
    let map = haptic(&with("render", &directories, &["--file", "maps/path-prefix.map"]))?;
    ensure!(map.out.contains("shop.localhost/ "), "{}", map.out);
    let key = haptic(&with("render", &directories, &["--file", "ssl/default.pem"]))?;
    ensure!(key.code == 2 && !key.out.contains("PRIVATE"), "{}", key.out);
    let out = shop.state().join("rendered");
    let written = haptic(&with("render", &directories, &["--out", &out.to_string_lossy()]))?;
    ensure!(written.code == 0, "{}", written.err);
    let mode = fs::metadata(out.join("ssl/default.pem"))?.permissions().mode();
    ensure!(mode & 0o777 == 0o600, "a private key must have mode 600, not {mode:o}");
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn diff_prints_the_routes_and_then_the_verdict() -> Result<()> {
    let old = Shop::open().await?;
    let new = Shop::open().await?;
    for (path, text) in [
        (CONFIG, old.read(CONFIG)?),
        (haptic_e2e::SLICES, old.read(haptic_e2e::SLICES)?),
    ] {
        new.write(path, &text)?;
    }
    for file in [
        "common/generated/shop-tls.yaml",
        "common/generated/api-tls.yaml",
        "common/generated/default-tls.yaml",
    ] {
        new.write(file, &old.read(file)?)?;
    }
    let from: Vec<String> = directories(&old)
        .into_iter()
        .map(|f| f.replace("--standalone", "--from"))
        .collect();
    let from: Vec<&str> = from.iter().map(String::as_str).collect();
    let same = haptic(&with("diff", &directories(&new), &from))?;
    ensure!(
        same.code == 0 && same.out.starts_with("noop\n"),
        "{}{}",
        same.out,
        same.err
    );
    new.write("standalone/new.yaml", &new.route("new", "new.localhost"))?;
    for (version, verdict, expected) in [
        ("3.4", "runtime\n", "run add backend"),
        ("3.2", "reload\n", "HAProxy 3.2 cannot add a backend at run time"),
    ] {
        let mut rest = from.clone();
        rest.extend(["--haproxy-version", version]);
        let outcome = haptic(&with("diff", &directories(&new), &rest))?;
        let start = format!("+ new.localhost/: public; to shop/new:80\n\n{verdict}");
        ensure!(
            outcome.out.starts_with(&start) && outcome.out.contains(expected),
            "{version}: {}{}",
            outcome.out,
            outcome.err
        );
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn inspect_lists_contracts_and_rejects_other_files() -> Result<()> {
    let path = modules::plugin("policy");
    let policy = haptic(&["plugin", "inspect", &path.to_string_lossy()])?;
    ensure!(
        policy.code == 0 && policy.out.contains("rendered-output validator"),
        "{}{}",
        policy.out,
        policy.err
    );
    ensure!(policy.out.contains("sha256 "), "{}", policy.out);
    let text = haptic(&["plugin", "inspect", &repository_path("Cargo.toml").to_string_lossy()])?;
    ensure!(text.code == 1 && text.err.contains("is not a plugin"), "{}", text.err);
    Ok(())
}

#[test]
#[ignore = "make test"]
fn rbac_quotes_a_namespace_that_kubernetes_would_read_as_a_boolean() -> Result<()> {
    let config = tempfile::Builder::new().suffix(".yaml").tempfile()?;
    let spec =
        "{podSelector: {matchLabels: {app: a}}, credentialsSecretRef: {name: a}, haproxyConfig: {template: global}}";
    let head = "apiVersion: haptic.rs/v1alpha1\nkind: HAProxyTemplateConfig\nmetadata: {name: a}";
    fs::write(&config, format!("{head}\nspec: {spec}\n"))?;
    let rbac = haptic(&[
        "rbac",
        "--namespace",
        "no",
        "--config-file",
        &config.path().to_string_lossy(),
    ])?;
    ensure!(
        rbac.out.contains("namespace: 'no'\n") && !rbac.out.contains(": no\n"),
        "{}{}",
        rbac.out,
        rbac.err
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn prints_crds_functions_version_and_completions() -> Result<()> {
    let crds = haptic(&["crds"])?;
    ensure!(crds.out.contains("kind: HAProxyTemplateConfig\n"), "{}", crds.out);
    ensure!(
        haptic(&["functions"])?.out.contains("map_entry(map, key, value"),
        "the functions must be listed"
    );
    ensure!(
        haptic(&["version"])?.out.starts_with("haptic 0."),
        "the version must be printed"
    );
    for shell in ["bash", "zsh", "fish"] {
        let script = haptic(&["completions", shell])?;
        ensure!(
            script.code == 0 && script.out.contains("explain"),
            "{shell}: {}",
            script.err
        );
    }
    ensure!(
        haptic(&["completions", "dos"])?.code == 2,
        "an unknown shell must be rejected"
    );
    Ok(())
}

/// Returns the first `language` code block after `heading`.
fn block(guide: &Path, heading: &str, language: &str) -> Result<String> {
    let text = fs::read_to_string(guide).with_context(|| format!("read {}", guide.display()))?;
    let after = text.split_once(heading).context("heading not found")?.1;
    let block = after
        .split_once(&format!("```{language}\n"))
        .context("code block not found")?
        .1;
    Ok(block.split_once("```").context("unterminated code block")?.0.to_owned())
}

#[tokio::test]
#[ignore = "make test"]
async fn template_guide_examples_work() -> Result<()> {
    let guide = repository_path("docs/haproxy/templates.md");
    let shop = Shop::open().await?;
    let records = block(&guide, "## Declarations", "jinja")?;
    let secret = "{% set s = resources.secrets.get_single('shop', 'shop-tls') %}\n\
                  {% set crt = s.data['tls.crt'] | b64decode %}\n{% set key = s.data['tls.key'] | b64decode %}\n";
    let snippet: String = format!("{secret}{records}")
        .lines()
        .map(|line| format!("        {line}\n"))
        .collect();
    let snippet = format!("  templateSnippets:\n    backends/90-guide:\n      template: |\n{snippet}");
    shop.edit(CONFIG, "  templateSnippets:\n", &snippet)?;
    let tests: String = block(&guide, "## Validation tests", "yaml")?
        .lines()
        .map(|line| format!("  {line}\n"))
        .collect::<String>();
    shop.edit(CONFIG, "  extraContext:\n", &format!("{tests}  extraContext:\n"))?;
    let outcome = haptic(&with("validate", &directories(&shop), &[]))?;
    // The guide's test has no Secret, although the guide's snippet needs one.
    ensure!(
        outcome.out.contains("a-route-gets-its-backend"),
        "{}{}",
        outcome.out,
        outcome.err
    );
    let config = haptic(&with("render", &directories(&shop), &[]))?;
    ensure!(
        config.out.contains("server web-1 10.0.0.1:8080 weight 100 check"),
        "{}{}",
        config.out,
        config.err
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn documented_override_adds_rules_to_a_backend() -> Result<()> {
    let documented = block(
        &repository_path("docs/routing/ingress.md"),
        "## Overriding a part",
        "yaml",
    )?;
    let indented: String = documented.lines().map(|line| format!("  {line}\n")).collect();
    let shop = Shop::open().await?;
    shop.edit(CONFIG, "  templateSnippets:\n", &indented)?;

    let config = haptic(&with("render", &directories(&shop), &[]))?;
    ensure!(
        config.code == 0 && config.out.contains("timeout server 2m"),
        "{}{}",
        config.out,
        config.err
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn probe_retries_and_reports_the_last_result() -> Result<()> {
    let shop = Shop::open().await?;
    let url = format!("http://{}:9001/path", shop.address(11));
    let good = haptic(&["probe", &url])?;
    ensure!(
        good.code == 0 && good.out.contains("responded with 200"),
        "{}{}",
        good.out,
        good.err
    );
    let other = haptic(&["probe", &url, "--status", "404", "--within", "1"])?;
    ensure!(
        other.code == 1 && other.err.contains("unexpected status 200"),
        "{}{}",
        other.out,
        other.err
    );
    let closed_port = format!("http://{}:9/", shop.address(11));
    let unreachable = haptic(&["probe", &closed_port, "--within", "1"])?;
    ensure!(
        unreachable.code == 1 && unreachable.err.contains("connecting to"),
        "{}{}",
        unreachable.out,
        unreachable.err
    );
    let wrong = haptic(&["probe", "https://shop.localhost/"])?;
    ensure!(
        wrong.code == 2 && wrong.err.contains("is not an http:// URL"),
        "{}{}",
        wrong.out,
        wrong.err
    );
    Ok(())
}
