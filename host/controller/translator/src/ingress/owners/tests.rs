use serde_json::{Value, json};

use super::decision::{publish_owner, publish_wide_use};
use crate::translation::testing::{Translated, translate};

/// Decides on a name. Each claim is `NAME NAMESPACE AGE [KIND [MOVES_FROM]]`, and `-` is the empty name.
fn decide(name: &str, claims: &[&str], mut world: Value) -> Translated {
    let mut wide_names = Vec::new();
    for claim in claims {
        let words: Vec<_> = claim.split(' ').collect();
        let claimed = words[0].trim_start_matches('-');
        let claim = json!({ "namespace": words[1], "age": words[2], "kind": words.get(3).unwrap_or(&"paths"), "moves_from": words.get(4) });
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

/// Returns the owner of `a.test`, and then its guests.
fn users(claims: &[&str], world: &Value) -> String {
    decision(claims, world).split(" !").next().unwrap().to_owned()
}

fn decision(claims: &[&str], world: &Value) -> String {
    let decided = decide("a.test", claims, world.clone());
    let decision = decided
        .lookups
        .iter()
        .find_map(|lookup| lookup.strip_prefix("decide host a.test "));
    decision.expect("a decision").to_owned()
}

#[test]
fn the_namespace_that_serves_a_host_keeps_it() {
    let both = ["a.test shop 2", "a.test rival 1"];
    let three = ["a.test moved 3", "a.test rival 1"];
    let wildcard = ["a.test shop 2", "*.test rival 1"];
    let older_host = ["a.test rival 1", "*.test shop 2"];
    for (claims, world, expected) in [
        (&both[..], json!({}), "rival"),
        (&both, json!({ "recall host a.test": "shop" }), "shop"),
        (&both, json!({ "recall host a.test": "gone shop" }), "shop"),
        (&["a.test moved 3"], json!({ "recall host a.test": "shop" }), "moved"),
        (&three, json!({ "recall host a.test": "shop" }), "shop"),
        (&both[1..], json!({ "recall host a.test": "shop !rival" }), "shop"),
        (&three, json!({ "recall host a.test": "shop !rival" }), "moved"),
        (
            &["a.test moved 3 paths shop", "a.test rival 1 paths other"],
            json!({ "recall host a.test": "shop !moved !rival" }),
            "moved",
        ),
        (&older_host, json!({ "recall host a.test": "shop !rival" }), "shop"),
        (
            &older_host,
            json!({ "recall host a.test": "shop !rival", "setting shared_hosts *.test": ["rival"] }),
            "rival",
        ),
        (&wildcard, json!({}), "rival"),
        (&wildcard, json!({ "recall host a.test": "shop" }), "shop"),
        (&older_host, json!({}), "rival"),
        (&older_host, json!({ "recall wide *.test": "shop" }), "shop"),
        (
            &["a.test shop 2", "tls:*.test rival 1", "*.test rival 1 route"],
            json!({}),
            "shop",
        ),
    ] {
        assert_eq!(users(claims, &world), expected, "{claims:?} {world}");

        let mut next = world.clone();
        next["recall host a.test"] = json!(decision(claims, &world));
        next["recall wide *.test"] = json!(
            claims
                .iter()
                .find_map(|claim| claim.strip_prefix("*.test ")?.split(' ').next())
        );
        assert_eq!(
            users(claims, &next),
            expected,
            "the decision leads to itself: {claims:?} {world}"
        );
    }
}

#[test]
fn only_the_owner_and_the_operator_share_a_host() {
    let claims = ["a.test shop 1", "a.test blog 2", "a.test rival 3"];
    for (world, expected) in [
        (
            json!({ "collected _ingress-host-shares a.test shop": [["blog"]] }),
            "shop blog",
        ),
        (
            json!({ "collected _ingress-host-shares a.test rival": [["rival", "blog"]] }),
            "shop",
        ),
        (json!({ "setting shared_hosts a.test": ["blog"] }), "shop blog"),
        (json!({ "setting shared_hosts a.test": ["*"] }), "shop blog rival"),
        (json!({ "installation  namespace": "blog" }), "shop blog"),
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
        ("- rival 2", json!({ "installation  namespace": "rival" }), false),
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
            decided.emitted("ingress-host-owners")[0]["namespace"],
            expected,
            "{wildcard} {host} {age}"
        );
    }
}
