//! Validation of PCRE expressions.
//!
//! `regex-syntax` parses a different dialect. So the expression is first reduced to one with the same structure that
//! both dialects accept. Constructs that the reduction does not know are rejected.

use regex_syntax::ast::parse::ParserBuilder;

use crate::{
    model::printable,
    variables::{Variables, is_name},
};

const MAX_BYTES: usize = 512;
const MAX_DEPTH: u32 = 100;
/// PCRE compiles a counted group by copying it, and limits the size of the result.
const MAX_EXPANDED_BYTES: usize = 8192;

/// A valid expression.
pub(crate) struct Regex {
    pub(crate) pattern: String,
    /// The lower-case name of each capturing group, or an empty string.
    pub(crate) groups: Vec<String>,
}

pub(crate) fn parse(source: &str, variables: &Variables) -> Result<Regex, String> {
    let invalid = |reason: &str| format!("cannot use the regular expression `{}`: {reason}", printable(source));
    let pattern = escape_controls(source);
    if pattern.len() > MAX_BYTES {
        return Err(invalid("it is longer than 512 bytes"));
    }
    let mut reducer = RegexReducer {
        rest: &pattern,
        ..RegexReducer::default()
    };
    reducer.run().map_err(invalid)?;
    let RegexReducer { reduced, groups, .. } = reducer;
    let mut parser = ParserBuilder::new().nest_limit(MAX_DEPTH).build();
    parser
        .parse(&reduced)
        .map_err(|error| invalid(&error.kind().to_string()))?;
    if let Some(name) = groups.iter().find(|name| !name.is_empty() && variables.exists(name)) {
        return Err(invalid(&format!(
            "its group sets the variable `${name}`; use a numbered group"
        )));
    }
    Ok(Regex { pattern, groups })
}

/// Writes control characters as escapes again, because nginx's parser has replaced `\n`, `\r` and `\t`.
fn escape_controls(source: &str) -> String {
    let mut pattern = String::new();
    let mut escaped = false;
    for char in source.chars() {
        if char.is_ascii_control() {
            pattern.push_str(&format!("{}x{:02x}", if escaped { "" } else { "\\" }, u32::from(char)));
        } else {
            pattern.push(char);
        }
        escaped = char == '\\' && !escaped;
    }
    pattern
}

type RegexResult<T = ()> = Result<T, &'static str>;

const UNSUPPORTED_ESCAPE: &str = "it has an unsupported escape sequence";
const UNSUPPORTED_GROUP: &str = "it has an unsupported kind of group";
const VARIABLE_LOOKBEHIND: &str = "a lookbehind must have a fixed length";

/// The item that a quantifier would repeat.
#[derive(Clone, Copy, Default)]
enum RepeatableItem {
    #[default]
    None,
    Character,
    Group {
        bytes: usize,
    },
}

struct OpenGroup {
    lookbehind: bool,
    start: usize,
}

#[derive(Default)]
struct RegexReducer<'a> {
    rest: &'a str,
    reduced: String,
    groups: Vec<String>,
    open: Vec<OpenGroup>,
    last: RepeatableItem,
    /// The size that copies of counted groups add to `reduced`.
    copied_bytes: usize,
}

