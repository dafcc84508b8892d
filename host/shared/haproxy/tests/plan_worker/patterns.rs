//! Pattern files (`-f`) and other files that the configuration refers to.

use haptic_model::Verdict;

use crate::{
    plan_build::Build,
    worker::{VERSIONS, Worker, frontend},
};

const FILE: &str = "general/deny.lst";

fn denying(condition: &str, content: &str) -> Build {
    let mut build = frontend(&format!(
        "  bind unix@http.sock accept-proxy\n  http-request deny if {{ {condition} }}\n  http-request return status 200\n"
    ));
    build.file(FILE, content);
    build.reloading.push(FILE);
    build
}

fn is_denied(worker: &Worker, source: &str, path: &str) -> bool {
    worker.get(source, "any", path).starts_with("HTTP/1.1 403")
}

#[test]
#[ignore = "make test"]
fn a_deny_list_changes_without_a_reload() {
    let many: String = (0..5_000)
        .map(|n| format!("10.{}.{}.0/24\n", n / 256, n % 256))
        .collect();
    for version in VERSIONS {
        let condition = format!("src -f {FILE}");
        let mut worker = Worker::load(version, &denying(&condition, "192.0.2.1\n"));
        for (content, denied) in [("# office\n192.0.2.2\n", "192.0.2.2"), (&many, "10.19.135.7"), ("", "")] {
            assert_eq!(worker.apply(&denying(&condition, content)).verdict, Verdict::Runtime);
            for source in ["192.0.2.1", "192.0.2.2", "10.19.135.7"] {
                assert_eq!(is_denied(&worker, source, "/"), source == denied, "{version}: {source}");
            }
        }
    }
}

#[test]
#[ignore = "make test"]
fn arbitrary_patterns_match_those_of_a_fresh_worker() {
    const PIECES: [&str; 14] = [
        "a", "/", " ", "\t", ";", "\\", "<<", "#", "@", "\"", "\r", "\n", "\n", "ü",
    ];
    let mut random = fastrand::Rng::with_seed(1);
    let condition = format!("path -m sub -f {FILE}");
    for version in VERSIONS {
        let mut worker = Worker::load(version, &denying(&condition, ""));
        for last in ["x\\", "x ", "x <<", "x;"] {
            let mut content: String = (0..2_000).map(|_| PIECES[random.usize(..PIECES.len())]).collect();
            content.push_str(&format!("\n{last}"));
            let next = denying(&condition, &content);
            assert_eq!(worker.apply(&next).verdict, Verdict::Runtime);
            let show = format!("show acl {FILE}");
            let expected = Worker::load(version, &next).entries(&show);
            assert!(expected.len() > 100);
            assert_eq!(worker.entries(&show), expected, "{version}");
        }
    }
}

#[test]
#[ignore = "make test"]
fn a_map_file_that_is_used_only_as_patterns_takes_effect() {
    for version in VERSIONS {
        let with = |key| {
            let mut build = denying("path -m found } { str(/a\\ b) -m str -f maps/deny.map", "");
            build.maps.push(("maps/deny.map".to_owned(), false, vec![(key, "b")]));
            build
        };
        let mut worker = Worker::load(version, &with("/other"));
        assert!(!is_denied(&worker, "192.0.2.1", "/"));
        assert_eq!(worker.apply(&with("/a")).verdict, Verdict::Runtime);
        assert!(is_denied(&worker, "192.0.2.1", "/"), "{version}");
    }
}

#[test]
#[ignore = "make test"]
fn a_file_that_is_also_a_map_takes_effect_by_a_reload() {
    for version in VERSIONS {
        let condition = format!("path -M -f {FILE}");
        let mut worker = Worker::load(version, &denying(&condition, "/a 1\n"));
        assert_eq!(worker.apply(&denying(&condition, "/b 1\n")).verdict, Verdict::Reload);
        assert!(is_denied(&worker, "192.0.2.1", "/b"), "{version}");
    }
}
