//! Measures plugin loading: one compilation, then verified loads from the cache.

use std::{fs, time::Instant};

use anyhow::{Result, ensure};
use haptic_plugin_host::{PluginHost, PluginSettings};

use crate::{
    Subject,
    plugins::{modules, name},
    stats::{self, Samples},
};

const LOADS: usize = 20;

pub(crate) fn measure(subject: &Subject) -> Result<()> {
    let cache = tempfile::tempdir()?;
    let cache = cache.path();
    let settings = PluginSettings::default();
    for module in modules(subject)? {
        let name = name(&module);
        let bytes = fs::read(&module)?;
        let loaded = PluginHost::new(Some(cache.to_owned()))?.load(&name, &bytes, None, &settings)?;
        ensure!(!loaded.from_cache(), "the first load of `{name}` came from the cache");
        let compiled = stats::format_duration(loaded.load_time());
        let mut samples = Samples::default();
        for _ in 0..LOADS {
            // A new host has nothing in memory, so the image comes from the cache and is verified.
            let host = PluginHost::new(Some(cache.to_owned()))?;
            let start = Instant::now();
            let loaded = host.load(&name, &bytes, None, &settings)?;
            samples.push(start.elapsed());
            ensure!(loaded.from_cache(), "the load did not use the compiled cache");
        }
        let size = bytes.len() / 1000;
        samples.print(
            &format!("load {name} ({size} kB, compiled in {compiled}) from the cache"),
            "4 ms",
        );
    }
    Ok(())
}
