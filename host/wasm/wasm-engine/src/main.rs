//! `haptic-precompile TARGET MODULE IMAGE` compiles a built-in plugin for the binary to embed, and compresses it.

use std::{env, fs};

use wasmtime::{Error, Result};

const COMPRESSION_LEVEL: i32 = 9;

fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [target, module, image] = &arguments[..] else {
        return Err(Error::msg("usage: haptic-precompile TARGET MODULE IMAGE"));
    };
    let mut config = haptic_wasm_engine::config();
    // With an explicit target, the code uses no optional feature of the builder's CPU.
    config.target(target)?;
    let code = haptic_wasm_engine::compile(config, &fs::read(module)?)?;

    Ok(fs::write(image, zstd::encode_all(&code[..], COMPRESSION_LEVEL)?)?)
}
