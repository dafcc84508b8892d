//! The release archive, `make install`, and the checks that keep a build or an image from being incomplete.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::binary;
use haptic_test_support::modules::{BuiltinPlugin, builtin_plugins};

use crate::new_user::{repository, succeed, take_first_steps};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const FILES: [&str; 9] = [
    "bin/haptic",
    "lib/systemd/system/haptic.service",
    "lib/sysusers.d/haptic.conf",
    "share/bash-completion/completions/haptic",
    "share/doc/haptic/LICENSE",
    "share/fish/vendor_completions.d/haptic.fish",
    "share/man/man1/haptic-run.1",
    "share/man/man1/haptic.1",
    "share/zsh/site-functions/_haptic",
];

/// Copies the binary under test without its debug information, which would take long to compress.
fn stripped(directory: &Path) -> Result<PathBuf> {
    let copy = directory.join("stripped");
    succeed(Command::new("strip").arg("-o").args([&copy, &binary()]))?;
    Ok(copy)
}

fn make(target: &str, variables: &[(&str, &Path)], umask: &str) -> Result<String> {
    let mut command = Command::new("sh");
    command
        .args(["-c", "umask $0 && exec make \"$@\"", umask, target])
        .current_dir(repository());
    command.args(
        variables
            .iter()
            .map(|(name, value)| format!("{name}={}", value.display())),
    );
    succeed(command.env("GZIP_LEVEL", "1"))
}

fn check_files(prefix: &Path) -> Result<()> {
    // In the checkout, these two are behind symbolic links.
    let charts = [
        "haptic/libraries/base.yaml",
        "haptic-crds/definitions/haptic.rs_haproxytemplateconfigs.yaml",
    ]
    .map(|file| format!("share/haptic/charts-{VERSION}/{file}"));
    for file in FILES.into_iter().chain(charts.iter().map(String::as_str)) {
        let metadata = fs::metadata(prefix.join(file)).with_context(|| format!("find {file}"))?;
        assert!(
            metadata.len() > 0 && metadata.permissions().mode() & 0o066 == 0o044,
            "{file}: {metadata:?}"
        );
    }
    Ok(())
}

/// Runs a command that must fail and returns its stderr.
fn fail(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("run {command:?}"))?;
    ensure!(!output.status.success(), "{command:?} unexpectedly succeeded");
    Ok(String::from_utf8_lossy(&output.stderr).into_owned())
}

fn write_script(path: &Path, body: &str) -> Result<()> {
    fs::create_dir_all(path.parent().context("the script has no directory")?)?;
    // A file that this process has opened for writing cannot be executed while another thread forks.
    let script = "printf '#!/bin/sh\\n%s\\n' \"$1\" >\"$0\" && chmod +x \"$0\"";
    succeed(Command::new("sh").args(["-c", script]).arg(path).arg(body)).map(|_| ())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn the_archive_is_reproducible_and_works_for_a_new_user() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let haptic = stripped(directory.path())?;
    let [first, second] = ["first", "second"].map(|name| directory.path().join(name));
    make("package", &[("BINARY", &haptic), ("OUT", &first)], "022")?;
    make("package", &[("BINARY", &haptic), ("OUT", &second)], "077")?;
    assert_eq!(
        fs::read_to_string(first.join("SHA256SUMS"))?,
        fs::read_to_string(second.join("SHA256SUMS"))?
    );
    succeed(
        Command::new("sha256sum")
            .args(["--check", "SHA256SUMS"])
            .current_dir(&first),
    )?;

    let name = format!("haptic-{VERSION}-linux-{}", std::env::consts::ARCH);
    succeed(
        Command::new("tar")
            .args(["-xpzf", &format!("{name}.tar.gz")])
            .current_dir(&first),
    )?;
    check_files(&first.join(&name))?;
    let licences = fs::read_to_string(first.join(&name).join("share/doc/haptic/THIRD-PARTY-LICENSES"))?;
    assert!(
        licences.contains("\nwasmtime "),
        "the archive lacks the crates' licences"
    );
    take_first_steps(&first.join(name).join("bin/haptic")).await
}

