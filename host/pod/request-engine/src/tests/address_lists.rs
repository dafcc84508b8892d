use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use ipnet::IpNet;
use route_model::{Fragments, MAX_NETWORKS, store_networks};
use serde_json::json;

use super::*;

/// A linear congruential generator, whose state is its seed.
struct Random(u64);

impl Random {
    fn draw(&mut self) -> u32 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        u32::try_from(self.0 >> 32).unwrap()
    }

    /// Returns a network with host bits. The ranges are small enough for many to overlap.
    fn network(&mut self) -> IpNet {
        let bits = self.draw() >> 12;
        let shortening = u8::try_from(self.draw() % 11).unwrap();
        if self.draw().is_multiple_of(2) {
            IpNet::new(Ipv4Addr::from_bits(!bits).into(), 32 - shortening).unwrap()
        } else {
            IpNet::new(Ipv6Addr::from_bits(u128::from(bits)).into(), 128 - shortening).unwrap()
        }
    }
}

/// Returns maps with the pages of a list, and its reference.
fn store(networks: &[String]) -> (TestEnvironment, String) {
    let mut world = TestEnvironment::default();
    let mut fragments = Fragments::default();
    let reference = store_networks(networks.iter().map(String::as_str), &mut fragments).unwrap();
    for (key, page) in fragments {
        world.add(MapName::Routes, &key, &page);
    }
    (world, reference)
}

/// Returns the address, and those before and after it.
fn with_neighbours(address: IpAddr) -> [IpAddr; 3] {
    match address {
        IpAddr::V4(address) => {
            [-1, 0, 1].map(|step| Ipv4Addr::from_bits(address.to_bits().wrapping_add_signed(step)).into())
        }
        IpAddr::V6(address) => {
            [-1, 0, 1].map(|step| Ipv6Addr::from_bits(address.to_bits().wrapping_add_signed(step)).into())
        }
    }
}

fn status(world: &mut TestEnvironment, addresses: &Value) -> u16 {
    let target: Target =
        serde_json::from_value(json!({ "backend": "web", "policy": { "addresses": addresses } })).unwrap();
    match world.decide(&target, "GET /").unwrap().action {
        Action::Reply(reply) => reply.status,
        _ => 200,
    }
}

#[test]
fn a_stored_list_includes_the_same_addresses_as_a_linear_scan() {
    for (seed, count) in [(1, 0), (2, 1), (3, 40), (4, 700), (5, 4000)] {
        let mut random = Random(seed);
        let networks: Vec<_> = (0..count).map(|_| random.network()).collect();
        let (mut world, reference) = store(&networks.iter().map(IpNet::to_string).collect::<Vec<_>>());
        let engine = engine();
        let probes = networks
            .iter()
            .copied()
            .take(100)
            .chain((0..30).map(|_| random.network()));
        for address in probes
            .flat_map(|network| [network.network(), network.broadcast()])
            .flat_map(with_neighbours)
        {
            let expected = networks.iter().any(|network| network.contains(&address));
            let found = engine.rule_includes(&mut world, &reference, Some(address));
            assert_eq!(found, Ok(expected), "{address} with the seed {seed}");
        }
    }
}

#[test]
fn the_longest_list_has_small_pages_and_an_edit_changes_few() {
    let address = |number: usize| format!("2001:1db8:1111:2222:3333:4444:{:x}:5555", number + 0x1000);
    let mut networks: Vec<_> = (0..MAX_NETWORKS).map(address).collect();
    let (mut world, reference) = store(&networks);
    assert!(world.entries.iter().all(|(.., page)| page.len() <= 7000));
    let engine = engine();
    for network in networks.iter().step_by(499).chain(networks.last()) {
        let found = with_neighbours(network.parse().unwrap())
            .map(|client| engine.rule_includes(&mut world, &reference, Some(client)));
        assert_eq!(found, [Ok(false), Ok(true), Ok(false)], "{network}");
    }

    networks.remove(20_000);
    let keys = |world: TestEnvironment| {
        world
            .entries
            .into_iter()
            .map(|(_, key, _)| key)
            .collect::<BTreeSet<_>>()
    };
    let added = keys(store(&networks).0).difference(&keys(world)).count();
    assert!((1..=10).contains(&added), "{added} pages are new");
}

#[test]
fn a_network_of_all_addresses_covers_only_its_family() {
    let (mut world, reference) = store(&["::/0".to_owned(), "2001:db8::1".to_owned()]);
    for (client, expected) in [("10.0.0.1", false), ("::", true), ("ffff::1", true)] {
        assert_eq!(
            engine().rule_includes(&mut world, &reference, client.parse().ok()),
            Ok(expected),
            "{client}"
        );
    }
}

#[test]
fn a_policy_applies_a_stored_list_and_fails_without_its_page() {
    let (mut world, reference) = store(&["10.0.0.0/30".to_owned()]);
    let inverted = reference.replace("list:", "outside:");
    assert_eq!(status(&mut world, &json!([["deny", reference]])), 403);
    assert_eq!(status(&mut world, &json!([["allow", reference], ["deny", "all"]])), 200);
    assert_eq!(status(&mut world, &json!([["deny", inverted]])), 200);
    for list in [reference, inverted] {
        assert_eq!(status(&mut TestEnvironment::default(), &json!([["deny", list]])), 500);
    }
}
