//! Validates map files and pattern lists, as loaded by `map_…(FILE)` and `-f FILE`.
//!
//! HAProxy rejects patterns that it cannot parse. It does not report entries that an earlier entry shadows, or lines
//! that it interprets differently than the author intended.
#![forbid(unsafe_code)]

mod addresses;
mod config;
mod duplicates;
mod entries;
mod numbers;
mod patterns;
mod shadows;
mod usage;
mod values;

use common::Findings;
use haptic_plugin_sdk::{AuxiliaryFile, AuxiliaryFileValidator, File, PluginError, Position, Report};

use crate::{
    config::{Config, FileFormat, FileUse, Match, Severity},
    entries::{Entries, Entry, LineLimit},
};

/// The map and pattern list validator.
pub struct Maps {
    config: Config,
}

/// The shared state for checking one use of a file.
pub(crate) struct Inspection<'a> {
    pub(crate) file: &'a File,
    pub(crate) entries: &'a Entries<'a>,
    pub(crate) usage: FileUse,
    pub(crate) config: &'a Config,
    pub(crate) findings: &'a mut Findings,
}

impl AuxiliaryFileValidator for Maps {
    type Config = Config;

    fn new(config: Config) -> Result<Self, String> {
        config.check()?;
        Ok(Self { config })
    }

    fn validate(&self, request: &AuxiliaryFile) -> Result<Report, PluginError> {
        let file = &request.file;
        let mut findings = Findings::default();
        if u32::try_from(file.size()).is_err() {
            return Err(PluginError::new(format!(
                "{} is larger than 4 GiB; exclude it from `files`",
                file.path()
            )));
        }
        let content = file.read_all();
        let limit = LineLimit::new(self.config.buffer_bytes, &request.data_files);
        for (index, usage) in self.uses(file, &request.data_files).into_iter().enumerate() {
            // Report line-level findings only once, even if the file has several uses.
            let mut discarded = Findings::default();
            let lines = if index == 0 { &mut findings } else { &mut discarded };
            let entries = Entries::read(file, &content, usage, &limit, lines);
            Inspection {
                file,
                entries: &entries,
                usage,
                config: &self.config,
                findings: &mut findings,
            }
            .run();
        }
        Ok(findings.finish(|| file.whole()))
    }
}

impl Maps {
    /// Determines how the file is used: from the plugin's configuration, else from `haproxy.cfg`, else from its name.
    fn uses(&self, file: &File, data_files: &[File]) -> Vec<FileUse> {
        if let Some(usage) = self.config.find_use(file.path()) {
            return vec![usage];
        }
        let found = usage::uses(file.path(), data_files);
        if found.is_empty() {
            vec![FileUse::by_name(file.path())]
        } else {
            found
        }
    }
}

// === impl Inspection ===

impl Inspection<'_> {
    fn run(mut self) {
        match self.usage.matching {
            Some(Match::Ip) => addresses::check(&mut self),
            Some(Match::Int | Match::Len) => numbers::check(&mut self),
            Some(Match::Bool) => {}
            Some(matching) => {
                patterns::check(&mut self, matching);
                duplicates::check(&mut self);
                shadows::check(&mut self, matching);
            }
            None => duplicates::check(&mut self),
        }
        if self.usage.kind == FileFormat::Map {
            values::check(&mut self);
        }
        if self.usage.sorted {
            self.sorted();
        }
    }

    pub(crate) fn key_position(&self, entry: Entry) -> Position {
        Position::at(self.file.path(), entry.line(), self.entries.column(entry))
    }

    /// Returns the key as text for a message, truncated to 200 bytes.
    pub(crate) fn key_text(&self, entry: Entry) -> String {
        let key = self.entries.key(entry);
        let text = String::from_utf8_lossy(&key[..key.len().min(200)]).into_owned();
        if key.len() > 200 { text + "…" } else { text }
    }

    pub(crate) fn error(&mut self, entry: Entry, message: impl Into<String>) {
        self.findings.error(self.key_position(entry), message);
    }

    pub(crate) fn warn(&mut self, entry: Entry, message: impl Into<String>) {
        self.findings.warn(self.key_position(entry), message);
    }

    /// Adds a finding with the given severity.
    pub(crate) fn report(&mut self, severity: Severity, entry: Entry, message: impl FnOnce(&Self) -> String) {
        match severity {
            Severity::Ignore => {}
            Severity::Warning => self.warn(entry, message(self)),
            Severity::Error => self.error(entry, message(self)),
        }
    }

    /// Reports that `shadowed` can never match because `first` matches before it.
    pub(crate) fn unreachable(&mut self, shadowed: Entry, first: Entry, reason: &str) {
        self.report(self.config.unreachable, shadowed, |inspection| {
            let key = inspection.key_text(shadowed);
            let line = first.line();
            let other = inspection.key_text(first);
            format!(
                "`{key}` is unreachable because `{other}` on line {line} {reason}; remove one of them, or move this \
                 one up"
            )
        });
    }

    fn sorted(&mut self) {
        let pairs = self.entries.list().windows(2);
        let unsorted = |pair: &&[Entry]| self.entries.key(pair[0]) > self.entries.key(pair[1]);
        let Some(pair) = pairs.into_iter().find(unsorted) else {
            return;
        };
        let before = self.key_text(pair[0]);
        let line = pair[0].line();
        let message =
            format!("the file is not sorted: this key belongs before `{before}` on line {line}; sort it bytewise");
        self.warn(pair[1], message);
    }
}

haptic_plugin_sdk::export! { auxiliary_file: Maps }
haptic_plugin_sdk::schemas! { config: Config }

#[cfg(test)]
mod tests;
