use std::env;

use anyhow::{Context as _, Result};

/// Returns whether tests that mostly wait or repeat run at full length, as they do in `make test-long`.
pub fn is_long_run() -> bool {
    env::var_os("HAPTIC_LONG_TESTS").is_some_and(|value| value == "1")
}

/// Returns the seed of the generated cases. `make test-long` chooses a new one for each run.
pub fn seed() -> Result<u64> {
    env::var("HAPTIC_SEED").map_or(Ok(1), |text| text.parse().context("HAPTIC_SEED must be a number"))
}
