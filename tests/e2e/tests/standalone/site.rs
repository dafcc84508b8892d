//! A directory of manifests as it would come from Git, for the offline commands.

use std::{fs, path::Path};

use anyhow::Result;
use haptic_e2e::CommandOutput;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::commands::haptic;

pub(crate) struct Site(TempDir);

impl Site {
    pub(crate) fn new(values: &Value, objects: &[Value]) -> Result<Self> {
        let site = Self(TempDir::new()?);
        site.set_values(values)?;
        site.write("objects.yaml", objects)?;

        let services = ["shop", "blog", "search", "cert-manager"].map(|namespace| {
            json!({
                "apiVersion": "v1", "kind": "Service", "metadata": { "name": "web", "namespace": namespace },
                "spec": { "ports": [{ "name": "http", "port": 80 }] },
            })
        });
        site.write("services.yaml", &services)?;
        Ok(site)
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn set_values(&self, values: &Value) -> Result<()> {
        Ok(fs::write(
            self.path().join("values.haptic.yaml"),
            serde_norway::to_string(values)?,
        )?)
    }

    pub(crate) fn write(&self, name: &str, objects: &[Value]) -> Result<()> {
        let documents: Vec<_> = objects.iter().map(Value::to_string).collect();
        Ok(fs::write(self.path().join(name), documents.join("\n---\n"))?)
    }

    pub(crate) fn run(&self, command: &str, flags: &[&str]) -> Result<CommandOutput> {
        haptic(&[&[command, &self.path().to_string_lossy()], flags].concat())
    }

    /// Returns `NAMESPACE/NAME` of each object that a command reports an error for.
    pub(crate) fn objects_with_errors(&self, command: &str, flags: &[&str]) -> Result<Vec<String>> {
        let output = self.run(command, &[flags, &["--output", "json"]].concat())?;
        let report: Value = serde_json::from_str(&output.out)?;
        let findings = report["findings"].as_array().into_iter().flatten();
        let mut objects: Vec<_> = findings
            .filter(|finding| finding["severity"] == "error")
            .map(|finding| format!("{}/{}", finding["object"]["namespace"], finding["object"]["name"]).replace('"', ""))
            .collect();
        objects.sort();
        objects.dedup();
        assert_eq!(output.code == 0, objects.is_empty(), "{}{}", output.out, output.err);
        Ok(objects)
    }
}

pub(crate) fn ingress(id: &str, path: &str, path_type: &str, annotations: &Value) -> Value {
    let (namespace, name) = id.split_once('/').unwrap_or_default();
    let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    let paths = [json!({ "path": path, "pathType": path_type, "backend": backend })];
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "name": name, "namespace": namespace, "annotations": annotations },
        "spec": { "ingressClassName": "haptic", "rules": [{ "host": "shop.example", "http": { "paths": paths } }] },
    })
}
