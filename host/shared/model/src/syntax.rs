//! The lexical structure of HAProxy's configuration: sections, words and addresses.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    ops::{Range, RangeInclusive},
};

use haproxy_lexer::{Token, TokenKind, tokens};

/// A word of a line, without its quotes and with its variables expanded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Word {
    pub text: String,
    /// The bytes of the line from which it was read.
    pub span: Range<usize>,
}

/// A network address on which HAProxy listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenAddress {
    pub is_tcp: bool,
    /// `None` for a host name.
    pub ip: Option<IpAddr>,
    pub ports: RangeInclusive<u16>,
}

/// Returns the first word of a line, which is empty for a comment.
pub fn keyword(line: &str) -> &str {
    line.trim_start()
        .split([' ', '\t', '\r', '\n', '#'])
        .next()
        .unwrap_or_default()
}

/// Returns whether a keyword starts a section, as of HAProxy 3.5.
pub fn is_section(keyword: &str) -> bool {
    matches!(
        keyword,
        "acme"
            | "backend"
            | "cache"
            | "crt-store"
            | "defaults"
            | "fcgi-app"
            | "frontend"
            | "global"
            | "healthcheck"
            | "http-errors"
            | "http-hardening"
            | "listen"
            | "log-forward"
            | "log-profile"
            | "mailers"
            | "namespace_list"
            | "peers"
            | "program"
            | "resolvers"
            | "ring"
            | "traces"
            | "userlist"
    )
}

/// Returns each line with its line end, after the keyword of its section.
pub fn lines_in_sections(config: &str) -> impl Iterator<Item = (&str, &str)> {
    config.split_inclusive('\n').scan("", |section, line| {
        let keyword = keyword(line);
        if is_section(keyword) {
            *section = keyword;
        }
        Some((*section, line))
    })
}

/// Splits a line into words. A variable stays in the text as `${NAME}`.
pub fn words(line: &str) -> Vec<Word> {
    expanded_words(line, &|name| Some(format!("${{{name}}}")))
}

/// Returns the texts of words, for matching.
pub fn texts(words: &[Word]) -> Vec<&str> {
    words.iter().map(|word| word.text.as_str()).collect()
}

/// Splits a line into words, and expands the variables in double quotes. Empty words are skipped.
pub fn expanded_words(line: &str, lookup: &dyn Fn(&str) -> Option<String>) -> Vec<Word> {
    let mut words = Vec::new();
    let mut word = Word::default();
    for Token { kind, span } in tokens(line.as_bytes()) {
        let written = &line[span.clone()];
        match kind {
            TokenKind::Blank => {
                words.push(std::mem::take(&mut word));
                word.span.start = span.end;
            }
            TokenKind::Quote => {}
            TokenKind::Escape(byte) if written.as_bytes() == [b'\\', byte] => word.text.push(byte.into()),
            // Any other sequence keeps its backslash, and so is not mistaken for a plain word.
            TokenKind::Escape(_) | TokenKind::Backslash | TokenKind::Text => word.text.push_str(written),
            TokenKind::Variable => {
                let (value, is_list) = expand(written, lookup);
                for character in value.chars() {
                    if is_list && character.is_ascii_whitespace() {
                        words.push(Word {
                            text: std::mem::take(&mut word.text),
                            span: word.span.clone(),
                        });
                    } else {
                        word.text.push(character);
                    }
                }
            }
        }
        word.span.end = span.end;
    }
    words.push(word);
    words.retain(|word| !word.text.is_empty());
    words
}

/// Returns the value of `$NAME`, `${NAME}`, `${NAME-default}` or `${NAME[*]}`, and whether it is split into words.
fn expand(variable: &str, lookup: &dyn Fn(&str) -> Option<String>) -> (String, bool) {
    let reference = variable
        .strip_prefix("${")
        .map_or(&variable[1..], |braced| braced.trim_end_matches('}'));
    let (name, default) = reference.split_once('-').unwrap_or((reference, ""));
    let list = name.strip_suffix("[*]");
    (
        lookup(list.unwrap_or(name)).unwrap_or_else(|| default.to_owned()),
        list.is_some(),
    )
}

/// Returns a line in which each word's span is replaced with its text. Of overlapping words, the first counts.
pub fn replace_words(line: &str, mut replacements: Vec<Word>) -> String {
    replacements.sort_by_key(|word| word.span.start);
    let mut replaced = String::new();
    let mut position = 0;
    for Word { text, span } in replacements {
        if span.start >= position {
            replaced.extend([&line[position..span.start], &text]);
            position = span.end;
        }
    }
    replaced + &line[position..]
}

// === impl Word ===

impl Word {
    /// Returns a replacement for this word.
    #[must_use]
    pub fn with_text(&self, text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            span: self.span.clone(),
        }
    }
}

// === impl ListenAddress ===

impl ListenAddress {
    /// Parses one address of a `bind` line. Returns `None` for a Unix socket, a descriptor or an invalid port.
    pub fn parse(address: &str) -> Option<Self> {
        let address = address.strip_prefix("stream+").unwrap_or(address);
        let (prefix, address) = address.split_once('@').unwrap_or(("ip", address));
        let is_tcp = match prefix.trim_end_matches(['4', '6']) {
            _ if address.starts_with('/') => return None,
            "ip" | "ipv" | "tcp" | "mptcp" => true,
            "quic" | "udp" | "dgram+ip" | "dgram+ipv" => false,
            _ => return None,
        };
        let (host, ports) = address.rsplit_once(':')?;
        let ip = match host.trim_matches(['[', ']']) {
            "" | "*" if prefix.ends_with('6') => Some(Ipv6Addr::UNSPECIFIED.into()),
            "" | "*" => Some(Ipv4Addr::UNSPECIFIED.into()),
            host => host.parse().ok(),
        };
        let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
        Some(Self {
            is_tcp,
            ip,
            ports: first.parse().ok()?..=last.parse().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// HAProxy 3.0 and 3.4 report these words as unknown keywords.
    #[test]
    fn words_are_those_that_haproxy_reads() {
        for (line, expected) in [
            (r"a\$b", r"a\$b"),
            (r#""c\$d""#, "c$d"),
            ("e\x0cf", "e"),
            (r#""${X-g"h}""#, "g\"h"),
        ] {
            assert_eq!(expanded_words(line, &|_| None)[0].text, expected, "{line}");
        }
    }

    #[test]
    fn an_escaped_control_character_stays_as_written() {
        let line = r"  a\nb\x0a 'c d'";
        let words = words(line);
        assert_eq!(texts(&words), [r"a\nb\x0a", "c d"]);
        assert_eq!(&line[words[1].span.clone()], "'c d'");
    }
}
