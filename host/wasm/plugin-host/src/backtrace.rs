//! Names the functions that were running when a guest was stopped.

use haptic_model::traits::PluginBacktrace;
use wasmtime::{FrameInfo, WasmBacktrace};

use crate::report::printable;

const MAX_FRAMES: usize = 10;
const MAX_FRAME_BYTES: usize = 160;

/// The functions with which Rust and Go abort after a panic. They would fill the backtrace.
const PANIC_FUNCTIONS: [&str; 8] = [
    "__rustc::",
    "core::panicking::",
    "std::panicking::",
    "std::sys::backtrace::",
    "runtime.exit",
    "runtime.fatal",
    "runtime.gopanic",
    "haptic_plugin_sdk::panic::",
];

pub(crate) fn from_error(error: &wasmtime::Error) -> PluginBacktrace {
    let Some(captured) = error.downcast_ref::<WasmBacktrace>() else {
        return PluginBacktrace::default();
    };
    let mut frames: Vec<String> = captured.frames().iter().flat_map(describe).collect();

    let is_panic = |frame: &String| PANIC_FUNCTIONS.iter().any(|name| frame.starts_with(name));
    if let Some(outermost) = frames.iter().rposition(is_panic) {
        frames.drain(..=outermost);
    }

    let runs = frames.chunk_by(|first, second| first == second);
    PluginBacktrace(runs.take(MAX_FRAMES).map(describe_run).collect())
}

/// Returns a frame's function, after those that were inlined into it. It returns none without a name.
fn describe(frame: &FrameInfo) -> Vec<String> {
    let mut functions = Vec::new();
    for symbol in frame.symbols() {
        let Some(name) = symbol.name().or(frame.func_name()) else {
            continue;
        };
        let place = match (symbol.file(), symbol.line()) {
            (Some(file), Some(line)) => format!(" at {}:{line}", printable(file, MAX_FRAME_BYTES)),
            _ => String::new(),
        };
        functions.push(demangle(name) + &place);
    }

    if functions.is_empty() {
        functions.extend(frame.func_name().map(demangle));
    }
    functions
}

fn demangle(name: &str) -> String {
    printable(&format!("{:#}", rustc_demangle::demangle(name)), MAX_FRAME_BYTES)
}

fn describe_run(frames: &[String]) -> String {
    if frames.len() == 1 {
        frames[0].clone()
    } else {
        format!("{} (repeatedly)", frames[0])
    }
}
