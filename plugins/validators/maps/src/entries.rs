//! Parses a file's entries as HAProxy does, and reports lines that HAProxy interprets unexpectedly.

use std::cell::OnceCell;

use common::{DEFAULT_BUFFER_BYTES, Findings};
use haptic_plugin_sdk::{File, Position};

use crate::config::{FileFormat, FileUse, Match};

/// The value 1 in each of eight bytes.
const ONE_PER_BYTE: u64 = u64::MAX / 0xff;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The entries of a file in order, borrowing its content.
pub(crate) struct Entries<'a> {
    content: &'a [u8],
    list: Vec<Entry>,
    has_hash: bool,
}

/// The offsets of an entry's key and line end. It is kept small because a file may have a million entries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    line: u32,
    start: u32,
    length: u32,
    /// The end of the part of the line that HAProxy reads.
    end: u32,
}

/// The limit on the length of a line, which is HAProxy's buffer size.
pub(crate) struct LineLimit<'a> {
    configured: Option<u64>,
    data_files: &'a [File],
    /// The size in `haproxy.cfg`, which is read only for a line that exceeds the default size.
    rendered: OnceCell<Option<u64>>,
}

/// The line being parsed.
struct Line<'a> {
    file: &'a File,
    number: u32,
    text: &'a [u8],
    marks: LineOffsets,
}

/// Offsets of interest in a line.
#[derive(Clone, Copy)]
struct LineOffsets {
    /// The start of the line.
    line: usize,
    /// The first non-blank byte.
    start: usize,
    /// The first blank after `start`.
    blank: usize,
    /// The first carriage return or NUL, where HAProxy stops reading the line.
    read: usize,
}

/// An iterator over the offsets of blanks and control characters. It scans eight bytes at a time.
struct SpecialBytes<'a> {
    text: &'a [u8],
    /// The offset of the first unscanned byte.
    next: usize,
    /// The high bit of each matching byte in the current chunk that has not been yielded yet.
    found: u64,
    /// The bitwise OR of all scanned chunks.
    any: u64,
}

// === impl Entry ===

impl Entry {
    pub(crate) fn line(self) -> u32 {
        self.line
    }
}

// === impl Entries ===

impl<'a> Entries<'a> {
    /// Parses `content`, which must be smaller than 4 GiB.
    pub(crate) fn read(
        file: &File,
        content: &'a [u8],
        usage: FileUse,
        limit: &LineLimit<'_>,
        findings: &mut Findings,
    ) -> Self {
        let mut list = Vec::with_capacity(memchr::memchr_iter(b'\n', content).count() + 1);
        let mut number = 0;
        let mut marks = LineOffsets::from_line(0);
        let mut take = |marks: LineOffsets, end: usize| {
            number += 1;
            let line = Line {
                file,
                number,
                text: &content[marks.line..end],
                marks: marks.within(end),
            };
            let Some((at, length)) = line.key(usage, limit, findings) else {
                return;
            };
            let places = [marks.line + at, length, marks.line + line.marks.read];
            let [start, length, end] = places.map(|bytes| u32::try_from(bytes).unwrap_or(u32::MAX));
            list.push(Entry {
                line: number,
                start,
                length,
                end,
            });
        };
        let mut specials = SpecialBytes::find(content);
        for at in specials.by_ref() {
            match content[at] {
                b'\n' => {
                    take(marks, at);
                    marks = LineOffsets::from_line(at + 1);
                }
                b' ' | b'\t' if at == marks.start => marks.start += 1,
                b' ' | b'\t' => marks.blank = marks.blank.min(at),
                b'\r' | 0 => marks.read = marks.read.min(at),
                _ => {}
            }
        }
        if marks.line < content.len() {
            take(marks, content.len());
        }
        if !specials.is_ascii()
            && let Err(error) = std::str::from_utf8(content)
        {
            let position = file.position(content, error.valid_up_to());
            findings.warn(
                position,
                "invalid UTF-8, which never matches UTF-8 input from clients; save the file as UTF-8",
            );
        }
        Self {
            content,
            list,
            has_hash: memchr::memchr(b'#', content).is_some(),
        }
    }

    pub(crate) fn list(&self) -> &[Entry] {
        &self.list
    }

