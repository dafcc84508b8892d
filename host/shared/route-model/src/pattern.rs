//! Validates the regular expressions that HAProxy will match with PCRE, without compiling them.

use regex_syntax::ast::{self, Ast, ClassSetItem, RepetitionKind, RepetitionRange, Span, Visitor, parse::Parser};

use crate::{regex, text};

const MAX_CHARACTERS: usize = 512;
/// PCRE's limit for the count of a repetition.
const MAX_COUNT: u32 = 65_535;
/// PCRE copies repeated groups into at most 64 KiB, which holds this many items.
const MAX_ITEMS: u32 = 10_000;

/// Returns whether PCRE accepts the expression. Lookaround and backreferences are checked first and then replaced.
pub fn is_pcre(pattern: &str) -> bool {
    if !text::is_line(pattern, MAX_CHARACTERS) {
        return false;
    }
    let bare = regex!(r"\\[^1-9]").replace_all(pattern, "x");
    let groups = regex!(r"\((?:[^?]|\?P?<[a-z])").find_iter(&bare).count();
    let mut references = bare
        .split('\\')
        .skip(1)
        .filter_map(|rest| rest.get(..1)?.parse::<usize>().ok());
    let has_variable_lookbehind = regex!(r"\(\?<[=!][^)]*[*+?{(]").is_match(&bare);
    let plain = pattern.replace(r"\\", "x");
    let plain = regex!(r"\(\?(?:<?[=!]|>)").replace_all(&plain, "(?:");
    !has_variable_lookbehind
        && references.all(|group| group <= groups)
        && check_syntax(&regex!(r"\\[1-9hZ]").replace_all(&plain, "x")).is_ok()
}

/// Checks that the expression means the same in PCRE and RE2.
pub fn check_portable(pattern: &str) -> Result<(), String> {
    check_syntax(pattern)?;
    let bare = regex!(r"\\[^pPuUx<>]").replace_all(pattern, "_");
    if regex!(r"\*\*|[^ -~]|\\[pPuU<>]|\\x\{|&&|~~|\(\?[-is]*[^-is:)P<]").is_match(&bare) {
        return Err("use ASCII, and no **, Unicode classes, class operators or flags other than i and s".to_owned());
    }
    Ok(())
}

/// Escapes all but ASCII letters, digits and `kept`.
pub fn escape(literal: &str, kept: &str) -> String {
    let backslash = |c: char| (!c.is_ascii_alphanumeric() && !kept.contains(c)).then_some('\\');
    literal
        .chars()
        .flat_map(|c| backslash(c).into_iter().chain([c]))
        .collect()
}

/// Returns the number of unnamed capturing groups.
pub fn count_groups(pattern: &str) -> usize {
    regex!(r"\\.")
        .replace_all(pattern, "x")
        .split('(')
        .skip(1)
        .filter(|rest| !rest.starts_with('?'))
        .count()
}

/// Returns the literal text that every match starts with. It is empty if the expression is invalid.
pub fn literal_prefix(pattern: &str) -> String {
    fn push(node: &Ast, prefix: &mut String) -> bool {
        match node {
            Ast::Literal(literal) => prefix.push(literal.c),
            Ast::Assertion(_) => {}
            Ast::Group(group) => {
                return group.flags().is_none_or(|flags| flags.items.is_empty()) && push(&group.ast, prefix);
            }
            Ast::Concat(concat) => return concat.asts.iter().all(|node| push(node, prefix)),
            _ => return false,
        }
        true
    }
    let mut prefix = String::new();
    if let Ok(parsed) = Parser::new().parse(pattern) {
        push(&parsed, &mut prefix);
    }
    prefix
}

/// Returns whether every match starts at the start of the subject.
pub fn is_anchored(pattern: &str) -> bool {
    let rest = pattern.strip_prefix("(?i)").unwrap_or(pattern).strip_prefix('^');
    rest.is_some_and(|rest| !rest.starts_with(['?', '*', '{']))
        && !has_alternatives(pattern)
        && !pattern.contains(r"\Q")
}

/// Returns whether the expression has a `|` outside of all groups and classes.
pub fn has_alternatives(pattern: &str) -> bool {
    let mut depth = 0;
    regex!(r"\\.|\[\^?\]?(?:\\.|[^\]])*\]")
        .replace_all(pattern, "")
        .chars()
        .any(|c| {
            depth += i32::from(c == '(') - i32::from(c == ')');
            c == '|' && depth <= 0
        })
}

fn check_syntax(pattern: &str) -> Result<(), String> {
    let parsed = Parser::new().parse(pattern).map_err(|error| error.kind().to_string())?;
    ast::visit(
        &parsed,
        SizeCounter {
            pattern,
            items: 0,
            outer: Vec::new(),
        },
    )
}

/// A visitor that counts the items of an expression as PCRE expands it.
struct SizeCounter<'a> {
    pattern: &'a str,
    items: u32,
    /// The counts before each open repetition.
    outer: Vec<u32>,
}

impl SizeCounter<'_> {
    fn check_property(&self, span: Span) -> Result<(), String> {
        let name = &self.pattern[span.start.offset..span.end.offset];
        if regex_syntax::parse(name).is_ok() {
            Ok(())
        } else {
            Err(format!("{name} is not a Unicode property"))
        }
    }
}

impl Visitor for SizeCounter<'_> {
    type Output = ();
    type Err = String;

    fn finish(self) -> Result<(), String> {
        if self.items > MAX_ITEMS {
            Err(format!("its groups repeat more than {MAX_ITEMS} items"))
        } else {
            Ok(())
        }
    }

    fn visit_pre(&mut self, node: &Ast) -> Result<(), String> {
        match node {
            Ast::Repetition(_) => self.outer.push(std::mem::take(&mut self.items)),
            Ast::Concat(_) | Ast::Alternation(_) => {}
            _ => self.items = self.items.saturating_add(1),
        }
        if let Ast::ClassUnicode(class) = node {
            self.check_property(class.span)
        } else {
            Ok(())
        }
    }

    fn visit_post(&mut self, node: &Ast) -> Result<(), String> {
        use RepetitionRange::{AtLeast, Bounded, Exactly};
        let Ast::Repetition(repetition) = node else {
            return Ok(());
        };
        if let RepetitionKind::Range(Exactly(count) | AtLeast(count) | Bounded(_, count)) = repetition.op.kind {
            if count > MAX_COUNT {
                return Err(format!("a repetition count is larger than {MAX_COUNT}"));
            }
            self.items = self.items.saturating_mul(if self.items > 1 { count.max(1) } else { 1 });
        }
        self.items = self.items.saturating_add(self.outer.pop().unwrap_or(0));
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), String> {
        if let ClassSetItem::Unicode(class) = item {
            self.check_property(class.span)
        } else {
            Ok(())
        }
    }
}
