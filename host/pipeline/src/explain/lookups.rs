//! The lookups in a render that the plugin `explain` requests.

use haptic_model::{BackendRecord, CONFIG_PATH, Entries, MapEntry};
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::explain::Explainer;

/// Maximum number of servers listed for a backend.
const MAX_SERVERS: usize = 50;

/// The kind of a lookup, the name of a map or backend, and the text that keys are compared with.
pub(super) type Query = (String, String, Vec<String>, IgnoredAny);

impl Explainer<'_> {
    pub(super) fn look_up(&self, (kind, name, key, _): &Query) -> Value {
        let text = key.first().map_or("", String::as_str);
        let find = |matches: &dyn Fn(&str) -> bool| {
            let entries = (1..).zip(self.entries(name).into_iter().flatten()).filter(|(_, entry)| matches(&entry.key));
            entries
                .map(|(line, it)| json!({ "map": name, "line": line, "key": &*it.key, "value": &*it.value }))
                .collect()
        };
        match kind.as_str() {
            "has-map" => self.entries(name).is_some().into(),
            "config-contains" => {
                let config = self.rendered.files.get(CONFIG_PATH);
                config.is_some_and(|file| String::from_utf8_lossy(&file.content).contains(name)).into()
            }
            "key-equals" => find(&|key| key == text),
            "key-begins" => find(&|key| text.starts_with(key)),
            "key-ends-with" => find(&|key| key.ends_with(text)),
            "backend" => self.rendered.plan.backends.get(name.as_str()).map(|record| backend(record)).into(),
            _ => Value::Null,
        }
    }

    /// Returns the entries of a map, or `None` if the map does not exist or is sensitive.
    fn entries(&self, map: &str) -> Option<impl Iterator<Item = &MapEntry>> {
        match &self.rendered.plan.files.get(map).filter(|file| !file.sensitive)?.entries {
            Entries::Map { entries, .. } => Some(entries.iter()),
            _ => None,
        }
    }
}

fn backend(record: &BackendRecord) -> Value {
    let servers = record.servers.iter().take(MAX_SERVERS).map(|server| {
        let address = format!("{}:{}", server.address, server.port);
        json!({ "name": &*server.name, "address": address, "weight": server.weight, "disabled": server.disabled })
    });
    json!({
        "name": &*record.name,
        "mode": record.mode.to_string(),
        "servers": servers.collect::<Value>(),
        "total": record.servers.len(),
        "enabled": record.servers.iter().filter(|server| !server.disabled).count(),
    })
}
