//! Finds the variables, settings and snippets that a template uses, without rendering it.

use std::collections::BTreeSet;

use crate::tags::{Tag, TokenKind, tags};

/// The variable that holds all settings.
const ALL_SETTINGS: &str = "extraContext";

const KEYWORDS: [&str; 15] = [
    "and", "as", "else", "false", "if", "import", "in", "is", "item", "loop", "none", "not", "or", "true", "with",
];

#[derive(Default)]
pub struct Usage<'a> {
    /// The globals that the template reads, and the keys that it reads from `extraContext`.
    pub settings: BTreeSet<&'a str>,
    /// Whether the template iterates over `extraContext`, or reads a key that it computes.
    pub reads_any_setting: bool,
    pub strings: BTreeSet<&'a str>,
    /// The hooks that the template renders by a literal name.
    pub hooks: BTreeSet<&'a str>,
    /// Whether the template renders a hook by another expression, which may be any of its strings.
    pub computes_hook: bool,
    /// The literal start of each name of a snippet or hook that the template computes. It may be empty.
    pub computed_names: BTreeSet<&'a str>,
    /// The snippets that the template includes, imports or renders by a literal name.
    pub snippets: BTreeSet<&'a str>,
    /// Those of `computed_names` that are not for a hook.
    pub computed_snippets: BTreeSet<&'a str>,
}

/// A call of a function or macro in a template.
pub struct Call<'a> {
    /// 1-based.
    pub line: u32,
    /// The string with which the first argument starts, if it does.
    pub name: Option<&'a str>,
    /// All strings in the arguments.
    pub strings: Vec<&'a str>,
}

/// The names that each open block binds, outermost first.
type Scopes<'a> = Vec<Vec<&'a str>>;

/// Returns the calls of `function` in a template.
pub fn calls<'a>(source: &'a str, function: &str) -> Vec<Call<'a>> {
    let mut calls = Vec::new();
    for tag in tags(source).iter().filter(|tag| tag.keyword != "macro") {
        for (index, token) in tag.tokens.iter().enumerate() {
            if token.code() != function || tag.code(index + 1) != "(" {
                continue;
            }

            let arguments = tag.tokens[index + 2..].iter();
            let strings = arguments
                .take_while(|argument| argument.depth > token.depth)
                .filter(|argument| argument.kind == TokenKind::String);
            calls.push(Call {
                line: u32::try_from(source[..token.end].lines().count()).unwrap_or(0),
                name: tag.string(index + 2),
                strings: strings.map(|string| string.text).collect(),
            });
        }
    }
    calls
}

// === impl Usage ===

impl<'a> Usage<'a> {
    pub fn scan(source: &'a str) -> Self {
        let mut usage = Self::default();
        let mut scopes: Scopes<'a> = vec![Vec::new()];
        for tag in tags(source) {
            let bound = usage.add_tag(&tag, &scopes);
            match tag.keyword {
                "for" | "if" | "with" | "macro" | "call" => scopes.push(Vec::new()),
                "endfor" | "endif" | "endwith" | "endmacro" | "endcall" if scopes.len() > 1 => _ = scopes.pop(),
                _ => {}
            }
            if let Some(innermost) = scopes.last_mut() {
                if matches!(tag.keyword, "else" | "elif") {
                    innermost.clear();
                }
                innermost.extend(bound);
            }
        }
        usage
    }

    pub fn reads(&self, setting: &str) -> bool {
        self.reads_any_setting || self.settings.contains(setting)
    }

