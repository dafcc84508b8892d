//! The lines of haproxy.cfg.

use std::borrow::Cow;

use super::{FirstWord, Options, Words, first_word};

/// A line that has at least one word.
#[derive(Clone, Debug)]
pub struct Directive<'a> {
    line: u32,
    text: &'a [u8],
    keyword: Cow<'a, [u8]>,
    /// The offset of the line in the text that was read.
    pub(super) offset: usize,
}

/// Returns the directives of a text that starts at line `first_line`.
pub(super) fn directives(text: &[u8], first_line: u32) -> impl Iterator<Item = Directive<'_>> {
    let mut next_offset = 0;
    let ends = memchr::memchr_iter(b'\n', text).chain([text.len()]);
    ends.zip(first_line..).filter_map(move |(end, line)| {
        let offset = std::mem::replace(&mut next_offset, end + 1);
        Directive::new(line, &text[offset..end], offset)
    })
}

impl<'a> Directive<'a> {
    fn new(line: u32, text: &'a [u8], offset: usize) -> Option<Self> {
        let keyword = match first_word(text) {
            FirstWord::Nothing => return None,
            FirstWord::Plain(word) => word.into(),
            FirstWord::Quoted => split(line, text).get(0)?.to_owned().into(),
        };
        Some(Self {
            line,
            text,
            keyword,
            offset,
        })
    }

    /// Returns the 1-based line number.
    pub fn line(&self) -> u32 {
        self.line
    }

    /// Returns the first word. Test it before calling [`Directive::words`], which costs more.
    pub fn keyword(&self) -> &[u8] {
        &self.keyword
    }

    /// Splits the line into its words.
    pub fn words(&self) -> Words {
        split(self.line, self.text)
    }

    /// Reads the words after the first as options, as on a line `default-server` or `ssl-default-bind-options`.
    pub fn options(&self) -> Options {
        Options::from_words(&self.words(), 1)
    }
}

fn split(line: u32, text: &[u8]) -> Words {
    let mut words = Words::default();
    words.split(line, text);
    words
}
