//! Builds in another directory, as a user would. These tests take minutes, so only `make test-install` runs them.

use std::{env, fs, os::unix::fs::symlink, path::PathBuf, process::Command};

use anyhow::Result;

use crate::new_user::{built_plugins, cache, outside_the_checkout, repository, succeed, take_first_steps};

/// Installs the last commit, without uncommitted changes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cargo_install_gives_a_complete_program() -> Result<()> {
    let root = tempfile::tempdir()?;
    let commit = succeed(Command::new("git").args(["rev-parse", "HEAD"]).current_dir(repository()))?;
    let url = format!("file://{}", repository().display());
    let mut cargo = Command::new("cargo");
    cargo.args(["install", "--locked", "--profile=quick", "--git", &url, "--rev", commit.trim(), "haptic", "--root"]);
    cargo.arg(root.path()).arg("--target-dir").arg(cache().join("install-target")).current_dir(root.path());
    succeed(outside_the_checkout(&mut cargo))?;

    let haptic = root.path().join("bin/haptic");
    let program = fs::read(&haptic)?;
    for (name, module) in built_plugins()? {
        let is_embedded = program.windows(module.len()).any(|window| window[1..4] == *b"asm" && window == module);
        assert!(is_embedded, "the binary has a different {name} than `make plugins` built");
    }
    take_first_steps(&haptic).await
}

#[test]
fn plugins_do_not_depend_on_the_checkout_or_cargo_home() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let [checkout, home, out] = ["checkout", "home", "out"].map(|name| directory.path().join(name));
    fs::create_dir(&checkout)?;
    let mut copy = Command::new("cp");
    succeed(
        copy.args(["-R", "plugins", "sdk", "wit", "rust-toolchain.toml"]).arg(&checkout).current_dir(repository()),
    )?;
    // Shares the downloads and the registry settings under another path.
    let default_home = || env::home_dir().unwrap_or_default().join(".cargo");
    symlink(env::var_os("CARGO_HOME").map_or_else(default_home, PathBuf::from), &home)?;

    let mut build = Command::new(checkout.join("plugins/build.sh"));
    succeed(build.arg(&out).arg(directory.path().join("target")).env("CARGO_HOME", home))?;
    for (name, module) in built_plugins()? {
        assert!(fs::read(out.join(&name))? == module, "{name} differs");
    }
    Ok(())
}
