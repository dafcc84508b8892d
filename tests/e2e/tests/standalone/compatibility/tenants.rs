//! Starts today's binary on a release's state that has the owners of hosts and a tolerated violation of a rule.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::Path,
    time::Duration,
};

use anyhow::{Context as _, Result};
use haptic_e2e::{Echo, binary, get, within};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{SEVENTH_RELEASE, fixture, state::copy_state};
use crate::product::{
    haproxy, read,
    workspace::{MANIFESTS, Workspace, files},
};

const CONFIG_STATUS: &str = "state/status/config.yaml";
/// The command that the rejection's hint names.
const NEXT_STEP: &str = "haptic exceptions";
/// The first render may wait for the compiler of the plugins.
const START_TIMEOUT: Duration = Duration::from_mins(2);

/// The recorded endpoint of the namespace `shop`.
const SHOP: Backend = Backend { name: "shop", last: 11 };
const MOVED_SHOP: Backend = Backend {
    name: "moved-shop",
    last: 12,
};
const GUEST: Backend = Backend {
    name: "guest",
    last: 21,
};
const RIVAL: Backend = Backend {
    name: "rival",
    last: 31,
};

/// The recorded state and manifests, with their backends. Only one test can have their addresses at a time.
struct TenantSite {
    workspace: Workspace,
    /// The current endpoint of the namespace `shop`.
    shop: Backend,
    _backends: Vec<Echo>,
    _claim: TcpListener,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Backend {
    name: &'static str,
    /// The last byte of its address.
    last: u8,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn stored_configuration_stays_active_until_a_tolerated_violation_has_an_exception() -> Result<()> {
    let mut site = TenantSite::restore(SEVENTH_RELEASE).await?;
    site.start()?;
    site.wait_for_rejection().await?;
    site.check_responses().await?;
    site.check_next_render().await?;

    site.workspace.stop(Signal::TERM).await?;
    site.start()?;
    site.wait_for_rejection().await?;
    site.check_next_render().await?;

    site.add_exception()?;
    site.wait_for_accepted("True").await;
    site.check_next_render().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn a_single_run_fails_for_a_tolerated_violation_and_changes_no_response() -> Result<()> {
    let mut site = TenantSite::restore(SEVENTH_RELEASE).await?;
    site.start()?;
    site.wait_for_rejection().await?;

    // Unlike SIGTERM, this leaves HAProxy running.
    site.workspace.stop(Signal::KILL).await?;
    site.check_responses().await?;

    let mut command = Command::new(binary());
    command.args(["run", "--once", "--haproxy", &haproxy()]);
    command.args(["--standalone", &site.workspace.path(MANIFESTS)]);
    command.args(["--state", &site.workspace.path("state")]);
    let output = command.output().await.context("run haptic")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && errors.contains(NEXT_STEP), "{errors}");

    site.check_responses().await
}

/// Returns one of the fixture's addresses. They are fixed, because the agent's record has the digest of haproxy.cfg.
fn address(last: u8, port: u16) -> SocketAddr {
    (Ipv4Addr::new(127, 63, 1, last), port).into()
}

async fn wait_for_backend(backend: Backend) {
    let is_served = async || {
        let response = get(address(1, 8080), "shared.localhost", "/").await.ok()?;
        (response.served_by() == Some(backend.name)).then_some(())
    };
    within(START_TIMEOUT, &format!("traffic on {}", backend.name), is_served).await;
}

// === impl TenantSite ===

impl TenantSite {
    async fn restore(release: &str) -> Result<Self> {
        let bind = async || TcpListener::bind(address(254, 7007)).ok();
        let (claim, _) = within(Duration::from_mins(5), "another test of this site to finish", bind).await;

        let mut backends = Vec::new();
        for backend in [SHOP, MOVED_SHOP, GUEST, RIVAL] {
            backends.push(Echo::start(backend.name, address(backend.last, 9000)).await?);
        }

        let workspace = Workspace::new()?;
        copy_state(&fixture(release, "tenant-state"), &workspace)?;
        let manifests = fixture(release, "tenant-manifests");
        for file in files(&manifests)? {
            workspace.write_manifest(&file.to_string_lossy(), &read(&manifests.join(&file))?)?;
        }

        Ok(Self {
            workspace,
            shop: SHOP,
            _backends: backends,
            _claim: claim,
        })
    }

    /// Starts haptic without the status of the previous run, which a test could take for its own.
    fn start(&mut self) -> Result<()> {
        fs::remove_file(self.workspace.path(CONFIG_STATUS)).context("remove the status")?;

        let manifests = self.workspace.path(MANIFESTS);
        let state = self.workspace.path("state");
        self.workspace
            .spawn(&["run", "--standalone", &manifests, "--state", &state])
    }

    async fn wait_for_rejection(&self) -> Result<()> {
        self.wait_for_accepted("False").await;
        wait_for_backend(self.shop).await;

        let status: Value = serde_norway::from_str(&self.read(CONFIG_STATUS)?)?;
        let message = status["accepted"]["message"].as_str().unwrap_or_default();
        assert!(message.contains(NEXT_STEP), "{status}");
        Ok(())
    }

    async fn wait_for_accepted(&self, expected: &str) {
        let has_status = async || {
            let status: Value = serde_norway::from_str(&self.read(CONFIG_STATUS).ok()?).ok()?;
            (status["accepted"]["status"] == expected).then_some(())
        };
        within(START_TIMEOUT, &format!("`accepted` to be {expected}"), has_status).await;
    }

    /// Moves an endpoint before it checks the responses, because the stored files would give them without any render.
    async fn check_next_render(&mut self) -> Result<()> {
        let next = if self.shop == SHOP { MOVED_SHOP } else { SHOP };
        let old_address = address(self.shop.last, 9000).ip().to_string();
        let new_address = address(next.last, 9000).ip().to_string();
        let services = self.read(&format!("{MANIFESTS}/services.yaml"))?;
        self.workspace
            .write_manifest("services.yaml", &services.replace(&old_address, &new_address))?;
        self.shop = next;

        wait_for_backend(next).await;
        self.check_responses().await
    }

    async fn check_responses(&self) -> Result<()> {
        for (host, path, backend) in [
            ("shared.localhost", "/", self.shop),
            ("shared.localhost", "/guest", GUEST),
            ("contested.localhost", "/", self.shop),
            ("contested.localhost", "/rival", self.shop),
            ("tolerated.internal", "/", self.shop),
            ("excepted.internal", "/", self.shop),
        ] {
            let response = get(address(1, 8080), host, path).await?;
            assert_eq!(response.served_by(), Some(backend.name), "{host}{path}: {response:?}");
        }

        assert_eq!(get(address(1, 8080), "skipped.internal", "/").await?.status, 404);
        Ok(())
    }

    fn add_exception(&self) -> Result<()> {
        let exception = json!({
            "rule": "not-internal", "object": "Ingress/shop/tolerated", "host": "tolerated.internal", "match": "prefix /",
        });

        let mut config: Value = serde_norway::from_str(&self.read(&format!("{MANIFESTS}/config.yaml"))?)?;
        config["spec"]["validators"][0]["exceptions"]
            .as_array_mut()
            .context("the exceptions are missing")?
            .push(exception);
        self.workspace.write_manifest("config.yaml", &config.to_string())
    }

    fn read(&self, name: &str) -> Result<String> {
        read(Path::new(&self.workspace.path(name)))
    }
}
