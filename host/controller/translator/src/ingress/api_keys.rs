//! The consumers of API keys.

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{Finding, Reason, Translation};
use route_model::text;

const MAX_KEYS: usize = 1000;
const MAX_KEY_BYTES: usize = 512;

/// Declares the digests of the keys in the Secret `NAMESPACE/NAME`, and returns whether any key is usable.
pub(super) fn declare(translation: &mut Translation, secret: &str, data: &BTreeMap<String, String>) -> bool {
    let is_key =
        |key: &str| (1..=MAX_KEY_BYTES).contains(&key.len()) && key.chars().all(|c| c.is_ascii_graphic() || c == ' ');
    let mut seen = BTreeSet::new();
    let mut skipped = Vec::new();
    for (consumer, key) in data
        .iter()
        .map(|(consumer, key)| (consumer.as_str(), values::file_content(key)))
    {
        if is_key(key) && seen.len() < MAX_KEYS && seen.insert(key) {
            let entry = format!("{secret}:keys|{}", text::digest(key, 64));
            translation.map_entry("credentials.map", &entry, &text::encode(consumer, ""));
        } else {
            skipped.push(consumer);
        }
    }
    let problem = match skipped.len() {
        0 if !seen.is_empty() => return true,
        0 => "no API keys".to_owned(),
        count => format!("API keys that are skipped: {}", skipped[..count.min(8)].join(", ")),
    };
    let hint = format!(
        "give each of at most {MAX_KEYS} consumers its own key of up to {MAX_KEY_BYTES} printable ASCII characters"
    );
    let finding = Finding::warning(
        Reason::UnresolvedReference,
        format!("Secret {secret} has {problem}"),
        &hint,
    );
    translation.warn_at_option("api-key-secret", finding.referring_to("Secret", secret));
    !seen.is_empty()
}
