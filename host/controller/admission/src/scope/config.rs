//! Locates backends in the chunks of `haproxy.cfg` by binary search. They follow the core sections, sorted by name.

use std::{collections::BTreeSet, ops::Range};

use haptic_model::{BackendRecord, Content};
use memchr::{memchr, memmem};

use super::{count_lines, references::mentions};

const HEADER: &str = "backend ";
/// The spare profiles follow the last backend.
const PROFILE_HEADER: &str = "defaults ";

pub(super) struct ConfigText<'a> {
    /// Each chunk consists of whole lines.
    chunks: Vec<&'a [u8]>,
    core_end: Position,
    #[cfg(test)]
    searched_chunks: std::cell::Cell<usize>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    chunk: usize,
    offset: usize,
}

/// The first line of a backend's section.
struct Header<'a> {
    position: Position,
    line: &'a [u8],
}

// === impl ConfigText ===

impl<'a> ConfigText<'a> {
    /// Returns `None` if the text lacks `first`, the first declared backend.
    pub(super) fn new(content: &'a Content, first: Option<&BackendRecord>) -> Option<Self> {
        let chunks: Vec<_> = content.chunks().collect();
        let mut text = Self {
            core_end: Position {
                chunk: chunks.len(),
                offset: 0,
            },
            chunks,
            #[cfg(test)]
            searched_chunks: std::cell::Cell::default(),
        };
        if let Some(first) = first {
            let position = text
                .headers(Position::default())
                .find(|header| header.starts(first))?
                .position;
            text.core_end = position;
        }
        Some(text)
    }

    /// Returns the range of the core sections and the profiles in use.
    pub(super) fn core(&self) -> Range<Position> {
        Position::default()..self.core_end
    }

    /// Returns the range of a backend's section.
    pub(super) fn find(&self, backend: &BackendRecord) -> Option<Range<Position>> {
        let is_not_after = |header: &Header<'_>| header.name() <= backend.name.as_bytes();
        let mut low = self.core_end;
        let mut high = self.chunks.len();
        while low.chunk + 1 < high {
            let middle = Position {
                chunk: low.chunk.midpoint(high),
                offset: 0,
            };
            if self.headers(middle).next().is_some_and(|header| is_not_after(&header)) {
                low = middle;
            } else {
                high = middle.chunk;
            }
        }
        let mut headers = self.headers(low);
        let start = headers.find(|header| header.starts(backend))?.position;
        let next = headers
            .next()
            .or_else(|| self.lines_starting(PROFILE_HEADER, start).next());
        Some(
            start
                ..next.map_or(
                    Position {
                        chunk: self.chunks.len(),
                        offset: 0,
                    },
                    |next| next.position,
                ),
        )
    }

