//! Renders the chart with each test case's values and checks the output.

use std::{
    fs,
    io::Write as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{artifacts::expect, binary, builds};
use haptic_test_support::repository_path;
use serde_json::Value;
use similar::TextDiff;

use crate::helm::{Helm, chart, documents, identity, root};

/// A test case: one directory under `cases/`.
pub(crate) struct Case {
    pub(crate) name: String,
    directory: PathBuf,
}

// === impl Case ===

impl Case {
    pub(crate) fn named(name: &str) -> Self {
        let directory = repository_path("tests/e2e/tests/charts/cases").join(name);
        Self {
            name: name.to_owned(),
            directory,
        }
    }

    /// Returns all cases, with `defaults` first.
    pub(crate) fn all() -> Result<Vec<Self>> {
        let defaults = Self::named("defaults");
        let directory = defaults
            .directory
            .parent()
            .context("the case directory has no parent")?
            .to_owned();
        let mut cases = Vec::new();
        for entry in fs::read_dir(&directory).with_context(|| format!("list {}", directory.display()))? {
            let name = entry.context("list cases")?.file_name().to_string_lossy().into_owned();
            if name != defaults.name {
                cases.push(Self::named(&name));
            }
        }
        cases.sort_by(|a, b| a.name.cmp(&b.name));
        cases.insert(0, defaults);
        ensure!(cases.len() > 5, "too few cases found");
        Ok(cases)
    }

    pub(crate) fn values(&self) -> PathBuf {
        self.directory.join("values.yaml")
    }
}

/// Writes the `haptic.rs` objects to a directory as manifests for `haptic`.
pub(crate) fn write_configuration(objects: &[Value], directory: &Path) -> Result<()> {
    for (number, object) in objects.iter().enumerate() {
        if object["apiVersion"] == "haptic.rs/v1alpha1" {
            // JSON is valid YAML.
            fs::write(directory.join(format!("{number}.yaml")), object.to_string()).context("write a manifest")?;
        }
    }
    Ok(())
}

/// Replaces the content of alerts and dashboards with a placeholder. Other tests cover their source files.
fn without_files(objects: Vec<Value>) -> Vec<Value> {
    let shorten = |mut object: Value| {
        match object["kind"].as_str() {
            Some("PrometheusRule") => object["spec"] = "see charts/haptic/alerts".into(),
            Some("ConfigMap") => object["data"] = "see charts/haptic/dashboards".into(),
            _ => {}
        }
        object
    };
    objects.into_iter().map(shorten).collect()
}

fn yaml(objects: &[Value]) -> Result<String> {
    let mut text = String::new();
    for object in objects {
        text += &format!(
            "---\n{}",
            serde_norway::to_string(object).context("serialize an object")?
        );
    }
    Ok(text)
}

#[test]
#[ignore = "make test-cluster"]
fn both_helm_versions_render_the_golden_files() -> Result<()> {
    let [three, four] = Helm::both()?;
    let mut defaults: Vec<Value> = Vec::new();
    for case in Case::all()? {
        let rendered = three.render(&case.values())?;
        assert_eq!(
            rendered,
            four.render(&case.values())?,
            "{}: Helm 3 and Helm 4 render different objects",
            case.name
        );
        let rendered = without_files(rendered);
        if case.name == "defaults" {
            expect(&case.directory.join("rendered.yaml"), &yaml(&rendered)?)?;
            defaults = rendered;
        } else {
            expect(
                &case.directory.join("rendered.diff"),
                &differences(&defaults, &rendered)?,
            )?;
        }
    }
    Ok(())
}

/// Returns the lines in which each object differs from that of the defaults. Line numbers would change too often.
fn differences(defaults: &[Value], rendered: &[Value]) -> Result<String> {
    let mut text = String::new();
    for object in rendered.iter().filter(|object| !defaults.contains(object)) {
        let default = defaults.iter().find(|default| identity(default) == identity(object));
        let before = default.map(serde_norway::to_string).transpose()?.unwrap_or_default();
        let after = serde_norway::to_string(object)?;
        text += &format!("=== {}\n", identity(object).join(" "));
        for hunk in TextDiff::from_lines(&before, &after)
            .unified_diff()
            .context_radius(2)
            .iter_hunks()
        {
            text += "@@\n";
            text.extend(hunk.iter_changes().map(|change| format!("{}{change}", change.tag())));
        }
    }
    for object in defaults
        .iter()
        .filter(|object| !rendered.iter().any(|found| identity(found) == identity(object)))
    {
        text += &format!("=== not rendered: {}\n", identity(object).join(" "));
    }
    Ok(text)
}

#[test]
#[ignore = "make test-cluster"]
fn rendered_configuration_is_valid_on_each_haproxy_that_the_libraries_support() -> Result<()> {
    let helm = Helm::three()?;
    for case in Case::all()? {
        let directory = tempfile::tempdir().context("create a temporary directory")?;
        write_configuration(&helm.render(&case.values())?, directory.path())?;
        let is_repeated = case.name == "defaults" || haptic_e2e::is_long_run();
        for haproxy in builds(if is_repeated { &["3.2", "3.4"] } else { &["3.4"] }) {
            let mut command = Command::new(binary());
            command
                .args(["validate", "--standalone"])
                .arg(directory.path())
                .arg("--haproxy")
                .arg(&haproxy.path);
            let output = command.output().context("run haptic validate")?;
            let printed = [output.stdout, output.stderr].concat();
            let printed = String::from_utf8_lossy(&printed);
            assert!(
                output.status.success(),
                "{} on HAProxy {}: {printed}",
                case.name,
                haproxy.version
            );
        }
    }
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn output_of_helm_template_can_be_piped_into_validate() -> Result<()> {
    let text = Helm::four()?.run(&["template", "haptic", &chart("haptic")])?;
    let mut command = Command::new(binary());
    command
        .args(["validate", "--standalone", "-", "--haproxy"])
        .arg(builds(&["3.4"]).remove(0).path);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    child
        .stdin
        .take()
        .context("no standard input")?
        .write_all(text.as_bytes())?;
    let output = child.wait_with_output()?;
    assert!(
        output.status.success() && output.stderr.is_empty(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn alerts_fire_as_their_cases_expect() -> Result<()> {
    let flags = ["--set=metrics.prometheusRule.enabled=true"];
    let rendered = Helm::four()?.render_with(&Case::named("defaults").values(), &flags)?;
    let rule = rendered
        .iter()
        .find(|object| object["kind"] == "PrometheusRule")
        .context("no rule was rendered")?;
    let directory = tempfile::tempdir().context("create a temporary directory")?;
    fs::write(directory.path().join("rules.yaml"), rule["spec"].to_string()).context("write the rules")?;
    let cases = directory.path().join("alerts.yaml");
    fs::copy(root().join("tests/e2e/tests/charts/queries/alerts.yaml"), &cases).context("copy the cases")?;
    crate::queries::promtool(&["test", "rules"], &cases)
}

#[test]
#[ignore = "make test-cluster"]
fn an_upgrade_gets_the_settings_of_a_new_release() -> Result<()> {
    let helm = Helm::four()?;
    let settings = |flags: &[&str]| -> Result<Value> {
        let rendered = helm.render_with(&Case::named("defaults").values(), flags)?;
        let config = rendered.iter().find(|object| object["kind"] == "HAProxyTemplateConfig");
        Ok(config.context("no HAProxyTemplateConfig was rendered")?["spec"]["extraContext"].clone())
    };
    assert_eq!(settings(&["--is-upgrade"])?, settings(&[])?);
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn an_own_configuration_may_use_haproxy_3_0() -> Result<()> {
    let values = "haproxy.version=3.0,libraries={service-servers},config.haproxyConfig.template=global";
    let flags = [
        "--set",
        values,
        "--set",
        "metrics.haproxy.enabled=false,webhook.enabled=false",
    ];
    Helm::four()?
        .render_with(&Case::named("defaults").values(), &flags)
        .map(drop)
}

#[test]
#[ignore = "make test-cluster"]
fn both_charts_pass_lint_with_both_helm_versions() -> Result<()> {
    for helm in Helm::both()? {
        for name in ["haptic", "haptic-crds"] {
            helm.run(&["lint", "--strict", &chart(name)])?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn values_select_the_annotation_libraries_and_their_plugin() -> Result<()> {
    let native = "routing route-policies route-access route-rules annotation-routes annotations";
    let all = format!("base ssl ingress {native}");
    let nginx = format!("base ingress {native} ingress-nginx");
    let helm = Helm::four()?;
    for (values, libraries, plugins) in [
        ("nativeAnnotations=false", all.as_str(), "error-file"),
        ("config.haproxyConfig.template=global", &all, "error-file"),
        ("libraries={base,routing}", "base routing ingress", "error-file"),
        (
            "config.libraryRefs[0].name=annotations",
            "base ssl ingress annotations",
            "error-file",
        ),
        (
            "libraries={routing,base,ingress}",
            &format!("base ingress {native}"),
            "error-file",
        ),
        (
            "libraries={ingress-nginx,base,ingress},plugins.nginx.enabled=false",
            &nginx,
            "error-file",
        ),
        ("libraries={base,ingress,ingress-nginx},plugins=null", &nginx, "nginx"),
    ] {
        let flags = ["--set", "metrics.haproxy.enabled=false", "--set", values];
        let rendered = helm.render_with(&Case::named("defaults").values(), &flags)?;
        let config = rendered.iter().find(|object| object["kind"] == "HAProxyTemplateConfig");
        let spec = &config.context("no HAProxyTemplateConfig was rendered")?["spec"];
        for (field, expected) in [("libraryRefs", libraries), ("plugins", plugins)] {
            let entries = spec[field].as_array().into_iter().flatten();
            let names: Vec<_> = entries.filter_map(|entry| entry["name"].as_str()).collect();
            assert_eq!(names.join(" "), expected, "{values}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn chart_uses_the_libraries_of_the_controller() -> Result<()> {
    let rendered = Helm::four()?.render(&Case::named("annotations").values())?;
    assert!(rendered.iter().all(|object| object["kind"] != "HAProxyTemplateLibrary"));

    let config = rendered.iter().find(|object| object["kind"] == "HAProxyTemplateConfig");
    let references = &config.context("no HAProxyTemplateConfig was rendered")?["spec"]["libraryRefs"];
    for reference in references.as_array().context("the configuration has no libraries")? {
        assert_eq!(
            *reference,
            serde_json::json!({ "name": reference["name"], "bundled": true })
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn helm_does_not_evaluate_template_text() -> Result<()> {
    let values = tempfile::NamedTempFile::new().context("create a temporary file")?;
    let text = "{{ hook(\"x\") }} {% if a %} {{- include \"haptic.fullname\" . }} %[src] ${HOME} \\ \"'\n";
    let config = serde_json::json!({ "config": { "templateSnippets": { "own": { "template": text } } } });
    fs::write(values.path(), config.to_string()).context("write values")?;
    for helm in Helm::both()? {
        let rendered = helm.render(values.path())?;
        let config = rendered.iter().find(|object| object["kind"] == "HAProxyTemplateConfig");
        assert_eq!(
            config.context("no HAProxyTemplateConfig was rendered")?["spec"]["templateSnippets"]["own"]["template"],
            text
        );
    }
    Ok(())
}

/// Converts all numbers to floats, because Helm writes `1.0` as `1`.
fn normalize_numbers(value: Value) -> Value {
    match value {
        Value::Number(number) => number.as_f64().into(),
        Value::Array(items) => items.into_iter().map(normalize_numbers).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .map(|(name, value)| (name, normalize_numbers(value)))
            .collect(),
        other => other,
    }
}

#[test]
#[ignore = "make test-cluster"]
fn crd_chart_contains_the_current_crds() -> Result<()> {
    let read = |directory: &str| -> Result<Vec<Value>> {
        let mut text = String::new();
        for entry in fs::read_dir(root().join(directory)).with_context(|| format!("list {directory}"))? {
            text += "\n---\n";
            text += &fs::read_to_string(entry.context("list files")?.path()).context("read a file")?;
        }
        documents(&text)
    };
    for helm in Helm::both()? {
        let mut crds = documents(&helm.run(&["template", "crds", &chart("haptic-crds")])?)?;
        for crd in &mut crds {
            let metadata = crd["metadata"].as_object_mut().context("metadata")?;
            let keep = metadata.remove("annotations").context("annotations")?;
            assert_eq!(
                keep["helm.sh/resource-policy"], "keep",
                "uninstalling must not delete the CRDs"
            );
            let mut labels = metadata.remove("labels").context("labels")?;
            let own = labels.as_object_mut().context("labels")?;
            own.retain(|name, _| !name.starts_with("app.kubernetes.io/") && name != "helm.sh/chart");
            if !own.is_empty() {
                metadata.insert("labels".to_owned(), labels);
            }
        }
        let normalize = |objects: Vec<Value>| objects.into_iter().map(normalize_numbers).collect::<Vec<_>>();
        assert_eq!(normalize(crds), normalize(read("crds")?), "{}", helm.name);
    }
    Ok(())
}
