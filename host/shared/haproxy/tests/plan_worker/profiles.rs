//! Tests every profile keyword on a backend added at run time in HAProxy 3.4, against a twin that is loaded with the
//! same lines in its own section.

use std::{
    collections::{BTreeSet, HashMap},
    io::{BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    sync::Arc,
    thread,
};

use haptic_haproxy::version::DYNAMIC_BACKENDS;
use haptic_model::{
    BackendRecord, Keyword, ServerAddress, Verdict,
    profile::{HOISTABLE, INHERITABLE, is_hoistable},
};
use parking_lot::Mutex;

use crate::{
    plan_build::{Build, backend, server},
    worker::{Worker, frontend},
};

/// Profile lines, and the text that they cause in the output of [`observe`].
type Case = (&'static str, &'static str);

/// Profiles with which a backend is added at run time. A health check option enables health checks on its servers.
const DYNAMIC: &[Case] = &[
    ("mode http\nbalance first", "picks AAAA"),
    (
        "balance hdr(x_odd)\nhash-type consistent\nhash-balance-factor 150",
        "picks one",
    ),
    ("cookie S insert dynamic\ndynamic-cookie-key key", "set-cookie: S="),
    ("errorfile 502 general/page.http", "own page"),
    ("errorloc 502 /sorry", "302 Found"),
    ("errorloc302 502 /sorry", "302 Found"),
    ("errorloc303 502 /sorry", "303 See Other"),
    (
        "http-error status 502 content-type text/plain lf-string failed:%[be_name]",
        "failed:NAME",
    ),
    ("fullconn 77", "BACKEND 77"),
    ("http-after-response set-header x-after 1", "x-after: 1"),
    ("acl failing path /fail\nhttp-request deny if failing", "403 Forbidden"),
    ("http-request set-header x-map %[path,map(maps/m.map)]", "x-map: mapped"),
    ("http-request auth if !{ http_auth(users) }", "realm=\"NAME\""),
    ("http-request redirect location /elsewhere", "location: /elsewhere"),
    (
        "http-request track-sc0 path table paths\nhttp-request set-header x-tracked %[sc0_tracked]",
        "x-tracked: 1",
    ),
    ("http-request deny deny_status 502 errorfiles pages", "own page"),
    (
        "http-request set-var(txn.a) path\nhttp-response set-header x-path %[var(txn.a)]",
        "x-path: /fail",
    ),
    ("http-reuse always", "reused=true"),
    ("http-send-name-header x-server", "x-server: s1"),
    ("option forwardfor\noption originalto", "x-forwarded-for: 192.0.2.1"),
    ("option forwarded host for", "forwarded: host="),
    ("option httpclose", "x_odd: 1\r\nconnection: close"),
    (
        "option forwardfor\nno option httpclose\noption http-restrict-req-hdr-names reject",
        "403 Forbidden",
    ),
    ("retries 2\nretry-on 503\noption redispatch 1", "attempt=3"),
    ("source 127.0.0.9", "from=127.0.0.9"),
    (
        "tcp-request content set-var(txn.a) str(set)\nhttp-request set-header x-var %[var(txn.a)]",
        "x-var: set",
    ),
    ("tcp-response content reject", "picks \n"),
    ("timeout server 50ms", "504 Gateway Time-out"),
    (
        "option httpchk\nhttp-check send uri /fail\nhttp-check expect status 200",
        "DOWN L7STS",
    ),
    (
        "option tcp-check\ntcp-check send GET\\ /\\r\\n\\r\\n\ntcp-check expect string absent",
        "DOWN L7RSP",
    ),
    (
        "log stdout local0\nlog-tag own-tag\noption log-health-checks\noption httpchk /fail",
        "logged=true",
    ),
    // These two have no effect that a request can observe, but the twins must still match.
    ("max-keep-alive-queue 1", "picks AB"),
    ("monitor-uri /fail", "attempt=1"),
];

/// Profiles with which adding a backend requires a reload.
const LOADED: &[Case] = &[
    ("compression algo gzip", "content-encoding: gzip"),
    ("errorfiles pages", "own page"),
    (
        "http-request cache-use pages\nhttp-response cache-store pages",
        "cached=true",
    ),
    (
        "load-server-state-from-file local\nserver-state-file-name general/state",
        "picks AB",
    ),
];

/// The number of requests to `/fail` so far, by host.
type Attempts = Arc<Mutex<HashMap<String, u32>>>;

/// Starts a server that describes each request in its response, and returns its port.
fn origin(name: char, attempts: &Attempts) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let attempts = Arc::clone(attempts);
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let attempts = Arc::clone(&attempts);
            thread::spawn(move || respond(name, &stream, &attempts));
        }
    });
    port
}

