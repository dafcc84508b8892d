//! Checks the example without a cluster.

use std::{ffi::OsStr, fs, path::PathBuf, process::Command};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{HaproxyBuild, Haptic, Shop, binary, builds, on_haproxy};
use haptic_test_support::repository;
use serde::Deserialize as _;
use serde_json::Value;

use crate::product::workspace::files;

/// The credentials of the example's `/admin`.
pub(crate) const ADMIN: &str = "admin:open-sesame";

async fn admin_needs_the_password(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open_with_admin().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let redirect = shop.curl("shop.localhost", "/admin").send().await?;
    assert_eq!(
        (redirect.status, redirect.header("location")),
        (308, Some("https://shop.localhost:8443/admin"))
    );

    let admin = || shop.curl_tls("shop.localhost", "/admin");
    assert_eq!(admin().send().await?.status, 401);
    assert_eq!(admin().arguments(&["--user", "admin:wrong"]).send().await?.status, 401);
    assert!(
        admin()
            .arguments(&["--user", ADMIN])
            .send()
            .await?
            .served_by()
            .is_some()
    );
    assert_eq!(haptic.lines_with(0, &["WARN"]), [""; 0]);
    Ok(())
}

on_haproxy!(admin_needs_the_password:
    #[ignore = "make test, long"]
    admin_needs_the_password_on_3_2 = "3.2",
    #[ignore = "make test"]
    admin_needs_the_password_on_3_4 = "3.4",
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn render_and_diff_print_no_password_hash() -> Result<()> {
    let before = Shop::open().await?;
    let shop = Shop::open_with_admin().await?;
    let secret = shop.read("common/admin/ingress.yaml")?;
    let hash = secret
        .trim_end()
        .rsplit('$')
        .next()
        .context("the example has no hash")?;
    let haptic = |command: &str, arguments: &[&OsStr]| -> Result<String> {
        let mut haptic = Command::new(binary());
        haptic
            .args([command, "--standalone"])
            .arg(shop.manifests())
            .args(arguments);
        let output = haptic.arg("--haproxy").arg(builds(&["3.4"]).remove(0).path).output()?;
        ensure!(
            output.status.success(),
            "haptic {command}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
    };
    let printed = haptic("render", &[])?;
    assert!(
        printed.contains("frontend http") && !printed.contains(hash),
        "{printed}"
    );
    let printed = haptic("diff", &["--from".as_ref(), before.manifests().as_ref()])?;
    assert!(printed.contains("\nreload\n") && !printed.contains(hash), "{printed}");
    haptic("render", &["--out".as_ref(), shop.state().as_ref()])?;
    let holds_hash = |file: &PathBuf| fs::read_to_string(shop.state().join(file)).is_ok_and(|text| text.contains(hash));
    assert!(
        files(&shop.state())?.iter().any(holds_hash),
        "--out writes the files that HAProxy loads"
    );
    Ok(())
}

fn documents(text: &str) -> Result<Vec<Value>> {
    let read = |document| Value::deserialize(document).context("read a manifest");
    let documents: Vec<Value> = serde_norway::Deserializer::from_str(text)
        .map(read)
        .collect::<Result<_>>()?;
    Ok(documents.into_iter().filter(|document| !document.is_null()).collect())
}

#[test]
#[ignore = "make test"]
fn example_rbac_matches_haptic_rbac() -> Result<()> {
    let root = repository();
    let access = root.join("tests/examples/shop/cluster/access.yaml");
    let mut command = Command::new(binary());
    command.current_dir(&root).args(["rbac", "--namespace", "haptic"]);
    command.args([
        "--config-file",
        "tests/examples/shop/cluster/config.yaml",
        "--config-dir",
        "charts/libraries",
    ]);
    let output = command
        .args(["--config-file", "tests/examples/shop/common/plugins.yaml"])
        .output()?;
    ensure!(
        output.status.success(),
        "haptic rbac: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let expected = documents(&String::from_utf8(output.stdout)?)?;
    let actual = documents(&fs::read_to_string(&access).with_context(|| format!("read {}", access.display()))?)?;
    assert_eq!(
        actual,
        expected,
        "regenerate {}; its header has the command",
        access.display()
    );
    Ok(())
}
