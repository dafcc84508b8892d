//! The content of a file. Large content is held in chunks, so that an edit copies and hashes only the chunks around it.
//!
//! A chunk ends after a line that is selected by its own hash. Equal content therefore has equal chunks and an equal
//! digest, however it was built. Agents verify that digest, so the rule and its constants are part of the agent API.

use std::{
    collections::HashMap,
    fmt,
    ops::{Deref, Range},
    sync::{Arc, OnceLock},
};

use bytes::Bytes;

use crate::Digest;

/// A chunk has `2^CHUNK_BITS` bytes on average.
const CHUNK_BITS: u32 = 14;
/// Texts are first compared in blocks of this size, which is many times faster than byte by byte.
const BLOCK: usize = 256;

/// Immutable bytes that are cheap to clone. Dereferencing edited content joins its chunks, once.
#[derive(Clone)]
pub struct Content(Storage);

/// The replacement of a range of bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Splice {
    pub range: Range<usize>,
    pub text: Bytes,
}

#[derive(Clone)]
enum Storage {
    Small(Bytes),
    Large(Arc<Chunked>),
}

struct Chunked {
    chunks: Vec<Chunk>,
    len: usize,
    digest: Digest,
    /// Whether the chunks are slices of `joined`. Sharing one with edited content would keep all of it in memory.
    is_sliced: bool,
    joined: OnceLock<Bytes>,
    sha256: OnceLock<Digest>,
}

#[derive(Clone)]
struct Chunk {
    bytes: Bytes,
    digest: Digest,
}

/// Collects the chunks of edited content.
#[derive(Default)]
struct ChunkWriter {
    chunks: Vec<Chunk>,
    /// The bytes after the last chunk.
    pending: Vec<u8>,
}

// === impl Content ===

impl Content {
    /// The size from which content is held in chunks, and its digest is no longer its SHA-256.
    pub const LARGE_BYTES: usize = 128 << 10;

