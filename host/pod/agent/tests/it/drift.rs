//! Drift detection: the worker audit reports every change made through the runtime socket, with no false positives.

use std::{fs, time::Duration};

use haptic_agent_api::{LiveServer, WorkerAudit};
use haptic_model::{CrtListEntry, FileKind, Mode, Op, ServerState};
use rustix::process::Signal;

use crate::common::{Pod, Set, VERSIONS, backend, certificate, echo, path, stop_worker};

const LIST: &str = "# comment\nssl/default.pem\nssl/a.pem [verify optional ca-file ssl/ca.pem alpn h2,http/1.1] A.test *.a.test !x.a.test\n\
                    ssl/a.pem [ssl-min-ver TLSv1.2 verify none] b.test\n";

fn only_certificate(name: &str) -> String {
    certificate(name)
        .split_inclusive("-----END CERTIFICATE-----\n")
        .next()
        .unwrap()
        .to_owned()
}

async fn serving(version: &str) -> (Pod, Set) {
    let mut pod = Pod::new(version).await;
    let rules = "backend rules from web\n    http-request deny if { src -f deny.lst }\n    \
                 http-request set-map(maps/learned.map) %[src] seen\n    \
                 http-request set-header seen %[src,map(maps/learned.map)]%[src,map(maps/empty.map)]\n";
    let backends = format!("{}{rules}", backend("be", &[("s1", echo("one").await)]));
    let set = Set::new(
        &pod,
        &backends,
        "# comment\n  one.test \t be  \r\n\none.test second\nkey-only\nz.test a  b\n",
    )
    .with("deny.lst", FileKind::General, "# comment\n 10.0.0.0/8\n\n10.1.1.1\n")
    .with("maps/learned.map", FileKind::Map, "")
    .with("maps/empty.map", FileKind::Map, "")
    .with(
        "ssl/a.pem",
        FileKind::Cert,
        certificate("a.test") + &only_certificate("chain.test"),
    )
    .with(
        "ssl/ca.pem",
        FileKind::Ca,
        only_certificate("ca.test") + &only_certificate("ca2.test"),
    )
    .with("lists/certs.list", FileKind::CrtList, LIST);
    let result = pod.reload(&set).await;
    assert!(result.ok, "{version}: {result:?}");
    (pod, set)
}

async fn audit(pod: &Pod) -> WorkerAudit {
    pod.client().verified_state().await.unwrap().audit.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn audit_finds_no_drift_after_the_agents_own_changes() {
    for version in VERSIONS {
        let (mut pod, set) = serving(version).await;
        pod.runtime_command("add map maps/learned.map 127.0.0.1 seen").await;
        let fresh = audit(&pod).await;
        assert_eq!((fresh.differing, fresh.reordered), (vec![], vec![]), "{version}");

        let list = path("lists/certs.list");
        let new = path("ssl/new.pem");
        let entry = CrtListEntry {
            certificate: new.clone(),
            options: "alpn h2".into(),
            sni: vec!["new.test".into()],
        };
        let next = set
            .with("ssl/new.pem", FileKind::Cert, certificate("new.test"))
            .with("ssl/a.pem", FileKind::Cert, certificate("a.test"))
            .with("ssl/ca.pem", FileKind::Ca, only_certificate("ca.test"))
            .with(
                "lists/certs.list",
                FileKind::CrtList,
                LIST.replace(
                    "# comment\nssl/default.pem",
                    "ssl/default.pem\nssl/new.pem [alpn h2] new.test",
                ),
            )
            .with(
                "maps/hosts.map",
                FileKind::Map,
                format!("a.test be\n{}", set.text("maps/hosts.map")),
            );
        let ops = vec![
            Op::CertNew { certificate: new },
            Op::CertSet {
                certificate: path("ssl/a.pem"),
            },
            Op::CaSet {
                file: path("ssl/ca.pem"),
            },
            Op::CrtListAdd { list, entry },
            Op::MapAdd {
                map: path("maps/hosts.map"),
                key: "a.test".into(),
                value: "be".into(),
            },
        ];
        assert_eq!(pod.run(&next, ops).await.mode, Mode::Runtime, "{version}");
        let changed = audit(&pod).await;
        assert_eq!(
            (changed.differing, changed.reordered),
            (vec![], vec![path("maps/hosts.map")]),
            "{version}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn audit_finds_every_external_runtime_change() {
    for version in VERSIONS {
        let (mut pod, set) = serving(version).await;
        let replace = |kind, file, pem: String| {
            vec![
                format!("set ssl {kind} {file} <<\n{pem}"),
                format!("commit ssl {kind} {file}"),
            ]
        };
        for (file, commands) in [
            ("maps/hosts.map", vec!["set map maps/hosts.map z.test other".to_owned()]),
            ("maps/empty.map", vec!["add map maps/empty.map a b".to_owned()]),
            ("deny.lst", vec!["del acl deny.lst 10.1.1.1".to_owned()]),
            (
                "lists/certs.list",
                vec!["add ssl crt-list lists/certs.list ssl/a.pem".to_owned()],
            ),
            ("ssl/a.pem", replace("cert", "ssl/a.pem", certificate("a.test"))),
            (
                "ssl/ca.pem",
                replace("ca-file", "ssl/ca.pem", only_certificate("ca.test")),
            ),
        ] {
            let before = audit(&pod).await.differing;
            for command in commands {
                pod.runtime_command(&command).await;
            }
            let mut found = audit(&pod).await.differing;
            found.retain(|path| !before.contains(path));
            assert_eq!(found, [path(file)], "{version}");
        }
        for command in ["addr ::1 port 9", "weight 5", "state drain"] {
            pod.runtime_command(&format!("set server be/s1 {command}")).await;
        }
        let server = LiveServer {
            address: "::1".parse().ok(),
            port: 9,
            weight: 5,
            state: ServerState::Drain,
        };
        assert_eq!(audit(&pod).await.backends["be"].servers["s1"], server, "{version}");
        if version == "3.4" {
            pod.runtime_command("unpublish backend be").await;
            assert!(audit(&pod).await.backends["be"].unpublished);
        }
        assert!(pod.reload(&set).await.ok);
        assert_eq!(audit(&pod).await.differing, [], "{version}");
    }
}

/// The controller would repair such a difference by loading the edited file into the worker.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn file_that_is_edited_during_an_audit_is_not_reported_as_drift_of_the_worker() {
    for version in VERSIONS {
        let (pod, _) = serving(version).await;
        let running = pod.launch().adopt().await.unwrap();
        stop_worker(running.worker).await;
        let client = pod.client();
        let mut verification = Box::pin(client.verified_state());
        let early = tokio::time::timeout(Duration::from_millis(300), &mut verification).await;
        assert!(early.is_err(), "the audit must wait for the worker");

        fs::write(pod.base().join("maps/hosts.map"), "edited by hand\n").unwrap();
        running.worker.signal(Signal::CONT);

        let state = verification.await.unwrap();
        assert_eq!(state.audit, None, "{version}");
        assert_eq!(state.applied_plan, None, "{version}");
    }
}
