//! Everything that determines compiled code. The plugin host and `haptic-precompile` share it, because an engine loads
//! only images that were compiled with its own settings.

pub mod sections;
pub mod snapshot;

use wasmtime::{Config, Engine, OptLevel, WasmBacktraceDetails};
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
        // By default, this depends on an environment variable, which the compiler process does not inherit.
        .wasm_backtrace_details(WasmBacktraceDetails::Enable)
        .generate_address_map(false);
    config
}

/// Compiles a component to an image, with the functions that take and restore a [`snapshot`] if it can have one.
pub fn compile(mut config: Config, component: &[u8]) -> wasmtime::Result<Vec<u8>> {
    // An address map makes an image slower to read and verify, and only lines in a backtrace need it.
    config.generate_address_map(has_line_tables(component));

    let instrumented = snapshot::instrument(component);
    Engine::new(&config)?.precompile_component(instrumented.as_deref().unwrap_or(component))
}

fn has_line_tables(component: &[u8]) -> bool {
    let mut modules = sections::read(component).filter(|section| section.id == sections::CORE_MODULE);
    modules.any(|module| sections::find_custom(module.content, ".debug_line").is_some())
}
