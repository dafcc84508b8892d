//! Keeps the line break after a tag that follows text.
//!
//! The engine drops the line break after every statement and comment, so that a line with nothing but tags disappears.
//! That would also join two directives, and HAProxy reads the second as arguments of the first. Such a tag therefore
//! gets the marker `+` when its template is compiled.

use std::borrow::Cow;

use crate::tags::{Piece, Tag, pieces};

/// What becomes of the line break after a tag that follows text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LineBreaks {
    #[default]
    Kept,
    /// The meaning of the templates in a configuration that release 0.6 has retained.
    Dropped,
}

/// A line that ends in a tag without a marker, and keeps its line break.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptBreak {
    /// The number of the line, from 1.
    pub line: u32,
    /// The line without its indentation.
    pub text: String,
    pub next: NextLine,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextLine {
    Text,
    Blank,
    /// The template ends.
    Absent,
}

/// Returns the source of the snippet with a name.
pub type SnippetSources<'a, 'b> = &'b dyn Fn(&str) -> Option<&'a str>;

/// Follows the branches of a template, and finds the line breaks before which the output may be within a line.
struct LineTracker<'a, 'b> {
    source: &'a str,
    snippets: SnippetSources<'a, 'b>,
    is_mid_line: bool,
    blocks: Vec<OpenBlock>,
    /// The offsets of the line breaks to keep.
    kept: Vec<usize>,
}

enum OpenBlock {
    Branches {
        was_mid_line: bool,
        /// Whether an earlier branch may end within a line.
        ends_mid_line: bool,
        has_else: bool,
    },
    Loop {
        was_mid_line: bool,
        /// The dropped line break before the body's first text, which also precedes each further iteration.
        leading_break: Option<usize>,
        has_text: bool,
    },
    /// A macro or a `set` block, which prints nothing where it stands.
    Capture { was_mid_line: bool },
}

/// Returns the lines whose meaning depends on [`LineBreaks`].
pub fn kept_line_breaks<'a>(source: &'a str, snippets: SnippetSources<'a, '_>) -> Vec<KeptBreak> {
    let mut breaks = Vec::new();
    let mut line = 1;
    let mut counted = 0;
    for offset in LineTracker::run(source, snippets).kept {
        line += source[counted..offset].matches('\n').count();
        counted = offset;

        let text = source[..offset].rsplit('\n').next().unwrap_or_default();
        let next = match source[offset..].lines().nth(1) {
            None => NextLine::Absent,
            Some(next) if next.trim().is_empty() => NextLine::Blank,
            Some(_) => NextLine::Text,
        };
        breaks.push(KeptBreak {
            line: u32::try_from(line).unwrap_or(u32::MAX),
            text: text.trim().to_owned(),
            next,
        });
    }
    breaks
}

/// Adds the markers. The lines keep their numbers.
pub(crate) fn mark<'a>(source: &'a str, snippets: SnippetSources<'a, '_>) -> Cow<'a, str> {
    let kept = LineTracker::run(source, snippets).kept;
    if kept.is_empty() {
        return source.into();
    }

    let mut marked = String::with_capacity(source.len() + kept.len());
    let mut copied = 0;
    for offset in kept {
        let delimiter = offset - "%}".len();
        marked.push_str(&source[copied..delimiter]);
        marked.push('+');
        copied = delimiter;
    }
    (marked + &source[copied..]).into()
}

// === impl LineTracker ===

impl<'a, 'b> LineTracker<'a, 'b> {
    fn run(source: &'a str, snippets: SnippetSources<'a, 'b>) -> Self {
        let mut tracker = Self {
            source,
            snippets,
            is_mid_line: false,
            blocks: Vec::new(),
            kept: Vec::new(),
        };
        for piece in pieces(source) {
            match piece {
                Piece::Text(range) => tracker.read_text(range.start, range.end),
                Piece::Tag(tag) => tracker.read_tag(&tag),
                Piece::Comment => {}
            }
        }
        tracker.kept.sort_unstable();
        tracker.kept.dedup();
        tracker
    }

