//! The delivery of the request engine's module to HAProxy.

use std::{fs, os::unix::fs::MetadataExt as _, sync::LazyLock, time::Duration};

use haptic_agent_api::{RequestEngine, features};
use haptic_haproxy::engine::{EngineModule, FILE_NAME, INTERFACE, SCRIPT_PATH};
use haptic_model::FileKind;
use haptic_test_support::modules;

use crate::common::{Pod, Set, VERSIONS};

static MODULE: LazyLock<EngineModule> = LazyLock::new(|| module(b""));
/// The same code with another digest.
static OTHER_BUILD: LazyLock<EngineModule> = LazyLock::new(|| module(b"other"));
static CORRUPT: EngineModule = EngineModule::new(&[0; 4096]);

const SCRIPT: &str = r#"
local engine = assert(package.loadlib(os.getenv("HAPTIC_REQUEST_ENGINE"), "luaopen_haptic_engine"))()
core.register_fetches("interface", function() return engine.start_interface_3 and "3" end)
"#;

fn module(suffix: &[u8]) -> EngineModule {
    EngineModule::new([&fs::read(modules::request_engine()).unwrap(), suffix].concat().leak())
}

/// Returns a set that responds with the module's interface.
fn set(pod: &Pod) -> Set {
    let config = format!(
        "global\n  default-path config\n.if version_atleast(3.1)\n  tune.lua.bool-sample-conversion normal\n.endif\n  \
         lua-load-per-thread {SCRIPT_PATH}\n\
         frontend http\n  mode http\n  timeout client 10s\n  bind 127.0.0.1:{}\n  \
         http-request return status 200 content-type text/plain lf-string %[lua.interface]\n",
        pod.http_port
    );
    let files = Set { files: Vec::new() }.with("haproxy.cfg", FileKind::Config, config);
    files.with(SCRIPT_PATH, FileKind::General, SCRIPT)
}

async fn pod_with_engine(version: &str) -> Pod {
    let mut pod = Pod::stopped(version, Duration::ZERO);
    pod.configure = |config| config.request_engine = Some(&MODULE);
    pod.open(None).await;
    pod
}

/// Restarts the agent, and returns whether the worker was replaced.
async fn restart_reloads(pod: &mut Pod) -> bool {
    let worker = pod.state().await.haproxy.unwrap().worker;
    pod.close().await;
    pod.open(None).await;
    pod.state().await.haproxy.unwrap().worker != worker
}

#[tokio::test]
#[ignore = "make test"]
async fn worker_loads_the_module_also_after_its_file_was_removed() {
    for version in VERSIONS {
        let mut pod = pod_with_engine(version).await;
        assert_eq!(
            pod.state().await.request_engine,
            Some(RequestEngine::LOADED),
            "{version}"
        );
        assert_eq!(
            pod.state().await.features,
            features(Some(&RequestEngine::LOADED)),
            "{version}"
        );
        fs::remove_file(pod.path("r").join(FILE_NAME)).unwrap();
        assert!(pod.reload(&set(&pod)).await.ok, "{version}");
        assert_eq!(pod.get("any").await, INTERFACE.to_string(), "{version}");
    }
}

#[tokio::test]
#[ignore = "make test"]
async fn adoption_reloads_only_a_worker_that_runs_another_build() {
    for version in VERSIONS {
        let mut pod = pod_with_engine(version).await;
        pod.reload(&set(&pod)).await;
        assert!(!restart_reloads(&mut pod).await, "{version}");

        let path = pod.path("r").join(FILE_NAME);
        let mapped = fs::File::open(&path).unwrap();
        pod.configure = |config| config.request_engine = Some(&OTHER_BUILD);
        assert!(restart_reloads(&mut pod).await, "{version}");
        assert_ne!(
            fs::metadata(&path).unwrap().ino(),
            mapped.metadata().unwrap().ino(),
            "the file is replaced"
        );
        assert_eq!(pod.get("any").await, INTERFACE.to_string(), "{version}");

        pod.reload(&Set::new(&pod, "", "")).await;
        pod.configure = |config| config.request_engine = Some(&MODULE);
        assert!(
            !restart_reloads(&mut pod).await,
            "{version}: these files do not use the module"
        );
    }
}

#[tokio::test]
#[ignore = "make test"]
async fn corrupt_module_is_reported_and_leaves_the_adopted_worker_running() {
    let mut pod = pod_with_engine("3.4").await;
    pod.reload(&set(&pod)).await;
    pod.configure = |config| config.request_engine = Some(&CORRUPT);
    assert!(!restart_reloads(&mut pod).await);
    let probed = pod.state().await.request_engine;
    assert!(
        matches!(&probed, Some(RequestEngine::Error(error)) if error.contains("invalid ELF header")),
        "{probed:?}"
    );
    assert_eq!(pod.get("any").await, INTERFACE.to_string());
    assert!(pod.reload(&Set::new(&pod, "", "")).await.ok, "other files still load");
}
