//! Masks the credentials in HAProxy's configuration language.

use std::{borrow::Cow, sync::LazyLock};

use regex::{Captures, Regex};

use super::{MASK, compile};

/// The headers whose values are never credentials. Any other name may carry one.
const PUBLIC_HEADERS: [&str; 24] = [
    "accept",
    "accept-encoding",
    "cache-control",
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "expect",
    "grpc-message",
    "grpc-status",
    "host",
    "location",
    "origin",
    "retry-after",
    "te",
    "transfer-encoding",
    "upgrade",
    "user-agent",
    "www-authenticate",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-port",
    "x-forwarded-prefix",
    "x-forwarded-proto",
];

/// Clients receive a response header, so its value is shown unless its name has one of these words.
const CREDENTIAL_WORDS: [&str; 6] = ["auth", "cookie", "key", "secret", "session", "token"];

/// Masks the passwords of userlists and of the stats page.
pub(super) fn mask_passwords(text: &str) -> Cow<'_, str> {
    static PASSWORDS: LazyLock<Regex> = LazyLock::new(|| {
        let patterns = [
            // `user NAME password HASH` or `user NAME insecure-password TEXT`. A line that HAProxy rejects still
            // contains a secret, for example after a misspelled `password` or an unquoted space.
            r"(?P<user>^GAP*userGAP+WORDGAP+(?:groupsGAP+WORDGAP+)?[^\sg#]\S*GAP+)WORD.*?(?P<groups>GAP+groupsGAP.*|$)",
            // The same, quoted within a message.
            r"(?P<quoted>(?-u:\b)userGAP+WORDGAP+(?:.*GAP)?(?:insecure-)?passwordGAP+)WORD",
            r"(?P<auth>(?-u:\b)statsGAP+authGAP+)WORD",
            // HAProxy quotes only an excerpt of a long line, which may start in the middle of a password.
            r"(?P<piece>^GAP*\.\.\.).+",
        ];
        compile_words(&format!("(?i){}", patterns.join("|")))
    });
    PASSWORDS.replace_all(
        text,
        format!("${{user}}${{quoted}}${{auth}}${{piece}}{MASK}${{groups}}"),
    )
}

/// Masks keys, variables of the environment, and what a health check sends.
pub(super) fn mask_keys(text: &str) -> Cow<'_, str> {
    static DIRECTIVE: LazyLock<Regex> = LazyLock::new(|| {
        compile_words(concat!(
            r"(?P<start>^GAP*(?:dynamic-cookie-key|cluster-secret|(?:pre)?setenvGAP+WORD",
            r"|tcp-checkGAP+send(?:-binary)?(?:-lf)?|http-checkGAP+sendGAP(?:.*GAP)?body(?:-lf)?)GAP+)WORD",
        ))
    });
    DIRECTIVE.replace_all(text, format!("${{start}}{MASK}"))
}

pub(super) fn mask_set_headers(text: &str) -> Cow<'_, str> {
    static RULE: LazyLock<Regex> = LazyLock::new(|| {
        compile_words(
            r"(?-u:\b)(?P<response>responseGAP+)?(?:set-header|add-header|hdr)GAP+(?P<name>WORD)GAP+(?P<value>WORD)",
        )
    });
    RULE.replace_all(text, mask_value)
}

pub(super) fn mask_replaced_headers(text: &str) -> Cow<'_, str> {
    static RULE: LazyLock<Regex> = LazyLock::new(|| {
        compile_words(
            r"(?P<response>responseGAP+)?replace-(?:header|value)GAP+(?P<name>WORD)GAP+(?P<value>WORDGAP+WORD)",
        )
    });
    RULE.replace_all(text, mask_value)
}

/// Masks a constant list of headers as a whole, because it is encoded.
pub(super) fn mask_header_blocks(text: &str) -> Cow<'_, str> {
    static RULE: LazyLock<Regex> =
        LazyLock::new(|| compile_words(r"(?:set|add)-headers-binGAP+(?P<value>(?:str|bin)\([^)\s]WORD)"));
    RULE.replace_all(text, mask_value)
}

/// Masks the patterns with which an ACL compares a header, a cookie or a query parameter.
pub(super) fn mask_comparisons(text: &str) -> Cow<'_, str> {
    static ACL: LazyLock<Regex> = LazyLock::new(|| {
        compile_words(concat!(
            r"(?:\{|(?-u:\b)aclGAP+\S+)GAP+(?:re[qs]\.)?",
            r"(?:(?:f?hdr|cook|url_param|urlp)(?:_(?:beg|end|sub|dir|dom|reg))?",
            r"\((?P<name>[^,)\s]*)|http_auth_bearer)\S*",
            r"(?:GAP+(?:-[mfu]GAP+\S+|-[inM-]))*",
            r"(?:GAP+(?P<value>PATTERN(?:GAP+PATTERN)*))?",
        ))
    });
    ACL.replace_all(text, mask_value)
}

/// Returns a match with its group `value` masked, unless that is public. The group must end the match.
fn mask_value(found: &Captures<'_>) -> String {
    let whole = &found[0];
    let value = found.name("value").map_or("", |value| value.as_str());
    let name = found.name("name").map_or("", |name| name.as_str()).to_ascii_lowercase();

    let is_for_clients = found.name("response").is_some() && !CREDENTIAL_WORDS.iter().any(|word| name.contains(word));
    if is_for_clients || PUBLIC_HEADERS.contains(&name.as_str()) || !has_constant(value) {
        return whole.to_owned();
    }

    [&whole[..whole.len() - value.len()], MASK].concat()
}

/// Returns whether a log format has text of its own, besides punctuation and what it fetches.
fn has_constant(format: &str) -> bool {
    static FETCH: LazyLock<Regex> = LazyLock::new(|| compile(r"%%|%(?:\{[^}]*\})?(?:\[[^\]]*\]|[A-Za-z]{1,4})"));
    let has_constant_sample = ["str(", "bin(", "concat("].iter().any(|call| format.contains(call));
    has_constant_sample || FETCH.replace_all(format, "").contains(char::is_alphanumeric)
}

/// Compiles a pattern in which `WORD` is a word as HAProxy tokenizes it, `PATTERN` is a word that does not end an ACL,
/// and `GAP` is a blank.
fn compile_words(pattern: &str) -> Regex {
    // A quote may be unterminated, because HAProxy also prints the lines that it rejects for that reason.
    let quoted = r#"\\.|"(?:\\.|[^"\\\n])*(?:"|\\?$)|'[^'\n]*(?:'|$)"#;
    let pattern = pattern
        .replace("PATTERN", r#"(?:QUOTED|[^\s\\"'}#])(?:WORD)?"#)
        .replace("WORD", r#"(?:QUOTED|[^\s\\"'])+"#)
        .replace("QUOTED", quoted)
        .replace("GAP", "[ \\t]");
    compile(&format!("(?m){pattern}"))
}
