//! Runs a component that was built from `tests/guests/frozen` at the first release.

use std::{fs, process::Command};

use anyhow::{Context as _, Result};
use haptic_e2e::binary;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::{FIRST_RELEASE, fixture};
use crate::product::{
    haproxy,
    templates::{config_without_libraries, manifest},
    workspace::{MANIFESTS, Workspace},
};

/// Returns a configuration in which the plugin validates the file `general/note`, which has this template.
fn with_note(template: &str) -> Result<Workspace> {
    let path = fs::canonicalize(fixture(FIRST_RELEASE, "plugin.wasm")).context("find plugin.wasm")?;
    let digest = hex::encode(Sha256::digest(fs::read(&path)?));
    let plugin = json!({ "module": { "file": { "path": path } }, "sha256": digest, "limits": { "timeout": "5s" } });
    let spec = json!({
        "plugins": [{ "name": "released" }],
        "validators": [{ "plugin": "released", "files": ["general/*"] }],
        // The plugin rejects a file that haproxy.cfg does not mention.
        "haproxyConfig": { "template": "# general/note\nfrontend http\n  timeout client 1s\n  {{ bind('http', 8080) }}\n" },
        "files": { "note": { "template": template } },
    });
    let workspace = Workspace::new()?;
    workspace.write_manifest("plugin.json", &manifest("HAProxyPlugin", "released", plugin))?;
    workspace.write_manifest("config.json", &config_without_libraries(spec))?;
    Ok(workspace)
}

/// Runs a command on the manifests, and returns its exit code and all its output.
fn run(workspace: &Workspace, arguments: &[&str]) -> Result<(Option<i32>, String)> {
    let mut command = Command::new(binary());
    command
        .args(arguments)
        .args(["--standalone", &workspace.path(MANIFESTS), "--haproxy", &haproxy()]);
    let output = command.output().context("run haptic")?;
    Ok((
        output.status.code(),
        String::from_utf8([output.stdout, output.stderr].concat())?,
    ))
}

#[test]
#[ignore = "make test-proxy, core"]
fn released_plugin_provides_a_filter() -> Result<()> {
    let workspace = with_note("{{ 1 | arguments('two', n=true) | tojson }}")?;
    let (code, output) = run(&workspace, &["render", "--file", "general/note"])?;
    assert!(
        code == Some(0) && output.replace(' ', "").contains(r#"[1,"two",{"n":true}]"#),
        "{code:?}: {output}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy, core"]
fn released_plugin_validates_files() -> Result<()> {
    let (code, output) = run(&with_note("one two\n")?, &["validate"])?;
    assert_eq!(code, Some(0), "{output}");
    let (code, output) = run(&with_note("one\ttwo\n")?, &["validate"])?;
    assert!(
        code == Some(1) && output.contains("a tab; use spaces"),
        "{code:?}: {output}"
    );
    Ok(())
}