    fn read_text(&mut self, start: usize, end: usize) {
        let before = &self.source[..start];
        let after = &self.source[end..];
        let mut text = &self.source[start..end];
        if ["{%-", "{{-", "{#-"].iter().any(|marker| after.starts_with(marker)) {
            text = text.trim_end();
        }

        let ends_in = |delimiters: &[&str]| delimiters.iter().any(|delimiter| before.ends_with(delimiter));
        if ends_in(&["-%}", "-}}", "-#}"]) {
            text = text.trim_start();
        } else if ends_in(&["%}", "#}"])
            && !ends_in(&["+%}", "+#}"])
            && let Some(rest) = text.strip_prefix("\r\n").or_else(|| text.strip_prefix('\n'))
        {
            self.decide_break(start);
            text = rest;
        }

        if text.contains('\n') {
            self.print();
            self.is_mid_line = false;
        }
        if !text.rsplit('\n').next().unwrap_or_default().trim().is_empty() {
            self.print();
        }
    }

    fn decide_break(&mut self, offset: usize) {
        if self.is_mid_line {
            self.kept.push(offset);
            self.print();
            self.is_mid_line = false;
            return;
        }

        for block in self.printing_blocks() {
            if let OpenBlock::Loop {
                leading_break,
                has_text: false,
                ..
            } = block
            {
                leading_break.get_or_insert(offset);
            }
        }
    }

    fn print(&mut self) {
        self.is_mid_line = true;
        for block in self.printing_blocks() {
            if let OpenBlock::Loop { has_text, .. } = block {
                *has_text = true;
            }
        }
    }

    /// Returns the open blocks whose output gets the current text.
    fn printing_blocks(&mut self) -> impl Iterator<Item = &mut OpenBlock> {
        let innermost_first = self.blocks.iter_mut().rev();
        innermost_first.take_while(|block| !matches!(block, OpenBlock::Capture { .. }))
    }

    fn read_tag(&mut self, tag: &Tag<'_>) {
        let was_mid_line = self.is_mid_line;
        let is_set_block = tag.keyword == "set" && tag.position("=") == tag.tokens.len();
        match tag.keyword {
            "" => self.print(),
            "include" if self.includes_partial_line(tag) => self.print(),
            "if" => self.blocks.push(OpenBlock::Branches {
                was_mid_line,
                ends_mid_line: false,
                has_else: false,
            }),
            "for" => self.blocks.push(OpenBlock::Loop {
                was_mid_line,
                leading_break: None,
                has_text: false,
            }),
            keyword if keyword == "macro" || is_set_block => {
                self.blocks.push(OpenBlock::Capture { was_mid_line });
                self.is_mid_line = false;
            }
            "elif" | "else" => self.start_branch(tag.keyword),
            "endif" | "endfor" | "endmacro" | "endset" => self.close_block(),
            _ => {}
        }
    }

    /// Returns whether the tag names a snippet that may end without a line break.
    fn includes_partial_line(&self, tag: &Tag<'_>) -> bool {
        let snippet = tag.string(0).and_then(self.snippets);
        snippet.is_some_and(|source| LineTracker::run(source, &|_| None).is_mid_line)
    }

    fn start_branch(&mut self, keyword: &str) {
        match self.blocks.last_mut() {
            Some(OpenBlock::Branches {
                was_mid_line,
                ends_mid_line,
                has_else,
            }) => {
                *ends_mid_line |= self.is_mid_line;
                *has_else = keyword == "else";
                self.is_mid_line = *was_mid_line;
            }
            Some(OpenBlock::Loop { was_mid_line, .. }) => {
                let was_mid_line = *was_mid_line;
                self.close_block();
                self.blocks.push(OpenBlock::Branches {
                    was_mid_line,
                    ends_mid_line: self.is_mid_line,
                    has_else: true,
                });
                self.is_mid_line = was_mid_line;
            }
            _ => {}
        }
    }

    fn close_block(&mut self) {
        match self.blocks.pop() {
            Some(OpenBlock::Branches {
                was_mid_line,
                ends_mid_line,
                has_else,
            }) => self.is_mid_line |= ends_mid_line || (was_mid_line && !has_else),
            Some(OpenBlock::Loop {
                was_mid_line,
                leading_break,
                ..
            }) => {
                if self.is_mid_line {
                    self.kept.extend(leading_break);
                }
                self.is_mid_line |= was_mid_line;
            }
            Some(OpenBlock::Capture { was_mid_line }) => self.is_mid_line = was_mid_line,
            None => {}
        }
    }
}
