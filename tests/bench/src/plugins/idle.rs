//! Measures the memory that idle plugins use.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use haptic_plugin_host::{CompileLimits, Compiler, CompilerProcess, PluginHost, PluginSettings};

use crate::{
    Subject,
    plugins::{modules, name},
    stats,
};

const PLUGINS: usize = 50;

/// Loads the plugins in a child process, so that nothing else affects the measurement.
pub(crate) fn measure(subject: &Subject) -> Result<()> {
    let cache = tempfile::tempdir()?;
    let variants = tempfile::tempdir()?;
    write_variants(subject, variants.path())?;
    for source in ["compiled", "from the cache"] {
        let mut child = Command::new(env::current_exe()?);
        child
            .arg("idle")
            .arg(variants.path())
            .arg(cache.path())
            .arg(&subject.haptic);
        let output = child
            .stderr(Stdio::inherit())
            .output()
            .context("starting a child that loads plugins")?;
        ensure!(output.status.success(), "the child failed to load {PLUGINS} plugins");
        let kib: u64 = String::from_utf8(output.stdout)?.trim().parse()?;
        stats::print(
            &format!("{PLUGINS} plugins of {PLUGINS} modules, {source}, idle (RSS)"),
            &mebibytes(kib),
            "50 MiB",
        );
    }
    Ok(())
}

/// Runs in the child process and prints the memory that the plugins added, in KiB. As in haptic, a separate process
/// compiles them.
pub(crate) fn child(directory: &Path, cache: &Path, haptic: &Path) -> Result<()> {
    let compiler = CompilerProcess::new(
        haptic.to_owned(),
        vec!["compile-plugin".into()],
        CompileLimits::default(),
    );
    let host = PluginHost::with_compiler(Some(cache.to_owned()), Compiler::Process(compiler))?;
    let modules = list_directory(directory)?;
    // Runtime initialisation counts towards the host, not the plugins.
    let before = resident_kib()?;
    let mut plugins = Vec::new();
    for module in modules {
        plugins.push(host.load(&name(&module), &fs::read(&module)?, None, &PluginSettings::default())?);
    }
    let after = resident_kib()?;
    ensure!(
        plugins.len() == PLUGINS,
        "unexpected number of plugins loaded: {}",
        plugins.len()
    );
    println!("{}", after.saturating_sub(before));
    Ok(())
}

/// Writes copies of the first-party modules that differ only in an empty custom section.
fn write_variants(subject: &Subject, directory: &Path) -> Result<()> {
    let modules = modules(subject)?;
    for (number, module) in (0..PLUGINS).zip(modules.iter().cycle()) {
        let mut bytes = fs::read(module)?;
        let section = format!("variant-{number:02}");
        // A custom section is the ID 0, the section length, the name length and the name.
        bytes.extend([0, u8::try_from(section.len() + 1)?, u8::try_from(section.len())?]);
        bytes.extend(section.as_bytes());
        fs::write(directory.join(format!("{}-{number:02}.wasm", name(module))), bytes)?;
    }
    Ok(())
}

fn list_directory(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(directory)?
        .map(|entry| Ok(entry?.path()))
        .collect::<Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

fn resident_kib() -> Result<u64> {
    let status = fs::read_to_string("/proc/self/status")?;
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB"));
    Ok(kib.context("VmRSS")?.trim().parse()?)
}

#[allow(clippy::cast_precision_loss, reason = "the value is only displayed")]
fn mebibytes(kib: u64) -> String {
    format!("{:.1} MiB", kib as f64 / 1024.0)
}
