#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{
    Check, Fragments, Headers, Match, PathType, Restrictions, Route, RouteEntries, Target, Winner, can_match_path,
    pattern, prefixes, text,
};

const VECTORS: &str = include_str!("policies.txt");

fn entries(fields: Value) -> Result<RouteEntries, String> {
    let mut route = json!({ "name": "shop/web", "hosts": ["a.test"], "targets": [{ "backend": "web" }] });
    route
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    let route: Route = serde_json::from_value(route).map_err(|error| error.to_string())?;
    let lookup = route.matching.lookup().normalized();
    route.entries(&lookup)
}

#[test]
fn valid_vectors_encode_to_the_same_text_and_invalid_ones_are_rejected() {
    let vectors: Vec<_> = VECTORS
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| line.split_once(' ').unwrap())
        .collect();
    assert!(vectors.len() > 20);
    for (verdict, policy) in vectors {
        let encoded = format!(
            "web|shop/web|policy={policy}{}",
            if verdict == "guard" { "&guard=1" } else { "" }
        );
        let again =
            Target::decode(&format!("web|shop/web|policy={policy}")).map(|(target, route)| target.encode(&route));
        assert_eq!(again, (verdict != "invalid").then_some(encoded), "{policy}");
    }
}

#[test]
fn any_text_survives_encoding_and_adds_no_separator() {
    let texts = ('\0'..='\u{17f}').map(|c| format!("a{c}%41{c}b"));
    for value in texts.chain([239, 240, 2287, 2288, 9000].map(|length| "x".repeat(length))) {
        let mut target = Target::new("web");
        target.filters.hsts = Some(value.clone());
        target.filters.cors = Some(vec![value.clone(), value.clone()]);
        target.filters.request_add = Some(Headers(vec![["a".to_owned(), value.clone()]]));
        target.policy.hash = Some(value.clone());
        let encoded = target.encode(&value);
        assert!(
            encoded.chars().all(|c| c.is_ascii_graphic() && !r"^!*>;\<".contains(c)),
            "{encoded}"
        );
        assert_eq!(Target::decode(&encoded), Some((target, value)));
    }
}

#[test]
fn a_restriction_covers_every_spelling_of_its_path() {
    let target = json!({ "backend": "web", "policy": { "addresses": [["deny", "10.0.0.0/8"]] } });
    let route = entries(json!({ "match": { "type": "exact", "path": "/x/../%40a" }, "targets": [target] })).unwrap();
    assert!(route.guard && route.value.ends_with("&guard=1"));
    let keys: Vec<_> = route
        .entries
        .iter()
        .map(|entry| format!("{} {}", entry.map, entry.key))
        .collect();
    assert_eq!(
        keys,
        [
            "decoded-hosts.map a.test",
            "path-exact.map a.test/%40a",
            "path-exact.map a.test/@a"
        ]
    );
    let route = entries(json!({ "listener": "l", "match": { "path": "/%24a" }, "targets": [target] })).unwrap();
    assert!(
        route
            .candidates
            .iter()
            .flat_map(|candidate| &candidate.keys)
            .eq(["l|a.test|/$a/", "l|a.test|/%24a/"])
    );
}

#[test]
fn a_listener_route_has_its_tests_weights_and_prefix_length() {
    let route = json!({
        "listener": "l", "match": { "path": "/app/", "tests": [["header", "X-A", "equals", "b c"]] },
        "targets": [{ "backend": "a", "weight": 9, "filters": { "prefix": "/" } }, { "backend": "b" }],
    });
    let expected = "?5&header:x-a:equals:b%20c>9*a|shop/web|cut=4!1*b|shop/web";
    assert_eq!(entries(route).unwrap().candidates[0].value, expected);
}

#[test]
fn a_yielding_route_on_a_listener_ranks_last() {
    let tested = json!({ "tests": [["path", "", "matches", "/.*"]] });
    let yielding = entries(json!({ "listener": "l", "match": tested, "yields": true })).unwrap();
    assert!(yielding.order > entries(json!({ "listener": "l" })).unwrap().order);
}

#[test]
fn the_largest_rule_has_a_short_candidate_and_its_settings_once() {
    let mut target = Target::new("web");
    target.filters.request_add = Some(Headers(vec![["a".to_owned(), "x".repeat(16_000)]]));
    target.filters.prefix = Some("/new".to_owned());
    target.policy =
        serde_json::from_value(json!({ "addresses": [["deny", "all"]], "hash": "h".repeat(5000) })).unwrap();
    let tests: Vec<_> = (0..32)
        .map(|index| json!(["header", format!("h{index}"), "equals", " ".repeat(4096)]))
        .collect();
    let plain = vec![target.clone(); 16];
    let mut stored = plain.clone();
    let shared = Target::store_large(&mut stored);
    assert!(json!(stored).to_string().len() < 8000);
    for (targets, mut fragments) in [(plain, BTreeMap::new()), (stored, shared.into_iter().collect())] {
        let matching = json!({ "path": "/app", "tests": tests });
        let mut route = entries(json!({ "listener": "l", "match": matching, "targets": targets })).unwrap();
        let value = route.candidates.remove(0).value;
        assert!(
            route.guard && value.starts_with("??5&header:h0:equals:@") && value.len() < 4500,
            "{value}"
        );
        fragments.extend(route.fragments);
        assert_eq!(fragments.values().filter(|text| text.contains("hhhh")).count(), 1);
        let expand = |text: &str| Fragments::expand(text, |key| fragments[key].clone());
        let list = expand(&expand(value.split(['>', '|']).nth(1).unwrap()));
        let (decoded, _) = Target::decode(list.rsplit('*').next().unwrap()).unwrap();
        assert_eq!((decoded.filters.cut, &decoded.policy), (Some(4), &target.policy));
        assert_eq!(decoded.filters.request_add, target.filters.request_add);
    }
}