fn respond(name: char, mut stream: &TcpStream, attempts: &Attempts) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut reused = false;
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let host = head
            .lines()
            .find_map(|line| line.strip_prefix("host: "))
            .unwrap_or_default();
        let (status, attempt) = match head.split_whitespace().nth(1).unwrap_or_default() {
            "/silent" => continue,
            "/garbage" => return stream.write_all(b"garbage\r\n\r\n"),
            "/fail" => (
                503,
                *attempts
                    .lock()
                    .entry(host.to_owned())
                    .and_modify(|n| *n += 1)
                    .or_insert(1),
            ),
            _ => (200, 0),
        };
        let body = format!(
            "origin={name} from={} reused={reused} attempt={attempt}\n{head}",
            stream.peer_addr()?.ip()
        );
        let headers = format!(
            "content-type: text/plain\r\ncontent-length: {}\r\ncache-control: max-age=60",
            body.len()
        );
        stream.write_all(format!("HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}").as_bytes())?;
        if !head.contains("HTTP/1.1") {
            return Ok(());
        }
        reused = true;
    }
}

fn is_checked(lines: &str) -> bool {
    lines.contains("httpchk") || lines.contains("tcp-check")
}

fn twin(name: &str, lines: &str, ports: [u16; 2]) -> BackendRecord {
    let servers = ports.iter().enumerate().map(|(number, &port)| {
        let mut server = server(&format!("s{number}"), 0);
        server.address = ServerAddress::Ip([127, 0, 0, 1].into());
        server.port = port;
        server.weight = 1;
        if is_checked(lines) {
            server.keywords = vec![
                Keyword::flag("check"),
                Keyword::with("fall", "1"),
                Keyword::with("inter", "200ms"),
            ];
        }
        server
    });
    let mut backend = backend(name, "profile", servers.collect());
    if name == "twin0" || stays_in_the_backend(lines) {
        backend.profile = "base".into();
        backend.body = indented(lines).into();
    }
    backend
}

/// Returns whether a line has a hoistable keyword but must not be hoisted.
fn stays_in_the_backend(lines: &str) -> bool {
    lines
        .lines()
        .any(|line| HOISTABLE.contains(&line.split(' ').next().unwrap()) && !is_hoistable(line))
}

fn indented(lines: &str) -> String {
    lines.lines().map(|line| format!("  {line}\n")).collect()
}

fn with_profile(lines: &str) -> Build {
    let mut build = frontend("  bind unix@http.sock accept-proxy\n  use_backend %[req.hdr(host)]\n");
    build.core(
        "others",
        "userlist users\n  user a insecure-password b\ncache pages\n  total-max-size 1\nhttp-errors pages\n  \
         errorfile 502 general/page.http\nbackend paths from base\n  stick-table type string size 10\n",
    );
    if !stays_in_the_backend(lines) {
        build.profile("profile", &format!("defaults profile from base\n{}", indented(lines)));
    }
    build.file("general/page.http", "HTTP/1.1 502 Bad Gateway\r\n\r\nown page");
    build.file("general/state", "1\n");
    build
        .maps
        .push(("maps/m.map".to_owned(), false, vec![("/fail", "mapped")]));
    build
}

/// Returns the name, session limit, state and last health check result of a backend and its servers.
fn stats(worker: &Worker, name: &str) -> Vec<String> {
    let text = worker.show(&format!("show stat {name} -1 -1"));
    let mut rows = text.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let header = rows.next().unwrap();
    let columns =
        ["svname", "slim", "status", "check_status"].map(|name| header.iter().position(|column| *column == name));
    // Without `fullconn`, a backend's limit is 0 or 1, and both mean that servers take their full `maxconn`.
    let cell = |text: &str| {
        if text == "1" {
            "0".to_owned()
        } else {
            text.trim_start_matches("* ").to_owned()
        }
    };
    let mut rows: Vec<_> = rows
        .map(|row| columns.map(|column| cell(row[column.unwrap()])).join(" "))
        .collect();
    rows.sort();
    rows
}

