//! Checks what must hold at every moment of an upgrade.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Load,
    cluster::{Objects, TEMPLATE_CONFIG, Tunnel, condition_summary},
    get,
};
use tokio::{task::JoinSet, time::interval};

use super::FIRST_PROTECTED;
use crate::release::Release;

/// The words with which the previous release reports a fallback to its older rules.
const OLDER_RULES: [&str; 3] = ["edition v1", "edition v2", "rules for interface"];

/// Load on the HAProxy Service, and the tasks that watch the release meanwhile.
pub(super) struct Observer {
    load: Load,
    /// Each task runs until its check fails.
    checks: JoinSet<Result<()>>,
    _service: Tunnel,
}

// === impl Observer ===

impl Observer {
    /// Starts the load, and requests the protected route without a token.
    pub(super) async fn start(release: &Release) -> Result<Self> {
        let service = release.env.service("haptic-haproxy", 80).await?;
        let mut checks = JoinSet::new();
        checks.spawn(watch_protection(service.address()));

        let load = Load::start(service.address(), &Release::targets());
        let observer = Self {
            load,
            checks,
            _service: service,
        };
        observer.wait_for_requests().await;
        Ok(observer)
    }

    pub(super) fn forbid_older_rules(&mut self, release: &Release) {
        self.checks.spawn(watch_rules(
            release.env.objects.clone(),
            release.env.system().to_owned(),
        ));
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

pub(super) fn check_rules_are_current(report: &str) -> Result<()> {
    for line in report.lines() {
        ensure!(
            !OLDER_RULES.iter().any(|words| line.contains(words)),
            "the controller uses older rules: {line}"
        );
    }
    Ok(())
}

async fn watch_protection(address: SocketAddr) -> Result<()> {
    let host = format!("{FIRST_PROTECTED}.localhost");
    let mut ticks = interval(Duration::from_millis(25));
    loop {
        ticks.tick().await;
        let response = get(address, &host, "/").await.context("request the protected route")?;
        ensure!(response.status == 401, "a request without a token got {response:?}");
    }
}

async fn watch_rules(objects: Objects, namespace: String) -> Result<()> {
    let mut ticks = interval(Duration::from_millis(250));
    loop {
        ticks.tick().await;
        let config = objects.get(TEMPLATE_CONFIG, &namespace, "haptic").await?;
        check_rules_are_current(&condition_summary(&config, "Accepted"))?;
    }
}
