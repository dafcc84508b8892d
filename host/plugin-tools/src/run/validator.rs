//! The validator calls of `haptic plugin run`.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs,
    io::{self, Read as _},
    path::{self, Component, Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use haptic_command::failure;
use haptic_model::{
    CONFIG_PATH, File, FileKind, FilePath, Finding, FindingCode,
    traits::{Contract, Diagnostic, Now},
};
use haptic_plugin_host::LoadedPlugin;
use haptic_protocol_v1::Subject;

use crate::{
    run::{CallOutcome, SkippedFile, failure_finding},
    serve::ValidatorContract,
};

/// The file name that selects standard input.
const STDIN: &str = "-";

/// The files named on the command line.
pub(super) struct Inputs<'a> {
    pub(super) files: &'a [PathBuf],
    pub(super) data: &'a [PathBuf],
    pub(super) base: &'a Path,
}

/// A file as the plugin receives it, with the path that the user typed.
#[derive(Clone)]
struct InputFile {
    file: File,
    typed: String,
}

// === impl Inputs ===

impl Inputs<'_> {
    /// Validates each file in its own call, together with the data files. A file that cannot be read is skipped.
    pub(super) fn validate(
        &self,
        plugin: &LoadedPlugin,
        requested: Option<ValidatorContract>,
        now: Now,
    ) -> anyhow::Result<CallOutcome> {
        let from_stdin = self.files.iter().chain(self.data).filter(|path| *path == Path::new(STDIN));
        ensure!(from_stdin.count() <= 1, "standard input can be read only once; specify `-` once");
        let data = self.data.iter().map(|path| InputFile::read(path, &self.rendered_path(path)?));
        let data = data.collect::<anyhow::Result<Vec<_>>>()?;
        // A conflict among the data files would otherwise be reported once for each validated file.
        by_path(&data)?;
        let mut outcome = CallOutcome::default();
        for path in self.files {
            let contract = contract(plugin, requested, path)?;
            if let Err(error) = self.validate_file(plugin, contract, path, &data, now, &mut outcome) {
                let file = path.display().to_string();
                let _ = writeln!(outcome.summary, "{file}: not validated");
                outcome.skipped.push(SkippedFile { file, error: failure::without_repeats(&format!("{error:#}")) });
            }
        }
        Ok(outcome)
    }

    fn validate_file(
        &self,
        plugin: &LoadedPlugin,
        contract: Contract,
        path: &Path,
        data: &[InputFile],
        now: Now,
        outcome: &mut CallOutcome,
    ) -> anyhow::Result<()> {
        let is_config = contract == Contract::RenderedOutput;
        let input = InputFile::read(path, &if is_config { CONFIG_PATH.to_owned() } else { self.rendered_path(path)? })?;
        let inputs = by_path(data.iter().chain([&input]))?;
        let files = inputs.values().map(|input| input.file.clone());
        let subject = if is_config {
            Subject::RenderedOutput { files: files.map(|file| (file.path.clone(), file)).collect() }
        } else {
            let data_files = files.filter(|file| file.path != input.file.path).collect();
            Subject::AuxiliaryFile { file: input.file.clone(), data_files }
        };
        let report = plugin.probe(&subject.validator_request(now), plugin.limits()).report;
        let verdict = match (&report.failure, report.errors.len(), report.warnings.len()) {
            (Some(_), ..) => "not validated".to_owned(),
            (None, 0, 0) => "valid".to_owned(),
            (None, 0, warnings) => format!("valid, {}", count(warnings, "warning")),
            (None, errors, warnings) => format!("{}, {}", count(errors, "error"), count(warnings, "warning")),
        };
        let _ = writeln!(outcome.summary, "{}: {verdict}", input.typed);
        let locate = |finding: Finding, diagnostic: &Diagnostic| {
            let file = inputs.get(diagnostic.path.as_str()).map_or(&diagnostic.path, |input| &input.typed);
            finding.at(file.as_str(), diagnostic.line, diagnostic.column)
        };
        let code = FindingCode::RefusedByValidator;
        let findings = &mut outcome.findings;
        findings.extend(report.warnings.iter().map(|found| locate(Finding::warning(code, &found.message), found)));
        findings.extend(report.errors.iter().map(|found| locate(Finding::error(code, &found.message), found)));
        findings.extend(report.failure.map(|failure| failure_finding(&failure).at(input.typed.as_str(), 0, 0)));
        Ok(())
    }

    /// Returns the path that the plugin receives: relative to the base directory, or else the file's name.
    fn rendered_path(&self, file: &Path) -> anyhow::Result<String> {
        if file == Path::new(STDIN) {
            return Ok("stdin".to_owned());
        }
        let resolve = |path: &Path| path::absolute(path).with_context(|| format!("resolving {}", path.display()));
        let (absolute, base) = (resolve(file)?, resolve(self.base)?);
        let inside = |relative: &&Path| relative.components().all(|part| matches!(part, Component::Normal(_)));
        let relative = absolute.strip_prefix(base).ok().filter(inside).map(Path::as_os_str);
        Ok(relative.or(file.file_name()).unwrap_or_default().to_string_lossy().into_owned())
    }
}

// === impl InputFile ===

impl InputFile {
    fn read(source: &Path, rendered_path: &str) -> anyhow::Result<Self> {
        let (typed, content) = if source == Path::new(STDIN) {
            let mut content = Vec::new();
            io::stdin().read_to_end(&mut content).context("reading standard input")?;
            ("<stdin>".to_owned(), content)
        } else {
            let typed = source.display().to_string();
            let content = fs::read(source).with_context(|| format!("reading {typed}"))?;
            (typed, content)
        };
        let path = FilePath::new(rendered_path)
            .with_context(|| format!("{typed} is not a valid path of a rendered file; rename it, or set --base"))?;
        let kind = if rendered_path == CONFIG_PATH { FileKind::Config } else { FileKind::General };
        Ok(Self { file: File::new(path, kind, content), typed })
    }
}

/// Indexes the files of one call by the path that the plugin receives.
fn by_path<'a>(files: impl IntoIterator<Item = &'a InputFile>) -> anyhow::Result<BTreeMap<&'a str, &'a InputFile>> {
    let mut inputs = BTreeMap::new();
    for input in files {
        if let Some(other) = inputs.insert(input.file.path.as_str(), input).filter(|other| other.typed != input.typed) {
            bail!(
                "{} and {} would both be passed as `{}`; set --base to a directory that contains both",
                other.typed,
                input.typed,
                input.file.path
            );
        }
    }
    Ok(inputs)
}

/// Selects the validator for a file. Its name matters only if the plugin exports both.
fn contract(plugin: &LoadedPlugin, requested: Option<ValidatorContract>, file: &Path) -> anyhow::Result<Contract> {
    let name = plugin.name();
    let mut validators = plugin.contracts();
    validators.retain(|contract| contract.is_validator());
    match (requested.map(Contract::from), &validators[..]) {
        (_, []) if plugin.request_module().is_some() => {
            bail!("plugin `{name}` exports no validator; send it a request with --request URL")
        }
        (_, []) => bail!("plugin `{name}` exports only template filters; call one with --filter NAME --value JSON"),
        (Some(requested), _) if validators.contains(&requested) => Ok(requested),
        (Some(requested), _) => bail!("plugin `{name}` exports no {requested}; remove --contract"),
        (None, [only]) => Ok(*only),
        (None, _) if file.ends_with(CONFIG_PATH) => Ok(Contract::RenderedOutput),
        (None, _) => Ok(Contract::AuxiliaryFile),
    }
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
