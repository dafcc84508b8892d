//! The first-party plugins embedded in this binary.

use std::collections::BTreeMap;

use haptic_plugin_host::EmbeddedModule;

include!(concat!(env!("OUT_DIR"), "/embedded.rs"));

/// Returns the embedded modules, keyed by `spec.module.builtin.name`.
pub(crate) fn modules() -> BTreeMap<String, &'static [u8]> {
    EMBEDDED.iter().map(|(name, bytes, _)| ((*name).to_owned(), *bytes)).collect()
}

pub(crate) fn images() -> Vec<EmbeddedModule> {
    EMBEDDED.iter().map(|&(_, module, image)| EmbeddedModule { module, image }).collect()
}
