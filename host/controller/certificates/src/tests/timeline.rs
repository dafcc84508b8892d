//! Simulates years of renewals and rotations. Handshakes must always succeed, even when the peers hold the oldest
//! contents that propagation allows.

use proptest::prelude::*;
use serde_json::Value;

use super::{
    DAY, settings,
    trust::{api_server_accepts, handshake},
    world::World,
};
use crate::CertificateRole;

/// 2026-12-01T00:00:00Z.
const START: u64 = 1_796_083_200;
/// The jitter of three replicas.
const JITTER_FRACTIONS: [f64; 3] = [0.0, 0.4, 0.999];
/// Clock skew between the two peers, in seconds.
const SKEW: u64 = 240;

/// Returns every version that a peer may hold if changes reach it within `late` seconds.
fn possible_versions(
    world: &World,
    role: Option<CertificateRole>,
    now: u64,
    late: u64,
) -> impl Iterator<Item = &Value> {
    let versions = &world.versions[&role];
    let replaced = |index: usize| versions.get(index + 1).map_or(u64::MAX, |(at, _)| *at);
    let all = versions.iter().enumerate();
    all.filter(move |(index, (at, _))| *at <= now && replaced(*index).saturating_add(late) > now)
        .map(|(_, (_, value))| value)
}

fn check(world: &World, now: u64, skew: u64) {
    let late = world.settings.lifetimes.propagation_delay() - 1;
    for agent in possible_versions(world, Some(CertificateRole::Agent), now, late) {
        for controller in possible_versions(world, Some(CertificateRole::Controller), now, late) {
            for (here, there) in [(now, now), (now - skew, now), (now, now - skew)] {
                let result = handshake((agent, here), (controller, there));
                assert!(result.is_ok(), "at {now} with clocks {here} and {there}: {result:?}");
            }
        }
    }
    for webhook in possible_versions(world, Some(CertificateRole::Webhook), now, late) {
        for configuration in possible_versions(world, None, now, late) {
            assert!(api_server_accepts(webhook, configuration, now), "at {now}");
        }
    }
}

/// Runs one pass on every replica and returns when the next pass is due.
fn run_replicas(world: &mut World, jitter_fractions: &[f64]) -> u64 {
    let next = jitter_fractions.iter().map(|jitter_fraction| {
        let decision = world.pass(*jitter_fraction);
        assert_eq!(decision.findings, []);
        decision.until.unwrap()
    });
    next.min().unwrap()
}

#[test]
fn ca_rotation_breaks_no_handshake() {
    let mut world = World::new(settings(90 * DAY, 270 * DAY), START);
    let mut changes = 0;
    let mut most = 0;
    while changes < 6 {
        let next = run_replicas(&mut world, &JITTER_FRACTIONS);
        let late = world.settings.lifetimes.propagation_delay() - 1;
        // Check right after the write, once it has fully propagated, and right before the next one.
        for moment in [world.now, (world.now + late).min(next - 1), next - 1] {
            check(&world, moment, SKEW);
        }
        most = most.max(world.authorities());
        world.now = next;
        changes = world
            .written
            .iter()
            .filter(|(_, _, reason)| *reason == "the new CA is signing")
            .count();
    }
    assert_eq!(most, 2, "no CA is trusted longer than needed");
    let renewals = |role| {
        world
            .written
            .iter()
            .filter(|(_, written, _)| *written == Some(role))
            .count()
    };
    assert!(
        renewals(CertificateRole::Agent) > 18 && renewals(CertificateRole::Webhook) > 18,
        "{:?}",
        world.written
    );
    // Writes are days apart, not seconds.
    assert!(world.written.len() < 400, "{} writes", world.written.len());
}

