//! Rewrites that replace a literal start of the path, as `MODE,FROM,TO,`. A path without that start is left to Lua.

use super::patterns::{ANYTHING, SEGMENTS, SimplePattern};
use crate::{Filters, Lookup, Match, PathType, Policy, Rule, pattern, regex, text};

/// What becomes of the rest of the path.
#[derive(Clone, Copy)]
enum Rest {
    Kept,
    /// It is kept, and must be empty or start with a slash.
    Segments,
    WithoutSlash,
    Dropped,
}

pub(super) fn identity() -> String {
    "k,,,".to_owned()
}

pub(super) fn of_rule(rule: &Rule, policy: &Policy, matching: &Match) -> Option<String> {
    match rule {
        Rule::Rewrite { regex, replacement, flag } if flag == "break" => of_regex(regex, replacement, policy, matching),
        _ => None,
    }
}

pub(super) fn of_replacements(policy: &Policy, matching: &Match, lookup: &Lookup) -> Option<String> {
    match &policy.replace_path[..] {
        [[regex, replacement]] => of_regex(regex, replacement, policy, matching),
        // The option `replace-prefix` has one replacement for the prefix itself, and one for the paths below it.
        [[itself, to], below] if policy.replace_once => {
            let from = lookup.path.trim_end_matches('/');
            let stem = to.strip_suffix('/').unwrap_or(to);
            let expected = [format!("^(?i:{})/?(.*)$", pattern::escape(from, "")), format!("{stem}/$1")];
            encode(if stem == to { Rest::Segments } else { Rest::WithoutSlash }, from, to)
                .filter(|_| *itself == format!("^.{{{}}}$", from.len()) && *below == expected)
        }
        _ => None,
    }
}

/// Removes the filters that rewrite the path, and returns their rewrite.
pub(super) fn take_filters(filters: &mut Filters, lookup: &Lookup) -> Option<String> {
    let from = lookup.path.trim_end_matches('/');
    let rewrite = match (&filters.path, &filters.prefix, filters.cut) {
        (Some(path), None, None) => encode(Rest::Dropped, "", path),
        (None, _, Some(cut)) if cut != from.len() as u64 => None,
        (None, Some(prefix), Some(_)) => encode(Rest::Segments, from, prefix),
        (None, None, Some(_)) if lookup.kind == PathType::Prefix => encode(Rest::WithoutSlash, from, "/"),
        _ => None,
    }?;
    (filters.path, filters.prefix, filters.cut) = (None, None, None);
    Some(rewrite)
}

fn of_regex(regex: &str, replacement: &str, policy: &Policy, matching: &Match) -> Option<String> {
    let (to, groups) = replacement.split_at(replacement.find('$').unwrap_or(replacement.len()));
    let is_own = policy.pattern.as_deref() == Some(regex);
    if groups.is_empty() && (is_own || ["^", ".*", "^.*$"].contains(&regex)) {
        return encode(Rest::Dropped, "", to);
    }
    if is_own {
        let SimplePattern { prefix, tail } = SimplePattern::of(matching)?;
        return match (tail, groups) {
            (SEGMENTS, "$2") => encode(Rest::WithoutSlash, prefix, to),
            (SEGMENTS, "$1$2") | (ANYTHING, "$1") => encode(Rest::Kept, prefix, to),
            _ => None,
        };
    }
    let found = regex!(r"^\^?(?:\(\?i:((?:\w|\\[/_~.-])*)\)|([\w/~-]*))(/\?)?\(\.\*\)\$?$").captures(regex)?;
    let from = found.get(1).or(found.get(2))?.as_str().replace('\\', "");
    match groups {
        "" => encode(Rest::Dropped, &from, to),
        "$1" => encode(if found.get(3).is_some() { Rest::WithoutSlash } else { Rest::Kept }, &from, to),
        _ => None,
    }
}

/// No result has a dot segment that leads upwards, or a character that needs an escape.
fn encode(rest: Rest, from: &str, to: &str) -> Option<String> {
    let mode = match rest {
        Rest::Kept => 'k',
        Rest::Segments => 's',
        Rest::WithoutSlash => 'w',
        Rest::Dropped => 'd',
    };
    let is_plain = [from, to].iter().all(|path| text::is_word(path, 0..=256, "/._~-"));
    (is_plain && to.starts_with('/') && !to.contains("..") && !to.ends_with('.'))
        .then(|| format!("{mode},{from},{to},"))
}
