//! Emits Events for findings. A finding gets one Event for as long as it persists, across renders and leaders. One
//! without an object is reported on the configuration.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use haptic_kubernetes::{
    Api, ApiError,
    kinds::{CLUSTER_EVENT_NAMESPACE, EVENT, to_json},
};
use haptic_model::{Digest, Finding, FindingCode, Framer, ObjectRef};
use haptic_pipeline::{
    attribution::without_line_numbers,
    clock::{Timestamp, WallClock},
    compiled::find,
};
use haptic_util::truncate;
use k8s_openapi::api::core::v1::ObjectReference;

use crate::{
    applier::{Reporter, inputs::StatusInputs, pass::Pass},
    event::{MAX_NOTE_BYTES, Warning, series_patch},
    owner::config_reference,
};

/// Maximum number of Events per pass. The rest follow in later passes.
const BATCH_SIZE: usize = 32;
/// Minimum seconds since a finding's last Event before its recurrence is reported.
const FLAP_WINDOW: u64 = 60;
/// Number of resolved findings to remember, so that a recurrence increments the existing Event.
const MAX_RESOLVED: usize = 4096;
/// Number of consecutive rejections after which an Event is dropped.
const MAX_ATTEMPTS: u32 = 3;

pub(super) struct EventPass {
    api: Api,
    clock: WallClock,
    reporter: Reporter,
    reported: BTreeMap<Digest, SentEvent>,
}

/// The state of a finding's Event.
struct SentEvent {
    /// Whether the finding is still present.
    present: bool,
    /// How many times the finding has occurred.
    count: u32,
    at: Timestamp,
    /// Consecutive rejections by the API server. Non-zero while the Event has not been sent.
    rejections: u32,
}

// === impl EventPass ===

impl EventPass {
    pub(super) fn new(api: Api, clock: WallClock, reporter: Reporter) -> Self {
        Self {
            api,
            clock,
            reporter,
            reported: BTreeMap::new(),
        }
    }

    /// Creates the Event, or increments the series of an existing one.
    async fn send(
        &mut self,
        key: Digest,
        finding: &Finding,
        object: &ObjectRef,
        inputs: &StatusInputs,
    ) -> Result<(), ApiError> {
        let now = self.clock.timestamp();
        let count = match self.reported.get_mut(&key) {
            Some(reported) if now.0.saturating_sub(reported.at.0) < FLAP_WINDOW && reported.rejections == 0 => {
                reported.present = true;
                return Ok(());
            }
            Some(reported) if reported.rejections == 0 => reported.count + 1,
            Some(_) | None => 1,
        };
        let namespace = if object.namespace.is_empty() {
            CLUSTER_EVENT_NAMESPACE
        } else {
            &object.namespace
        };
        let events = EVENT.objects(&self.api, namespace);
        let name = name(object, key);
        if count > 1 {
            match events.merge(&name, &to_json(&series_patch(count, now))).await {
                Ok(_) => return self.sent(key, count, now),
                // The Event has expired, so create it again.
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(error),
            }
        }
        let warning = Warning {
            name: &name,
            namespace,
            controller: &self.reporter.controller,
            instance: &self.reporter.instance,
            action: "Reconcile",
            reason: finding.reason(),
            note: &note(finding),
            regarding: regarding(object, inputs),
        };
        match events.create(&to_json(&warning.into_event(now))).await {
            Ok(_) => self.sent(key, count, now),
            // The previous leader already created it.
            Err(error) if error.is_conflict() => self.sent(key, count, now),
            Err(error) => Err(error),
        }
    }

    #[expect(clippy::unnecessary_wraps, reason = "it is the tail call of a fallible function")]
    fn sent(&mut self, key: Digest, count: u32, at: Timestamp) -> Result<(), ApiError> {
        self.reported.insert(
            key,
            SentEvent {
                present: true,
                count,
                at,
                rejections: 0,
            },
        );
        Ok(())
    }

    fn rejections(&mut self, key: Digest) {
        let at = self.clock.timestamp();
        self.reported
            .entry(key)
            .or_insert(SentEvent {
                present: true,
                count: 0,
                at,
                rejections: 0,
            })
            .rejections += 1;
    }
}

impl Pass for EventPass {
    const WRITES: &'static str = "Event";

