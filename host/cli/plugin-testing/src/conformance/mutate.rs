//! Mutations of a case's content. They are deterministic, so that every failure can be reproduced.

use serde_json::Value;

/// The limit for the near misses of one argument, because each needs a new instance.
const MAX_NEAR_MISSES: usize = 48;

/// A description of a mutation (as in "case `x` cut in half") and the mutated content.
pub(super) type Variant = (String, Vec<u8>);

/// A `SplitMix64` generator: small, and good enough for choosing bits.
struct SplitMix64(u64);

/// Returns a few variants that resemble real input.
pub(super) fn small_mutations(content: &[u8]) -> Vec<Variant> {
    let mut variants = vec![
        ("with an empty file".to_owned(), Vec::new()),
        ("cut in half".to_owned(), content[..content.len() / 2].to_vec()),
    ];
    variants.extend(line_ends(content));
    variants
}

/// Returns copies of a filter's argument in which one word of a text is wrong, so that its structure is still valid.
pub(super) fn near_misses(argument: &Value) -> Vec<Value> {
    let mut misses = Vec::new();
    match argument {
        Value::String(text) => misses.extend(with_wrong_words(text).into_iter().map(Value::from)),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate().take(2) {
                misses.extend(with_child(argument, index, near_misses(item)));
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields.iter().take(4) {
                misses.extend(with_child(argument, name, near_misses(field)));
            }
        }
        _ => {}
    }

    let step = misses.len().div_ceil(MAX_NEAR_MISSES).max(1);
    misses.into_iter().step_by(step).collect()
}

fn with_child(parent: &Value, index: impl serde_json::value::Index, children: Vec<Value>) -> Vec<Value> {
    let replace = |child| {
        let mut copy = parent.clone();
        copy[&index] = child;
        copy
    };
    children.into_iter().map(replace).collect()
}

/// Replaces each of the first three and the last three words.
fn with_wrong_words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut start = 0;
    for part in text.split_inclusive(|character: char| !character.is_alphanumeric()) {
        let word = part.trim_end_matches(|character: char| !character.is_alphanumeric());
        words.extend((!word.is_empty()).then_some(start..start + word.len()));
        start += part.len();
    }
    if words.len() > 6 {
        words.drain(3..words.len() - 3);
    }

    let mut texts = Vec::new();
    for word in words {
        for wrong in ["", "x", "ü", "-1", "99999999999999999999"] {
            texts.push([&text[..word.start], wrong, &text[word.end..]].concat());
        }
    }
    texts
}

pub(super) fn line_ends(content: &[u8]) -> Vec<Variant> {
    let lf = replace(content, b"\r\n", b"\n");
    let without_last = content.strip_suffix(b"\n").unwrap_or(content);
    vec![
        ("with LF line endings".to_owned(), lf.clone()),
        ("with CR LF line endings".to_owned(), replace(&lf, b"\n", b"\r\n")),
        ("with CR line endings".to_owned(), replace(&lf, b"\n", b"\r")),
        ("with LF CR line endings".to_owned(), replace(&lf, b"\n", b"\n\r")),
        ("without its last line feed".to_owned(), without_last.to_vec()),
        ("with three extra line feeds".to_owned(), [content, b"\n\n\n"].concat()),
        ("replaced by line feeds".to_owned(), b"\n".repeat(100)),
    ]
}

/// Returns at most `count` truncations, spread over the content.
pub(super) fn truncated(content: &[u8], count: usize) -> Vec<Variant> {
    let length = content.len();
    let mut ends: Vec<usize> = if length <= count {
        (0..length).collect()
    } else {
        // Always include the edges, where formats keep their lengths and terminators.
        let edges = [1, 2, length - 2, length - 1];
        (0..count.saturating_sub(edges.len()))
            .map(|step| step * length / count)
            .chain(edges)
            .collect()
    };
    ends.sort_unstable();
    ends.dedup();
    ends.into_iter()
        .map(|end| (format!("cut to {end} of its {length} bytes"), content[..end].to_vec()))
        .collect()
}