#[test]
fn rotation_trusts_the_new_ca_then_signs_then_drops_the_old_one() {
    let mut world = World::new(settings(90 * DAY, 270 * DAY), START);
    run_replicas(&mut world, &[0.0]);
    let steps = |world: &World, from: usize| -> Vec<(u64, &'static str, &'static str)> {
        let written = world.written[from..].iter();
        written
            .map(|(at, role, reason)| {
                (
                    *at - START,
                    role.map_or("configuration", CertificateRole::name),
                    *reason,
                )
            })
            .collect()
    };
    assert_eq!(steps(&world, 0).len(), 5, "{:?}", world.written);
    // Catch up on renewals, so that nothing is overdue when the CA is due.
    let due = 180 * DAY;
    for day in (30..180).step_by(30) {
        world.now = START + day * DAY;
        run_replicas(&mut world, &[0.0]);
    }
    let before = world.written.len();
    let agent = world.entry(CertificateRole::Agent, "tls.crt");
    let old = world.entry(CertificateRole::Authority, "ca.crt");
    world.now = START + due;
    run_replicas(&mut world, &[0.0]);
    let changed = "the CA bundle changed";
    assert_eq!(
        steps(&world, before)[..6],
        [
            (due, "authority", "two thirds of the lifetime have passed"),
            (due, "agent", "two thirds of the lifetime have passed"),
            (due, "controller", "two thirds of the lifetime have passed"),
            (due, "webhook", "two thirds of the lifetime have passed"),
            (due, "configuration", "caBundle updated"),
            (due, "authority", "the new CA is in every trust bundle"),
        ],
        "{changed}"
    );
    assert_ne!(world.entry(CertificateRole::Agent, "tls.crt"), agent);
    let trusted = world.entry(CertificateRole::Agent, "ca.crt");
    assert!(trusted.ends_with(&old) && trusted.len() > old.len(), "newest first");
    let before = world.written.len();
    world.now += 599;
    run_replicas(&mut world, &[0.0]);
    assert_eq!(world.written.len(), before, "the new CA does not sign yet");
    world.now += 1;
    run_replicas(&mut world, &[0.0]);
    let signs = "reissued under the new CA";
    assert_eq!(
        steps(&world, before),
        [
            (due + 600, "agent", signs),
            (due + 600, "controller", signs),
            (due + 600, "webhook", signs),
            (due + 600, "authority", "the new CA is signing"),
        ]
    );
    assert_eq!(
        world.entry(CertificateRole::Authority, "ca-previous.key"),
        "",
        "the previous key is deleted once it no longer signs"
    );
    assert_eq!(world.authorities(), 2);
    world.now = START + due + 600 + 90 * DAY;
    run_replicas(&mut world, &[0.0]);
    assert_eq!(world.authorities(), 1);
    assert!(!world.entry(CertificateRole::Controller, "ca.crt").contains(&old));
}

/// Shows why a new CA must propagate before it signs, and that the simulated handshake can fail.
#[test]
fn handshake_fails_for_a_peer_that_missed_the_rotation() {
    let mut world = World::new(settings(90 * DAY, 270 * DAY), START);
    run_replicas(&mut world, &[0.0]);
    let unaware = world.secrets[&CertificateRole::Agent].clone();
    world.put(CertificateRole::Authority, "ca.key", "");
    run_replicas(&mut world, &[0.0]);
    let result = |world: &World| {
        handshake(
            (&unaware, world.now),
            (&world.secrets[&CertificateRole::Controller], world.now),
        )
    };
    assert!(result(&world).is_ok(), "succeeds until the new CA signs");
    world.now += 600;
    run_replicas(&mut world, &[0.0]);
    assert!(result(&world).is_err());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, ..ProptestConfig::default() })]

    /// Replicas run in any order, with gaps of up to a quarter of the certificate lifetime.
    #[test]
    fn no_replica_order_or_delay_breaks_a_handshake(
        passes in prop::collection::vec((1_u64..1_944_000, 0.0_f64..1.0), 20..40),
    ) {
        let mut world = World::new(settings(90 * DAY, 270 * DAY), START);
        run_replicas(&mut world, &[0.5]);
        for (delay, jitter_fraction) in passes {
            let until = world.now + delay;
            check(&world, until - 1, 0);
            world.now = until;
            run_replicas(&mut world, &[jitter_fraction]);
            check(&world, world.now, SKEW);
        }
    }
}
