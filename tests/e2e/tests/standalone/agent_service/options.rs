//! Invalid listener and TLS options, and their error messages.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Subject, binary};

use super::pod::Pod;

fn startup_error(pod: &Pod, options: &[&str]) -> Result<String> {
    let mut command = Command::new(binary());
    command.arg("agent");
    for (name, directory) in [("--base-dir", "base"), ("--state-dir", "state"), ("--run-dir", "run")] {
        command.arg(name).arg(pod.path(directory));
    }
    let output = command
        .arg("--haproxy")
        .arg(&pod.haproxy.path)
        .args(options)
        .output()
        .context("run haptic")?;
    ensure!(output.status.code() == Some(2), "{options:?}: {output:?}");
    ensure!(
        !pod.path("base").exists(),
        "{options:?}: the base directory must not be created"
    );
    Ok(String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
#[ignore = "make test-proxy"]
fn rejects_invalid_listener_and_tls_options() -> Result<()> {
    let pod = Pod::prepare()?;
    let file = |name: &str| pod.volume.path(name).to_string_lossy().into_owned();
    let certificate = file("tls.crt");
    let key = file("tls.key");
    let ca = file("ca.crt");
    let controllers = pod.path("controller.crt").to_string_lossy().into_owned();
    let subject = Subject::controller().named("haptic-agent");
    std::fs::write(&controllers, pod.ca.issue(&subject)?.certificate)?;
    let tls = ["--tls-cert", &certificate, "--tls-key", &key, "--client-ca", &ca];
    let with = |more: &[&'static str]| -> Vec<&str> { tls.iter().copied().chain(more.iter().copied()).collect() };
    let invalid_certificate = format!("invalid TLS file {ca}");
    let cases = [
        (
            vec!["--listen", "127.0.0.1:0"],
            "to allow that on a loopback address, use --insecure-loopback",
        ),
        (
            vec!["--listen", "0.0.0.0:0"],
            "needs --tls-cert, --tls-key and --client-ca",
        ),
        (
            vec!["--listen", "0.0.0.0:0", "--insecure-loopback"],
            "requires a loopback address",
        ),
        (
            vec!["--listen", "[::]:0", "--insecure-loopback"],
            "requires a loopback address",
        ),
        (
            vec!["--listen", "127.0.0.1:0", "--tls-cert", &certificate],
            "--tls-key and --client-ca is missing",
        ),
        (
            with(&["--listen", "127.0.0.1:0", "--insecure-loopback"]),
            "cannot be combined with the certificate files",
        ),
        (with(&[]), "add --listen ADDRESS:PORT"),
        (vec!["--insecure-loopback"], "add --listen ADDRESS:PORT"),
        (
            with(&["--listen", "127.0.0.1:0", "--client-name", "haptic-agent"]),
            "the certificate includes the peer's name",
        ),
        (
            vec![
                "--listen",
                "127.0.0.1:0",
                "--tls-cert",
                &controllers,
                "--tls-key",
                &key,
                "--client-ca",
                &ca,
            ],
            "extended key usage \"server auth\"",
        ),
        (
            vec![
                "--listen",
                "127.0.0.1:0",
                "--tls-cert",
                &ca,
                "--tls-key",
                &key,
                "--client-ca",
                &ca,
            ],
            invalid_certificate.as_str(),
        ),
        (
            vec![
                "--listen",
                "127.0.0.1:0",
                "--tls-cert",
                "/nowhere/tls.crt",
                "--tls-key",
                &key,
                "--client-ca",
                &ca,
            ],
            "could not read /nowhere/tls.crt",
        ),
    ];
    for (options, expected) in cases {
        let stderr = startup_error(&pod, &options)?;
        ensure!(stderr.contains(expected), "{options:?}: {stderr}");
        ensure!(
            stderr.starts_with("error: ") && stderr.trim_end().lines().count() == 1,
            "{options:?}: {stderr}"
        );
    }
    Ok(())
}
