//! With `--output json`, standard output is JSON, whatever the outcome.

use anyhow::{Context as _, Result};
use haptic_e2e::get;
use haptic_test_support::repository_path;
use serde_json::{Value, json};

use super::{Running, line_with, with_manifests, with_own_address};

#[test]
#[ignore = "make test-proxy"]
fn results_are_one_json_object() -> Result<()> {
    let directory = with_manifests()?;
    for (command, pointer, expected) in [
        ("init $'new\\xff'", "/written/0", json!("new\u{fffd}/config.yaml")),
        (
            "validate m --requests never --test ingress-renders-the-same-twice",
            "/valid",
            json!(true),
        ),
        (
            "render m --file maps/path-prefix.map",
            "/content",
            json!("app.localhost/ default_app_app_http\n"),
        ),
        ("render m --resources", "/resources", json!({})),
        ("render m --out out", "/findings", json!([])),
        ("diff m --from m", "/changedFiles", json!([])),
        ("explain m --line 'backend default_app_app_http'", "/total", json!(1)),
        ("preflight m --resources m", "/output/skippedUnits", json!(0)),
        ("rbac m", "/items/0/kind", json!("ServiceAccount")),
        (
            "webhook-configuration m",
            "/items/1/kind",
            json!("ValidatingWebhookConfiguration"),
        ),
        ("crds", "/items/0/kind", json!("CustomResourceDefinition")),
        ("library list", "/libraries/0/name", json!("base")),
        ("library show ssl", "/metadata/name", json!("ssl")),
        (
            "library show ssl --snippet global/50-ssl",
            "/name",
            json!("global/50-ssl"),
        ),
        (
            "library export libraries ssl",
            "/written",
            json!(["libraries/ssl.yaml"]),
        ),
        (
            &format!(
                "library pack {}",
                repository_path("charts/library-sources/tcp").display()
            ),
            "/metadata/name",
            json!("tcp"),
        ),
        ("demo-secret a.example --name tls", "/type", json!("kubernetes.io/tls")),
        ("doctor", "/checks/0/status", json!("ok")),
        ("functions", "/filters/0/name", json!("b64decode")),
        ("completions bash", "/shell", json!("bash")),
        ("version", "/version", json!(env!("CARGO_PKG_VERSION"))),
    ] {
        let out = directory.ok(&format!("haptic {command} --output json"))?;
        let result: Value = serde_json::from_str(&out).with_context(|| format!("{command}: {out}"))?;
        assert_eq!(result.pointer(pointer), Some(&expected), "{command}: {out}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn failures_are_one_json_object_and_one_message() -> Result<()> {
    let (directory, network) = with_own_address()?;
    directory.ok("echo 'a: [' >broken.yaml")?;
    let closed = format!("probe http://{}:1 --within 1", network.address(1));
    for (command, code, message) in [
        ("validate missing", 2, "No such file"),
        ("validate m --haproxy ./missing", 2, "No such file"),
        ("validate m --no-such-flag", 2, "unexpected argument"),
        ("render broken.yaml", 1, "not valid YAML"),
        ("render m --file missing", 2, "is not a rendered file"),
        ("explain broken.yaml --line 1", 1, "not valid YAML"),
        ("diff m --state missing", 2, "missing/run/agent.sock"),
        ("preflight broken.yaml --resources m", 1, "not valid YAML"),
        ("rbac broken.yaml", 1, "not valid YAML"),
        ("webhook-configuration broken.yaml", 1, "not valid YAML"),
        ("migrate broken.yaml", 2, "not valid YAML"),
        ("migrate --kubeconfig missing", 2, "No such file"),
        (
            "migrate compare broken.yaml --old a.invalid --new b.invalid",
            2,
            "not valid YAML",
        ),
        ("run missing", 1, "No such file"),
        ("agent health missing.sock", 2, "missing.sock"),
        ("init m", 2, "already exists"),
        ("library show nginx", 2, "no library `nginx`"),
        (&closed, 1, "was not ready"),
    ] {
        let outcome = directory.run(&format!("haptic {command} -o json"))?;
        let result: Value = serde_json::from_str(&outcome.out).with_context(|| format!("{command}: {outcome:?}"))?;
        assert!(
            result["error"].as_str().is_some_and(|error| error.contains(message)),
            "{command}: {outcome:?}"
        );
        assert!(result["findings"].is_array(), "{command}: {outcome:?}");
        let errors = outcome
            .err
            .lines()
            .filter(|line| line.starts_with("error") || line.contains("ERROR"))
            .count();
        assert_eq!(
            (outcome.code, errors, outcome.err.matches(message).count()),
            (code, 1, 1),
            "{command}: {outcome:?}"
        );
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn long_running_commands_write_only_json_lines() -> Result<()> {
    let (directory, network) = with_own_address()?;
    let ip = network.address(1);
    let start = |script: &str| Running::start(directory.shell(&format!("exec haptic {script}"))?);
    let _echo = start(&format!("echo {ip}:9000=app -o json &>echo.log"))?;
    line_with(&directory, "echo.log", "listening").await;
    let once = directory.run("haptic run m --once --state \"$PWD/a\" -o json 2>once.log")?;
    assert_eq!(
        serde_json::from_str::<Value>(&once.out)?["pods"][0]["outcome"],
        "serving",
        "{once:?}"
    );

    let _haptic = start("run m --state \"$PWD/a\" -o json >out.log 2>run.log")?;
    line_with(&directory, "run.log", "reconciled").await;
    assert_eq!(get((ip, 8080).into(), "app.localhost", "/").await?.status, 200);
    line_with(&directory, "out.log", "app.localhost").await;
    for (command, pointer, expected) in [
        ("agent health a/run/agent.sock".to_owned(), "/ready", json!(true)),
        (format!("probe http://{ip}:8080/"), "/status", json!(200)),
    ] {
        let result: Value = serde_json::from_str(&directory.ok(&format!("haptic {command} -o json"))?)?;
        assert_eq!(result.pointer(pointer), Some(&expected), "{command}");
    }
    for file in ["echo.log", "once.log", "out.log", "run.log"] {
        for line in directory.read(file).lines() {
            serde_json::from_str::<Value>(line).with_context(|| format!("{file}: {line}"))?;
        }
    }
    Ok(())
}
