//! Follows the manual as the consumer of a published plugin, with a real registry and a running controller.

use std::{fs, process::Command};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{
    CommandOutput, Haptic, Network, RegistryAccess, RegistryStorage, RunOptions, Shop, binary, builds, eventually,
    modules,
};
use serde_json::{Value, json};

use super::{Author, PORT};

const PASSWORD: &str = "correct-horse-battery";

/// Publishes a version of a validator, and returns the spec of the HAProxyPlugin that `pull` prints for it.
fn publish(author: &Author, image: &str, version: &str) -> Result<Value> {
    let manifest = json!({
        "name": "pages", "language": "other", "module": "pages.wasm", "description": "Checks pages", "version": version,
        "limits": { "timeout": "5s", "memory": "128Mi" },
    });
    fs::write(author.at("plugin.yaml"), manifest.to_string())?;
    let schema = json!({ "type": "object", "properties": { "when": { "type": "string", "description": "A text." } } });
    fs::write(author.at("config.schema.json"), schema.to_string())?;
    fs::copy(modules::guest("fault"), author.at("pages.wasm"))?;

    let pushed: Value = serde_json::from_str(&author.run_ok(&["push", ".", image, "--output", "json"])?.out)?;
    let pulled: Value =
        serde_json::from_str(&author.run_ok(&["pull", image, "--out", "copy.wasm", "-o", "json"])?.out)?;
    ensure!(pulled["manifest"] == pushed["manifest"], "{pushed}\n{pulled}");

    let mut spec = pulled["manifest"]["spec"].clone();
    ensure!(
        spec["module"]["oci"]["image"]
            .as_str()
            .is_some_and(|image| image.contains("@sha256:")),
        "{spec}"
    );
    // The module's own limits apply without them.
    let limits = spec.as_object_mut().context("no spec")?.remove("limits");
    ensure!(limits == Some(manifest["limits"].clone()), "{limits:?}");
    Ok(spec)
}

fn install(shop: &Shop, spec: &Value, config: Value) -> Result<()> {
    let mut plugin = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyPlugin",
        "metadata": { "name": "pages", "namespace": "haptic" }, "spec": spec,
    });
    plugin["spec"]["config"] = config;
    shop.apply("plugin-pages", &[plugin])
}

/// Replaces the shop's configuration with one that renders a page with a password.
fn configure(shop: &Shop, page: &str) -> Result<()> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login", "namespace": "haptic" },
        "stringData": { "password": PASSWORD },
    });
    let password = r#"{{ resources.secrets.get_single("haptic", "login").data.password | b64decode }}"#;
    let proxy = format!(
        "frontend web\n  mode http\n  timeout client 5s\n  bind {}\n",
        shop.http()
    );
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig",
        "metadata": { "name": "main", "namespace": "haptic" },
        "spec": {
            "watchedResources": { "secrets": { "apiVersion": "v1", "resources": "secrets" } },
            "plugins": [{ "name": "pages" }],
            "validators": [{ "plugin": "pages", "files": ["general/*.txt"] }],
            "files": { "page.txt": { "template": format!("{page} {password}") } },
            "haproxyConfig": { "template": proxy },
        },
    });
    shop.apply("main", &[config, secret])
}

async fn wait_for_status(haptic: &Haptic, text: &str) {
    eventually(text, async || {
        haptic.status_text("plugins").contains(text).then_some(())
    })
    .await;
}

fn assert_masked(author: &Author, case: &str) -> Result<()> {
    let page = fs::read_to_string(author.at(&format!("cases/{case}/files/general/page.txt")))?;
    ensure!(page.trim_end() == "broken ***", "{page}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn a_consumer_inspects_installs_upgrades_and_replays_a_failure() -> Result<()> {
    let network = Network::claim()?;
    let storage = RegistryStorage::new((network.address(1), PORT).into(), RegistryAccess::Open)?;
    let _registry = storage.start().await?;
    let images = ["acme/pages:1", "acme/pages:2"].map(|name| storage.image(name));
    let publisher = Author::new()?;
    let first = publish(&publisher, &images[0], "1.0.0")?;
    let second = publish(&publisher, &images[1], "2.0.0")?;

    let consumer = Author::new()?;
    let inspected = consumer.run_ok(&["inspect", &images[0]])?.out;
    for line in [
        "description Checks pages",
        "limit       timeout: 5s",
        "config      when (string) A text.",
    ] {
        ensure!(inspected.contains(line), "{line} is not in\n{inspected}");
    }

    let shop = Shop::open().await?;
    for directory in ["common", "standalone"] {
        fs::remove_dir_all(shop.manifests().join(directory))?;
        fs::create_dir(shop.manifests().join(directory))?;
    }
    configure(&shop, "welcome")?;
    install(&shop, &first, json!({ "when": 1 }))?;
    let options = RunOptions {
        debug: Some(shop.debug()),
        ..RunOptions::default()
    };
    let haptic = Haptic::start(&shop, &builds(&["3.4"])[0], options)?;
    haptic.wait_for_message(0, &["config.when must be a string"]).await;

    let config = json!({ "on_call": "panic", "when": "broken" });
    install(&shop, &first, config.clone())?;
    wait_for_status(&haptic, "version: 1.0.0").await;

    let compared = consumer.run_ok(&["inspect", &images[0], &images[1]])?.out;
    ensure!(
        compared.contains("+ version     2.0.0") && !compared.contains("limit"),
        "{compared}"
    );
    install(&shop, &second, config)?;
    wait_for_status(&haptic, "version: 2.0.0").await;

    configure(&shop, "broken")?;
    haptic
        .wait_for_message(0, &["plugin failed", "backtrace: ", "fault::"])
        .await;
    let address = shop.debug().to_string();
    consumer.run_ok(&["capture", "live", "--plugin", "pages", "--controller", &address])?;
    assert_masked(&consumer, "live")?;

    let manifests = shop.manifests().display().to_string();
    consumer.run_ok(&["capture", "offline", "--plugin", "pages", "--manifests", &manifests])?;
    assert_masked(&consumer, "offline")?;
    let mut render = Command::new(binary());
    let rendered = CommandOutput::capture(consumer.configure(render.args(["render", &manifests, "--out", "out"])))?;
    ensure!(
        rendered.code == 1 && consumer.at("out/general/page.txt").is_file(),
        "{rendered:?}"
    );

    consumer.run_ok(&["pull", &images[1]])?;
    let replayed = consumer.run(&["test", ".", "--module", "pages.wasm", "--filter", "live"])?;
    ensure!(
        replayed.code == 1 && replayed.out.contains("FAIL  live") && replayed.out.contains("panicked"),
        "{replayed:?}"
    );
    Ok(())
}
