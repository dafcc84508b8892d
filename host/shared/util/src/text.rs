//! Formats errors, lists and long text for messages.

use std::{
    error::Error,
    fmt::{self, Write as _},
};

/// Displays an error followed by its sources, on one line.
pub struct ErrorChain<'a>(pub &'a dyn Error);

impl fmt::Display for ErrorChain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&join(chain(self.0), ": "))
    }
}

/// Returns the message of the innermost source.
pub fn root_cause(error: &dyn Error) -> String {
    chain(error).last().unwrap_or(error).to_string()
}

/// Formats a number with its noun, such as `1 route` or `2 routes`.
pub fn counted(count: usize, singular: &str, plural: &str) -> String {
    format!("{count} {}", if count == 1 { singular } else { plural })
}

/// Formats the items with `separator` between them.
pub fn join(items: impl IntoIterator<Item: fmt::Display>, separator: &str) -> String {
    let mut text = String::new();
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            text.push_str(separator);
        }
        let _ = write!(text, "{item}");
    }
    text
}

/// Shortens `text` to at most `max_bytes`, including the `…` that marks the cut.
pub fn truncate(text: &str, max_bytes: usize) -> String {
    if text.len() <= max_bytes {
        return text.to_owned();
    }
    format!(
        "{}…",
        &text[..text.floor_char_boundary(max_bytes.saturating_sub('…'.len_utf8()))]
    )
}

/// Escapes `text` for an element or a quoted attribute of HTML or XML.
pub fn html_escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            c => escaped.push(c),
        }
    }
    escaped
}

fn chain(error: &dyn Error) -> impl Iterator<Item = &dyn Error> {
    std::iter::successors(Some(error), |&error| error.source())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Layer(&'static str, Option<Box<Layer>>);

    impl fmt::Display for Layer {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Layer {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            Some(self.1.as_deref()?)
        }
    }

    #[test]
    fn formats_every_source_or_only_the_innermost() {
        let inner = Layer("inner", None);
        assert_eq!(root_cause(&inner), "inner");
        let outer = Layer("outer", Some(Box::new(Layer("middle", Some(Box::new(inner))))));
        assert_eq!(ErrorChain(&outer).to_string(), "outer: middle: inner");
        assert_eq!(root_cause(&outer), "inner");
    }

    #[test]
    fn truncates_at_a_character_boundary_within_the_limit() {
        assert_eq!(truncate("short", 5), "short");
        assert_eq!(truncate(&"ä".repeat(10), 12), "ääää…");
        assert_eq!(truncate(&"x".repeat(5000), 1024).len(), 1024);
    }

    #[test]
    fn separates_items_even_if_they_are_empty() {
        assert_eq!(join([0; 0], ", "), "");
        assert_eq!(join([1], ", "), "1");
        assert_eq!(join(["", "a", ""], "; "), "; a; ");
    }
}
