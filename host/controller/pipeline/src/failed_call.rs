//! Turns the failed call of a plugin into a test case, with the credentials masked.

use std::{collections::BTreeMap, sync::LazyLock};

use aho_corasick::{AhoCorasick, MatchKind};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_model::{CHANGED_ROUTES_PATH, File, FileKind, ROUTES_PATH};
use haptic_plugin_host::{FailedCall, FailedInput};
use haptic_store::Snapshot;
use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::redact::{MASK, has_private_key, redacted, redacted_from};

/// A shorter text would mask unrelated words.
const MIN_SECRET_BYTES: usize = 4;

/// The content of a directory in a project's `cases`.
#[derive(Debug, Serialize, Deserialize)]
pub struct CapturedCase {
    /// Its `case.json`, without an expectation.
    pub document: Value,
    /// The content of each file in Base64, by path.
    pub files: BTreeMap<String, String>,
}

/// Replaces the values of Secrets in a text that may contain anything.
struct SecretMask(AhoCorasick);

// === impl CapturedCase ===

impl CapturedCase {
    /// Creates the case of a call whose input comes from a render of `objects`.
    pub fn masked(call: &FailedCall, objects: Option<&Snapshot>) -> Self {
        let mut secrets = objects.map_or_default(secret_values);
        if let FailedInput::Validator { secret_texts, .. } = &call.input {
            secrets.extend(secret_texts.iter().map(|text| text.as_bytes().to_vec()));
        }
        let mask = SecretMask::new(&secrets);

        let mut case = Self::new(call, |file| mask.file(file));
        for field in ["description", "config"] {
            mask.strings(&mut case.document[field]);
        }
        for call in case
            .document
            .get_mut("calls")
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            for field in ["value", "positional", "named"] {
                mask.strings(&mut call[field]);
            }
        }
        case
    }

    /// Creates the case of a call whose input comes from the project's own cases.
    pub fn unmasked(call: &FailedCall) -> Self {
        Self::new(call, |file| file.content.to_vec())
    }

    /// Returns each file's path and content.
    pub fn contents(&self) -> impl Iterator<Item = (&str, Result<Vec<u8>, base64::DecodeError>)> {
        let files = self.files.iter();
        files.map(|(path, content)| (path.as_str(), BASE64_STANDARD.decode(content)))
    }

    fn new(call: &FailedCall, content: impl Fn(&File) -> Vec<u8>) -> Self {
        let failure = &call.failure;
        let description = format!("{failure}{}; the module was sha256:{}", failure.backtrace, call.module);
        let mut case = Self {
            document: json!({ "description": description, "config": call.config }),
            files: BTreeMap::new(),
        };

        match &call.input {
            FailedInput::Validator { path, files, now, .. } => {
                case.document["file"] = json!(path);
                case.document["now"] = json!(now);
                for file in files.values() {
                    case.files
                        .insert(file.path.to_string(), BASE64_STANDARD.encode(content(file)));
                }
            }
            FailedInput::Filter {
                filter,
                value,
                positional,
                named,
            } => {
                let positional: Vec<_> = positional.iter().map(|text| argument(text)).collect();
                let named: Map<_, _> = named
                    .iter()
                    .map(|(name, text)| (name.clone(), argument(text)))
                    .collect();
                case.document["calls"] =
                    json!([{ "filter": filter, "value": argument(value), "positional": positional, "named": named }]);
            }
        }
        case
    }
}

/// Only a conformance check passes a text that is not JSON.
fn argument(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}

/// Returns each value of each Secret: encoded, decoded, and by the lines and fields that a template may take from it.
fn secret_values(objects: &Snapshot) -> Vec<Vec<u8>> {
    let mut values = Vec::new();
    for secret in objects.objects_by_kind("Secret") {
        let data = secret.at(&["data"]).unwrap_or_default();
        for key in data.try_iter().into_iter().flatten() {
            let encoded = data.get_item(&key).unwrap_or_default();
            let encoded = encoded.as_str().unwrap_or_default();
            let decoded = BASE64_STANDARD.decode(encoded).unwrap_or_default();

            values.push(encoded.as_bytes().to_vec());
            for line in decoded.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii) {
                values.push(line.to_vec());
                values.extend(
                    line.split(|byte| b":=".contains(byte))
                        .map(|field| field.trim_ascii().to_vec()),
                );
            }
        }
    }
    values
}

// === impl SecretMask ===

impl SecretMask {
    fn new(secrets: &[Vec<u8>]) -> Self {
        let patterns = secrets.iter().filter(|secret| secret.len() >= MIN_SECRET_BYTES);
        let automaton = AhoCorasick::builder()
            .match_kind(MatchKind::LeftmostLongest)
            .build(patterns);
        Self(automaton.expect("the store has less than 2 GiB of Secrets"))
    }

    fn file(&self, file: &File) -> Vec<u8> {
        let text = String::from_utf8_lossy(&file.content);
        if file.kind == FileKind::Cert || has_private_key(&text) {
            return public_blocks(&text).into_bytes();
        }
        if file.sensitive {
            return MASK.into();
        }

        // The other kinds list exactly the texts that they have from Secrets, and the route list has none.
        let is_route_list = [ROUTES_PATH, CHANGED_ROUTES_PATH].contains(&file.path.as_str());
        let content = match file.kind {
            FileKind::General if !is_route_list => self.bytes(&file.content),
            _ => file.content.to_vec(),
        };
        // The invalid bytes stay, because they may be what the plugin fails on.
        let mut masked = Vec::with_capacity(content.len());
        for chunk in content.utf8_chunks() {
            masked.extend_from_slice(redacted_from(file, chunk.valid()).as_bytes());
            masked.extend_from_slice(chunk.invalid());
        }
        masked
    }

    fn strings(&self, value: &mut Value) {
        match value {
            Value::String(text) if has_private_key(text) => MASK.clone_into(text),
            Value::String(text) => {
                *text = redacted(&String::from_utf8_lossy(&self.bytes(text.as_bytes()))).into_owned();
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.strings(item)),
            Value::Object(fields) => fields.values_mut().for_each(|field| self.strings(field)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn bytes(&self, content: &[u8]) -> Vec<u8> {
        let mut masked = Vec::with_capacity(content.len());
        self.0.replace_all_with_bytes(content, &mut masked, |_, _, masked| {
            masked.extend_from_slice(MASK.as_bytes());
            true
        });
        masked
    }
}

/// Returns the certificates and revocation lists of a PEM file. Anything else may be a key, even a malformed one.
fn public_blocks(text: &str) -> String {
    static BLOCK: LazyLock<Regex> = LazyLock::new(|| {
        let pattern =
            r"-----BEGIN (?:CERTIFICATE|X509 CRL)-----[A-Za-z0-9+/=\s]*-----END (?:CERTIFICATE|X509 CRL)-----";
        Regex::new(pattern).expect("the pattern is a constant")
    });
    BLOCK
        .find_iter(text)
        .map(|block| format!("{}\n", block.as_str()))
        .collect()
}

#[cfg(test)]
mod tests;
