//! The crt-lists of `bind` lines. Options in brackets override the line's options for one certificate.

use std::collections::BTreeSet;

use super::{Options, TlsBounds, is_blank, options::Word, words::Expansion};
use crate::{File, Lines};

/// The options in a crt-list.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CrtList {
    /// Its path among the request's files.
    pub path: String,
    /// The bounds of each entry that sets one.
    pub tls_bounds: Vec<TlsBounds>,
    /// Each distinct set of options that an entry has.
    pub options: Vec<Options>,
}

impl CrtList {
    /// Reads the file whose path is the end of `name`, which may be absolute.
    pub(super) fn find(files: &[File], name: &str) -> Option<Self> {
        let file = files.iter().find(|file| {
            let directory = name.strip_suffix(file.path());
            directory.is_some_and(|directory| directory.is_empty() || directory.ends_with('/'))
        })?;

        let mut list = Self {
            path: file.path().to_owned(),
            tls_bounds: Vec::new(),
            options: Vec::new(),
        };
        let mut seen = BTreeSet::new();
        let mut lines = Lines::of(file);
        while let Some(line) = lines.next_line() {
            let options = Options::parse(line.number, bracketed_words(line.text));
            let bounds = options.tls_bounds();
            if bounds != TlsBounds::default() {
                list.tls_bounds.push(bounds);
            }

            let words: Vec<_> = bracketed_words(line.text).map(|word| word.text.to_vec()).collect();
            if !options.is_empty() && seen.insert(words) {
                list.options.push(options);
            }
        }
        Some(list)
    }
}

/// Returns the words between a line's brackets. A crt-list has neither quotes nor escapes.
fn bracketed_words(line: &[u8]) -> impl Iterator<Item = Word<'_>> {
    let is_comment = line.iter().find(|byte| !is_blank(**byte)) == Some(&b'#');
    let mut offset = match memchr::memchr(b'[', line) {
        Some(bracket) if !is_comment => bracket + 1,
        _ => line.len(),
    };
    let rest = &line[offset..];
    let inside = &rest[..memchr::memchr(b']', rest).unwrap_or(rest.len())];

    inside.split(|byte| is_blank(*byte)).filter_map(move |text| {
        let column = u32::try_from(offset + 1).unwrap_or(u32::MAX);
        offset += text.len() + 1;
        (!text.is_empty()).then_some(Word {
            text,
            column,
            expansion: Expansion::Literal,
        })
    })
}
