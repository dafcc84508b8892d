//! Creates the plugin host, with the machine code of the built-in plugins.

use std::{env, path::PathBuf};

use anyhow::Context as _;
use haptic_plugin_host::{CompileLimits, Compiler, CompilerProcess, HostError, PluginHost};

use crate::output;

/// Creates the plugin host for short-lived commands, with the user's compilation cache. If there is no usable cache
/// directory, e.g. in a container without a home, plugins are compiled on every run.
pub fn create() -> anyhow::Result<PluginHost> {
    Ok(create_with_user_cache()?.0)
}

/// Returns [`create`] and the cache directory that it uses.
pub fn create_with_user_cache() -> anyhow::Result<(PluginHost, Option<PathBuf>)> {
    let host = match with_cache(cache_dir()) {
        Err(HostError::Cache(error)) => {
            output::print_error(&format!(
                "warning: compiled plugins will not be cached: {:#}",
                anyhow::Error::from(error)
            ));
            with_cache(None).map(|host| (host, None))
        }
        host => host.map(|host| (host, cache_dir())),
    };
    host.context("setting up the plugin host")
}

pub fn with_cache(cache: Option<PathBuf>) -> Result<PluginHost, HostError> {
    // This path works even if the binary was replaced or deleted.
    let compiler = CompilerProcess::new(
        "/proc/self/exe".into(),
        vec!["compile-plugin".into()],
        CompileLimits::default(),
    );
    Ok(PluginHost::with_compiler(cache, Compiler::Process(compiler))?.with_embedded(crate::builtin::images()))
}

/// Returns the compilation cache directory, or `None` if there is no home directory.
fn cache_dir() -> Option<PathBuf> {
    Some(user_cache()?.join("plugin-cache"))
}

/// Returns haptic's directory in the user's cache.
pub fn user_cache() -> Option<PathBuf> {
    let cache = env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache.or_else(|| Some(PathBuf::from(env::var_os("HOME")?).join(".cache")))?;
    Some(cache.join("haptic"))
}