    pub fn len(&self) -> usize {
        match &self.0 {
            Storage::Small(bytes) => bytes.len(),
            Storage::Large(large) => large.len,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn is_large(&self) -> bool {
        matches!(self.0, Storage::Large(_))
    }

    /// Returns the SHA-256 of small content, and a digest over the chunks of large content.
    pub fn digest(&self) -> Digest {
        match &self.0 {
            Storage::Small(bytes) => Digest::compute(bytes),
            Storage::Large(large) => large.digest,
        }
    }

    /// Returns the SHA-256 at any size. The first call reads all of the content.
    pub fn sha256(&self) -> Digest {
        match &self.0 {
            Storage::Small(bytes) => Digest::compute(bytes),
            Storage::Large(large) => *large.sha256.get_or_init(|| Digest::compute_from_parts(self.chunks())),
        }
    }

    /// Returns the content in pieces that consist of whole lines, without joining them.
    pub fn chunks(&self) -> impl Iterator<Item = &[u8]> {
        let (small, large) = match &self.0 {
            Storage::Small(bytes) => (Some(&bytes[..]), &[][..]),
            Storage::Large(large) => (None, &large.chunks[..]),
        };
        small.into_iter().chain(large.iter().map(|chunk| &chunk.bytes[..]))
    }

    /// Returns the content in one piece.
    pub fn bytes(&self) -> &Bytes {
        match &self.0 {
            Storage::Small(bytes) => bytes,
            Storage::Large(large) => large.joined.get_or_init(|| join(&large.chunks).into()),
        }
    }

    /// Returns the edited content, or `None` unless the ranges are in order, disjoint and within the content.
    pub fn spliced(&self, splices: &[Splice]) -> Option<Self> {
        // Each step keeps a range and then adds a text.
        let mut steps = Vec::with_capacity(splices.len() + 1);
        let mut kept = 0;
        for Splice { range, text } in splices {
            if range.start < kept || range.end < range.start || range.end > self.len() {
                return None;
            }
            steps.push((kept..range.start, &text[..]));
            kept = range.end;
        }
        steps.push((kept..self.len(), &[][..]));
        let large = match &self.0 {
            Storage::Large(large) => large,
            Storage::Small(bytes) => {
                let parts: Vec<&[u8]> = steps
                    .into_iter()
                    .flat_map(|(kept, text)| [&bytes[kept], text])
                    .collect();
                return Some(Bytes::from(parts.concat()).into());
            }
        };
        let mut writer = ChunkWriter::default();
        let mut index = 0;
        let mut start = 0;
        for (mut kept, text) in steps {
            while kept.start < kept.end {
                let chunk = &large.chunks[index];
                let end = start + chunk.bytes.len();
                if end <= kept.start {
                    index += 1;
                    start = end;
                    continue;
                }
                // The last chunk need not end with a selected line.
                if kept.start == start && end <= kept.end && end < large.len && writer.cut() {
                    writer.chunks.push(if large.is_sliced {
                        chunk.detached()
                    } else {
                        chunk.clone()
                    });
                } else {
                    writer
                        .pending
                        .extend_from_slice(&chunk.bytes[kept.start - start..end.min(kept.end) - start]);
                }
                kept.start = end;
            }
            writer.pending.extend_from_slice(text);
        }
        Some(writer.finish())
    }

    /// Returns the splices that turn this content into `new`. Chunks that both have are not read.
    pub fn diff(&self, new: &Self) -> Vec<Splice> {
        let (Storage::Large(before), Storage::Large(after)) = (&self.0, &new.0) else {
            return difference(0, self, new).into_iter().collect();
        };
        let before = &before.chunks;
        let after = &after.chunks;
        let positions: HashMap<Digest, usize> = before.iter().map(|chunk| chunk.digest).zip(0..).collect();
        let mut splices = Vec::new();
        let mut old = 0;
        let mut next = 0;
        let mut offset = 0;
        while old < before.len() || next < after.len() {
            if before
                .get(old)
                .zip(after.get(next))
                .is_some_and(|(a, b)| a.digest == b.digest)
            {
                offset += before[old].bytes.len();
                old += 1;
                next += 1;
                continue;
            }
            let common = (next..after.len()).find_map(|index| {
                positions
                    .get(&after[index].digest)
                    .filter(|known| **known >= old)
                    .map(|known| (*known, index))
            });
            let (old_end, next_end) = common.unwrap_or((before.len(), after.len()));
            let replaced = join(&before[old..old_end]);
            splices.extend(difference(offset, &replaced, &join(&after[next..next_end])));
            old = old_end;
            next = next_end;
            offset += replaced.len();
        }
        splices
    }

    fn large(chunks: Vec<Chunk>, joined: Option<Bytes>) -> Self {
        let digest = Digest::compute_from_parts(chunks.iter().map(|chunk| &chunk.digest.as_bytes()[..])).derived();
        Self(Storage::Large(Arc::new(Chunked {
            len: chunks.iter().map(|chunk| chunk.bytes.len()).sum(),
            chunks,
            digest,
            is_sliced: joined.is_some(),
            joined: joined.map_or_else(OnceLock::new, OnceLock::from),
            sha256: OnceLock::new(),
        })))
    }
}

impl From<Bytes> for Content {
    fn from(bytes: Bytes) -> Self {
        if bytes.len() < Self::LARGE_BYTES {
            return Self(Storage::Small(bytes));
        }
        let mut chunks = Vec::new();
        let mut start = 0;
        while start < bytes.len() {
            let end = chunk_len(&bytes[start..]).map_or(bytes.len(), |len| start + len);
            chunks.push(Chunk::new(bytes.slice(start..end)));
            start = end;
        }
        Self::large(chunks, Some(bytes))
    }
}

impl From<Content> for Bytes {
    fn from(content: Content) -> Self {
        content.bytes().clone()
    }
}

impl Default for Content {
    fn default() -> Self {
        Self(Storage::Small(Bytes::new()))
    }
}

impl Deref for Content {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.bytes()
    }
}

impl AsRef<[u8]> for Content {
    fn as_ref(&self) -> &[u8] {
        self.bytes()
    }
}

impl PartialEq for Content {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            // Consecutive renders share their content, so most comparisons need not read it.
            (Storage::Small(a), Storage::Small(b)) => std::ptr::eq(&raw const **a, &raw const **b) || a == b,
            (Storage::Large(a), Storage::Large(b)) => a.digest == b.digest,
            _ => false,
        }
    }
}

impl Eq for Content {}

impl PartialEq<&str> for Content {
    fn eq(&self, other: &&str) -> bool {
        self[..] == *other.as_bytes()
    }
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.bytes(), f)
    }
}

// === impl Chunk ===

impl Chunk {
    fn new(bytes: Bytes) -> Self {
        Self {
            digest: Digest::compute(&bytes),
            bytes,
        }
    }

    fn detached(&self) -> Self {
        Self {
            bytes: Bytes::copy_from_slice(&self.bytes),
            digest: self.digest,
        }
    }
}

// === impl ChunkWriter ===

impl ChunkWriter {
    /// Turns the pending bytes into chunks, and returns whether none are left.
    fn cut(&mut self) -> bool {
        let mut start = 0;
        while let Some(len) = chunk_len(&self.pending[start..]) {
            self.chunks
                .push(Chunk::new(Bytes::copy_from_slice(&self.pending[start..start + len])));
            start += len;
        }
        self.pending.drain(..start);
        self.pending.is_empty()
    }

    fn finish(mut self) -> Content {
        if !self.cut() {
            self.chunks.push(Chunk::new(Bytes::copy_from_slice(&self.pending)));
        }
        if self.chunks.iter().map(|chunk| chunk.bytes.len()).sum::<usize>() < Content::LARGE_BYTES {
            return Content(Storage::Small(join(&self.chunks).into()));
        }
        Content::large(self.chunks, None)
    }
}

/// Returns the length of the text up to the end of its first selected line.
fn chunk_len(text: &[u8]) -> Option<usize> {
    let mut len = 0;
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        len += line.len();
        if line.ends_with(b"\n") && is_selected(line) {
            return Some(len);
        }
    }
    None
}

