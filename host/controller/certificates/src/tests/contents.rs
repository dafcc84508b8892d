//! Tests which Secrets are filled, left alone or reissued.

use haptic_model::Severity;
use serde_json::json;

use super::{DAY, settings, trust::handshake, world::World};
use crate::{
    CertificateRole,
    plan::{ObservedSecret, ObservedWebhookConfig},
};

/// Removes part of the CA.
type Lose = fn(&mut World);

const NOW: u64 = 1_796_083_200;

fn filled() -> World {
    let mut world = World::new(settings(90 * DAY, 3650 * DAY), NOW);
    assert_eq!(world.pass(0.0).findings, []);
    world
}

fn handshake_succeeds(world: &World) -> bool {
    handshake(
        (&world.secrets[&CertificateRole::Agent], world.now),
        (&world.secrets[&CertificateRole::Controller], world.now),
    )
    .is_ok()
}

#[test]
fn fills_empty_secrets_and_then_stops_writing() {
    let mut world = filled();
    assert!(handshake_succeeds(&world));
    assert_eq!(world.written.len(), 5);
    let decision = world.pass(0.0);
    assert_eq!(world.written.len(), 5, "{:?}", world.written);
    // Two thirds of 90 days, with the certificate backdated by five minutes.
    assert_eq!(decision.until, Some(NOW + 60 * DAY - 100));
    assert_eq!(decision.expiries[&CertificateRole::Agent], NOW + 90 * DAY);
    assert_eq!(decision.expiries[&CertificateRole::Authority], NOW + 3650 * DAY);
    let configuration = world.configuration.as_ref().unwrap();
    let bundle = world.secrets[&CertificateRole::Webhook]["data"]["ca.crt"].clone();
    for webhook in configuration["webhooks"].as_array().unwrap() {
        assert_eq!(webhook["clientConfig"]["caBundle"], bundle);
        assert_eq!(
            webhook["clientConfig"]["service"]["name"], "haptic-webhook",
            "other fields are unchanged"
        );
    }
    for secret in world.secrets.values() {
        assert_eq!(secret["type"], "Opaque");
    }
}

#[test]
fn concurrent_replicas_end_up_with_one_ca() {
    let mut world = World::new(settings(90 * DAY, 3650 * DAY), NOW);
    let seen = world.observe();
    let mut one = world.decide(&seen, 0.0);
    let mut other = world.decide(&seen, 0.9);
    assert!(world.apply(one.step.take().unwrap()));
    let authority = world.entry(CertificateRole::Authority, "ca.crt");
    assert!(!world.apply(other.step.take().unwrap()), "the second write conflicts");
    world.pass(0.9);
    world.pass(0.0);
    assert_eq!(world.entry(CertificateRole::Authority, "ca.crt"), authority);
    assert!(handshake_succeeds(&world));
}

#[test]
fn foreign_contents_are_left_alone_and_reported() {
    for role in [
        CertificateRole::Agent,
        CertificateRole::Controller,
        CertificateRole::Webhook,
        CertificateRole::Authority,
    ] {
        let mut world = World::new(settings(90 * DAY, 3650 * DAY), NOW);
        let (entry, content) = if role == CertificateRole::Authority {
            ("ca.key", "their key")
        } else {
            ("tls.crt", "their certificate")
        };
        world.put(role, entry, content);
        let before = world.secrets[&role].clone();
        let decision = world.pass(0.0);
        assert_eq!(world.secrets[&role], before);
        let [finding] = decision.findings.as_slice() else {
            panic!("{:?}", decision.findings)
        };
        assert_eq!(finding.severity, Severity::Warning);
        assert!(
            finding.to_string().contains("not managed by haptic") && finding.hint.is_some(),
            "{finding}"
        );
        let others = world.written.iter().filter_map(|(_, written, _)| *written).count();
        assert_eq!(others, if role == CertificateRole::Authority { 0 } else { 3 });
        if role == CertificateRole::Webhook {
            let configuration = world.configuration.unwrap();
            assert!(
                configuration["webhooks"][0]["clientConfig"]["caBundle"].is_null(),
                "the caBundle is not managed either"
            );
        }
    }
}

#[test]
fn secret_taken_over_by_another_tool_is_left_alone() {
    let mut world = filled();
    let certificate = world.entry(CertificateRole::Controller, "tls.crt");
    let secret = world.secrets.get_mut(&CertificateRole::Agent).unwrap();
    secret["metadata"]["annotations"] = json!({});
    world.put(CertificateRole::Agent, "tls.crt", &certificate);
    let before = world.secrets[&CertificateRole::Agent].clone();
    assert_eq!(world.pass(0.0).findings.len(), 1);
    assert_eq!(world.secrets[&CertificateRole::Agent], before);
}

