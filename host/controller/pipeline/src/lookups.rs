//! Calls a filter of the plugin `explain`, and performs the lookups in a render that it requests.

pub mod batches;
pub mod certificates;

use std::{collections::HashMap, sync::Arc};

use haptic_model::{BackendRecord, CONFIG_PATH, Entries, MapEntry, Rendered, SharedList};
use haptic_plugin_loader::{BuiltinError, BuiltinPlugin, BuiltinSession};
use haptic_render::Renderer;
use haptic_store::{Object, Snapshot};
use pcre2::bytes::RegexBuilder;
use serde::{
    Deserialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::{Value, json};

/// Maximum number of servers listed for a backend.
const MAX_SERVERS: usize = 50;
/// Maximum number of calls for one input. Each call can request many lookups.
const MAX_CALLS: usize = 64;

/// The plugin, and the render that it reads.
pub struct Lookups<'a> {
    plugin: &'a BuiltinPlugin,
    rendered: &'a Rendered,
    /// The source of the settings. Without it, each is null.
    renderer: Option<&'a Renderer>,
    /// The source of objects. Without it, there are none.
    snapshot: Option<&'a Snapshot>,
    /// The positions of each value in the maps that were searched by value.
    by_value: HashMap<String, HashMap<&'a str, Vec<usize>>>,
}

/// The entries of a map that may be displayed.
#[derive(Clone, Copy)]
pub struct Map<'a> {
    pub entries: &'a SharedList<MapEntry>,
    is_sorted: bool,
}

/// The kind of a lookup, a name or a pattern, and the text that keys or the pattern are compared with.
type Query = (String, String, Vec<String>, IgnoredAny);

#[derive(Deserialize)]
struct Response<T> {
    #[serde(default)]
    lookups: Vec<Value>,
    value: Option<T>,
}

/// Calls a filter until it requests no more lookups. `found` has the pairs of a query and its result, also for later calls.
pub fn call_with_lookups<T: DeserializeOwned>(
    session: &mut BuiltinSession<'_>,
    filter: &str,
    input: Value,
    found: &mut Vec<Value>,
    mut look_up: impl FnMut(&Value) -> Result<Value, BuiltinError>,
) -> Result<T, BuiltinError> {
    let mut arguments = Value::Array(vec![input, found.clone().into()]);
    for _ in 0..MAX_CALLS {
        let response: Response<T> = session.call(filter, &arguments)?;
        if let Some(value) = response.value {
            return Ok(value);
        }
        for query in response.lookups {
            let result = look_up(&query)?;
            found.push(Value::Array(vec![query, result]));
        }
        arguments[1] = found.clone().into();
    }
    Err(session
        .plugin
        .error(&format!("it has no result after {MAX_CALLS} calls")))
}

// === impl Lookups ===

impl<'a> Lookups<'a> {
    pub fn new(plugin: &'a BuiltinPlugin, rendered: &'a Rendered) -> Self {
        Self {
            plugin,
            rendered,
            renderer: None,
            snapshot: None,
            by_value: HashMap::new(),
        }
    }

    #[must_use]
    pub fn with_settings(self, renderer: &'a Renderer) -> Self {
        Self {
            renderer: Some(renderer),
            ..self
        }
    }

    pub(crate) fn with_objects(self, snapshot: &'a Snapshot) -> Self {
        Self {
            snapshot: Some(snapshot),
            ..self
        }
    }

    /// Calls a filter until it has the results of all its lookups.
    pub fn call<T: DeserializeOwned>(&mut self, filter: &str, input: Value) -> Result<T, BuiltinError> {
        call_with_lookups(&mut self.plugin.session()?, filter, input, &mut Vec::new(), |query| {
            self.look_up(query)
        })
    }

    pub fn look_up(&mut self, query: &Value) -> Result<Value, BuiltinError> {
        let query = Query::deserialize(query).map_err(|error| self.plugin.error(&error))?;
        Ok(self.find(&query))
    }

    fn find(&mut self, (kind, name, key, _): &Query) -> Value {
        let plan = &self.rendered.plan;
        let map = Map::find(self.rendered, name);
        let text = key.first().map_or("", String::as_str);
        match kind.as_str() {
            "setting" => self.renderer.map(|renderer| renderer.setting(name)).into(),
            "pcre" => find_groups(name, text),
            "has-map" => map.is_some().into(),
            "has-entries" => map.is_some_and(|map| !map.entries.is_empty()).into(),
            "config-contains" => {
                let config = self.rendered.files.get(CONFIG_PATH);
                config
                    .is_some_and(|file| String::from_utf8_lossy(&file.content).contains(name))
                    .into()
            }
            "field-of-all" => self.snapshot.map(|snapshot| field_of_all(snapshot, name, key)).into(),
            "backend" => plan.backends.get(name.as_str()).map(|record| backend(record)).into(),
            "binds" => {
                let binds = plan
                    .binds
                    .iter()
                    .filter(|bind| bind.frontend.starts_with(name.as_str()));
                let mut ports: Vec<_> = binds.map(|bind| json!([&*bind.frontend, bind.port])).collect();
                ports.dedup();
                ports.into()
            }
            _ => map.map_or(Value::Null, |map| self.entries(kind, name, map, text)),
        }
    }

