//! Sensitive files and maps: marks them in the output, and keeps their content out of findings.
//!
//! A file is sensitive if any declaration says so, even one that loses a conflict.

use std::{collections::BTreeSet, sync::Arc};

use haptic_model::{FilePath, FileRecord, FileSet, Finding, FindingCode};
use imbl::OrdMap;
use minijinja::{
    Environment, Error, State, Value,
    value::{Rest, ValueOrKwargs},
};

use crate::{
    RenderError, TemplateSet,
    compile::Names,
    failure,
    functions::path,
    request_check,
    session::{SessionOutput, with},
};

/// The sensitive files that are known before a render.
pub(crate) struct Declared {
    /// The files that the fields `maps` and `files` mark.
    known: SensitivePaths,
    /// Whether a template may mark more.
    has_calls: bool,
}

#[derive(Clone, Default)]
pub(crate) struct SensitivePaths {
    paths: Arc<BTreeSet<FilePath>>,
    /// The display names of the templates that render to these paths.
    templates: Arc<BTreeSet<Arc<str>>>,
}

// === impl Declared ===

impl Declared {
    pub(crate) fn new(set: &TemplateSet, names: &Names) -> Self {
        let maps = set
            .maps
            .iter()
            .filter(|(_, map)| map.sensitive)
            .map(|(name, map)| ("maps", name, &map.template));
        let files = set.files.iter().filter(|(_, file)| file.sensitive);
        let mut paths = BTreeSet::new();
        let mut templates = BTreeSet::new();
        for (directory, name, template) in maps.chain(files.map(|(name, file)| ("general", name, &file.template))) {
            paths.extend(FilePath::new(&format!("{directory}/{name}")).ok());
            templates.insert(Arc::clone(&template.name));
        }
        let has_calls = names.templates().any(|template| {
            let mut words = template.source.split(|c: char| !c.is_ascii_alphabetic() && c != '_');
            words.any(|word| word == "sensitive" || word == request_check::DECLARE)
        });
        Self {
            known: SensitivePaths {
                paths: Arc::new(paths),
                templates: Arc::new(templates),
            },
            has_calls,
        }
    }

    /// Makes the errors of `map_entry` name their map, so that they can be masked once all declarations are known.
    pub(crate) fn register(&self, env: &mut Environment<'static>) {
        let found = env
            .globals()
            .find(|(name, _)| *name == "map_entry")
            .map(|(_, function)| function);
        let Some(map_entry) = found.filter(|_| self.has_calls || !self.known.paths.is_empty()) else {
            return;
        };
        env.add_function("map_entry", move |state: &mut State, arguments: Rest<ValueOrKwargs>| {
            let arguments = arguments.into_values();
            map_entry
                .call(state, &arguments)
                .map_err(|error| name_map(error, arguments.first()))
        });
    }

    /// Collects the sensitive paths of a render. This visits every unit if the templates can declare any.
    pub(crate) fn paths(&self, outcome: &SessionOutput) -> SensitivePaths {
        let mut all = self.known.clone();
        if self.has_calls {
            let claims = || outcome.units.iter().map(|unit| &*unit.claims);
            let maps = outcome
                .records
                .maps
                .iter()
                .chain(claims().flat_map(|claims| &claims.maps));
            let files = outcome
                .records
                .files
                .iter()
                .chain(claims().flat_map(|claims| &claims.files));
            let paths = Arc::make_mut(&mut all.paths);
            paths.extend(maps.filter(|map| map.sensitive).map(|map| map.path.clone()));
            paths.extend(files.filter(|file| file.sensitive).map(|file| file.path.clone()));
        }
        all
    }

    /// Masks the findings of a failed render. Its declarations are incomplete, so any map may be sensitive.
    pub(crate) fn mask_failure(&self, mut error: RenderError) -> RenderError {
        self.known.mask(&mut error.findings);
        for finding in error.findings.iter_mut().filter(|_| self.has_calls) {
            if mentioned_paths(finding).any(|path| path.starts_with("maps/")) {
                mask(&mut finding.message);
            }
        }
        error
    }
}

// === impl SensitivePaths ===

impl SensitivePaths {
    pub(crate) fn contains(&self, path: &str) -> bool {
        self.paths.iter().any(|own| own.as_str() == path)
    }

    pub(crate) fn mark(&self, files: &mut FileSet, records: &mut OrdMap<FilePath, Arc<FileRecord>>) {
        for path in self.paths.iter() {
            if let (Some(file), Some(record)) = (files.get_mut(path), records.get_mut(path)) {
                file.sensitive = true;
                if !record.sensitive {
                    Arc::make_mut(record).sensitive = true;
                }
            }
        }
    }

    /// Masks the quoted values in the findings about these files.
    pub(crate) fn mask(&self, findings: &mut [Finding]) {
        for finding in findings.iter_mut().filter(|_| !self.paths.is_empty()) {
            let is_in_template = matches!(finding.code, FindingCode::UnsafeValue | FindingCode::InvalidValue)
                && finding
                    .location
                    .as_ref()
                    .is_some_and(|location| self.templates.contains(&location.file));
            if is_in_template || mentioned_paths(finding).any(|path| self.paths.contains(path)) {
                mask(&mut finding.message);
            }
        }
    }
}

/// Returns the location's file and the words of the message. A path in backticks is the subject, not the place of a
/// quoted value.
fn mentioned_paths(finding: &Finding) -> impl Iterator<Item = &str> {
    let words = finding
        .message
        .split(' ')
        .map(|word| word.trim_end_matches([')', ':', ';', ',']));
    finding.location.iter().map(|location| &*location.file).chain(words)
}

/// Replaces everything between the first and the last backtick, because a value may itself contain backticks.
fn mask(message: &mut String) {
    if let (Some(first), Some(last)) = (message.find('`'), message.rfind('`'))
        && first < last
    {
        message.replace_range(first + 1..last, "***");
    }
}

fn name_map(error: Error, name: Option<&Value>) -> Error {
    let map = name.and_then(|name| path("maps", name.as_str()?).ok());
    let cause = failure::cause(&error)
        .filter(|_| !failure::is_quarantine(&error))
        .cloned();
    let (Some(map), Some(mut cause)) = (map, cause) else {
        return error;
    };
    // The error discards the unit's own declaration, which may be the only one.
    let is_own = with(|session| {
        session
            .records()
            .maps
            .iter()
            .any(|own| own.sensitive && own.path == map)
    });
    if is_own.unwrap_or(true) {
        mask(&mut cause.message);
    }
    cause.message.push_str(&format!(" (in {map})"));
    cause.into()
}
