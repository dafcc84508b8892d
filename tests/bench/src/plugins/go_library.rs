//! Measures a Go validator with a JSON Schema library, whose start costs far more than a call, with and without a snapshot.

use std::{fs, path::Path, process::Command, time::Duration};

use anyhow::{Context as _, Result, ensure};
use haptic_model::{
    File, FileKind, FilePath,
    traits::{Contract, Now},
};
use haptic_plugin_host::{LoadedPlugin, PluginHost, PluginSettings, ValidatorRequest, thread_cpu_time};
use serde_json::json;

use crate::{
    Subject,
    stats::{self, Samples},
};

const LIBRARY: &str = include_str!("go_library/library").trim_ascii();
const FILES: usize = 20;
const ROUNDS: usize = 11;

pub(crate) fn measure(subject: &Subject, host: &PluginHost) -> Result<()> {
    let module = build(subject)?;
    let schema = json!({ "type": "object", "required": ["port"], "properties": { "port": { "type": "integer" } } });
    let mut settings = PluginSettings {
        config: json!({ "schema": schema }),
        ..PluginSettings::default()
    };
    settings.limits.timeout = Duration::from_secs(10);

    let restored = host.load("restored", &module, None, &settings)?;
    let restarted = host.load("restarted", &without_snapshot(module)?, None, &settings)?;
    ensure!(
        restored.has_snapshot(Contract::AuxiliaryFile) && !restarted.has_snapshot(Contract::AuxiliaryFile),
        "only one of the modules must have a snapshot"
    );

    let mut before = Samples::default();
    let mut after = Samples::default();
    for _ in 0..ROUNDS {
        before.push(validate_files(&restarted)?);
        after.push(validate_files(&restored)?);
    }

    before.print(
        &format!("Go with a schema library, {FILES} files, without a snapshot, CPU"),
        "",
    );
    after.print("the same from a snapshot", "");
    let ratio = after.median().div_duration_f64(before.median());
    stats::print("their ratio", &format!("{ratio:.2}×"), "0.1×");
    Ok(())
}

fn build(subject: &Subject) -> Result<Vec<u8>> {
    let directory = tempfile::tempdir()?;
    let project = directory.path();
    run(
        &subject.haptic,
        &["plugin", "new", "schema", "--language", "go", "."],
        project,
    )?;
    fs::write(project.join("plugin.go"), include_str!("go_library/plugin.go"))?;

    run(Path::new("go"), &["get", LIBRARY], project)?;
    run(Path::new("go"), &["mod", "tidy"], project)?;
    run(&subject.haptic, &["plugin", "build"], project)?;
    Ok(fs::read(project.join("dist/schema.wasm"))?)
}

fn run(program: &Path, arguments: &[&str], directory: &Path) -> Result<()> {
    let output = Command::new(program).args(arguments).current_dir(directory).output();
    let output = output.with_context(|| format!("running {}", program.display()))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{arguments:?} failed:\n{errors}");
    Ok(())
}

/// Appends an unused core module that drops a segment, which a snapshot could not restore.
fn without_snapshot(mut component: Vec<u8>) -> Result<Vec<u8>> {
    const CORE_MODULE_SECTION: u8 = 1;

    let module = wat::parse_str(r#"(module (data "") (func (data.drop 0)))"#)?;
    component.extend([CORE_MODULE_SECTION, u8::try_from(module.len())?]);
    component.extend(module);
    Ok(component)
}

/// Returns the CPU time of one pass over the files, of which each second one is invalid.
fn validate_files(plugin: &LoadedPlugin) -> Result<Duration> {
    let start = thread_cpu_time();
    for index in 0..FILES {
        let port = if index % 2 == 0 { json!(index) } else { json!("http") };
        let content = json!({ "name": "service", "port": port }).to_string();
        let file = File::new(FilePath::new("general/service.json")?, FileKind::General, content);

        let report = plugin.validate(&ValidatorRequest::AuxiliaryFile {
            file: &file,
            data_files: Vec::new(),
            now: Now(0),
        });
        ensure!(
            report.failure.is_none() && report.errors.len() == index % 2,
            "{report:?}"
        );
    }
    Ok(thread_cpu_time().saturating_sub(start))
}
