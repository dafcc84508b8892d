//! One validator call of `haptic plugin run`.

use std::{fmt::Write as _, path::Path};

use anyhow::{bail, ensure};
use haptic_api::RouteListVersion;
use haptic_model::{
    CONFIG_PATH, File, Finding, FindingCode, ROUTES_PATH,
    traits::{Contract, Diagnostic, Now},
};
use haptic_plugin_host::LoadedPlugin;
use haptic_protocol_v1::Subject;

use crate::{
    run::{CallOutcome, failure_finding},
    serve::ValidatorContract,
};

/// A plugin, with the flags that apply to each call of its validators.
pub(super) struct Validator<'a> {
    pub(super) plugin: &'a LoadedPlugin,
    pub(super) requested: Option<ValidatorContract>,
    pub(super) routes: Option<RouteListVersion>,
    pub(super) now: Now,
}

impl Validator<'_> {
    /// Selects the validator for a file. Its name matters only if the plugin exports both.
    pub(super) fn contract(&self, file: &Path) -> anyhow::Result<Contract> {
        let name = self.plugin.name();
        let mut validators = self.plugin.contracts();
        validators.retain(|contract| contract.is_validator());
        match (self.requested.map(Contract::from), &validators[..]) {
            (_, []) if self.plugin.request_module().is_some() => {
                bail!("plugin `{name}` exports no validator; send it a request with --request URL")
            }
            (_, []) => bail!("plugin `{name}` exports only template filters; call one with --filter NAME --value JSON"),
            (_, [Contract::AuxiliaryFile]) if self.routes.is_some() => {
                bail!("plugin `{name}` validates single files, so it gets no route list; remove --routes or `routes`")
            }
            (Some(requested), _) if validators.contains(&requested) => Ok(requested),
            (Some(requested), _) => bail!("plugin `{name}` exports no {requested}; remove --contract"),
            (None, [only]) => Ok(*only),
            (None, _) if file.ends_with(CONFIG_PATH) => Ok(Contract::RenderedOutput),
            (None, _) => Ok(Contract::AuxiliaryFile),
        }
    }

    /// Selects the validator for a whole render.
    pub(super) fn whole_output(&self) -> anyhow::Result<Contract> {
        let contract = self.contract(Path::new(CONFIG_PATH))?;
        ensure!(
            contract == Contract::RenderedOutput,
            "plugin `{}` validates single files; also name a rendered file, such as maps/path-prefix.map",
            self.plugin.name()
        );
        Ok(contract)
    }

    /// Validates `file`, which is one of `files`. Adds the findings to `outcome`, and the verdict under `label`.
    pub(super) fn call<'f>(
        &self,
        contract: Contract,
        file: &File,
        files: impl Iterator<Item = &'f File>,
        label: &str,
        locate: impl Fn(Finding, &Diagnostic) -> Finding,
        outcome: &mut CallOutcome,
    ) {
        let subject = if contract == Contract::RenderedOutput {
            Subject::RenderedOutput {
                files: files.map(|file| (file.path.clone(), file.clone())).collect(),
            }
        } else {
            let data_files = files.filter(|other| other.path != file.path && other.path.as_str() != ROUTES_PATH);
            Subject::AuxiliaryFile {
                file: file.clone(),
                data_files: data_files.cloned().collect(),
            }
        };
        let report = self
            .plugin
            .probe(&subject.validator_request(self.now), self.plugin.limits())
            .report;
        let verdict = match (&report.failure, report.errors.len(), report.warnings.len()) {
            (Some(_), ..) => "not validated".to_owned(),
            (None, 0, 0) => "valid".to_owned(),
            (None, 0, warnings) => format!("valid, {}", count(warnings, "warning")),
            (None, errors, warnings) => format!("{}, {}", count(errors, "error"), count(warnings, "warning")),
        };
        let _ = writeln!(outcome.summary, "{label}: {verdict}");
        let code = FindingCode::RefusedByValidator;
        let findings = &mut outcome.findings;
        findings.extend(
            report
                .warnings
                .iter()
                .map(|found| locate(Finding::warning(code, &found.message), found)),
        );
        findings.extend(
            report
                .errors
                .iter()
                .map(|found| locate(Finding::error(code, &found.message), found)),
        );
        findings.extend(report.failure.map(|failure| failure_finding(&failure).at(label, 0, 0)));
    }
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
