//! Tests the verdict of `haptic diff` for changes that need special handling to take effect.

use std::process::Command;

use anyhow::{Result, ensure};
use haptic_e2e::binary;
use serde_json::Value;

const CONFIG: &str = r#"
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: demo}
spec:
  podSelector: {matchLabels: {app: haproxy}}
  credentialsSecretRef: {name: credentials}
  watchedResources:
    configmaps: {apiVersion: v1, resources: configmaps}
  haproxyConfig:
    template: |
      global
        default-path config
      defaults plain
        mode http
      defaults compressing
        compression algo gzip
      frontend demo from plain
        {{ bind("demo", 8091, address="127.0.0.1") }}
        errorfile 503 general/503.http
        errorfile 504 general/504.http
        http-request deny if { src -f general/blocked.lst }
      {% for name in ["plain-1"] %}{% call backend(name, from="plain") %}{% endcall %}{% endfor %}
      {% for name in ["own-1"] %}{% call backend(name, from="plain") %}compression algo gzip{% endcall %}{% endfor %}
      {% for name in ["inherited-1"] %}{% call backend(name, from="compressing") %}{% endcall %}{% endfor %}
      {% for name in ["cached-1"] %}{% call backend(name, from="plain") %}http-request cache-use c{% endcall %}{% endfor %}
  files:
    503.http: {template: "HTTP/1.1 503 Unavailable\n\nfirst\n"}
    504.http: {template: "HTTP/1.1 504 Timeout\n\nsecond\n", reloadOnChange: false}
    blocked.lst: {template: "192.0.2.1\n"}
"#;

fn verdict(from: &str, to: &str) -> Result<Value> {
    ensure!(CONFIG.contains(from), "the configuration has no `{from}`");
    let old = tempfile::tempdir()?;
    let new = tempfile::tempdir()?;
    std::fs::write(old.path().join("config.yaml"), CONFIG)?;
    std::fs::write(new.path().join("config.yaml"), CONFIG.replace(from, to))?;
    let mut command = Command::new(binary());
    command.args(["diff", "--haproxy-version", "3.4", "--output", "json"]);
    let output = command
        .arg("--standalone")
        .arg(new.path())
        .arg("--from")
        .arg(old.path())
        .output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice::<Value>(&output.stdout)?["verdict"].take())
}

#[test]
#[ignore = "make test-proxy"]
fn a_changed_file_takes_effect_unless_its_author_opts_out() -> Result<()> {
    assert_eq!(verdict("first", "edited")?, "reload");
    assert_eq!(verdict("192.0.2.1", "192.0.2.2")?, "runtime");
    assert_eq!(verdict("second", "edited")?, "file_only");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_new_backend_reloads_if_it_compresses_or_caches() -> Result<()> {
    for (name, expected) in [
        ("plain", "runtime"),
        ("own", "reload"),
        ("inherited", "reload"),
        ("cached", "reload"),
    ] {
        assert_eq!(
            verdict(&format!("\"{name}-1\""), &format!("\"{name}-1\", \"{name}-2\""))?,
            expected,
            "{name}"
        );
    }
    Ok(())
}
