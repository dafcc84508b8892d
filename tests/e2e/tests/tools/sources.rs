//! Plugins from a registry or a ConfigMap. A fetched plugin validates renders. A missing one is reported, retried and
//! loaded automatically, while the active configuration keeps running.

use std::{fs, process::Command};

use anyhow::{Context, Result, ensure};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_e2e::{
    CONFIG, Cosign, HaproxyBuild, Haptic, Network, RegistryAccess, RegistryStorage, RunOptions, Shop, SignatureFormat,
    binary, eventually, get, modules, on_haproxy,
};
use sha2::{Digest, Sha256};

const PLUGINS: &str = "common/plugins.yaml";
const BUILTIN: &str = "    builtin:\n      name: error-file\n";
const PORT: u16 = 5000;

/// Reads the module of a first-party plugin.
fn module(name: &str) -> Result<Vec<u8>> {
    Ok(fs::read(modules::plugin(name))?)
}

fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// Returns the manifest lines that replace [`BUILTIN`].
fn oci(image: &str, sha256: &str, more: &str) -> String {
    format!("    oci:\n      image: {image}\n  sha256: {sha256}\n{more}")
}

/// Checks that the plugin is active: breaks the error page, waits for the plugin's finding, and restores the page.
async fn assert_plugin_is_active(shop: &Shop, haptic: &Haptic) -> Result<()> {
    let printed = haptic.lines().len();
    shop.edit(CONFIG, "HTTP/1.1 503 Service Unavailable", "503 Service Unavailable")?;
    haptic.wait_for_message(printed, &["503.http", "error-file"]).await;
    let printed = haptic.lines().len();
    shop.edit(
        CONFIG,
        "        503 Service Unavailable",
        "        HTTP/1.1 503 Service Unavailable",
    )?;
    haptic.wait_for_message(printed, &["passed the load gate"]).await;
    Ok(())
}

/// Returns the status, reason and message of a condition of the `error-file` plugin.
fn condition(haptic: &Haptic, kind: &str) -> Option<(String, String, String)> {
    let plugins = haptic.status("plugins").ok()?;
    let plugin = plugins
        .as_array()?
        .iter()
        .find(|plugin| plugin["name"] == "error-file")?;
    let found = plugin["conditions"]
        .as_array()?
        .iter()
        .find(|condition| condition["type"] == kind)?;
    let text = |field: &str| found[field].as_str().map(str::to_owned);
    Some((text("status")?, text("reason")?, text("message")?))
}

async fn wait_for_condition(haptic: &Haptic, kind: &str, status: &str, reason: &str) -> String {
    let description = format!("the condition {kind} to be {status} with reason {reason}");
    eventually(&description, async || {
        let (found, actual_reason, message) = condition(haptic, kind)?;
        (found == status && actual_reason == reason).then_some(message)
    })
    .await
}

async fn from_a_registry(haproxy: HaproxyBuild) -> Result<()> {
    let network = Network::claim()?;
    let directory = RegistryStorage::new((network.address(1), PORT).into(), RegistryAccess::Open)?;
    let shop = Shop::open().await?;
    let good = module("error-file")?;
    let other = module("policy")?;
    let image = directory.image("acme/error-file:1");
    shop.edit(PLUGINS, BUILTIN, &oci(&image, &sha256(&good), ""))?;

    // The registry is down, so startup waits and reports why.
    let mut haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    let message = wait_for_condition(&haptic, "Fetched", "False", "Unreachable").await;
    ensure!(
        message.contains("acme/error-file") && message.contains("next step"),
        "{message}"
    );
    wait_for_condition(&haptic, "Ready", "False", "Unreachable").await;
    haptic.wait_for_message(0, &["error-file", "Unreachable"]).await;
    ensure!(
        get(shop.http(), "shop.localhost", "/").await.is_err(),
        "nothing must be served yet"
    );

    // Once the registry is up, the module is fetched and the shop is served without any other change.
    let registry = directory.start().await?;
    let pushed = registry.push("acme/error-file:1", &good)?;
    haptic.wait_until_served(&shop).await;
    for kind in ["Fetched", "Verified", "Compiled", "Ready"] {
        wait_for_condition(&haptic, kind, "True", "Succeeded").await;
    }
    assert_plugin_is_active(&shop, &haptic).await?;
    let logged = haptic.lines_with(0, &["failed to fetch plugin module"]).len();
    ensure!(
        logged <= 2,
        "expected one log line per reason, not per attempt: {logged}"
    );

    // If the pinned digest does not match the image, the previous module stays active.
    let processes = haptic.processes()?;
    let printed = haptic.lines().len();
    shop.edit(PLUGINS, &sha256(&good), &sha256(&other))?;
    haptic
        .wait_for_message(printed, &["error-file", "DigestMismatch"])
        .await;
    wait_for_condition(&haptic, "Verified", "False", "DigestMismatch").await;
    let plugins = haptic.status("plugins")?;
    let serving = plugins
        .as_array()
        .and_then(|list| list.iter().find(|plugin| plugin["name"] == "error-file"));
    ensure!(
        serving.is_some_and(|plugin| plugin["sha256"] == sha256(&good)),
        "the previous module must stay active: {plugins}"
    );
    ensure!(haptic.processes()? == processes, "HAProxy must not be reloaded");
    ensure!(
        get(shop.http(), "shop.localhost", "/").await?.served_by().is_some(),
        "the shop must still be served"
    );

    // Reference the image by digest while the registry is down. The cached module is used.
    drop(registry);
    let printed = haptic.lines().len();
    let by_digest = fs::read_to_string(shop.manifests().join(PLUGINS)).context("read the plugins")?;
    shop.write(
        PLUGINS,
        &by_digest
            .replace(&sha256(&other), &sha256(&good))
            .replace(&image, &pushed),
    )?;
    haptic.wait_for_message(printed, &["passed the load gate"]).await;
    haptic.stop().await;
    Ok(())
}

