//! The directives of nginx's rewrite and access modules.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::{
    model::{Rule, printable},
    regex,
    variables::{self, ExtraVariables, Variables},
};

/// The condition of an `if`.
pub(crate) struct Condition {
    pub(crate) terms: [String; 3],
    /// The names of the groups that are set inside the block.
    pub(crate) groups: Vec<String>,
}

pub(crate) fn respond(words: &[&str], variables: &Variables, extra: ExtraVariables<'_>) -> Result<Rule, String> {
    let (code, text) = match *words {
        [url] if is_absolute(url) => ("302", url),
        [code] => (code, ""),
        [code, text] => (code, text),
        _ => return Err("expected a status code and optionally one text or URL".into()),
    };
    let status = number::<u16>(code)
        .filter(|status| (200..600).contains(status))
        .ok_or_else(|| format!("`{}` is not a status code from 200 to 599", printable(code)))?;
    let text = match status {
        301..=303 | 307 | 308 => variables.line(text, extra)?,
        _ if text.contains(|char: char| char.is_control() && !matches!(char, '\t' | '\r' | '\n')) => {
            return Err("the text contains a control character; remove it".into());
        }
        _ => variables.text(text, extra)?,
    };
    Ok(Rule::Return { status, text })
}

pub(crate) fn rewrite(words: &[&str], variables: &Variables) -> Result<Rule, String> {
    let (pattern, replacement, flag) = match *words {
        [_, "", ..] => return Err("the replacement is empty".into()),
        [pattern, replacement] => (pattern, replacement, ""),
        [
            pattern,
            replacement,
            flag @ ("last" | "break" | "redirect" | "permanent"),
        ] => (pattern, replacement, flag),
        _ => {
            return Err(
                "expected a regular expression, a replacement and optionally `last`, `break`, `redirect` or \
                        `permanent`"
                    .into(),
            );
        }
    };
    let regex = regex::parse(pattern, variables)?;
    // nginx redirects to an absolute URL whatever the flag is.
    let flag = if is_absolute(replacement) && flag != "permanent" {
        "redirect"
    } else {
        flag
    };
    let replacement = variables.line(replacement, ExtraVariables::Groups(&regex.groups))?;
    Ok(Rule::Rewrite {
        regex: regex.pattern,
        replacement,
        flag: flag.to_owned(),
    })
}

/// Translates the arguments of `set` or `auth_request_set`. The value can end up in a header or a URL.
pub(crate) fn assignment(
    words: &[&str],
    variables: &Variables,
    extra: ExtraVariables<'_>,
) -> Result<[String; 2], String> {
    let [variable, value] = words else {
        return Err("expected a variable and one value".into());
    };
    Ok([variables::definition(variable)?, variables.line(value, extra)?])
}

pub(crate) fn condition(words: &[&str], variables: &Variables) -> Result<Condition, String> {
    let words = strip_parentheses(words).ok_or("the condition must be in parentheses")?;
    let (subject, operator, operand) = match *words {
        [test, _] if test.starts_with('-') || test.starts_with("!-") => {
            return Err("HAProxy cannot test files; remove the condition".into());
        }
        [subject] => (subject, "", ""),
        [subject, operator @ ("=" | "!=" | "~" | "~*" | "!~" | "!~*"), operand] => (subject, operator, operand),
        _ => return Err("expected a variable, optionally with an operator and one operand".into()),
    };
    variables::name(subject)?;
    let subject = variables.text(subject, ExtraVariables::None)?;
    let (operand, groups) = if operator.contains('~') {
        // The operand may contain a credential.
        let masked = |problem: String| problem.replacen(&format!("`{}`", printable(operand)), "`***`", 1);
        let regex = regex::parse(operand, variables).map_err(masked)?;
        (
            regex.pattern,
            if operator.starts_with('!') {
                Vec::new()
            } else {
                regex.groups
            },
        )
    } else {
        (variables.line(operand, ExtraVariables::None)?, Vec::new())
    };
    Ok(Condition {
        terms: [subject, operator.to_owned(), operand],
        groups,
    })
}

/// Returns the canonical form of the argument of `allow` or `deny`.
pub(crate) fn network(words: &[&str]) -> Result<String, String> {
    let [word] = *words else {
        return Err("expected one address, one network or `all`".into());
    };
    let network = match word.split_once('/') {
        None if word == "all" => Some(word.to_owned()),
        None => word.parse::<IpAddr>().ok().map(|address| address.to_string()),
        Some((address, length)) => (address.parse().ok().zip(number(length)))
            .and_then(|(address, length)| IpNet::new(address, length).ok())
            .map(|network| network.trunc().to_string()),
    };
    network.ok_or_else(|| {
        format!(
            "`{}` is not an IP address or network; use e.g. `10.0.0.0/8`",
            printable(word)
        )
    })
}

/// Removes the parentheses around a condition. Each is a word of its own or part of the adjacent word.
fn strip_parentheses<'a>(words: &[&'a str]) -> Option<Vec<&'a str>> {
    let (first, rest) = words.split_first()?;
    let first = first.strip_prefix('(')?;
    let mut words = rest.to_vec();
    if !first.is_empty() {
        words.insert(0, first);
    }
    let last = words.pop()?.strip_suffix(')')?;
    if !last.is_empty() {
        words.push(last);
    }
    Some(words)
}

fn is_absolute(url: &str) -> bool {
    ["http://", "https://", "$scheme"]
        .iter()
        .any(|prefix| url.starts_with(prefix))
}

/// Parses a number without a sign.
fn number<T: std::str::FromStr>(word: &str) -> Option<T> {
    word.parse().ok().filter(|_| !word.starts_with('+'))
}
