use serde_json::{Value, json};

use super::decision::{publish_owner, publish_wide_use};
use crate::translation::testing::{Translated, translate};

const END: &str = "2027-01-01T00:05:00Z";

/// Decides on a name. Each claim is `NAME NAMESPACE AGE [KIND [MOVES_FROM]]`. `-` is the empty name, or no age.
fn decide(name: &str, claims: &[&str], mut world: Value) -> Translated {
    let mut wide_names = Vec::new();
    for claim in claims {
        let words: Vec<_> = claim.split(' ').collect();
        let claimed = words[0].trim_start_matches('-');
        let claim = json!({
            "namespace": words[1], "created": Some(words[2]).filter(|age| *age != "-"),
            "kind": words.get(3).unwrap_or(&"paths"), "moves_from": words.get(4),
        });
        let list = &mut world[format!("collected ingress-host-claims {claimed}")];
        *list = list.as_array().into_iter().flatten().cloned().chain([claim]).collect();
        if claimed.is_empty() || claimed.starts_with('*') {
            wide_names.push(claimed);
        }
    }

    for wide in wide_names {
        translate(publish_wide_use, &json!([wide]), &world).publish(&mut world);
    }
    translate(publish_owner, &json!([name]), &world)
}

/// Returns the decision on `a.test`, followed by ` true` if it is a reservation.
fn decision(decided: &Translated) -> Option<String> {
    for (function, suffix) in [("decide", ""), ("reserve", " true")] {
        let mut calls = decided.calls(function).into_iter();
        if let Some((_, arguments)) = calls.find(|(key, _)| *key == "host a.test") {
            return Some([arguments["value"].as_str()?, suffix].concat());
        }
    }
    None
}

/// Returns the namespaces that serve `a.test`. The decision must lead to itself.
fn users(claims: &[&str], world: &Value) -> String {
    let decided = decide("a.test", claims, world.clone());
    let mut next = world.clone();
    if let Some(decision) = decision(&decided) {
        next["recall host a.test"] = decision.trim_end_matches(" true").into();
    }
    if let Some(owner) = claims
        .iter()
        .find_map(|claim| claim.strip_prefix("*.test ")?.split(' ').next())
    {
        next["recall wide *.test"] = owner.into();
    }

    let [first, second] = [decided, decide("a.test", claims, next)].map(|decided| {
        let users = decided.emitted("ingress-host-owners")[0]["users"].clone();
        serde_json::from_value::<Vec<String>>(users).unwrap().join(" ")
    });
    assert_eq!(first, second, "the decision leads to itself: {claims:?} {world}");
    first
}

fn retained(tenure: &str) -> Value {
    json!({ "recall host a.test": tenure, "reservation host a.test": END })
}

fn sharing(mut world: Value, namespace: &str, guests: &[&str]) -> Value {
    world[format!("collected _ingress-host-shares a.test {namespace}")] = json!([guests]);
    world
}

#[test]
fn the_namespace_that_serves_a_host_keeps_it() {
    let both = ["a.test shop 2", "a.test rival 1"];
    let wildcard = ["a.test shop 2", "*.test rival 1"];
    let older_host = ["a.test rival 1", "*.test shop 2"];
    for (claims, world, expected) in [
        (&both[..], json!({}), "rival"),
        (&both, retained("shop"), "shop"),
        (&both, retained("shop !rival"), "shop"),
        (&both, sharing(retained("shop"), "rival", &["shop"]), "shop"),
        (&wildcard, json!({}), ""),
        (&wildcard, retained("shop"), "shop"),
        (&older_host, json!({}), "rival"),
        (&older_host, json!({ "recall wide *.test": "shop" }), ""),
        (
            &older_host,
            json!({ "recall wide *.test": "shop", "setting shared_hosts *.test": ["riv*"] }),
            "rival",
        ),
        (
            &["a.test shop 2", "tls:*.test rival 1", "*.test rival 1 route"],
            json!({}),
            "shop",
        ),
    ] {
        assert_eq!(users(claims, &world), expected, "{claims:?} {world}");
    }
}

