//! Finds where the configuration refers to changed files.
//!
//! Templates can write a path as plain text, so no record lists these references. The search looks at a word and the
//! keyword before it, without parsing. A reference that it does not recognise leads to a reload. Only the
//! lines that contain a file's name or a relevant keyword are split into words.

use std::{
    cell::OnceCell,
    collections::{BTreeSet, HashMap},
};

use haptic_model::{File, FileKind, FilePath};
use memchr::{memchr, memmem::Finder, memrchr};

use crate::plan::DiffInput;

/// Keywords that load a file into a store that the runtime API can update.
const STORE_KEYWORDS: &[&str] = &["ca-file", "ca-verify-file", "crl-file", "crt", "default-crt"];

/// Every store keyword, `issuers-chain-path` and every certificate source of a bind contains one of these.
const KEYWORD_FRAGMENTS: &[&str] = &["crt", "-file", "-chain-path"];

/// Maximum number of files that are searched for one by one. Beyond it, splitting every line once is cheaper.
const MAX_SEARCHES: usize = 32;

/// The way in which the configuration uses a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    /// `-f PATH` in an ACL.
    Patterns,
    /// `crt PATH`, `ca-file PATH` or a similar keyword.
    Store,
    /// `crt DIRECTORY`, which loads every certificate in the directory.
    Directory,
    Other,
}

/// A `bind` line that loads certificates.
#[derive(Debug, Default)]
pub(super) struct TlsBind<'a> {
    pub(super) line: &'a str,
    /// In the order in which HAProxy loads them.
    pub(super) sources: Vec<CertificateSource<'a>>,
    pub(super) strict_sni: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CertificateSource<'a> {
    Crt(&'a str),
    DefaultCrt(&'a str),
    CrtList(&'a str),
}

/// The references to a set of files. The text is searched on demand, so changes to endpoints and loaded maps never
/// incur that cost.
pub(super) struct References<'a> {
    input: DiffInput<'a>,
    paths: BTreeSet<&'a FilePath>,
    /// The files of the kinds that can contain references.
    texts: OnceCell<Vec<&'a File>>,
    /// The references by the last component of the path. Used only beyond [`MAX_SEARCHES`].
    by_name: OnceCell<HashMap<&'a str, Vec<Reference<'a>>>>,
    index: OnceCell<Index<'a>>,
}

#[derive(Default)]
struct Index<'a> {
    /// Arguments of store keywords that are not files of the set.
    directories: Vec<Reference<'a>>,
    binds: Vec<TlsBind<'a>>,
}

#[derive(Clone, Copy)]
struct Reference<'a> {
    keyword: &'a str,
    word: &'a str,
    /// The kind of the file that contains the reference.
    within: FileKind,
}

// === impl References ===

impl<'a> References<'a> {
    pub(super) fn new(input: DiffInput<'a>, paths: BTreeSet<&'a FilePath>) -> Self {
        Self {
            input,
            paths,
            texts: OnceCell::new(),
            by_name: OnceCell::new(),
            index: OnceCell::new(),
        }
    }

    /// Returns whether `path` is among the paths given to [`Self::new`].
    pub(super) fn covers(&self, path: &FilePath) -> bool {
        self.paths.contains(path)
    }

    /// Returns one usage for each reference to `path`, which must be among the paths given to [`Self::new`].
    pub(super) fn usages(&self, path: &FilePath, kind: FileKind) -> Vec<Usage> {
        let index = self.index();
        let (directory, name) = path.as_str().rsplit_once('/').unwrap_or(("", path.as_str()));
        let is_tls = matches!(kind, FileKind::Cert | FileKind::Ca | FileKind::Crl);
        let named = self.named(name).into_iter().filter_map(|reference| {
            let exact = reference.word == path.as_str();
            // `crt-base` and `ca-base` supply the directory of TLS files, and a script can build any path.
            let bare = reference.word == name;
            let unrelated = if bare {
                !is_tls && reference.within == FileKind::Config
            } else {
                self.input.next.files.contains_key(reference.word)
            };
            match reference.keyword {
                _ if unrelated && !exact => None,
                "-f" if exact => Some(Usage::Patterns),
                keyword if (exact || bare) && STORE_KEYWORDS.contains(&keyword) => Some(Usage::Store),
                _ => Some(Usage::Other),
            }
        });
        let enclosing = index
            .directories
            .iter()
            .filter(|listed| last_component(listed.word) == last_component(directory));
        let enclosing = enclosing.map(|directory| {
            if directory.keyword.ends_with("crt") {
                Usage::Directory
            } else {
                Usage::Other
            }
        });
        named.chain(enclosing).collect()
    }

