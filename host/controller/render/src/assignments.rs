//! Bounds the depth of values, because the engine recurses when it compares, prints or drops one.
//!
//! Only an attribute of a `namespace()` outlives an iteration of a loop, so only its assignment can build a cycle or a
//! value of any depth. The engine has no hook there, so each assigned expression is wrapped when it is compiled.

use std::{borrow::Cow, collections::VecDeque, ops::Range, sync::LazyLock};

use haptic_model::FindingCode;
use minijinja::{
    Environment, Error, State, Value,
    tests::is_sameas,
    value::{Rest, Tuple, ValueKind, ValueOrKwargs},
};
use regex::Regex;

use crate::{
    failure::Cause,
    tags::{Token, tags},
};

const MAX_DEPTH: usize = 64;
const MAX_ELEMENTS: u64 = 1_000_000;
/// The most nested namespaces to which a template assigns further ones.
const MAX_LINKS: usize = 16;
/// How many of the last assigned namespaces are recognized as nested.
const REMEMBERED_NAMESPACES: usize = 64;
const ELEMENTS_PER_FUEL: u64 = 8;

/// The running template's nested namespaces. A chain of them grows at its end, where each assigned value is shallow.
#[derive(Default)]
struct Chains {
    /// The namespaces in the last assigned values.
    nested: VecDeque<Value>,
    /// The nested namespaces that were assigned another one.
    links: Vec<Value>,
}

/// A traversal of an assigned value.
struct Traversal<'a> {
    /// The namespaces that get the value.
    targets: &'a [Value],
    elements: u64,
    /// The namespaces in the value.
    namespaces: Vec<Value>,
}

/// The kinds of objects that a traversal distinguishes. The engine's types are private, so their names identify them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Container {
    /// A watched object or a view of the store. It holds no value of a template.
    Host,
    Namespace,
    /// A slice or a concatenation. It keeps its operands alive, at a depth that its elements do not show.
    Lazy,
    /// A list, a tuple or a map.
    Collection,
    Other,
}

pub(crate) fn register(env: &mut Environment<'static>) {
    // A key of `extraContext` could hide a function.
    env.add_filter("_assigned", assigned);
}

/// Wraps the values that a template assigns to attributes. The lines keep their numbers.
pub(crate) fn mark(source: &str) -> Cow<'_, str> {
    static ATTRIBUTE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(\w[\w.]*)\s*\.\s*\w+").expect("the pattern is valid"));
    let mut marked = String::new();
    let mut copied = 0;
    for tag in tags(source).iter().filter(|tag| tag.keyword == "set") {
        let (target, rest) = tag.tokens.split_at(tag.position("="));
        let expression = rest.get(1..).unwrap_or_default();
        let value = appended(source, target, expression).unwrap_or(expression);
        if value.is_empty() || !target.iter().any(|token| token.code() == ".") {
            continue;
        }
        let attributes = ATTRIBUTE.captures_iter(&source[span(target)]);
        let namespaces: String = attributes.map(|found| format!("{},", &found[1])).collect();
        let Range { start, end } = span(value);
        marked += &format!(
            "{}({})|_assigned({namespaces})",
            &source[copied..start],
            &source[start..end]
        );
        copied = end;
    }
    if marked.is_empty() {
        source.into()
    } else {
        (marked + &source[copied..]).into()
    }
}

/// Returns the bytes of the template from the first token to the last.
fn span(tokens: &[Token<'_>]) -> Range<usize> {
    tokens
        .first()
        .zip(tokens.last())
        .map_or(0..0, |(first, last)| first.start..last.end)
}

/// Returns the operand of `TARGET + operand`. Traversing the whole sum would make a loop that collects items quadratic.
fn appended<'a>(source: &str, target: &[Token<'_>], expression: &'a [Token<'a>]) -> Option<&'a [Token<'a>]> {
    static OPERAND: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"^\s*[\w.]*(?:\s*\|\s*\w+)*$").expect("the pattern is valid"));
    let (start, rest) = expression.split_at_checked(target.len())?;
    let (operator, operand) = rest.split_first()?;
    if source[span(start)] != source[span(target)] || operator.code() != "+" {
        return None;
    }
    let mut outside_brackets = String::new();
    for (previous, token) in rest.iter().zip(operand).filter(|(_, token)| token.depth == 0) {
        let is_bracket = matches!(token.code(), "(" | "[" | "{");
        outside_brackets += &source[previous.end..if is_bracket { token.start } else { token.end }];
    }
    (!operand.is_empty() && OPERAND.is_match(&outside_brackets)).then_some(operand)
}

