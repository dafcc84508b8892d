//! The ports that HAProxy binds while pods with different port numbers exist.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{binary, builds};
use serde_json::{Value, json};

use crate::{
    cases::{Case, write_configuration},
    helm::{Helm, NAMESPACE},
};

const MOVED: &str =
    "haproxy.ports.http=9080,haproxy.ports.https=9443,haproxy.tcpServices.postgres.port=6432,metrics.haproxy.port=9404";
const PRIVILEGED: &str = "haproxy.bindPrivilegedPorts=true";

#[test]
#[ignore = "make test-cluster, long"]
fn haproxy_listens_on_the_ports_of_old_and_new_pods() -> Result<()> {
    let helm = Helm::four()?;
    let render = |values: &str| helm.render_with(&Case::named("ports").values(), &["--set", values]);
    let old = render("haproxy.ports.http=8080")?;
    let new = render(MOVED)?;
    let all = "http 8080 9080; https 8443 9443 quic 8443 quic 9443; metrics 8404 9404; tcp:postgres 5432 6432; \
               tcp:smtp 2525";
    // Helm updates the Deployment first, so a new pod can get the old configuration.
    assert_eq!(listeners(&old, &[&old, &new])?, all);
    assert_eq!(listeners(&new, &[&old, &new])?, all);
    let finished = "http 9080; https 9443 quic 9443; metrics 9404; tcp:postgres 6432; tcp:smtp 2525";
    assert_eq!(listeners(&new, &[&new])?, finished);

    let passthrough = render(&format!("{MOVED},config.extraContext.tls_passthrough=true"))?;
    assert!(listeners(&passthrough, &[&old])?.ends_with("; tls 8443 9443"));

    // A port that has passed to another listener is bound only there, also before a new pod exists.
    let swapped = render("haproxy.ports.http=5432,haproxy.tcpServices.postgres.port=8080")?;
    let found = listeners(&swapped, &[&old])?;
    assert!(
        found.starts_with("http 5432;") && found.contains("; tcp:postgres 8080;"),
        "{found}"
    );

    // A pod that cannot bind one of the ports would never become ready.
    let low = render(&format!("haproxy.ports.http=80,{PRIVILEGED}"))?;
    let high = render(PRIVILEGED)?;
    assert!(listeners(&high, &[&low, &high])?.starts_with("http 80 8080;"));
    assert!(listeners(&old, &[&low, &old])?.starts_with("http 8080;"));
    Ok(())
}

/// Renders the configuration of `release` with one HAProxy pod of each of `running`, and lists each frontend's ports.
fn listeners(release: &[Value], running: &[&[Value]]) -> Result<String> {
    let directory = tempfile::tempdir().context("create a temporary directory")?;
    write_configuration(release, directory.path())?;
    for (number, objects) in running.iter().enumerate() {
        write_pod(objects, &format!("pod-{number}"), directory.path())?;
    }
    let mut command = Command::new(binary());
    command
        .arg("render")
        .arg(directory.path())
        .arg("--haproxy")
        .arg(builds(&["3.4"]).remove(0).path);
    let output = command.output().context("run haptic render")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let text = String::from_utf8(output.stdout).context("decode stdout")?;
    let mut frontends = Vec::new();
    for section in text.split("\nfrontend ").skip(1) {
        let addresses = section
            .lines()
            .filter_map(|line| line.trim().strip_prefix("bind ")?.split(' ').next());
        let port = |address: &str| {
            let prefix = if address.contains("quic") { "quic " } else { "" };
            Some(format!("{prefix}{}", address.rsplit(':').next()?.parse::<u16>().ok()?))
        };
        let mut ports: Vec<_> = addresses
            .filter(|address| !address.contains("abns"))
            .filter_map(port)
            .collect();
        ports.sort();
        ports.dedup();
        if !ports.is_empty() {
            frontends.push(format!(
                "{} {}",
                section.split(' ').next().unwrap_or_default(),
                ports.join(" ")
            ));
        }
    }
    frontends.sort();
    Ok(frontends.join("; "))
}

fn write_pod(release: &[Value], name: &str, directory: &Path) -> Result<()> {
    let is_haproxy = |object: &&Value| object["kind"] == "Deployment" && object["metadata"]["name"] == "haptic-haproxy";
    let template = &release.iter().find(is_haproxy).context("no Deployment was rendered")?["spec"]["template"];
    let metadata = json!({ "name": name, "namespace": NAMESPACE, "labels": template["metadata"]["labels"] });
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"] });
    fs::write(directory.join(format!("{name}.yaml")), pod.to_string()).context("write a pod")
}
