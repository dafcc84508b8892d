//! Starts today's binary on a state directory that a release wrote.

use std::{
    fs::{self, DirBuilder},
    net::{Ipv4Addr, SocketAddr, TcpListener},
    os::unix::fs::{DirBuilderExt as _, symlink},
    path::Path,
    time::Duration,
};

use anyhow::{Context as _, Result};
use haptic_e2e::{Curl, Echo, Load, Network, Target, eventually, get, within};
use haptic_test_support::scratch_path;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::{
    FIFTH_RELEASE, FIRST_RELEASE, FOURTH_RELEASE, SECOND_RELEASE, SEVENTH_RELEASE, SIXTH_RELEASE, THIRD_RELEASE,
    checks, fixture, is_since, store,
};
use crate::{
    example::ADMIN,
    product::{
        haptic, read, root,
        workspace::{MANIFESTS, Workspace, files},
    },
};

const HOST: &str = "shop.localhost";

/// The servers on the fixture's addresses. Only one test can have them at a time.
struct Servers {
    _backends: Vec<Echo>,
    _store: Option<store::Store>,
    _claim: TcpListener,
}

/// Returns one of the fixture's addresses. They are fixed, because the agent's record has the digest of haproxy.cfg.
fn address(last: u8, port: u16) -> SocketAddr {
    (Ipv4Addr::new(127, 63, 0, last), port).into()
}

async fn served_by(path: &str) -> Option<String> {
    get(address(1, 8080), HOST, path)
        .await
        .ok()?
        .served_by()
        .map(str::to_owned)
}

