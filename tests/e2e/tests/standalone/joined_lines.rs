//! A line that release 0.6 joined with the next one does not change unnoticed.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{CONFIG, CommandOutput, HaproxyBuild, Haptic, RunOptions, Shop, binary, eventually, get, on_haproxy};

/// Release 0.6 reads the second line as the rule's condition.
const JOINED: &str = "        http-request deny{% if true %} deny_status 429{% endif %}
         if { path /tea }
        errorfile 503";

on_haproxy!(upgrade: #[ignore = "make test-upgrade"] an_upgrade_keeps_a_joined_line_until_its_author_decides = "3.4");

async fn upgrade(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.use_bundled_libraries()?;
    shop.edit(CONFIG, "        errorfile 503", JOINED)?;
    let mut previous = Haptic::start(&shop, &haproxy, RunOptions::previous_release())?;
    previous.wait_until_served(&shop).await;
    previous.stop().await;
    drop(previous);

    // The second start reads what this release has retained.
    for _ in 0..2 {
        let mut haptic = Haptic::serve(&shop, &haproxy).await?;
        haptic
            .wait_for_message(0, &["config.yaml", "joined it with the next"])
            .await;
        ensure!(get(shop.http(), "shop.localhost", "/tea").await?.status == 429);
        haptic.stop().await;
    }

    let haptic = Haptic::serve(&shop, &haproxy).await?;
    shop.edit(CONFIG, "429{% endif %}", "410 {% endif -%}")?;
    let is_edited = async || {
        let response = get(shop.http(), "shop.localhost", "/tea").await.ok()?;
        (response.status == 410).then_some(())
    };
    eventually("the edited line is active", is_edited).await;
    drop(haptic);
    Ok(())
}

on_haproxy!(preflight: #[ignore = "make test"] preflight_shows_each_changed_line = "3.4");

async fn preflight(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.use_bundled_libraries()?;
    let rules = "        acl private path_beg /admin{% if 'on' | bool %} /metrics{% endif %}
        http-request deny if private
        errorfile 503";
    shop.edit(CONFIG, "        errorfile 503", rules)?;
    let config = shop.read(CONFIG)?;
    let line = config
        .lines()
        .position(|line| line.contains("acl private"))
        .context("no rule")?
        + 1;

    for (installed, code, is_shown) in [("0.6.0", 1, true), ("", 0, true), ("0.7.0", 0, false)] {
        let labels =
            format!("  name: shop\n  labels: {{app.kubernetes.io/version: '{installed}'}}\n  namespace: haptic");
        let dump = tempfile::NamedTempFile::with_suffix(".yaml")?;
        std::fs::write(&dump, config.replacen("  name: shop\n  namespace: haptic", &labels, 1))?;

        let mut command = Command::new(binary());
        command
            .arg("preflight")
            .arg(shop.manifests())
            .arg("--resources")
            .arg(dump.path());
        let output = CommandOutput::capture(command.arg("--haproxy").arg(&haproxy.path))?;
        let text = format!("{}{}", output.out, output.err);
        ensure!(output.code == code, "{installed}: {text}");
        for part in [
            &format!("config.yaml:{line}"),
            "joined it with the next",
            "the filter `bool`",
        ] {
            ensure!(text.contains(part) == is_shown, "{installed}, {part}: {text}");
        }
    }
    Ok(())
}