    pub(crate) fn key(&self, entry: Entry) -> &'a [u8] {
        &self.content[entry.start as usize..(entry.start + entry.length) as usize]
    }

    /// Returns whether the file contains a `#`. One search is cheaper than checking each value.
    pub(crate) fn has_hash(&self) -> bool {
        self.has_hash
    }

    /// Returns whether anything other than blanks follows the key.
    pub(crate) fn has_value(&self, entry: Entry) -> bool {
        let start = (entry.start + entry.length) as usize;
        self.content[start..entry.end as usize]
            .iter()
            .any(|byte| !is_blank(*byte))
    }

    /// Returns the text after the key, with blanks trimmed.
    pub(crate) fn value(&self, entry: Entry) -> &'a [u8] {
        let (value, _) = self.rest(entry);
        value
    }

    /// Returns the column of the key's first byte.
    pub(crate) fn column(&self, entry: Entry) -> u32 {
        self.column_at(entry.start as usize)
    }

    /// Returns the column of the value's first byte, or the column after the key if there is no value.
    pub(crate) fn value_column(&self, entry: Entry) -> u32 {
        match self.rest(entry) {
            ([], _) => self.column_at((entry.start + entry.length) as usize),
            (_, start) => self.column_at(start),
        }
    }

    fn rest(&self, entry: Entry) -> (&'a [u8], usize) {
        let start = (entry.start + entry.length) as usize;
        let rest = &self.content[start..entry.end as usize];
        let blanks = rest.iter().take_while(|byte| is_blank(**byte)).count();
        let value = &rest[blanks..];
        let trailing = value.iter().rev().take_while(|byte| is_blank(**byte)).count();
        (&value[..value.len() - trailing], start + blanks)
    }

    fn column_at(&self, offset: usize) -> u32 {
        let start = memchr::memrchr(b'\n', &self.content[..offset]).map_or(0, |feed| feed + 1);
        u32::try_from(offset - start + 1).unwrap_or(u32::MAX)
    }
}

// === impl LineLimit ===

impl<'a> LineLimit<'a> {
    pub(crate) fn new(configured: Option<u64>, data_files: &'a [File]) -> Self {
        Self {
            configured,
            data_files,
            rendered: OnceCell::new(),
        }
    }
}

// === impl Line ===

impl Line<'_> {
    fn at(&self, index: usize) -> Position {
        Position::at(
            self.file.path(),
            self.number,
            u32::try_from(index + 1).unwrap_or(u32::MAX),
        )
    }

    /// Reports a line that exceeds the buffer of HAProxy's `fgets`, which returns the remainder as the next line.
    fn check_length(&self, limit: &LineLimit<'_>, findings: &mut Findings) {
        let known = limit
            .configured
            .or_else(|| *limit.rendered.get_or_init(|| common::buffer_bytes(limit.data_files)));
        let max_bytes = usize::try_from(known.unwrap_or(DEFAULT_BUFFER_BYTES) - 1).unwrap_or(usize::MAX);
        let bytes = self.text.len();
        if bytes <= max_bytes {
            return;
        }
        let effect = format!(
            "HAProxy splits the line here, after {max_bytes} of {bytes} bytes, and reads the rest as another entry"
        );
        if known.is_some() {
            findings.error(
                self.at(max_bytes),
                format!("{effect}; shorten it, or raise `tune.bufsize`"),
            );
        } else {
            let advice = "shorten it, or add haproxy.cfg to `dataFiles` if it raises `tune.bufsize`";
            findings.warn(
                self.at(max_bytes),
                format!("with its default buffer, {effect}; {advice}"),
            );
        }
    }

    /// Returns the offset and length of the key, or `None` if HAProxy skips the line.
    fn key(&self, usage: FileUse, limit: &LineLimit<'_>, findings: &mut Findings) -> Option<(usize, usize)> {
        let text = self.text;
        if text.first() == Some(&b'#') {
            return None;
        }
        if self.number == 1 && text.starts_with(BYTE_ORDER_MARK) {
            let message =
                "the file starts with a byte order mark, which becomes part of the first key; save it without one";
            if matches!(
                text[BYTE_ORDER_MARK.len()..].trim_ascii_start().first(),
                None | Some(b'#')
            ) {
                findings.warn(self.at(0), message);
            } else {
                findings.error(self.at(0), message);
            }
        }
        if text.len() as u64 >= limit.configured.unwrap_or(DEFAULT_BUFFER_BYTES) {
            self.check_length(limit, findings);
        }
        let LineOffsets {
            start,
            blank,
            read: end,
            ..
        } = self.marks;
        if end < text.len() && !text[end..].trim_ascii().is_empty() {
            let description = if text[end] == 0 { "NUL byte" } else { "carriage return" };
            findings.error(
                self.at(end),
                format!(
                    "HAProxy ignores the rest of the line after this {description}; remove it, or end the line with LF"
                ),
            );
        }
        if start >= end {
            return None;
        }
        if text[start] == b'#' {
            let message = "HAProxy reads this line as an entry, because `#` starts a comment only in the first column; remove \
                 the indentation";
            findings.warn(self.at(start), message);
        }
        match usage.kind {
            FileFormat::Map => Some((start, blank.min(end) - start)),
            FileFormat::List => {
                let trailing = text[..end].iter().rev().take_while(|byte| is_blank(**byte)).count();
                let message = "in a list, trailing whitespace is part of the pattern; remove it";
                // HAProxy rejects the whitespace unless the pattern is text.
                if trailing > 0 && matches!(usage.matching, Some(Match::Bin | Match::Int | Match::Ip | Match::Len)) {
                    findings.error(self.at(end - trailing), message);
                    return Some((start, end - trailing - start));
                }
                if trailing > 0 {
                    findings.warn(self.at(end - trailing), message);
                }
                Some((start, end - start))
            }
        }
    }
}

