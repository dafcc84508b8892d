//! Selects the lines of a manifest that a finding may quote. It inspects the text, because the document may not parse.

use std::sync::LazyLock;

use regex::Regex;

use super::{compile, redacted};

/// Splits a manifest into lines. A line that may contain a key or a credential is `None`.
pub fn public_lines(text: &str) -> Vec<Option<String>> {
    let lines: Vec<&str> = text.lines().collect();
    let mut public = Vec::with_capacity(lines.len());
    for document in lines.chunk_by(|_, next| !next.starts_with("---")) {
        let is_secret = document.iter().copied().any(marks_secret);

        // The indentation of the enclosing field that can hold the values of headers.
        let mut enclosing = None;
        for line in document {
            let content = line.trim_start_matches([' ', '-']);
            let indentation = line.len() - content.len();
            // A template is HAProxy's language, whatever the name of its snippet.
            enclosing = enclosing
                .filter(|outer: &usize| {
                    content.is_empty() || (indentation > *outer && !content.starts_with("template:"))
                })
                .or_else(|| has_header_field(line).then_some(indentation));

            let is_public = !is_secret && enclosing.is_none() && !has_credentials(line);
            public.push(is_public.then(|| (*line).to_owned()));
        }
    }
    public
}

/// Returns whether a line shows that its document is a Secret, or has a private key.
fn marks_secret(line: &str) -> bool {
    let compact = line.replace([' ', '\t', '"', '\''], "").to_lowercase();
    let has_data = compact
        .split(['{', ','])
        .any(|field| field.trim_start_matches('-').starts_with("data:"));
    has_data
        || ["kind:secret", "stringdata:", "privatekey-"]
            .iter()
            .any(|sign| compact.contains(sign))
}

fn has_header_field(line: &str) -> bool {
    static FIELD: LazyLock<Regex> =
        LazyLock::new(|| compile(r#"(?i)(?:head[a-z-]*|snippet|queryparams|check-http)["']?:(?:[\s"'\[{]|$)"#));
    FIELD.is_match(line)
}

fn has_credentials(line: &str) -> bool {
    // A quoted `Name: value` may be under a misspelled key, and a path may have a query.
    static VALUE: LazyLock<Regex> = LazyLock::new(|| compile(r#": *["'][A-Za-z0-9_-]+: |\?[A-Za-z0-9_.-]+="#));
    let lower = line.to_lowercase();
    ["passw", "token", "authorization", "auth "]
        .iter()
        .any(|word| lower.contains(word))
        || lower.split_once("://").is_some_and(|(_, url)| url.contains(['@', '?']))
        || VALUE.is_match(line)
        || redacted(line) != line
}