    /// Returns the names of the backends whose text mentions `name`. It reads all backends.
    pub(super) fn backends_using(&self, name: &str) -> BTreeSet<&'a str> {
        let mut users = BTreeSet::new();
        for (start, text) in self.pieces(self.core_end) {
            for offset in mentions(text, name, "\nbackend ") {
                let mention = Position {
                    offset: start.offset + offset,
                    ..start
                };
                users.extend(
                    self.enclosing(mention)
                        .and_then(|header| std::str::from_utf8(header.name()).ok()),
                );
            }
        }
        users
    }

    /// Returns the text of a range in pieces.
    pub(super) fn read(&self, range: Range<Position>) -> impl Iterator<Item = &'a [u8]> {
        let end = range.end;
        let pieces = self.pieces(range.start).take_while(move |(start, _)| *start < end);
        pieces.map(move |(start, text)| {
            if start.chunk == end.chunk {
                &text[..end.offset - start.offset]
            } else {
                text
            }
        })
    }

    pub(super) fn count_lines(&self, range: Range<Position>) -> u32 {
        self.read(range).map(count_lines).sum()
    }

    fn enclosing(&self, position: Position) -> Option<Header<'a>> {
        (0..=position.chunk).rev().find_map(|chunk| {
            let is_before = |header: &Header<'_>| header.position.chunk == chunk && header.position <= position;
            self.headers(Position { chunk, offset: 0 }).take_while(is_before).last()
        })
    }

    /// Returns the headers from `start` on, which must be the start of a line.
    fn headers(&self, start: Position) -> impl Iterator<Item = Header<'a>> {
        self.lines_starting(HEADER, start)
    }

    fn lines_starting(&self, keyword: &'static str, start: Position) -> impl Iterator<Item = Header<'a>> {
        self.pieces(start).flat_map(move |(start, text)| {
            let offsets = memmem::find_iter(text, keyword).filter(move |at| *at == 0 || text[at - 1] == b'\n');
            offsets.map(move |at| {
                let end = memchr(b'\n', &text[at..]).map_or(text.len(), |end| at + end);
                Header {
                    position: Position {
                        offset: start.offset + at,
                        ..start
                    },
                    line: &text[at..end],
                }
            })
        })
    }

    fn pieces(&self, start: Position) -> impl Iterator<Item = (Position, &'a [u8])> {
        (start.chunk..self.chunks.len()).map(move |chunk| {
            #[cfg(test)]
            self.searched_chunks.set(self.searched_chunks.get() + 1);
            let offset = if chunk == start.chunk { start.offset } else { 0 };
            (Position { chunk, offset }, &self.chunks[chunk][offset..])
        })
    }
}

// === impl Header ===

impl<'a> Header<'a> {
    fn name(&self) -> &'a [u8] {
        self.line[HEADER.len()..]
            .split(|byte| *byte == b' ')
            .next()
            .unwrap_or_default()
    }

    fn starts(&self, backend: &BackendRecord) -> bool {
        self.name() == backend.name.as_bytes()
            && self.line == format!("{HEADER}{} from {}", backend.name, backend.profile).as_bytes()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use haptic_model::{File, FileKind, FilePath, ProxyMode};

    use super::*;

    #[test]
    fn finds_sections_and_users_across_chunks_and_reads_few_of_them() {
        let record = |number: usize| BackendRecord {
            name: format!("b{number:05}").into(),
            profile: "p".into(),
            mode: ProxyMode::Http,
            body: "".into(),
            servers: Vec::new(),
        };
        // One section spans several chunks.
        let section = |number: usize| {
            let servers =
                (0..if number == 700 { 3_000 } else { 3 }).map(|index| format!("  server s{number}-{index} ::1:80\n"));
            format!(
                "backend b{number:05} from p\n{}  use file{}\n\n",
                servers.collect::<String>(),
                number % 700
            )
        };
        let core = "global\nbackend z from p\n\n";
        let whole = core.to_owned() + &(0..20_000).map(section).collect::<String>();
        let file = File::new(FilePath::new("haproxy.cfg").unwrap(), FileKind::Config, whole.clone());
        let text = ConfigText::new(&file.content, Some(&record(0))).unwrap();
        let read = |range| String::from_utf8(text.read(range).collect::<Vec<_>>().concat()).unwrap();
        assert_eq!(read(text.core()), core);
        assert!(text.chunks.len() > 100);
        for number in (0..1_000).chain([19_999]) {
            text.searched_chunks.set(0);
            let range = text.find(&record(number)).unwrap();
            assert!(text.searched_chunks.get() < 40, "{number}: {:?}", text.searched_chunks);
            assert_eq!(read(range), section(number));
        }
        let skipped = text.core().start..text.find(&record(19_999)).unwrap().start;
        assert_eq!(text.count_lines(skipped) + 6, count_lines(whole.as_bytes()));
        assert!(text.find(&record(20_000)).is_none());
        let users: Vec<_> = (0..20_000).step_by(700).map(|number| record(number).name).collect();
        assert!(
            text.backends_using("file0")
                .into_iter()
                .eq(users.iter().map(|name| &**name))
        );
    }
}