/// Returns `count` variants with one to four flipped bits.
pub(super) fn bit_flips(content: &[u8], count: usize) -> Vec<Variant> {
    if content.is_empty() {
        return Vec::new();
    }
    let mut rng = SplitMix64::seeded(content);
    (0..count)
        .map(|_| {
            let mut changed = content.to_vec();
            let flips: Vec<String> = (0..=rng.below(4))
                .map(|_| {
                    let byte = rng.below(content.len());
                    let bit = rng.below(8);
                    changed[byte] ^= 1 << bit;
                    format!("bit {bit} of byte {byte}")
                })
                .collect();
            (format!("with {} flipped", flips.join(" and ")), changed)
        })
        .collect()
}

pub(super) fn duplicated(content: &[u8]) -> Vec<Variant> {
    let lines: Vec<&[u8]> = content.split_inclusive(|byte| *byte == b'\n').collect();
    let each_twice = lines
        .iter()
        .flat_map(|line| [*line, *line])
        .collect::<Vec<_>>()
        .concat();
    let reversed = lines.iter().rev().copied().collect::<Vec<_>>().concat();
    // A rendered haproxy.cfg has 100 KiB, and a valid plugin may exceed its timeout on 10 MiB.
    let times = ((1_usize << 20) / content.len().max(1)).clamp(3, 100);
    let mut variants = vec![
        ("repeated twice".to_owned(), content.repeat(2)),
        ("with every line duplicated".to_owned(), each_twice),
        ("with its lines reversed".to_owned(), reversed),
        (format!("repeated {times} times"), content.repeat(times)),
    ];
    if let [first, .., last] = lines.as_slice() {
        variants.push(("with its first line appended".to_owned(), [content, first].concat()));
        variants.push(("with its last line prepended".to_owned(), [last, content].concat()));
    }
    variants
}

pub(super) fn not_utf8(content: &[u8]) -> Vec<Variant> {
    let wrong: [(&str, &[u8]); 6] = [
        ("0xff 0xfe", b"\xff\xfe"),
        ("an overlong NUL", b"\xc0\x80"),
        ("a lone surrogate", b"\xed\xa0\x80"),
        ("a truncated UTF-8 sequence", b"\xe2\x82"),
        ("a lone continuation byte", b"\x80"),
        ("a code point above U+10FFFF", b"\xf4\x90\x80\x80"),
    ];
    let mut variants: Vec<Variant> = wrong
        .iter()
        .flat_map(|(name, bytes)| inserted(content, bytes).map(move |(at, text)| (format!("with {name} {at}"), text)))
        .collect();
    variants.push((
        "with the high bit of every byte set".to_owned(),
        content.iter().map(|byte| byte | 0x80).collect(),
    ));
    variants
}

pub(super) fn control_characters(content: &[u8]) -> Vec<Variant> {
    let all: Vec<u8> = (0..0x20).chain([0x7f]).collect();
    let wrong: [(&str, &[u8]); 5] = [
        ("NUL", b"\0"),
        ("every control character", &all),
        ("an escape sequence", b"\x1b[2J\x1b[31m"),
        ("a byte order mark", b"\xef\xbb\xbf"),
        ("a line separator", b"\xe2\x80\xa8"),
    ];
    let mut variants: Vec<Variant> = wrong
        .iter()
        .flat_map(|(name, bytes)| inserted(content, bytes).map(move |(at, text)| (format!("with {name} {at}"), text)))
        .collect();
    variants.push(("replaced by NUL bytes".to_owned(), vec![0; content.len().max(1)]));
    variants
}

/// Returns variants with a line of about 1 MiB.
pub(super) fn long_lines(content: &[u8]) -> Vec<Variant> {
    const LENGTH: usize = 1 << 20;
    let fill = |unit: &[u8]| {
        let unit = if unit.is_empty() { b"x" } else { unit };
        unit.iter().copied().cycle().take(LENGTH).collect::<Vec<u8>>()
    };
    let first = content.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let flat: Vec<u8> = content
        .iter()
        .map(|byte| if *byte == b'\n' { b' ' } else { *byte })
        .collect();
    vec![
        ("replaced by a 1 MiB line of `x`".to_owned(), fill(b"x")),
        ("replaced by a 1 MiB line of spaces".to_owned(), fill(b" ")),
        ("replaced by a 1 MiB line of `(`".to_owned(), fill(b"(")),
        ("with its first line repeated to 1 MiB".to_owned(), fill(first)),
        ("joined into one line and repeated to 1 MiB".to_owned(), fill(&flat)),
        (
            "with a 1 MiB line appended".to_owned(),
            [content, b"\n", &fill(b"a b")].concat(),
        ),
    ]
}

