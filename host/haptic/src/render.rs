//! `haptic render`.

use std::{
    fs,
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::Context as _;
use clap::Args;
use haptic_command::{
    builtin,
    failure::NegativeResult,
    offline::{self, HaproxyChoice, Loaded, Manifests, Prepared},
    output::OutputOption,
};
use haptic_haproxy::engine;
use haptic_model::{FileKind, Finding, FindingCode, MinorVersion, Rendered, Severity};
use haptic_pipeline::{
    declared::{deployed_statuses, printable_objects},
    redact::redacted_from,
};
use serde_json::{Value, json};

use crate::{gitignore, routes};

#[derive(Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "command-line flags")]
pub(crate) struct RenderOptions {
    #[command(flatten)]
    manifests: Manifests,
    #[command(flatten)]
    haproxy: HaproxyChoice,
    /// Write all rendered files to this directory instead of printing haproxy.cfg, with credentials unmasked
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print this rendered file, e.g. maps/path-prefix.map, instead of haproxy.cfg
    #[arg(long, value_name = "PATH", conflicts_with = "out")]
    file: Option<String>,
    /// Print the statuses that the templates declare, as they are after a deployment, instead of haproxy.cfg
    #[arg(long, conflicts_with_all = ["out", "file"])]
    statuses: bool,
    /// Print the Kubernetes objects that the templates own, instead of haproxy.cfg
    #[arg(long, conflicts_with_all = ["out", "file", "statuses"])]
    resources: bool,
    /// Print the route list that validators can read, with one JSON object for each route, instead of haproxy.cfg
    #[arg(long, conflicts_with_all = ["out", "file", "statuses", "resources"])]
    routes: bool,
    /// Render as a controller in a cluster does: `installation.standalone` is false
    #[arg(long)]
    cluster: bool,
    #[command(flatten)]
    output: OutputOption,
}

// === impl RenderOptions ===

impl RenderOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let binary = self.haproxy.find()?;
        let minor = binary.minor;
        let adjust = |loaded: &mut Loaded| {
            loaded.candidate.templates.write_access.installation.standalone = !self.cluster;
            if self.routes {
                loaded.request_route_list();
            }
        };
        let (rendered, prepared) = match self.manifests.render_with(minor, adjust)? {
            Ok(render) => render,
            Err(findings) => self.render_unvalidated(minor, adjust, findings)?,
        };
        let code = offline::report(&rendered.findings);
        let (mut result, text) = if self.routes {
            route_list(&rendered, &prepared)?
        } else {
            self.select(&rendered)?
        };
        result["findings"] = json!(rendered.findings);
        self.output.print(&result, || text)?;
        Ok(code)
    }

    /// Returns the files that a validator has rejected or failed on, with the `findings` of that render.
    fn render_unvalidated(
        &self,
        haproxy: MinorVersion,
        adjust: impl FnOnce(&mut Loaded),
        findings: Vec<Finding>,
    ) -> anyhow::Result<(Rendered, Prepared)> {
        let is_from_validator = |finding: &Finding| {
            finding.severity == Severity::Error
                && matches!(
                    finding.code,
                    FindingCode::PluginFailed | FindingCode::RefusedByValidator
                )
        };
        if !findings.iter().any(is_from_validator) {
            return Err(NegativeResult::from(findings).into());
        }

        let without_validators = |loaded: &mut Loaded| {
            adjust(loaded);
            loaded.candidate.validators.clear();
        };
        match self.manifests.render_with(haproxy, without_validators)? {
            Ok((rendered, prepared)) => Ok((Rendered { findings, ..rendered }, prepared)),
            Err(_) => Err(NegativeResult::from(findings).into()),
        }
    }

    /// Returns the requested part of the render, as JSON and as text.
    fn select(&self, rendered: &Rendered) -> anyhow::Result<(Value, String)> {
        if self.statuses || self.resources {
            let (field, declared) = if self.statuses {
                ("statuses", deployed_statuses(&rendered.declarations))
            } else {
                ("resources", printable_objects(&rendered.declarations))
            };
            return Ok((json!({ field: declared }), haptic_api::yaml::write(&declared)?));
        }
        if let Some(dir) = &self.out {
            return Ok((json!({ "written": write_files(rendered, dir)? }), String::new()));
        }
        let wanted = self.file.as_deref().unwrap_or(haptic_model::CONFIG_PATH);
        let text = printable_file(rendered, wanted)?;
        Ok((json!({ "path": wanted, "content": text }), text))
    }
}

/// Returns the route list, as JSON and as text.
fn route_list(rendered: &Rendered, prepared: &Prepared) -> anyhow::Result<(Value, String)> {
    let text = routes::list_text(rendered, prepared, prepared.pipeline().validators.route_options())?;
    let routes = text
        .lines()
        .map(serde_json::from_str)
        .collect::<Result<Vec<Value>, _>>()?;
    Ok((json!({ "routes": routes }), text))
}

/// Writes every file, and the request engine if they need it. Returns the paths.
fn write_files(rendered: &Rendered, dir: &Path) -> anyhow::Result<Vec<String>> {
    fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    // Passwords and the values of headers can be in haproxy.cfg and in any map.
    let engine_file = engine::is_needed_by(&rendered.files).then_some(engine::FILE_NAME);
    gitignore::add(
        dir,
        rendered
            .files
            .keys()
            .map(haptic_model::FilePath::as_str)
            .chain(engine_file),
    )?;

    let mut paths = Vec::new();
    for file in rendered.files.values() {
        let path = dir.join(file.path.as_str());
        let parent = path.parent().unwrap_or(dir);
        fs::create_dir_all(parent).with_context(|| format!("creating {}", parent.display()))?;
        // Like the agent, make private keys owner-only. Remove an existing file first, so that its mode is not kept.
        let mode = if file.sensitive || file.kind == FileKind::Cert {
            0o600
        } else {
            0o644
        };
        let written = fs::remove_file(&path).or_else(ignore_not_found).and_then(|()| {
            let mut options = fs::OpenOptions::new();
            options
                .write(true)
                .create_new(true)
                .mode(mode)
                .open(&path)?
                .write_all(&file.content)
        });
        written.with_context(|| format!("writing {}", path.display()))?;
        paths.push(path.display().to_string());
    }
    if engine_file.is_some() {
        let path = builtin::request_engine().write_to(dir);
        paths.push(
            path.with_context(|| format!("writing {}", dir.join(engine::FILE_NAME).display()))?
                .display()
                .to_string(),
        );
    }
    Ok(paths)
}

/// Returns the text of a file, with credentials masked.
fn printable_file(rendered: &Rendered, wanted: &str) -> anyhow::Result<String> {
    let Some(file) = rendered.files.get(wanted) else {
        let known: Vec<&str> = rendered.files.keys().map(haptic_model::FilePath::as_str).collect();
        anyhow::bail!(
            "`{wanted}` is not a rendered file; available files: {}",
            known.join(", ")
        );
    };
    // Never print private keys.
    if file.kind == FileKind::Cert {
        anyhow::bail!("`{wanted}` contains a private key; use --out to write it to a directory");
    }
    if file.sensitive {
        anyhow::bail!("`{wanted}` is sensitive; use --out to write it to a directory");
    }
    let text = String::from_utf8_lossy(&file.content);
    Ok(redacted_from(file, &text).into_owned())
}

fn ignore_not_found(error: io::Error) -> io::Result<()> {
    if error.kind() == io::ErrorKind::NotFound {
        Ok(())
    } else {
        Err(error)
    }
}
