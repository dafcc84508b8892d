//! The request engine's module reaches every HAProxy that haptic starts, or the configuration is rejected.

use anyhow::Result;
use haptic_e2e::{Haptic, RunOptions, Shop, builds};

use crate::first_use::Directory;

const SCRIPT: &str = "general/request-engine.lua";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn engine_runs_with_a_noexec_run_directory() -> Result<()> {
    const MOUNT: &str = r#"mkdir -p "$RUN" && mount -t tmpfs -o noexec,mode=0700 tmpfs "$RUN" && exec "$@""#;
    for haproxy in builds(&["3.2", "3.4"]) {
        let shop = open().await?;
        let mut launcher = vec!["unshare"];
        launcher.extend((!rustix::process::geteuid().is_root()).then_some("--map-root-user"));
        launcher.extend(["--mount", "sh", "-c", MOUNT, "sh"]);
        let environment = vec![("RUN", shop.state().join("run").display().to_string())];
        let mut haptic = Haptic::start(
            &shop,
            &haproxy,
            RunOptions {
                launcher,
                environment,
                ..RunOptions::default()
            },
        )?;
        haptic.wait_until_served(&shop).await;
        assert!(haptic.config()?.contains(SCRIPT), "{}", haptic.lines().join("\n"));
        haptic.stop().await;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn rendered_directory_loads_in_a_bare_haproxy() -> Result<()> {
    let shop = open().await?;
    let directory = Directory::new()?;
    assert!(directory.ok("haptic doctor")?.contains("ok   request engine: "));
    let output = directory.run(&format!(
        "haptic render {} --out out && cd out && haproxy -c -f haproxy.cfg",
        paths(&shop)
    ))?;
    assert_eq!(output.code, 0, "{}", output.err);
    assert!(directory.read("out/haproxy.cfg").contains(SCRIPT));
    let output = directory.run("cd out && rm maps/routes.map && haproxy -c -f haproxy.cfg")?;
    assert!(
        output.code != 0 && output.err.contains("<maps/routes.map>"),
        "{}",
        output.err
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_corrupt_module_is_rejected_with_the_reason() -> Result<()> {
    const REASON: &str = "undefined symbol";
    let shop = open().await?;
    let directory = Directory::new()?;
    // Renames the entry point in the embedded module's table of symbols.
    let rename = r"s/luaopen_haptic_engine\x00/luaopen_haptic_broken\x00/g";
    directory.ok(&format!(
        "LC_ALL=C sed '{rename}' .bin/haptic >broken && chmod +x broken"
    ))?;

    let report = directory.run("./broken doctor")?;
    let has_failure = report
        .out
        .lines()
        .any(|line| line.starts_with("FAIL request engine: ") && line.contains(REASON));
    assert!(report.code == 1 && has_failure, "{}", report.out);

    let output = directory.run(&format!("./broken validate --requests never {}", paths(&shop)))?;
    assert!(output.code != 0 && output.err.contains(REASON), "{}", output.err);

    let launcher = vec!["sh", "-c", r#"exec "$BROKEN" "$@""#];
    let environment = vec![("BROKEN", directory.0.path().join("broken").display().to_string())];
    let options = RunOptions {
        launcher,
        environment,
        ..RunOptions::default()
    };
    let haptic = Haptic::start(&shop, &builds(&["3.4"])[0], options)?;
    haptic.wait_for_message(0, &["waiting for a valid configuration"]).await;
    haptic.wait_for_message(0, &[REASON]).await;
    assert_eq!(haptic.deployed_plan(), None);
    Ok(())
}

async fn open() -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    Ok(shop)
}

fn paths(shop: &Shop) -> String {
    format!("{0}/common {0}/standalone", shop.manifests().display())
}
