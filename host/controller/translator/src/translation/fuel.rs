//! The prices of work that grows faster than a translation's input.

use std::io;

use route_model::Match;
use serde::Serialize;

use super::{Result, Translation};

/// The render charges the same for the JSON of inputs and declarations.
const BYTES_PER_STEP: usize = 4;
const COMPARISONS_PER_STEP: usize = 16;
/// An average host name, with the structures around it.
const STEPS_PER_NAME: usize = 16;
/// The price of reading a value covers this many copies, so small objects are not measured.
const FREE_COPIES: usize = 8;

/// Returns the price of each of up to `count` copies of a value.
pub(crate) fn copy_steps(count: usize, value: &impl Serialize) -> usize {
    if count <= FREE_COPIES {
        return 0;
    }

    json_bytes(value) / BYTES_PER_STEP
}

pub(super) fn json_bytes(value: &impl Serialize) -> usize {
    let mut counter = ByteCounter(0);
    serde_json::to_writer(&mut counter, value).expect("the keys of all maps are strings");
    counter.0
}

struct ByteCounter(usize);

impl io::Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Translation<'_> {
    pub(crate) fn spend_bytes(&mut self, bytes: usize) -> Result<()> {
        self.spend(bytes / BYTES_PER_STEP)
    }

    /// Pays for comparing each item of one list with each item of another.
    pub(crate) fn spend_comparisons(&mut self, items: usize, others: usize) -> Result<()> {
        self.spend(items.saturating_mul(others) / COMPARISONS_PER_STEP)
    }

    /// Pays for compiling the patterns of matches. A counted repetition is compiled once for each count.
    pub(crate) fn spend_patterns<'a>(&mut self, matches: impl IntoIterator<Item = &'a Match>) -> Result<()> {
        for matching in matches {
            let pattern = matching.path_pattern().unwrap_or(&matching.path);
            let counts = pattern
                .split(['{', ',', '}'])
                .filter_map(|part| part.parse::<u16>().ok());
            self.spend(pattern.len() + counts.map(usize::from).sum::<usize>())?;
        }
        Ok(())
    }

    /// Pays for storing host names or networks.
    pub(crate) fn spend_names(&mut self, count: usize) -> Result<()> {
        self.spend(count.saturating_mul(STEPS_PER_NAME))
    }

    /// Pays for copying or reading a value `count` times.
    pub(crate) fn spend_copies(&mut self, count: usize, value: &impl Serialize) -> Result<()> {
        self.spend(count.saturating_mul(copy_steps(count, value)))
    }
}
