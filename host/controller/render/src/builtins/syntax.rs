//! Filters that inspect a pattern which HAProxy will match. They parse it without compiling it, so their cost is linear
//! in its length.

use regex_syntax::ast::{Ast, ClassSet, ClassSetItem, RepetitionKind, RepetitionRange, Span, parse::Parser};

/// The largest count of a repetition that PCRE accepts.
const MAX_COUNT: u32 = 65_535;
/// The largest number of items after expanding repeated groups. PCRE copies such groups, into at most 64 KiB.
const MAX_ITEMS: u32 = 10_000;

pub(super) fn regex_syntax_error(pattern: &str) -> Option<String> {
    let items = Parser::new().parse(pattern).map_err(|error| error.kind().to_string());
    match items.and_then(|ast| count_items(pattern, &ast)) {
        Ok(items) if items > MAX_ITEMS => Some(format!("its groups repeat more than {MAX_ITEMS} items")),
        result => result.err(),
    }
}

pub(super) fn regex_prefix(pattern: &str) -> String {
    let mut prefix = String::new();
    if let Ok(ast) = Parser::new().parse(pattern) {
        push_literals(&ast, &mut prefix);
    }
    prefix
}

/// Appends the literal start of `ast`, and returns whether that is all of it.
fn push_literals(ast: &Ast, prefix: &mut String) -> bool {
    match ast {
        Ast::Literal(literal) => {
            prefix.push(literal.c);
            true
        }
        Ast::Assertion(_) => true,
        Ast::Group(group) if group.flags().is_none_or(|flags| flags.items.is_empty()) => {
            push_literals(&group.ast, prefix)
        }
        Ast::Concat(concat) => concat.asts.iter().all(|ast| push_literals(ast, prefix)),
        _ => false,
    }
}

fn count_items(pattern: &str, ast: &Ast) -> Result<u32, String> {
    let sum = |asts: &[Ast]| {
        asts.iter().try_fold(0_u32, |sum, ast| {
            count_items(pattern, ast).map(|items| sum.saturating_add(items))
        })
    };
    match ast {
        Ast::Concat(concat) => sum(&concat.asts),
        Ast::Alternation(alternation) => sum(&alternation.asts),
        Ast::Group(group) => Ok(count_items(pattern, &group.ast)?.saturating_add(1)),
        Ast::Repetition(repetition) => {
            let count = match repetition.op.kind {
                RepetitionKind::Range(
                    RepetitionRange::Exactly(count)
                    | RepetitionRange::AtLeast(count)
                    | RepetitionRange::Bounded(_, count),
                ) => count.max(1),
                _ => 1,
            };
            if count > MAX_COUNT {
                return Err(format!("a repetition count is larger than {MAX_COUNT}"));
            }
            let items = count_items(pattern, &repetition.ast)?;
            Ok(if items > 1 { items.saturating_mul(count) } else { items })
        }
        Ast::ClassUnicode(class) => check_property(pattern, class.span).map(|()| 1),
        Ast::ClassBracketed(class) => check_set(pattern, &class.kind).map(|()| 1),
        _ => Ok(1),
    }
}

fn check_set(pattern: &str, set: &ClassSet) -> Result<(), String> {
    match set {
        ClassSet::Item(item) => check_item(pattern, item),
        ClassSet::BinaryOp(operation) => check_set(pattern, &operation.lhs).and(check_set(pattern, &operation.rhs)),
    }
}

fn check_item(pattern: &str, item: &ClassSetItem) -> Result<(), String> {
    match item {
        ClassSetItem::Unicode(class) => check_property(pattern, class.span),
        ClassSetItem::Bracketed(class) => check_set(pattern, &class.kind),
        ClassSetItem::Union(union) => union.items.iter().try_for_each(|item| check_item(pattern, item)),
        _ => Ok(()),
    }
}

/// Looks up a Unicode property on its own, because folding its case within the pattern would take milliseconds.
fn check_property(pattern: &str, span: Span) -> Result<(), String> {
    let property = &pattern[span.start.offset..span.end.offset];
    regex_syntax::parse(property)
        .map(drop)
        .map_err(|_| format!("{property} is not a Unicode property"))
}
