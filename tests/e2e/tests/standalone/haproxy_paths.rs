//! The forms in which `--haproxy` can name a program.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    process::Command,
};

use anyhow::Result;
use haptic_e2e::{CommandOutput, Shop, binary, builds};

#[tokio::test]
#[ignore = "make test-proxy"]
async fn a_relative_path_works_and_a_script_is_named_as_the_cause() -> Result<()> {
    let shop = Shop::open().await?;
    let haproxy = builds(&["3.4"]).remove(0);
    let directory = tempfile::tempdir()?;
    let bin = directory.path().join("bin");
    fs::create_dir(&bin)?;
    symlink(&haproxy.path, bin.join("haproxy"))?;
    fs::write(
        bin.join("script"),
        format!("#!/bin/sh\nexec {} \"$@\"\n", haproxy.path.display()),
    )?;
    fs::set_permissions(bin.join("script"), fs::Permissions::from_mode(0o755))?;
    let validate = |program: &str| {
        let mut command = Command::new(binary());
        command
            .arg("validate")
            .arg(shop.manifests())
            .args(["--haproxy", program]);
        CommandOutput::capture(command.current_dir(&directory))
    };

    let output = validate("bin/haproxy")?;
    assert_eq!(output.code, 0, "{}{}", output.out, output.err);
    // A kernel without Landlock lets the script run.
    let output = validate("bin/script")?;
    let text = [output.out, output.err].concat();
    assert!(
        output.code == 0 || text.contains("is a script") && !text.contains("renderGate"),
        "{text}"
    );
    Ok(())
}
