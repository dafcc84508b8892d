//! Changes to access control and to servers reach the old workers, which serve one more request on each kept connection.

use std::{fmt::Write as _, fs, net::SocketAddr, os::unix::net::UnixListener, sync::Arc, time::Duration};

use haptic_agent::{ApplyStep, FaultAction, ScriptedFault};
use haptic_agent_api::{ApplyMode, ApplyResult};
use haptic_model::{FileKind, GuardChanges, MapKeys, Mode, Op, ServerAddress, ServerRecord};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
};

use crate::common::{Pod, Set, TIMEOUT, VERSIONS, backend, echo, path};

const EXACT: &str = "maps/exact.map";
const PREFIX: &str = "maps/prefix.map";
const ORDERED: &str = "maps/ordered.map";
const SECRET: &str = "maps/secret.map";

/// A keep-alive connection.
struct KeepAliveConnection(BufReader<TcpStream>);

impl KeepAliveConnection {
    async fn open(pod: &Pod) -> Self {
        let mut kept = Self(BufReader::new(
            TcpStream::connect(("127.0.0.1", pod.http_port)).await.unwrap(),
        ));
        assert!(kept.route("/").await.is_some());
        kept
    }

    /// Returns the value that the maps have for `target`, or `None` if the connection is closed.
    async fn route(&mut self, target: &str) -> Option<String> {
        self.0
            .write_all(format!("GET {target} HTTP/1.1\r\nHost: a\r\n\r\n").as_bytes())
            .await
            .ok()?;
        let mut lines = (&mut self.0).lines();
        let mut route = None;
        loop {
            let line = tokio::time::timeout(TIMEOUT, lines.next_line()).await.unwrap().ok()??;
            if line.is_empty() {
                return route;
            }
            route = route.or(line.strip_prefix("route: ").map(str::to_owned));
        }
    }
}

/// Builds a set that responds with the first value that `maps` have for the path.
fn routes(pod: &Pod, maps: &[(&str, &str)]) -> Set {
    let mut config = format!(
        "global\n default-path config\ndefaults\n mode http\n timeout connect 1m\n timeout client 1m\n timeout server 1m\n\
         frontend http\n bind 127.0.0.1:{}\n option idle-close-on-response\n",
        pod.http_port
    );
    let mut set = Set { files: Vec::new() };
    for &(map, content) in maps {
        let method = [(PREFIX, "beg"), (ORDERED, "reg")]
            .iter()
            .find(|pair| pair.0 == map)
            .map_or("str", |pair| pair.1);
        writeln!(
            config,
            " http-request set-var(txn.route,ifnotset) path,map_{method}({map})"
        )
        .unwrap();
        set.put(map, FileKind::Map, content);
    }
    config.push_str(" http-request return status 200 hdr route %[var(txn.route,none)]\n");
    set.with("haproxy.cfg", FileKind::Config, config)
}

fn keys(map: &str, key: &str) -> MapKeys {
    [(path(map), [key.into()].into())].into()
}

fn guarding(map: &str, key: &str) -> GuardChanges {
    GuardChanges {
        restricts: true,
        set: keys(map, key),
        ordered: [path(ORDERED)].into(),
        ..GuardChanges::default()
    }
}

/// Applies a set by running `ops`, or with a reload if there are none.
async fn apply(pod: &mut Pod, set: &Set, ops: Vec<Op>, guards: GuardChanges) -> ApplyResult {
    let mode = if ops.is_empty() {
        ApplyMode::Reload
    } else {
        ApplyMode::Auto
    };
    let (mut manifest, parts) = pod.manifest(set, mode, ops).await;
    manifest.guards = guards;
    let result = pod.client().apply(&manifest, &parts).await.unwrap();
    assert!(result.ok, "{result:?}");
    result
}