#[test]
#[ignore = "make test-tools"]
fn make_install_honours_prefix_and_destdir() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let haptic = stripped(directory.path())?;
    let [prefix, staging] = ["prefix", "staging"].map(|name| directory.path().join(name));
    make(
        "install",
        &[("BINARY", &haptic), ("PREFIX", &prefix), ("DESTDIR", &staging)],
        "077",
    )?;
    assert!(!prefix.exists());
    fs::rename(staging.join(prefix.strip_prefix("/")?), &prefix)?;
    check_files(&prefix)?;
    let unit = prefix.join("lib/systemd/system/haptic.service");
    assert!(fs::read_to_string(&unit)?.contains(&format!("\nExecStart={}/bin/haptic run ", prefix.display())));

    // systemd only warns about an unknown setting.
    let verified = Command::new("systemd-analyze")
        .args(["verify", "--man=no"])
        .arg(&unit)
        .output();
    let verified = verified.context("run systemd-analyze: install the package systemd")?;
    let messages = String::from_utf8_lossy(&verified.stderr);
    assert!(
        verified.status.success() && !messages.contains("haptic.service"),
        "{messages}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn the_binary_has_its_allocator_settings() -> Result<()> {
    let output = Command::new(binary())
        .arg("version")
        .env("_RJEM_MALLOC_CONF", "confirm_conf:true")
        .output()?;
    let settings = String::from_utf8_lossy(&output.stderr);
    assert!(
        settings.contains("global variable malloc_conf): \"narenas:2,"),
        "{settings}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn plugins_contain_no_path_of_the_builder() {
    let checkout = format!("{}/sdk/", repository().display());
    for &BuiltinPlugin { name, module, .. } in builtin_plugins() {
        let text = String::from_utf8_lossy(module);
        for path in [&checkout, "/registry/src/", "/lib/rustlib/", "/release/build/"] {
            assert!(!text.contains(path), "{name} contains {path}");
        }
    }
}

#[test]
#[ignore = "make test-tools"]
fn building_plugins_without_the_wasm_target_names_the_fix() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let rustc = directory.path().join("rustc");
    write_script(
        &rustc,
        &format!("exec rustc --sysroot {} \"$@\"", directory.path().display()),
    )?;
    let mut command = Command::new(repository().join("plugins/build.sh"));
    let error = fail(
        command
            .args(["out", "target"])
            .current_dir(directory.path())
            .env("RUSTC", rustc),
    )?;
    assert!(error.contains("rustup target add wasm32-wasip2"), "{error}");
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn a_push_with_a_key_rejects_images_that_are_not_a_signed_release() -> Result<()> {
    let out = tempfile::tempdir()?;
    fs::create_dir(out.path().join("images"))?;
    fs::write(out.path().join("images/index.json"), format!("\"haptic:{VERSION}\""))?;
    let mut push = Command::new(repository().join("host/haptic/packaging/push.sh"));
    let error = fail(push.arg(out.path()).arg("127.0.0.1:1").env("COSIGN_KEY", "cosign.key"))?;
    assert!(error.contains("not a signed release"), "{error}");
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn images_reject_an_haproxy_without_package_records() -> Result<()> {
    let directory = tempfile::tempdir()?;
    write_script(
        &directory.path().join("3.0/haproxy"),
        "echo HAProxy version 3.0.1-1 2024/06/10",
    )?;
    let mut command = Command::new(repository().join("host/haptic/packaging/images.sh"));
    let error = fail(
        command
            .arg(binary())
            .arg(directory.path())
            .arg(directory.path().join("out")),
    )?;
    assert!(error.contains("no HAProxy 3.0 with the records"), "{error}");
    Ok(())
}

#[test]
#[ignore = "make test"]
fn the_sbom_has_the_crates_of_the_binary_the_plugins_and_the_request_engine() -> Result<()> {
    let haproxies = tempfile::tempdir()?;
    fs::create_dir(haproxies.path().join("3.4"))?;
    fs::write(haproxies.path().join("3.4/packages"), "haproxy 3.4.0-1 amd64 sid\n")?;
    let mut script = Command::new(repository().join("host/haptic/packaging/sbom.py"));
    script
        .args([VERSION, std::env::consts::ARCH])
        .arg(haproxies.path())
        .env("CA_BUNDLE", "own.pem");
    let sbom: serde_json::Value = serde_json::from_str(&succeed(&mut script)?)?;
    let components = sbom["components"].as_array().context("the SBOM has no components")?;
    let count = |name: &str| components.iter().filter(|component| component["name"] == name).count();
    assert_eq!(["wasmtime", "serde_json_path", "mlua", "haproxy"].map(count), [1; 4]);
    assert_eq!(count("proptest"), 0, "only tests use this crate");
    Ok(())
}

#[test]
#[ignore = "make test"]
fn the_licences_have_the_notices_of_the_crates_and_of_the_libraries_that_they_bundle() -> Result<()> {
    let mut script = Command::new(repository().join("host/haptic/packaging/licences.py"));
    let licences = succeed(script.arg(std::env::consts::ARCH))?;
    for expected in [
        "\nserde_json_path ",
        "\nmlua ",
        ", jemalloc/COPYING\n",
        ", aws-lc/LICENSE\n",
        "Tokio Contributors",
        "Mozilla Public License Version 2.0",
    ] {
        assert!(licences.contains(expected), "the licences lack {expected:?}");
    }
    assert!(!licences.contains("\nproptest "), "only tests use this crate");
    assert!(!licences.contains(&*repository().to_string_lossy()));
    Ok(())
}
