#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_plugin_fetch::{ModuleRequest, Source};
use haptic_plugin_loader::{PluginError, Verification};
use tokio_util::sync::CancellationToken;

use super::*;
use crate::testing::passing_gate;

/// Returns the state of a plugin with a missing module, in generation `round`.
fn missing(round: i64, wanted: &ModuleRequest) -> PluginState {
    PluginState {
        last_failure: haptic_plugin_host::LastFailure::default(),
        namespace: "default".into(),
        name: "guard".into(),
        generation: Some(round),
        verification: Verification::Pin,
        progress: Err(PluginError::fetching(wanted)),
        missing: Some(wanted.clone()),
        data: Vec::new(),
    }
}

#[tokio::test]
async fn module_refresh_does_not_overwrite_newer_states() {
    let gate = passing_gate();
    let source = Source::File {
        path: "/nonexistent/m.wasm".into(),
    };
    let wanted = ModuleRequest {
        name: "guard".to_owned(),
        source,
        pin: None,
        cosign_key: None,
        kind: haptic_plugin_fetch::ContentKind::Module,
    };
    gate.loader.modules().attempt(vec![wanted.clone()]).await;
    let rounds = 2_000;
    let refreshing = gate.clone();
    let stop = CancellationToken::new();
    let stopped = stop.clone();
    let stop = stop.drop_guard();
    let refresher = tokio::task::spawn_blocking(move || {
        while !stopped.is_cancelled() {
            refreshing.refresh_plugin_states();
        }
    });
    let stores = gate.clone();
    let lost = tokio::task::spawn_blocking(move || {
        let known = || stores.plugins.borrow()[0].generation;
        let stored = |round| {
            stores.plugins.send_replace(Arc::new(vec![missing(round, &wanted)]));
            // This takes longer than one refresh.
            (0..200).all(|_| known() == Some(round))
        };
        (0..rounds).find(|round| !stored(*round))
    });
    let lost = lost.await.unwrap();
    drop(stop);
    refresher.await.unwrap();
    assert_eq!(lost, None, "older states overwrote newer ones");
}