/// Loads a set and opens connections to its worker.
async fn serve<const N: usize>(pod: &mut Pod, maps: &[(&str, &str)]) -> [KeepAliveConnection; N] {
    apply(pod, &routes(pod, maps), Vec::new(), GuardChanges::default()).await;
    let mut connections = Vec::new();
    for _ in 0..N {
        connections.push(KeepAliveConnection::open(pod).await);
    }
    connections.try_into().ok().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn old_worker_catches_up_when_a_runtime_change_restricts_access() {
    for version in VERSIONS {
        let mut pod = Pod::new(version).await;
        let first = [
            (EXACT, "/admin/public open\n"),
            (SECRET, "/ann 1\n/bob 1\n"),
            (PREFIX, "/ open\n"),
        ];
        let [
            mut unrelated,
            mut guarded,
            mut shadowed,
            mut changed,
            mut revoked,
            mut last,
            _idle,
        ] = serve(&mut pod, &first).await;
        // These entries need several requests to the master.
        let many = (0..1_000).fold(String::new(), |text, number| text + &format!("/{number} v{number}\n"));
        let second = routes(&pod, &[(EXACT, &many), first[1], first[2]]);
        apply(&mut pod, &second, Vec::new(), GuardChanges::default()).await;
        assert_eq!(
            unrelated.route("/admin/public").await.as_deref(),
            Some("open"),
            "{version}"
        );

        let value = r"deny; a\b <<c";
        let third = routes(
            &pod,
            &[
                (EXACT, &many),
                (SECRET, "/ann 2\n"),
                (PREFIX, &format!("/ open\n/admin {value}\n")),
            ],
        );
        let ops = vec![
            Op::MapReplace { map: path(SECRET) },
            Op::Barrier,
            Op::MapReplace { map: path(PREFIX) },
        ];
        let guards = GuardChanges {
            sensitive: [path(SECRET)].into(),
            ..guarding(PREFIX, "/admin")
        };
        assert_eq!(
            apply(&mut pod, &third, ops, guards).await.mode,
            Mode::Runtime,
            "{version}"
        );
        assert_eq!(guarded.route("/admin").await.as_deref(), Some(value), "{version}");
        assert_eq!(
            shadowed.route("/admin/public").await.as_deref(),
            Some(value),
            "{version}"
        );
        assert_eq!(changed.route("/ann").await.as_deref(), Some("2"), "{version}");
        assert_eq!(revoked.route("/bob").await.as_deref(), Some("open"), "{version}");
        assert_eq!(last.route("/999").await.as_deref(), Some("v999"), "{version}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn reload_guards_every_old_worker_and_lifts_guards_only_under_the_same_rules() {
    for version in ["3.0", "3.4"] {
        let mut pod = Pod::new(version).await;
        let before = [(ORDERED, "^/gone deny\n^/ad open\n"), (PREFIX, "/lifted deny\n")];
        let oldest: [KeepAliveConnection; 3] = serve(&mut pod, &before).await;
        let other_rules = GuardChanges {
            rules_changed: true,
            ..GuardChanges::default()
        };
        let same = routes(&pod, &before);
        apply(&mut pod, &same, Vec::new(), other_rules).await;
        let newer = [
            KeepAliveConnection::open(&pod).await,
            KeepAliveConnection::open(&pod).await,
            KeepAliveConnection::open(&pod).await,
        ];
        let after = routes(&pod, &[(ORDERED, "^/admin\\b deny\n^/ad open\n"), (PREFIX, "")]);
        let lifted = keys(PREFIX, "/lifted")
            .into_iter()
            .chain(keys(ORDERED, "^/gone"))
            .collect();
        apply(
            &mut pod,
            &after,
            Vec::new(),
            GuardChanges {
                lifted,
                ..guarding(ORDERED, "^/admin\\b")
            },
        )
        .await;
        for ([mut admin, mut lifted, mut gone], expected) in [(oldest, "deny"), (newer, "none")] {
            assert_eq!(admin.route("/admin").await.as_deref(), Some("deny"), "{version}");
            assert_eq!(lifted.route("/lifted").await.as_deref(), Some(expected), "{version}");
            assert_eq!(gone.route("/gone").await.as_deref(), Some(expected), "{version}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn old_worker_that_lacks_the_map_of_a_guard_is_stopped() {
    for version in ["3.0", "3.4"] {
        let mut pod = Pod::new(version).await;
        let [mut kept] = serve(&mut pod, &[(PREFIX, "/ open\n")]).await;
        let next = routes(&pod, &[(EXACT, "/admin deny\n"), (PREFIX, "/ open\n")]);
        apply(&mut pod, &next, Vec::new(), guarding(EXACT, "/admin")).await;
        assert_eq!(kept.route("/admin").await, None, "{version}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn old_worker_is_stopped_if_the_master_refuses_connections() {
    let mut pod = Pod::new("3.4").await;
    let open = [(PREFIX, "/ open\n")];
    let [mut old] = serve(&mut pod, &open).await;
    let [mut current] = serve(&mut pod, &open).await;
    let socket = pod.launch().master_socket();
    let moved = socket.with_extension("moved");
    fs::rename(&socket, &moved).unwrap();
    drop(UnixListener::bind(&socket).unwrap());

    let next = routes(&pod, &[(PREFIX, "/ deny\n")]);
    let applied = apply(
        &mut pod,
        &next,
        vec![Op::MapReplace { map: path(PREFIX) }],
        guarding(PREFIX, "/"),
    );
    tokio::time::timeout(TIMEOUT, applied)
        .await
        .expect("the agent does not wait as long as for a reload");
    assert_eq!(old.route("/").await, None);
    assert_eq!(current.route("/").await.as_deref(), Some("deny"));
    fs::rename(&moved, &socket).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn scheduled_reload_guards_the_old_worker_and_a_failed_guard_holds_back_open_entries() {
    for version in ["3.0", "3.4"] {
        let mut pod = Pod::stopped(version, Duration::from_hours(1));
        pod.open(None).await;
        let [mut kept] = serve(&mut pod, &[(PREFIX, "")]).await;
        let next = routes(&pod, &[(PREFIX, "/ open\n/admin deny\n")]);
        let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Reload, Vec::new()).await;
        manifest.guards = guarding(PREFIX, "/admin");
        // The worker lacks the key that the first operation sets.
        manifest.in_place_ops = vec![
            Op::MapSet {
                map: path(PREFIX),
                key: "/admin".into(),
                value: "deny".into(),
            },
            Op::Barrier,
            Op::MapAdd {
                map: path(PREFIX),
                key: "/".into(),
                value: "open".into(),
            },
        ];
        assert_eq!(
            pod.client().apply(&manifest, &parts).await.unwrap().mode,
            Mode::Scheduled
        );
        assert_eq!(kept.route("/admin").await.as_deref(), Some("none"), "{version}");
        let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Reload, Vec::new()).await;
        manifest.reload_interval_ms = Some(500);
        assert!(pod.client().apply(&manifest, &parts).await.unwrap().ok);
        pod.until_state("the reload", |state| state.running_plan == Some(next.plan()))
            .await;
        assert_eq!(kept.route("/admin").await.as_deref(), Some("deny"), "{version}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn guards_reach_the_old_worker_after_the_agent_crashed() {
    let mut pod = Pod::new("3.4").await;
    let [mut kept] = serve(&mut pod, &[(PREFIX, "/ open\n")]).await;
    pod.close().await;
    pod.open(Some(Arc::new(ScriptedFault::new(
        ApplyStep::Reloading,
        FaultAction::Crash,
    ))))
    .await;
    let next = routes(&pod, &[(PREFIX, "/ deny\n")]);
    let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Reload, Vec::new()).await;
    manifest.guards = guarding(PREFIX, "/");
    assert!(pod.client().apply(&manifest, &parts).await.is_err());
    pod.reopen_after_crash().await;
    assert_eq!(kept.route("/").await.as_deref(), Some("deny"));
}

/// Sends a request on a kept connection, and returns the body, which has three bytes.
async fn served_by(connection: &mut TcpStream) -> String {
    connection
        .write_all(b"GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
        .await
        .unwrap();
    let mut response = Vec::new();
    while !response
        .get(..response.len().saturating_sub(3))
        .is_some_and(|head| head.ends_with(b"\r\n\r\n"))
    {
        response.push(
            tokio::time::timeout(TIMEOUT, connection.read_u8())
                .await
                .unwrap()
                .unwrap(),
        );
    }
    String::from_utf8_lossy(&response[response.len() - 3..]).into_owned()
}

fn serving(address: SocketAddr) -> GuardChanges {
    let name = "pod".into();
    let port = address.port();
    let address = ServerAddress::Ip(address.ip());
    let server = ServerRecord {
        name,
        address,
        port,
        weight: 1,
        disabled: false,
        keywords: Vec::new(),
    };
    let servers = [("be".into(), vec![server.clone()]), ("unknown".into(), vec![server])].into();
    GuardChanges {
        servers,
        ..GuardChanges::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn old_worker_gets_the_servers_of_reloads_and_of_runtime_changes() {
    let one = echo("one").await;
    let two = echo("two").await;
    let six = echo("six").await;
    for version in VERSIONS {
        let mut pod = Pod::new(version).await;
        let set = |pod: &Pod, address| Set::new(pod, &backend("be", &[("pod", address)]), "a.test be\n");
        let first = set(&pod, one);
        apply(&mut pod, &first, Vec::new(), serving(one)).await;
        let mut kept = Vec::new();
        for _ in 0..4 {
            let mut connection = TcpStream::connect(("127.0.0.1", pod.http_port)).await.unwrap();
            assert_eq!(served_by(&mut connection).await, "one");
            kept.push(connection);
        }
        let second = set(&pod, two);
        apply(&mut pod, &second, Vec::new(), serving(two)).await;
        assert_eq!(served_by(&mut kept[0]).await, "two", "{version}");
        for (connection, (address, name)) in kept[1..].iter_mut().zip([(six, "six"), (one, "one")]) {
            let op = Op::ServerSetAddr {
                backend: "be".into(),
                server: "pod".into(),
                address: address.ip(),
                port: address.port(),
            };
            let next = set(&pod, address);
            assert_eq!(
                apply(&mut pod, &next, vec![op], serving(address)).await.mode,
                Mode::Runtime
            );
            assert_eq!(served_by(connection).await, name, "{version}");
        }
    }
}