#[test]
fn an_absent_owner_can_return_until_its_host_is_free() {
    let ended = |tenure: &str| json!({ "recall host a.test": tenure });
    let moving = ["a.test moved 3 paths shop", "a.test rival 1"];
    let absent_wildcard =
        json!({ "recall wide *.test": "shop", "reservation wide *.test": END, "reservation host a.test": END });
    for (claims, world, expected) in [
        (&["a.test rival 1"][..], retained("shop"), ""),
        (&["a.test rival 1"], ended("shop"), "rival"),
        (&["a.test rival 1 route"], retained("shop"), ""),
        (&["a.test rival 1"], absent_wildcard, ""),
        (&["a.test shop 9", "a.test rival 1"], ended("shop"), "shop"),
        (&["a.test blog 2", "a.test rival 1"], ended("shop blog"), "blog"),
        (&["a.test blog 2", "a.test shop 9"], ended("shop blog"), "shop"),
        (&moving, retained("shop"), "moved"),
        (&moving, ended("shop"), "moved"),
        (
            &["a.test moved 3 paths shop", "a.test shop 9"],
            retained("shop >moved"),
            "shop",
        ),
        (
            &["a.test moved 3 paths shop", "a.test rival 1 paths shop"],
            retained("shop"),
            "",
        ),
        (
            &["a.test moved 3 paths shop", "a.test rival 1 paths shop"],
            retained("shop >moved"),
            "moved",
        ),
    ] {
        assert_eq!(users(claims, &world), expected, "{claims:?} {world}");
    }
}

#[test]
fn no_route_loses_its_host_by_the_edits_of_another() {
    let decision = |claims: &[&str], tenure: &str| decision(&decide("a.test", claims, retained(tenure))).unwrap();

    let with_ingress = ["a.test blog - route", "a.test blog -", "a.test shop - route"];
    assert_eq!(decision(&with_ingress, "blog &shop +routes"), "blog &shop +routes");

    let routes = ["a.test shop 1 route", "a.test rival 2", "a.test blog 3 route"];
    assert_eq!(decision(&routes, "shop +routes"), "shop blog +routes");
    assert_eq!(users(&routes[1..], &retained("shop blog +routes")), "blog");
    assert_eq!(decision(&["a.test blog 3"], "shop blog +routes"), "shop blog");
}

#[test]
fn a_skipped_claim_leaves_its_host_to_the_wildcard() {
    let world = json!({ "collected _ingress-host-shares *.test platform": [["blog"]] });
    for claim in ["a.test rival 3", "a.test oauth 3 grantedpaths"] {
        let decided = decide("a.test", &["*.test platform 1", "*.test blog 2", claim], world.clone());
        assert!(decided.entries().is_empty(), "{claim}");
    }
}

#[test]
fn an_absent_owner_gets_no_unmatched_requests() {
    let decided = decide("a.test", &["a.test blog 2", "- shop 1"], retained("shop blog"));
    assert_eq!(decided.entries(), ["host-default.map a.test haptic-default"]);
}

#[test]
fn a_host_needs_a_declaration_unless_ages_or_shares_decide() {
    let ageless = ["a.test blog -", "a.test shop -"];
    let shared = || sharing(json!({}), "shop", &["blog"]);
    for (claims, world, expected) in [
        (&ageless[..], json!({}), ""),
        (&["a.test blog 1", "a.test shop 1"], json!({}), ""),
        (&["a.test blog 1", "a.test shop -"], json!({}), ""),
        (&["a.test blog -", "*.test shop -"], json!({}), ""),
        (&ageless, shared(), "blog shop"),
        (&ageless, sharing(shared(), "blog", &["shop"]), "blog shop"),
        (
            &ageless,
            json!({ "setting shared_hosts a.test": ["blog"] }),
            "blog shop",
        ),
        (&["a.test blog -", "a.test shop -", "a.test rival -"], shared(), ""),
        (&["a.test blog 2", "a.test shop 1"], shared(), "blog shop"),
        (&["a.test blog 1", "a.test shop 2"], shared(), ""),
        (&["a.test blog - route", "a.test shop - route"], json!({}), "blog shop"),
    ] {
        assert_eq!(users(claims, &world), expected, "{claims:?} {world}");
    }
}