/// Repeats the content to exactly `length` bytes.
pub(crate) fn filled(content: &[u8], length: usize) -> Vec<u8> {
    let unit: &[u8] = if content.is_empty() { b"\n" } else { content };
    let mut filled = unit.repeat(length / unit.len() + 1);
    filled.truncate(length);
    filled
}

/// Inserts `bytes` at the start, in the middle and at the end of the content.
fn inserted<'a>(content: &'a [u8], bytes: &'a [u8]) -> impl Iterator<Item = (&'static str, Vec<u8>)> + 'a {
    [
        ("at the start", 0),
        ("in the middle", content.len() / 2),
        ("at the end", content.len()),
    ]
    .into_iter()
    .map(move |(place, at)| (place, [&content[..at], bytes, &content[at..]].concat()))
}

fn replace(content: &[u8], from: &[u8], to: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(content.len());
    let mut rest = content;
    while !rest.is_empty() {
        if let Some(after) = rest.strip_prefix(from) {
            out.extend_from_slice(to);
            rest = after;
        } else {
            out.push(rest[0]);
            rest = &rest[1..];
        }
    }
    out
}

// === impl SplitMix64 ===

impl SplitMix64 {
    /// Seeds the generator from the content, so that equal content gets equal mutations.
    fn seeded(content: &[u8]) -> Self {
        Self(content.iter().fold(content.len() as u64, |seed, byte| {
            seed.wrapping_mul(31).wrapping_add(u64::from(*byte))
        }))
    }

    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let bound = bound as u64;
        usize::try_from((z ^ (z >> 31)) % bound).expect("the value is below a usize bound")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &[u8] = b"one\r\ntwo\nthree";

    #[test]
    fn variants_are_deterministic_and_differ_from_the_content() {
        for variants in [
            bit_flips(TEXT, 50),
            truncated(TEXT, 8),
            not_utf8(TEXT),
            control_characters(TEXT),
            duplicated(TEXT),
        ] {
            assert!(
                variants
                    .iter()
                    .all(|(description, content)| content != TEXT && !description.is_empty())
            );
        }
        assert_eq!(bit_flips(TEXT, 50), bit_flips(TEXT, 50));
        assert_ne!(bit_flips(TEXT, 50), bit_flips(&TEXT[1..], 50));
    }

    #[test]
    fn line_ending_variants_match_their_descriptions() {
        let mutated = |description: &str| {
            let found = line_ends(TEXT)
                .into_iter()
                .find(|(name, _)| name.starts_with(description));
            String::from_utf8(found.map_or_default(|(_, content)| content)).unwrap_or_default()
        };
        assert_eq!(mutated("with LF line"), "one\ntwo\nthree");
        assert_eq!(mutated("with CR LF"), "one\r\ntwo\r\nthree");
        assert_eq!(mutated("with CR line"), "one\rtwo\rthree");
    }

    #[test]
    fn truncations_span_the_whole_content() {
        let long = vec![b'x'; 1000];
        let cuts: Vec<usize> = truncated(&long, 16).iter().map(|(_, content)| content.len()).collect();
        assert!(
            cuts.len() <= 16 && cuts.first() == Some(&0) && cuts.last() == Some(&999),
            "{cuts:?}"
        );
        assert_eq!(truncated(TEXT, 100).len(), TEXT.len());
    }

    #[test]
    fn fills_content_to_any_length() {
        assert_eq!(filled(b"ab", 5), b"ababa");
        assert_eq!(filled(b"", 3), b"\n\n\n");
    }
}
