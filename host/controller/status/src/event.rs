//! Builds Kubernetes Events.
//!
//! The `Recorder` of `kube-runtime` is not used, because it deduplicates only within one process and for six minutes.

use haptic_pipeline::clock::Timestamp;
use haptic_util::truncate;
use k8s_openapi::{
    api::{
        core::v1::ObjectReference,
        events::v1::{Event, EventSeries},
    },
    apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta},
    jiff,
};

/// The API's size limit for an Event's note, in bytes.
pub(crate) const MAX_NOTE_BYTES: usize = 1024;
/// The API's size limit for the reporting instance, in bytes.
const MAX_INSTANCE_BYTES: usize = 128;

/// The content of an Event of type `Warning`.
pub struct Warning<'a> {
    pub name: &'a str,
    pub namespace: &'a str,
    pub controller: &'a str,
    pub instance: &'a str,
    pub action: &'a str,
    pub reason: &'a str,
    pub note: &'a str,
    pub regarding: ObjectReference,
}

// === impl Warning ===

impl Warning<'_> {
    /// Builds the Event, truncating its texts to the API's limits.
    pub fn into_event(self, now: Timestamp) -> Event {
        Event {
            metadata: ObjectMeta {
                name: Some(self.name.to_owned()),
                namespace: Some(self.namespace.to_owned()),
                ..ObjectMeta::default()
            },
            event_time: Some(micro_time(now)),
            reporting_controller: Some(self.controller.to_owned()),
            reporting_instance: Some(truncate(self.instance, MAX_INSTANCE_BYTES)),
            action: Some(self.action.to_owned()),
            reason: Some(self.reason.to_owned()),
            type_: Some("Warning".to_owned()),
            regarding: Some(self.regarding),
            note: Some(truncate(self.note, MAX_NOTE_BYTES)),
            ..Event::default()
        }
    }
}

/// Builds the merge patch that records a recurrence of an existing Event.
pub(crate) fn series_patch(count: u32, now: Timestamp) -> Event {
    let series = EventSeries {
        count: i32::try_from(count).unwrap_or(i32::MAX),
        last_observed_time: micro_time(now),
    };
    Event {
        series: Some(series),
        ..Event::default()
    }
}

fn micro_time(at: Timestamp) -> MicroTime {
    let time = i64::try_from(at.0)
        .ok()
        .and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
    MicroTime(time.unwrap_or(jiff::Timestamp::MAX))
}
