//! Converts the reports of validators into findings, and into the content to exclude.
//!
//! Verdicts are never cached. While a validator rejects something, each change is therefore rendered and validated at
//! least twice. In a joined map line, the claim at the diagnostic's column is excluded. Without a column, each
//! validation excludes one claim, youngest first, until the bad one is found.

use std::{borrow::Cow, sync::Arc};

use haptic_model::{
    Entries, EntryPart, FileSet, Finding, FindingCode, ROUTES_PATH, Rendered, Severity,
    traits::{Diagnostic, FailurePolicy, PluginFailureKind, PluginReport},
};
use haptic_plugin_loader::request_checks::without_checks;
use haptic_render::{Renderer, entry_content};
use haptic_util::truncate;

use super::{LineSource, MAX_QUOTED_BYTES, text_at, units::attribute};
use crate::{
    quarantine::RejectedUnit,
    redact::{redacted, withheld},
    routes::{RouteFile, RouteLine},
};

/// A render as the validators of one phase get it.
#[derive(Clone, Copy)]
pub struct ValidatedOutput<'a> {
    pub rendered: &'a Rendered,
    pub renderer: &'a Renderer,
    /// The route list, if a validator reads it.
    pub routes: Option<&'a RouteFile>,
}

/// Returns the file that a diagnostic refers to.
pub fn diagnostic_path<'a>(report: &'a PluginReport, diagnostic: &'a Diagnostic) -> &'a str {
    if diagnostic.path.is_empty() {
        &report.path
    } else {
        &diagnostic.path
    }
}