    fn entries(&mut self, kind: &str, name: &str, map: Map<'a>, text: &str) -> Value {
        let positions = match kind {
            "key-equals" => map.around(text, |key| key == text),
            "key-starts-with" => map.around(text, |key| key.starts_with(text)),
            "key-begins" if map.is_sorted => {
                let starts = (0..=text.len()).filter_map(|end| text.get(..end));
                starts.flat_map(|start| map.around(start, |key| key == start)).collect()
            }
            "key-begins" => map.scan(|key| text.starts_with(key)),
            "key-ends-with" => map.scan(|key| key.ends_with(text)),
            "value-equals" => {
                let values = self.by_value.entry(name.to_owned()).or_insert_with(|| map.by_value());
                values.get(text).cloned().unwrap_or_default()
            }
            _ => return Value::Null,
        };
        let entry = |index: usize| {
            let MapEntry { key, value, .. } = &map.entries[index];
            json!({ "map": name, "line": index + 1, "key": &**key, "value": &**value })
        };
        positions.into_iter().map(entry).collect()
    }
}

// === impl Map ===

impl<'a> Map<'a> {
    /// Returns `None` if the map does not exist or is sensitive.
    pub fn find(rendered: &'a Rendered, path: &str) -> Option<Self> {
        match &rendered.plan.files.get(path).filter(|file| !file.sensitive)?.entries {
            Entries::Map { entries, ordered } => Some(Self {
                entries,
                is_sorted: !ordered,
            }),
            _ => None,
        }
    }

    fn scan(self, matches: impl Fn(&str) -> bool) -> Vec<usize> {
        self.entries
            .iter()
            .enumerate()
            .filter(|(_, entry)| matches(&entry.key))
            .map(|(index, _)| index)
            .collect()
    }

    /// Like [`Self::scan`], for keys that a sorted map has in one run from `first`.
    fn around(self, first: &str, matches: impl Fn(&str) -> bool) -> Vec<usize> {
        if !self.is_sorted {
            return self.scan(matches);
        }
        let (Ok(start) | Err(start)) = self
            .entries
            .binary_search_by(|entry| (*entry.key).cmp(first).then(std::cmp::Ordering::Greater));
        (start..self.entries.len())
            .take_while(|index| matches(&self.entries[*index].key))
            .collect()
    }

    fn by_value(self) -> HashMap<&'a str, Vec<usize>> {
        let mut positions = HashMap::<_, Vec<_>>::new();
        for (index, entry) in self.entries.iter().enumerate() {
            positions.entry(&*entry.value).or_default().push(index);
        }
        positions
    }
}

pub fn field(object: &Arc<Object>, path: &[&str]) -> Value {
    let value = path
        .iter()
        .try_fold(object.as_value(), |value, name| value.get_attr(name).ok());
    serde_json::to_value(value).unwrap_or_default()
}

/// Returns the objects of a kind that have a text at a path, each as its name and that text.
fn field_of_all(snapshot: &Snapshot, kind: &str, path: &[String]) -> Vec<Value> {
    let path: Vec<_> = path.iter().map(String::as_str).collect();
    let entry = |object: &Arc<Object>| {
        let haptic_model::ObjectRef { namespace, name, .. } = object.reference();
        let name = if namespace.is_empty() {
            name.to_string()
        } else {
            format!("{namespace}/{name}")
        };
        Some(json!([name, field(object, &path).as_str()?]))
    };
    snapshot.objects_by_kind(kind).filter_map(entry).collect()
}

/// Returns the ranges of a match and of its groups, null, `invalid` or `limit`. Each character of `subject` is one byte.
fn find_groups(pattern: &str, subject: &str) -> Value {
    let Ok(regex) = RegexBuilder::new().jit_if_available(true).build(pattern) else {
        return "invalid".into();
    };
    let subject: Vec<_> = subject
        .chars()
        .filter_map(|character| u8::try_from(character).ok())
        .collect();
    let mut groups = regex.capture_locations();
    match regex.captures_read(&mut groups, &subject) {
        Ok(Some(_)) => (0..groups.len())
            .map(|index| json!(groups.get(index).map(|(start, end)| start..end)))
            .collect(),
        Ok(None) => Value::Null,
        Err(_) => "limit".into(),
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
