//! Revocation of a compromised CA.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{
    DAY, settings,
    trust::{api_server_accepts, handshake},
    world::World,
};
use crate::{
    CertificateRole::{self, Agent, Authority, Controller, Webhook},
    plan::Observation,
    revocation::REQUEST,
};

const START: u64 = 1_800_000_000;

fn installed() -> World {
    let mut world = World::new(settings(90 * DAY, 3650 * DAY), START);
    world.pass(0.0);
    world
}

/// Sets or removes the request, and returns whether that replaced the CA.
fn request(world: &mut World, value: Option<&str>) -> bool {
    let before = world.entry(Authority, "ca.key");
    world.annotate_authority(REQUEST, value);
    world.pass(0.0);

    world.entry(Authority, "ca.key") != before
}

/// Asserts that the current certificates work with each other, and that no peer accepts one of `stolen`.
fn assert_revoked(world: &World, stolen: &BTreeMap<CertificateRole, Value>) {
    let now = world.now;
    let current = &world.secrets;
    let configuration = world.configuration.as_ref().unwrap();

    assert_eq!(world.authorities(), 1);
    assert_eq!(world.entry(Authority, "ca-previous.key"), "");
    handshake((&current[&Agent], now), (&current[&Controller], now)).unwrap();
    assert!(api_server_accepts(&current[&Webhook], configuration, now));

    // The thief trusts the new CA, so only the peer's decision can fail the handshake.
    let mut stolen = stolen.clone();
    for secret in stolen.values_mut() {
        secret["data"]["ca.crt"] = current[&Authority]["data"]["ca.crt"].clone();
    }
    handshake((&current[&Agent], now), (&stolen[&Controller], now)).unwrap_err();
    handshake((&stolen[&Agent], now), (&current[&Controller], now)).unwrap_err();
    assert!(!api_server_accepts(&stolen[&Webhook], configuration, now));
}

#[test]
fn one_annotation_revokes_every_certificate() {
    let mut world = installed();
    let stolen = world.secrets.clone();

    assert!(request(&mut world, Some("incident")));
    assert_revoked(&world, &stolen);
}

#[test]
fn revocation_ends_a_rotation() {
    let mut world = installed();
    world.now += 2500 * DAY;
    world.pass(0.0);
    assert_eq!(world.authorities(), 2);
    let stolen = world.secrets.clone();

    assert!(request(&mut world, Some("incident")));
    assert_revoked(&world, &stolen);
}

#[test]
fn revocation_does_not_recover_a_lost_ca() {
    let mut world = installed();
    let stolen = world.secrets.clone();
    world.secrets.get_mut(&Authority).unwrap()["data"] = Value::Null;

    assert!(request(&mut world, Some("incident")));
    assert_revoked(&world, &stolen);
}

#[test]
fn each_value_revokes_once_however_often_it_is_applied() {
    let mut world = installed();
    assert!(request(&mut world, Some("from Git")));
    assert!(request(&mut world, Some("from kubectl")));

    let writes = world.written.len();
    for value in ["from kubectl", "from Git", "from Git", "from kubectl"] {
        assert!(!request(&mut world, Some(value)));
    }
    assert_eq!(world.written.len(), writes);
}

#[test]
fn a_removed_value_can_be_used_again() {
    let mut world = installed();

    assert!(request(&mut world, Some("true")));
    assert!(!request(&mut world, None));
    assert!(request(&mut world, Some("true")));
}

#[test]
fn a_request_that_stays_does_not_disturb_a_rotation() {
    let mut world = installed();
    request(&mut world, Some("incident"));

    world.now += 2500 * DAY;
    world.pass(0.0);
    assert_eq!(world.authorities(), 2);
}

#[test]
fn two_replicas_revoke_once() {
    let mut world = installed();
    let stolen = world.secrets.clone();
    world.annotate_authority(REQUEST, Some("incident"));

    loop {
        let seen = world.observe();
        let Some(first) = world.decide(&seen, 0.0).step else {
            break;
        };
        let second = world.decide(&seen, 1.0).step.unwrap();
        assert!(world.apply(first));
        assert!(!world.apply(second));
    }
    assert_revoked(&world, &stolen);
}

#[test]
fn a_replica_that_reads_during_a_revocation_does_not_restore_the_old_ca() {
    for early_reads in 0..=4 {
        let mut world = installed();
        let stolen = world.secrets.clone();
        let mut seen = world.observe();
        request(&mut world, Some("incident"));

        let mut later = world.observe();
        for role in Observation::read_order(&world.settings.names).skip(early_reads) {
            seen.secrets.insert(role, later.secrets.remove(&role).unwrap());
        }
        if let Some(step) = world.decide(&seen, 1.0).step {
            assert!(!world.apply(step), "after {early_reads} early reads");
        }
        assert_revoked(&world, &stolen);
    }
}

#[test]
fn pods_wait_for_a_first_certificate_and_after_a_revocation_but_not_for_a_renewal() {
    let urgent_steps = |world: &mut World| {
        let mut count = 0;
        loop {
            let decision = world.decide(&world.observe(), 0.0);
            let Some(step) = decision.step else { return count };
            count += usize::from(decision.is_urgent);
            world.apply(step);
        }
    };
    let mut world = World::new(settings(90 * DAY, 3650 * DAY), START);
    assert_eq!(urgent_steps(&mut world), 3);

    world.now += 70 * DAY;
    assert_eq!(urgent_steps(&mut world), 0);

    world.annotate_authority(REQUEST, Some("incident"));
    assert_eq!(urgent_steps(&mut world), 3);
}
