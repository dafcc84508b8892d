//! Finds request paths for the path of a rule.

use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use regex::bytes::RegexBuilder;
use regex_syntax::{
    ParserBuilder,
    hir::{Class, Hir, HirKind},
};

use super::SAMPLE;

/// Percent-encoded request paths.
#[derive(Debug, Default)]
pub(super) struct SamplePaths {
    pub(super) matching: Vec<String>,
    /// Paths at the boundary of the rule, where controllers tend to disagree.
    pub(super) neighbours: Vec<String>,
}

/// How a controller reads the path of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathSyntax {
    Literal,
    Regex,
    /// Another Ingress of the host, or a global setting, can turn on regular expressions.
    Either,
}

const METACHARACTERS: [char; 12] = ['^', '$', '*', '+', '?', '(', ')', '[', ']', '{', '|', '\\'];
const ENCODED: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'<')
    .add(b'>')
    .add(b'?')
    .add(b'[')
    .add(b'\\')
    .add(b']')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');
const MAX_SAMPLES: usize = 6;
const MAX_CANDIDATES: usize = 64;
const MAX_PATH_BYTES: usize = 2048;

/// Returns request paths that a path or a pattern matches, and then those at its boundary.
pub fn sample_paths(path: &str, is_pattern: bool) -> Vec<String> {
    let SamplePaths { matching, neighbours } = SamplePaths::for_path(
        path,
        if is_pattern {
            PathSyntax::Regex
        } else {
            PathSyntax::Literal
        },
    );
    [matching, neighbours].concat()
}

// === impl SamplePaths ===

impl SamplePaths {
    pub(super) fn for_path(path: &str, syntax: PathSyntax) -> Self {
        let path = if path.is_empty() { "/" } else { path };
        let mut samples = Self::default();
        if syntax == PathSyntax::Literal || !path.contains(METACHARACTERS) {
            samples.matching.extend(encode(path.as_bytes()));
        } else {
            samples.matching = regex_samples(path).unwrap_or_default();
            let prefix = path
                .trim_start_matches('^')
                .split(METACHARACTERS)
                .next()
                .unwrap_or_default();
            samples
                .neighbours
                .extend(encode(prefix.trim_end_matches('.').as_bytes()));
            if syntax == PathSyntax::Either {
                samples.neighbours.extend(encode(path.as_bytes()));
            }
        }
        if let Some(first) = samples.matching.first() {
            let stem = first.trim_end_matches('/');
            samples.neighbours.push(format!("{stem}/{SAMPLE}"));
            if !stem.is_empty() {
                samples
                    .neighbours
                    .extend([stem.to_owned(), format!("{stem}/"), format!("{stem}-{SAMPLE}")]);
            }
        }
        samples
    }
}

fn encode(path: &[u8]) -> Option<String> {
    (path.starts_with(b"/") && path.len() <= MAX_PATH_BYTES).then(|| percent_encode(path, ENCODED).to_string())
}

/// Returns paths that `pattern` matches. Returns `None` for syntax that only PCRE has, such as a lookahead.
fn regex_samples(pattern: &str) -> Option<Vec<String>> {
    let parsed = ParserBuilder::new()
        .unicode(false)
        .utf8(false)
        .build()
        .parse(pattern)
        .ok()?;
    let regex = RegexBuilder::new(&format!("^(?:{pattern})$"))
        .unicode(false)
        .build()
        .ok()?;
    let mut found = Vec::new();
    for candidate in candidates(&parsed) {
        // A pattern such as `.*` has no slash of its own.
        let path = if candidate.starts_with(b"/") {
            candidate
        } else {
            [vec![b'/'], candidate].concat()
        };
        found.extend(encode(&path).filter(|encoded| regex.is_match(&path) && !found.contains(encoded)));
    }
    found.truncate(MAX_SAMPLES);
    Some(found)
}

/// Returns short texts for each branch of a pattern. They ignore anchors, so some may not match.
fn candidates(pattern: &Hir) -> Vec<Vec<u8>> {
    match pattern.kind() {
        HirKind::Empty | HirKind::Look(_) => vec![Vec::new()],
        HirKind::Literal(literal) => vec![literal.0.to_vec()],
        HirKind::Class(class) => member(class).map(|byte| vec![byte]).into_iter().collect(),
        HirKind::Capture(capture) => candidates(&capture.sub),
        HirKind::Alternation(branches) => limited(branches.iter().flat_map(candidates)),
        HirKind::Concat(parts) => parts.iter().fold(vec![Vec::new()], |heads, part| {
            let tails = candidates(part);
            limited(
                tails
                    .iter()
                    .flat_map(|tail| heads.iter().map(move |head| [&head[..], tail].concat())),
            )
        }),
        HirKind::Repetition(repetition) => {
            let count = (repetition.min as usize).clamp(1, MAX_PATH_BYTES);
            let repeated = candidates(&repetition.sub).into_iter().map(|text| text.repeat(count));
            limited((repetition.min == 0).then(Vec::new).into_iter().chain(repeated))
        }
    }
}

fn limited(texts: impl Iterator<Item = Vec<u8>>) -> Vec<Vec<u8>> {
    texts
        .take(MAX_CANDIDATES)
        .filter(|text| text.len() <= MAX_PATH_BYTES)
        .collect()
}

/// Returns a member of a class, preferably a letter or digit.
fn member(class: &Class) -> Option<u8> {
    let contains = |byte: &u8| match class {
        Class::Bytes(class) => class.iter().any(|range| (range.start()..=range.end()).contains(byte)),
        Class::Unicode(class) => class
            .iter()
            .any(|range| (range.start()..=range.end()).contains(&char::from(*byte))),
    };
    (b'a'..=b'z').chain(b'0'..=b'9').chain(b'!'..=b'~').find(contains)
}
