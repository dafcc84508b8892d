//! Tests that stop the API server. Each uses its own cluster, so that other tests are unaffected.

use std::time::Duration;

use anyhow::{Context as _, Result};
use haptic_api as api;
use haptic_kubernetes::{Limits, ResourceState};
use serde_json::json;
use tokio::time::timeout;

use crate::{
    cluster::{Cluster, TestEnv, settings},
    test_source::{TIMEOUT, TestSource, config_maps, spec, watch_request},
};

#[tokio::test]
#[ignore = "make test-cluster"]
async fn api_server_restart_loses_nothing() -> Result<()> {
    let cluster = tokio::task::spawn_blocking(|| Cluster::start("outage")).await??;
    let env = TestEnv::in_cluster(&cluster).await?;
    for name in ["a", "b"] {
        env.create_config_map(name, "1").await?;
    }
    let optional = api::WatchedResource {
        optional: true,
        ..spec("example.com/v1", "widgets", "")
    };
    let all = vec![
        config_maps(&env.namespace),
        watch_request(&spec("v1", "services", "")),
        watch_request(&optional),
    ];
    let limits = Limits {
        request: Duration::from_secs(5),
        ..Limits::default()
    };
    let mut watched =
        TestSource::synced(haptic_kubernetes::Api::new(env.client.clone(), limits), all, settings()).await?;
    let services = watched.names("services").len();
    assert!(services > 0, "every cluster has the `kubernetes` Service");
    for kind in ["TERM", "KILL"] {
        cluster.stop_api_server(kind)?;
        watched.state("configmaps", |state| state.api_error().is_some()).await?;
        watched.state("services", |state| state.api_error().is_some()).await?;
        cluster.start_api_server()?;
        let ready = async {
            while env
                .patch_config_map("b", &json!({ "data": { "value": kind } }))
                .await
                .is_err()
            {}
        };
        timeout(TIMEOUT, ready)
            .await
            .context("the API server did not come back")?;
        assert_eq!(
            watched.summary().await?,
            ["Changed b"],
            "the first update is the real change"
        );
        for resource in ["configmaps", "services", "widgets"] {
            watched
                .state(resource, |state: &ResourceState| state.api_error().is_none())
                .await?;
        }
        assert_eq!(watched.names("configmaps"), ["a", "b"]);
        assert_eq!(watched.names("services").len(), services);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn relists_after_cluster_is_restored_from_backup() -> Result<()> {
    let cluster = tokio::task::spawn_blocking(|| Cluster::start("restore")).await??;
    let env = TestEnv::in_cluster(&cluster).await?;
    for name in ["a", "b"] {
        env.create_config_map(name, "1").await?;
    }
    cluster.back_up()?;
    // Shorter than the interval between bookmarks, which is about a minute.
    let limits = Limits {
        idle: Duration::from_secs(1),
        ..Limits::default()
    };
    let api = haptic_kubernetes::Api::new(env.client.clone(), limits);
    let mut watched = TestSource::synced(api, vec![config_maps(&env.namespace)], settings()).await?;
    env.delete_config_map("a").await?;
    env.create_config_map("c", "1").await?;
    // Advance the version far enough that the restored server cannot catch up before it is checked.
    for value in 0..500 {
        env.patch_config_map("c", &json!({ "data": { "value": value.to_string() } }))
            .await?;
    }
    let last = |watched: &TestSource| {
        let key = ("configmaps".to_owned(), "c".to_owned());
        watched
            .objects
            .get(&key)
            .is_some_and(|object| object.value()["data"]["value"] == "499")
    };
    watched.until(last).await?;
    cluster.restore()?;
    assert_eq!(watched.summary().await?, ["Added a", "Removed c"]);
    env.delete_config_map("b").await?;
    assert_eq!(watched.summary().await?, ["Removed b"]);
    Ok(())
}
