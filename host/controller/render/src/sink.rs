//! Context-specific escaping. A sink is a position in the output, such as a configuration word or a map key. Each sink
//! escapes or rejects values, so that a value can never inject a directive.
//!
//! The escaping is valid both outside and inside double quotes, so a template may write `"{{ value }}"` or `{{ value
//! }}`. HAProxy reads backslash sequences the same way in both (tested against real binaries in `tests/sinks.rs`).

use std::fmt::Write as _;

/// The marker that delimits a unit's text within the core text. It is a control character, which every sink rejects and
/// no template may contain.
pub(crate) const MARK: char = '\u{1}';
/// The marker before a line that `server()` prints outside of `backend()`.
pub(crate) const SERVER_MARK: char = '\u{2}';
/// The same for a server with `merge=true`.
pub(crate) const POD_MARK: char = '\u{3}';
/// The marker around the name that `backend()` prints, if its position selects its `defaults` section.
pub(crate) const BACKEND_MARK: char = '\u{4}';
/// Starts a server from `server(merge="rename")`.
pub(crate) const RENAMED_POD_MARK: char = '\u{5}';
pub(crate) const SERVER_MARKS: [char; 3] = [SERVER_MARK, POD_MARK, RENAMED_POD_MARK];
pub(crate) const MARKS: [char; 5] = [MARK, SERVER_MARK, POD_MARK, BACKEND_MARK, RENAMED_POD_MARK];

/// The maximum length of a map line with the default `tune.bufsize`, excluding the newline. HAProxy reads the rest of a
/// longer line as another entry, which would let its author inject an arbitrary key.
pub(crate) const MAX_MAP_LINE: usize = 16_382;
/// HAProxy rejects a configuration line with more words.
const MAX_CONFIG_WORDS: usize = 64;
/// Limits for the parts of a crt-list line. Together they stay below HAProxy's 65,535 bytes and 2,048 words, and the names
/// of one line fit into a runtime command.
const MAX_CRT_LIST_WORD: usize = 255;
const MAX_CRT_LIST_OPTIONS: usize = 4096;
const MAX_CRT_LIST_OPTION_WORDS: usize = 256;
pub(crate) const MAX_CRT_LIST_EXCLUSIONS: usize = 100;
const CRT_LIST_LINE_NAMES: usize = 200;
const CRT_LIST_LINE_BYTES: usize = 8000;

/// Escapes a value as one configuration word, for a position that may be a log-format string.
pub(crate) fn token(value: &str) -> Result<String, String> {
    if value.contains('%') {
        return Err(format!(
            "{} contains a `%`, which HAProxy may read as a log-format variable; print it with `| log_format` where \
             the directive takes a log-format string, or with `| literal` where it does not",
            quoted(value)
        ));
    }
    literal(value)
}

/// Escapes a value as one configuration word, for a position that is not a log-format string.
pub(crate) fn literal(value: &str) -> Result<String, String> {
    if value.is_empty() {
        return Ok("\"\"".to_owned());
    }
    reject_control(value)?;
    if value.starts_with('-') {
        return Err(format!(
            "{} starts with `-`, which HAProxy may read as a flag",
            quoted(value)
        ));
    }
    if matches!(value, "{" | "}" | "||" | "or" | "!") {
        return Err(format!("{} is reserved in HAProxy's condition syntax", quoted(value)));
    }
    let mut escaped = String::with_capacity(value.len() + 8);
    for c in value.chars() {
        match c {
            ' ' | '#' | '\\' | '"' | '\'' => {
                escaped.push('\\');
                escaped.push(c);
            }
            // `\$` is taken literally outside quotes, and a bare `$` expands the environment inside them.
            '$' => escaped.push_str("\\x24"),
            c => escaped.push(c),
        }
    }
    Ok(escaped)
}

/// Escapes a value as a log-format string that prints it verbatim.
pub(crate) fn log_format(value: &str) -> Result<String, String> {
    literal(&value.replace('%', "%%"))
}

/// Validates a map key, which is the first word of a line.
pub(crate) fn map_key(value: &str) -> Result<(), String> {
    if value.is_empty() {
        return Err("a map key must not be empty".to_owned());
    }
    reject_control(value)?;
    if value.contains(char::is_whitespace) {
        return Err(format!(
            "{} contains whitespace, which is not allowed in a map key",
            quoted(value)
        ));
    }
    if value.starts_with('#') {
        return Err(format!(
            "{} starts with `#`, which makes the map line a comment",
            quoted(value)
        ));
    }
    Ok(())
}

/// Validates a map value, which is the rest of the line.
pub(crate) fn map_value(value: &str) -> Result<(), String> {
    reject_control(value)?;
    if value.is_empty() || value.trim() != value {
        return Err(format!(
            "{} is empty or has leading or trailing whitespace, which HAProxy would strip",
            quoted(value)
        ));
    }
    Ok(())
}

