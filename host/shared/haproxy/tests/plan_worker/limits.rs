//! Sizes around each limit of the runtime API. Up to a limit, the change is applied completely; beyond it, the diff
//! requires a reload.

use haptic_haproxy::runtime::{BATCH_BYTES, COMMAND_WORDS, CRT_LIST_WORDS, Deletion, DeletionState, REQUEST_BYTES};
use haptic_model::{Keyword, Verdict};

use crate::{
    plan_build::{Build, LIST, backend, entry, server},
    tls::{certificate, handshake},
    worker::{VERSIONS, Worker, frontend},
};

const MAP: &str = "maps/m.map";

/// Finds the largest size that the diff applies at run time, which must be in `expected`. Then applies that size and
/// the two below it to a real worker, and verifies each with `arrived`.
fn at_the_limit(
    expected: std::ops::Range<usize>,
    base: &Build,
    change: impl Fn(&mut Build, usize),
    arrived: impl Fn(&Worker, usize) -> bool,
) {
    let sized = |size| {
        let mut build = base.clone();
        change(&mut build, size);
        build
    };
    for version in VERSIONS {
        let mut worker = Worker::load(version, base);
        let sizes: Vec<_> = (expected.start..=expected.end).collect();
        let fitting = sizes.partition_point(|&size| worker.diff(&sized(size)).verdict == Verdict::Runtime);
        assert!(
            (1..sizes.len()).contains(&fitting),
            "{version}: the limit is not in {expected:?}"
        );
        let limit = sizes[fitting - 1];
        for size in limit - 2..=limit {
            assert_eq!(
                worker.apply(&sized(size)).verdict,
                Verdict::Runtime,
                "{version}: {size}"
            );
            assert!(
                arrived(&worker, size),
                "{version}: size {size} was not applied completely"
            );
            assert_eq!(
                worker.apply(base).verdict,
                Verdict::Runtime,
                "{version}: back from {size}"
            );
        }
        assert_eq!(worker.diff(&sized(limit + 1)).verdict, Verdict::Reload, "{version}");
    }
}

fn near_a_request() -> std::ops::Range<usize> {
    BATCH_BYTES - 150..REQUEST_BYTES
}

/// Builds a frontend that responds with the length of the map's value for the request path.
fn measuring_map() -> Build {
    let mut build = frontend(&format!(
        "  bind unix@http.sock accept-proxy\n  http-request return status 200 hdr size %[path,map({MAP}),length]\n"
    ));
    build
        .maps
        .push((MAP.to_owned(), false, vec![("/a", "neighbour"), ("/z", "neighbour")]));
    build
}

fn has_value_with_size(worker: &Worker, path: &str, size: usize) -> bool {
    worker
        .get("192.0.2.1", "any", path)
        .contains(&format!("size: {size}\r\n"))
}

#[test]
#[ignore = "make test-proxy"]
fn long_map_entry_is_not_truncated_as_a_command_or_a_payload() {
    // A space in the value forces a replacement of the map, which uses payloads.
    for start in ["vvv", "v v"] {
        at_the_limit(
            near_a_request(),
            &measuring_map(),
            |build, size| {
                build
                    .map(MAP)
                    .insert(1, ("/m", format!("{start}{}", "v".repeat(size - 3)).leak()));
            },
            |worker, size| {
                has_value_with_size(worker, "/m", size)
                    && ["/a", "/z"].iter().all(|key| has_value_with_size(worker, key, 9))
            },
        );
    }
}

#[test]
#[ignore = "make test-proxy"]
fn large_changes_are_split_over_requests() {
    for version in VERSIONS {
        for separator in ["-", " "] {
            let mut worker = Worker::load(version, &measuring_map());
            let mut next = measuring_map();
            let entries = (0..400).map(|n| (format!("/m{n:03}"), format!("v{separator}{}", "v".repeat(n + 1))));
            next.map(MAP)
                .extend(entries.map(|(key, value)| (&*key.leak(), &*value.leak())));
            assert_eq!(worker.apply(&next).verdict, Verdict::Runtime);
            let show = format!("show map {MAP}");
            assert_eq!(
                worker.entries(&show),
                Worker::load(version, &next).entries(&show),
                "{version}"
            );
        }
    }
}

#[test]
#[ignore = "make test-proxy"]
fn long_pattern_is_not_truncated() {
    let mut base = frontend("  bind unix@http.sock\n  http-request deny if { path -f general/p.lst }\n");
    base.file("general/p.lst", "/a\n");
    base.reloading.push("general/p.lst");
    at_the_limit(
        near_a_request(),
        &base,
        |build, size| build.file("general/p.lst", &"p".repeat(size)),
        |worker, size| worker.entries("show acl general/p.lst") == ["p".repeat(size)],
    );
}

fn with_backend(name: &str) -> Build {
    let mut build = frontend("  bind unix@http.sock\n");
    build.backends.push(backend(name, "base", Vec::new()));
    build
}

