//! The settings of Wasmtime that determine compiled code. The plugin host and `haptic-precompile` share them, because
//! an engine loads only images that were compiled with its own settings.

use wasmtime::{Config, OptLevel};
// Only `haptic-precompile` uses it.
use zstd as _;

/// Maximum guest stack size.
pub const MAX_WASM_STACK_BYTES: usize = 512 << 10;

pub fn config() -> Config {
    let mut config = Config::new();
    config
        .wasm_component_model(true)
        .concurrency_support(false)
        .epoch_interruption(true)
        .max_wasm_stack(MAX_WASM_STACK_BYTES)
        .cranelift_opt_level(OptLevel::Speed)
        // Address maps are only for backtraces, which are never printed. Omitting them makes images faster to read and
        // verify.
        .generate_address_map(false);
    config
}
