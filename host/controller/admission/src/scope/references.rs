//! Finds the backends and files that a text refers to.
//!
//! Any word that names one counts, whatever the keyword before it. A false match only makes the scope larger.

use std::{collections::HashSet, ops::Bound};

use haptic_model::{BackendRecord, File, Rendered};
use memchr::memmem;

/// The directories that a name may be relative to, for example through `crt-base`.
const DIRECTORIES: [&str; 3] = ["general", "maps", "ssl"];
/// The keywords that accept a directory and load every file in it.
const DIRECTORY_KEYWORDS: [&str; 3] = ["crt", "ca-file", "ca-verify-file"];

#[derive(Clone, Copy)]
pub(super) enum Reference<'a> {
    Backend(&'a BackendRecord),
    File(&'a File),
}

/// Returns the backends and files of `rendered` that `text` names.
pub(super) fn references<'a>(text: &str, rendered: &'a Rendered) -> Vec<Reference<'a>> {
    let mut found = Vec::new();
    let mut seen = HashSet::new();
    let mut previous = "";
    for word in text
        .split(|c: char| !is_name_character(c) && c != '/')
        .filter(|word| !word.is_empty())
    {
        if DIRECTORY_KEYWORDS.contains(&previous) {
            let directory = word.trim_start_matches("./").trim_end_matches('/');
            add_files_with_prefix(&format!("{directory}/"), rendered, &mut found);
        }
        let is_path = word.contains(['.', '/']) || DIRECTORY_KEYWORDS.contains(&previous);
        previous = word;
        if !seen.insert((word, is_path)) {
            continue;
        }
        // `track` names a server as `BACKEND/SERVER`.
        let backends = word.split('/').filter_map(|name| rendered.plan.backends.get(name));
        found.extend(backends.map(|backend| Reference::Backend(backend.as_ref())));
        if is_path {
            for path in word.split(':') {
                add_files(path.trim_end_matches('.'), rendered, &mut found);
            }
        }
    }
    found
}

/// Returns the offsets of the occurrences of `name` as a whole word, at most one between two `separator`s.
pub(super) fn mentions(text: &[u8], name: &str, separator: &str) -> Vec<usize> {
    let continues = |byte: Option<&u8>| byte.is_some_and(|byte| is_name_character(char::from(*byte)));
    let is_word = |offset: &usize| !continues(text[..*offset].last()) && !continues(text.get(offset + name.len()));
    let mut next_part = 0;
    let is_first_in_part = |offset: &usize| {
        let is_first = *offset >= next_part;
        if is_first {
            next_part = memmem::find(&text[*offset..], separator.as_bytes()).map_or(text.len(), |end| offset + end);
        }
        is_first
    };
    memmem::find_iter(text, name.as_bytes())
        .filter(is_word)
        .filter(is_first_in_part)
        .collect()
}

/// Adds the files that a relative or absolute path may mean.
fn add_files<'a>(path: &str, rendered: &'a Rendered, found: &mut Vec<Reference<'a>>) {
    let suffixes = path.match_indices('/').map(|(slash, _)| &path[slash + 1..]);
    let name = path.rsplit('/').next().unwrap_or(path);
    let relative = DIRECTORIES.map(|directory| format!("{directory}/{name}"));
    for candidate in suffixes.chain([path]).chain(relative.iter().map(String::as_str)) {
        found.extend(rendered.files.get(candidate).map(Reference::File));
    }
    // HAProxy loads `site.pem.key` and `site.pem.ocsp` together with `site.pem`.
    add_files_with_prefix(&format!("{path}."), rendered, found);
}

fn add_files_with_prefix<'a>(prefix: &str, rendered: &'a Rendered, found: &mut Vec<Reference<'a>>) {
    let files = rendered
        .files
        .range::<_, str>((Bound::Included(prefix), Bound::Unbounded));
    found.extend(
        files
            .take_while(|(path, _)| path.as_str().starts_with(prefix))
            .map(|(_, file)| Reference::File(file)),
    );
}

fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '-' | ':')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_each_user_once() {
        let text = format!("{}\na.map.old\nx a.map", "a.map ".repeat(20));
        assert_eq!(mentions(text.as_bytes(), "a.map", "\n"), [0, text.len() - 5]);
    }
}