/// Checks that a map line is at most `limit` bytes long.
pub(crate) fn map_line(key: &str, value: &str, limit: usize) -> Result<(), String> {
    let length = key.len() + 1 + value.len();
    if length > limit {
        return Err(format!(
            "the map entry {} has {length} bytes, and HAProxy's limit is {limit}",
            quoted(key)
        ));
    }
    Ok(())
}

/// Checks that no configuration line exceeds HAProxy's word limit.
pub(crate) fn config_lines(text: &str) -> Result<(), String> {
    // A word and its separator take at least two bytes, so shorter lines need no counting.
    let mut lines = text.split(['\n', SERVER_MARK, POD_MARK, RENAMED_POD_MARK]);
    match lines.find(|line| line.len() > 2 * MAX_CONFIG_WORDS && count_words(line) > MAX_CONFIG_WORDS) {
        Some(line) => Err(format!(
            "a `{}` line has {} words, and HAProxy's limit is {MAX_CONFIG_WORDS}",
            line.split_whitespace().next().unwrap_or_default(),
            count_words(line)
        )),
        None => Ok(()),
    }
}

fn count_words(line: &str) -> usize {
    let mut words = 0;
    let mut in_word = false;
    let mut quote = None;
    let mut bytes = line.bytes();
    while let Some(byte) = bytes.next() {
        match (byte, quote) {
            (b'#', None) => break,
            (b' ' | b'\t', None) => {
                in_word = false;
                continue;
            }
            (b'\\', None | Some(b'"')) => drop(bytes.next()),
            (b'"' | b'\'', None) => quote = Some(byte),
            _ if quote == Some(byte) => quote = None,
            _ => {}
        }
        words += usize::from(!in_word);
        in_word = true;
    }
    words
}

/// Validates the text between the brackets of a crt-list line.
pub(crate) fn crt_list_options(options: &str) -> Result<(), String> {
    if options.contains(['[', ']', '#']) || options.contains(char::is_control) {
        return Err(format!("{} are not valid crt-list options", quoted(options)));
    }
    if options.len() > MAX_CRT_LIST_OPTIONS || options.split_whitespace().count() > MAX_CRT_LIST_OPTION_WORDS {
        return Err(format!(
            "crt-list options are limited to {MAX_CRT_LIST_OPTIONS} bytes and {MAX_CRT_LIST_OPTION_WORDS} words"
        ));
    }
    Ok(())
}

/// Splits the names of one certificate into crt-list lines.
pub(crate) fn crt_list_lines<T: AsRef<str>>(mut names: &[T]) -> impl Iterator<Item = &[T]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = |name: &&T| {
            bytes += name.as_ref().len() + 1;
            bytes <= CRT_LIST_LINE_BYTES
        };
        let count = names.iter().take(CRT_LIST_LINE_NAMES).take_while(fits).count();
        let (line, rest) = names.split_at_checked(count.max(1))?;
        names = rest;
        Some(line)
    })
}

/// Validates a word of a crt-list line.
pub(crate) fn crt_list_word(value: &str) -> Result<(), String> {
    reject_control(value)?;
    let forbidden = |c: char| c.is_whitespace() || matches!(c, '#' | '[' | ']' | '\\' | '"' | '\'' | ';');
    if value.is_empty() || value.contains(forbidden) {
        return Err(format!("{} is not allowed in a crt-list line", quoted(value)));
    }
    if value.len() > MAX_CRT_LIST_WORD {
        return Err(format!(
            "the server name {} is longer than {MAX_CRT_LIST_WORD} bytes",
            quoted(value)
        ));
    }
    Ok(())
}

/// Validates a proxy or server name against the characters that HAProxy accepts.
pub(crate) fn name(value: &str) -> Result<(), String> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | ':');
    if value.is_empty() || value.len() > 250 || !value.chars().all(allowed) {
        return Err(format!(
            "{} is not a valid name: use 1 to 250 characters from `A-Z a-z 0-9 . _ - :`",
            quoted(value)
        ));
    }
    Ok(())
}

/// Quotes a value for a message, truncating it and escaping control characters.
pub(crate) fn quoted(value: &str) -> String {
    let mut text = String::from("`");
    for (index, c) in value.chars().enumerate() {
        if index == 60 {
            text.push('…');
            break;
        }
        if c.is_control() {
            let _ = write!(text, "\\u{{{:x}}}", u32::from(c));
        } else {
            text.push(c);
        }
    }
    text.push('`');
    text
}

fn reject_control(value: &str) -> Result<(), String> {
    match value
        .chars()
        .find(|c| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}'))
    {
        Some(c) => Err(format!(
            "{} contains the control character U+{:04X}",
            quoted(value),
            u32::from(c)
        )),
        None => Ok(()),
    }
}
