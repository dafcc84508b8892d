//! Searches the text of a file whose lines are sorted by their first word.

use haptic_model::Content;

/// The chunks of a file, each with its offset.
pub(super) struct SortedLines<'a>(Vec<(usize, &'a [u8])>);

impl<'a> SortedLines<'a> {
    pub(super) fn new(content: &'a Content) -> Self {
        let with_offset = |end: &mut usize, chunk: &'a [u8]| Some((std::mem::replace(end, *end + chunk.len()), chunk));
        Self(content.chunks().scan(0, with_offset).collect())
    }

    /// Returns the offset of the first line whose first word does not satisfy `is_before`, or the length of the text.
    pub(super) fn offset(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        let is_before = |line: &[u8]| {
            is_before(
                line.split(|byte| matches!(byte, b' ' | b'\n'))
                    .next()
                    .unwrap_or_default(),
            )
        };
        let following = self.0.partition_point(|(_, chunk)| is_before(chunk));
        let Some(&(offset, text)) = self.0[..following].last() else {
            return 0;
        };
        let mut low = 0;
        let mut high = text.len();
        while low < high {
            let middle = low.midpoint(high);
            let start = text[low..middle]
                .iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(low, |end| low + end + 1);
            let line = text[start..]
                .split_inclusive(|byte| *byte == b'\n')
                .next()
                .unwrap_or_default();
            if is_before(line) {
                low = start + line.len();
            } else {
                high = start;
            }
        }
        offset + low
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn offset(content: &Content, word: &str) -> usize {
        SortedLines::new(content).offset(|first| first < word.as_bytes())
    }

    #[test]
    fn finds_the_first_line_that_is_not_before_the_word() {
        let text = Bytes::from("a 1\nab\nab 2\nbé a long value\nc 4\n").into();
        for (word, found) in [
            ("", 0),
            ("a", 0),
            ("aa", 4),
            ("ab", 4),
            ("b", 12),
            ("bé", 12),
            ("c", 29),
            ("d", 33),
        ] {
            assert_eq!(offset(&text, word), found, "{word}");
        }
        assert_eq!(offset(&Content::default(), "a"), 0);
    }

    #[test]
    fn searches_across_chunks() {
        let text = Bytes::from(
            (0..2_000)
                .map(|number| format!("{number:04} {:94}\n", ""))
                .collect::<String>(),
        )
        .into();
        for number in 0..=2_000 {
            assert_eq!(offset(&text, &format!("{number:04}")), number * 100);
        }
    }
}
