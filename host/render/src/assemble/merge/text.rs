//! Searches the text of a file whose lines are sorted by their first word.

/// Returns the offset of the first line whose first word is not less than `word`, or the length of the text.
pub(super) fn line_offset(text: &str, word: &str) -> usize {
    let bytes = text.as_bytes();
    let (mut low, mut high) = (0, bytes.len());
    while low < high {
        let middle = low.midpoint(high);
        let start = bytes[low..middle].iter().rposition(|byte| *byte == b'\n').map_or(low, |end| low + end + 1);
        let line = text[start..].split_inclusive('\n').next().unwrap_or_default();
        if line.split([' ', '\n']).next().unwrap_or_default() < word {
            low = start + line.len();
        } else {
            high = start;
        }
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_first_line_that_is_not_before_the_word() {
        let text = "a 1\nab\nab 2\nbé a long value\nc 4\n";
        for (word, offset) in [("", 0), ("a", 0), ("aa", 4), ("ab", 4), ("b", 12), ("bé", 12), ("c", 29), ("d", 33)] {
            assert_eq!(line_offset(text, word), offset, "{word}");
        }
        assert_eq!(line_offset("", "a"), 0);
    }
}