#[test]
fn reissues_broken_managed_contents() {
    let cases: [(&str, &str, &str); 7] = [
        ("tls.crt", "", "tls.crt, tls.key or ca.crt is missing"),
        ("tls.key", "", "tls.crt, tls.key or ca.crt is missing"),
        ("ca.crt", "", "tls.crt, tls.key or ca.crt is missing"),
        ("tls.crt", "-----BEGIN CERTIFICATE-----\nMIIB", "tls.crt is invalid"),
        ("tls.key", "-----BEGIN PRIVATE KEY-----\nMIIB", "tls.key is invalid"),
        ("tls.key", "controller's", "tls.key does not match tls.crt"),
        ("ca.crt", "none", "the CA bundle changed"),
    ];
    for (entry, content, reason) in cases {
        let mut world = filled();
        let content = if content == "controller's" {
            world.entry(CertificateRole::Controller, entry)
        } else {
            content.to_owned()
        };
        world.put(CertificateRole::Agent, entry, &content);
        assert_eq!(world.pass(0.0).findings, []);
        assert_eq!(
            world.written[5..],
            [(NOW, Some(CertificateRole::Agent), reason)],
            "{entry}"
        );
        assert!(handshake_succeeds(&world), "{entry}");
    }
}

#[test]
fn reissues_certificate_with_wrong_names() {
    let mut world = filled();
    for entry in ["tls.crt", "tls.key"] {
        let content = world.entry(CertificateRole::Controller, entry);
        world.put(CertificateRole::Agent, entry, &content);
    }
    world.pass(0.0);
    assert_eq!(
        world.written[5..],
        [(NOW, Some(CertificateRole::Agent), "tls.crt has the wrong DNS names")]
    );
    world.settings.names.webhook.as_mut().unwrap().service = "other".to_owned();
    world.pass(0.0);
    assert_eq!(
        world.written[6..],
        [(NOW, Some(CertificateRole::Webhook), "tls.crt has the wrong DNS names")]
    );
}

#[test]
fn ca_with_lost_key_stays_trusted_until_everything_is_reissued() {
    let lost: [(&str, Lose); 3] = [
        ("ca.key is missing or invalid", |world| {
            world.put(CertificateRole::Authority, "ca.key", "");
        }),
        ("ca.key does not match ca.crt", |world| {
            let other = world.entry(CertificateRole::Agent, "tls.key");
            world.put(CertificateRole::Authority, "ca.key", &other);
        }),
        // If the whole CA is gone, its certificate is recovered from the other Secrets.
        ("the Secret was empty", |world| {
            world.secrets.get_mut(&CertificateRole::Authority).unwrap()["data"] = json!({});
        }),
    ];
    for (reason, lose) in lost {
        let mut world = filled();
        let agent = world.secrets[&CertificateRole::Agent].clone();
        lose(&mut world);
        assert_eq!(world.pass(0.0).findings, []);
        assert!(
            world.written.contains(&(NOW, Some(CertificateRole::Authority), reason)),
            "{:?}",
            world.written
        );
        assert_eq!(world.authorities(), 2, "{reason}");
        let result = handshake((&agent, NOW), (&world.secrets[&CertificateRole::Controller], NOW));
        assert!(result.is_ok(), "{reason}: {result:?}");
        world.now += 600;
        world.pass(0.0);
        let signs = world
            .written
            .iter()
            .filter(|(_, _, reason)| *reason == "reissued under the new CA")
            .count();
        assert_eq!(signs, 3, "{reason}: {:?}", world.written);
        assert!(handshake_succeeds(&world));
        world.now += 90 * DAY;
        world.pass(0.0);
        assert_eq!(world.authorities(), 1, "{reason}");
    }
}

#[test]
fn reports_missing_objects_with_a_hint_and_fills_the_rest() {
    let mut world = World::new(settings(90 * DAY, 3650 * DAY), NOW);
    world.secrets.remove(&CertificateRole::Webhook);
    let decision = world.pass(0.0);
    assert!(handshake_succeeds(&world));
    let [finding] = decision.findings.as_slice() else {
        panic!("{:?}", decision.findings)
    };
    let text = finding.to_string();
    assert!(text.starts_with("Secret edge/haptic-webhook: not found"), "{text}");
    assert!(finding.hint.as_ref().unwrap().contains("create it empty"));

    let mut world = filled();
    world.configuration = None;
    let decision = world.pass(0.0);
    let text = decision.findings[0].to_string();
    assert!(
        text.contains("ValidatingWebhookConfiguration `haptic` not found"),
        "{text}"
    );
}

#[test]
fn rotation_waits_a_limited_time_for_unreadable_objects() {
    let mut world = World::new(settings(90 * DAY, 270 * DAY), NOW);
    world.pass(0.0);
    let observe_unreadable = |world: &World| {
        let mut seen = world.observe();
        let finding = haptic_model::Finding::error(haptic_model::FindingCode::InvalidValue, "read forbidden");
        seen.secrets.insert(
            CertificateRole::Agent,
            ObservedSecret::Unreadable(Box::new(finding.clone())),
        );
        seen.configuration = Some(ObservedWebhookConfig::Unreadable(Box::new(finding)));
        seen
    };
    let pass = |world: &mut World| {
        loop {
            let mut decision = world.decide(&observe_unreadable(world), 0.0);
            let Some(step) = decision.step.take() else {
                return decision;
            };
            assert!(world.apply(step));
        }
    };
    world.now = NOW + 181 * DAY;
    let decision = pass(&mut world);
    assert_eq!((decision.findings.len(), world.authorities()), (2, 2));
    let propagated = "the new CA is in every trust bundle";
    assert!(
        !world.written.iter().any(|(_, _, reason)| *reason == propagated),
        "{:?}",
        world.written
    );
    world.now = NOW + 270 * DAY - 1200;
    pass(&mut world);
    assert!(
        world.written.iter().any(|(_, _, reason)| *reason == propagated),
        "{:?}",
        world.written
    );
}