/// The directory of the manifests in the recorded `last-good-manifests`.
const RECORDED_MANIFESTS: &str = "/manifests/";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn state_of_the_first_release_is_served_until_a_change_replaces_it() -> Result<()> {
    serve_until_replaced(FIRST_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn state_of_the_second_release_is_served_until_a_change_replaces_it() -> Result<()> {
    serve_until_replaced(SECOND_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn state_session_cookie_and_request_plugin_of_the_third_release_work_before_and_after_a_change() -> Result<()> {
    serve_until_replaced(THIRD_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn last_good_manifests_of_the_second_release_replace_a_broken_file() -> Result<()> {
    replace_a_broken_file(SECOND_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn last_good_manifests_of_the_third_release_replace_a_broken_file() -> Result<()> {
    replace_a_broken_file(THIRD_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn state_sessions_and_request_plugin_of_the_fourth_release_work_with_the_first_render() -> Result<()> {
    render_again(FOURTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn last_good_manifests_of_the_fourth_release_replace_a_broken_file() -> Result<()> {
    replace_a_broken_file(FOURTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn state_sessions_and_request_plugin_of_the_fifth_release_work_with_the_first_render() -> Result<()> {
    render_again(FIFTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn last_good_manifests_of_the_fifth_release_replace_a_broken_file() -> Result<()> {
    replace_a_broken_file(FIFTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn state_sessions_and_request_plugin_of_the_sixth_release_work_before_and_after_a_change() -> Result<()> {
    serve_until_replaced(SIXTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn last_good_manifests_of_the_sixth_release_replace_a_broken_file() -> Result<()> {
    replace_a_broken_file(SIXTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn retained_configuration_of_the_sixth_release_replaces_a_broken_one() -> Result<()> {
    replace_a_broken_configuration(SIXTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn state_sessions_and_request_plugin_of_the_seventh_release_work_before_and_after_a_change() -> Result<()> {
    serve_until_replaced(SEVENTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn last_good_manifests_of_the_seventh_release_replace_a_broken_file() -> Result<()> {
    replace_a_broken_file(SEVENTH_RELEASE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn retained_configuration_of_the_seventh_release_replaces_a_broken_one() -> Result<()> {
    replace_a_broken_configuration(SEVENTH_RELEASE).await
}

/// The stored configuration has that release's library objects, and the manifests have none.
async fn replace_a_broken_configuration(release: &str) -> Result<()> {
    let _servers = start_servers(release).await?;
    let mut workspace = restore_state(release)?;
    write_changed_objects(&workspace, release)?;
    let mut config: Value = serde_norway::from_str(&read(&fixture(release, "manifests/config.yaml"))?)?;
    config["spec"]["templateSnippets"]["frontend/40-errors"]["template"] = "{{ typo".into();
    workspace.write_manifest("config.yaml", &config.to_string())?;
    workspace.spawn(&[
        "run",
        "--standalone",
        &workspace.path(MANIFESTS),
        "--state",
        &workspace.path("state"),
    ])?;

    // Only a new render has this endpoint.
    wait_for_new_endpoint().await;
    check_protection(release).await?;

    let is_rejected = async || {
        let status = fs::read_to_string(workspace.path("state/status/config.yaml")).ok()?;
        (serde_norway::from_str::<Value>(&status).ok()?["accepted"]["status"] == "False").then_some(())
    };
    eventually("the rejection of the live configuration", is_rejected).await;
    Ok(())
}

async fn replace_a_broken_file(release: &str) -> Result<()> {
    let network = Network::claim()?;
    let mut workspace = Workspace::new()?;
    let manifests = workspace.path(MANIFESTS);
    let records = workspace.path("state/last-good-manifests");
    let recorded = read(&fixture(release, "last-good-manifests/shop.yaml.txt"))?;
    let name = hex::encode(Sha256::digest(format!("{manifests}/shop.yaml")));
    fs::create_dir_all(&records)?;
    fs::write(
        Path::new(&records).join(name),
        recorded.replacen(RECORDED_MANIFESTS, &format!("{manifests}/"), 1),
    )?;
    workspace.write_manifest("shop.yaml", "broken: [")?;
    let config = read(&fixture(SECOND_RELEASE, "manifests/config.yaml"))?;
    workspace.write_manifest(
        "config.yaml",
        &config.replace("127.63.0.1", &network.address(1).to_string()),
    )?;
    link_plugin_cache(&workspace)?;
    workspace.spawn(&["run", "--standalone", &manifests, "--state", &workspace.path("state")])?;
    let address = (network.address(1), 8080).into();
    assert_eq!(
        eventually("a response", async || get(address, HOST, "/admin").await.ok())
            .await
            .status,
        401
    );
    Ok(())
}

/// Links the compiled plugins that the standalone tests share into the state directory, which must exist.
fn link_plugin_cache(workspace: &Workspace) -> Result<()> {
    let shared = scratch_path("plugin-cache");
    DirBuilder::new().recursive(true).mode(0o700).create(&shared)?;
    symlink(fs::canonicalize(shared)?, workspace.path("state/plugin-cache")).context("link the plugin cache")
}

/// Checks the kinds of protection that the release's manifests have.
async fn check_protection(release: &str) -> Result<()> {
    if release != FIRST_RELEASE {
        let admin = Curl::new(address(1, 8080), &format!("http://{HOST}/admin"));
        assert_eq!(admin.send().await?.status, 401);
        assert_eq!(
            admin.arguments(&["--user", ADMIN]).send().await?.served_by(),
            Some("web")
        );
    }
    if is_since(release, THIRD_RELEASE) {
        checks::assert_session_continues(&fixture(release, "session-cookie.txt"), address(1, 8080)).await?;
        checks::assert_plugin_handles_requests(address(1, 8080)).await?;
    }
    if is_since(release, FOURTH_RELEASE) {
        checks::assert_session_continues(&fixture(release, "stored-session-cookie.txt"), address(1, 8080)).await?;
        checks::assert_plugin_keeps_its_state(address(1, 8080)).await?;
    }
    Ok(())
}

async fn start_servers(release: &str) -> Result<Servers> {
    let bind = async || TcpListener::bind(address(254, 7007)).ok();
    let (claim, _) = within(Duration::from_mins(5), "another run of this test to finish", bind).await;

    let mut backends = Vec::new();
    for (name, last) in [("web", 11), ("api", 21), ("new-api", 22), ("broken-provider", 31)] {
        backends.push(Echo::start(name, address(last, 9000)).await?);
    }

    let store = if is_since(release, FOURTH_RELEASE) {
        Some(store::restore(&fixture(release, "store.txt"), address(41, 6379)).await?)
    } else {
        None
    };
    Ok(Servers {
        _backends: backends,
        _store: store,
        _claim: claim,
    })
}

/// Returns a workspace with the release's state directory, and without manifests.
fn restore_state(release: &str) -> Result<Workspace> {
    let mut workspace = Workspace::new()?;
    if is_since(release, FOURTH_RELEASE) {
        workspace.set_variable("HAPTIC_RATE_LIMIT_STORE", format!("redis://{}", address(41, 6379)));
    }

    copy_state(&fixture(release, "state"), &workspace)?;
    Ok(workspace)
}

/// Copies a recorded state directory into the workspace.
pub(super) fn copy_state(stored: &Path, workspace: &Workspace) -> Result<()> {
    for file in files(stored)? {
        let target = Path::new(&workspace.path("state")).join(&file);
        fs::create_dir_all(target.parent().context("the file has no directory")?)?;
        fs::copy(stored.join(&file), target).with_context(|| format!("copy {}", file.display()))?;
    }
    link_plugin_cache(workspace)
}

/// Writes the release's manifests without its configuration, and with another endpoint for the Service `api`.
fn write_changed_objects(workspace: &Workspace, release: &str) -> Result<()> {
    let shop = read(&fixture(release, "manifests/shop.yaml"))?;
    workspace.write_manifest("shop.yaml", &shop.replace("127.63.0.21", "127.63.0.22"))?;
    if is_since(release, THIRD_RELEASE) {
        fs::copy(
            fixture(release, "request-plugin.wasm"),
            workspace.path("request-plugin.wasm"),
        )?;
        workspace.write_manifest("policies.yaml", &read(&fixture(release, "manifests/policies.yaml"))?)?;
    }
    Ok(())
}

async fn wait_for_new_endpoint() {
    // The first render may wait for the compiler of the plugins.
    let is_new = async || served_by("/api").await.filter(|name| name == "new-api");
    within(Duration::from_mins(2), "traffic on the new endpoint", is_new).await;
}

/// The stored haproxy.cfg of these releases loads another interface of the request engine, so it serves nothing.
async fn render_again(release: &str) -> Result<()> {
    let _servers = start_servers(release).await?;
    let mut workspace = restore_state(release)?;
    write_changed_objects(&workspace, release)?;
    write_configuration(&workspace, release)?;
    workspace.spawn(&[
        "run",
        "--standalone",
        &workspace.path(MANIFESTS),
        "--state",
        &workspace.path("state"),
    ])?;

    wait_for_new_endpoint().await;
    check_protection(release).await?;
    assert_later_epoch(&workspace, release)
}

fn write_configuration(workspace: &Workspace, release: &str) -> Result<()> {
    for library in ["base.yaml", "ingress.yaml"] {
        workspace.write_manifest(library, &read(&root().join("charts/libraries").join(library))?)?;
    }
    workspace.write_manifest("config.yaml", &read(&fixture(release, "manifests/config.yaml"))?)
}

fn agent_record(release: &str) -> Result<Value> {
    let record = read(&fixture(release, "state/agent/agent.json"))?;
    Ok(serde_json::from_str(
        record.lines().last().context("the record is empty")?,
    )?)
}

fn agent_state(workspace: &Workspace) -> Result<Value> {
    let state = haptic(&["agent", "state", "--socket", &workspace.path("state/run/agent.sock")])?;
    Ok(serde_json::from_str(&state)?)
}

fn assert_later_epoch(workspace: &Workspace, release: &str) -> Result<()> {
    let state = agent_state(workspace)?;
    let recorded = agent_record(release)?;
    assert!(
        state["token"]["leader_epoch"].as_u64() > recorded["token"]["leader_epoch"].as_u64(),
        "{state}"
    );
    Ok(())
}

async fn serve_until_replaced(release: &str) -> Result<()> {
    let _servers = start_servers(release).await?;
    let mut workspace = restore_state(release)?;
    let stored = fixture(release, "state");
    let state = workspace.path("state");
    let record = agent_record(release)?;

    // There are no manifests yet, so nothing can be rendered.
    workspace.spawn(&["run", "--standalone", &workspace.path(MANIFESTS), "--state", &state])?;
    assert_eq!(
        eventually("the stored configuration", async || served_by("/").await).await,
        "web"
    );
    assert_eq!(served_by("/api/orders").await.as_deref(), Some("api"));
    let closed = get(address(1, 8080), HOST, "/closed").await?;
    assert_eq!((closed.status, closed.body.as_str()), (503, "the shop is closed\n"));
    assert_eq!(get(address(1, 8080), "other.localhost", "/").await?.status, 404);
    check_protection(release).await?;
    let resumed = eventually("the running plan", async || {
        agent_state(&workspace)
            .ok()
            .filter(|state| state["running_plan"].is_string())
    })
    .await;
    assert_eq!(resumed["running_plan"], record["applied"]["plan"]);
    assert_eq!(resumed["token"], record["token"]);
    for file in files(&stored.join("haproxy"))? {
        let content = |state: &Path| read(&state.join("haproxy").join(&file));
        assert_eq!(content(Path::new(&state))?, content(&stored)?, "{}", file.display());
    }

    // The configuration comes last, so that the first render sees every object.
    let load = Load::start(
        address(1, 8080),
        &[Target {
            host: HOST.to_owned(),
            served_by: "web".to_owned(),
        }],
    );
    write_changed_objects(&workspace, release)?;
    write_configuration(&workspace, release)?;
    wait_for_new_endpoint().await;
    check_protection(release).await?;
    load.wait_for_requests(100).await;
    load.finish().await.assert_clean();
    assert_later_epoch(&workspace, release)
}
