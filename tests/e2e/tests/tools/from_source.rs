//! Builds in another directory, as a user would. These tests take minutes, so only `make test-install` runs them.

use std::{
    env, fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
    time::SystemTime,
};

use anyhow::Result;
use haptic_test_support::modules::{BuiltinPlugin, builtin_plugins};

use crate::new_user::{cache, outside_the_checkout, repository, succeed, take_first_steps};

/// Installs the last commit, without uncommitted changes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-install"]
async fn cargo_install_gives_a_complete_program() -> Result<()> {
    let root = tempfile::tempdir()?;
    let commit = succeed(
        Command::new("git")
            .args(["rev-parse", "HEAD"])
            .current_dir(repository()),
    )?;
    let url = format!("file://{}", repository().display());
    let target = cache().join("install-target");
    invalidate_own_crates(&target)?;
    let started = SystemTime::now();
    let mut cargo = Command::new("cargo");
    cargo.args([
        "install",
        "--locked",
        "--debug",
        "--git",
        &url,
        "--rev",
        commit.trim(),
        "haptic",
        "--root",
    ]);
    cargo
        .arg(root.path())
        .arg("--target-dir")
        .arg(&target)
        .current_dir(root.path());
    succeed(outside_the_checkout(&mut cargo))?;

    let haptic = root.path().join("bin/haptic");
    assert!(
        haptic.metadata()?.modified()? > started,
        "cargo reused an earlier binary"
    );
    let program = fs::read(&haptic)?;
    for &BuiltinPlugin { name, module, .. } in builtin_plugins() {
        let is_embedded = program
            .windows(module.len())
            .any(|window| window[1..4] == *b"asm" && window == module);
        assert!(
            is_embedded,
            "the binary has a different {name} than `make plugins` built"
        );
    }
    take_first_steps(&haptic).await
}

/// Cargo assumes that its git checkouts never change, so it would reuse the crates of another commit. This also applies
/// to the nested builds of the plugins.
fn invalidate_own_crates(target: &Path) -> Result<()> {
    fs::create_dir_all(target)?;
    let read = |file| fs::read_to_string(repository().join(file));
    let locks = read("Cargo.lock")? + &read("plugins/Cargo.lock")?;
    let own = locks
        .split("[[package]]")
        .filter(|package| !package.contains("\nsource = "));
    for name in own.filter_map(|package| package.split('"').nth(1)) {
        let pattern = format!("*/build/{name}/*/fingerprint/*");
        succeed(Command::new("find").arg(target).args(["-path", &pattern, "-delete"]))?;
    }
    Ok(())
}

#[test]
#[ignore = "make test-install"]
fn plugins_do_not_depend_on_the_checkout_or_cargo_home() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let [checkout, home, out] = ["checkout", "home", "out"].map(|name| directory.path().join(name));
    fs::create_dir(&checkout)?;
    let copy = r#"git ls-files -z | xargs -0 cp --parents --no-dereference --target-directory "$0""#;
    succeed(
        Command::new("sh")
            .args(["-c", copy])
            .arg(&checkout)
            .current_dir(repository()),
    )?;
    // Shares the downloads and the registry settings under another path.
    let default_home = || env::home_dir().unwrap_or_default().join(".cargo");
    symlink(
        env::var_os("CARGO_HOME").map_or_else(default_home, PathBuf::from),
        &home,
    )?;

    let mut build = Command::new(checkout.join("plugins/build.sh"));
    succeed(
        build
            .arg(&out)
            .arg(directory.path().join("target"))
            .env("CARGO_HOME", home),
    )?;
    for &BuiltinPlugin { name, module, .. } in builtin_plugins() {
        assert!(fs::read(out.join(format!("{name}.wasm")))? == module, "{name} differs");
    }
    Ok(())
}
