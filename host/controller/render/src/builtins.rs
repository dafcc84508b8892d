//! General-purpose filters and methods for text, lists, patterns and headers.
//!
//! A plugin's filter of the same name replaces one of these, so that a new filter never breaks an existing plugin.

pub(crate) mod ansible;
mod directives;
mod headers;
mod jinja;
pub(crate) mod joins;
pub(crate) mod lists;
mod methods;
mod patterns;
mod syntax;
mod text;

use haptic_model::FindingCode;
use minijinja::{Environment, Error, State};

use crate::{failure::Cause, filters::Patterns, tls};

/// The number of bytes that one fuel pays for.
const BYTES_PER_FUEL: usize = 64;

/// The filters, each with a one-line description for `haptic functions`.
pub(crate) const FILTERS: &[(&str, &str)] = &[
    ("ca_error", "is the function `ca_error` as a filter"),
    (
        "certificate_error",
        "certificate_error(key): is the function `certificate_error` as a filter",
    ),
    (
        "closest_name",
        "closest_name(candidates): returns the candidate that the string is probably a misspelling of, or none",
    ),
    (
        "coalesce",
        "coalesce(fallback…): returns the first value that is defined and not none; keeps false, 0 and \"\"",
    ),
    (
        "directives",
        "directives(word…): returns the words of each line of HAProxy text that starts with these words; a list stands for \
         any of its words",
    ),
    (
        "duration_ms",
        "converts a duration such as `1m30s` to milliseconds, rounded up",
    ),
    ("fromyaml", "parses a YAML document"),
    (
        "header_block",
        "encodes [[name, value], …] for `set-headers-bin` and `add-headers-bin`, or [name, …] for `del-headers-bin`, \
         as base64",
    ),
    ("hex", "encodes a string as hex"),
    ("hmac_sha1", "hmac_sha1(key): returns the HMAC-SHA1 as hex"),
    ("html_escape", "replaces `&`, `<`, `>` and quotes with HTML entities"),
    (
        "index_by",
        "index_by(path): returns a map from the value at this path to the first item that has it",
    ),
    (
        "md5",
        "returns the MD5 digest as hex; use it only where another system requires it",
    ),
    (
        "regex_error",
        "returns why the string is not a valid pattern for the regex filters, or none",
    ),
    (
        "regex_findall",
        "regex_findall(pattern): returns every match, or its group, or the list of its groups if the pattern has \
         several",
    ),
    (
        "regex_prefix",
        "returns the literal text that every match of the pattern starts with; empty if it is invalid",
    ),
    ("regex_split", "regex_split(pattern): splits the string at every match"),
    (
        "regex_syntax_error",
        "returns why the string is not a usable pattern, or none; it compiles nothing",
    ),
    (
        "sha1",
        "returns the SHA-1 digest as hex; use it only where another system requires it",
    ),
    (
        "sort_by",
        "sort_by(criterion…): sorts by paths such as `spec.priority`, each optionally followed by `:length`, `:exists` \
         or `:desc`; missing values come last",
    ),
    ("unix_time", "converts an RFC 3339 timestamp to seconds since 1970"),
    (
        "url_decode_only",
        "url_decode_only(characters): decodes the percent-escapes of these ASCII characters",
    ),
    (
        "url_encode",
        "url_encode(safe=\"\"): percent-encodes all but the unreserved characters and those in `safe`",
    ),
    (
        "words",
        "escapes each item of a list as one configuration word, and separates them with spaces",
    ),
];

pub(crate) fn register(env: &mut Environment<'static>, cache: &Patterns) {
    env.add_filter("bool", ansible::bool);
    env.add_filter("ca_error", tls::ca_error);
    env.add_filter("certificate_error", tls::certificate_error);
    env.add_filter("closest_name", text::closest_name);
    env.add_filter("coalesce", lists::coalesce);
    env.add_filter("directives", directives::directives);
    env.add_filter("duration_ms", text::duration_ms);
    env.add_filter("fromyaml", text::fromyaml);
    env.add_filter("header_block", headers::header_block);
    env.add_filter("hex", |text: &str| hex::encode(text));
    env.add_filter("hmac_sha1", text::hmac_sha1);
    env.add_filter("html_escape", haptic_util::html_escape);
    env.add_filter("index_by", lists::index_by);
    env.add_filter("join", joins::join);
    env.add_filter("md5", text::md5);
    env.add_filter("regex_prefix", syntax::regex_prefix);
    env.add_filter("regex_syntax_error", syntax::regex_syntax_error);
    env.add_filter("sha1", text::sha1);
    env.add_filter("sort_by", lists::sort_by);
    env.add_filter("unix_time", text::unix_time);
    env.add_filter("url_decode_only", text::url_decode_only);
    env.add_filter("url_encode", text::url_encode);
    env.add_filter("words", joins::words);
    jinja::register(env);
    patterns::register(env, cache);
    env.set_unknown_method_callback(methods::call);
}

/// Pays for data before it is created. The engine charges only for results that already exist.
fn charge_bytes(state: &State, bytes: usize) -> Result<(), Error> {
    state.consume_fuel((bytes / BYTES_PER_FUEL) as u64)
}

fn invalid(message: impl Into<String>) -> Error {
    Cause::data(FindingCode::InvalidValue, message).into()
}
