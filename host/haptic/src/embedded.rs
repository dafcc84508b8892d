//! The plugins, the request engine and the template libraries that the build script embeds.

use anyhow::ensure;
use haptic_command::builtin::{self, BuiltinModules};
use haptic_config::BundledLibrary;
use haptic_haproxy::engine::EngineModule;
use haptic_plugin_host::EmbeddedModule;

include!(concat!(env!("OUT_DIR"), "/plugins.rs"));
include!(concat!(env!("OUT_DIR"), "/libraries.rs"));

/// Makes the embedded files available to the other crates.
pub(crate) fn register() -> anyhow::Result<()> {
    ensure!(
        !PLUGINS.is_empty(),
        "this debug build has no built-in plugins; run `make plugins` and build it again"
    );
    BundledLibrary::register(LIBRARIES);
    builtin::register(|| BuiltinModules {
        plugins: PLUGINS
            .iter()
            .map(|&(name, module, image)| (name, EmbeddedModule { name, module, image }))
            .collect(),
        request_engine: EngineModule::new(REQUEST_ENGINE),
    });
    Ok(())
}
