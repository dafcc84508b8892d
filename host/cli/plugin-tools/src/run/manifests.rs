//! The validator calls of `haptic plugin run --manifests`.

use std::path::PathBuf;

use anyhow::Context as _;
use haptic_command::{failure::UnusableInput, offline::example::ExampleRender};
use haptic_model::{CONFIG_PATH, Finding, traits::Diagnostic};

use crate::run::{CallOutcome, validator::Validator};

/// Renders the manifests, and validates the rendered files with these names, or else the whole output.
pub(super) fn validate(
    validator: &Validator<'_>,
    manifests: &[PathBuf],
    names: &[PathBuf],
) -> anyhow::Result<CallOutcome> {
    let ExampleRender { input, warnings, store } =
        ExampleRender::render(manifests, validator.routes)?.map_err(UnusableInput)?;
    let files = input.files();
    let locate = |finding: Finding, diagnostic: &Diagnostic| match input.owner(diagnostic) {
        Some(owner) => store.locate(vec![finding.about(Some(owner))]).remove(0),
        None => finding.at(diagnostic.path.as_str(), diagnostic.line, diagnostic.column),
    };
    let mut outcome = CallOutcome {
        findings: warnings,
        ..CallOutcome::default()
    };
    if names.is_empty() {
        let contract = validator.whole_output()?;
        let label = haptic_util::join(manifests.iter().map(|path| path.display()), ", ");
        validator.call(
            contract,
            &files[CONFIG_PATH],
            files.values(),
            &label,
            locate,
            &mut outcome,
        );
    }
    for name in names {
        let label = name.to_string_lossy();
        let contract = validator.contract(name)?;
        let file = files.get(&*label).with_context(|| {
            let available = haptic_util::join(files.keys(), ", ");
            format!(
                "`{label}` is not a rendered file; repeat --manifests for each manifest, or name one of {available}"
            )
        })?;
        validator.call(contract, file, files.values(), &label, locate, &mut outcome);
    }
    Ok(outcome)
}
