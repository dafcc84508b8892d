//! Runs the archive of the other architecture under qemu-user, with the HAProxy of its images.
//!
//! This shows that the binary, its embedded machine code and the request engine's module fit that architecture. It cannot
//! show the sandboxes, because qemu-user has neither seccomp nor Landlock, nor a weaker memory ordering, nor speed.

use std::process::Command;

use anyhow::Result;
use haptic_e2e::{HaproxyBuild, Haptic, RunOptions, Shop, exclusive, ingress, request_plugin::RequestPlugin};
use haptic_test_support::tools;
use serde_json::json;

use super::{VERSION, release_directory, run};

const ARCHITECTURE: &str = if cfg!(target_arch = "x86_64") {
    "aarch64"
} else {
    "x86_64"
};
/// Registers qemu-user and adds the C library for one mount and user namespace, so that haptic can start its child
/// processes. This needs Linux 6.7. The limit makes haptic skip its pool of instances, because qemu-user 7 keeps a record
/// for each page of those terabytes.
const EMULATE: &str = r#"
mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
# The agent recognises HAProxy by its first argument, which the kernel replaces with the emulator's path.
mount --bind "$(command -v "qemu-$ARCHITECTURE")" "$HAPROXY"
printf ':other:M:18:%s::%s:F' "$ELF_MACHINE" "$HAPROXY" >/proc/sys/fs/binfmt_misc/register
umount --lazy "$HAPROXY"
mount -t overlay -o "lowerdir=/usr/lib:/usr/$ARCHITECTURE-linux-gnu/lib" none /usr/lib
ulimit -v 100000000
exec "$0" "$@"
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-images"]
async fn the_archive_serves_requests_through_the_engine_and_a_plugin() -> Result<()> {
    let _guard = exclusive().await;
    let directory = tempfile::tempdir()?;
    let archive = release_directory()?.join(format!("haptic-{VERSION}-linux-{ARCHITECTURE}.tar.gz"));
    run(Command::new("tar")
        .args(["--strip-components=1", "-xf"])
        .arg(archive)
        .current_dir(&directory))?;
    let cache = tools::cache();
    let haproxy = HaproxyBuild {
        version: "3.4",
        path: cache.join(format!("image-haproxy/{ARCHITECTURE}/3.4/haproxy")),
    };

    let shop = Shop::open().await?.without_plugin_cache();
    // The default of 100 ms is too short for emulated code.
    let validators = shop.read("common/plugins.yaml")?;
    shop.write(
        "common/plugins.yaml",
        &validators.replace("\nspec:\n", "\nspec:\n  limits: {timeout: 10s}\n"),
    )?;
    let plugin = RequestPlugin::new("guest")?;
    plugin.install(&shop)?;
    let plugins = plugin.select(&json!({ "count": true })).to_string();
    let routes = [
        ingress(
            "plugin",
            "plugin.localhost",
            "/",
            &[("haptic.rs/plugins", &plugins)],
            "web",
        ),
        ingress(
            "engine",
            "engine.localhost",
            "/",
            &[("haptic.rs/allow-list", "192.0.2.0/24")],
            "web",
        ),
    ];
    shop.apply("emulated", &routes)?;
    let machine = if ARCHITECTURE == "aarch64" {
        r"\xb7\x00"
    } else {
        r"\x3e\x00"
    };
    let options = RunOptions {
        program: Some(directory.path().join("bin/haptic")),
        launcher: vec!["unshare", "--map-root-user", "--mount", "sh", "-ec", EMULATE],
        environment: vec![
            ("ARCHITECTURE", ARCHITECTURE.to_owned()),
            ("ELF_MACHINE", machine.to_owned()),
            ("HAPROXY", haproxy.path.display().to_string()),
        ],
        ..RunOptions::default()
    };
    let mut haptic = Haptic::start(&shop, &haproxy, options)?;
    haptic.wait_until_served(&shop).await;
    haptic.wait_until_deployed(None).await;
    let response = shop.curl("plugin.localhost", "/").until(200).await;
    assert!(response.header("x-calls").is_some(), "{response:?}");
    assert_eq!(shop.curl("engine.localhost", "/").send().await?.status, 403);
    let maps = std::fs::read_to_string(format!("/proc/{}/maps", haptic.processes()?.worker))?;
    assert!(maps.contains("request-engine"), "{}", haptic.lines().join("\n"));
    assert!(haptic.stop().await.success());
    Ok(())
}
