//! Passes arbitrary values through the sinks, and parses the result as HAProxy does.
//!
//! A printed value must be exactly one HAProxy word, inside and outside quotes. A map entry must be one line of at most
//! 16,382 bytes. Configuration and crt-list lines must stay within HAProxy's limits.

#![no_main]

#[allow(dead_code, reason = "the target uses only part of the module")]
#[path = "../../../host/controller/render/src"]
mod render {
    pub mod sink;
}

use render::sink;

/// Maximum length of a map line that fits in HAProxy's buffer together with its line feed.
const MAP_LINE_BYTES: usize = 16_382;
const CONFIG_LINE_WORDS: usize = 64;
const CRT_LIST_LINE_BYTES: usize = 65_535;
const CRT_LIST_LINE_WORDS: usize = 2_048;

libfuzzer_sys::fuzz_target!(|input: (u8, u16, &str, &str)| {
    let (case, size, key, value) = input;
    let size = usize::from(size);
    check_words(value);
    check_map_line(key, value);
    // Pad inputs, because the fuzzer is slow to reach the limits by itself. Large inputs are slow, so few cases use
    // them.
    let padding = || "p".repeat(MAP_LINE_BYTES - 64 + size % 128);
    match case {
        1 => check_map_line(&format!("{}{key}", padding()), value),
        2 => check_map_line(key, &format!("{}{value}", padding())),
        3 => check_word_count(value, size % 80),
        4 => check_crt_list(&key.repeat(size % 300), value, size % 3000),
        _ => {}
    }
});

fn check_words(value: &str) {
    let sinks = [
        (sink::token(value), value.to_owned()),
        (sink::literal(value), value.to_owned()),
        (sink::log_format(value), value.replace('%', "%%")),
        (sink::token(&regex::escape(value)), regex::escape(value)),
    ];
    for (printed, expected) in sinks {
        let Ok(printed) = printed else { continue };
        for line in [format!("before {printed} after"), format!("before \"{printed}\" after")] {
            assert_eq!(
                words(&line),
                ["before", &expected, "after"],
                "not exactly one word: {line}"
            );
        }
    }
    assert!(
        sink::token(value).is_err() || !value.contains('%'),
        "a token can be a log-format variable"
    );
    if sink::name(value).is_ok() {
        assert_eq!(words(value), [value]);
    }
    if sink::crt_list_word(value).is_ok() {
        assert_eq!(words(value), [value]);
        assert!(!value.contains(['[', ']', ';']));
    }
    assert!(!sink::quoted(value).contains(char::is_control));
}

fn check_word_count(value: &str, count: usize) {
    let Ok(printed) = sink::literal(value) else { return };
    let line = vec![printed; count].join(" ");
    assert_eq!(
        sink::config_lines(&line).is_ok(),
        count <= CONFIG_LINE_WORDS,
        "{count} words: {line}"
    );
}

fn check_crt_list(options: &str, name: &str, count: usize) {
    if sink::crt_list_options(options).and(sink::crt_list_word(name)).is_err() {
        return;
    }
    let names = vec![name; count];
    let mut written = 0;
    for names in sink::crt_list_lines(&names) {
        let line = format!("ssl/a.pem [{options}] {}", names.join(" "));
        assert!(
            line.len() < CRT_LIST_LINE_BYTES
                && line.split([' ', '\t']).filter(|word| !word.is_empty()).count() < CRT_LIST_LINE_WORDS
        );
        assert!(
            !line.contains(['\n', '\r', '\0', '#']) && line.matches(['[', ']']).count() == 2,
            "{line:?}"
        );
        written += names.len();
    }
    assert_eq!(written, count, "names were lost");
}

fn check_map_line(key: &str, value: &str) {
    if sink::map_key(key)
        .and(sink::map_value(value))
        .and(sink::map_line(key, value, sink::MAX_MAP_LINE))
        .is_err()
    {
        return;
    }
    let line = format!("{key} {value}");
    assert!(
        line.len() <= MAP_LINE_BYTES,
        "HAProxy would read {} bytes as two entries",
        line.len()
    );
    assert!(
        !line.starts_with('#') && !line.contains(['\n', '\r', '\0']),
        "not one map line: {line:?}"
    );
    let blank = [' ', '\t'];
    let entry = line
        .trim_start_matches(blank)
        .split_once(blank)
        .map(|(key, rest)| (key, rest.trim_matches(blank)));
    assert_eq!(entry, Some((key, value)));
}

/// Splits a configuration line using HAProxy's quoting rules. Panics on anything that HAProxy would interpret.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut is_quoted = false;
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            '\n' | '\r' | '\0' => panic!("the line ends early: {line:?}"),
            '$' if is_quoted => panic!("an environment variable is expanded: {line:?}"),
            '#' | '\'' if !is_quoted => panic!("unescaped comment or quote character: {line:?}"),
            ' ' | '\t' if !is_quoted => words.extend(word.take()),
            '"' => {
                is_quoted = !is_quoted;
                word.get_or_insert_default();
            }
            '\\' => word.get_or_insert_default().push(match characters.next() {
                Some(escaped @ (' ' | '#' | '\\' | '"' | '\'')) => escaped,
                Some('x') => {
                    let digits: String = characters.by_ref().take(2).collect();
                    u8::from_str_radix(&digits, 16).expect("two hexadecimal digits").into()
                }
                other => panic!("unexpected escape {other:?}: {line:?}"),
            }),
            other => word.get_or_insert_default().push(other),
        }
    }
    assert!(!is_quoted, "unterminated quote: {line:?}");
    words.extend(word);
    words
}
