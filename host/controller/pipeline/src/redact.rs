//! Masks the credentials in text before it is displayed, logged or published.

mod config;
mod manifests;
mod routes;

use std::{borrow::Cow, sync::LazyLock};

use haptic_haproxy::sensitive;
use haptic_model::{CONFIG_PATH, File, FileKind, FileSet};
use regex::Regex;
use serde_json::Value;

pub use self::manifests::public_lines;

/// The replacement for a secret.
pub(crate) const MASK: &str = "***";

/// A function that masks one kind of secret.
type Mask = fn(&str) -> Cow<'_, str>;

/// Replaces the credentials in `text` with `***`. The text may be a rendered file, one of its lines, a runtime command,
/// or a message that quotes one of them.
pub fn redacted(text: &str) -> Cow<'_, str> {
    const MASKS: [Mask; 9] = [
        routes::mask_fields,
        config::mask_passwords,
        config::mask_keys,
        config::mask_set_headers,
        config::mask_replaced_headers,
        config::mask_header_blocks,
        config::mask_comparisons,
        mask_hashes,
        mask_userinfo,
    ];

    let mut shown = Cow::Borrowed(text);
    for mask in MASKS {
        let Cow::Owned(masked) = mask(&shown) else { continue };
        shown = Cow::Owned(masked);
    }
    shown
}

/// Redacts a text that comes from `file` or may quote it. That also masks what its templates took from Secrets.
pub fn redacted_from<'a>(file: &File, text: &'a str) -> Cow<'a, str> {
    match mask_secret_texts(file, text) {
        Cow::Borrowed(text) => redacted(text),
        Cow::Owned(masked) => redacted(&masked).into_owned().into(),
    }
}

/// Redacts a text that may quote any file of a render.
pub fn redacted_about<'a>(files: &FileSet, text: &'a str) -> Cow<'a, str> {
    match files.get(CONFIG_PATH) {
        Some(config) => redacted_from(config, text),
        None => redacted(text),
    }
}

/// Redacts the value of a map entry. Only its key identifies a fragment.
pub fn redacted_value(key: &str, value: &str) -> String {
    let entry = format!("{key} {value}");
    let shown = redacted(&entry);
    shown
        .strip_prefix(key)
        .and_then(|rest| rest.strip_prefix(' '))
        .unwrap_or(MASK)
        .to_owned()
}

/// Redacts every string in a JSON value. An object with `key` and `value` is a map entry.
pub fn redact_json(json: &mut Value, files: &FileSet) {
    match json {
        Value::String(text) => *text = redacted_about(files, text).into_owned(),
        Value::Array(items) => items.iter_mut().for_each(|item| redact_json(item, files)),
        Value::Object(fields) => {
            let key = fields.get("key").and_then(Value::as_str).map(str::to_owned);
            for (name, field) in fields {
                match (key.as_deref(), field.as_str()) {
                    (Some(key), Some(value)) if name == "value" => {
                        let config = files.get(CONFIG_PATH);
                        let value = config.map_or(value.into(), |config| mask_secret_texts(config, value));
                        *field = Value::String(redacted_value(key, &value));
                    }
                    _ => redact_json(field, files),
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Redacts HAProxy's output about a file set, and withholds the lines about its sensitive files.
pub fn redacted_output(output: &str, files: &FileSet) -> String {
    sensitive::withhold_lines(&redacted_about(files, output), sensitive::in_files(files))
}

/// Returns a replacement for a message that names one of the sensitive files.
pub fn withheld(message: &str, files: &FileSet) -> Option<String> {
    sensitive::withhold(message, sensitive::in_files(files))
}

/// Returns whether the file's lines may be displayed through [`redacted`]. Certificate files contain keys, and general
/// files may contain anything.
pub fn is_displayable(file: &File) -> bool {
    let known = matches!(file.kind, FileKind::Config | FileKind::Map | FileKind::CrtList);
    known && !file.sensitive && str::from_utf8(&file.content).is_ok_and(|text| !has_private_key(text))
}

/// Returns whether `text` contains a PEM private key.
pub fn has_private_key(text: &str) -> bool {
    text.contains("PRIVATE KEY-----")
}

/// Masks what the templates of `file` took from Secrets.
fn mask_secret_texts<'a>(file: &File, text: &'a str) -> Cow<'a, str> {
    let mut shown = Cow::Borrowed(text);
    for secret in file.secret_texts.iter() {
        if shown.contains(&**secret) {
            shown = shown.replace(&**secret, MASK).into();
        }
    }
    shown
}

fn mask_hashes(text: &str) -> Cow<'_, str> {
    static HASH: LazyLock<Regex> = LazyLock::new(|| {
        // `$` is plain, escaped for haproxy.cfg, or percent-encoded.
        let dollar = r"(?:\$|\\+x24|%24)";
        let crypt = format!("{dollar}(?:1|2[abxy]|5|6|y|apr1){dollar}(?:(?:[A-Za-z0-9./=]|%2F|%3D)+{dollar})+");
        compile(&format!(r"(?:{crypt}|\{{S?SHA\}})(?:[A-Za-z0-9./+=]|%2F){{22,}}"))
    });
    HASH.replace_all(text, MASK)
}

/// Masks the user name and the password of each URL.
fn mask_userinfo(text: &str) -> Cow<'_, str> {
    static USERINFO: LazyLock<Regex> = LazyLock::new(|| compile(r#"://[^/\s"]+@"#));
    USERINFO.replace_all(text, "://***@")
}

fn compile(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is a constant")
}

#[cfg(test)]
mod tests;