    /// Records the tokens of a tag, and returns the names that it binds.
    fn add_tag(&mut self, tag: &Tag<'a>, scopes: &Scopes<'a>) -> Vec<&'a str> {
        let mut bound = Vec::new();
        if matches!(tag.keyword, "include" | "import" | "from" | "extends") {
            self.add_snippet(tag, 0);
        }
        for (index, token) in tag.tokens.iter().enumerate() {
            let name = token.text;
            match token.kind {
                TokenKind::String => _ = self.strings.insert(name),
                TokenKind::Name if tag.code(index.wrapping_sub(1)) == "." => {}
                TokenKind::Name if tag.code(index + 1) == "(" => self.add_call(tag, index),
                TokenKind::Name if is_bound(tag, index) => bound.push(name),
                TokenKind::Name if is_variable(tag, index) => {
                    // The condition of a loop sees the loop's variables, but its sequence does not.
                    let own = bound
                        .iter()
                        .filter(|_| tag.keyword == "for" && index > tag.position("if"));
                    if !scopes.iter().flatten().chain(own).any(|known| *known == name) {
                        self.add_read(tag, index);
                    }
                }
                TokenKind::Name | TokenKind::Other => {}
            }
        }
        bound
    }

    fn add_call(&mut self, tag: &Tag<'a>, index: usize) {
        match tag.code(index) {
            "hook" => {
                let hook = self.add_template_name(tag, index + 2);
                self.computes_hook |= hook.is_err();
                self.hooks.extend(hook);
            }
            "render_each" => self.add_snippet(tag, index + 2),
            "each_ingress" => self.snippets.extend(tag.string(index + 2)),
            "on_failure" => self.snippets.extend(tag.string(index + 4)),
            _ => {}
        }
    }

    fn add_snippet(&mut self, tag: &Tag<'a>, index: usize) {
        match self.add_template_name(tag, index) {
            Ok(name) => self.snippets.insert(name),
            Err(start) => self.computed_snippets.insert(start),
        };
    }

    /// Returns the name that starts at `index` if it is a literal. Otherwise records and returns its literal start.
    fn add_template_name(&mut self, tag: &Tag<'a>, index: usize) -> Result<&'a str, &'a str> {
        let start = tag.string(index);
        if let Some(name) = start.filter(|_| !matches!(tag.code(index + 1), "~" | "+" | "|" | "%" | "." | "if")) {
            return Ok(name);
        }
        let start = start
            .filter(|_| matches!(tag.code(index + 1), "~" | "+"))
            .unwrap_or_default();
        self.computed_names.insert(start);
        Err(start)
    }

    fn add_read(&mut self, tag: &Tag<'a>, index: usize) {
        if tag.code(index) != ALL_SETTINGS {
            self.settings.insert(tag.code(index));
            return;
        }
        let key = match [1, 2, 3, 5].map(|distance| tag.code(index + distance)) {
            [".", "get", "(", "," | ")"] | ["|", "dig", "(", "," | ")"] => tag.string(index + 4),
            [".", _, "(", _] => None,
            [".", key, ..] => Some(key),
            ["[", _, "]", _] => tag.string(index + 2),
            _ => None,
        };
        self.reads_any_setting |= key.is_none();
        self.settings.extend(key);
    }
}

/// Returns whether the tag binds the name at `index`.
fn is_bound(tag: &Tag<'_>, index: usize) -> bool {
    let before = tag.code(index.wrapping_sub(1));
    let after = tag.code(index + 1);
    let depth = tag.tokens[index].depth;
    let is_parameter = |opening: usize| {
        let is_inside = tag
            .tokens
            .iter()
            .take(index + 1)
            .skip(opening + 1)
            .all(|token| token.depth > 0);
        tag.code(opening) == "(" && is_inside && depth == 1 && matches!(before, "(" | ",")
    };
    match tag.keyword {
        "set" => index < tag.position("=").min(tag.position("|")) && after != ".",
        "for" => index < tag.position("in"),
        "with" => depth == 0 && after == "=",
        "macro" => is_parameter(1),
        "call" => is_parameter(0),
        "from" => index > tag.position("import"),
        "import" => before == "as",
        _ => false,
    }
}

/// Returns false for keywords and for the names of filters, tests, blocks and keyword arguments.
fn is_variable(tag: &Tag<'_>, index: usize) -> bool {
    let before = [2, 1].map(|distance| tag.code(index.wrapping_sub(distance)));
    let is_label = index == 0 && matches!(tag.keyword, "filter" | "block" | "endblock");
    !is_label
        && !matches!(before, [_, "|" | "is"] | ["is", "not"])
        && tag.code(index + 1) != "="
        && !KEYWORDS.contains(&tag.code(index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_reads_of_globals() {
        for (source, expected) in [
            (
                "a {{ b.c | d(e, f=g) }} {# {{ h }} #} {{ 'i }}' is j }} {% raw %}{{ k }}{% endraw %}",
                "b e g",
            ),
            ("{%- set a = a ~ b -%}{% set c = 1 %}{{ c }}{% set d.e = 1 %}", "a b d"),
            (
                "{% for a in b if a == c %}{{ a }}{% endfor %}{% for d in d %}{% endfor %}",
                "b c d",
            ),
            (
                "{% if a %}{% set b = 1 %}{% endif %}{{ b }}{{ {'c': {'d': e}} }}",
                "a b e",
            ),
            (
                "{% macro m(a, b=c) %}{{ a }}{{ b }}{{ d }}{% endmacro %}{% call(e) m(f) %}{{ e }}{% endcall %}",
                "c d f",
            ),
            (
                "{{ extraContext.a }}{{ extraContext['b'] }}{{ extraContext | dig('c', 'd') }}é{{ \"é\\",
                "a b c",
            ),
        ] {
            let usage = Usage::scan(source);
            assert_eq!(Vec::from_iter(usage.settings).join(" "), expected, "{source}");
            assert!(!usage.reads_any_setting, "{source}");
        }
        for source in [
            "{{ extraContext[name] }}",
            "{{ extraContext.items() }}",
            "{{ extraContext | tojson }}",
        ] {
            assert!(Usage::scan(source).reads("anything"), "{source}");
        }
    }
}
