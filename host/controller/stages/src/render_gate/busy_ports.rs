//! Quarantines the units whose addresses a pod cannot bind, and retries them with exponential backoff.
//!
//! `haproxy -c` binds nothing, so only a pod can report a busy port. A retry releases the unit. If the port is still
//! busy, the agent's bind test rejects the render without a reload and the unit is quarantined again.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use haptic_model::{BindRecord, Finding, FindingCode, Origin, ServerLines};
use haptic_pipeline::{
    compiled::fingerprint,
    quarantine::{Quarantine, RejectedUnit},
};
use haptic_util::Backoff;
use tokio::time::Instant;

use crate::{events::Render, pod::PodReport};

const BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_mins(5));

#[derive(Debug, Default)]
pub(super) struct BusyPorts {
    units: BTreeMap<Arc<str>, Retry>,
}

#[derive(Debug)]
struct Retry {
    delay: Duration,
    due: Instant,
    released: bool,
}

// === impl BusyPorts ===

impl BusyPorts {
    /// Quarantines the units of `render` that declare an address that a pod could not bind. Returns how many are new.
    pub(super) fn quarantine(&mut self, reports: &[PodReport], render: &Render, quarantine: &Quarantine) -> usize {
        let now = Instant::now();
        let rendered = &render.output.rendered;
        let mut rejected = Vec::new();
        for report in reports {
            for bind in &report.unbound {
                // An address that belongs to no unit cannot be excluded. The pod's error reports it.
                let Some(origin) = rendered.bind_origin(bind) else {
                    continue;
                };
                let Some(unit) = origin.unit.clone() else { continue };
                let first = Retry {
                    delay: BACKOFF.initial,
                    due: now + BACKOFF.initial,
                    released: false,
                };
                let backoff = self.units.entry(unit.clone()).or_insert(first);
                if backoff.released {
                    let delay = BACKOFF.after(backoff.delay);
                    *backoff = Retry {
                        delay,
                        due: now + delay,
                        released: false,
                    };
                }
                let finding = finding(bind, &report.pod, origin);
                let output = rendered
                    .owners
                    .as_ref()
                    .and_then(|owners| owners.unit_digest(&unit, ServerLines::Ignored));
                rejected.push(RejectedUnit {
                    unit,
                    object: origin.object.clone(),
                    finding,
                    file: None,
                    output,
                });
            }
        }
        if rejected.is_empty() {
            return 0;
        }
        quarantine.add(rejected, |object| fingerprint(&render.snapshot, object))
    }

    pub(super) fn next_retry(&self) -> Option<Instant> {
        self.units
            .values()
            .filter(|backoff| !backoff.released)
            .map(|backoff| backoff.due)
            .min()
    }

    /// Releases the units whose retry is due. Returns how many were still quarantined.
    pub(super) fn release_due(&mut self, quarantine: &Quarantine) -> usize {
        let now = Instant::now();
        // Reset the backoff of units that have not failed again.
        self.units
            .retain(|_, backoff| !backoff.released || now < backoff.due + BACKOFF.max);
        let mut released = 0;
        for (unit, backoff) in self
            .units
            .iter_mut()
            .filter(|(_, backoff)| !backoff.released && backoff.due <= now)
        {
            backoff.released = true;
            released += usize::from(quarantine.release(unit));
        }
        released
    }
}

fn finding(bind: &BindRecord, pod: &str, origin: &Origin) -> Finding {
    let address = bind.address.map_or_else(
        || format!("port {}", bind.port),
        |ip| SocketAddr::new(ip, bind.port).to_string(),
    );
    let message = format!("pod {pod} cannot bind {address} for frontend {}", bind.frontend);
    let finding = Finding::error(FindingCode::RefusedByHAProxy, message)
        .at(origin.template.clone(), 0, 0)
        .hint("free the port or choose another address; the bind is retried automatically");
    Finding {
        object: origin.object.clone(),
        ..finding
    }
}
