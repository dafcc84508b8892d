//! Renders manifests in the test's own process, which needs neither the binary nor HAProxy.

use std::{fs, path::PathBuf};

use anyhow::{Result, anyhow};
use haptic_command::{
    builtin::{self, BuiltinModules},
    offline::{Loaded, Manifests, Prepared},
};
use haptic_haproxy::engine::EngineModule;
use haptic_model::{MinorVersion, Rendered};
use haptic_plugin_host::EmbeddedModule;
use haptic_test_support::modules;

pub(crate) struct OfflineRender {
    pub(crate) loaded: Loaded,
    pub(crate) prepared: Prepared,
    pub(crate) rendered: Rendered,
}

/// Renders as `haptic render` does for HAProxy 3.4. The first definition of an object wins.
pub(crate) fn render(paths: Vec<PathBuf>) -> Result<OfflineRender> {
    builtin::register(built_modules);
    let failed = |findings| anyhow!("the manifests do not render: {findings:#?}");
    let loaded = Manifests::new(paths).load()?.map_err(failed)?;
    let (rendered, prepared) = loaded.render(MinorVersion::new(3, 4))?.map_err(failed)?;
    Ok(OfflineRender {
        loaded,
        prepared,
        rendered,
    })
}

fn built_modules() -> BuiltinModules {
    let plugins = modules::builtin_plugins().iter();
    BuiltinModules {
        plugins: plugins
            .map(|plugin| {
                (
                    plugin.name,
                    EmbeddedModule {
                        name: plugin.name,
                        module: plugin.module,
                        image: plugin.image,
                    },
                )
            })
            .collect(),
        request_engine: EngineModule::new(
            fs::read(modules::request_engine())
                .expect("the module is readable")
                .leak(),
        ),
    }
}
