//! Finds the prefixes of whole segments that a path pattern spells out. The pattern is said to *name* them.
//!
//! | Pattern | Prefixes |
//! |---|---|
//! | `/api/[0-9]+/.*`, `/api(/.*)?`, `/api.*`, `(?i)/api/.*` | `/api/` |
//! | `/(app\|web)/v1/.*` | `/app/`, `/app/v1/`, `/web/` and `/web/v1/` |
//! | `.*\.css` | None |

use std::collections::BTreeSet;

use regex_syntax::ast::{
    AssertionKind, Ast, ClassBracketed, ClassPerlKind, ClassSet, ClassSetItem, Repetition, RepetitionKind,
    RepetitionRange, parse::Parser,
};

use crate::{regex, text};

const MAX_ALTERNATIVES: usize = 16;
const MAX_PREFIXES: usize = 32;
/// A class of up to this many characters counts as alternatives.
const MAX_CLASS: usize = 4;
const MAX_PREFIX_BYTES: usize = 1024;

/// The literal text with which some matches of a pattern start.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MatchStart {
    text: String,
    rest: Continuation,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Continuation {
    /// The text is all that this part of the pattern matches.
    Complete,
    /// The path ends after the text.
    End,
    /// The last segment of the text continues.
    SameSegment,
    Unknown,
}

type MatchStarts = BTreeSet<MatchStart>;

/// Returns the prefixes that the pattern names and their parents, except `/`. Each ends with `/`, and parents come first.
pub(crate) fn from_pattern(pattern: &str) -> Vec<String> {
    let ignores_case = regex!(r"\(\?[-s]*i").is_match(pattern);
    let mut found = BTreeSet::new();
    for MatchStart { text, rest } in parse(pattern).iter().filter(|start| start.can_be_path()) {
        // `/api.*` names `/api/`, but `/api[0-9]` does not.
        let named = if *rest == Continuation::SameSegment {
            segments(text)
        } else {
            segments(&format!("{text}/"))
        };
        for (depth, (end, _)) in named.match_indices('/').enumerate().skip(1) {
            found.insert((depth, named[..=end].to_owned()));
            found.extend(ignores_case.then(|| (depth, named[..=end].to_ascii_lowercase())));
        }
    }
    found.into_iter().take(MAX_PREFIXES).map(|(_, prefix)| prefix).collect()
}

/// Returns false if no match of the pattern starts with `/`.
pub fn can_match_path(pattern: &str) -> bool {
    parse(pattern).iter().any(MatchStart::can_be_path)
}

/// Returns the whole segments at the start of a text, up to the first that the normalization of paths might change.
fn segments(text: &str) -> String {
    let is_plain = |name: &str| text::is_word(name, 1..=usize::MAX, "-._~!$&*+,=:@") && !matches!(name, "." | "..");
    let mut prefix = "/".to_owned();
    for segment in text
        .split_inclusive('/')
        .skip(1)
        .take_while(|segment| segment.strip_suffix('/').is_some_and(is_plain))
    {
        if prefix.len() + segment.len() > MAX_PREFIX_BYTES {
            break;
        }
        prefix.push_str(segment);
    }
    prefix
}

fn parse(pattern: &str) -> MatchStarts {
    Parser::new()
        .parse(pattern)
        .map_or_else(|_| empty(Continuation::Unknown), |parsed| starts(&parsed))
}

