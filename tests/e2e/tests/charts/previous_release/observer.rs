//! Checks what must hold at every moment of an upgrade.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Load, Target, cluster::Tunnel, get};
use tokio::{task::JoinSet, time::interval};

use super::FIRST_PROTECTED;
use crate::release::Release;

/// Load on the HAProxy Service, and the tasks that watch the release meanwhile.
pub(super) struct Observer {
    load: Load,
    /// Each task runs until its check fails.
    checks: JoinSet<Result<()>>,
    service: Tunnel,
}

// === impl Observer ===

impl Observer {
    /// Starts the load on `targets`, and requests the protected route without a token.
    pub(super) async fn start(release: &Release, targets: &[Target]) -> Result<Self> {
        let service = release.env.service("haptic-haproxy", 80).await?;
        let mut observer = Self {
            load: Load::start(service.address(), targets),
            checks: JoinSet::new(),
            service,
        };

        observer.require_status(&format!("{FIRST_PROTECTED}.localhost"), "/", 401);
        observer.wait_for_requests().await;
        Ok(observer)
    }

    /// Requires this status in every response from now on.
    pub(super) fn require_status(&mut self, host: &str, path: &'static str, status: u16) {
        let address = self.service.address();
        self.checks.spawn(watch_status(address, host.to_owned(), path, status));
    }

    pub(super) async fn wait_for_requests(&self) {
        self.load.wait_for_requests(300).await;
    }

    /// Fails if any request or check has failed.
    pub(super) async fn finish(mut self) -> Result<()> {
        self.wait_for_requests().await;
        self.load.finish().await.assert_clean();
        match self.checks.try_join_next() {
            Some(result) => result.context("a check panicked")?,
            None => Ok(()),
        }
    }
}

async fn watch_status(address: SocketAddr, host: String, path: &str, status: u16) -> Result<()> {
    let mut ticks = interval(Duration::from_millis(25));
    loop {
        ticks.tick().await;
        let response = get(address, &host, path)
            .await
            .with_context(|| format!("request {host}{path}"))?;
        ensure!(
            response.status == status,
            "{host}{path} must respond with {status}: {response:?}"
        );
    }
}
