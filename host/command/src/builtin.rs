//! The first-party plugins and the request engine, which are embedded in this binary.

use std::collections::BTreeMap;

use haptic_haproxy::engine::EngineModule;
use haptic_plugin_host::EmbeddedModule;

include!(concat!(env!("OUT_DIR"), "/embedded.rs"));

pub static REQUEST_ENGINE: EngineModule = EngineModule::new(ENGINE_CONTENT);

/// Returns the embedded modules, keyed by `spec.module.builtin.name`.
pub fn modules() -> BTreeMap<String, &'static [u8]> {
    EMBEDDED.iter().map(|(name, bytes, _)| ((*name).to_owned(), *bytes)).collect()
}

pub fn images() -> Vec<EmbeddedModule> {
    EMBEDDED.iter().map(|&(_, module, image)| EmbeddedModule { module, image }).collect()
}