    async fn write(&mut self, inputs: &StatusInputs) -> Result<Option<Duration>, ApiError> {
        let mut current = BTreeMap::new();
        let config = inputs.config_state.owner.as_ref().map(config_reference);
        for finding in inputs.findings() {
            if let Some(object) = finding.object.as_ref().or(config.as_ref()) {
                let uid = regarding(object, inputs).uid.unwrap_or_default();
                current.entry(key(finding, object, &uid)).or_insert((finding, object));
            }
        }
        for (key, reported) in &mut self.reported {
            reported.present &= current.contains_key(key);
        }
        let resolved = self
            .reported
            .iter()
            .filter(|(_, reported)| !reported.present)
            .map(|(key, _)| *key);
        let evicted: BTreeSet<_> = resolved.skip(MAX_RESOLVED).collect();
        self.reported.retain(|key, _| !evicted.contains(key));

        let pending = |reported: Option<&SentEvent>| {
            reported.is_none_or(|reported| !reported.present || (1..MAX_ATTEMPTS).contains(&reported.rejections))
        };
        let mut pending: Vec<_> = current
            .iter()
            .filter(|(key, _)| pending(self.reported.get(key)))
            .map(|(key, about)| (*key, *about))
            .collect();
        // Send previously rejected Events last.
        pending.sort_by_key(|(key, _)| self.reported.get(key).map_or(0, |reported| reported.rejections));
        let more = pending.len() > BATCH_SIZE;
        let mut failed = None;
        for (key, (finding, object)) in pending.into_iter().take(BATCH_SIZE) {
            let Err(error) = self.send(key, finding, object, inputs).await else {
                continue;
            };
            tracing::debug!(%object, %error, "failed to send an Event");
            // Its namespace may be terminating, so continue with the other Events.
            if error.is_permanent_rejection() {
                self.rejections(key);
                failed = Some(error);
                continue;
            }
            return Err(error);
        }
        match failed {
            Some(error) => Err(error),
            None => Ok(more.then_some(Duration::ZERO)),
        }
    }
}

/// Returns the reference to an Event's object, with its API version and UID if they are known.
fn regarding(object: &ObjectRef, inputs: &StatusInputs) -> ObjectReference {
    let reference = ObjectReference {
        kind: Some(object.kind.to_string()),
        name: Some(object.name.to_string()),
        namespace: (!object.namespace.is_empty()).then(|| object.namespace.to_string()),
        ..ObjectReference::default()
    };
    if object.kind.starts_with("HAProxy") {
        let api_version = Some(format!("{}/{}", haptic_api::GROUP, haptic_api::VERSION));
        let owner = inputs.config_state.owner.as_ref().filter(|owner| {
            &*object.kind == "HAProxyTemplateConfig" && owner.name == object.name && owner.namespace == object.namespace
        });
        let input = inputs.config_state.latest.inputs.find(&object.kind, &object.name);
        let uid = owner
            .map(|owner| owner.uid.to_string())
            .or_else(|| input.map(|input| input.uid.clone()));
        return ObjectReference {
            api_version,
            uid,
            ..reference
        };
    }
    let found = inputs.newest.as_ref().and_then(|newest| find(&newest.snapshot, object));
    let value = found.map(|found| found.as_value());
    let api_version = value.as_ref().and_then(|value| value.get_attr("apiVersion").ok());
    let uid = value
        .as_ref()
        .and_then(|value| value.get_attr("metadata").and_then(|of| of.get_attr("uid")).ok());
    ObjectReference {
        api_version: api_version.and_then(|version| version.as_str().map(str::to_owned)),
        uid: uid.and_then(|uid| uid.as_str().map(str::to_owned)),
        ..reference
    }
}

/// Returns the identity of a finding, which ignores its location.
fn key(finding: &Finding, object: &ObjectRef, uid: &str) -> Digest {
    use FindingCode::{PluginFailed, RefusedByHAProxy, RefusedByValidator, TemplateWarning};
    let message = match finding.code {
        // Messages about rendered text contain line numbers, which shift whenever a route is added or removed.
        RefusedByHAProxy | RefusedByValidator | PluginFailed | TemplateWarning => {
            without_line_numbers(&finding.message)
        }
        _ => finding.message.clone(),
    };
    let mut framer = Framer::default();
    for field in [
        &*object.kind,
        &*object.namespace,
        &*object.name,
        uid,
        finding.reason(),
        &message,
    ] {
        framer.field(field.as_bytes());
    }
    framer.finish()
}

/// Returns the Event's name, which is the same on every leader. The object's name is truncated to stay within the
/// 253-byte limit.
fn name(object: &ObjectRef, key: Digest) -> String {
    let start = &object.name[..object.name.floor_char_boundary(200)];
    format!("{}.haptic-{}", start.trim_end_matches(['.', '-']), key.short())
}

fn note(finding: &Finding) -> String {
    let finding = Finding {
        object: None,
        ..finding.clone()
    };
    truncate(&finding.to_string(), MAX_NOTE_BYTES)
}

#[cfg(test)]
mod tests;
