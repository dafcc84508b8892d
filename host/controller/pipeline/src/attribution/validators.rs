//! Converts the reports of validators into findings, and into the content to exclude.
//!
//! Verdicts are never cached. While a validator rejects something, each change is therefore rendered and validated at
//! least twice. In a joined map line, the claim at the diagnostic's column is excluded. Without a column, each
//! validation excludes one claim, youngest first, until the bad one is found.

use std::{borrow::Cow, sync::Arc};

use haptic_model::{
    CONFIG_PATH, Entries, EntryPart, FileSet, Finding, FindingCode, ObjectRef, ROUTES_PATH, Rendered, Severity,
    traits::{Diagnostic, FailurePolicy, PluginFailureKind, PluginReport},
};
use haptic_plugin_loader::request_checks::without_checks;
use haptic_render::{Quarantined, Renderer, entry_content, server_content};
use haptic_util::truncate;

use super::{LineSource, MAX_QUOTED_BYTES, sections::ConfigSections, text_at, units::attribute};
use crate::{
    quarantine::RejectedUnit,
    redact::{redacted_about, withheld},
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

/// Returns the message of a diagnostic without the credentials that it may quote.
pub(crate) fn displayed_message(report: &PluginReport, diagnostic: &Diagnostic, sensitive: &FileSet) -> String {
    let path = diagnostic_path(report, diagnostic);
    let replacement = withheld(&format!("{path} {} {}", report.path, diagnostic.message), sensitive);
    replacement.unwrap_or_else(|| redacted_about(sensitive, &diagnostic.message).into_owned())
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
            let sensitive = self.sensitive_files();
            for (diagnostics, severity) in [(&report.errors, Severity::Error), (&report.warnings, Severity::Warning)] {
                findings.extend(diagnostics.iter().map(|diagnostic| Finding {
                    severity,
                    ..self.finding(report, diagnostic, &sensitive)
                }));
            }
        }
        if let Some(failure) = &report.failure {
            let mut message = format!("{failure} while checking {}", report.path);
            // The place of a timeout varies, and each new message would be a new status. The log has it.
            if !matches!(failure.kind, PluginFailureKind::Timeout { .. }) {
                message += &failure.backtrace.to_string();
            }
            findings.push(match report.failure_policy {
                FailurePolicy::Fail => Finding::error(FindingCode::PluginFailed, message).hint(format!(
                    "fix the plugin `{}`, raise its limits, or set its failurePolicy to Ignore; `haptic plugin capture` saves the input",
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
    pub(crate) fn rejected(self, reports: &[PluginReport], excluded: &Quarantined) -> Vec<RejectedUnit> {
        let sections = ConfigSections::new(self.rendered);
        let mut rejected = Vec::new();
        for report in reports.iter().filter(|report| report.is_blocking()) {
            let findings = self.findings(report);
            for (error, finding) in report.errors.iter().zip(&findings) {
                let path = diagnostic_path(report, error);
                let mut servers = Vec::new();
                if path == CONFIG_PATH {
                    servers = self.server_rejections(&sections, error.line, finding);
                }

                // If skipping them had no effect, the error does not come from an endpoint.
                servers.retain(|server| {
                    server
                        .file
                        .as_ref()
                        .is_some_and(|file| !excluded.files.contains_key(file))
                });
                if servers.is_empty() {
                    rejected.extend(self.rejection(path, error, finding));
                }
                rejected.extend(servers);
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

    /// Returns the content to exclude for errors that name a unit as a whole, and not one of its servers.
    pub(crate) fn rejected_units(self, report: &PluginReport) -> Vec<RejectedUnit> {
        let findings = self.findings(report);
        let errors = report.errors.iter().zip(&findings);
        errors
            .filter_map(|(error, finding)| self.rejection(diagnostic_path(report, error), error, finding))
            .collect()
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

    pub(crate) fn sensitive_files(self) -> FileSet {
        let has_secrets = |file: &haptic_model::File| file.sensitive || !file.secret_texts.is_empty();
        let sensitive = self.rendered.files.iter().filter(|(_, file)| has_secrets(file));
        sensitive.map(|(path, file)| (path.clone(), file.clone())).collect()
    }

    /// Returns the object that has written the text of a diagnostic.
    pub(crate) fn object_at(self, path: &str, diagnostic: &Diagnostic) -> Option<ObjectRef> {
        match self.part_at(path, diagnostic) {
            Some((_, part)) => part.origin.object.clone(),
            None => self
                .rendered
                .sources
                .origin(path, diagnostic.line.max(1))?
                .object
                .clone(),
        }
    }

    pub(crate) fn finding(self, report: &PluginReport, diagnostic: &Diagnostic, sensitive: &FileSet) -> Finding {
        let path = diagnostic_path(report, diagnostic);
        let text = displayed_message(report, diagnostic, sensitive);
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

    /// Returns the exclusions of the servers that may cause an error in a line of haproxy.cfg. An endpoint must cost no
    /// other backend, so they are tried before the line's unit.
    fn server_rejections(self, sections: &ConfigSections<'_>, line: u32, finding: &Finding) -> Vec<RejectedUnit> {
        let Some(section) = sections.find(line) else {
            return Vec::new();
        };

        let unit = self
            .rendered
            .sources
            .origin(CONFIG_PATH, line)
            .and_then(|origin| origin.unit.clone());
        let unit = unit.unwrap_or_else(|| section.to_string().into());
        let rejection = |server| RejectedUnit {
            unit: Arc::clone(&unit),
            object: finding.object.clone(),
            finding: finding.clone(),
            file: Some(server_content(&section.name, server)),
            output: None,
        };
        section.servers_at(line).map(rejection).collect()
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
