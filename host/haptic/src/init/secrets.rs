//! The Secrets of an imported configuration. Each certificate gets a TLS Secret, so that the usual tools can renew it.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    path::Path,
    sync::LazyLock,
};

use haptic_api::yaml;
use haptic_pipeline::redact::redacted;
use regex::Regex;
use serde_json::{Map, Value, json};

use super::import::Import;

pub(super) const FILE: &str = "secrets.yaml";
/// The Secret with the variables and the other files.
pub(super) const NAME: &str = "haproxy";
const TLS_TYPE: &str = "kubernetes.io/tls";

/// The parts of a variable's name that suggest a credential, unless the name has one of [`PUBLIC_ENDS`].
const SECRET_WORDS: [&str; 7] = ["AUTH", "CRED", "KEY", "PASS", "PW", "SECRET", "TOKEN"];
const PUBLIC_ENDS: [&str; 6] = ["ADDR", "ADDRESS", "HOST", "PORT", "SERVER", "TIMEOUT"];

#[derive(Default)]
pub(super) struct Secrets {
    /// By the name of their Secret.
    pub(super) key_pairs: BTreeMap<String, KeyPair>,
    /// The content of the other files, by their key in the Secret.
    files: BTreeMap<String, String>,
}

pub(super) struct KeyPair {
    certificates: String,
    key: String,
}

/// Returns the manifests, or nothing if the configuration has no secrets.
pub(super) fn write(import: &Import, namespace: &str) -> anyhow::Result<String> {
    let Secrets { key_pairs, files } = &import.files.secrets;
    let manifest = |name: &str, kind: &str, data: Value| {
        let metadata = json!({ "name": name, "namespace": namespace });
        yaml::write(
            &json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": kind, "stringData": data }),
        )
    };
    let mut documents = Vec::new();
    for (name, KeyPair { certificates, key }) in key_pairs {
        documents.push(manifest(
            name,
            TLS_TYPE,
            json!({ "tls.crt": certificates, "tls.key": key }),
        )?);
    }
    let credentials = import
        .variables
        .iter()
        .filter(|(name, value)| is_credential(import, name, value));
    let data: BTreeMap<_, _> = credentials.chain(files).collect();
    if !data.is_empty() {
        documents.push(manifest(NAME, "Opaque", json!(data))?);
    }
    Ok(documents.join("---\n"))
}

pub(super) fn has_secrets(import: &Import) -> bool {
    let Secrets { key_pairs, files } = &import.files.secrets;
    !key_pairs.is_empty()
        || !files.is_empty()
        || import
            .variables
            .iter()
            .any(|(name, value)| is_credential(import, name, value))
}

/// Returns whether a variable may hold a credential. Its value goes to Git only if neither its name, its form nor its
/// use suggests one.
pub(super) fn is_credential(import: &Import, name: &str, value: &str) -> bool {
    if value.is_empty() || (value.starts_with('/') && Path::new(value).exists()) || is_address(value) {
        return false;
    }

    let upper = name.to_uppercase();
    let has_secret_name =
        SECRET_WORDS.iter().any(|word| upper.contains(word)) && !PUBLIC_ENDS.iter().any(|end| upper.ends_with(end));
    let is_masked = |line: &str| line.contains(name) && !redacted(line).contains(name);
    has_secret_name || !is_setting(value) || import.template.lines().any(is_masked)
}

fn is_address(value: &str) -> bool {
    let without_prefix = value.split_once('/').filter(|(_, bits)| bits.parse::<u8>().is_ok());
    let address = without_prefix.map_or(value, |(address, _)| address);
    address.parse::<IpAddr>().is_ok() || value.parse::<SocketAddr>().is_ok()
}

