use std::{borrow::Cow, cell::OnceCell, fmt};

use crate::Position;
#[cfg(feature = "component")]
use crate::bindings::imports::haptic::plugin::files;

/// The number of bytes that [`Lines`] reads at a time.
const CHUNK_BYTES: u64 = 64 << 10;

/// A rendered file. Its content stays in the host until it is read. Every byte read takes time and counts against the
/// input limit, so read only the range you need, and read it once.
pub struct File {
    content: Content,
    path: OnceCell<String>,
}

enum Content {
    #[cfg(feature = "component")]
    Host(files::File),
    Memory(Vec<u8>),
}

/// A reader that yields a file line by line, buffering one chunk at a time. Lines end at LF. [`Line::text`] excludes
/// the LF but includes a preceding CR. The last line needs no LF, and a final LF does not start an empty line.
pub struct Lines<'a> {
    file: &'a File,
    buffer: Vec<u8>,
    /// The offset of the next line in `buffer`.
    start: usize,
    /// The file offset of the next chunk.
    offset: u64,
    number: u32,
}

/// One line of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line<'a> {
    /// The 1-based line number.
    pub number: u32,
    /// The line's bytes, without the LF. They may not be valid UTF-8.
    pub text: &'a [u8],
}

/// A line and column that are not yet associated with a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinePosition {
    line: u32,
    column: u32,
}

// === impl File ===

impl File {
    #[cfg(feature = "component")]
    pub(crate) fn from_host(file: files::File) -> Self {
        Self {
            content: Content::Host(file),
            path: OnceCell::new(),
        }
    }

    /// Creates a file that is not in the host.
    pub fn in_memory(path: &str, content: impl Into<Vec<u8>>) -> Self {
        Self {
            content: Content::Memory(content.into()),
            path: OnceCell::from(path.to_owned()),
        }
    }

    /// Returns the path relative to the base directory, e.g. `general/errors/503.http`.
    pub fn path(&self) -> &str {
        self.path.get_or_init(|| match &self.content {
            #[cfg(feature = "component")]
            Content::Host(file) => file.path(),
            Content::Memory(_) => String::new(),
        })
    }

    /// Returns the size in bytes, without reading the content.
    pub fn size(&self) -> u64 {
        match &self.content {
            #[cfg(feature = "component")]
            Content::Host(file) => file.size(),
            Content::Memory(content) => content.len() as u64,
        }
    }

    /// Reads the whole content, which may not be valid UTF-8.
    pub fn read_all(&self) -> Cow<'_, [u8]> {
        match &self.content {
            #[cfg(feature = "component")]
            Content::Host(file) => file.read_all().into(),
            Content::Memory(content) => content.into(),
        }
    }

    /// Reads up to `length` bytes from `offset`. Returns fewer bytes, or none, at the end of the file.
    pub fn read(&self, offset: u64, length: u64) -> Cow<'_, [u8]> {
        match &self.content {
            #[cfg(feature = "component")]
            Content::Host(file) => file.read(offset, length).into(),
            Content::Memory(content) => {
                let start = usize::try_from(offset).map_or(content.len(), |start| start.min(content.len()));
                let rest = &content[start..];
                rest[..usize::try_from(length).map_or(rest.len(), |length| length.min(rest.len()))].into()
            }
        }
    }

    /// Reads the whole content as UTF-8. The error is the position of the first invalid byte.
    pub fn read_text(&self) -> Result<String, Position> {
        String::from_utf8(self.read_all().into_owned()).map_err(|error| {
            let valid = error.utf8_error().valid_up_to();
            self.position(error.as_bytes(), valid)
        })
    }

    /// Returns a position that refers to the whole file.
    pub fn whole(&self) -> Position {
        Position::whole(self.path())
    }

    /// Returns the line and column of the byte at `offset` in `content`, which must be this file's content. An offset
    /// past the end is clamped.
    pub fn position(&self, content: &[u8], offset: usize) -> Position {
        Position::of_offset(self.path(), content, offset)
    }
}

