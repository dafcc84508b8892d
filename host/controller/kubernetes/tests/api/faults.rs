//! Tests for lists and watches under injected faults.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use axum::body::Bytes;
use haptic_kubernetes::{ApiError, Limits, ListContent, Objects, ResourceState};
use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::{
    cluster::{TestEnv, settings},
    fault_proxy::{Fault, FaultProxy},
    test_source::{TIMEOUT, TestSource, config_maps},
};

struct Fixture {
    env: TestEnv,
    proxy: FaultProxy,
    watched: TestSource,
}

const GONE: &str = concat!(
    r#"{"type":"ERROR","object":{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","#,
    r#""message":"too old resource version","reason":"Expired","code":410}}"#
);

/// Creates the ConfigMaps `a` and `b` and watches them through a proxy.
async fn fixture(limits: Limits) -> Result<Fixture> {
    let env = TestEnv::new().await?;
    for name in ["a", "b"] {
        env.create_config_map(name, "1").await?;
    }
    let proxy = FaultProxy::start(env.client.clone()).await?;
    let api = proxy.api(limits).await?;
    let watched = TestSource::synced(api, vec![config_maps(&env.namespace)], settings()).await?;
    Ok(Fixture { env, proxy, watched })
}

fn has_error(state: &ResourceState) -> bool {
    state.api_error().is_some()
}

fn is_list(request_line: &str) -> bool {
    let streams = request_line.contains("sendInitialEvents");
    // A request with `limit=1` only checks the server's current version.
    request_line.contains("configmaps")
        && (streams || !request_line.contains("watch=true") && !request_line.ends_with("limit=1"))
}

fn is_watch(request_line: &str) -> bool {
    request_line.contains("configmaps") && request_line.contains("watch=true") && !is_list(request_line)
}