    /// Returns whether the worker has loaded `path` as ACL patterns and uses it for nothing else.
    pub(super) fn is_only_patterns(&self, path: &FilePath, kind: FileKind) -> bool {
        self.input.baseline.inventory.patterns.contains(path) && {
            let usages = self.usages(path, kind);
            !usages.is_empty() && usages.iter().all(|usage| *usage == Usage::Patterns)
        }
    }

    pub(super) fn binds(&self) -> &[TlsBind<'a>] {
        &self.index().binds
    }

    pub(super) fn crt_lists(&self) -> impl Iterator<Item = &'a File> {
        self.texts()
            .iter()
            .copied()
            .filter(|file| file.kind == FileKind::CrtList)
    }

    fn texts(&self) -> &[&'a File] {
        let is_text = |file: &&File| matches!(file.kind, FileKind::Config | FileKind::General | FileKind::CrtList);
        self.texts
            .get_or_init(|| self.input.files.values().filter(is_text).collect())
    }

    /// Returns the files whose references no record lists.
    fn searched(&self) -> impl Iterator<Item = &'a File> {
        let records = &self.input.next.files;
        self.texts().iter().copied().filter(move |file| {
            file.kind != FileKind::CrtList || records.get(&file.path).is_none_or(|record| record.entries.is_opaque())
        })
    }

    /// Returns the words whose last component is `name`.
    fn named(&self, name: &str) -> Vec<Reference<'a>> {
        if self.paths.len() > MAX_SEARCHES {
            return self.by_name().get(name).cloned().unwrap_or_default();
        }
        let finders = [Finder::new(name)];
        let mut found = Vec::new();
        for file in self.searched() {
            let lines = file
                .content
                .chunks()
                .flat_map(|chunk| lines_with(chunk, &finders))
                .flat_map(statements);
            let all = lines.flat_map(|line| references(line, file.kind));
            found.extend(all.filter(|reference| last_component(reference.word) == name));
        }
        found
    }

    fn by_name(&self) -> &HashMap<&'a str, Vec<Reference<'a>>> {
        self.by_name.get_or_init(|| {
            let mut by_name: HashMap<_, _> = self
                .paths
                .iter()
                .map(|&path| (last_component(path.as_str()), Vec::new()))
                .collect();
            for file in self.searched() {
                for reference in file
                    .content
                    .chunks()
                    .flat_map(statements)
                    .flat_map(|line| references(line, file.kind))
                {
                    if let Some(found) = by_name.get_mut(last_component(reference.word)) {
                        found.push(reference);
                    }
                }
            }
            by_name
        })
    }

    fn index(&self) -> &Index<'a> {
        self.index.get_or_init(|| {
            let finders: Vec<_> = KEYWORD_FRAGMENTS.iter().copied().map(Finder::new).collect();
            let mut index = Index::default();
            for file in self.searched() {
                // A crt-list names its certificates without a keyword.
                let is_list = file.kind == FileKind::CrtList;
                let parts = file.content.chunks().flat_map(|chunk| {
                    if is_list {
                        vec![chunk]
                    } else {
                        lines_with(chunk, &finders)
                    }
                });
                for line in parts.flat_map(statements) {
                    self.search(line, file.kind, &mut index);
                }
            }
            index
        })
    }

    fn search(&self, line: &'a str, within: FileKind, index: &mut Index<'a>) {
        index
            .directories
            .extend(references(line, within).filter(|Reference { keyword, word, .. }| {
                let takes_directory = STORE_KEYWORDS.contains(keyword) || *keyword == "issuers-chain-path";
                takes_directory && !self.input.next.files.contains_key(*word)
            }));
        if within == FileKind::Config && words(line).next() == Some("bind") {
            // A dual-stack listener has two lines with the same certificates.
            let is_new = |bind: &TlsBind<'_>| index.binds.last().is_none_or(|last| !last.repeats(bind));
            let bind = TlsBind::parse(line).filter(is_new);
            index.binds.extend(bind);
        }
    }
}

// === impl TlsBind ===

