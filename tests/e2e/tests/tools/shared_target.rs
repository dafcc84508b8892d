//! Checkouts that share a target directory rebuild what differs, and nothing else.

use std::{fs, path::Path, process::Command};

use anyhow::Result;
use haptic_e2e::CommandOutput;
use haptic_test_support::repository_path;

use crate::new_user::succeed;

#[test]
fn a_checkout_reuses_only_a_build_of_equal_sources() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let [older, first, equal, last] = ["older", "first", "equal", "last"].map(|name| directory.path().join(name));
    check_out(&older, "other")?;
    check_out(&first, "same")?;
    assert_eq!(claim_and_run(&first)?, "compiled same");
    check_out(&equal, "same")?;
    assert_eq!(claim_and_run(&equal)?, "reused same");
    assert!(
        !first.join("target").exists(),
        "Cargo in the first checkout would use the second one's build"
    );
    assert_eq!(claim_and_run(&older)?, "compiled other");

    share(&older, "record")?;
    fs::remove_dir_all(&older)?;
    check_out(&last, "other")?;
    assert_eq!(claim_and_run(&last)?, "reused other");

    // The record does not describe a later build.
    check_out(&last, "edited")?;
    assert_eq!(claim_and_run(&last)?, "compiled edited");
    fs::remove_dir_all(&last)?;
    check_out(&last, "other")?;
    assert_eq!(claim_and_run(&last)?, "compiled other");
    Ok(())
}

/// Writes a program that prints `text`.
fn check_out(checkout: &Path, text: &str) -> Result<()> {
    fs::create_dir_all(checkout.join("src"))?;
    fs::write(
        checkout.join("Cargo.toml"),
        "package = { name = \"program\", edition = \"2024\" }",
    )?;
    Ok(fs::write(
        checkout.join("src/main.rs"),
        format!("fn main() {{ print!({text:?}) }}"),
    )?)
}

fn share(checkout: &Path, action: &str) -> Result<String> {
    let mut script = Command::new(repository_path("xtask/scripts/share-target.sh"));
    succeed(script.args([action, "../shared"]).current_dir(checkout))
}

fn claim_and_run(checkout: &Path) -> Result<String> {
    share(checkout, "claim")?;
    let ran = CommandOutput::capture(
        Command::new("cargo")
            .args(["run", "--target-dir=target"])
            .current_dir(checkout),
    )?;
    Ok(format!(
        "{} {}",
        if ran.err.contains("Compiling") {
            "compiled"
        } else {
            "reused"
        },
        ran.out
    ))
}