impl Fixture {
    /// Waits for `count` matching requests and returns their arrival times.
    async fn requests(&self, matches: impl Fn(&str) -> bool, count: usize) -> Result<Vec<Instant>> {
        let wait = async {
            loop {
                let recorded = self.proxy.recorded(&[]);
                let times: Vec<_> = recorded
                    .iter()
                    .filter(|recorded| matches(&recorded.request_line))
                    .map(|recorded| recorded.at)
                    .collect();
                if times.len() >= count {
                    return times;
                }
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(TIMEOUT, wait)
            .await
            .context("the expected requests did not arrive")
    }

    /// Deletes `a`, changes `b` and creates `c`.
    async fn change_everything(&self) -> Result<()> {
        self.env.delete_config_map("a").await?;
        self.env
            .patch_config_map("b", &json!({ "data": { "value": "2" } }))
            .await?;
        self.env.create_config_map("c", "1").await?;
        // A relist may be served from the API server's cache. This consistent read waits for that cache.
        let _: Value = self
            .env
            .send(Method::GET, &self.env.path("api/v1", "configmaps"), &Value::Null)
            .await?;
        Ok(())
    }
}

const EVERYTHING: [&str; 3] = ["Added c", "Changed b", "Removed a"];

#[tokio::test]
#[ignore = "make test-cluster"]
async fn broken_watch_resumes_without_relist() -> Result<()> {
    let mut fixture = fixture(Limits::default()).await?;
    fixture.proxy.clear_recorded();
    for round in 0..3 {
        fixture.proxy.cut();
        fixture.requests(is_watch, round + 1).await?;
        fixture.env.create_config_map(&format!("new-{round}"), "1").await?;
        assert_eq!(fixture.watched.summary().await?, [format!("Added new-{round}")]);
    }
    assert_eq!(fixture.requests(is_list, 0).await?.len(), 0);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn watch_closed_at_its_timeout_resumes_without_relist() -> Result<()> {
    let mut fixture = fixture(Limits {
        watch: Duration::from_secs(1),
        ..Limits::default()
    })
    .await?;
    fixture.proxy.clear_recorded();
    fixture.requests(is_watch, 3).await?;
    fixture.env.delete_config_map("a").await?;
    assert_eq!(fixture.watched.summary().await?, ["Removed a"]);
    assert_eq!(fixture.requests(is_list, 0).await?.len(), 0);
    assert!(
        fixture
            .watched
            .state("configmaps", |_| true)
            .await?
            .api_error()
            .is_none()
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn idle_watch_is_reopened() -> Result<()> {
    let mut fixture = fixture(Limits {
        idle: Duration::from_millis(300),
        ..Limits::default()
    })
    .await?;
    fixture.proxy.clear_recorded();
    fixture.requests(is_watch, 2).await?;
    fixture.env.delete_config_map("a").await?;
    assert_eq!(fixture.watched.summary().await?, ["Removed a"]);
    assert_eq!(fixture.requests(is_list, 0).await?.len(), 0);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn quiet_or_expired_watch_is_no_error() -> Result<()> {
    let mut fixture = fixture(Limits {
        idle: Duration::from_millis(300),
        ..Limits::default()
    })
    .await?;

    // An error lasts until the next watch or list succeeds, so it would still be set while that request hangs.
    fixture
        .proxy
        .rule(|request_line| is_watch(request_line).then_some(Fault::Silence));
    fixture.proxy.clear_recorded();
    fixture.requests(is_watch, 1).await?;
    let state = fixture.watched.state("configmaps", |_| true).await?;
    assert!(!has_error(&state), "{state:?}");

    fixture.proxy.heal();
    fixture.env.delete_config_map("a").await?;
    assert_eq!(fixture.watched.summary().await?, ["Removed a"]);
    fixture.proxy.rule(|request_line| {
        if is_watch(request_line) {
            return Some(Fault::Event(GONE.to_owned()));
        }
        is_list(request_line).then_some(Fault::Silence)
    });
    fixture.requests(is_list, 1).await?;
    let state = fixture.watched.state("configmaps", |_| true).await?;
    assert!(!has_error(&state), "{state:?}");
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn command_completes_a_list_despite_throttling_a_broken_connection_and_an_expired_page() -> Result<()> {
    let fixture = fixture(Limits::default()).await?;
    let limits = Limits {
        page: 1,
        ..Limits::for_command()
    };
    let api = fixture.proxy.api(limits).await?;
    let objects = Objects::in_namespace(&api, "v1", "configmaps", &fixture.env.namespace);
    let complete = objects.list("", ListContent::Whole).await?;

    let mut faults = vec![
        Fault::Status(StatusCode::GONE, None),
        Fault::Broken,
        Fault::Status(StatusCode::TOO_MANY_REQUESTS, Some(1)),
    ];
    fixture
        .proxy
        .rule(move |request_line| request_line.contains("continue=").then(|| faults.pop()).flatten());
    assert_eq!(objects.list("", ListContent::Whole).await?, complete);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn keeps_objects_during_outage_and_catches_up() -> Result<()> {
    let mut fixture = fixture(Limits::default()).await?;
    fixture.proxy.rule(|_| Some(Fault::Broken));
    fixture.proxy.cut();
    let state = fixture.watched.state("configmaps", has_error).await?;
    assert!(
        matches!(
            **state.api_error().context("expected a watch error")?,
            ApiError::Unreachable(_)
        ),
        "{state:?}"
    );
    fixture.change_everything().await?;
    fixture.proxy.heal();
    fixture
        .watched
        .until(|watched| watched.names("configmaps") == ["b", "c"])
        .await?;
    fixture.watched.state("configmaps", |state| !has_error(state)).await?;
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn expired_version_triggers_relist_delivered_as_one_update() -> Result<()> {
    for in_band in [true, false] {
        let mut fixture = fixture(Limits::default()).await?;
        fixture.proxy.rule(move |request_line| match () {
            () if is_list(request_line) => Some(Fault::Status(StatusCode::INTERNAL_SERVER_ERROR, None)),
            () if is_watch(request_line) && in_band => Some(Fault::Event(GONE.to_owned())),
            () if is_watch(request_line) => Some(Fault::Status(StatusCode::GONE, None)),
            () => None,
        });
        fixture.proxy.clear_recorded();
        fixture.proxy.cut();
        fixture.requests(is_list, 3).await?;
        fixture.change_everything().await?;
        fixture.proxy.heal();
        assert_eq!(fixture.watched.summary().await?, EVERYTHING);
        // None of those changes is delivered twice.
        fixture.env.delete_config_map("c").await?;
        assert_eq!(fixture.watched.summary().await?, ["Removed c"]);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn accepts_complete_empty_list() -> Result<()> {
    let mut fixture = fixture(Limits::default()).await?;
    fixture
        .proxy
        .rule(|request_line| is_watch(request_line).then(|| Fault::Event(GONE.to_owned())));
    fixture.env.delete_config_map("a").await?;
    fixture.env.delete_config_map("b").await?;
    fixture.proxy.cut();
    fixture.watched.until(|watched| watched.objects.is_empty()).await
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn stale_list_removes_no_objects() -> Result<()> {
    let mut fixture = fixture(Limits::default()).await?;
    // A list from before the objects were created, as a lagging API server would return.
    let path = format!("{}?limit=500", fixture.env.path("api/v1", "configmaps"));
    let now: Value = fixture.env.send(Method::GET, &path, &Value::Null).await?;
    let version: u64 = now["metadata"]["resourceVersion"]
        .as_str()
        .context("the list has no resource version")?
        .parse()?;
    let stale = |version: u64| {
        let list = json!({ "kind": "ConfigMapList", "apiVersion": "v1", "items": [],
                           "metadata": { "resourceVersion": version.to_string() } });
        Bytes::from(list.to_string())
    };
    let old = stale(version - 100);
    fixture.proxy.rule(move |request_line| match () {
        () if request_line.contains("sendInitialEvents") => Some(Fault::Status(StatusCode::UNPROCESSABLE_ENTITY, None)),
        () if is_list(request_line) => Some(Fault::Response(old.clone())),
        () if is_watch(request_line) => Some(Fault::Event(GONE.to_owned())),
        () => None,
    });
    fixture.proxy.clear_recorded();
    fixture.proxy.cut();
    let is_stale_list = |state: &ResourceState| {
        state
            .api_error()
            .is_some_and(|error| matches!(**error, ApiError::StaleList { .. }))
    };
    fixture.watched.state("configmaps", is_stale_list).await?;
    fixture
        .requests(
            |request_line| is_list(request_line) && !request_line.contains("sendInitialEvents"),
            3,
        )
        .await?;
    fixture.proxy.heal();
    fixture.env.delete_config_map("b").await?;
    assert_eq!(
        fixture.watched.summary().await?,
        ["Removed b"],
        "the first update is the real change"
    );
    assert_eq!(fixture.watched.names("configmaps"), ["a"]);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn rejects_truncated_list_response() -> Result<()> {
    for streaming in [true, false] {
        let mut fixture = fixture(Limits {
            page: 1,
            ..Limits::default()
        })
        .await?;
        fixture.proxy.rule(move |request_line| match () {
            () if request_line.contains("sendInitialEvents") && !streaming => {
                Some(Fault::Status(StatusCode::UNPROCESSABLE_ENTITY, None))
            }
            () if request_line.contains("continue=") => Some(Fault::CutAfter(100)),
            () if is_list(request_line) && streaming => Some(Fault::CutAfter(700)),
            () if is_watch(request_line) => Some(Fault::Event(GONE.to_owned())),
            () => None,
        });
        fixture.proxy.clear_recorded();
        fixture.proxy.cut();
        fixture
            .requests(
                |request_line| is_list(request_line) && request_line.contains("sendInitialEvents") == streaming,
                4,
            )
            .await?;
        // Between two of the changes, the list is so short that it would arrive complete. Fail every list meanwhile.
        fixture
            .proxy
            .rule(|_| Some(Fault::Status(StatusCode::INTERNAL_SERVER_ERROR, None)));
        let failed = |state: &ResourceState| {
            let Some(ApiError::Rejected(response)) = state.api_error().map(AsRef::as_ref) else {
                return false;
            };
            response.to_string().starts_with("500")
        };
        fixture.watched.state("configmaps", failed).await?;
        fixture.change_everything().await?;
        fixture.proxy.heal();
        assert_eq!(fixture.watched.summary().await?, EVERYTHING);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn expired_continue_token_falls_back_to_unpaginated_list() -> Result<()> {
    let env = TestEnv::new().await?;
    for name in ["a", "b", "c"] {
        env.create_config_map(name, "1").await?;
    }
    let proxy = FaultProxy::start(env.client.clone()).await?;
    proxy.rule(|request_line| match () {
        () if request_line.contains("sendInitialEvents") => Some(Fault::Status(StatusCode::UNPROCESSABLE_ENTITY, None)),
        () if request_line.contains("continue=") => Some(Fault::Status(StatusCode::GONE, None)),
        () => None,
    });
    let api = proxy
        .api(Limits {
            page: 1,
            ..Limits::default()
        })
        .await?;
    let watched = TestSource::synced(api, vec![config_maps(&env.namespace)], settings()).await?;
    assert_eq!(watched.names("configmaps"), ["a", "b", "c"]);
    assert_eq!(proxy.recorded(&["continue="]).len(), 1);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn honors_retry_after() -> Result<()> {
    let mut fixture = fixture(Limits::default()).await?;
    fixture
        .proxy
        .rule(|request_line| is_watch(request_line).then_some(Fault::Status(StatusCode::TOO_MANY_REQUESTS, Some(1))));
    fixture.proxy.clear_recorded();
    fixture.proxy.cut();
    let times = fixture.requests(is_watch, 3).await?;
    for pair in times.windows(2) {
        assert!(pair[1] - pair[0] >= Duration::from_secs(1), "{:?}", pair[1] - pair[0]);
    }
    fixture.change_everything().await?;
    fixture.proxy.heal();
    fixture
        .watched
        .until(|watched| watched.names("configmaps") == ["b", "c"])
        .await?;
    assert!(
        fixture.requests(is_list, 0).await?.is_empty(),
        "the cache is still valid"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn retries_after_request_timeout() -> Result<()> {
    let limits = Limits {
        request: Duration::from_millis(300),
        ..Limits::default()
    };
    let mut fixture = fixture(limits).await?;
    fixture
        .proxy
        .rule(|request_line| request_line.contains("configmaps").then_some(Fault::Silence));
    fixture.proxy.clear_recorded();
    fixture.proxy.cut();
    fixture.requests(is_watch, 2).await?;
    let state = fixture.watched.state("configmaps", has_error).await?;
    assert!(state.api_error().is_some());
    fixture.change_everything().await?;
    fixture.proxy.heal();
    fixture
        .watched
        .until(|watched| watched.names("configmaps") == ["b", "c"])
        .await
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn transient_not_found_removes_no_objects() -> Result<()> {
    let mut fixture = fixture(Limits::default()).await?;
    fixture.proxy.rule(|request_line| {
        request_line
            .contains("configmaps")
            .then_some(Fault::Status(StatusCode::NOT_FOUND, None))
    });
    fixture.proxy.clear_recorded();
    fixture.proxy.cut();
    fixture.requests(is_watch, 3).await?;
    assert!(
        !fixture.watched.state("configmaps", |_| true).await?.is_absent(),
        "discovery still lists the resource"
    );
    fixture.change_everything().await?;
    fixture.proxy.heal();
    fixture
        .watched
        .until(|watched| watched.names("configmaps") == ["b", "c"])
        .await
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn hanging_streaming_list_falls_back_to_pages_and_is_tried_again() -> Result<()> {
    let limits = Limits {
        request: Duration::from_secs(1),
        ..Limits::default()
    };
    let mut fixture = fixture(limits).await?;
    let streams = |request_line: &str| request_line.contains("sendInitialEvents");
    for round in 1..=3 {
        fixture.proxy.rule(move |request_line| match () {
            () if streams(request_line) => Some(Fault::Silence),
            () if is_watch(request_line) => Some(Fault::Event(GONE.to_owned())),
            () => None,
        });
        fixture.proxy.clear_recorded();
        fixture.proxy.cut();
        fixture.requests(streams, 1).await?;
        fixture
            .requests(|request_line| is_list(request_line) && !streams(request_line), 1)
            .await?;
        fixture.proxy.heal();
        fixture.env.create_config_map(&format!("new-{round}"), "1").await?;
        assert_eq!(fixture.watched.summary().await?, [format!("Added new-{round}")]);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn stalled_receiver_does_not_block_other_lists() -> Result<()> {
    let fixture = fixture(Limits::default()).await?;
    let api = fixture
        .proxy
        .api(Limits {
            lists: 1,
            ..Limits::default()
        })
        .await?;
    // One more than the capacity of the update channel.
    let unread = (0..65).map(|number| {
        let mut request = config_maps(&fixture.env.namespace);
        request.spec.name = format!("unread-{number}").into();
        request
    });
    fixture.proxy.clear_recorded();
    let _unread = TestSource::start(api.clone(), unread.collect(), settings());
    fixture.requests(is_list, 65).await?;
    TestSource::synced(api, vec![config_maps(&fixture.env.namespace)], settings()).await?;
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn any_failure_of_a_streaming_list_falls_back_to_pages() -> Result<()> {
    const FAILED: &str = r#"{"type":"ERROR","object":{"kind":"Status","message":"no progress","code":500}}"#;
    let faults: [fn() -> Fault; 6] = [
        || Fault::Status(StatusCode::INTERNAL_SERVER_ERROR, None),
        || Fault::Status(StatusCode::FORBIDDEN, None),
        || Fault::Status(StatusCode::TOO_MANY_REQUESTS, None),
        || Fault::Event(FAILED.to_owned()),
        || Fault::Response(Bytes::new()),
        || Fault::Broken,
    ];
    let fixture = fixture(Limits::default()).await?;
    for (number, fault) in faults.into_iter().enumerate() {
        fixture
            .proxy
            .rule(move |request_line| request_line.contains("sendInitialEvents").then(fault));
        let api = fixture.proxy.api(Limits::default()).await?;
        let mut watched = TestSource::synced(api, vec![config_maps(&fixture.env.namespace)], settings()).await?;
        assert_eq!(watched.names("configmaps"), ["a", "b"], "fault {number}");
        fixture
            .env
            .patch_config_map("b", &json!({ "data": { "value": format!("new-{number}") } }))
            .await?;
        assert_eq!(watched.summary().await?, ["Changed b"], "fault {number}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn oversized_pages_shrink_down_to_one_object() -> Result<()> {
    let env = TestEnv::new().await?;
    let names = ["a", "b", "c"];
    for name in names {
        env.create_config_map(name, &"x".repeat(30_000)).await?;
    }
    let proxy = FaultProxy::start(env.client.clone()).await?;
    let without_streaming = |request_line: &str| {
        request_line
            .contains("sendInitialEvents")
            .then_some(Fault::Status(StatusCode::UNPROCESSABLE_ENTITY, None))
    };
    proxy.rule(without_streaming);
    let api = proxy
        .api(Limits {
            bytes: 50_000,
            ..Limits::default()
        })
        .await?;
    let mut watched = TestSource::synced(api.clone(), vec![config_maps(&env.namespace)], settings()).await?;
    assert_eq!(watched.names("configmaps"), names);
    let objects = Objects::in_namespace(&api, "v1", "configmaps", &env.namespace);
    let listed = objects.list("", ListContent::Whole).await?;
    let listed = listed
        .iter()
        .map(|object| &object["metadata"]["name"])
        .filter(|name| *name != "kube-root-ca.crt");
    assert_eq!(listed.collect::<Vec<_>>(), names);

    env.create_config_map("huge", &"x".repeat(900_000)).await?;
    let error = objects.list("", ListContent::Whole).await.unwrap_err();
    assert!(matches!(error, ApiError::ObjectTooLarge { limit: 50_000 }), "{error}");
    let is_too_large = |error: &ApiError| matches!(error, ApiError::ObjectTooLarge { .. });
    watched
        .state("configmaps", |state| {
            state.api_error().is_some_and(|error| is_too_large(error))
        })
        .await?;

    // The relist starts from a known version, which the server handles differently from the first list.
    env.delete_config_map("huge").await?;
    env.delete_config_map("a").await?;
    watched.until(|watched| watched.names("configmaps") == ["b", "c"]).await
}
