//! A simulated cluster with Secrets and the replicas that reconcile them.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_kubernetes::kinds::{decode, to_json};
use serde_json::{Value, json};

use crate::{
    CertificateRole, CertificateSettings, Keys,
    plan::{Decision, Observation, ObservedSecret, ObservedWebhookConfig, Policy, Step, WriteSummary},
    secret::Secret,
};

pub(super) struct World {
    pub(super) settings: CertificateSettings,
    pub(super) now: u64,
    pub(super) secrets: BTreeMap<CertificateRole, Value>,
    /// `None` if the webhook configuration does not exist.
    pub(super) configuration: Option<Value>,
    /// Timestamped history of each Secret and of the webhook configuration (`None`).
    pub(super) versions: BTreeMap<Option<CertificateRole>, Vec<(u64, Value)>>,
    /// All writes, in chronological order.
    pub(super) written: Vec<(u64, Option<CertificateRole>, &'static str)>,
    version: u64,
    keys: Keys,
}

/// More steps than any legitimate sequence needs.
const STEPS: usize = 20;

// === impl World ===

impl World {
    /// Creates empty Secrets, as the chart does.
    pub(super) fn new(settings: CertificateSettings, now: u64) -> Self {
        let empty = |role: CertificateRole| {
            let metadata = json!({ "namespace": "edge", "name": settings.names.secret(role), "resourceVersion": "1" });
            (
                role,
                json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque" }),
            )
        };
        let secrets = settings.names.roles().map(empty).collect();
        let webhook = |name: &str| json!({ "name": name, "clientConfig": { "service": { "name": "haptic-webhook" } } });
        let configuration = json!({
            "metadata": { "name": "haptic", "resourceVersion": "1" },
            "webhooks": [webhook("configs.haptic.rs"), webhook("ingresses.haptic.rs")],
        });
        let configuration = Some(configuration);
        let keys = Keys::random();
        let versions = BTreeMap::new();
        let written = Vec::new();
        Self {
            settings,
            now,
            secrets,
            configuration,
            versions,
            written,
            version: 1,
            keys,
        }
    }

    pub(super) fn observe(&self) -> Observation {
        let seen = |role: CertificateRole| match self.secrets.get(&role) {
            Some(object) => (role, ObservedSecret::Found(Secret::new(decode(object).unwrap()))),
            None => (role, ObservedSecret::Missing),
        };
        let secrets = self.settings.names.roles().map(seen).collect();
        let configuration = self
            .configuration
            .as_ref()
            .map_or(ObservedWebhookConfig::Missing, |object| {
                ObservedWebhookConfig::Found(decode(object).unwrap())
            });
        Observation {
            secrets,
            configuration: Some(configuration),
        }
    }

    /// Returns the decision of a replica with this jitter.
    pub(super) fn decide(&self, seen: &Observation, jitter_fraction: f64) -> Decision {
        let policy = Policy {
            settings: &self.settings,
            keys: &self.keys,
            jitter_fraction,
        };
        policy.decide(seen, self.now).unwrap()
    }

    /// Applies a write as the API server would. Returns `false` on a resource version conflict.
    pub(super) fn apply(&mut self, step: Step) -> bool {
        self.version += 1;
        match step {
            Step::Write {
                role,
                object,
                summary: WriteSummary { reason, .. },
            } => {
                let mut object = to_json(&object);
                let known = self.secrets.get_mut(&role).unwrap();
                if known["metadata"]["resourceVersion"] != object["metadata"]["resourceVersion"] {
                    return false;
                }
                object["metadata"]["resourceVersion"] = self.version.to_string().into();
                *known = object;
                self.versions
                    .entry(Some(role))
                    .or_default()
                    .push((self.now, known.clone()));
                self.written.push((self.now, Some(role), reason));
            }
            Step::Trust { patch } => {
                let patch = to_json(&patch);
                let known = self.configuration.as_mut().unwrap();
                if known["metadata"]["resourceVersion"] != patch["metadata"]["resourceVersion"] {
                    return false;
                }
                known["metadata"]["resourceVersion"] = self.version.to_string().into();
                for webhook in patch["webhooks"].as_array().unwrap() {
                    let all = known["webhooks"].as_array_mut().unwrap();
                    let one = all.iter_mut().find(|one| one["name"] == webhook["name"]).unwrap();
                    one["clientConfig"]["caBundle"] = webhook["clientConfig"]["caBundle"].clone();
                }
                self.versions.entry(None).or_default().push((self.now, known.clone()));
                self.written.push((self.now, None, "caBundle updated"));
            }
        }
        true
    }

    /// Applies all due writes of one replica and returns its final decision.
    pub(super) fn pass(&mut self, jitter_fraction: f64) -> Decision {
        for _ in 0..STEPS {
            let mut decision = self.decide(&self.observe(), jitter_fraction);
            let Some(step) = decision.step.take() else {
                return decision;
            };
            assert!(self.apply(step), "there is no concurrent writer");
        }
        panic!("the writes never converge: {:?}", self.written);
    }

    pub(super) fn entry(&self, role: CertificateRole, name: &str) -> String {
        let encoded = self.secrets[&role]["data"][name].as_str().unwrap_or_default();
        String::from_utf8(STANDARD.decode(encoded).unwrap()).unwrap()
    }

    pub(super) fn put(&mut self, role: CertificateRole, name: &str, content: &str) {
        let secret = self.secrets.get_mut(&role).unwrap();
        if !secret["data"].is_object() {
            secret["data"] = json!({});
        }
        secret["data"][name] = STANDARD.encode(content).into();
    }

    /// Sets or removes an annotation of the CA's Secret, as another client would.
    pub(super) fn annotate_authority(&mut self, name: &str, value: Option<&str>) {
        self.version += 1;
        let metadata = &mut self.secrets.get_mut(&CertificateRole::Authority).unwrap()["metadata"];
        metadata["resourceVersion"] = self.version.to_string().into();

        metadata["annotations"][name] = value.into();
        if value.is_none() {
            metadata["annotations"].as_object_mut().unwrap().remove(name);
        }
    }

    /// Returns the number of trusted CAs.
    pub(super) fn authorities(&self) -> usize {
        self.entry(CertificateRole::Authority, "ca.crt")
            .matches("BEGIN CERTIFICATE")
            .count()
    }
}