on_haproxy!(from_a_registry:
    #[ignore = "make test-tools"]
    waits_for_a_registry_plugin_and_runs_it = "3.4",
);

async fn ignored(haproxy: HaproxyBuild) -> Result<()> {
    let network = Network::claim()?;
    let directory = RegistryStorage::new((network.address(1), PORT).into(), RegistryAccess::Open)?;
    let shop = Shop::open().await?;
    let good = module("error-file")?;
    let image = directory.image("acme/error-file:1");
    shop.edit(
        PLUGINS,
        BUILTIN,
        &oci(&image, &sha256(&good), "  failurePolicy: Ignore\n"),
    )?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    haptic
        .wait_for_message(
            0,
            &[
                "error-file",
                "is skipped",
                "its checks do not run",
                "Unreachable",
                "next step",
            ],
        )
        .await;
    wait_for_condition(&haptic, "Fetched", "False", "Unreachable").await;
    eventually("the configuration status to report the skipped plugin", async || {
        haptic.status_text("config").contains("is skipped").then_some(())
    })
    .await;

    let registry = directory.start().await?;
    registry.push("acme/error-file:1", &good)?;
    wait_for_condition(&haptic, "Ready", "True", "Succeeded").await;
    assert_plugin_is_active(&shop, &haptic).await?;
    Ok(())
}

on_haproxy!(ignored:
    #[ignore = "make test-tools"]
    skips_an_optional_plugin_until_it_is_fetched = "3.4",
);

async fn signed(haproxy: HaproxyBuild) -> Result<()> {
    let network = Network::claim()?;
    let directory = RegistryStorage::new((network.address(1), PORT).into(), RegistryAccess::Open)?;
    let registry = directory.start().await?;
    let shop = Shop::open().await?;
    let good = module("error-file")?;
    let pushed = registry.push("acme/error-file:1", &good)?;
    let cosign = Cosign::with_new_key()?;
    let indented: String = cosign
        .public_key()?
        .lines()
        .map(|line| format!("    {line}\n"))
        .collect();
    let more = format!("  cosignKey: |\n{indented}");
    shop.edit(
        PLUGINS,
        BUILTIN,
        &oci(&directory.image("acme/error-file:1"), &sha256(&good), &more),
    )?;

    let mut haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    let message = wait_for_condition(&haptic, "Verified", "False", "SignatureMissing").await;
    ensure!(message.contains("cosign sign"), "{message}");
    ensure!(
        !shop
            .state()
            .join("module-cache")
            .join(format!("{}.wasm", sha256(&good)))
            .exists(),
        "an unsigned module must not be cached"
    );
    haptic.stop().await;

    cosign.sign(&pushed, SignatureFormat::Bundle)?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    wait_for_condition(&haptic, "Verified", "True", "SignatureVerified").await;
    assert_plugin_is_active(&shop, &haptic).await?;
    haptic.stop().await;

    // Cached modules are verified again. A modified file counts as missing, and the registry is down.
    drop(registry);
    let cached = shop
        .state()
        .join("module-cache")
        .join(format!("{}.wasm", sha256(&good)));
    let mut bytes = fs::read(&cached).context("read the cached module")?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&cached, bytes).context("modify the cached module")?;
    let haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    wait_for_condition(&haptic, "Ready", "False", "Unreachable").await;
    Ok(())
}

on_haproxy!(signed:
    #[ignore = "make test-tools"]
    a_signed_plugin_is_verified_and_an_unsigned_one_never_runs = "3.4",
);

