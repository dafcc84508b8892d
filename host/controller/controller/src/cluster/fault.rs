//! Fault injection for the one point of a hand-over that tests cannot break from outside. Only debug builds contain it.

use std::{
    str::FromStr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use thiserror::Error;

/// Fails the first successor that takes over a Lease, after the hand-over and before it becomes active. Parsed from
/// `handed_over:fail`.
#[derive(Clone, Debug)]
pub struct HandOverFault(Arc<AtomicBool>);

#[derive(Debug, Error)]
#[error("unknown controller fault `{0}`; expected handed_over:fail")]
pub struct InvalidHandOverFault(String);

// === impl HandOverFault ===

impl HandOverFault {
    /// Returns `true` on the first call only.
    pub(crate) fn fires(&self) -> bool {
        !self.0.swap(true, Ordering::SeqCst)
    }
}

impl FromStr for HandOverFault {
    type Err = InvalidHandOverFault;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "handed_over:fail" {
            Ok(Self(Arc::default()))
        } else {
            Err(InvalidHandOverFault(text.to_owned()))
        }
    }
}