#[test]
fn a_target_must_fit_into_the_buffers() {
    let header = |bytes: usize| json!([["a", "x".repeat(bytes)]]);
    for (filters, expected) in [
        (
            json!({ "response_add": header(16_384) }),
            "16385 bytes of response headers",
        ),
        (
            json!({ "request_add": header(12_000), "response_add": header(12_000) }),
            "30000",
        ),
    ] {
        let mut targets: Vec<Target> =
            serde_json::from_value(json!([{ "backend": "web", "filters": filters }])).unwrap();
        assert!(Target::store_large(&mut targets).is_empty());
        let error = entries(json!({ "listener": "l", "targets": targets })).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_path_test_names_prefixes_and_their_parents() {
    for (pattern, expected) in [
        ("/api/[0-9]+/.*", "/api/"),
        ("^/api/v[0-9]+", "/api/"),
        ("/api(/.*)?", "/api/"),
        ("/api(/|$)(.*)", "/api/"),
        ("/api.*", "/api/"),
        ("/apis?/x", "/api/ /apis/ /api/x/ /apis/x/"),
        ("/(a|b)/v[12]/.+", "/a/ /b/ /a/v1/ /a/v2/ /b/v1/ /b/v2/"),
        ("/a/b|/c/.*", "/a/ /c/ /a/b/"),
        ("/v1.0/.*", "/v1.0/ /v1/"),
        ("(?i)/API/.*", "/API/ /api/"),
        (r".*\.php", ""),
        ("/a/%2f/b//c", "/a/"),
    ] {
        assert_eq!(prefixes::from_pattern(pattern).join(" "), expected, "{pattern}");
    }
    assert!(prefixes::from_pattern(&format!("/x{}", "/[ab]/c".repeat(50))).len() <= 32);
    assert!(
        [r"\.php$", "api/.*", "[a-z]+", ""]
            .iter()
            .all(|pattern| !can_match_path(pattern))
    );
}

#[test]
fn a_path_pattern_stays_on_the_root_and_its_prefixes_get_pointers() {
    let route = |fields: Value| {
        let matching = json!({ "tests": [["path", "", "matches", "/a/b"]] });
        let route = json!({ "listener": "l", "match": matching, "targets": [fields["target"]], "yields": fields["yields"] == true });
        entries(route).unwrap().candidates
    };
    let open = route(json!({ "target": { "backend": "web" } }));
    assert!(
        open.iter()
            .map(|candidate| format!(
                "{} {} {}",
                candidate.keys[0], candidate.value, candidate.shadowed_by_guards
            ))
            .eq([
                "l|a.test|/ ?1&path::matches:%2Fa%2Fb>1*web|shop/web false",
                "l|a.test|/a/ ?3&path::matches:%2Fa%2Fb>|shop/web true",
                "l|a.test|/a/b/ ?5&path::matches:%2Fa%2Fb>|shop/web true",
            ])
    );
    assert!(
        route(json!({ "target": { "backend": "haptic-closed" } }))
            .iter()
            .all(|candidate| !candidate.shadowed_by_guards)
    );
    assert_eq!(
        route(json!({ "target": { "backend": "web" }, "yields": true })).len(),
        1
    );
}

#[test]
fn rejects_targets_that_would_not_do_what_they_declare() {
    for (mut target, expected) in [
        (json!({ "polcy": {} }), "polcy"),
        (json!({ "policy": { "adresses": [] } }), "adresses"),
        (json!({ "policy": { "addresses": [["deny", "10.0.0.0/33"]] } }), "/33"),
        (json!({ "policy": { "addresses": [["allow", "10.0.0.0/8"]] } }), "deny"),
        (
            json!({ "policy": { "silent": true }, "filters": { "plain": "any" } }),
            "plain",
        ),
        (json!({ "policy": { "hash": "x".repeat(15_000) } }), "15000"),
        (json!({ "filters": { "plain": "any", "https": 308 } }), "plain"),
        (json!({ "filters": { "path": "/a b" } }), "path"),
        (json!({ "filters": { "redirect": 200 } }), "redirect"),
        (json!({ "filters": { "request_add": [["a", "b\r\nc: d"]] } }), "control"),
        (
            json!({ "filters": { "request_remove": ["Content-Length"] } }),
            "Content-Length",
        ),
        (json!({ "weight": 0 }), "weight"),
    ] {
        target["backend"] = "web".into();
        let error = entries(json!({ "targets": [target] })).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_regex_is_filed_under_the_start_of_all_its_matches() {
    for (path, kind, prefix) in [
        ("/app(/|$)(.*)", PathType::Prefix, "/app"),
        ("/app/?(.*)", PathType::Begin, "/app"),
        ("/apps?/x", PathType::Regex, "/app"),
        ("/a|/b", PathType::Regex, "/"),
        (r"/a[|]\|", PathType::Regex, "/a"),
        ("/*", PathType::Regex, "/"),
    ] {
        let lookup = Match {
            kind: PathType::Regex,
            path: path.to_owned(),
            ..Match::default()
        }
        .lookup();
        assert_eq!((lookup.kind, lookup.path.as_str()), (kind, prefix), "{path}");
    }
}

#[test]
fn accepts_only_patterns_that_pcre_compiles() {
    for valid in [r"(a)\1", "(?!a)b", "(?<=a)b", r"\p{L}", "a{65535}"] {
        assert!(pattern::is_pcre(valid), "{valid}");
    }
    for invalid in [
        "(",
        r"\1",
        "(?<=a+)b",
        r"[\p{Nope}]",
        "a{65536}",
        "((ab){100}){100}",
        "a\n",
    ] {
        assert!(!pattern::is_pcre(invalid), "{invalid}");
    }
}

#[test]
fn normalizes_paths_like_haproxy() {
    for (path, normal) in [
        ("/", "/"),
        ("//a/./b/", "/a/b/"),
        ("/../a/b/..", "/a/"),
        ("/%61%2f/x/%2E%2e/c", "/a%2F/c"),
    ] {
        assert_eq!(text::normalize_path(path), normal);
    }
}

fn check(digit: char, name: &str) -> Check {
    Check {
        id: digit.to_string().repeat(16),
        name: name.to_owned(),
        ..Check::default()
    }
}

#[test]
fn checks_follow_their_level() {
    let gateway = check('a', "jwt");
    let own = Check {
        reads_body: true,
        is_optional: true,
        ..check('b', "plugin:x")
    };
    let ids = format!("checks={},{}&checks_body=1", gateway.id, own.id);
    let encoded = |policy: Value| {
        let mut target = Target {
            checks: vec![own.clone()],
            ..Target::new("web")
        };
        target.filters.body = Some(1);
        target.policy = serde_json::from_value(policy).unwrap();
        let outer = crate::OuterPolicy {
            checks: vec![gateway.clone()],
            ..Default::default()
        };
        target.enclose(&[crate::OuterPolicy::default(), outer]);
        let text = target.encode("shop/web");
        assert_eq!(Target::decode(&text).unwrap().0.encode("shop/web"), text);
        text
    };
    let level = format!(r#"levels=[{{"checks":"checks={}%26check_names=jwt"}}]"#, gateway.id);
    let parameters = format!(r#"{ids}&checks_after=1&check_names=jwt,plugin:x&{level}&policy={{"guards":[{{}}]}}"#);
    assert_eq!(encoded(json!({})), format!("web|shop/web|body=1&{parameters}&guard=1"));

    let mut alone = Target::new("web");
    alone.enclose(&[crate::OuterPolicy {
        checks: vec![gateway.clone()],
        ..Default::default()
    }]);
    assert_eq!(
        alone.encode("shop/web"),
        format!("web|shop/web|checks={}&check_names=jwt&guard=1", gateway.id)
    );
}

#[test]
fn checks_survive_the_storing_of_a_large_target() {
    let mut target = Target {
        checks: vec![check('a', "jwt")],
        ..Target::new("web")
    };
    target.policy.hash = Some("x".repeat(13_000));
    let mut targets = [target];
    assert!(!Target::store_large(&mut targets).is_empty());
    let text = targets[0].encode("shop/web");
    assert!(
        text.matches("checks=").count() == 1 && text.ends_with("&guard=1"),
        "{text}"
    );
}

#[test]
fn a_pattern_wins_only_with_all_restrictions_of_the_prefix() {
    let restrictions = |target: &Value| {
        let target = json!({ "backend": "web", "policy": target[0], "checks": target[1] });
        Restrictions::from_target(&serde_json::from_value(target).unwrap())
    };
    let list = json!([["deny", "::1"]]);
    let basic = json!({ "secret": "a/b", "realm": "" });
    let both = json!([{ "guards": [{ "addresses": list }], "basic": basic }, []]);
    let either = json!([{ "addresses": list, "basic": basic, "satisfy_any": true }, []]);
    let listed = json!([{ "addresses": list }, []]);
    let token = json!([{}, [check('a', "jwt")]]);
    let limited = json!([{ "addresses": list }, [check('b', "rate-limit")]]);
    for (pattern, prefix, winner) in [
        (&both, &listed, Winner::Pattern),
        (&listed, &limited, Winner::Pattern),
        (&listed, &both, Winner::Prefix),
        (&either, &listed, Winner::Neither),
        (&both, &token, Winner::Neither),
    ] {
        assert_eq!(
            restrictions(pattern).against_prefix(&restrictions(prefix)),
            winner,
            "{pattern} {prefix}"
        );
    }
}
