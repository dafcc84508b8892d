//! Errors in a configuration that would otherwise have no effect, or a surprising one.

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::product::{templates::config, workspace::Workspace};

pub(crate) fn with_config(spec: Value) -> Result<Workspace> {
    let workspace = Workspace::new()?;
    let pretty = serde_json::to_string_pretty(&serde_json::from_str::<Value>(&config(spec))?)?;
    workspace.write_manifest("config.json", &pretty)?;
    Ok(workspace)
}

/// Runs `haptic validate`, and returns its exit code and each finding as `SEVERITY FILE: SOURCE LINE: MESSAGE`.
pub(crate) fn findings(workspace: &Workspace) -> Result<(Option<i32>, Vec<String>)> {
    let (code, output) = workspace.run(&["validate", "--requests", "never", "--output", "json"])?;
    let report: Value = serde_json::from_str(&output).with_context(|| output.clone())?;
    let describe = |finding: &Value| {
        let text = |pointer| finding.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let (path, line) = (text("/location/file"), finding["location"]["line"].as_u64().unwrap_or_default());
        let source = std::fs::read_to_string(path).unwrap_or_default();
        let (_, source) = (1..).zip(source.lines()).find(|(number, _)| *number == line).unwrap_or_default();
        let file = path.rsplit('/').next().unwrap_or_default();
        format!("{} {file}: {}: {}", text("/severity"), source.trim(), text("/message"))
    };
    Ok((code, report["findings"].as_array().into_iter().flatten().map(describe).collect()))
}

fn libraries() -> Value {
    ["base", "ssl", "ingress", "metrics"].map(|name| json!({ "name": name, "bundled": true })).into()
}

#[test]
fn only_unused_settings_and_snippets_get_a_warning() -> Result<()> {
    let own = "{% include 'part' %}{% include 'tier/' ~ tier %}{{ hook('mine') }}# {{ extraContext.team }}\n";
    let mut snippets = json!({ "global/90-own": { "template": own } });
    for name in ["part", "tier/gold", "mine/10-x", "fronted/10-x", "frontend-10-x", "acces-log"] {
        snippets[name] = json!({ "template": "# nothing\n" });
    }
    let settings = json!({ "https_redirct": true, "tier": "gold", "team": "a", "leftover": 1, "gateway_ports": {} });
    let spec = json!({ "libraryRefs": libraries(), "extraContext": settings, "templateSnippets": snippets });
    let (code, found) = findings(&with_config(spec)?)?;
    assert_eq!((code, found.len()), (Some(0), 6), "{found:#?}");
    for (name, ending) in [
        ("https_redirct", "did you mean `https_redirect`?"),
        ("leftover", "leftover"),
        ("gateway_ports", "gateway_ports"),
        ("fronted/10-x", "did you mean `frontend/10-x`?"),
        ("frontend-10-x", "did you mean `frontend/10-x`?"),
        ("acces-log", "did you mean `access-log`?"),
    ] {
        let start = format!("warning config.json: \"{name}\"");
        assert!(found.iter().any(|line| line.starts_with(&start) && line.ends_with(ending)), "{name}: {found:#?}");
    }
    Ok(())
}

#[test]
fn two_frontends_cannot_share_a_port() -> Result<()> {
    for (settings, expected) in [
        (json!({ "http_port": 8080, "https_port": 8080 }), Some("\"https_port\"")),
        (json!({ "metrics_port": 8080 }), Some("\"metrics_port\"")),
        (json!({ "metrics_port": 8080, "metrics_address": "127.0.0.2", "bind_address": "127.0.0.1" }), None),
    ] {
        let (code, found) = findings(&with_config(json!({ "libraryRefs": libraries(), "extraContext": settings }))?)?;
        assert_eq!(code, Some(expected.is_some().into()), "{settings}: {found:#?}");
        let is_named =
            |key| found[0].starts_with(&format!("error config.json: {key}")) && found[0].contains("port 8080");
        assert!(expected.is_none_or(is_named), "{settings}: {found:#?}");
    }
    Ok(())
}