// === impl LineOffsets ===

impl LineOffsets {
    /// Returns the initial marks for a line that starts at offset `line`.
    fn from_line(line: usize) -> Self {
        Self {
            line,
            start: line,
            blank: usize::MAX,
            read: usize::MAX,
        }
    }

    /// Makes the marks relative to the start of the line, and clamps them to `end`.
    fn within(self, end: usize) -> Self {
        let Self {
            line,
            start,
            blank,
            read,
        } = self;
        Self {
            line: 0,
            start: start - line,
            blank: blank.min(end) - line,
            read: read.min(end) - line,
        }
    }
}

// === impl SpecialBytes ===

impl<'a> SpecialBytes<'a> {
    fn find(text: &'a [u8]) -> Self {
        Self {
            text,
            next: 0,
            found: 0,
            any: 0,
        }
    }

    /// Scans the next eight bytes. Returns `false` at the end of the text.
    fn scan_chunk(&mut self) -> bool {
        let rest = self.text.get(self.next..).unwrap_or_default();
        let bytes = match rest.first_chunk() {
            Some(bytes) => *bytes,
            None if rest.is_empty() => return false,
            None => {
                let mut bytes = [b'.'; 8];
                bytes[..rest.len()].copy_from_slice(rest);
                bytes
            }
        };
        let bytes = u64::from_le_bytes(bytes);
        // Sets the high bit of every byte greater than a space: it is either set already, or the addition carries into
        // it.
        let above = ((bytes & (ONE_PER_BYTE * 0x7f)) + ONE_PER_BYTE * (0x7f - u64::from(b' '))) | bytes;
        self.found = !above & (ONE_PER_BYTE * 0x80);
        self.any |= bytes;
        self.next += 8;
        true
    }

    /// Returns whether all scanned bytes are ASCII.
    fn is_ascii(&self) -> bool {
        self.any & (ONE_PER_BYTE * 0x80) == 0
    }
}

impl Iterator for SpecialBytes<'_> {
    type Item = usize;

    fn next(&mut self) -> Option<usize> {
        while self.found == 0 {
            if !self.scan_chunk() {
                return None;
            }
        }
        let place = self.next - 8 + self.found.trailing_zeros() as usize / 8;
        self.found &= self.found - 1;
        Some(place)
    }
}

fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_exactly_the_blanks_and_control_characters() {
        let all: Vec<u8> = (0..=u8::MAX).chain((0..=u8::MAX).rev()).chain(*b"tail\n").collect();
        for start in 0..16 {
            for end in [all.len(), all.len() - 3, start + 5] {
                let text = &all[start..end];
                let expected: Vec<usize> = (0..text.len()).filter(|place| text[*place] <= b' ').collect();
                assert_eq!(SpecialBytes::find(text).collect::<Vec<_>>(), expected);
            }
        }
    }
}
