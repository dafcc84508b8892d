//! The minimum TLS version rule.

use std::collections::BTreeMap;

use common::{Findings, Words};
use haptic_plugin_sdk::{File, Position};
use serde::Deserialize;

use crate::{certificates, section::Section};

/// A TLS version, named as in HAProxy's configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) enum TlsVersion {
    #[serde(rename = "SSLv3")]
    Ssl3,
    #[serde(rename = "TLSv1.0")]
    Tls10,
    #[serde(rename = "TLSv1.1")]
    Tls11,
    #[serde(rename = "TLSv1.2")]
    Tls12,
    #[serde(rename = "TLSv1.3")]
    Tls13,
}

/// HAProxy's minimum version if none is configured.
const HAPROXY_DEFAULT: TlsVersion = TlsVersion::Tls12;

#[derive(Clone, Copy)]
pub(crate) struct TlsRule {
    minimum: TlsVersion,
}

/// The state of the rule while a file is read. Listeners without an explicit minimum are checked at the end, when the
/// global default is known.
pub(crate) struct TlsInspection<'a> {
    minimum: TlsVersion,
    file: &'a File,
    default: TlsVersionOptions,
    implicit_listeners: Vec<(Position, TlsVersionOptions)>,
    /// Each crt-list, with the line of the first `bind` that references it.
    lists: BTreeMap<String, u32>,
}

/// The version options of a line.
#[derive(Clone, Copy, Default)]
struct TlsVersionOptions {
    minimum: Option<TlsVersion>,
    has_maximum: bool,
    /// Whether `no-tlsv12` is set. HAProxy ignores it if a minimum or maximum applies.
    excludes_tls12: bool,
}

/// Keywords whose argument is a free name, which could be mistaken for a keyword.
const NAMING: [&[u8]; 7] = [
    b"crt",
    b"crt-list",
    b"group",
    b"interface",
    b"name",
    b"namespace",
    b"user",
];

// === impl TlsRule ===

impl TlsRule {
    pub(crate) fn new(minimum: TlsVersion) -> Self {
        Self { minimum }
    }

    pub(crate) fn check(self, file: &File) -> TlsInspection<'_> {
        TlsInspection {
            minimum: self.minimum,
            file,
            default: TlsVersionOptions::default(),
            implicit_listeners: Vec::new(),
            lists: BTreeMap::new(),
        }
    }
}

// === impl TlsInspection ===

impl TlsInspection<'_> {
    pub(crate) fn observe(&mut self, section: Section, words: &Words, findings: &mut Findings) {
        match words.get(0) {
            Some(b"ssl-default-bind-options") if section == Section::Global => {
                self.default = versions(words, self.minimum, self.file, findings).over(self.default);
            }
            Some(b"bind") if keywords(words).any(|(_, word)| word == b"ssl") && !is_quic(words) => {
                for (index, _) in keywords(words).filter(|(_, word)| *word == b"crt-list") {
                    self.lists.entry(words.text(index + 1)).or_insert(words.line());
                }
                let versions = versions(words, self.minimum, self.file, findings);
                if versions.minimum.is_none() {
                    self.implicit_listeners.push((words.position(0, self.file), versions));
                }
            }
            // `ssl-f-use` adds a certificate to the section's binds, and inherits their versions unless it sets its
            // own.
            Some(b"ssl-f-use") => {
                versions(words, self.minimum, self.file, findings);
            }
            _ => {}
        }
    }

    /// Checks the listeners without an explicit minimum, and the referenced crt-lists in `files`.
    pub(crate) fn finish(self, files: &[File], findings: &mut Findings) {
        let minimum = self.minimum.name();
        for (position, versions) in self.implicit_listeners {
            let oldest = versions.over(self.default).oldest();
            if oldest < self.minimum {
                let default = oldest.name();
                findings.error(
                    position,
                    format!(
                        "this listener accepts {default} and later, but the minimum allowed version is {minimum}; \
                         set `ssl-min-ver {minimum}` here or in `ssl-default-bind-options`"
                    ),
                );
            }
        }
        for (list, bind) in self.lists {
            let named = |file: &&File| {
                list.strip_suffix(file.path())
                    .is_some_and(|rest| rest.is_empty() || rest.ends_with('/'))
            };
            if let Some(file) = files.iter().find(named) {
                certificates::check(file, bind, self.minimum, findings);
            }
        }
    }
}

