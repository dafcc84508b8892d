//! Finds the files and variables that HAProxy reads for a configuration line.

use haptic_model::syntax::{self, Word};

/// A path in a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileUse {
    /// The text lacks the prefix `opt@` or `file@`, which the span includes.
    pub path: Word,
    pub role: FileRole,
    /// Whether HAProxy treats the file as empty if it is missing.
    pub is_optional: bool,
}

/// The content that HAProxy expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileRole {
    /// A certificate with its key, or a directory of them.
    Certificate,
    CrtList,
    /// CA certificates, or a directory of them.
    Ca,
    Crl,
    PrivateKey,
    TicketKeys,
    DhParameters,
    ErrorFile,
    Map,
    Patterns,
    Lua,
    Spoe,
    Other,
}

/// Splits a line into words with all variables expanded. In an address, HAProxy also expands those without quotes.
pub fn loaded_words(line: &str, lookup: &dyn Fn(&str) -> Option<String>) -> Vec<Word> {
    let mut words = syntax::expanded_words(line, lookup);
    let index = match syntax::texts(&words)[..] {
        ["bind" | "dgram-bind" | "dispatch" | "log" | "source", ..] => 1,
        ["server" | "nameserver" | "mailer" | "peer", ..] | ["stats", "socket", ..] => 2,
        ["server-template", ..] => 3,
        _ => return words,
    };
    if let Some(address) = words.get_mut(index).filter(|word| word.text.contains('$')) {
        address.text = syntax::texts(&syntax::expanded_words(&format!("\"{}\"", address.text), lookup)).concat();
    }
    words
}

/// Returns the variables that the words of a line test with `defined(…)` or read with `env(…)`.
pub fn tested_variables(words: &[Word]) -> impl Iterator<Item = String> {
    let arguments = ["defined(", "env("]
        .into_iter()
        .flat_map(move |call| words.iter().flat_map(move |word| word.text.split(call).skip(1)));
    arguments.filter_map(|rest| Some(rest.split_once(')')?.0.to_owned()))
}

/// Returns the files that a line names. `words` are those of the line.
pub fn file_uses(line: &str, words: &[Word]) -> Vec<FileUse> {
    let texts = syntax::texts(words);
    let mut uses = Vec::new();
    for (index, word) in words.iter().enumerate().skip(1) {
        match role_after(&texts[..index]) {
            Some(role) => uses.push(FileUse::new(word.clone(), role)),
            None => uses.extend(in_expressions(line, word)),
        }
    }
    // `@system-ca`, a `crt-store` and `virt@NAME` are no files.
    uses.retain(|used| !["@", "virt@"].iter().any(|prefix| used.path.text.starts_with(prefix)));
    uses
}

/// Returns the role of the file that follows these words.
fn role_after(words: &[&str]) -> Option<FileRole> {
    Some(match words {
        ["errorfile", _] => FileRole::ErrorFile,
        ["lua-load" | "lua-load-per-thread"] => FileRole::Lua,
        ["filter", "spoe", .., "config"] => FileRole::Spoe,
        ["ssl-dh-param-file"] => FileRole::DhParameters,
        ["httpclient.ssl.ca-file" | "issuers-chain-path"] => FileRole::Ca,
        ["h1-case-adjust-file"] => FileRole::Patterns,
        ["load", .., "key"] | ["account-key"] => FileRole::PrivateKey,
        ["load", .., "issuer"] => FileRole::Ca,
        ["load", .., "ocsp" | "sctl"] => FileRole::Other,
        ["server"] | ["server", _] | ["command", ..] => return None,
        [
            "bind" | "server" | "server-template" | "default-server" | "load" | "ssl-f-use",
            ..,
            keyword,
        ] => match *keyword {
            "crt" | "default-crt" => FileRole::Certificate,
            "crt-list" => FileRole::CrtList,
            "ca-file" | "ca-verify-file" => FileRole::Ca,
            "crl-file" => FileRole::Crl,
            "ca-sign-file" => FileRole::PrivateKey,
            "tls-ticket-keys" => FileRole::TicketKeys,
            _ => return None,
        },
        ["http-error", .., keyword] | [_, "return" | "deny" | "tarpit", .., keyword] if *keyword != "-f" => {
            match *keyword {
                "errorfile" => FileRole::ErrorFile,
                "file" | "lf-file" => FileRole::Other,
                _ => return None,
            }
        }
        [.., "-M", "-f"] => FileRole::Map,
        [.., "-f"] => FileRole::Patterns,
        _ => return None,
    })
}

/// Returns the files in the arguments of converters and actions, as in `path,map_beg(FILE,default)`.
fn in_expressions(line: &str, word: &Word) -> Vec<FileUse> {
    let text = line.get(word.span.clone()).unwrap_or_default();
    let file_at = |open: usize| {
        let name = text[..open].rsplit([',', '[', '"', '\'']).next()?;
        let (role, start) = match name {
            "map" | "set-map" | "del-map" => (FileRole::Map, open + 1),
            "add-acl" | "del-acl" => (FileRole::Patterns, open + 1),
            "jwt_verify" => (FileRole::Other, open + text[open..].find(',')? + 1),
            _ if name.starts_with("map_") => (FileRole::Map, open + 1),
            _ => return None,
        };
        let argument = text[start..].split([',', ')']).next()?;
        let path = argument.trim_matches(['"', '\'', '\\']);
        let start = word.span.start + start + argument.find(path)?;
        // The key of `jwt_verify` may be a secret instead of a path.
        let is_file = role != FileRole::Other || path.starts_with('/');
        is_file.then(|| {
            FileUse::new(
                Word {
                    text: path.to_owned(),
                    span: start..start + path.len(),
                },
                role,
            )
        })
    };
    text.match_indices('(').filter_map(|(open, _)| file_at(open)).collect()
}

impl FileUse {
    fn new(word: Word, role: FileRole) -> Self {
        let is_optional = word.text.starts_with("opt@");
        let path = word
            .text
            .strip_prefix("opt@")
            .or_else(|| word.text.strip_prefix("file@"));
        Self {
            path: path.map(|path| word.with_text(path)).unwrap_or(word),
            role,
            is_optional,
        }
    }
}
