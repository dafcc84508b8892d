//! Tests `haptic plugin pull`, and `run` with an image, against a real registry and cosign.

use std::{fs, os::unix::fs::PermissionsExt as _};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{Cosign, Curl, Network, PASSWORD, RegistryAccess, RegistryStorage, SignatureFormat, USER};

use super::{Author, PORT, sha256};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn pull_writes_only_a_verified_module() -> Result<()> {
    let network = Network::claim()?;
    let storage = RegistryStorage::new((network.address(1), PORT).into(), RegistryAccess::Open)?;
    let _registry = storage.start().await?;
    let author = Author::new()?;
    let image = storage.image("acme/pages:1");
    author.run_ok(&["pull", "error-file"])?;
    let digest = sha256(&author.at("error-file.wasm"))?;
    let pushed = author.run_ok(&["push", "error-file.wasm", &image])?;
    let by_digest = pushed
        .out
        .lines()
        .find_map(|line| line.strip_prefix("# pushed "))
        .context("no pushed image")?;
    let cosign = Cosign::with_new_key()?;
    let other = Cosign::with_new_key()?;
    fs::write(author.at("cosign.pub"), cosign.public_key()?)?;
    fs::write(author.at("other.pub"), other.public_key()?)?;
    let rejects = |flag: &str, value: &str, expected: &str| -> Result<()> {
        let pulled = author.run(&["pull", &image, flag, value])?;
        ensure!(
            pulled.code == 1 && pulled.err.contains(expected),
            "{flag}: {}: {}",
            pulled.code,
            pulled.err
        );
        ensure!(
            !author.at("pages.wasm").exists(),
            "{flag}: an unverified module was written"
        );
        Ok(())
    };
    rejects("--cosign-key", "cosign.pub", "has no cosign signature")?;
    cosign.sign(by_digest, SignatureFormat::Bundle)?;
    rejects("--cosign-key", "other.pub", "another key")?;
    rejects("--sha256", &"0".repeat(64), &digest)?;

    let pulled = author.run_ok(&["pull", &image, "--sha256", &digest, "--cosign-key", "cosign.pub"])?;
    ensure!(sha256(&author.at("pages.wasm"))? == digest, "the module was modified");
    for expected in [by_digest, &format!("sha256: {digest}"), "cosignKey:"] {
        ensure!(pulled.out.contains(expected), "{expected} is not in\n{}", pulled.out);
    }
    let unverified = author.run_ok(&["pull", &image, "--out", "copy.wasm"])?;
    ensure!(
        sha256(&author.at("copy.wasm"))? == digest && unverified.err.contains("not checked"),
        "{}",
        unverified.err
    );
    let missing = author.run(&["pull", &storage.image("acme/pages:2")])?;
    ensure!(
        missing.code == 2 && missing.err.contains("was not found"),
        "{}",
        missing.err
    );

    fs::write(
        author.at("503.http"),
        "HTTP/1.1 503 Busy\r\nContent-Length: 9\r\n\r\nno",
    )?;
    let ran = author.run(&[
        "run",
        &image,
        "503.http",
        "--cosign-key",
        "cosign.pub",
        "--limits",
        "timeout=30s",
    ])?;
    ensure!(ran.code == 1 && ran.err.contains("503.http:2:"), "{}", ran.err);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn a_pushed_data_file_is_the_layer_of_its_image() -> Result<()> {
    let network = Network::claim()?;
    let address = std::net::SocketAddr::from((network.address(1), PORT));
    let storage = RegistryStorage::new(address, RegistryAccess::Open)?;
    let _registry = storage.start().await?;
    let author = Author::new()?;
    let image = storage.image("acme/list:1");
    fs::write(author.at("list.txt"), "a list")?;
    let rejected = author.run(&["push", "list.txt", &image])?;
    ensure!(
        rejected.code == 1 && rejected.err.contains("--data"),
        "{}",
        rejected.err
    );
    let digest = sha256(&author.at("list.txt"))?;
    let pushed = author.run_ok(&["push", "--data", "list.txt", &image])?;
    ensure!(
        pushed.out.contains("name: list.txt") && pushed.out.contains(&digest),
        "{}",
        pushed.out
    );
    let manifest = Curl::new(address, &format!("http://{address}/v2/acme/list/manifests/1"))
        .header("Accept: application/vnd.oci.image.manifest.v1+json");
    let manifest: serde_json::Value = serde_json::from_str(&manifest.send().await?.body)?;
    ensure!(
        manifest["layers"][0]["digest"] == format!("sha256:{digest}"),
        "{manifest}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn push_and_pull_use_docker_credential_helpers() -> Result<()> {
    let network = Network::claim()?;
    let address = std::net::SocketAddr::from((network.address(1), PORT));
    let storage = RegistryStorage::new(address, RegistryAccess::Private)?;
    let _registry = storage.start().await?;
    let helpers = tempfile::tempdir()?;
    let response = format!(r#"{{"Username": "{USER}", "Secret": "{PASSWORD}"}}"#);
    for (name, script) in [
        (
            "works",
            format!(r#"read -r server; [ "$1 $server" = "get {address}" ] && echo '{response}'"#),
        ),
        (
            "empty",
            "echo credentials not found in native keychain; exit 1".to_owned(),
        ),
        ("locked", "echo the keychain is locked; exit 1".to_owned()),
        ("garbled", format!("echo '\"{PASSWORD}\"'")),
    ] {
        let path = helpers.path().join(format!("docker-credential-{name}"));
        fs::write(&path, format!("#!/bin/sh\n{script}\n"))?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    }
    let author = Author::with_path(helpers.path())?;
    let image = storage.image("acme/pages:1");
    fs::create_dir(author.at("docker"))?;
    let config = author.at("docker/config.json");
    fs::write(
        &config,
        format!(r#"{{"credsStore": "locked", "credHelpers": {{"{address}": "works"}}}}"#),
    )?;
    author.run_ok(&["pull", "error-file"])?;
    author.run_ok(&["push", "error-file.wasm", &image])?;
    for (store, code, expected) in [
        ("works", 0, "wrote pages.wasm"),
        ("empty", 2, "run `docker login "),
        ("locked", 2, "the keychain is locked"),
        ("garbled", 2, "did not print JSON"),
        ("absent", 2, "`docker-credential-absent` is not in PATH"),
        ("../works", 2, "is not a helper name"),
    ] {
        fs::write(&config, format!(r#"{{"credsStore": "{store}"}}"#))?;
        let pulled = author.run(&["pull", &image])?;
        ensure!(
            pulled.code == code && pulled.err.contains(expected),
            "{store}: {}: {}",
            pulled.code,
            pulled.err
        );
        ensure!(
            !format!("{}{}", pulled.out, pulled.err).contains(PASSWORD),
            "{store}: the password was printed"
        );
    }
    Ok(())
}