/// Returns whether a line that starts with `word` can affect TLS versions.
pub(crate) fn may_match(word: &[u8]) -> bool {
    matches!(word, b"bind" | b"ssl-default-bind-options" | b"ssl-f-use")
}

/// Returns whether all addresses of a `bind` line use QUIC, which requires TLS 1.3 whatever the options allow.
fn is_quic(words: &Words) -> bool {
    words
        .text(1)
        .split(',')
        .all(|address| address.starts_with("quic4@") || address.starts_with("quic6@"))
}

/// Iterates over the options of a line with their indices, without an address and the arguments of [`NAMING`].
fn keywords(words: &Words) -> impl Iterator<Item = (usize, &[u8])> {
    let mut is_argument = words.get(0) == Some(b"bind");
    words.iter().enumerate().skip(1).filter(move |(_, word)| {
        let is_keyword = !is_argument;
        is_argument = is_keyword && NAMING.contains(word);
        is_keyword
    })
}

/// Returns the version options of the line. A version that is too old is reported here and then treated as `minimum`,
/// so that it is reported only once.
fn versions(words: &Words, minimum: TlsVersion, file: &File, findings: &mut Findings) -> TlsVersionOptions {
    // The last lower and upper bound, each with the index of its word.
    let mut lower = None;
    let mut upper = None;
    let mut excludes_tls12 = false;
    for (index, word) in keywords(words) {
        let argument = || {
            words
                .get(index + 1)
                .and_then(TlsVersion::named)
                .map(|version| (index + 1, version))
        };
        match (word, TlsVersion::forced(word)) {
            (b"ssl-min-ver", _) => lower = argument().or(lower),
            (b"ssl-max-ver", _) => upper = argument().or(upper),
            (b"no-tlsv12", _) => excludes_tls12 = true,
            (_, Some(version)) => (lower, upper) = (Some((index, version)), Some((index, version))),
            _ => {}
        }
    }
    for (index, version) in lower.into_iter().chain(upper.filter(|_| upper != lower)) {
        if version < minimum {
            findings.error(words.position(index, file), version.too_old(minimum));
        }
    }
    TlsVersionOptions {
        minimum: lower.map(|(_, version)| version.max(minimum)),
        has_maximum: upper.is_some(),
        excludes_tls12,
    }
}

// === impl TlsVersionOptions ===

impl TlsVersionOptions {
    /// Applies these options on top of `base`.
    fn over(self, base: Self) -> Self {
        Self {
            minimum: self.minimum.or(base.minimum),
            has_maximum: self.has_maximum || base.has_maximum,
            excludes_tls12: self.excludes_tls12 || base.excludes_tls12,
        }
    }

    /// Returns the oldest version that a listener with these options accepts.
    fn oldest(self) -> TlsVersion {
        self.minimum.unwrap_or(if self.excludes_tls12 && !self.has_maximum {
            TlsVersion::Tls13
        } else {
            HAPROXY_DEFAULT
        })
    }
}

// === impl TlsVersion ===

impl TlsVersion {
    const ALL: [Self; 5] = [Self::Ssl3, Self::Tls10, Self::Tls11, Self::Tls12, Self::Tls13];

    /// Returns the error message for a version older than `minimum`.
    pub(crate) fn too_old(self, minimum: Self) -> String {
        let version = self.name();
        let minimum = minimum.name();
        format!("{version} is older than the minimum allowed version, {minimum}; set `ssl-min-ver {minimum}`")
    }

    fn name(self) -> &'static str {
        match self {
            Self::Ssl3 => "SSLv3",
            Self::Tls10 => "TLSv1.0",
            Self::Tls11 => "TLSv1.1",
            Self::Tls12 => "TLSv1.2",
            Self::Tls13 => "TLSv1.3",
        }
    }

    pub(crate) fn named(word: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|version| version.name().as_bytes() == word)
    }

    /// Returns the version that a `force-…` keyword selects.
    fn forced(word: &[u8]) -> Option<Self> {
        match word.strip_prefix(b"force-")? {
            b"sslv3" => Some(Self::Ssl3),
            b"tlsv10" => Some(Self::Tls10),
            b"tlsv11" => Some(Self::Tls11),
            b"tlsv12" => Some(Self::Tls12),
            b"tlsv13" => Some(Self::Tls13),
            _ => None,
        }
    }
}
