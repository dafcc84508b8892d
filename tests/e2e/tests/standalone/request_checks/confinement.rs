//! A worker that cannot reach the request host. Only root can confine one.

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, eventually, ingress, on_haproxy};
use serde_json::{Value, json};

on_haproxy!(confined:
    #[ignore = "make test-proxy"]
    checks_of_a_confined_worker_are_reported_on_3_4 = "3.4",
    #[ignore = "make test-proxy, long"]
    checks_of_a_confined_worker_are_reported_on_3_2 = "3.2",
);

async fn confined(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let root = tempfile::tempdir()?;
    shop.add_libraries(&["annotations"])?;
    let limit = [("haptic.rs/shared-rate-limit", "100/1s")];
    shop.apply("checked", &[ingress("checked", "checked.test", "/", &limit, "web")])?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let chroot = format!("chroot {}", root.path().display());
    for (line, status) in [("uid 65534", 503), ("uid 0", 200), (&*chroot, 503)] {
        let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
        config["spec"]["templateSnippets"]["global/99-user"] = json!({ "template": format!("{line}\n") });
        shop.write(CONFIG, &serde_norway::to_string(&config)?)?;
        shop.curl("checked.test", "/").until(status).await;
        eventually(&format!("the status for `{line}`"), async || {
            let config = haptic.status_text("config");
            let objects = haptic.status_text("objects");
            let is_reported = objects.contains("PluginFailed") && objects.contains("`uid`");
            let reason = if status == 200 {
                "AllPodsServe"
            } else {
                "DeploymentFailed"
            };
            (config.contains(reason) && is_reported == (status != 200)).then_some(())
        })
        .await;
    }
    Ok(())
}