async fn config_map(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let good = module("error-file")?;
    let manifest = |bytes: &[u8]| {
        let packed = BASE64_STANDARD.encode(bytes);
        format!(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: modules, namespace: haptic}}\nbinaryData:\n  \
             error-file.wasm: {packed}\n"
        )
    };
    let module = format!(
        "    configMap: {{name: modules, key: error-file.wasm}}\n  sha256: {}\n",
        sha256(&good)
    );
    shop.edit(PLUGINS, BUILTIN, &module)?;
    let mut haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    wait_for_condition(&haptic, "Fetched", "False", "NotFound").await;
    shop.write("common/modules.yaml", &manifest(&good))?;
    haptic.wait_until_served(&shop).await;
    wait_for_condition(&haptic, "Ready", "True", "Succeeded").await;
    assert_plugin_is_active(&shop, &haptic).await?;
    // The new content does not match the pinned digest.
    let printed = haptic.lines().len();
    shop.write("common/modules.yaml", &manifest(b"\0asm other bytes"))?;
    haptic
        .wait_for_message(printed, &["error-file", "DigestMismatch"])
        .await;
    ensure!(
        get(shop.http(), "shop.localhost", "/").await?.served_by().is_some(),
        "the previous module must stay active"
    );
    Ok(())
}

on_haproxy!(config_map:
    #[ignore = "make test-tools"]
    watches_a_module_in_a_config_map = "3.4",
);

/// Runs `haptic render` on the shop. Returns whether it succeeded, and its stderr.
fn render(shop: &Shop, haproxy: &HaproxyBuild) -> Result<(bool, String)> {
    let mut command = Command::new(binary());
    command.arg("render");
    for directory in ["common", "standalone"] {
        command.arg("--standalone").arg(shop.manifests().join(directory));
    }
    let output = command
        .arg("--haproxy")
        .arg(&haproxy.path)
        .output()
        .context("run haptic render")?;
    Ok((
        output.status.success(),
        String::from_utf8_lossy(&output.stderr).into_owned(),
    ))
}

async fn offline(haproxy: HaproxyBuild) -> Result<()> {
    let network = Network::claim()?;
    let address = (network.address(1), PORT).into();
    let directory = RegistryStorage::new(address, RegistryAccess::Private)?;
    let shop = Shop::open().await?;
    let good = module("error-file")?;
    let image = directory.image("acme/error-file:1");
    shop.edit(PLUGINS, BUILTIN, &oci(&image, &sha256(&good), ""))?;
    let (succeeded, stderr) = render(&shop, &haproxy)?;
    ensure!(
        !succeeded && stderr.contains("Unreachable") && stderr.contains("error-file"),
        "{stderr}"
    );

    let registry = directory.start().await?;
    let (succeeded, stderr) = render(&shop, &haproxy)?;
    ensure!(
        !succeeded && stderr.contains("Unauthorized") && stderr.contains("pullSecret"),
        "{stderr}"
    );

    let secret = BASE64_STANDARD.encode(haptic_e2e::docker_config(address, haptic_e2e::PASSWORD));
    shop.write(
        "common/pull.yaml",
        &format!(
            "apiVersion: v1\nkind: Secret\nmetadata: {{name: pull, namespace: haptic}}\n\
             type: kubernetes.io/dockerconfigjson\ndata: {{.dockerconfigjson: {secret}}}\n"
        ),
    )?;
    shop.edit(
        PLUGINS,
        &format!("image: {image}\n"),
        &format!("image: {image}\n      pullSecret: pull\n"),
    )?;
    let (succeeded, stderr) = render(&shop, &haproxy)?;
    ensure!(
        !succeeded && stderr.contains("NotFound"),
        "expected an authenticated request for a missing image: {stderr}"
    );
    drop(registry);

    // Start a registry without authentication at the same address, to push the module.
    let open = RegistryStorage::new(address, RegistryAccess::Open)?;
    let registry = open.start().await?;
    registry.push("acme/error-file:1", &good)?;
    let (succeeded, stderr) = render(&shop, &haproxy)?;
    ensure!(succeeded, "{stderr}");
    Ok(())
}

on_haproxy!(offline:
    #[ignore = "make test-tools"]
    offline_commands_fetch_once_and_report_the_same_errors = "3.4",
);

/// The schema rejects an unpinned module before the registry is contacted.
#[tokio::test]
#[ignore = "make test-tools"]
async fn rejects_a_module_without_a_digest() -> Result<()> {
    let shop = Shop::open().await?;
    shop.edit(PLUGINS, BUILTIN, "    oci: {image: \"127.0.0.1:1/p:1\"}\n")?;
    let [haproxy] = haptic_e2e::builds(&["3.4"])
        .try_into()
        .ok()
        .context("expected one HAProxy build")?;
    let (succeeded, stderr) = render(&shop, &haproxy)?;
    ensure!(!succeeded && stderr.contains("sha256 is required"), "{stderr}");
    ensure!(
        !stderr.contains("Unreachable"),
        "the registry must not be contacted: {stderr}"
    );
    Ok(())
}