#[test]
#[ignore = "make test-proxy"]
fn last_word_of_a_long_server_command_takes_effect() {
    at_the_limit(
        COMMAND_WORDS..COMMAND_WORDS + 1,
        &with_backend("b"),
        |build, words| {
            // `add server b/new ADDRESS weight 100` has six words, and `maxconn 77` two.
            build.add_server(0, |new| {
                new.keywords = vec![Keyword::flag("backup"); words - 8];
                new.keywords.push(Keyword::with("maxconn", "77"));
            });
        },
        |worker, _| {
            worker
                .show("show stat -1 4 -1")
                .lines()
                .any(|line| line.starts_with("b,new,0,0,0,0,77,"))
        },
    );
}

#[test]
#[ignore = "make test-proxy"]
fn many_servers_with_the_longest_names_are_deleted() {
    let base = with_backend(&"b".repeat(600));
    let mut full = base.clone();
    full.backends[0]
        .servers
        .extend((0..60).map(|n| server(&format!("{n:s>253}"), 1)));
    for version in VERSIONS {
        let mut worker = Worker::load(version, &full);
        assert_eq!(worker.apply(&base).verdict, Verdict::Runtime);
        assert!(!worker.show("show servers state").contains("sss"), "{version}");
    }
}

fn with_certificate() -> Build {
    let mut build = frontend(&format!("  bind unix@tls.sock ssl strict-sni crt-list {LIST}\n"));
    build.file("ssl/a.pem", &certificate("a.test", &[]));
    build.list.push(entry("ssl/a.pem", "", &["a.test"]));
    build
}

/// Adds an entry with `names`, followed by `last.test`.
fn add_entry(build: &mut Build, names: impl Iterator<Item = String>) {
    let names: Vec<_> = names.chain(["last.test".to_owned()]).collect();
    build.list.push(entry(
        "ssl/a.pem",
        "",
        &names.iter().map(String::as_str).collect::<Vec<_>>(),
    ));
}

#[test]
#[ignore = "make test-proxy"]
fn last_name_of_a_long_crt_list_entry_takes_effect() {
    let arrived = |worker: &Worker, _| handshake(worker, "tls", "last.test").is_some();
    let by_words = |build: &mut Build, words| add_entry(build, (2..words).map(|n| format!("n{n}")));
    at_the_limit(
        CRT_LIST_WORDS..CRT_LIST_WORDS + 1,
        &with_certificate(),
        by_words,
        arrived,
    );
    let by_bytes = |build: &mut Build, bytes: usize| {
        add_entry(
            build,
            (0..bytes / 200)
                .map(|n| format!("{n:n>199}"))
                .chain(["n".repeat(bytes % 200 + 1)]),
        );
    };
    at_the_limit(near_a_request(), &with_certificate(), by_bytes, arrived);
}

#[test]
#[ignore = "make test-proxy"]
fn large_certificate_file_is_not_truncated() {
    let base = with_certificate();
    let renewed = certificate("a.test", &[]);
    let before = handshake(&Worker::load(VERSIONS[0], &base), "tls", "a.test");
    at_the_limit(
        near_a_request(),
        &base,
        |build, size| {
            // PEM readers skip text before the first block.
            let padding: String = (0..size - renewed.len() - 1)
                .map(|n| if n % 64 == 0 { '\n' } else { 'x' })
                .collect();
            build.file("ssl/a.pem", &format!("{padding}\n{renewed}"));
        },
        |worker, _| handshake(worker, "tls", "a.test").is_some_and(|now| Some(now) != before),
    );
}

#[test]
#[ignore = "make test-proxy"]
fn smaller_buffer_causes_an_error_rather_than_truncation() {
    for version in VERSIONS {
        for value in ["one-word-for-a-command", "two words-for-a-payload"] {
            let mut build = measuring_map();
            build.core("tuning", "global\n  tune.bufsize 8192\n");
            let mut worker = Worker::load(version, &build);
            build
                .map(MAP)
                .extend((0..1_000).map(|n| (&*format!("/zz{n:03}").leak(), value)));
            let ops = worker.diff(&build).ops;
            worker.write(&build);
            if worker.execute(&ops).is_ok() {
                let expected: Vec<_> = build
                    .map(MAP)
                    .iter()
                    .map(|(key, value)| format!("{key} {value}"))
                    .collect();
                assert_eq!(worker.entries(&format!("show map {MAP}")), expected, "{version}");
            }
        }
    }
}

#[test]
#[ignore = "make test-proxy"]
fn a_deleted_backend_is_reported_as_gone_after_any_amount_of_earlier_messages() {
    let worker = Worker::load(VERSIONS[2], &frontend("  bind unix@http.sock\n"));
    // The length of the names decides whether the messages leave room for the result.
    for length in 1..=40 {
        let names: Vec<_> = (0..8).map(|number| format!("{}{number}", "b".repeat(length))).collect();
        worker.show("add backend empty from base");
        for name in &names {
            worker.show(&format!("add backend {name} from base"));
            worker.show(&format!("add server {name}/s 127.0.0.1:1"));
            worker.show(&format!("enable server {name}/s"));
        }
        for name in &names {
            assert!(
                !worker.show(&format!("disable server {name}/s")).contains("No such"),
                "{name}"
            );
        }
        let deletion = Deletion::Backend {
            name: "empty".to_owned(),
            profile: None,
        };
        assert_eq!(worker.try_delete(&[deletion]), [DeletionState::Gone], "{length}");
    }
}
