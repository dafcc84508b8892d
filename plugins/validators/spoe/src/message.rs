//! Parses the `spoe-message` section, in which HAProxy silently ignores unknown keywords.

use crate::{
    expression,
    model::{Event, Message, Name, SourceLocation, has_variable},
    parse::{Line, invalid_name_char, suggestion},
};

/// HAProxy's predefined ACLs.
const BUILT_IN_ACLS: [&str; 23] = [
    "FALSE",
    "HTTP",
    "HTTP_1.0",
    "HTTP_1.1",
    "HTTP_2.0",
    "HTTP_3.0",
    "HTTP_CONTENT",
    "HTTP_URL_ABS",
    "HTTP_URL_SLASH",
    "HTTP_URL_STAR",
    "LOCALHOST",
    "METH_CONNECT",
    "METH_DELETE",
    "METH_GET",
    "METH_HEAD",
    "METH_OPTIONS",
    "METH_POST",
    "METH_PUT",
    "METH_TRACE",
    "RDP_COOKIE",
    "REQ_CONTENT",
    "TRUE",
    "WAIT_END",
];

/// Parses one line of the section.
pub(crate) fn line(line: &mut Line<'_>, message: &mut Message) {
    let keyword = line.words.text(0);
    match keyword.as_str() {
        "args" => arguments(line, message),
        "acl" => acl(line, message),
        "event" => event(line, message),
        "no" => line.error(0, "`no` is not allowed in a `spoe-message` section; remove the line"),
        other => {
            let suggestion = suggestion(
                line.report,
                other,
                ["args", "acl", "event", "spoe-agent", "spoe-group", "spoe-message"],
            );
            let advice = "fix or remove it";
            line.warn(
                0,
                format!("HAProxy ignores the unknown `spoe-message` keyword `{other}`; {advice}{suggestion}"),
            );
        }
    }
}

fn arguments(line: &mut Line<'_>, message: &mut Message) {
    if line.words.len() < 2 {
        line.warn(0, "`args` has no arguments; add one, e.g. `ip=src`, or remove the line");
    }
    for index in 1..line.words.len() {
        let word = Name::from_word(line.words, index);
        // Like HAProxy, split at the first `=`, even inside parentheses.
        let (name, expression) = match word.text.split_once('=') {
            Some((name, expression)) => (Some(name), expression),
            None => (None, word.text.as_str()),
        };
        let start = name.map_or(0, |name| name.len() + 1);
        match name {
            Some("") => line.warn(index, "add an argument name before `=`, or remove the `=`"),
            Some(name) => {
                if let Some(number) = message.argument_names.find_line(name) {
                    let advice = "the agent would receive both, so rename one";
                    line.warn(
                        index,
                        format!("argument `{name}` is already defined on line {number}; {advice}"),
                    );
                } else {
                    message.argument_names.add(Name {
                        text: name.to_owned(),
                        location: word.location,
                    });
                }
            }
            None => {}
        }
        match expression::check(expression) {
            // The column is approximate if the word is quoted, because the offset refers to the unquoted text.
            Err(error) => line.error_at(word.location.plus(start + error.offset), error.message),
            Ok(()) => {
                let text = expression::fetch(expression).to_owned();
                message.fetches.push(Name {
                    text,
                    location: word.location.plus(start),
                });
            }
        }
    }
}

fn acl(line: &mut Line<'_>, message: &mut Message) {
    let name = Name::from_word(line.words, 1);
    if line.words.len() < 3 {
        return line.error(
            1,
            "expected an ACL name and a criterion, e.g. `acl local src 127.0.0.1`",
        );
    }
    if let Some(bad) = invalid_name_char(&name.text) {
        return line.error(
            1,
            format!("`{bad}` is not allowed in a name; use letters, digits, `_`, `-`, `.`, `:`"),
        );
    }
    if name.text.eq_ignore_ascii_case("or") {
        return line.error(1, "`or` is an operator and cannot be an ACL name; rename the ACL");
    }
    let expression = Name::from_word(line.words, 2);
    if let Err(error) = expression::check(&expression.text) {
        return line.error_at(expression.location.plus(error.offset), error.message);
    }
    message.acls.add(name);
}