/// Returns whether a chunk ends after this line. The chance is proportional to the line's length.
fn is_selected(line: &[u8]) -> bool {
    let mix = |hash: u64, word: u64| (hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let (words, rest) = line.as_chunks::<8>();
    let hash = words.iter().fold(1, |hash, word| mix(hash, u64::from_le_bytes(*word)));
    let hash = mix(hash, rest.iter().fold(0, |word, byte| (word << 8) | u64::from(*byte)));
    (mix(hash, 0) >> (u64::BITS - CHUNK_BITS)) < line.len() as u64
}

fn join(chunks: &[Chunk]) -> Vec<u8> {
    chunks.iter().map(|chunk| &chunk.bytes[..]).collect::<Vec<_>>().concat()
}

/// Returns the shortest splice that turns `old`, which starts at `offset`, into `new`.
fn difference(offset: usize, old: &[u8], new: &[u8]) -> Option<Splice> {
    let equal = |(a, b): &(&[u8], &[u8])| a == b;
    let mut start: usize = old
        .chunks(BLOCK)
        .zip(new.chunks(BLOCK))
        .take_while(equal)
        .map(|(a, _)| a.len())
        .sum();
    start += old[start..]
        .iter()
        .zip(&new[start..])
        .take_while(|(a, b)| a == b)
        .count();
    let old = &old[start..];
    let new = &new[start..];
    let mut end: usize = old
        .rchunks(BLOCK)
        .zip(new.rchunks(BLOCK))
        .take_while(equal)
        .map(|(a, _)| a.len())
        .sum();
    end += old
        .iter()
        .rev()
        .skip(end)
        .zip(new.iter().rev().skip(end))
        .take_while(|(a, b)| a == b)
        .count();
    let range = offset + start..offset + start + old.len() - end;
    let text = Bytes::copy_from_slice(&new[..new.len() - end]);
    (!range.is_empty() || !text.is_empty()).then_some(Splice { range, text })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::count_hashed_bytes;

    fn lines(count: usize) -> Content {
        Bytes::from(
            (0..count)
                .map(|number| format!("  server s{number} 10.0.0.1:80\n"))
                .collect::<String>(),
        )
        .into()
    }

    fn splice(range: Range<usize>, text: &'static str) -> Splice {
        Splice {
            range,
            text: text.into(),
        }
    }

    #[test]
    fn edited_content_equals_content_that_was_built_at_once() {
        // The size crosses the limit for large content in both directions.
        let mut content = lines(5_200);
        let mut kinds = [0, 0];
        for round in 0..200_usize {
            let ends = content.chunks().scan(0, |end, chunk| {
                *end += chunk.len();
                Some(*end)
            });
            let ends: Vec<usize> = ends.collect();
            let near_end = (ends[round % ends.len()] + round % 3)
                .saturating_sub(1)
                .min(content.len());
            let mut starts = [near_end, round * 7_919 % content.len()];
            starts.sort_unstable();
            let removed = [0, 1, 30, 20_000][round % 4];
            let added = if content.is_large() {
                ["", "x", "a\nb\n"][round % 3].into()
            } else {
                lines(700).into()
            };
            let splices = [
                Splice {
                    range: starts[0]..starts[1].min(starts[0] + removed),
                    text: added,
                },
                splice(
                    starts[1]..content.len().min(starts[1] + round % 2),
                    ["", "\n", "y"][round % 5 % 3],
                ),
            ];
            let mut expected = content.to_vec();
            for Splice { range, text } in splices.iter().rev() {
                expected.splice(range.clone(), text.iter().copied());
            }
            let edited = content.spliced(&splices).unwrap();
            let expected = Content::from(Bytes::from(expected));
            assert!(edited.chunks().eq(expected.chunks()), "round {round}");
            assert_eq!(
                (edited.digest(), edited.sha256()),
                (expected.digest(), Digest::compute(&expected))
            );
            assert!(
                content.spliced(&content.diff(&edited)).unwrap() == edited,
                "round {round}"
            );
            assert!(
                edited.spliced(&edited.diff(&content)).unwrap() == content,
                "round {round}"
            );
            kinds[usize::from(edited.is_large())] += 1;
            content = edited;
        }
        assert!(kinds[0] > 0 && kinds[1] > 0, "{kinds:?}");
    }

    #[test]
    fn distant_edits_hash_and_transfer_a_small_part() {
        let content = lines(200_000);
        let splices = [splice(1_000..1_001, "first"), splice(5_000_000..5_000_000, "@@")];
        let (edited, hashed) = count_hashed_bytes(|| content.spliced(&splices).unwrap());
        assert!(hashed < content.len() / 20, "{hashed}");
        assert_eq!(content.diff(&edited), splices);
    }

    #[test]
    fn rejects_ranges_that_overlap_or_reach_past_the_end() {
        for content in [lines(1), lines(6_000)] {
            assert!(content.spliced(&[splice(0..content.len() + 1, "")]).is_none());
            assert!(content.spliced(&[splice(2..4, ""), splice(3..5, "")]).is_none());
        }
    }

    #[test]
    fn digest_of_large_content_is_stable() {
        assert_eq!(lines(20_000).digest().short(), "662f15819861");
    }
}
