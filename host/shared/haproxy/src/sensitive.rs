//! Withholds HAProxy's messages about sensitive files. HAProxy names the file whenever it quotes its content.

use haptic_model::FileSet;

const WITHHELD: &str = "is withheld because the file is sensitive";

/// Returns a replacement for `message` if it names a sensitive file. The replacement keeps the path and the line number.
pub fn withhold(message: &str, is_sensitive: impl Fn(&str) -> bool) -> Option<String> {
    let words = message.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '_' | '-' | '/'));
    // HAProxy may print the path after a directory or before a full stop.
    let paths =
        words.filter_map(|word| Some(&word[word.find("maps/").into_iter().chain(word.find("general/")).min()?..]));
    let path = paths
        .flat_map(|path| [path, path.trim_end_matches('.')])
        .find(|path| is_sensitive(path))?;
    if message.starts_with("the message about ") && message.ends_with(WITHHELD) {
        return None;
    }
    let line = message
        .rsplit_once(" at line ")
        .and_then(|(_, rest)| rest.split_once(" of file ")?.0.parse::<u32>().ok());
    let line = line.map_or_default(|line| format!("line {line} of "));
    Some(format!("the message about {line}{path} {WITHHELD}"))
}

/// Withholds each line of HAProxy's standard error separately, and keeps prefixes such as `[ALERT] (12) : `.
pub fn withhold_lines(output: &str, is_sensitive: impl Fn(&str) -> bool) -> String {
    let mut kept = String::with_capacity(output.len());
    for line in output.split_inclusive('\n') {
        let prefix = line
            .find(") : ")
            .filter(|end| line.starts_with('[') && *end < 24)
            .map_or(0, |end| end + 4);
        let text = line[prefix..].trim_end_matches('\n');
        kept.push_str(&line[..prefix]);
        kept.push_str(withhold(text, &is_sensitive).as_deref().unwrap_or(text));
        kept.push_str(&line[prefix + text.len()..]);
    }
    kept
}

/// Returns a test for the sensitive paths of a file set.
pub fn in_files(files: &FileSet) -> impl Fn(&str) -> bool {
    |path| files.get(path).is_some_and(|file| file.sensitive)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn withholds_only_the_lines_about_sensitive_files() {
        let output = "[ALERT]    (1) : config : 'hunter2' is invalid at line 2 of file 'maps/keys.map'.\n\
                      [ALERT]    (1) : config : 'a' is invalid at line 1 of file 'maps/keys.map2'.\n\
                      Lua: hunter2 in /etc/haptic/general/a.lua.";
        let expected = "[ALERT]    (1) : the message about line 2 of maps/keys.map is withheld because the file is sensitive\n\
                        [ALERT]    (1) : config : 'a' is invalid at line 1 of file 'maps/keys.map2'.\n\
                        the message about general/a.lua is withheld because the file is sensitive";
        let is_sensitive = |path: &str| matches!(path, "maps/keys.map" | "general/a.lua");
        assert_eq!(withhold_lines(output, is_sensitive), expected);
        assert_eq!(withhold_lines(expected, is_sensitive), expected);
    }
}
