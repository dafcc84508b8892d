//! Bounds the depth of a template's syntax tree. MiniJinja limits nested blocks and brackets, but it also recurses on
//! chains of `elif` and of operators.

use std::sync::LazyLock;

use haptic_model::{Finding, FindingCode};
use regex::Regex;

use crate::Template;

const MAX_DEPTH: usize = 10_000;
/// A depth for which the stack of any thread suffices.
const SHALLOW: usize = 500;
const STACK_PER_LEVEL: usize = 16 << 10;

/// Matches a comment, a raw block, or in the first group the start of a tag.
static TAGS: LazyLock<Regex> = LazyLock::new(|| {
    let raw = r"\{%[-+]?\s*raw\s*[-+]?%\}.*?\{%[-+]?\s*endraw\s*[-+]?%\}";
    Regex::new(&format!(r"(?s)\{{#.*?#\}}|{raw}|(\{{[{{%][-+]?\s*)")).expect("the pattern is a constant")
});

/// A statement or an expression in a template's source.
pub(crate) struct Tag<'a> {
    /// The position of `content` in the source.
    pub(crate) start: usize,
    /// The text from the first token to the closing brace, without that brace.
    pub(crate) content: &'a str,
    pub(crate) is_statement: bool,
    longest_chain: usize,
}

/// Runs `compile` with a stack that suffices for the templates, or rejects the first one that is too deep.
pub(crate) fn with_stack<'a, T: Send>(
    templates: impl Iterator<Item = &'a Template>,
    compile: impl FnOnce() -> T + Send,
) -> Result<T, Vec<Finding>> {
    let mut deepest = 0;
    for template in templates {
        deepest = deepest.max(depth(template)?);
    }
    if deepest <= SHALLOW {
        return Ok(compile());
    }
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(deepest * STACK_PER_LEVEL).spawn_scoped(scope, compile);
        let thread = thread.map_err(|error| {
            let message = format!("cannot start a thread to compile the templates: {error}");
            vec![Finding::error(FindingCode::TemplateFailed, message).hint("raise the limits of the process")]
        })?;
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Returns an upper bound of the depth that chains add.
fn depth(Template { name, source }: &Template) -> Result<usize, Vec<Finding>> {
    let mut deepest = 0;
    let mut branches = 0;
    // The value of `branches` at each open `if`.
    let mut outer = Vec::new();
    for tag in tags(source) {
        match tag.content.split(|c: char| !c.is_ascii_alphabetic()).next().filter(|_| tag.is_statement) {
            Some("if") => outer.push(branches),
            Some("elif") => branches += 1,
            Some("endif") => branches = outer.pop().unwrap_or_default(),
            _ => {}
        }
        deepest = deepest.max(branches + tag.longest_chain);
        if deepest > MAX_DEPTH {
            let line = u32::try_from(source[..tag.start].lines().count()).unwrap_or(0);
            let message = format!("a chain of `elif` branches or operators has more than {MAX_DEPTH} parts");
            let finding = Finding::error(FindingCode::TemplateFailed, message).at(name.clone(), line, 0);
            return Err(vec![finding.hint("look the value up in a map, or join a list")]);
        }
    }
    Ok(deepest)
}

/// Returns the tags outside of comments and raw blocks.
pub(crate) fn tags(source: &str) -> impl Iterator<Item = Tag<'_>> {
    let mut position = 0;
    std::iter::from_fn(move || {
        loop {
            let found = TAGS.captures_at(source, position)?;
            position = found.get_match().end();
            let Some(opening) = found.get(1) else { continue };
            let start = position;
            let (length, tokens) = longest_chain(&source[start..]);
            position += length;
            let is_statement = opening.as_str().contains('%');
            return Some(Tag { start, content: &source[start..position], is_statement, longest_chain: tokens });
        }
    })
}

/// Reads the content of a tag. Returns its length, and the most tokens that follow each other without a comma.
pub(crate) fn longest_chain(content: &str) -> (usize, usize) {
    let mut tokens = 0;
    let mut longest = 0;
    let mut quote = None;
    let mut in_word = false;
    // For each open bracket, the values of `tokens` and `longest` before it.
    let mut brackets = Vec::new();
    let mut bytes = content.bytes().enumerate();
    let mut length = content.len();
    while let Some((offset, byte)) = bytes.next() {
        let is_word = byte.is_ascii_alphanumeric() || byte == b'_';
        match (byte, quote) {
            (b'\\', Some(_)) => _ = bytes.next(),
            (_, Some(end)) => quote = quote.filter(|_| byte != end),
            (b'"' | b'\'', _) => quote = Some(byte),
            (b'(' | b'[' | b'{', _) => {
                tokens += 1;
                brackets.push((tokens, std::mem::take(&mut longest)));
            }
            (b')' | b']' | b'}', _) => {
                let Some((_, before)) = brackets.pop() else {
                    length = offset;
                    break;
                };
                // The operators that follow are above the deepest item in the tree.
                tokens = longest;
                longest = before;
            }
            (b',', _) => tokens = brackets.last().map_or(0, |(start, _)| *start),
            _ if byte.is_ascii_whitespace() || (is_word && in_word) => {}
            _ => tokens += 1,
        }
        in_word = is_word;
        longest = longest.max(tokens);
    }
    (length, brackets.iter().fold(longest, |longest, (_, before)| longest.max(*before)))
}
