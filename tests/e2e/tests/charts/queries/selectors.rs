//! Finds the metrics and labels that a PromQL query uses.
//!
//! promtool validates the queries, but cannot print their structure. This module reads only the forms that the chart
//! uses, and fails on any other.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, bail, ensure};
use haptic_e2e::artifacts::Selector;
use regex::Regex;

/// A string, a range such as `[5m]`, a name or number, an operator of two characters, or any other character.
const TOKEN: &str = r#""(?:[^"\\]|\\.)*"|\[[^\]]*\]|[\w:.]+|[=!<>]=|[=!]~|\S"#;
/// The binary operators, from the lowest precedence to the highest.
const OPERATORS: [&[&str]; 5] = [
    &["or"],
    &["and", "unless"],
    &["==", "!=", "<", "<=", ">", ">="],
    &["+", "-"],
    &["*", "/", "%"],
];

type Labels = BTreeSet<String>;

#[derive(Debug, PartialEq)]
enum Node<'a> {
    Token(&'a str),
    Parentheses(Vec<Node<'a>>),
    Braces(Vec<Node<'a>>),
}

use Node::{Braces, Parentheses, Token};

/// Returns the selectors of a query whose result must have the labels `displayed`.
pub(super) fn parse(query: &str, displayed: &Labels) -> Result<BTreeSet<Selector>> {
    let pattern = Regex::new(TOKEN)?;
    // A range changes neither the metric nor the labels.
    let mut tokens = pattern
        .find_iter(query)
        .map(|found| found.as_str())
        .filter(|token| !token.starts_with('['));
    let mut found = BTreeSet::new();
    walk(&nest(&mut tokens, None)?, displayed, &mut found)?;
    ensure!(!found.is_empty(), "the query selects no metric");
    Ok(found)
}

/// Groups the tokens up to `closing` by their brackets.
fn nest<'a>(tokens: &mut impl Iterator<Item = &'a str>, closing: Option<&str>) -> Result<Vec<Node<'a>>> {
    let mut nodes = Vec::new();
    loop {
        match tokens.next() {
            token if token == closing => return Ok(nodes),
            None | Some(")" | "}") => bail!("the brackets do not match"),
            Some("(") => nodes.push(Parentheses(nest(tokens, Some(")"))?)),
            Some("{") => nodes.push(Braces(nest(tokens, Some("}"))?)),
            Some(token) => nodes.push(Token(token)),
        }
    }
}

/// Collects the selectors of an expression. `wanted` holds the labels that the enclosing expressions need.
fn walk(expression: &[Node<'_>], wanted: &Labels, found: &mut BTreeSet<Selector>) -> Result<()> {
    if let Some((left, operator, right)) = split_at_operator(expression) {
        let (matching, right) = match right {
            [Token("on"), Parentheses(labels), rest @ ..] => (labels.as_slice(), rest),
            _ => (&[][..], right),
        };
        // `and` and `unless` return only series from the left side.
        let wanted_right = if matches!(operator, "and" | "unless") {
            &Labels::new()
        } else {
            wanted
        };
        walk(left, &with(wanted, matching)?, found)?;
        return walk(right, &with(wanted_right, matching)?, found);
    }
    match expression {
        [Token(literal)] if literal.starts_with('"') || literal.parse::<f64>().is_ok() => {}
        [Token(metric)] => found.extend([selector(metric, &[], wanted)?]),
        [Token(metric), Braces(matchers)] => found.extend([selector(metric, matchers, wanted)?]),
        [Parentheses(inner)] => walk(inner, wanted, found)?,
        [Token(_function), Parentheses(arguments)] => {
            for argument in items(arguments) {
                walk(argument, wanted, found)?;
            }
        }
        [
            Token(_aggregation),
            Token("by"),
            Parentheses(labels),
            Parentheses(arguments),
        ] => {
            for argument in items(arguments) {
                walk(argument, &with(wanted, labels)?, found)?;
            }
        }
        _ => bail!(
            "unknown expression {expression:?}; correct it, or add its form to {}",
            file!()
        ),
    }
    Ok(())
}

/// Splits an expression at the operator that is evaluated last.
fn split_at_operator<'a>(expression: &'a [Node<'a>]) -> Option<(&'a [Node<'a>], &'a str, &'a [Node<'a>])> {
    for operators in OPERATORS {
        for (index, node) in expression.iter().enumerate().rev() {
            if let Token(operator) = node
                && operators.contains(operator)
            {
                return Some((&expression[..index], *operator, &expression[index + 1..]));
            }
        }
    }
    None
}

fn selector(metric: &str, matchers: &[Node<'_>], wanted: &Labels) -> Result<Selector> {
    let mut selector = Selector {
        metric: metric.to_owned(),
        labels: wanted.clone(),
        values: BTreeMap::new(),
    };
    for matcher in items(matchers) {
        let [Token(label), Token(operator), Token(value)] = matcher else {
            bail!("unknown matcher {matcher:?}")
        };
        selector.labels.insert((*label).to_owned());
        if *operator == "=" {
            let value = serde_json::from_str::<String>(value).with_context(|| format!("{value} is not a string"))?;
            selector.values.insert((*label).to_owned(), value);
        }
    }
    Ok(selector)
}

/// Returns `wanted` and the labels of a list.
fn with(wanted: &Labels, list: &[Node<'_>]) -> Result<Labels> {
    let mut labels = wanted.clone();
    for item in items(list) {
        let [Token(label)] = item else {
            bail!("{item:?} is not a label")
        };
        labels.insert((*label).to_owned());
    }
    Ok(labels)
}

/// Splits a list at its commas.
fn items<'a>(list: &'a [Node<'a>]) -> impl Iterator<Item = &'a [Node<'a>]> {
    list.split(|node| *node == Token(",")).filter(|item| !item.is_empty())
}