#[test]
fn a_declaration_wins_over_any_history() {
    let claims = ["a.test rival 1", "a.test blog 2", "a.test pr-7 3", "*.test platform 0"];
    for (entry, expected) in [
        (json!({ "owner": "blog" }), "blog"),
        (json!({ "owner": "pr-*", "guests": ["blog"] }), "blog pr-7"),
        (json!({ "owner": "absent" }), ""),
        (json!({ "guests": ["rival"] }), "rival"),
    ] {
        let mut world = retained("rival");
        world["setting host_owners a.test"] = entry;
        assert_eq!(users(&claims, &world), expected, "{world}");
    }
}

#[test]
fn only_the_owner_and_the_operator_share_a_host() {
    let claims = ["a.test shop 1", "a.test blog 2", "a.test rival 3"];
    for (world, expected) in [
        (
            json!({ "collected _ingress-host-shares a.test shop": [["blog"]] }),
            "blog shop",
        ),
        (
            json!({ "collected _ingress-host-shares a.test rival": [["rival", "blog"]] }),
            "shop",
        ),
        (json!({ "setting shared_hosts a.test": ["blog"] }), "blog shop"),
        (json!({ "setting shared_hosts a.test": ["*"] }), "blog rival shop"),
        (json!({ "installation namespace": "blog" }), "blog shop"),
    ] {
        assert_eq!(users(&claims, &world), expected, "{world}");
    }
}

#[test]
fn the_hosts_below_a_shared_wildcard_have_their_own_owners() {
    let claims = ["*.test platform 1", "a.test shop 2", "a.test rival 3"];
    assert_eq!(users(&claims, &json!({ "setting shared_hosts *.test": ["*"] })), "shop");
}

#[test]
fn unmatched_requests_reach_another_namespace_only_with_consent() {
    for (other, world, is_guarded) in [
        ("- rival 2", json!({}), true),
        ("*.test rival 2", json!({}), true),
        ("- shop 2", json!({}), false),
        ("- rival 2", json!({ "setting shared_hosts *": ["rival"] }), false),
        (
            "- rival 2",
            json!({ "collected _ingress-host-shares a.test shop": [["rival"]] }),
            false,
        ),
        (
            "- rival 2",
            json!({ "collected _ingress-host-shares  rival": [["shop"]] }),
            true,
        ),
        ("- rival 2", json!({ "installation namespace": "rival" }), false),
    ] {
        let decided = decide("a.test", &["a.test shop 1", other], world.clone());
        let expected = if is_guarded {
            &["host-default.map a.test haptic-default"][..]
        } else {
            &[]
        };
        assert_eq!(decided.entries(), expected, "{other} {world}");
        assert_eq!(
            decided.emitted("_missing-values").len(),
            usize::from(is_guarded),
            "{other} {world}"
        );
    }
}

#[test]
fn only_the_wildcard_of_a_route_covers_all_depths() {
    for (wildcard, host, age, expected) in [
        ("*.test old 2020 route", "a.b.test", "2025", "old"),
        ("*.test old 2020 route", "*.b.test", "2025", "old"),
        ("*.test old 2020 route", "a.b.test", "2019", "own"),
        ("*.test old 2020", "a.b.test", "2025", "own"),
        ("*.test old 2020", "b.test", "2025", "old"),
    ] {
        let claims = [wildcard, "*.test loser 2021 route", &format!("{host} own {age}")];
        let decided = decide(host, &claims, json!({ "setting untrusted_tenants": true }));
        assert_eq!(
            decided.emitted("ingress-host-owners")[0]["owners"][0],
            expected,
            "{wildcard} {host} {age}"
        );
    }
}
