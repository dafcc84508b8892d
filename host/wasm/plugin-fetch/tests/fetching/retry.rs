//! Tests automatic retries and recovery from a corrupted cache.

use std::{fs, sync::Arc, time::Duration};

use haptic_e2e::{RegistryAccess, eventually};
use haptic_model::Digest;
use haptic_plugin_fetch::{FetchBackoff, Fetcher, ModuleRequest, ModuleState, Modules, Reason, Source};
use haptic_util::Backoff;
use tokio::time::Instant;

use crate::fixture::{Fixture, MODULE, caching, fetcher, wanted};

const QUICK: FetchBackoff = {
    let backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(100));
    FetchBackoff {
        transient: backoff,
        permanent: backoff,
    }
};

fn started(fetcher: Fetcher, backoff: FetchBackoff) -> Arc<Modules> {
    let modules = Modules::new(fetcher, backoff);
    tokio::spawn(modules.clone().run());
    modules
}

async fn becomes(modules: &Modules, wanted: &ModuleRequest, description: &str, fits: impl Fn(&ModuleState) -> bool) {
    eventually(description, async || fits(&modules.state(wanted)).then_some(())).await;
}

fn failed_with(reason: Reason) -> impl Fn(&ModuleState) -> bool {
    move |state| matches!(state, ModuleState::Failed(error) if error.reason == reason)
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn retries_until_the_registry_starts() {
    let mut fixture = Fixture::start(RegistryAccess::Open).await;
    fixture.push("acme/guard:1", MODULE, None).await;
    fixture.registry = None;

    let dir = tempfile::tempdir().unwrap();
    let modules = started(caching(dir.path()), QUICK);
    let wanted = fixture.image("acme/guard:1");
    modules.want([wanted.clone()]);
    assert_eq!(modules.open(&wanted), None);
    becomes(&modules, &wanted, "the failure", failed_with(Reason::Unreachable)).await;

    fixture.registry = Some(fixture.dir.start().await.unwrap());
    becomes(&modules, &wanted, "the module", |state| *state == ModuleState::Ready).await;
    assert_eq!(modules.open(&wanted).unwrap(), MODULE);
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn retries_until_the_tag_is_pushed() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let modules = started(fetcher(), QUICK);
    let wanted = fixture.image("acme/guard:1");
    modules.want([wanted.clone()]);
    becomes(&modules, &wanted, "the failure", failed_with(Reason::NotFound)).await;
    fixture.push("acme/guard:1", MODULE, None).await;
    becomes(&modules, &wanted, "the module", |state| *state == ModuleState::Ready).await;
    assert_eq!(
        modules.open(&wanted).unwrap(),
        MODULE,
        "without a cache, the module is held in memory"
    );
    modules.want([]);
    assert_eq!(
        modules.open(&wanted),
        None,
        "a module that is no longer requested is released"
    );
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn refetches_corrupted_cache_file() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    fixture.push("acme/guard:1", MODULE, None).await;
    let dir = tempfile::tempdir().unwrap();
    let modules = started(caching(dir.path()), QUICK);
    let wanted = fixture.image("acme/guard:1");
    modules.want([wanted.clone()]);
    becomes(&modules, &wanted, "the module", |state| *state == ModuleState::Ready).await;

    let file = dir.path().join(format!("{}.wasm", Digest::compute(MODULE)));
    fs::write(&file, b"\0asm the mOdule").unwrap();
    assert_eq!(modules.open(&wanted), None);
    becomes(&modules, &wanted, "the module again", |state| {
        *state == ModuleState::Ready
    })
    .await;
    assert_eq!(modules.open(&wanted).unwrap(), MODULE);
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn cached_module_needs_no_registry() {
    let mut fixture = Fixture::start(RegistryAccess::Open).await;
    fixture.push("acme/guard:1", MODULE, None).await;
    let dir = tempfile::tempdir().unwrap();
    let wanted = fixture.image("acme/guard:1");
    caching(dir.path()).fetch(&wanted).await.unwrap();
    fixture.registry = None;
    let modules = started(caching(dir.path()), QUICK);
    modules.want([wanted.clone()]);
    modules
        .settled(std::slice::from_ref(&wanted), Instant::now() + Duration::from_secs(10))
        .await;
    assert_eq!(modules.state(&wanted), ModuleState::Ready);
    assert_eq!(modules.open(&wanted).unwrap(), MODULE);
}

/// The paused clock advances only while the runtime is idle, so this test is instant and measures the delays exactly.
#[tokio::test(start_paused = true)]
#[ignore = "make test-tools"]
async fn backoff_doubles_up_to_five_minutes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("m.wasm");
    let wanted = wanted(Source::File { path: path.clone() });
    let modules = Modules::new(fetcher(), FetchBackoff::default());
    let running = tokio::spawn(modules.clone().run());
    modules.want([wanted.clone()]);
    modules
        .settled(std::slice::from_ref(&wanted), Instant::now() + Duration::from_mins(1))
        .await;
    assert!(failed_with(Reason::NotFound)(&modules.state(&wanted)));
    // Attempts run at 0, 1, 3, 7, 15, 31, 63, 127, 255 and 511 s, then every 300 s: 811, 1111.
    let passing = std::future::pending::<()>();
    tokio::time::timeout(Duration::from_millis(811_500), passing)
        .await
        .unwrap_err();
    fs::write(&path, MODULE).unwrap();
    let appeared = Instant::now();
    modules.settled(std::slice::from_ref(&wanted), Instant::now()).await;
    let mut changed = modules.changed();
    tokio::time::timeout(Duration::from_mins(10), changed.changed())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(modules.state(&wanted), ModuleState::Ready);
    let waited = appeared.elapsed();
    assert!(
        (Duration::from_secs(298)..Duration::from_secs(301)).contains(&waited),
        "{waited:?}"
    );
    running.abort();
}

#[tokio::test(start_paused = true)]
#[ignore = "make test-tools"]
async fn permanent_failure_uses_longer_backoff() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("m.wasm");
    fs::write(&path, b"another").unwrap();
    let wanted = wanted(Source::File { path: path.clone() });
    let modules = started(fetcher(), FetchBackoff::default());
    modules.want([wanted.clone()]);
    modules
        .settled(std::slice::from_ref(&wanted), Instant::now() + Duration::from_mins(1))
        .await;
    assert!(
        failed_with(Reason::DigestMismatch)(&modules.state(&wanted)),
        "the failure is reported immediately"
    );
    fs::write(&path, MODULE).unwrap();
    let begun = Instant::now();
    modules.changed().changed().await.unwrap();
    assert_eq!(modules.state(&wanted), ModuleState::Ready);
    assert!(begun.elapsed() >= Duration::from_secs(59), "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
#[ignore = "make test-tools"]
async fn requesting_a_module_again_resets_backoff() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("m.wasm");
    let wanted = wanted(Source::File { path: path.clone() });
    let modules = started(fetcher(), FetchBackoff::default());
    modules.want([wanted.clone()]);
    modules
        .settled(std::slice::from_ref(&wanted), Instant::now() + Duration::from_mins(1))
        .await;
    // Wait until the backoff reaches its maximum.
    tokio::time::timeout(Duration::from_millis(811_500), std::future::pending::<()>())
        .await
        .unwrap_err();
    fs::write(&path, MODULE).unwrap();
    let begun = Instant::now();
    // The worker observes both calls as a single change.
    modules.want([]);
    modules.want([wanted.clone()]);
    modules
        .settled(std::slice::from_ref(&wanted), begun + Duration::from_mins(10))
        .await;
    assert_eq!(modules.state(&wanted), ModuleState::Ready);
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
}