impl fmt::Debug for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("File")
            .field("path", &self.path())
            .field("size", &self.size())
            .finish_non_exhaustive()
    }
}

// === impl Lines ===

impl<'a> Lines<'a> {
    /// Creates a reader at the start of `file`.
    pub fn of(file: &'a File) -> Self {
        Self {
            file,
            buffer: Vec::new(),
            start: 0,
            offset: 0,
            number: 0,
        }
    }

    /// Returns the next line, or `None` at the end of the file.
    pub fn next_line(&mut self) -> Option<Line<'_>> {
        let mut searched = self.start;
        let end = loop {
            if let Some(length) = memchr::memchr(b'\n', &self.buffer[searched..]) {
                break searched + length;
            }
            searched = self.buffer.len() - self.start;
            if !self.fill_buffer() {
                if self.buffer.is_empty() {
                    return None;
                }
                break self.buffer.len();
            }
        };
        self.number += 1;
        let text = &self.buffer[self.start..end];
        self.start = (end + 1).min(self.buffer.len());
        Some(Line {
            number: self.number,
            text,
        })
    }

    /// Discards the consumed lines and appends the next chunk. Returns `false` at the end of the file.
    fn fill_buffer(&mut self) -> bool {
        self.buffer.drain(..self.start);
        self.start = 0;
        let chunk = self.file.read(self.offset, CHUNK_BYTES);
        self.offset += chunk.len() as u64;
        self.buffer.extend_from_slice(&chunk);
        !chunk.is_empty()
    }
}

// === impl Line ===

impl Line<'_> {
    /// Returns the position of the byte at `index` in this line.
    pub fn at(&self, index: usize) -> LinePosition {
        LinePosition {
            line: self.number,
            column: u32::try_from(index + 1).unwrap_or(u32::MAX),
        }
    }

    /// Returns the position of the start of this line.
    pub fn start(&self) -> LinePosition {
        self.at(0)
    }
}

// === impl LinePosition ===

impl LinePosition {
    /// Converts this to a position in `file`.
    pub fn of(self, file: &File) -> Position {
        Position::at(file.path(), self.line, self.column)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(content: &str) -> Vec<(u32, String)> {
        let file = File::in_memory("f", content);
        let mut lines = Lines::of(&file);
        let mut out = Vec::new();
        while let Some(line) = lines.next_line() {
            out.push((line.number, String::from_utf8_lossy(line.text).into_owned()));
        }
        out
    }

    #[test]
    fn splits_at_line_feeds_and_keeps_a_last_line_without_one() {
        assert_eq!(lines(""), []);
        assert_eq!(lines("\n"), [(1, String::new())]);
        assert_eq!(
            lines("a\n\nb"),
            [(1, "a".to_owned()), (2, String::new()), (3, "b".to_owned())]
        );
        assert_eq!(lines("a\r\nb\n"), [(1, "a\r".to_owned()), (2, "b".to_owned())]);
    }

    #[test]
    fn reads_line_longer_than_a_chunk() {
        let long = "x".repeat(200_000);
        let content = format!("{long}\nshort\n{long}");
        assert_eq!(lines(&content), [(1, long.clone()), (2, "short".to_owned()), (3, long)]);
    }

    #[test]
    fn reports_position_of_invalid_utf8() {
        let file = File::in_memory("f", b"ok\nno \xff".to_vec());
        assert_eq!(file.read_text(), Err(Position::at("f", 2, 4)));
    }

    #[test]
    fn clamps_reads_to_the_end_of_the_file() {
        let file = File::in_memory("f", "abc");
        assert_eq!(&*file.read(1, 100), b"bc");
        assert_eq!(&*file.read(3, 1), b"");
        assert_eq!(&*file.read(u64::MAX, u64::MAX), b"");
    }
}
