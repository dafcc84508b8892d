//! `request` assertions in `haptic validate`, which run a real HAProxy in a sandbox.

use std::{
    fs,
    io::ErrorKind,
    net::TcpListener,
    os::unix::net::UnixListener,
    path::Path,
    process::{Command, Output},
};

use anyhow::{Context as _, Result};
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, binary, builds, on_haproxy};
use serde_json::Value;

use crate::product::{
    haproxy,
    workspace::{MANIFESTS, Workspace},
};

const LUA_AND_SOCKETS: &str = include_str!("request_tests/lua_and_sockets.yaml");

on_haproxy!(features:
    #[ignore = "make test-proxy, long"]
    requests_pass_through_lua_and_sockets_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    requests_pass_through_lua_and_sockets_on_3_4 = "3.4",
);

fn validate(command: &mut Command, directory: impl AsRef<Path>, haproxy: impl AsRef<Path>) -> Result<(Output, Value)> {
    command
        .args(["--output", "json", "--standalone"])
        .arg(directory.as_ref())
        .arg("--haproxy")
        .arg(haproxy.as_ref());
    let output = command.output().context("run haptic validate")?;
    let report = serde_json::from_slice(&output.stdout).with_context(|| format!("parse the report of {output:?}"))?;
    Ok((output, report))
}

fn haptic(requests: &str) -> Command {
    let mut command = Command::new(binary());
    command.args(["validate", "--requests", requests]);
    command
}

/// Returns the error of each assertion of a test, or an empty string if it passed.
fn errors<'a>(report: &'a Value, name: &str) -> Vec<&'a str> {
    let test = report["tests"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|test| test["testName"] == name);
    let assertions = test
        .and_then(|test| test["assertions"].as_array())
        .into_iter()
        .flatten();
    assertions
        .map(|assertion| assertion["error"].as_str().unwrap_or_default())
        .collect()
}

/// Writes the configuration, with a port and a directory that belong to this test.
fn workspace(port: u16) -> Result<Workspace> {
    let workspace = Workspace::new()?;
    let config = LUA_AND_SOCKETS
        .replace("OUTSIDE_PORT", &port.to_string())
        .replace("OUTSIDE", &workspace.path("outside"));
    workspace.write_manifest("config.yaml", &config)?;
    Ok(workspace)
}

#[allow(clippy::unused_async, reason = "`on_haproxy!` awaits its scenario")]
async fn features(haproxy: HaproxyBuild) -> Result<()> {
    let tcp = TcpListener::bind("127.0.0.1:0")?;
    let workspace = workspace(tcp.local_addr()?.port())?;
    let unix = UnixListener::bind(workspace.path("outside.sock"))?;
    fs::write(workspace.path("outside.txt"), "private")?;
    let (output, report) = validate(&mut haptic("always"), workspace.path(MANIFESTS), haproxy.path)?;

    assert_eq!(errors(&report, "passes"), [""; 7], "{report:#}");
    assert_eq!(errors(&report, "is-confined"), [""; 4], "{report:#}");
    tcp.set_nonblocking(true)?;
    unix.set_nonblocking(true)?;
    assert_eq!(
        tcp.accept().err().map(|error| error.kind()),
        Some(ErrorKind::WouldBlock)
    );
    assert_eq!(
        unix.accept().err().map(|error| error.kind()),
        Some(ErrorKind::WouldBlock)
    );

    let expected = [
        "the status is 200, expected 404",
        "the backends are [web], expected api",
        "header x-port is \"80\", expected absent",
        "path is \"/\", expected \"/other\"",
        "was not found in the body",
        "no mock server received a request",
        "no listener *:81",
        "`expect` is missing",
        "need `type: request`",
        "this Lua action fails",
    ];
    let found = errors(&report, "fails");
    assert_eq!(
        (output.status.code(), found.len()),
        (Some(1), expected.len()),
        "{report:#}"
    );
    for (found, expected) in found.iter().zip(expected) {
        assert!(found.contains(expected), "`{expected}` is missing from: {found}");
    }
    let start = errors(&report, "does-not-start").concat();
    assert!(start.contains("did not start") && start.contains("nonsense"), "{start}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn skipped_requests_are_reported_and_fail_only_if_required() -> Result<()> {
    let workspace = workspace(9)?;
    let run = |mut command: Command| validate(command.args(["--test", "passes"]), workspace.path(MANIFESTS), haproxy());
    // The limit applies only within the new user namespace.
    let script = r#"echo 0 > /proc/sys/user/max_user_namespaces && exec "$0" "$@""#;
    let without_namespaces = |requests: &str| {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "sh", "-c", script]).arg(binary());
        command.args(["validate", "--requests", requests]);
        command
    };
    for (command, warnings) in [(haptic("never"), 0), (without_namespaces("auto"), 1)] {
        let (output, report) = run(command)?;
        assert!(
            output.status.success() && report["skippedAssertions"] == 7,
            "{report:#}"
        );
        assert_eq!(
            String::from_utf8_lossy(&output.stderr).matches("were skipped").count(),
            warnings,
            "{output:?}"
        );
    }
    let (output, report) = run(without_namespaces("always"))?;
    assert!(
        !output.status.success() && errors(&report, "passes")[0].contains("namespaces"),
        "{report:#}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn requests_run_beside_the_live_haproxy_and_the_load_gate_skips_them() -> Result<()> {
    let shop = Shop::open().await?;
    let server = shop.address(31);
    let test = format!(
        "
  validationTests:
    routes:
      fixtures:
        ingressclasses: [{{metadata: {{name: test}}, spec: {{controller: haptic.rs/ingress}}}}]
        services: [{{metadata: {{namespace: shop, name: new}}, spec: {{ports: [{{name: http, port: 80}}]}}}}]
        endpointslices:
          - metadata: {{namespace: shop, name: new, labels: {{kubernetes.io/service-name: new}}}}
            addressType: IPv4
            ports: [{{name: http, port: 9003}}]
            endpoints: [{{addresses: [{server}]}}]
        ingresses:
          - metadata: {{namespace: shop, name: new}}
            spec:
              ingressClassName: test
              defaultBackend: {{service: {{name: new, port: {{number: 80}}}}}}
      assertions:
        - type: request
          request: {{host: new.example, path: //a/../b?c, source: 10.20.0.7, tls: true}}
          expect:
            status: 200
            backend: shop_new_new_80
            backendRequest:
              server: {server}:9003
              path: /b?c
              headers: {{X-Forwarded-For: 10.20.0.7, X-Forwarded-Proto: https, X-Shop-Network: office}}
"
    );
    shop.write(CONFIG, &(shop.read(CONFIG)? + &test))?;
    let haproxy = builds(&["3.4"]).remove(0);
    let live = Haptic::serve(&shop, &haproxy).await?;
    live.wait_for_message(0, &["load gate skips request assertions"]).await;
    let mut command = haptic("always");
    let (output, report) = validate(
        command.args(["--test", "routes"]),
        shop.manifests().join("common"),
        haproxy.path,
    )?;
    assert!(
        output.status.success() && errors(&report, "routes") == [""],
        "{report:#}"
    );
    assert_eq!(shop.backend("new-1").served(), 0);
    Ok(())
}
