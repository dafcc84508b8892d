//! The parser for nginx's configuration syntax.

use std::{iter::Peekable, str::Chars};

use crate::model::{Problem, printable};

const MAX_BYTES: usize = 32 * 1024;
const MAX_DEPTH: usize = 8;
const MAX_DIRECTIVES: usize = 200;

/// A directive with its unescaped arguments.
pub(crate) struct Directive {
    pub(crate) line: usize,
    pub(crate) name: String,
    pub(crate) arguments: Vec<String>,
    pub(crate) block: Option<Vec<Directive>>,
}

impl Directive {
    pub(crate) fn words(&self) -> Vec<&str> {
        self.arguments.iter().map(String::as_str).collect()
    }

    pub(crate) fn children(&self) -> &[Directive] {
        self.block.as_deref().unwrap_or_default()
    }
}

/// Parses a snippet. Fails on the first syntax error or exceeded limit.
pub(crate) fn parse(text: &str) -> Result<Vec<Directive>, Problem> {
    if text.len() > MAX_BYTES {
        return Err(error(1, "", "the snippet is larger than 32 KiB; shorten it"));
    }
    Parser {
        chars: text.chars().peekable(),
        line: 1,
        directives: 0,
    }
    .block(None, 0)
}

fn error(line: usize, directive: &str, message: &str) -> Problem {
    Problem {
        line,
        directive: printable(directive),
        message: message.to_owned(),
        restricts: true,
    }
}

fn is_space(char: char) -> bool {
    matches!(char, ' ' | '\t' | '\r' | '\n')
}

struct Parser<'a> {
    chars: Peekable<Chars<'a>>,
    line: usize,
    directives: usize,
}

impl Parser<'_> {
    fn block(&mut self, parent: Option<&Directive>, depth: usize) -> Result<Vec<Directive>, Problem> {
        let mut directives = Vec::new();
        loop {
            match (self.skip_space(), parent) {
                (None, None) => return Ok(directives),
                (None, Some(parent)) => return Err(error(parent.line, &parent.name, "the block has no closing `}`")),
                (Some('}'), Some(_)) => {
                    self.advance();
                    return Ok(directives);
                }
                (Some(char @ ('}' | '{' | ';')), _) => {
                    return Err(error(self.line, "", &format!("unexpected `{char}`; remove it")));
                }
                (Some(_), _) => directives.push(self.directive(depth)?),
            }
        }
    }

    fn directive(&mut self, depth: usize) -> Result<Directive, Problem> {
        let line = self.line;
        let name = self.word().map_err(|message| error(line, "", message))?;
        let fail = |message: &str| error(line, &name, message);
        self.directives += 1;
        if self.directives > MAX_DIRECTIVES {
            return Err(fail("the snippet has more than 200 directives; shorten it"));
        }
        let mut directive = Directive {
            line,
            name: name.clone(),
            arguments: Vec::new(),
            block: None,
        };
        loop {
            match self.skip_space() {
                None | Some('}') => return Err(fail("the directive does not end with `;`")),
                Some(';' | '{') => break,
                Some(_) => directive.arguments.push(self.word().map_err(fail)?),
            }
        }
        if self.advance() == Some('{') {
            if depth == MAX_DEPTH {
                return Err(fail("blocks are nested more than 8 deep; flatten them"));
            }
            directive.block = Some(if name.ends_with("_by_lua_block") {
                self.skip_lua()
                    .ok_or_else(|| fail("the Lua block has no closing `}`"))?;
                Vec::new()
            } else {
                self.block(Some(&directive), depth + 1)?
            });
        }
        Ok(directive)
    }

    /// Reads one word. As in nginx, quotes, `#` and `}` are special only at its start.
    fn word(&mut self) -> Result<String, &'static str> {
        let quote = self.chars.next_if(|char| matches!(char, '"' | '\''));
        let mut word = String::new();
        let mut after_dollar = false;
        while let Some(&char) = self.chars.peek() {
            if quote.is_none() && (is_space(char) || char == ';' || (char == '{' && !after_dollar)) {
                break;
            }
            self.advance();
            if Some(char) == quote {
                return match self.chars.peek() {
                    Some(&next) if !is_space(next) && !matches!(next, ';' | '{' | ')') => {
                        Err("a closing quote must be followed by a space or `;`")
                    }
                    _ => Ok(word),
                };
            }
            after_dollar = char == '$' || (after_dollar && char == '{');
            if char != '\\' {
                word.push(char);
                continue;
            }
            match self.advance() {
                Some(escaped @ ('"' | '\'' | '\\')) => word.push(escaped),
                Some('t') => word.push('\t'),
                Some('r') => word.push('\r'),
                Some('n') => word.push('\n'),
                Some(other) => word.extend(['\\', other]),
                None => {}
            }
        }
        if quote.is_some() {
            Err("a quote is not closed")
        } else {
            Ok(word)
        }
    }

    /// Skips to the end of a Lua block. Lua always counts as restricting, so an inexact end only changes the message.
    fn skip_lua(&mut self) -> Option<()> {
        let mut depth = 1_usize;
        while depth > 0 {
            match self.advance()? {
                '{' => depth += 1,
                '}' => depth -= 1,
                '-' if self.chars.peek() == Some(&'-') => self.skip_line(),
                quote @ ('"' | '\'') => loop {
                    match self.advance()? {
                        '\\' => _ = self.advance(),
                        char if char == quote || char == '\n' => break,
                        _ => {}
                    }
                },
                _ => {}
            }
        }
        Some(())
    }

    /// Skips spaces and comments, and returns the next character without consuming it.
    fn skip_space(&mut self) -> Option<char> {
        loop {
            match *self.chars.peek()? {
                '#' => self.skip_line(),
                char if is_space(char) => _ = self.advance(),
                char => return Some(char),
            }
        }
    }

    fn skip_line(&mut self) {
        while self.chars.next_if(|&char| char != '\n').is_some() {}
    }

    fn advance(&mut self) -> Option<char> {
        let char = self.chars.next()?;
        self.line += usize::from(char == '\n');
        Some(char)
    }
}
