//! Reads the regular expressions in paths, as far as the report needs it.

const OPERATORS: [char; 12] = ['\\', '.', '*', '+', '?', '(', ')', '[', '{', '|', '^', '$'];

/// Returns the text with which every match starts.
pub(crate) fn literal_start(pattern: &str) -> &str {
    let (start, rest) = pattern.split_at(pattern.find(OPERATORS).unwrap_or(pattern.len()));
    let is_last_optional = rest.starts_with(['?', '*', '{']) && start.len() > 1;
    start
        .char_indices()
        .last()
        .filter(|_| is_last_optional)
        .map_or(start, |(index, _)| &start[..index])
}

/// Returns a path that a common pattern matches: the first of each alternative, and one of each repetition.
pub(crate) fn example(pattern: &str) -> String {
    let mut path = String::new();
    let mut rest = pattern;
    let mut last = None;
    while let Some(character) = take(&mut rest) {
        let next = match character {
            '(' if rest.starts_with("?!") || rest.starts_with("?=") => {
                rest = after_group(rest);
                None
            }
            '(' => {
                let flags = rest
                    .strip_prefix('?')
                    .and_then(|flags| flags.split_once([':', '>', ')']));
                rest = flags.map_or(rest, |(_, inside)| inside);
                None
            }
            '|' => {
                rest = after_group(rest);
                None
            }
            '[' | '{' => {
                let (inside, after) = rest
                    .split_once(if character == '[' { ']' } else { '}' })
                    .unwrap_or((rest, ""));
                rest = after;
                if character == '{' {
                    let count = inside
                        .split(',')
                        .next()
                        .and_then(|count| count.parse::<u8>().ok())
                        .unwrap_or(1);
                    path.extend((1..count).filter_map(|_| last));
                    continue;
                }
                inside
                    .chars()
                    .next()
                    .map(|first| if matches!(first, '^' | '\\') { '1' } else { first })
            }
            '\\' => take(&mut rest).map(|escaped| if escaped.is_ascii_alphabetic() { '1' } else { escaped }),
            '.' if rest.starts_with(['*', '+']) => Some('x'),
            ')' | '*' | '+' | '?' | '^' | '$' => None,
            _ => Some(character),
        };
        path.extend(next);
        last = next;
    }
    path
}

/// Returns whether a pattern certainly does not match a path, nor the path with more after it.
pub(crate) fn excludes(pattern: &str, path: &str) -> bool {
    let regex = regex::RegexBuilder::new(&format!("^(?:{pattern})"))
        .case_insensitive(true)
        .build();
    regex.is_ok_and(|regex| {
        ["", "/x", &example(pattern)]
            .iter()
            .all(|end| !regex.is_match(&format!("{path}{end}")))
    })
}

fn take(text: &mut &str) -> Option<char> {
    let mut characters = text.chars();
    let first = characters.next();
    *text = characters.as_str();
    first
}

/// Returns the text after the parenthesis that closes the current group.
fn after_group(mut text: &str) -> &str {
    let mut depth = 0_usize;
    while let Some(character) = take(&mut text) {
        match character {
            '\\' => _ = take(&mut text),
            '(' => depth += 1,
            ')' if depth == 0 => break,
            ')' => depth -= 1,
            _ => {}
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_example_matches_its_pattern() {
        for (pattern, start, path) in [
            ("/api(/|$)(.*)", "/api", "/api/x"),
            ("/(api|graphql)", "/", "/api"),
            ("/?(.*)", "/", "/x"),
            ("/shops?/[a-z]{3}/\\d+\\.json$", "/shop", "/shops/aaa/1.json"),
            ("/(?:v1|(v2|v3))/[^/]+", "/", "/v1/1"),
            ("/caf\u{e9}?", "/caf", "/caf\u{e9}"),
        ] {
            assert_eq!((literal_start(pattern), &*example(pattern)), (start, path));
            assert!(
                regex::Regex::new(pattern).is_ok_and(|regex| regex.is_match(path)),
                "{pattern}"
            );
        }
    }
}