impl RegexReducer<'_> {
    fn run(&mut self) -> RegexResult {
        while let Some(char) = self.advance() {
            self.last = match char {
                '\\' => self.escape()?,
                '[' => self.class()?,
                '(' => self.group()?,
                ')' => {
                    let group = self.open.pop().ok_or("it has an unmatched `)`")?;
                    self.reduced.push(')');
                    RepeatableItem::Group {
                        bytes: self.size() - group.start,
                    }
                }
                '*' | '+' | '?' => self.quantifier(&char.to_string(), 1)?,
                '{' => self.brace()?,
                '|' if self.in_lookbehind() && self.open.last().is_some_and(|group| !group.lookbehind) => {
                    return Err(VARIABLE_LOOKBEHIND);
                }
                '^' | '$' | '|' => self.emit(&char.to_string(), RepeatableItem::None),
                _ => self.emit("a", RepeatableItem::Character),
            };
        }
        Ok(())
    }

    fn escape(&mut self) -> RegexResult<RepeatableItem> {
        match self.advance().ok_or("it ends with `\\`")? {
            'Q' => {
                let (literal, rest) = self.rest.split_once("\\E").unwrap_or((self.rest, ""));
                self.rest = rest;
                Ok(if literal.is_empty() {
                    RepeatableItem::None
                } else {
                    self.emit(&"a".repeat(literal.len()), RepeatableItem::Character)
                })
            }
            'A' | 'b' | 'B' | 'z' | 'Z' => Ok(self.emit("^", RepeatableItem::None)),
            '1'..='9' | 'R' if self.in_lookbehind() => Err(VARIABLE_LOOKBEHIND),
            'R' => Ok(self.emit("a", RepeatableItem::Character)),
            digit @ '1'..='9' => {
                let number = usize::from(digit as u8 - b'0');
                if number > self.groups.len() || self.rest.starts_with(|char: char| char.is_ascii_digit()) {
                    return Err("a backreference must refer to one of the first nine groups, after that group");
                }
                Ok(self.emit("a", RepeatableItem::Character))
            }
            char => {
                self.escaped_member(char)?;
                Ok(self.emit("a", RepeatableItem::Character))
            }
        }
    }

    /// Reduces an escape that is also valid in a class.
    fn escaped_member(&mut self, char: char) -> RegexResult<String> {
        Ok(match char {
            'd' | 'D' | 'h' | 'H' | 's' | 'S' | 'v' | 'V' | 'w' | 'W' => "\\w".to_owned(),
            'a' | 'f' | 'n' | 'r' | 't' => format!("\\{char}"),
            'e' => literal('\x1b'),
            'x' => {
                let braced = self.eat("{");
                let digits = self
                    .rest
                    .get(..2)
                    .filter(|digits| digits.chars().all(|char| char.is_ascii_hexdigit()));
                let digits = digits.ok_or(UNSUPPORTED_ESCAPE)?;
                self.rest = &self.rest[2..];
                if braced && !self.eat("}") {
                    return Err(UNSUPPORTED_ESCAPE);
                }
                format!("\\x{digits}")
            }
            _ if char.is_ascii_alphanumeric() => return Err(UNSUPPORTED_ESCAPE),
            _ => literal(char),
        })
    }

    fn class(&mut self) -> RegexResult<RepeatableItem> {
        if self.starts_posix_class() {
            return Err("a POSIX class must be inside another pair of brackets");
        }
        self.eat("^");
        let mut class = String::from("[");
        let mut can_start_range = false;
        let mut in_range = false;
        loop {
            let member = match self.advance().ok_or("it has an unmatched `[`")? {
                ']' if class.len() > 1 => break,
                '-' if can_start_range && !self.rest.starts_with(']') => {
                    class.push('-');
                    can_start_range = false;
                    in_range = true;
                    continue;
                }
                '[' if self.starts_posix_class() => self.posix_class()?,
                '\\' => {
                    let char = self.advance().ok_or("it ends with `\\`")?;
                    self.escaped_member(char)?
                }
                char => literal(char),
            };
            class.push_str(&member);
            can_start_range = !in_range;
            in_range = false;
        }
        class.push(']');
        Ok(self.emit(&class, RepeatableItem::Character))
    }

    /// Returns whether the text after a `[` has the form `:name:]`, `.name.]` or `=name=]`.
    fn starts_posix_class(&self) -> bool {
        let inner = self.rest.split_once(']').map_or("", |(inner, _)| inner);
        inner.len() > 1
            && [':', '.', '=']
                .iter()
                .any(|&mark| inner.starts_with(mark) && inner.ends_with(mark))
    }

    fn posix_class(&mut self) -> RegexResult<String> {
        const NAMES: &str = "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit";
        let known = NAMES
            .split(' ')
            .any(|name| self.eat(&format!(":{name}:]")) || self.eat(&format!(":^{name}:]")));
        if known {
            Ok("\\w".to_owned())
        } else {
            Err("it has an unknown POSIX class")
        }
    }

    fn group(&mut self) -> RegexResult<RepeatableItem> {
        if self.rest.starts_with('*') {
            return Err("verbs such as `(*ACCEPT)` are not supported");
        }
        let lookbehind = self.eat("?<=") || self.eat("?<!");
        if lookbehind || ["?:", "?=", "?!", "?>"].iter().any(|kind| self.eat(kind)) {
            // These groups capture nothing.
        } else if self.eat("?<") || self.eat("?P<") {
            self.group_name('>')?;
        } else if self.eat("?'") {
            self.group_name('\'')?;
        } else if self.eat("?") {
            let (flags, rest) = self.rest.split_at(self.rest.find([':', ')']).ok_or(UNSUPPORTED_GROUP)?);
            if !flags
                .replacen('-', "", 1)
                .chars()
                .all(|flag| matches!(flag, 'i' | 'm' | 's' | 'U'))
            {
                return Err(UNSUPPORTED_GROUP);
            }
            self.rest = &rest[1..];
            if rest.starts_with(')') {
                return Ok(RepeatableItem::None);
            }
        } else {
            self.groups.push(String::new());
        }
        self.open.push(OpenGroup {
            lookbehind,
            start: self.size(),
        });
        Ok(self.emit("(", RepeatableItem::None))
    }

    fn group_name(&mut self, end: char) -> RegexResult {
        let (name, rest) = self.rest.split_once(end).ok_or(UNSUPPORTED_GROUP)?;
        let name = name.to_ascii_lowercase();
        if !is_name(&name) || name.len() > 32 || self.groups.contains(&name) {
            return Err("a group name is invalid or repeated");
        }
        self.groups.push(name);
        self.rest = rest;
        Ok(())
    }

    /// Reduces a counted quantifier. In PCRE, any other `{` is a literal.
    fn brace(&mut self) -> RegexResult<RepeatableItem> {
        let digits = |text: &str| text.chars().all(|char| char.is_ascii_digit());
        let (counts, rest) = self.rest.split_once('}').unwrap_or_default();
        let (min, max) = counts.split_once(',').unwrap_or((counts, ""));
        if min.is_empty() || !digits(min) || !digits(max) {
            return Ok(self.emit("a", RepeatableItem::Character));
        }
        self.rest = rest;
        let copies: u16 = if max.is_empty() { min } else { max }
            .parse()
            .map_err(|_| "a count is too large")?;
        if min.parse::<u16>().is_err() {
            return Err("a count is too large");
        }
        self.quantifier(&format!("{{{counts}}}"), copies.into())
    }

    fn quantifier(&mut self, quantifier: &str, copies: usize) -> RegexResult<RepeatableItem> {
        if self.in_lookbehind() && (!quantifier.starts_with('{') || quantifier.contains(',')) {
            return Err(VARIABLE_LOOKBEHIND);
        }
        match self.last {
            RepeatableItem::None => return Err("a quantifier has nothing to repeat"),
            RepeatableItem::Character => {}
            RepeatableItem::Group { bytes } => {
                self.copied_bytes += bytes * copies.saturating_sub(1);
                if self.copied_bytes > MAX_EXPANDED_BYTES {
                    return Err("a group is repeated too often");
                }
            }
        }
        // Lazy and possessive quantifiers have the structure of greedy ones.
        _ = self.eat("?") || self.eat("+");
        Ok(self.emit(quantifier, RepeatableItem::None))
    }

    fn in_lookbehind(&self) -> bool {
        self.open.iter().any(|group| group.lookbehind)
    }

    fn size(&self) -> usize {
        self.reduced.len() + self.copied_bytes
    }

    fn emit(&mut self, text: &str, item: RepeatableItem) -> RepeatableItem {
        self.reduced.push_str(text);
        item
    }

    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    fn advance(&mut self) -> Option<char> {
        let char = self.rest.chars().next()?;
        self.rest = &self.rest[char.len_utf8()..];
        Some(char)
    }
}

/// Writes a character as the bytes that PCRE matches.
fn literal(char: char) -> String {
    let mut bytes = String::new();
    for byte in char.to_string().bytes() {
        bytes.push_str(&format!("\\x{byte:02x}"));
    }
    bytes
}
