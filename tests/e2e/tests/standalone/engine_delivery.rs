//! The request engine's module reaches every HAProxy that haptic starts, or edition v2 does without it.

use std::fs;

use anyhow::Result;
use haptic_e2e::{Haptic, RunOptions, Shop, builds, eventually};
use haptic_haproxy::engine::{NEWEST_INTERFACE, interface_of_script};

use crate::first_use::Directory;

const SCRIPT: &str = "general/request-engine.lua";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn current_edition_runs_with_a_noexec_run_directory() -> Result<()> {
    const MOUNT: &str = r#"mkdir -p "$RUN" && mount -t tmpfs -o noexec,mode=0700 tmpfs "$RUN" && exec "$@""#;
    for haproxy in builds(&["3.0", "3.4"]) {
        let shop = open().await?;
        let mut launcher = vec!["unshare"];
        launcher.extend((!rustix::process::geteuid().is_root()).then_some("--map-root-user"));
        launcher.extend(["--mount", "sh", "-c", MOUNT, "sh"]);
        let environment = vec![("RUN", shop.state().join("run").display().to_string())];
        let mut haptic = Haptic::start(&shop, &haproxy, RunOptions { launcher, environment, ..RunOptions::default() })?;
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
    let output =
        directory.run(&format!("haptic render {} --out out && cd out && haproxy -c -f haproxy.cfg", paths(&shop)))?;
    assert_eq!(output.code, 0, "{}", output.err);
    assert!(directory.read("out/haproxy.cfg").contains(SCRIPT));
    let output = directory.run("cd out && rm maps/routes.map && haproxy -c -f haproxy.cfg")?;
    assert!(output.code != 0 && output.err.contains("<maps/routes.map>"), "{}", output.err);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn second_edition_serves_with_a_corrupt_module_and_every_command_gives_the_reason() -> Result<()> {
    const REASON: &str = "undefined symbol";
    let shop = open().await?;
    let directory = Directory::new()?;
    // Renames the entry point in the embedded module's table of symbols.
    let rename = r"s/luaopen_haptic_engine\x00/luaopen_haptic_broken\x00/g";
    directory.ok(&format!("LC_ALL=C sed '{rename}' .bin/haptic >broken && chmod +x broken"))?;
    let report = directory.ok("./broken doctor")?;
    assert!(report.lines().any(|line| line.starts_with("warn request engine: ") && line.contains(REASON)), "{report}");
    for command in ["validate --requests never", "render --out out"] {
        let output = directory.run(&format!("./broken {command} {}", paths(&shop)))?;
        assert!(output.code == 0 && output.err.contains("edition v2") && output.err.contains(REASON), "{}", output.err);
    }
    let explain = |binary: &str| directory.run(&format!("{binary} explain --line {SCRIPT} {}", paths(&shop)));
    assert_eq!((explain("haptic")?.code, explain("./broken")?.code), (0, 1));
    assert!(!directory.read("out/haproxy.cfg").contains(SCRIPT));
    assert!(!fs::exists(directory.0.path().join("out/request-engine.so"))?);

    let launcher = vec!["sh", "-c", r#"exec "$BROKEN" "$@""#];
    let environment = vec![("BROKEN", directory.0.path().join("broken").display().to_string())];
    let options = RunOptions { launcher, environment, ..RunOptions::default() };
    let mut haptic = Haptic::start(&shop, &builds(&["3.4"])[0], options)?;
    haptic.wait_until_served(&shop).await;
    haptic.wait_for_message(0, &["edition v2", REASON]).await;
    assert!(!haptic.config()?.contains(SCRIPT));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn agent_with_an_older_interface_gets_its_rules_until_it_is_updated() -> Result<()> {
    // These hide interfaces from the agent's probe.
    let without_third = "s/probed[.]start_interface_3/probed.start_interface_0/g";
    update_agent(2, without_third).await?;
    update_agent(1, &format!("{without_third}; s/probed[.]newest_interface/probed.absent_interface/g")).await
}

async fn update_agent(interface: u32, rename: &str) -> Result<()> {
    let shop = open().await?;
    let directory = Directory::new()?;
    let haproxy = builds(&["3.4"]).remove(0);
    directory.ok(&format!("LC_ALL=C sed '{rename}' .bin/haptic >older && chmod +x older"))?;
    let launcher = vec!["sh", "-c", r#"exec "$OLDER" "$@""#];
    let environment = vec![("OLDER", directory.0.path().join("older").display().to_string())];
    let mut older = Haptic::start(&shop, &haproxy, RunOptions { launcher, environment, ..RunOptions::default() })?;
    older.wait_until_served(&shop).await;
    older.wait_for_message(0, &[&format!("the rules for interface {interface} are in use")]).await;
    let script = shop.state().join("haproxy").join(SCRIPT);
    assert_eq!(interface_of_script(&fs::read_to_string(&script)?), interface);
    older.stop().await;
    drop(older);

    let _updated = Haptic::serve(&shop, &haproxy).await?;
    let is_current =
        async || fs::read_to_string(&script).ok().filter(|text| interface_of_script(text) == NEWEST_INTERFACE);
    eventually("the current script", is_current).await;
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
