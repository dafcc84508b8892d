//! The render gate's latch: a pure state machine, of which the scheduler and the gate each run a copy.
//!
//! It starts closed, so the first render of a term waits for its verdict, and a rejection closes it again. While it is
//! closed, a render is deployed only after it has passed, and renders that arrive faster than HAProxy can check them
//! are skipped. A pass for the newest render opens it. Verdicts apply to plans, so a rejected plan closes the latch
//! whenever it reappears.

use std::collections::VecDeque;

use haptic_model::PlanId;

use crate::events::GateVerdict;

/// Maximum number of rejected plans to remember.
const MAX_REJECTED: usize = 64;

#[derive(Debug)]
pub struct Latch {
    closed: bool,
    /// The plan of the most recent render.
    newest: Option<PlanId>,
    rejected: VecDeque<PlanId>,
}

// === impl Latch ===

impl Latch {
    pub fn closed() -> Self {
        Self {
            closed: true,
            newest: None,
            rejected: VecDeque::new(),
        }
    }

    /// Records a new render and returns whether it may be deployed before its verdict.
    pub fn admit(&mut self, plan: PlanId) -> bool {
        self.newest = Some(plan);
        self.closed |= self.rejected.contains(&plan);
        !self.closed
    }

    pub fn record_verdict(&mut self, plan: PlanId, verdict: &GateVerdict) {
        match verdict {
            GateVerdict::Rejected { .. } => {
                if !self.rejected.contains(&plan) {
                    self.rejected.push_back(plan);
                }
                if self.rejected.len() > MAX_REJECTED {
                    self.rejected.pop_front();
                }
                self.closed = true;
            }
            GateVerdict::Passed => {
                // The same plan can be checked again, for example after an HAProxy upgrade. The newest verdict wins.
                self.rejected.retain(|rejected| *rejected != plan);
                self.release(plan);
            }
            // There is no binary of the pods' version to check with, so their own HAProxy decides when it loads the
            // file.
            GateVerdict::Unknown { .. } => self.release(plan),
            GateVerdict::Unfinished { .. } => {}
        }
    }

    pub fn has_rejected(&self, plan: PlanId) -> bool {
        self.rejected.contains(&plan)
    }

    pub fn is_closed(&self) -> bool {
        self.closed
    }

    /// Opens the latch only for the newest plan, because a later render may repeat the rejected error.
    fn release(&mut self, plan: PlanId) {
        self.closed &= self.newest != Some(plan);
    }
}

#[cfg(test)]
mod tests;