impl<'a> TlsBind<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let line = line.split('#').next().unwrap_or_default();
        let mut bind = Self {
            line,
            ..Self::default()
        };
        let mut words = words(line);
        while let Some(word) = words.next() {
            match word {
                "crt" => bind.sources.extend(words.next().map(CertificateSource::Crt)),
                "default-crt" => bind.sources.extend(words.next().map(CertificateSource::DefaultCrt)),
                "crt-list" => bind.sources.extend(words.next().map(CertificateSource::CrtList)),
                // The agent's fallback certificate has no names and never changes, so it only displaces the implicit default.
                "strict-sni" | "HAPTIC_FALLBACK_TLS" => bind.strict_sni = true,
                "no-strict-sni" => bind.strict_sni = false,
                _ => {}
            }
        }
        (!bind.sources.is_empty()).then_some(bind)
    }

    /// Returns whether the lines differ only in their addresses.
    fn repeats(&self, other: &Self) -> bool {
        let options = |line: &'_ str| {
            line.split_whitespace()
                .skip(2)
                .filter(|word| *word != "v6only")
                .collect::<String>()
        };
        options(self.line) == options(other.line)
    }

    /// Returns whether the first entry of `list` can be this bind's implicit default certificate.
    pub(super) fn takes_default_from(&self, list: &FilePath) -> bool {
        let mut leading = self
            .sources
            .iter()
            .take_while(|source| matches!(source, CertificateSource::CrtList(_)));
        !self.strict_sni && leading.any(|source| *source == CertificateSource::CrtList(list.as_str()))
    }

    pub(super) fn loads(&self, list: &FilePath) -> bool {
        self.sources.contains(&CertificateSource::CrtList(list.as_str()))
    }
}

/// Returns the lines that contain a match of any finder, in order and with their line breaks.
fn lines_with<'a>(text: &'a [u8], finders: &[Finder<'_>]) -> Vec<&'a [u8]> {
    let mut lines = BTreeSet::new();
    for finder in finders {
        let mut end = 0;
        while let Some(offset) = finder.find(&text[end..]) {
            let found = end + offset;
            let start = memrchr(b'\n', &text[..found]).map_or(0, |newline| newline + 1);
            end = memchr(b'\n', &text[found..]).map_or(text.len(), |newline| found + newline + 1);
            lines.insert((start, end));
        }
    }
    lines.into_iter().map(|(start, end)| &text[start..end]).collect()
}

/// Returns the lines that are not comments, without their indentation. Invalid UTF-8 ends a line.
fn statements(text: &[u8]) -> impl Iterator<Item = &str> {
    let lines = text.utf8_chunks().flat_map(|chunk| chunk.valid().lines());
    lines.map(str::trim_start).filter(|line| !line.starts_with('#'))
}

/// Returns each word of a line with the word before it.
fn references(line: &str, within: FileKind) -> impl Iterator<Item = Reference<'_>> {
    // The first word of a crt-list line is a certificate.
    let mut keyword = if within == FileKind::CrtList { "crt" } else { "" };
    words(line).map(move |word| Reference {
        keyword: std::mem::replace(&mut keyword, word),
        word,
        within,
    })
}

/// Splits a line at every character that a [`FilePath`] cannot contain.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let separates = |c: char| !(c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '/'));
    line.split(separates).filter(|word| !word.is_empty())
}

fn last_component(path: &str) -> &str {
    path.trim_end_matches('/').rsplit('/').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fragments_cover_every_keyword() {
        for keyword in STORE_KEYWORDS.iter().chain(&["issuers-chain-path", "crt-list"]) {
            assert!(
                KEYWORD_FRAGMENTS.iter().any(|fragment| keyword.contains(fragment)),
                "{keyword}"
            );
        }
    }

    #[test]
    fn only_matching_lines_are_split() {
        for size in [10, 10_000] {
            let servers = "  server s 10.0.0.1:80\n".repeat(size);
            let text = format!("ca-file a\r\n{servers}  bind :1 crt b crt c crl-file d\n{servers}crt e");
            let lines = lines_with(text.as_bytes(), &["crt", "-file"].map(Finder::new));
            let lines: Vec<_> = lines.into_iter().flat_map(statements).collect();
            assert_eq!(lines, ["ca-file a", "bind :1 crt b crt c crl-file d", "crt e"]);
        }
    }
}