/// Returns whether a value is a number, a keyword or a host with its port. `haproxy -c` rejects a placeholder for those.
fn is_setting(value: &str) -> bool {
    static FORM: LazyLock<Regex> = LazyLock::new(|| {
        let host = r"[a-z0-9-]+(?:\.[a-z0-9-]+)*";
        Regex::new(&format!(
            r"^(?:[0-9]{{1,10}}(?:us|ms|[smhdkg])?|[a-z]{{1,12}}[0-9]?|{host}\.[a-z]+|(?:{host}|\*)?:[0-9]{{1,5}})$"
        ))
        .expect("the pattern is valid")
    });
    FORM.is_match(value)
}

// === impl Secrets ===

impl Secrets {
    /// Stores a PEM file, and returns the template that reads it.
    pub(super) fn add_key_pair(&mut self, file_name: &str, pem: &str) -> String {
        let stem = file_name
            .trim_end_matches(".pem")
            .trim_end_matches(".crt")
            .to_ascii_lowercase();
        let words = stem
            .split(|c: char| !c.is_ascii_alphanumeric())
            .filter(|word| !word.is_empty());
        let stem = haptic_util::join(std::iter::once(NAME).chain(words), "-");
        let mut name = stem.clone();
        let mut number = 1;
        while name == NAME || self.key_pairs.contains_key(&name) {
            number += 1;
            name = format!("{stem}-{number}");
        }
        self.key_pairs.insert(name.clone(), KeyPair::split(pem));
        format!(
            "{{% set secret = resources.certificates.get_single(\"{name}\") %}}\n\
             {{{{ secret.data[\"tls.crt\"] | b64decode | trim }}}}\n\
             {{{{ secret.data[\"tls.key\"] | b64decode | trim }}}}\n"
        )
    }

    /// Stores another file, and returns the template that reads it.
    pub(super) fn add_file(&mut self, file_name: &str, text: String) -> String {
        let key = file_name.replace('/', "__");
        let template =
            format!("{{{{ resources.secret_files.get_single(\"{NAME}\").data[\"{key}\"] | b64decode -}}}}\n");
        self.files.insert(key, text);
        template
    }

    /// Returns the entries of `watchedResources` that the templates need.
    pub(super) fn watches(&self, namespace: &str) -> Map<String, Value> {
        let watch = |selector: String| {
            json!({
                "apiVersion": "v1", "resources": "secrets", "namespaces": [namespace],
                "fieldSelector": selector, "indexBy": ["metadata.name"],
            })
        };
        let mut watches = Map::new();
        if !self.key_pairs.is_empty() {
            watches.insert("certificates".to_owned(), watch(format!("type={TLS_TYPE}")));
        }
        if !self.files.is_empty() {
            watches.insert("secret_files".to_owned(), watch(format!("metadata.name={NAME}")));
        }
        watches
    }
}

// === impl KeyPair ===

impl KeyPair {
    /// Separates the private key from the other blocks, which may include DH parameters.
    fn split(pem: &str) -> Self {
        let mut pair = Self {
            certificates: String::new(),
            key: String::new(),
        };
        let mut is_in_key = false;
        for line in pem.lines() {
            is_in_key |= line.starts_with("-----BEGIN ") && line.contains("PRIVATE KEY");
            let part = if is_in_key {
                &mut pair.key
            } else {
                &mut pair.certificates
            };
            part.extend([line, "\n"]);
            is_in_key &= !line.starts_with("-----END ");
        }
        pair
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_settings_go_into_the_values() {
        let mut import = Import::default();
        import.template = "listen stats\n  stats auth \"bob:${BOB}\"\n".to_owned();
        for (name, value, expected) in [
            ("STATS_PW", "hunter", true),
            ("BOB", "hunter", true),
            ("DATABASE_URL", "postgres://shop:invented@db/shop", true),
            ("ANYTHING", "invented-1", true),
            ("AUTH_HOST", "login.internal:8443", false),
            ("OFFICE", "10.0.0.0/8", false),
            ("LISTEN", ":8080", false),
            ("IDLE", "30s", false),
            ("MODE", "http", false),
        ] {
            assert_eq!(is_credential(&import, name, value), expected, "{name}");
        }
    }
}