/// `value | _assigned(namespace…)`: returns the value without its lazy parts, unless it exceeds a limit.
fn assigned(state: &mut State, arguments: Rest<ValueOrKwargs>) -> Result<Value, Error> {
    let arguments = arguments.into_values();
    let Some((value, targets)) = arguments.split_first() else {
        return Ok(Value::UNDEFINED);
    };
    let mut traversal = Traversal {
        targets,
        elements: 0,
        namespaces: Vec::new(),
    };
    let replacement = traversal.visit(value, 0)?;
    state.consume_fuel(traversal.elements / ELEMENTS_PER_FUEL)?;
    if !traversal.namespaces.is_empty() {
        state
            .get_or_insert_extension_with(Chains::default)
            .record(targets, traversal.namespaces)?;
    }
    Ok(replacement.unwrap_or_else(|| value.clone()))
}

fn rejected(message: impl Into<String>) -> Error {
    Cause::data(FindingCode::TemplateFailed, message)
        .hint("collect the items in a flat list or map")
        .into()
}

// === impl Chains ===

impl Chains {
    fn record(&mut self, targets: &[Value], namespaces: Vec<Value>) -> Result<(), Error> {
        for target in targets {
            let is_target = |known: &Value| is_sameas(known, target);
            if self.nested.iter().any(is_target) && !self.links.iter().any(is_target) {
                self.links.push(target.clone());
            }
        }
        if self.links.len() > MAX_LINKS {
            return Err(rejected(format!(
                "at most {MAX_LINKS} nested namespaces can be assigned further ones"
            )));
        }
        for namespace in namespaces {
            self.nested.push_front(namespace);
        }
        self.nested.truncate(REMEMBERED_NAMESPACES);
        Ok(())
    }
}

// === impl Traversal ===

impl Traversal<'_> {
    /// Returns a copy of the value if it has lazy parts.
    fn visit(&mut self, value: &Value, depth: usize) -> Result<Option<Value>, Error> {
        self.elements += 1;
        if depth > MAX_DEPTH || self.elements > MAX_ELEMENTS {
            let limits = format!("{MAX_DEPTH} levels and {MAX_ELEMENTS} elements");
            return Err(rejected(format!("an attribute of a namespace is limited to {limits}")));
        }
        let Some(object) = value.as_object() else {
            return Ok(None);
        };
        let container = Container::from_value(value, object.type_name());
        if container == Container::Host {
            return Ok(None);
        }
        if container == Container::Namespace {
            if self.targets.iter().any(|target| is_sameas(target, value)) {
                return Err(rejected("a namespace cannot contain itself"));
            }
            self.namespaces.push(value.clone());
        }
        let mut pairs = Vec::new();
        let mut has_lazy_part = false;
        for (key, element) in object.try_iter_pairs().into_iter().flatten() {
            let new_key = if key.as_object().is_some() {
                self.visit(&key, depth + 1)?
            } else {
                None
            };
            let new_element = self.visit(&element, depth + 1)?;
            has_lazy_part |= new_key.is_some() || new_element.is_some();
            pairs.push((new_key.unwrap_or(key), new_element.unwrap_or(element)));
        }
        let is_copied = container == Container::Lazy || (container == Container::Collection && has_lazy_part);
        Ok(is_copied.then(|| collect_like(value, pairs)))
    }
}

fn collect_like(original: &Value, pairs: Vec<(Value, Value)>) -> Value {
    if original.kind() == ValueKind::Map {
        return Value::from_pairs(pairs);
    }
    let elements: Vec<Value> = pairs.into_iter().map(|(_, element)| element).collect();
    if original.is_tuple() {
        Value::from(Tuple::from(elements))
    } else {
        Value::from(elements)
    }
}

// === impl Container ===

impl Container {
    fn from_value(value: &Value, type_name: &str) -> Self {
        if type_name.starts_with("haptic_") {
            Self::Host
        } else if type_name.starts_with("alloc::") || value.is_tuple() {
            Self::Collection
        } else if type_name.ends_with("::Namespace") {
            Self::Namespace
        } else if value.kind() == ValueKind::Iterable || type_name.contains("::merge_object::") {
            Self::Lazy
        } else {
            Self::Other
        }
    }
}
