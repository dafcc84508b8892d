//! Manifests from files: exit codes, reports, positions of findings, and broken files across restarts.

use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{CommandOutput, HaproxyBuild, Haptic, Shop, binary, builds, eventually, get, ingress, on_haproxy};
use haptic_test_support::repository_path;
use serde_json::Value;
use tempfile::TempDir;

const CONFIG: &str = "apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: test}
spec:
  libraryRefs: [{name: base}, {name: ssl}, {name: ingress}]
  extraContext: {bind_address: 127.0.0.1}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: haptic}
spec: {controller: haptic.rs/ingress}
";

const BLOG: &str = r#"apiVersion: v1
kind: Service
metadata: {name: blog}
spec:
  ports: [{port: 8000}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: blog
  annotations:
    haptic.rs/timeout-server: "5s"
spec:
  ingressClassName: haptic
  rules:
    - host: blog.example
      http:
        paths:
          - path: /posts
            pathType: Prefix
            backend:
              service:
                name: blog
                port: {number: 8000}
"#;

/// Two directories of manifests: `old` stays valid and `new` is edited.
struct Project(TempDir);

impl Project {
    fn new() -> Result<Self> {
        let project = Self(tempfile::tempdir()?);
        let libraries = repository_path("charts/libraries");
        for directory in ["old", "new"] {
            fs::create_dir(project.0.path().join(directory))?;
            std::os::unix::fs::symlink(&libraries, project.0.path().join(directory).join("libraries"))?;
            project.write(&format!("{directory}/config.yaml"), CONFIG)?;
            project.write(&format!("{directory}/blog.yaml"), BLOG)?;
        }
        Ok(project)
    }

    fn write(&self, path: &str, text: &str) -> Result<()> {
        fs::write(self.0.path().join(path), text).with_context(|| format!("write {path}"))
    }

    fn edit_blog(&self, from: &str, to: &str) -> Result<()> {
        ensure!(BLOG.contains(from), "the manifest has no `{from}`");
        self.write("new/blog.yaml", &BLOG.replace(from, to))
    }

    /// Runs a command on `new`.
    fn run(&self, arguments: &[&str]) -> Result<CommandOutput> {
        let mut command = Command::new(binary());
        command
            .current_dir(self.0.path())
            .args(arguments)
            .args(["--standalone", "new", "--haproxy"]);
        CommandOutput::capture(command.arg(builds(&["3.4"]).remove(0).path))
    }

    /// Returns the exit code of `validate` and its first finding that contains `words`.
    fn finding(&self, needle: &str) -> Result<(i32, Value)> {
        let outcome = self.run(&["validate", "--output", "json"])?;
        let report: Value = serde_json::from_str(&outcome.out)?;
        let mut findings = report["findings"].as_array().into_iter().flatten();
        let finding = findings.find(|finding| finding.to_string().contains(needle));
        Ok((
            outcome.code,
            finding
                .with_context(|| format!("no finding has `{needle}`: {outcome:?}"))?
                .clone(),
        ))
    }
}

fn location(finding: &Value) -> String {
    format!(
        "{}:{}",
        finding["location"]["file"].as_str().unwrap_or_default(),
        finding["location"]["line"]
    )
}

#[test]
#[ignore = "make test-proxy"]
fn a_file_that_does_not_parse_fails_every_command_in_every_format() -> Result<()> {
    let project = Project::new()?;
    let valid = project.run(&["validate", "--output", "json"])?;
    ensure!(valid.code == 0 && valid.out.contains("\"valid\": true"), "{valid:?}");
    project.edit_blog("---\n", "")?;
    for (arguments, needle) in [
        (&["validate"][..], "FAIL manifests"),
        (&["validate", "--output", "json"], "\"valid\": false"),
        (&["validate", "--output", "yaml"], "code: InvalidManifest"),
        (&["validate", "--output", "junit"], "<failure>new/blog.yaml:6:1"),
        (&["diff", "--from", "old", "--output", "json"], "\"verdict\": null"),
        (&["diff", "--from", "old"], ""),
        (&["render", "--out", "out"], ""),
    ] {
        let outcome = project.run(arguments)?;
        ensure!(
            outcome.code == 1 && outcome.out.contains(needle),
            "{arguments:?}: {outcome:?}"
        );
        ensure!(
            outcome.err.contains("new/blog.yaml:6:1") && outcome.err.contains("`---`"),
            "{outcome:?}"
        );
    }
    ensure!(
        !project.0.path().join("out").exists(),
        "an incomplete render was written"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_invalid_configuration_is_in_the_report() -> Result<()> {
    let project = Project::new()?;
    project.write("new/config.yaml", &CONFIG.replace("extraContext", "extraContxt"))?;
    let (code, finding) = project.finding("extraContxt")?;
    assert_eq!((code, location(&finding).as_str()), (1, "new/config.yaml:6"));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn findings_about_an_object_point_at_the_line_of_its_manifest() -> Result<()> {
    let project = Project::new()?;
    for (from, to, needle, expected_code, line) in [
        ("host:", "hosts:", "did you mean `host`", 1, 16),
        ("{number: 8000}", "{number: '8000'}", "quoted", 1, 24),
        (
            "networking.k8s.io/v1",
            "networking.k8s.io/v1beta1",
            "only as networking.k8s.io/v1",
            1,
            7,
        ),
        (
            "networking.k8s.io/v1",
            "extensions/v1beta1",
            "only as networking.k8s.io/v1",
            1,
            7,
        ),
        ("  rules:", "  drainPolicy: Slow\n  rules:", "drainPolicy", 0, 15),
        // Templates report these.
        ("\"5s\"", "soon", "haptic.rs/timeout-server", 1, 12),
        ("blog.example", "Blog.example", "Blog.example", 1, 16),
        ("path: /posts", "path: posts", "paths[0]", 1, 19),
        (
            "                name: blog",
            "                name: wiki",
            "default/wiki",
            0,
            23,
        ),
    ] {
        project.edit_blog(from, to)?;
        let (code, finding) = project.finding(needle)?;
        assert_eq!(
            (code, location(&finding)),
            (expected_code, format!("new/blog.yaml:{line}")),
            "{finding}"
        );
        assert_eq!(finding["object"]["kind"], "Ingress");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn missing_service_is_not_confused_with_a_secret_of_the_same_name() -> Result<()> {
    let project = Project::new()?;
    let blog = BLOG
        .replace("  rules:", "  tls:\n    - secretName: web\n  rules:")
        .replace("                name: blog", "                name: web");
    project.write("new/blog.yaml", &blog)?;

    for (kind, field, line) in [
        ("Secret", "spec.tls[0].secretName", 16),
        ("Service", "spec.rules[0].http.paths[0].backend.service.name", 25),
    ] {
        let (_, finding) = project.finding(&format!("{kind} default/web"))?;
        assert_eq!(location(&finding), format!("new/blog.yaml:{line}"), "{finding}");
        assert_eq!(finding["field"], field);
        assert_eq!(finding["reference"]["kind"], kind);
        assert_eq!(finding["detail"], "NotFound");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn render_and_diff_fail_when_a_template_rejects_an_object() -> Result<()> {
    let project = Project::new()?;
    project.edit_blog("blog.example", "Blog.example")?;
    for arguments in [&["render"][..], &["diff", "--from", "old"]] {
        let outcome = project.run(arguments)?;
        ensure!(
            outcome.code == 1 && outcome.err.contains("new/blog.yaml:16"),
            "{outcome:?}"
        );
        ensure!(!outcome.out.is_empty(), "the other objects still render: {outcome:?}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn equal_text_in_two_templates_is_blamed_on_the_one_that_wrote_it() -> Result<()> {
    const FILES: &str = "apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: test}
spec:
  watchedResources: {services: {apiVersion: v1, resources: services}}
  plugins: [{name: error-file}]
  validators: [{plugin: error-file, files: ['general/*.http']}]
  files:
    a.html: {template: <p>closed</p>}
    b.http: {template: <p>closed</p>}
    c.html: {template: <p>closed</p>}
  haproxyConfig: {template: global}
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata: {name: error-file}
spec: {module: {builtin: {name: error-file}}, limits: {timeout: 10s}}
";
    const SECTIONS: &str = "apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: test}
spec:
  watchedResources: {services: {apiVersion: v1, resources: services}}
  templateSnippets:
    first:
      template: |
        global
          nbthread 1
    second:
      template: |
        defaults
          nbthread 1
  haproxyConfig:
    template: |
      {% include 'first' %}
      {% include 'second' %}
";
    let project = Project::new()?;
    for (config, needle, line) in [(FILES, "error-file", 10), (SECTIONS, "nbthread", 14)] {
        project.write("new/config.yaml", config)?;
        let (code, finding) = project.finding(needle)?;
        assert_eq!(
            (code, location(&finding)),
            (1, format!("new/config.yaml:{line}")),
            "{finding}"
        );
    }
    Ok(())
}

async fn broken_file_across_a_restart(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    ensure!(haptic.stop().await.success());
    let ingresses = shop.read("common/ingresses.yaml")?;
    shop.write("common/ingresses.yaml", &format!("{ingresses}  broken: [\n"))?;
    shop.write(
        "common/later.yaml",
        &ingress("later", "later.localhost", "/", &[], "web"),
    )?;

    // The new route shows that the new process has deployed its own render.
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    eventually("the new route", async || {
        get(shop.http(), "later.localhost", "/")
            .await
            .ok()?
            .served_by()
            .map(drop)
    })
    .await;
    haptic
        .wait_for_message(0, &["ingresses.yaml:", "objects keep their last valid version"])
        .await;
    for target in Shop::targets() {
        let response = get(shop.http(), &target.host, "/").await?;
        ensure!(response.served_by().is_some(), "{}: {response:?}", target.host);
    }
    for record in fs::read_dir(shop.state().join("last-good-manifests"))? {
        assert_eq!(record?.metadata()?.permissions().mode() & 0o777, 0o600);
    }

    // Neither file changes the output, and both are reported at their own position.
    let beta = ingress("beta", "beta.localhost", "/", &[], "web").replace("networking.k8s.io/v1", "extensions/v1beta1");
    shop.write("common/beta.yaml", &beta)?;
    haptic.wait_for_message(0, &["beta.yaml:1", "extensions/v1beta1"]).await;
    shop.write(
        "common/upper.yaml",
        &ingress("upper", "UPPER.localhost", "/", &[], "web"),
    )?;
    haptic.wait_for_message(0, &["upper.yaml:1", "UPPER.localhost"]).await;
    Ok(())
}

on_haproxy!(broken_file_across_a_restart:
    #[ignore = "make test-proxy, long"]
    a_broken_file_keeps_its_routes_across_a_restart_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    a_broken_file_keeps_its_routes_across_a_restart_on_3_4 = "3.4",
);