fn event(line: &mut Line<'_>, message: &mut Message) {
    if line.words.len() < 2 {
        return line.error(0, "expected an event name, e.g. `event on-frontend-http-request`");
    }
    let name = line.words.text(1);
    let Some(event) = Event::named(&name) else {
        let suggestion = suggestion(line.report, &name, Event::ALL.map(|(name, _)| name));
        let known = "use e.g. `on-frontend-http-request`";
        return line.error(1, format!("unknown event `{name}`; {known}{suggestion}"));
    };
    if let Some((earlier, location)) = message.event {
        let earlier = earlier.name();
        let number = location.line();
        let advice = "remove one of them, or declare a second message";
        line.warn(
            1,
            format!("this overrides `event {earlier}` on line {number}; {advice}"),
        );
    }
    message.event = Some((event, SourceLocation::from_word(line.words, 1)));
    match line.words.get(2) {
        None => {}
        Some(b"if" | b"unless") => condition(line, message, event),
        Some(_) => {
            let word = line.words.text(2);
            line.error(
                2,
                format!("expected `if` or `unless` before the condition, found `{word}`"),
            );
        }
    }
}

/// Checks a condition: terms joined by blanks and `or`. HAProxy ignores an empty operand of `or`.
fn condition(line: &mut Line<'_>, message: &mut Message, event: Event) {
    let mut terms = 0;
    let mut index = 3;
    while index < line.words.len() {
        let word = line.words.text(index);
        let term = word.trim_start_matches('!');
        if term.eq_ignore_ascii_case("or") || term == "||" || term.is_empty() {
            if term.is_empty() {
                index += 1;
                continue;
            }
            if terms == 0 {
                line.warn(
                    index,
                    format!("`{word}` has no left operand; add an ACL name, or remove it"),
                );
            }
            terms = 0;
            index += 1;
            continue;
        }
        terms += 1;
        if term == "{" {
            let Some(end) = (index + 1..line.words.len()).find(|at| line.words.get(*at) == Some(b"}")) else {
                return line.error(index, "unclosed brace; add a `}` surrounded by spaces");
            };
            anonymous(line, index, end, event);
            index = end + 1;
            continue;
        }
        if message.acls.contains(term) {
            message.used_acls.insert(term.to_owned());
        } else if !BUILT_IN_ACLS.contains(&term) && !has_variable(term) {
            undefined(line, index, term, message);
        }
        index += 1;
    }
    if line.words.len() == 3 && line.words.get(2) == Some(b"if") {
        line.error(
            index,
            "the condition is incomplete and never true; add an ACL name, or remove the condition",
        );
    } else if terms == 0 {
        line.warn(
            index,
            "the condition is incomplete; add an ACL name, or remove this word",
        );
    }
}

fn anonymous(line: &mut Line<'_>, start: usize, end: usize, event: Event) {
    let expression = Name::from_word(line.words, start + 1);
    if end == start + 1 {
        return line.error(start, "empty anonymous ACL; add a criterion, e.g. `{ src 127.0.0.1 }`");
    }
    if let Err(error) = expression::check(&expression.text) {
        return line.error_at(expression.location.plus(error.offset), error.message);
    }
    let fetch = expression::fetch(&expression.text);
    // In HTTP mode, a session starts after the request headers have arrived, so a condition can read them.
    let stage = if event == Event::ClientSession {
        Event::FrontendHttpRequest
    } else {
        event
    };
    if let Err(reads) = expression::available(fetch, stage) {
        let name = event.name();
        line.warn_at(
            expression.location,
            format!("`{fetch}` reads {reads} at `{name}`, so the condition is never true; use another event"),
        );
    }
}

fn undefined(line: &mut Line<'_>, index: usize, term: &str, message: &Message) {
    if term.starts_with('{') {
        return line.error(index, "add a space after `{` and before `}`");
    }
    if matches!(term, "&&" | "and") {
        return line.error(
            index,
            format!("remove `{term}`: adjacent conditions are already joined with AND"),
        );
    }
    let known = message.acls.texts().chain(BUILT_IN_ACLS);
    let suggestion = suggestion(line.report, term, known);
    let advice = "ACLs from haproxy.cfg are not visible here, so declare it earlier in this message";
    line.error(index, format!("`acl {term}` is not declared; {advice}{suggestion}"));
}
