//! Texts with nginx's variables: `$name`, `${name}`, `$1` for a group, and `$$` for a dollar sign.

use std::borrow::Cow;

use route_model::text::word_prefix;

pub(crate) enum TemplatePart<'a> {
    Text(&'a str),
    Group(usize),
    /// The name is in lower case.
    Variable(Cow<'a, str>),
}

pub(crate) fn parts(mut rest: &str) -> impl Iterator<Item = TemplatePart<'_>> {
    std::iter::from_fn(move || {
        let Some(after) = rest.strip_prefix('$') else {
            let text;
            (text, rest) = rest.split_at(rest.find('$').unwrap_or(rest.len()));
            return (!text.is_empty()).then_some(TemplatePart::Text(text));
        };
        let (name, length) = name_at(after);
        rest = &after[length..];
        Some(match name.parse() {
            Ok(group) => TemplatePart::Group(group),
            Err(_) if name == "$" => TemplatePart::Text("$"),
            Err(_) if name.contains(|c: char| c.is_ascii_uppercase()) => {
                TemplatePart::Variable(name.to_ascii_lowercase().into())
            }
            Err(_) => TemplatePart::Variable(name.into()),
        })
    })
}

/// Returns the name that follows a dollar sign, and the length of its notation.
fn name_at(text: &str) -> (&str, usize) {
    let word = word_prefix(text, "_");
    if !word.is_empty() && !word.starts_with(|c: char| c.is_ascii_digit()) {
        return (word, word.len());
    }
    let braced = text.strip_prefix('{').map(|inner| word_prefix(inner, "_"));
    if let Some(name) = braced.filter(|name| !name.is_empty() && text[name.len() + 1..].starts_with('}')) {
        return (name, name.len() + 2);
    }
    let length = text.chars().next().map_or(0, char::len_utf8);
    (&text[..length], length)
}