fn starts(node: &Ast) -> MatchStarts {
    let found = match node {
        Ast::Assertion(assertion) if matches!(assertion.kind, AssertionKind::EndLine | AssertionKind::EndText) => {
            empty(Continuation::End)
        }
        Ast::Empty(_) | Ast::Flags(_) | Ast::Assertion(_) => empty(Continuation::Complete),
        Ast::Literal(literal) => [MatchStart::from_character(literal.c)].into(),
        // The author of `/v1.0/` means a dot.
        Ast::Dot(_) => empty(Continuation::Unknown)
            .into_iter()
            .chain([MatchStart::from_character('.')])
            .collect(),
        Ast::ClassPerl(class) if !class.negated && class.kind != ClassPerlKind::Space => {
            empty(Continuation::SameSegment)
        }
        Ast::ClassPerl(_) | Ast::ClassUnicode(_) => empty(Continuation::Unknown),
        Ast::ClassBracketed(class) => class_starts(class),
        Ast::Repetition(repetition) => repetition_starts(repetition),
        Ast::Group(group) => starts(&group.ast),
        Ast::Alternation(alternation) => alternation.asts.iter().flat_map(starts).collect(),
        Ast::Concat(concat) => concat.asts.iter().fold(empty(Continuation::Complete), append),
    };
    if found.len() > MAX_ALTERNATIVES {
        empty(Continuation::Unknown)
    } else {
        found
    }
}

fn append(heads: MatchStarts, node: &Ast) -> MatchStarts {
    let open = heads.iter().filter(|head| head.rest == Continuation::Complete).count();
    let tails = if open == 0 { return heads } else { starts(node) };
    let tails = if heads.len() - open + open * tails.len() > MAX_ALTERNATIVES {
        empty(Continuation::Unknown)
    } else {
        tails
    };
    let (open, mut joined): (MatchStarts, MatchStarts) =
        heads.into_iter().partition(|head| head.rest == Continuation::Complete);
    for head in open {
        joined.extend(tails.iter().map(|tail| MatchStart {
            text: head.text.clone() + &tail.text,
            rest: tail.rest,
        }));
    }
    joined
}

fn repetition_starts(repetition: &Repetition) -> MatchStarts {
    use RepetitionRange::{AtLeast, Bounded, Exactly};
    let once = if matches!(*repetition.ast, Ast::Dot(_)) {
        empty(Continuation::Unknown)
    } else {
        starts(&repetition.ast)
    };
    match repetition.op.kind {
        RepetitionKind::ZeroOrOne => once.into_iter().chain(empty(Continuation::Complete)).collect(),
        RepetitionKind::ZeroOrMore | RepetitionKind::Range(Exactly(0) | AtLeast(0) | Bounded(0, _)) => {
            empty(Continuation::Unknown)
        }
        _ => {
            let repeated = |start: MatchStart| {
                if start.rest == Continuation::Complete {
                    MatchStart {
                        rest: Continuation::Unknown,
                        ..start
                    }
                } else {
                    start
                }
            };
            once.into_iter().map(repeated).collect()
        }
    }
}

fn class_starts(class: &ClassBracketed) -> MatchStarts {
    let items = match &class.kind {
        ClassSet::Item(ClassSetItem::Union(union)) => union.items.as_slice(),
        ClassSet::Item(item) => std::slice::from_ref(item),
        ClassSet::BinaryOp(_) => return empty(Continuation::Unknown),
    };
    let range = |item: &ClassSetItem| match item {
        ClassSetItem::Literal(literal) => Some(literal.c..=literal.c),
        ClassSetItem::Range(range) => Some(range.start.c..=range.end.c),
        _ => None,
    };
    let Some(ranges) = items.iter().map(range).collect::<Option<Vec<_>>>() else {
        return empty(Continuation::Unknown);
    };
    let has_slash = ranges.iter().any(|range| range.contains(&'/')) != class.negated;
    let members: Vec<_> = ranges.into_iter().flatten().take(MAX_CLASS + 1).collect();
    if !class.negated && members.len() <= MAX_CLASS {
        return members.into_iter().map(MatchStart::from_character).collect();
    }
    empty(if has_slash {
        Continuation::Unknown
    } else {
        Continuation::SameSegment
    })
}

fn empty(rest: Continuation) -> MatchStarts {
    [MatchStart {
        text: String::new(),
        rest,
    }]
    .into()
}

// === impl MatchStart ===

impl MatchStart {
    fn from_character(character: char) -> Self {
        Self {
            text: character.into(),
            rest: Continuation::Complete,
        }
    }

    fn can_be_path(&self) -> bool {
        self.text.starts_with('/') || (self.text.is_empty() && self.rest == Continuation::Unknown)
    }
}
