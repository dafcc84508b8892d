#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{CandidateText, TargetText, TestText, WeightedText};
use crate::{Fragments, Route, Target, Test, text};

const NAME: &str = "HTTPRoute/shop/web";
/// The characters that separate the parts of a line.
const SEPARATORS: &str = "^?&>!*|:=@%";

fn route(tests: &Value, targets: &Value) -> Route {
    let route = json!({
        "name": NAME, "hosts": ["shop.test"], "listener": "edge", "match": { "tests": tests }, "targets": targets,
    });
    serde_json::from_value(route).unwrap()
}

fn target(backend: &str, weight: u64, header: &str) -> Value {
    json!({ "backend": backend, "weight": weight, "filters": { "request_add": [["x-a", header]] } })
}

fn decode_test(encoded: &str) -> Test {
    let test = TestText::parse(encoded).unwrap();
    let name = text::decode(test.name).unwrap();
    let value = text::decode(test.value).unwrap();
    if let Some(digest) = test.digest {
        assert_eq!(digest, text::digest(&value, 32));
    }

    Test(test.subject, name, test.operator, value)
}

/// Encodes the route, and asserts that its candidate decodes to the same tests and targets.
fn assert_round_trip(route: &Route) -> String {
    let mut entries = route.entries(&route.matching.lookup()).unwrap();
    let line = entries.candidates.remove(0).value;
    let fragments: BTreeMap<_, _> = entries.fragments.into_iter().collect();
    let expand = |text: &str| Fragments::expand(text, |key| fragments[key].clone());

    let candidate = CandidateText::parse(&line).unwrap();
    assert_eq!(candidate.route(), Some(NAME));
    assert_eq!(candidate.has_tests(), !route.matching.tests.is_empty());

    let mut tests = Vec::new();
    let list = match candidate {
        CandidateText::Target(target) => format!("1*{target}"),
        CandidateText::Page(key) => panic!("a route is encoded as the page {key}"),
        CandidateText::Conditional(conditional) => {
            assert_eq!(conditional.key_length, "/".len());
            tests.extend(conditional.tests().map(|test| decode_test(&expand(test))));
            expand(conditional.targets)
        }
    };
    assert_eq!(tests, route.matching.tests);

    let mut targets = Vec::new();
    for weighted in WeightedText::parse_all(&list) {
        let weighted = weighted.unwrap();
        let (mut target, name) = Target::decode(&expand(weighted.target)).unwrap();
        assert_eq!(name, NAME);
        target.weight = Some(weighted.weight.into());
        targets.push(target);
    }
    assert_eq!(targets, route.targets);

    line
}

#[test]
fn a_route_without_conditions_round_trips() {
    let line = assert_round_trip(&route(&json!([]), &json!([target("web", 1, "a")])));
    assert!(CandidateText::is_target(&line));
}

#[test]
fn tests_and_weights_round_trip_with_separators_in_their_values() {
    let tests = json!([
        ["method", "", "equals", "PUT"],
        ["path", "", "matches", "/(a|b)*"],
        ["header", "x-a", "equals", SEPARATORS],
        ["query", SEPARATORS, "matches", "a|b"],
    ]);
    let targets = json!([target("one", 3, SEPARATORS), target("two", Target::MAX_WEIGHT, "b")]);

    let line = assert_round_trip(&route(&tests, &targets));
    assert!(!CandidateText::is_target(&line) && !Fragments::are_in(&line));
}

#[test]
fn stored_tests_and_targets_round_trip() {
    let long = "a".repeat(3_000);
    let tests = json!([["header", "x-a", "equals", long]]);
    let targets: Value = (1..=30).map(|weight| target("web", weight, &long)).collect();

    let line = assert_round_trip(&route(&tests, &targets));
    assert!(line.contains("equals:@") && line.contains(">@"), "{line}");
}

#[test]
fn a_pointer_has_a_route_and_no_targets() {
    let route = route(
        &json!([["path", "", "matches", "/admin/.*"]]),
        &json!([{ "backend": "web" }]),
    );
    let entries = route.entries(&route.matching.lookup()).unwrap();

    let Some(CandidateText::Conditional(pointer)) = CandidateText::parse(&entries.candidates[1].value) else {
        panic!("{entries:?}")
    };
    assert_eq!(pointer.targets, "");
    assert_eq!(pointer.route, Some(NAME));
    assert_eq!(pointer.key_length, "/admin/".len());
}

#[test]
fn a_line_has_pages_targets_and_hops() {
    let line = "?@abc^^?^web||guard=1^hop";
    let candidates: Vec<_> = CandidateText::split(line).filter_map(CandidateText::parse).collect();

    let expected = [
        CandidateText::Page("@abc"),
        CandidateText::Target("web||guard=1"),
        CandidateText::Target("hop"),
    ];
    assert_eq!(candidates, expected);
    assert_eq!(expected.map(CandidateText::route), [None, Some(""), None]);
    assert_eq!(CandidateText::first(line), "?@abc");
    assert!(TargetText::split("web||guard=1").is_guarded());
}

#[test]
fn invalid_parts_are_rejected() {
    for text in ["?1&method::equals:PUT", "?x>1*web", "?>1*web"] {
        assert_eq!(CandidateText::parse(text), None, "{text}");
    }
    for text in [
        "",
        "path::equals",
        "body::equals:a",
        "path::is:a",
        "path::matches:a:b",
        "path::equals:a:b:c",
    ] {
        assert_eq!(TestText::parse(text), None, "{text}");
    }
    assert!(WeightedText::parse_all("web!0*web!x*web!").all(|weighted| weighted.is_none()));
}

#[test]
fn only_whole_keys_of_fragments_are_expanded() {
    let key = format!("@{}", "a".repeat(Fragments::DIGITS));
    let other = format!("@{}", "z".repeat(Fragments::DIGITS));

    let expanded = Fragments::expand(&format!("a={key}{key}&b={other}&c=@1"), |_| "x".to_owned());
    assert_eq!(expanded, format!("a=xx&b={other}&c=@1"));
}
