//! Runs Helm 3 and Helm 4 and parses their output.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output},
};

use anyhow::{Context as _, Result, ensure};
use haptic_test_support::{repository, tools};
use serde::Deserialize as _;
use serde_json::Value;
use tempfile::TempDir;
use tokio::task::block_in_place;

use crate::cluster::{CUSTOM_RESOURCE_DEFINITION, TestEnv, condition};

/// A Helm binary with its own cache, config and data directories.
pub struct Helm {
    pub name: &'static str,
    program: PathBuf,
    home: TempDir,
    kubeconfig: Option<PathBuf>,
}

/// The namespace used when rendering without a cluster.
pub const NAMESPACE: &str = "edge";
pub const RELEASE: &str = "haptic";

// === impl Helm ===

impl Helm {
    pub fn three() -> Result<Self> {
        Self::open("helm3")
    }

    pub fn four() -> Result<Self> {
        Self::open("helm4")
    }

    pub fn both() -> Result<[Self; 2]> {
        Ok([Self::three()?, Self::four()?])
    }

    fn open(name: &'static str) -> Result<Self> {
        let program = tools::program(name, "helm-tools");
        Ok(Self {
            name,
            program,
            home: tempfile::tempdir().context("create a temporary directory")?,
            kubeconfig: None,
        })
    }

    /// Points Helm at the cluster in `kubeconfig`.
    #[must_use]
    pub fn with_cluster(mut self, kubeconfig: &Path) -> Self {
        self.kubeconfig = Some(kubeconfig.to_owned());
        self
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        // Never fall back to the developer's own kubeconfig.
        let missing = self.home.path().join("kubeconfig");
        command
            .args(arguments)
            .env("KUBECONFIG", self.kubeconfig.as_ref().unwrap_or(&missing));
        // Garbage collection takes a fifth of the time of a render.
        command.env("GOGC", "400");
        for (variable, directory) in [
            ("HELM_CACHE_HOME", "cache"),
            ("HELM_CONFIG_HOME", "config"),
            ("HELM_DATA_HOME", "data"),
        ] {
            command.env(variable, self.home.path().join(directory));
        }
        command
    }

    /// Runs a command that must succeed and returns its stdout.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        let output = self.output(arguments)?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "{} {}: {stderr}",
            self.name,
            arguments.join(" ")
        );
        String::from_utf8(output.stdout).context("decode Helm's output")
    }

    /// Runs a command that must fail and returns its stderr.
    pub fn run_to_failure(&self, arguments: &[&str]) -> Result<String> {
        let output = self.output(arguments)?;
        ensure!(
            !output.status.success(),
            "{} {} unexpectedly succeeded",
            self.name,
            arguments.join(" ")
        );
        Ok(String::from_utf8_lossy(&output.stderr).into_owned())
    }

    fn output(&self, arguments: &[&str]) -> Result<Output> {
        self.command(arguments)
            .output()
            .with_context(|| format!("run {} {}", self.name, arguments.join(" ")))
    }

    /// Renders the chart with `values` and returns the sorted objects.
    pub fn render(&self, values: &Path) -> Result<Vec<Value>> {
        self.render_with(values, &[])
    }

    /// Like [`Self::render`], with further flags.
    pub fn render_with(&self, values: &Path, flags: &[&str]) -> Result<Vec<Value>> {
        let chart = chart("haptic");
        let values = values.to_string_lossy().into_owned();
        let arguments = [
            "template",
            RELEASE,
            &chart,
            "--namespace",
            NAMESPACE,
            "--values",
            &values,
        ];
        documents(&self.run(&[&arguments, flags].concat())?)
    }
}

/// Installs a CRD chart, or upgrades it if it is already installed.
pub async fn install_crds(helm: &Helm, env: &TestEnv, chart: &str) -> Result<()> {
    block_in_place(|| {
        let arguments = ["upgrade", "--install", "haptic-crds", chart, "--namespace", "default"];
        helm.run(&arguments).map(|_| ())
    })?;
    let established = |found: &Value| {
        condition(found, "Established")
            .is_some_and(|established| established["status"] == "True")
            .then_some(())
    };
    let description = (CUSTOM_RESOURCE_DEFINITION, "", "haproxytemplateconfigs.haptic.rs");
    env.objects
        .until(description, "the CRD to be established", established)
        .await
}

/// Returns the directory of a chart.
pub fn chart(name: &str) -> String {
    root().join("charts").join(name).to_string_lossy().into_owned()
}

pub fn root() -> PathBuf {
    repository()
}

/// Parses YAML documents and sorts them by kind, namespace and name, because the Helm versions order and format them
/// differently.
pub fn documents(text: &str) -> Result<Vec<Value>> {
    let mut objects = Vec::new();
    for document in serde_norway::Deserializer::from_str(text) {
        let object = Value::deserialize(document).context("parse Helm's output")?;
        if !object.is_null() {
            objects.push(object);
        }
    }
    ensure!(!objects.is_empty(), "nothing was rendered");
    objects.sort_by_key(identity);
    Ok(objects)
}

/// Returns an object's kind, namespace and name.
pub fn identity(object: &Value) -> [String; 3] {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    [
        text(&object["kind"]),
        text(&object["metadata"]["namespace"]),
        text(&object["metadata"]["name"]),
    ]
}
