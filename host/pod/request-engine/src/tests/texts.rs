use std::net::IpAddr;

use super::*;
use crate::{addresses::last_address, paths};

#[test]
fn a_list_includes_exactly_the_addresses_of_its_networks() {
    let includes = |list, client: &str| engine().includes(list, client.parse().ok());
    for (client, expected) in [
        ("10.0.0.15", false),
        ("10.0.0.16", true),
        ("10.0.0.19", true),
        ("10.0.0.20", false),
        ("192.0.2.1", true),
        ("2001:db8:7fff::1", true),
        ("2001:db8:8000::", false),
        ("a00:10::", false),
    ] {
        assert_eq!(
            includes("10.0.0.17/30,2001:db8::/33,192.0.2.1,10.0.0.18", client),
            Ok(expected),
            "{client}"
        );
    }
    assert_eq!(includes("::/0", "10.0.0.1"), Ok(false));
    assert_eq!(includes("10.0.0.0/8", ""), Err(EngineError::NoClientAddress));
}

#[test]
fn a_header_names_its_last_address() {
    for (header, expected) in [
        ("1.1.1.1, 10.0.0.1 ", "10.0.0.1"),
        ("10.0.0.1:80", "10.0.0.1"),
        ("[::1]:80", "::1"),
        ("[::1]", "::1"),
        ("::ffff:10.0.0.1", "10.0.0.1"),
        ("10.0.0.1, x", ""),
        ("10.0.0.256", ""),
    ] {
        assert_eq!(
            last_address(header.as_bytes()),
            expected.parse::<IpAddr>().ok(),
            "{header}"
        );
    }
}

#[test]
fn normalization_merges_slashes_and_resolves_dot_segments() {
    for (path, normal) in [
        ("//a/./b", "/a/b"),
        ("/../a/", "/a/"),
        ("/a/b/..", "/a/"),
        ("/a/..b", "/a/..b"),
        ("", "/"),
    ] {
        assert_eq!(paths::normalize(path.as_bytes()), normal.as_bytes(), "{path}");
    }
}

#[test]
fn every_spelling_of_a_path_has_that_reading() {
    for path in [
        "/x/..%2Fadmin",
        "/admin;a",
        "/%61dmin",
        r"/x\..\admin",
        "//host/admin",
        "///admin",
        "/x/..;/admin",
    ] {
        assert!(paths::is_ambiguous(path.as_bytes()), "{path}");
        assert!(
            paths::other_interpretations(path.as_bytes(), path.as_bytes()).contains(&b"/admin".to_vec()),
            "{path}"
        );
    }
    assert_eq!(paths::other_interpretations(b"/a%20b", b"/a%20b"), [] as [Vec<u8>; 0]);
}

#[test]
fn only_an_anchored_pattern_must_match_at_the_start() {
    let search = |pattern, subject: &str| {
        TestEnvironment::default().search(
            "",
            Search {
                pattern,
                subject: subject.as_bytes(),
            },
        )
    };
    assert_eq!(search("^b", "ab"), Ok(None));
    assert_eq!(search("^c|b", "ab"), Ok(Some(vec![Some(1..2)])));
    assert_eq!(search("^/(a)?(b)", "/b"), Ok(Some(vec![Some(0..2), None, Some(1..2)])));
    assert_eq!(
        search("^(a|aa)+$", &("a".repeat(100) + "b")),
        Err(EngineError::Backtracking.into())
    );
}

#[test]
fn quick_hashes_accept_only_their_password() {
    for hash in [
        "{PLAIN}secret",
        "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=",
        "{SSHA}gVK8WC9YyFT1gMsQHTGCgT3sSv5zYWx0",
        "$apr1$saltsalt$LrttParrLPdxvgutaSXWJ0",
        "$1$salt$ez2vlPGdaLYkJam5pWs/Y1",
    ] {
        assert!(
            verify_quick(hash, b"secret") && !verify_quick(hash, b"secret2"),
            "{hash}"
        );
    }
    assert!(!verify_quick("secret", b"secret") && !verify_quick("{SHA}", b""));
}

#[test]
fn a_rate_admits_its_burst_and_then_one_request_per_interval() {
    let mut limiter = RateLimiter::default();
    let mut admit = |client: &str, now| {
        limiter.admit(
            RateLimit {
                route: "a/b",
                level: 0,
                client: client.parse().ok(),
                rates: "1000:1",
            },
            now,
        )
    };
    assert_eq!(
        [0, 0, 0, 999, 1000, 1000].map(|now| admit("::1", now)),
        [true, true, false, false, true, false]
    );
    assert!(admit("::2", 1000));
}

#[test]
fn a_cache_keeps_only_the_values_in_use() {
    let cache = Cache::new(1000);
    let get = |key: &str, value: u32| *cache.get(key, || Ok::<_, ()>(value)).unwrap();
    assert_eq!([get("used", 1), get("unused", 1)], [1, 1]);
    cache.age();
    assert_eq!(get("used", 2), 1);
    cache.age();
    assert_eq!([get("used", 3), get("unused", 3)], [1, 3]);
    (0..100).for_each(|number| assert_eq!(get(&number.to_string(), number), number));
    assert_eq!(get("0", 4), 4);
}
