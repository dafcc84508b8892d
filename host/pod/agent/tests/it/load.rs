//! Starts, reloads, rejected loads, the minimum reload interval and the last known good set.

use std::time::Duration;

use haptic_agent_api::{ApplyMode, BindAddress};
use haptic_haproxy::process::test_bind;
use haptic_model::{FileKind, Mode, Op, ServerState};
use rustix::process::Signal;

use crate::common::{Pod, Set, VERSIONS, backend, echo, path, until};

const HOUR: Duration = Duration::from_hours(1);

async fn set_for(pod: &Pod) -> Set {
    Set::new(
        pod,
        &backend("be_one", &[("s1", echo("one").await)]),
        "one.test be_one\n",
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn rejected_first_set_leaves_no_files_and_valid_set_starts_haproxy() {
    for version in VERSIONS {
        let mut pod = Pod::new(version).await;
        assert!(!pod.client().ready().await.unwrap());
        let set = set_for(&pod).await;
        let bad = set.with(
            "haproxy.cfg",
            FileKind::Config,
            format!("{}    bogus word\n", set.text("haproxy.cfg")),
        );
        let result = pod.reload(&bad).await;
        assert!(!result.ok && result.rolled_back, "{version}: {result:?}");
        assert!(
            result.error.unwrap().contains("unknown keyword 'bogus'"),
            "{version}: the error includes HAProxy's output"
        );
        pod.assert_on_disk(&Set { files: Vec::new() });
        assert_eq!(pod.state().await.applied_plan, None, "{version}");

        let result = pod.reload(&set).await;
        assert!(result.ok && result.mode == Mode::Reload, "{version}: {result:?}");
        assert_eq!(pod.get("one.test").await, "one", "{version}");
        assert!(pod.client().ready().await.unwrap());
        let state = pod.state().await;
        assert_eq!((state.applied_plan, state.running_plan, state.lkg_plan), {
            let plan = Some(set.plan());
            (plan, plan, plan)
        });
        assert_eq!(state.inventory.maps, [path("maps/hosts.map")], "{version}");
        assert_eq!(state.inventory.crt_lists, [path("lists/certs.list")], "{version}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn rejected_reload_restores_the_set_and_keeps_serving() {
    for version in VERSIONS {
        let mut pod = Pod::new(version).await;
        let set = set_for(&pod).await;
        let worker = pod.reload(&set).await.worker;
        let bad = set
            .with(
                "haproxy.cfg",
                FileKind::Config,
                format!("{}    bogus word\n", set.text("haproxy.cfg")),
            )
            .with("extra.txt", FileKind::General, "new file")
            .with("maps/hosts.map", FileKind::Map, "one.test be_none\n");
        let result = pod.reload(&bad).await;
        assert!(
            !result.ok && result.rolled_back && result.mode == Mode::Rejected,
            "{version}: {result:?}"
        );
        assert!(result.error.unwrap().contains("unknown keyword 'bogus'"), "{version}");
        assert_eq!(result.worker, worker, "{version}: the old worker keeps running");
        pod.assert_on_disk(&set);
        assert_eq!(pod.get("one.test").await, "one", "{version}");
        assert_eq!(pod.state().await.running_plan, Some(set.plan()), "{version}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn detects_unbindable_address_before_reloading() {
    let mut pod = Pod::new("3.4").await;
    let set = set_for(&pod).await;
    let worker = pod.reload(&set).await.worker;
    let occupant = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = occupant.local_addr().unwrap().port();
    let config = set
        .text("haproxy.cfg")
        .replace("frontend https", &format!("    bind 127.0.0.1:{port}\nfrontend https"));
    let next = set.with("haproxy.cfg", FileKind::Config, config);
    let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Reload, Vec::new()).await;
    manifest.binds.push(BindAddress {
        address: Some([127, 0, 0, 1].into()),
        port,
    });
    let result = pod.client().apply(&manifest, &parts).await.unwrap();
    assert!(
        !result.ok && result.error.as_ref().unwrap().contains(&format!("127.0.0.1:{port}")),
        "{result:?}"
    );
    assert_eq!((result.worker, &result.unbound[..]), (worker, &manifest.binds[2..]));
    pod.assert_on_disk(&set);
    drop(occupant);
    // A child process that another test is spawning holds a copy of the socket until it calls `exec`.
    until("the port is free", async || {
        test_bind(Some([127, 0, 0, 1].into()), port).is_ok()
    })
    .await;
    let result = pod.client().apply(&manifest, &parts).await.unwrap();
    assert!(result.ok && result.mode == Mode::Reload, "{result:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn reloads_within_the_minimum_interval_are_coalesced_into_one() {
    let mut pod = Pod::stopped("3.2", Duration::from_millis(1500));
    pod.open(None).await;
    let set = set_for(&pod).await;
    assert_eq!(pod.reload(&set).await.mode, Mode::Reload);
    let worker = pod.state().await.haproxy.unwrap().worker;

    let second = set.with("maps/hosts.map", FileKind::Map, "one.test be_one\ntwo.test be_one\n");
    let (mut manifest, parts) = pod.manifest(&second, ApplyMode::Reload, Vec::new()).await;
    manifest.in_place_ops = vec![Op::MapAdd {
        map: path("maps/hosts.map"),
        key: "two.test".into(),
        value: "be_one".into(),
    }];
    let result = pod.client().apply(&manifest, &parts).await.unwrap();
    assert!(
        result.ok && result.mode == Mode::Scheduled && result.ops_run == 1,
        "{result:?}"
    );
    assert_eq!(
        (result.applied_plan, result.running_plan),
        (Some(second.plan()), Some(set.plan()))
    );
    assert_eq!(pod.get("two.test").await, "one", "the in-place operation ran");
    pod.assert_on_disk(&second);

    let third = second.with("maps/hosts.map", FileKind::Map, "three.test be_one\n");
    let result = pod.run(&third, Vec::new()).await;
    assert_eq!(
        result.mode,
        Mode::Scheduled,
        "while a reload is pending, an apply only writes files: {result:?}"
    );
    assert!(pod.state().await.reload_pending);

    until("the scheduled reload", async || !pod.state().await.reload_pending).await;
    let state = pod.state().await;
    assert_eq!((state.running_plan, state.reloads), (Some(third.plan()), 1));
    assert_ne!(state.haproxy.unwrap().worker, worker);
    assert_eq!(pod.get("three.test").await, "one");
    assert!(state.last_apply.unwrap().ok);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn rejected_in_place_operation_does_not_block_the_others() {
    let mut pod = Pod::stopped("3.2", HOUR);
    pod.open(None).await;
    let set = set_for(&pod).await;
    assert!(pod.reload(&set).await.ok);
    let next = set.with("maps/hosts.map", FileKind::Map, "one.test be_one\ntwo.test be_one\n");
    let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Reload, Vec::new()).await;
    manifest.in_place_ops = vec![
        Op::ServerSetWeight {
            backend: "be_later".into(),
            server: "s1".into(),
            weight: 5,
        },
        Op::MapAdd {
            map: path("maps/hosts.map"),
            key: "two.test".into(),
            value: "be_one".into(),
        },
    ];
    let result = pod.client().apply(&manifest, &parts).await.unwrap();
    assert!(
        result.ok && result.mode == Mode::Scheduled && result.ops_run == 1,
        "{result:?}"
    );
    assert_eq!(pod.get("two.test").await, "one");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn set_with_a_pending_reload_is_not_promoted() {
    let mut pod = Pod::stopped("3.2", HOUR);
    pod.open(None).await;
    let set = set_for(&pod).await;
    assert!(pod.reload(&set).await.ok);
    let next = set.with("maps/hosts.map", FileKind::Map, "two.test be_one\n");
    assert_eq!(pod.reload(&next).await.mode, Mode::Scheduled);
    let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Auto, Vec::new()).await;
    manifest.validated_plan = Some(next.plan());
    assert!(pod.client().apply(&manifest, &parts).await.unwrap().ok);
    assert_eq!(pod.state().await.lkg_plan, Some(set.plan()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn externally_reloaded_worker_is_replaced_from_the_set_on_disk() {
    for version in VERSIONS {
        let mut pod = Pod::stopped(version, HOUR);
        pod.open(None).await;
        let set = set_for(&pod).await;
        let worker = pod.reload(&set).await.worker;
        let hosts = pod.base().join("maps/hosts.map");
        std::fs::write(&hosts, "other.test be_one\n").unwrap();
        pod.launch().adopt().await.unwrap().master.signal(Signal::USR2);
        until("the externally loaded worker serves traffic", async || {
            pod.get("other.test").await == "one"
        })
        .await;
        std::fs::write(&hosts, set.text("maps/hosts.map")).unwrap();
        assert_eq!(
            pod.client().verified_state().await.unwrap().applied_plan,
            Some(set.plan()),
            "{version}"
        );
        until("the set on disk is served", async || pod.get("one.test").await == "one").await;
        pod.until_state("no reload is pending", |state| !state.reload_pending)
            .await;
        let state = pod.state().await;
        assert_eq!((state.running_plan, state.reloads), (Some(set.plan()), 1), "{version}");
        assert_ne!(state.haproxy.map(|haproxy| haproxy.worker), worker, "{version}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn rejected_scheduled_reload_restores_the_running_set() {
    let mut pod = Pod::stopped("3.0", Duration::from_millis(700));
    pod.open(None).await;
    let set = set_for(&pod).await;
    assert!(pod.reload(&set).await.ok);
    let bad = set
        .with(
            "haproxy.cfg",
            FileKind::Config,
            format!("{}    bogus word\n", set.text("haproxy.cfg")),
        )
        .with("maps/hosts.map", FileKind::Map, "two.test be_one\n");
    let (mut manifest, parts) = pod.manifest(&bad, ApplyMode::Reload, Vec::new()).await;
    manifest.in_place_ops = vec![
        Op::MapAdd {
            map: path("maps/hosts.map"),
            key: "two.test".into(),
            value: "be_one".into(),
        },
        Op::MapDel {
            map: path("maps/hosts.map"),
            key: "one.test".into(),
        },
    ];
    assert_eq!(
        pod.client().apply(&manifest, &parts).await.unwrap().mode,
        Mode::Scheduled
    );
    assert_eq!(pod.get("one.test").await, "none");
    until("the scheduled reload fails", async || !pod.state().await.reload_pending).await;
    until("the previous set runs again", async || {
        pod.get("one.test").await == "one"
    })
    .await;
    let state = pod.state().await;
    assert_eq!(
        (state.applied_plan, state.running_plan),
        (Some(set.plan()), Some(set.plan()))
    );
    let last = state.last_apply.unwrap();
    assert!(
        !last.ok && last.error.unwrap().contains("bogus"),
        "the error is retained for the controller"
    );
    pod.assert_on_disk(&set);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn promotes_only_a_validated_set() {
    let mut pod = Pod::new("3.4").await;
    let set = set_for(&pod).await;
    assert!(pod.reload(&set).await.ok);
    let hosts = path("maps/hosts.map");
    let add = |host: &str| Op::MapAdd {
        map: hosts.clone(),
        key: host.into(),
        value: "be_one".into(),
    };
    let noted = set.with("note.txt", FileKind::General, "only written");
    assert!(pod.run(&noted, Vec::new()).await.ok);
    assert_eq!(
        pod.state().await.lkg_plan,
        Some(set.plan()),
        "a change without a reload does not validate a plan"
    );

    let second = set.with("maps/hosts.map", FileKind::Map, "one.test be_one\ntwo.test be_one\n");
    assert!(pod.run(&second, vec![add("two.test")]).await.ok);
    let third = second.with(
        "maps/hosts.map",
        FileKind::Map,
        "one.test be_one\ntwo.test be_one\nthree.test be_one\n",
    );
    let (mut manifest, parts) = pod.manifest(&third, ApplyMode::Auto, vec![add("three.test")]).await;
    manifest.validated_plan = Some(second.plan());
    assert!(pod.client().apply(&manifest, &parts).await.unwrap().ok);
    assert_eq!(
        pod.state().await.lkg_plan,
        Some(second.plan()),
        "the passed check promoted the plan"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn reload_interval_in_the_request_overrides_the_agents_default() {
    for (default, requested, mode) in [
        (Duration::ZERO, HOUR, Mode::Scheduled),
        (HOUR, Duration::ZERO, Mode::Reload),
    ] {
        let mut pod = Pod::stopped("3.2", default);
        pod.open(None).await;
        let set = set_for(&pod).await;
        assert_eq!(pod.reload(&set).await.mode, Mode::Reload);
        let second = set.with("maps/hosts.map", FileKind::Map, "two.test be_one\n");
        let (mut manifest, parts) = pod.manifest(&second, ApplyMode::Reload, Vec::new()).await;
        manifest.reload_interval_ms = Some(u64::try_from(requested.as_millis()).unwrap());
        let result = pod.client().apply(&manifest, &parts).await.unwrap();
        assert!(
            result.ok && result.mode == mode,
            "default {default:?}, requested {requested:?}: {result:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn failed_configuration_write_leaves_the_previous_set_active() {
    for version in VERSIONS {
        let mut pod = Pod::new(version).await;
        let set = set_for(&pod).await;
        assert!(pod.reload(&set).await.ok, "{version}");
        let next = set.with(
            "haproxy.cfg",
            FileKind::Config,
            format!("{}# next\n", set.text("haproxy.cfg")),
        );
        let state = ServerState::Maint;
        let ops = vec![Op::ServerSetState {
            backend: "be_one".into(),
            server: "s1".into(),
            state,
        }];
        // A directory at the staged file's path makes the write fail.
        let blocker = pod.base().join(".haptic/stage/0");
        std::fs::create_dir(&blocker).unwrap();
        let (manifest, parts) = pod.manifest(&next, ApplyMode::Auto, ops.clone()).await;
        let error = pod.client().apply(&manifest, &parts).await.unwrap_err();
        assert!(error.to_string().contains("stage/0"), "{version}: {error}");
        let state = pod.state().await;
        assert_eq!(
            (state.applied_plan, state.running_plan),
            (Some(set.plan()), Some(set.plan())),
            "{version}"
        );
        pod.assert_on_disk(&set);
        assert_eq!(
            (pod.get("one.test").await.as_str(), state.reloads),
            ("one", 0),
            "{version}: no operation ran"
        );

        std::fs::remove_dir(&blocker).unwrap();
        let result = pod.run(&next, ops).await;
        assert!(result.ok && result.mode == Mode::Runtime, "{version}: {result:?}");
        pod.assert_on_disk(&next);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn reports_addresses_that_haproxy_fails_to_bind() {
    for version in VERSIONS {
        let mut pod = Pod::new(version).await;
        let set = set_for(&pod).await;
        let occupants = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses = occupants.each_ref().map(|occupant| occupant.local_addr().unwrap());
        let lines = addresses.map(|address| format!("    bind {address}\n")).concat();
        let config = set
            .text("haproxy.cfg")
            .replace("frontend https", &format!("{lines}frontend https"));
        let (mut manifest, parts) = pod
            .manifest(
                &set.with("haproxy.cfg", FileKind::Config, config),
                ApplyMode::Reload,
                Vec::new(),
            )
            .await;
        let mut busy = addresses.map(|address| BindAddress {
            address: Some(address.ip()),
            port: address.port(),
        });
        busy.sort();
        manifest.binds.extend(busy.clone());
        let result = pod.client().apply(&manifest, &parts).await.unwrap();
        assert_eq!(
            (result.ok, &result.unbound[..]),
            (false, &busy[..]),
            "{version}: {result:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn thousands_of_certificates_are_loaded_and_audited() {
    const COUNT: usize = 5_000;
    let mut pod = Pod::new("3.4").await;
    let mut set = set_for(&pod).await;
    let pem = bytes::Bytes::from(set.text("ssl/default.pem"));
    set.files
        .extend((0..COUNT).map(|number| (path(&format!("ssl/{number}.pem")), FileKind::Cert, pem.clone())));
    let entries: String = (0..COUNT)
        .map(|number| format!("ssl/{number}.pem host-{number}.test\n"))
        .collect();
    set.put(
        "lists/certs.list",
        FileKind::CrtList,
        format!("ssl/default.pem\n{entries}"),
    );
    let result = pod.reload(&set).await;
    assert_eq!(
        result.inventory.map(|loaded| loaded.certificates.len()),
        Some(COUNT + 1),
        "{:?}",
        result.error
    );
    assert_eq!(
        pod.client().verified_state().await.unwrap().audit.unwrap().differing,
        []
    );
}
