//! Redacts secrets from rendered text before it is displayed.

use std::{borrow::Cow, sync::LazyLock};

use haptic_haproxy::sensitive;
use haptic_model::{File, FileKind, FileSet};
use regex::Regex;

/// The replacement for a secret.
const MASK: &str = "***";

/// Matches userlist passwords, stats page passwords and the values of authorization headers.
static SECRETS: LazyLock<Regex> = LazyLock::new(|| {
    let patterns = [
        // `user NAME password HASH` or `user NAME insecure-password TEXT`. A line that HAProxy rejects still contains a
        // secret, for example after a misspelled `password` or an unquoted space.
        r"(?P<user>^GAP*userGAP+WORDGAP+(?:groupsGAP+WORDGAP+)?[^\sg#]\S*GAP+)WORD.*?(?P<groups>GAP+groupsGAP.*|$)",
        // The same, quoted within a message.
        r"(?P<quoted>(?-u:\b)userGAP+WORDGAP+(?:.*GAP)?(?:insecure-)?passwordGAP+)WORD",
        r"(?P<auth>(?-u:\b)statsGAP+authGAP+)WORD",
        r"(?P<header>(?:set-header|add-header|hdr)GAP+(?:proxy-)?authorizationGAP+)WORD",
        // HAProxy quotes only an excerpt of a long line, which may start in the middle of a password.
        r"(?P<piece>^GAP*\.\.\.).+",
    ];
    // A word as HAProxy tokenizes it: plain characters, escapes and quoted parts. A quote may be unterminated, because
    // HAProxy also prints the lines that it rejects for that reason.
    let word = r#"(?:\\.|"(?:\\.|[^"\\\n])*(?:"|\\?$)|'[^'\n]*(?:'|$)|[^\s\\"'])+"#;
    let pattern = patterns.map(|pattern| pattern.replace("WORD", word).replace("GAP", "[ \\t]")).join("|");
    Regex::new(&format!("(?mi){pattern}")).expect("the pattern is a constant")
});

/// Replaces the secrets in `text` with `***`.
pub fn redacted(text: &str) -> Cow<'_, str> {
    SECRETS.replace_all(text, format!("${{user}}${{quoted}}${{auth}}${{header}}${{piece}}{MASK}${{groups}}"))
}

/// Replaces the password hashes in any text, such as a map or a runtime command, with `***`.
pub fn without_hashes(text: &str) -> Cow<'_, str> {
    static HASH: LazyLock<Regex> = LazyLock::new(|| {
        // `$` is plain, escaped for haproxy.cfg, or percent-encoded.
        let dollar = r"(?:\$|\\+x24|%24)";
        let crypt = format!("{dollar}(?:1|2[abxy]|5|6|y|apr1){dollar}(?:(?:[A-Za-z0-9./=]|%2F|%3D)+{dollar})+");
        let pattern = format!(r"(?:{crypt}|\{{S?SHA\}})(?:[A-Za-z0-9./+=]|%2F){{22,}}");
        Regex::new(&pattern).expect("the pattern is a constant")
    });
    HASH.replace_all(text, MASK)
}

/// Redacts HAProxy's output about a file set, and withholds the lines about its sensitive files.
pub fn redacted_output(output: &str, files: &FileSet) -> String {
    sensitive::withhold_lines(&redacted(output), sensitive::in_files(files))
}

/// Returns a replacement for a message that names one of the sensitive files.
pub fn withheld(message: &str, files: &FileSet) -> Option<String> {
    sensitive::withhold(message, sensitive::in_files(files))
}

/// Returns whether the file's lines may be displayed through [`display_line`]. Certificate files contain keys, and general
/// files may contain anything.
pub fn is_displayable(file: &File) -> bool {
    let known = matches!(file.kind, FileKind::Config | FileKind::Map | FileKind::CrtList);
    known && !file.sensitive && str::from_utf8(&file.content).is_ok_and(|text| !has_private_key(text))
}

/// Returns a line of the file for display. Only the configuration is redacted, because only it has keywords that mark
/// secrets.
pub fn display_line(file: &File, line: &str) -> String {
    if file.kind == FileKind::Config { redacted(line).into_owned() } else { line.to_owned() }
}

/// Returns whether `text` contains a PEM private key.
pub fn has_private_key(text: &str) -> bool {
    text.contains("PRIVATE KEY-----")
}

#[cfg(test)]
mod tests;
