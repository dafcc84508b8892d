//! `haptic preflight` checks a configuration against the cluster's objects before it is applied.

use std::{
    fs,
    path::Path,
    process::{Command, Output},
};

use anyhow::{Context as _, Result};
use haptic_e2e::{Certificate, binary, builds, cluster::TestEnv, ingress};
use serde_json::{Value, json};

/// Runs `haptic preflight` and returns its exit code, stdout and stderr.
fn preflight(env: &TestEnv, config: &Path) -> Result<(i32, String, String)> {
    let mut command = Command::new(binary());
    command
        .args(["preflight", "--config-dir"])
        .arg(config)
        .arg("--kubeconfig")
        .arg(env.cluster().kubeconfig());
    command.arg("--haproxy").arg(builds(&["3.4"]).remove(0).path);
    let Output { status, stdout, stderr } = command.output().context("run haptic preflight")?;
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    Ok((
        status.code().context("haptic was killed by a signal")?,
        text(stdout),
        text(stderr),
    ))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn validates_cluster_objects_without_a_controller() -> Result<()> {
    let env = TestEnv::open("preflight").await?;
    for (name, host) in [
        ("shop-tls", "shop.localhost"),
        ("api-tls", "api.shop.localhost"),
        ("default-tls", "x.localhost"),
    ] {
        env.apply_text(&Certificate::issue(host)?.manifest(name)).await?;
    }
    for part in ["common/services.yaml", "common/ingresses.yaml"] {
        env.apply(&env.example(part)?).await?;
    }
    let directory = tempfile::tempdir().context("create a temporary directory")?;
    let write = |name: &str, objects: &[Value]| {
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
        fs::write(directory.path().join(name), list.to_string()).context("write manifests")
    };
    for (number, part) in ["common/libraries", "common/plugins.yaml"].into_iter().enumerate() {
        write(&format!("{number}.yaml"), &env.example(part)?)?;
    }
    let mut config = env.example("cluster/config.yaml")?;
    write("config.yaml", &config)?;
    let (code, output, errors) = preflight(&env, directory.path())?;
    assert!(code == 0 && output.contains("0 units skipped"), "{output}{errors}");
    assert!(
        output.contains("ingresses: 2 objects (networking.k8s.io/v1)"),
        "{output}"
    );

    let mut installed = config[0].clone();
    installed["spec"]["extraContext"]["legacy_tls_ciphers"] = true.into();
    env.apply(&env.example("cluster/namespaces.yaml")?).await?;
    env.apply(&[installed]).await?;
    let (code, output, errors) = preflight(&env, directory.path())?;
    assert!(
        code == 0 && errors.contains("legacy_tls_ciphers (true to unset)"),
        "{output}{errors}"
    );

    let hostile = [("haptic.rs/backend-protocol", "evil\n  http-request deny")];
    env.apply_text(&ingress("hostile", "hostile.localhost", "/", &hostile, "web"))
        .await?;
    let (code, output, errors) = preflight(&env, directory.path())?;
    assert!(code == 1 && output.contains("1 units skipped"), "{output}{errors}");
    assert!(errors.contains(&format!("Ingress {}/hostile", env.shop())), "{errors}");

    // The controller would wait for a kind whose CRD is not installed.
    let watched = json!({ "apiVersion": "preflight.example.com/v1", "resources": "gizmos" });
    config[0]["spec"]["watchedResources"]["gizmos"] = watched;
    write("config.yaml", &config)?;
    let (code, output, errors) = preflight(&env, directory.path())?;
    assert!(
        code == 1 && output.contains("gizmos: 0 objects (not read)"),
        "{output}{errors}"
    );
    assert!(errors.contains("watchedResources.gizmos cannot be read"), "{errors}");
    config[0]["spec"]["watchedResources"]["gizmos"]["optional"] = true.into();
    write("config.yaml", &config)?;
    let (_, output, _) = preflight(&env, directory.path())?;
    assert!(output.contains("gizmos: 0 objects (optional, not served)"), "{output}");
    env.close().await
}
