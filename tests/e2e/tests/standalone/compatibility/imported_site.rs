//! Runs a site that `haptic init --from` of a release has written, and changes its endpoints.

use std::{fs, net::SocketAddr};

use anyhow::{Context as _, Result};
use haptic_e2e::{Echo, Network, eventually, get};

use super::{FIFTH_RELEASE, SEVENTH_RELEASE, SIXTH_RELEASE, fixture};
use crate::product::{
    read,
    workspace::{MANIFESTS, Workspace, files},
};

/// The start of the addresses in the fixture.
const RECORDED_NETWORK: &str = "127.63.0.";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn site_that_the_fifth_release_has_imported_keeps_its_files_and_follows_its_service() -> Result<()> {
    run_imported_site(FIFTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn site_that_the_sixth_release_has_imported_keeps_its_files_and_follows_its_service() -> Result<()> {
    run_imported_site(SIXTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn site_that_the_seventh_release_has_imported_keeps_its_files_and_follows_its_service() -> Result<()> {
    run_imported_site(SEVENTH_RELEASE).await
}

async fn run_imported_site(release: &str) -> Result<()> {
    let network = Network::claim()?;
    let mut workspace = Workspace::new()?;
    let site = fixture(release, "imported-site");
    let relocated = |name| {
        // Only HAProxy's package creates its user.
        let text = read(&site.join(name))?.replace("user haproxy", "user nobody");
        anyhow::Ok(text.replace(RECORDED_NETWORK, &network.prefix()))
    };
    for file in files(&site)? {
        let target = workspace.path(&format!("{MANIFESTS}/{}", file.display()));
        fs::create_dir_all(target.rsplit_once('/').context("the file has no directory")?.0)?;
        fs::write(target, relocated(file)?)?;
    }
    let _first = Echo::start("first", (network.address(11), 9000).into()).await?;
    let _second = Echo::start("second", (network.address(12), 9000).into()).await?;
    workspace.set_variable("GREETING", "hello".to_owned());
    workspace.spawn(&["run", &workspace.path(MANIFESTS), "--state", &workspace.path("state")])?;

    let address = SocketAddr::from((network.address(1), 8080));
    let request = async |path: &str| get(address, "site.test", path).await;
    let response = eventually("a response", async || request("/").await.ok()).await;
    assert_eq!(
        (response.served_by(), response.header("x-greeting")),
        (Some("first"), Some("hello"))
    );
    assert_eq!(request("/old").await?.header("location"), Some("/new"));
    let denied = request("/denied").await?;
    assert_eq!((denied.status, denied.body.as_str()), (403, "not for you\n"));

    let moved =
        relocated("app.yaml".into())?.replace(&network.address(11).to_string(), &network.address(12).to_string());
    workspace.write_manifest("app.yaml", &moved)?;
    let is_moved = async || {
        request("/")
            .await
            .ok()
            .filter(|response| response.served_by() == Some("second"))
    };
    eventually("traffic on the new endpoint", is_moved).await;
    Ok(())
}