/// Describes how a backend behaves, with its name replaced by `NAME`.
fn observe(worker: &Worker, name: &str, lines: &str) -> String {
    let get = |path| worker.get("192.0.2.1", name, path);
    let mut seen = String::new();
    if is_checked(lines) {
        worker.until("the health checks fail", || {
            stats(worker, name).iter().all(|row| row.contains("DOWN"))
        });
        let logged = worker
            .log()
            .lines()
            .any(|line| line.contains("own-tag") && line.contains(&format!("{name}/s0")));
        seen = format!("logged={logged} {}", get("/"));
    } else if lines.starts_with("timeout") {
        seen = get("/silent");
    } else {
        let responses = ["/", "/", "/", "/"].map(get);
        let picks: String = responses
            .iter()
            .filter_map(|text| text.split_once("origin=")?.1.chars().next())
            .collect();
        seen.push_str(&format!("cached={} ", responses[3].contains("\nage: ")));
        if lines.contains("hash-type") {
            // The server that a hash selects depends on server IDs, which differ between any two backends.
            seen.push_str(if ["AAAA", "BBBB"].contains(&&*picks) {
                "picks one"
            } else {
                "picks several"
            });
        } else {
            // Compressed bodies and the age of a cached response vary with the name and the time.
            let head = |text: String| {
                text.lines()
                    .filter(|line| line.contains("encoding: "))
                    .collect::<String>()
            };
            let varies = lines.contains("compression") || lines.contains("cache");
            let all = responses.into_iter().chain(["/fail", "/garbage"].map(get));
            seen.push_str(&format!("picks {picks}\n"));
            seen.extend(all.map(|text| if varies { head(text) } else { text }));
        }
    }
    format!("{seen}\n{}", stats(worker, name).join("\n")).replace(name, "NAME")
}

fn new_backends_equal_their_twin(cases: &[Case], verdict: Verdict) {
    let attempts = Attempts::default();
    let ports = ['A', 'B'].map(|name| origin(name, &attempts));
    for &(lines, effect) in cases {
        attempts.lock().clear();
        let mut before = with_profile(lines);
        before.backends.push(twin("twin0", lines, ports));
        let mut worker = Worker::load(DYNAMIC_BACKENDS, &before);
        let mut expected = None;
        // The second backend shows that deleting the first one freed nothing that the profile shares.
        for name in ["twin1", "twin2"] {
            let mut after = before.clone();
            after.backends.push(twin(name, lines, ports));
            assert_eq!(worker.apply(&after).verdict, verdict, "{lines}");
            let expected = expected.get_or_insert_with(|| observe(&worker, "twin0", lines));
            assert!(expected.contains(effect), "`{lines}` has no `{effect}` in:\n{expected}");
            assert_eq!(observe(&worker, name, lines), *expected, "{lines}");
            assert_eq!(worker.apply(&before).verdict, verdict, "{lines}");
        }
    }
}

#[test]
#[ignore = "make test"]
fn a_backend_added_at_run_time_behaves_as_its_loaded_twin() {
    new_backends_equal_their_twin(DYNAMIC, Verdict::Runtime);
}

#[test]
#[ignore = "make test"]
fn a_backend_with_a_load_only_setting_is_added_by_a_reload() {
    new_backends_equal_their_twin(LOADED, Verdict::Reload);
}

#[test]
#[ignore = "make test"]
fn every_profile_keyword_has_a_case() {
    let lines = DYNAMIC.iter().chain(LOADED).flat_map(|(lines, _)| lines.lines());
    let covered: BTreeSet<_> = lines.filter_map(|line| line.split(' ').next()).collect();
    let missing: Vec<_> = HOISTABLE
        .iter()
        .chain(INHERITABLE)
        .filter(|keyword| !covered.contains(*keyword))
        .collect();
    assert!(missing.is_empty(), "add a case for {missing:?}");
}