impl<'a> ValidatedOutput<'a> {
    pub fn files(self) -> Cow<'a, FileSet> {
        let mut files = without_checks(&self.rendered.files);
        if let Some(routes) = self.routes {
            files.to_mut().insert(routes.file().path.clone(), routes.file().clone());
        }
        files
    }

    /// Returns the route in a line, if the file is the route list.
    pub fn route_at(self, path: &str, line: u32) -> Option<&'a Arc<RouteLine>> {
        self.routes.filter(|_| path == ROUTES_PATH)?.line(line)
    }

    /// Returns the warnings in `reports` if the output may be published, and otherwise all findings.
    pub(crate) fn verdict(self, reports: &[PluginReport]) -> Result<Vec<Finding>, Vec<Finding>> {
        let findings: Vec<_> = reports.iter().flat_map(|report| self.findings(report)).collect();
        if reports.iter().any(PluginReport::is_blocking) {
            Err(findings)
        } else {
            Ok(findings)
        }
    }

    /// Converts a report into findings: errors first, then warnings, then the plugin failure.
    pub fn findings(self, report: &PluginReport) -> Vec<Finding> {
        let mut findings = Vec::new();
        if !(report.errors.is_empty() && report.warnings.is_empty()) {
            let sensitive = self.rendered.files.iter().filter(|(_, file)| file.sensitive);
            let sensitive: FileSet = sensitive.map(|(path, file)| (path.clone(), file.clone())).collect();
            for (diagnostics, severity) in [(&report.errors, Severity::Error), (&report.warnings, Severity::Warning)] {
                findings.extend(diagnostics.iter().map(|diagnostic| Finding {
                    severity,
                    ..self.finding(report, diagnostic, &sensitive)
                }));
            }
        }
        if let Some(failure) = &report.failure {
            let message = format!("{failure} while checking {}", report.path);
            findings.push(match report.failure_policy {
                FailurePolicy::Fail => Finding::error(FindingCode::PluginFailed, message).hint(format!(
                    "fix the plugin `{}`, raise its limits, or set its failurePolicy to Ignore",
                    report.plugin
                )),
                FailurePolicy::Ignore => Finding::warning(FindingCode::PluginFailed, message)
                    .hint(format!("fix the plugin `{}`: its check was skipped", report.plugin)),
            });
        }
        findings
    }

    /// Returns the content to exclude for the errors in `reports`.
    ///
    /// A plugin that traps or times out may be broken for every input, so only an input over its size limit counts as an
    /// error of the file.
    pub(crate) fn rejected(self, reports: &[PluginReport]) -> Vec<RejectedUnit> {
        let mut rejected = Vec::new();
        for report in reports.iter().filter(|report| report.is_blocking()) {
            let findings = self.findings(report);
            for (error, finding) in report.errors.iter().zip(&findings) {
                rejected.extend(self.rejection(diagnostic_path(report, error), error, finding));
            }
            let too_large = report
                .failure
                .iter()
                .any(|failure| matches!(failure.kind, PluginFailureKind::InputLimit { .. }));
            if let Some(finding) = findings.last().filter(|_| too_large) {
                rejected.extend(attribute(self.rendered, &report.path, 0, finding));
            }
        }
        rejected
    }

    /// Returns the routes with errors in `reports`, each with its exclusion.
    pub(crate) fn rejected_routes(self, reports: &[PluginReport]) -> Vec<(RejectedUnit, Arc<RouteLine>)> {
        let mut rejected = Vec::new();
        for report in reports {
            for (error, finding) in report.errors.iter().zip(&self.findings(report)) {
                let Some(route) = self.route_at(diagnostic_path(report, error), error.line) else {
                    continue;
                };
                rejected.extend(route.rejection(finding).map(|rejection| (rejection, Arc::clone(route))));
            }
        }
        rejected
    }

    /// Returns the key and the part of a joined map entry at the column of a diagnostic.
    pub fn part_at(self, path: &str, diagnostic: &Diagnostic) -> Option<(&'a str, EntryPart)> {
        let offset = usize::try_from(diagnostic.column).ok()?.checked_sub(1)?;
        let Entries::Map { entries, .. } = &self.rendered.plan.files.get(path)?.entries else {
            return None;
        };
        let entry = entries.get((diagnostic.line as usize).checked_sub(1)?)?;
        let owners = self.rendered.owners.as_ref()?;
        let line = text_at(self.rendered.files.get(path)?, diagnostic.line)?;
        let offset = offset.checked_sub(line.rfind(&*entry.value)?)?;
        // The parts of a long line are on pages. Each is an entry of its own, to which the line refers by key.
        let is_page = haptic_model::MapEntry::is_fragment(&entry.key);
        let referring = entries
            .iter()
            .filter(|other| is_page && other.value.contains(&*entry.key));
        [entry].into_iter().chain(referring).find_map(|joined| {
            let mut end = 0;
            let part = owners.entry_parts(path, &joined.key).into_iter().find(|part| {
                let Some(start) = entry.value[end..].find(&*part.value) else {
                    return false;
                };
                end += start + part.value.len();
                offset < end
            })?;
            Some((&*joined.key, part))
        })
    }

    fn finding(self, report: &PluginReport, diagnostic: &Diagnostic, sensitive: &FileSet) -> Finding {
        let path = diagnostic_path(report, diagnostic);
        let replacement = withheld(&format!("{path} {} {}", report.path, diagnostic.message), sensitive);
        let text = replacement.map_or_else(|| redacted(&diagnostic.message), Cow::Owned);
        let finding = Finding {
            rule: diagnostic.rule().map(Arc::from),
            ..Finding::error(
                FindingCode::RefusedByValidator,
                format!("plugin `{}`: {text}", report.plugin),
            )
        };
        if let Some(route) = self.route_at(path, diagnostic.line) {
            return about_route(finding, route);
        }
        let mut source = LineSource::locate(path, diagnostic.line, self.rendered, self.renderer);
        let part = self.part_at(path, diagnostic);
        source.origin = part.as_ref().map(|(_, part)| &part.origin).or(source.origin);
        source.annotate(finding, diagnostic.column)
    }

    fn rejection(self, path: &str, error: &Diagnostic, finding: &Finding) -> Option<RejectedUnit> {
        if let Some(route) = self.route_at(path, error.line) {
            return route.rejection(finding);
        }
        let Some((key, EntryPart { value, origin })) = self.part_at(path, error) else {
            return attribute(self.rendered, path, error.line, finding);
        };
        Some(RejectedUnit {
            unit: origin.unit.clone()?,
            object: origin.object.clone(),
            finding: finding.clone(),
            file: Some(entry_content(&self.rendered.files.get(path)?.path, key, &value)),
            output: None,
        })
    }
}

fn about_route(mut finding: Finding, route: &RouteLine) -> Finding {
    let description = route.description();
    if !finding.message.contains(&description) {
        finding.message = format!(
            "{} (route {})",
            finding.message,
            truncate(&description, MAX_QUOTED_BYTES)
        );
    }
    let owner = route
        .object()
        .map_or_else(|| "the configuration".to_owned(), ToString::to_string);
    finding
        .about(route.object().cloned())
        .hint(format!("fix the route in {owner}, or the policies that apply to it"))
}
