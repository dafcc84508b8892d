//! The first-party plugins, the translator and the request engine.
//!
//! The binary's crate embeds them and registers them here. No other crate is recompiled when they change.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use haptic_haproxy::engine::EngineModule;
use haptic_model::translation::Translator;
use haptic_plugin_host::EmbeddedModule;
use haptic_translator::BundledTranslator;

pub struct BuiltinModules {
    /// The plugins, keyed by `spec.module.builtin.name`.
    pub plugins: BTreeMap<&'static str, EmbeddedModule>,
    pub request_engine: EngineModule,
}

static REGISTERED: OnceLock<BuiltinModules> = OnceLock::new();

/// Sets the modules of this process. Only the first call has an effect.
pub fn register(modules: impl FnOnce() -> BuiltinModules) {
    REGISTERED.get_or_init(modules);
}

pub fn translator() -> Arc<dyn Translator> {
    Arc::new(BundledTranslator)
}

pub fn request_engine() -> &'static EngineModule {
    &registered().request_engine
}

/// Returns the embedded modules, keyed by `spec.module.builtin.name`.
pub fn modules() -> BTreeMap<String, &'static [u8]> {
    registered()
        .plugins
        .iter()
        .map(|(name, plugin)| ((*name).to_owned(), plugin.module))
        .collect()
}

pub fn images() -> Vec<EmbeddedModule> {
    registered().plugins.values().copied().collect()
}

fn registered() -> &'static BuiltinModules {
    REGISTERED
        .get()
        .expect("the built-in modules are registered at start-up")
}
