//! Redirects whose location has only the scheme, the host and the request's target or query as variables.

use super::Fields;
use crate::{Block, Filters, Rule, text};

pub(super) fn encode(rule: &Rule, filters: &Filters) -> Option<Fields> {
    match rule {
        Rule::Return { status, text } => of_return(*status, text, filters),
        Rule::If { condition, block } if *condition == ["$uri", "=", "/"] => {
            let [Rule::Return { status, text }] = &block.rules[..] else { return None };
            let mut fields = of_return(*status, text, filters)?;
            fields.push(("root", "1".to_owned()));
            (**block == Block { rules: block.rules.clone(), ..Block::default() }).then_some(fields)
        }
        _ => None,
    }
}

/// The location is the scheme, `start`, the host, `end`, and the rest. `parts` has a letter for each variable.
fn of_return(status: u16, location: &str, filters: &Filters) -> Option<Fields> {
    let may_be_relative = filters.nginx.iter().flatten().any(|exception| exception == "relative");
    let origin = if location.starts_with('/') && !may_be_relative { "$scheme://$host" } else { "" };
    let (location, mut parts) = ([origin, location].concat(), String::new());
    let mut rest = location.as_str();
    if rest.starts_with("$scheme://") {
        rest = &rest["$scheme".len()..];
        parts.push('s');
    }
    for (variable, letter) in [("$request_uri", 'u'), ("$is_args$args", 'q')] {
        if let Some(before) = rest.strip_suffix(variable) {
            rest = before;
            parts.push(letter);
            break;
        }
    }
    let (mut start, mut end) = (rest, "");
    for (variable, letter) in [("$http_host", 'h'), ("$host", 'n')] {
        if let Some(around) = rest.split_once(variable).filter(|(_, end)| end.is_empty() || end.starts_with('/')) {
            (start, end) = around;
            parts.push(letter);
            break;
        }
    }
    let is_literal = |part: &str| part.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'$');
    let is_absolute = start.starts_with(|c| c != '/');
    let is_valid = Filters::REDIRECT_STATUSES.contains(&status.into()) && is_literal(start) && is_literal(end);
    let [start, end] = [start, end].map(|part| text::encode(part, "/:"));
    (is_valid && is_absolute)
        .then(|| vec![("status", status.to_string()), ("parts", parts), ("start", start), ("end", end)])
}
