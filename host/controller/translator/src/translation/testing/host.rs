//! A host that takes its inputs from a JSON *world*, and records the declarations as calls of template functions.

use haptic_model::{
    File, FileKind, FilePath, MinorVersion,
    traits::DeclaredCheck,
    translation::{
        Aborted, Backend, Block, CollectedValue, Collections, Decisions, HostResult, Inputs, Items, KeyPair, KeyPart,
        MapEntries, NativeValue, Notice, Outputs, ParsedSettings, Templates, TlsFiles, TranslationHost,
    },
};
use serde_json::{Value, json};

use super::{Translated, words};
use crate::translation::{parse, to_text};

/// The fuel of a unit in a render.
const FUEL: u64 = 16_000_000;

pub(super) struct RecordingHost<'a> {
    world: &'a Value,
    pub(super) translated: Translated,
    pub(super) has_failed: bool,
    /// The open blocks, each with the number of earlier calls.
    blocks: Vec<(Block, usize)>,
    settings: ParsedSettings,
}

fn text(value: &Value) -> Option<String> {
    (!value.is_null()).then(|| value.to_string())
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn field<'a>(value: &'a Value, path: &[&str]) -> &'a Value {
    path.iter().fold(value, |value, name| &value[name])
}

/// Returns the arguments that a template would pass, which omit the defaults.
fn keywords(arguments: &impl serde::Serialize) -> Value {
    let mut arguments = json!(arguments);
    if let Some(fields) = arguments.as_object_mut() {
        fields.retain(|_, value| ![Value::Null, json!(false), json!([])].contains(value));
    }
    arguments
}

impl<'a> RecordingHost<'a> {
    pub(super) fn new(world: &'a Value) -> Self {
        Self {
            world,
            translated: Translated::default(),
            has_failed: false,
            blocks: Vec::new(),
            settings: ParsedSettings::default(),
        }
    }

    fn check(&self) -> HostResult<()> {
        if self.has_failed { Err(Aborted) } else { Ok(()) }
    }

    /// Returns what the world has under these words. It may have the result as a whole, or its fields under further
    /// words.
    fn find(&mut self, query: &Value) -> HostResult<Value> {
        self.check()?;
        let query = words(query).join(" ");
        let mut result = self.world[&query].clone();
        let has_fields = ["object ", "setting ", "item", "installation"]
            .iter()
            .any(|kind| query.starts_with(kind));
        for (key, value) in self.world.as_object().into_iter().flatten().filter(|_| has_fields) {
            if let Some(path) = key.strip_prefix(&query).and_then(|rest| rest.strip_prefix(' ')) {
                *path.split(' ').fold(&mut result, |parent, name| &mut parent[name]) = value.clone();
            }
        }
        result.sort_all_objects();
        self.translated.lookups.push(query);
        Ok(result)
    }

    fn find_object(&mut self, resource: &str, key: &[&str]) -> HostResult<Value> {
        let mut object = self.find(&json!(["object", resource, key]))?;
        if object.is_object() && object["metadata"]["name"].is_null() {
            object["metadata"]["name"] = json!(key.last());
        }
        Ok(object)
    }

    fn find_texts(&mut self, query: &Value) -> HostResult<Vec<String>> {
        Ok(elements(&self.find(query)?).map(to_text).collect())
    }

    fn find_text(&mut self, query: &Value) -> HostResult<Option<String>> {
        Ok(self.find(query)?.as_str().map(str::to_owned))
    }

    /// Returns the values in a collection. The world may have only the first.
    fn find_values(&mut self, collection: &str, prefix: &[KeyPart]) -> HostResult<Vec<Value>> {
        let first = &self.world[words(&json!(["first", collection, prefix])).join(" ")];
        Ok(match self.find(&json!(["collected", collection, prefix]))? {
            Value::Array(values) => values,
            _ => Some(first.clone())
                .filter(|first| !first.is_null())
                .into_iter()
                .collect(),
        })
    }

    fn record(&mut self, function: &str, argument: Value, keywords: Value) -> HostResult<()> {
        self.check()?;
        self.translated.calls.push(json!([function, argument, keywords]));
        Ok(())
    }
}

impl TranslationHost for RecordingHost<'_> {
    fn spend(&mut self, steps: u64) -> HostResult<()> {
        self.translated.spent += steps;
        self.has_failed |= self.translated.spent > FUEL;
        self.check()
    }

    fn open(&mut self, block: Block) -> HostResult<()> {
        self.check()?;
        self.blocks.push((block, self.translated.calls.len()));
        Ok(())
    }

    fn close(&mut self) -> HostResult<bool> {
        let Translated { calls, fallback, .. } = &mut self.translated;
        match self.blocks.pop().expect("a block is open") {
            (Block::OnFailure, first) => fallback.extend(calls.drain(first..)),
            (Block::Part { .. }, first) if self.has_failed => {
                // Only the call of `fail` remains, as the part's finding.
                calls.drain(first..calls.len().saturating_sub(1).max(first));
                self.has_failed = false;
                return Ok(false);
            }
            _ => {}
        }
        self.check().map(|()| true)
    }
}

impl Inputs for RecordingHost<'_> {
    fn object(&mut self, resource: &str, key: &[&str], path: &[&str]) -> HostResult<Option<String>> {
        Ok(text(field(&self.find_object(resource, key)?, path)))
    }

    fn objects(&mut self, resource: &str, prefix: &[&str], path: &[&str]) -> HostResult<Vec<String>> {
        let objects = self.find(&json!(["objects", resource, prefix]))?;
        Ok(elements(&objects)
            .filter_map(|object| text(field(object, path)))
            .collect())
    }

    fn object_keys(&mut self, resource: &str, key: &[&str], path: &[&str]) -> HostResult<Vec<String>> {
        let object = self.find_object(resource, key)?;
        Ok(field(&object, path)
            .as_object()
            .map_or_default(|map| map.keys().cloned().collect()))
    }

    fn is_watched(&mut self, resource: &str) -> HostResult<bool> {
        Ok(self.find(&json!(["is-watched", resource]))? == true)
    }

    fn item(&mut self, path: &[&str]) -> HostResult<Option<String>> {
        Ok(text(field(&self.find(&json!("item"))?, path)))
    }

    fn item_fields(&mut self, list: &[&str], name: &str) -> HostResult<Vec<String>> {
        let item = self.find(&json!("item"))?;
        Ok(elements(field(&item, list))
            .map(|element| element[name].to_string())
            .collect())
    }

    fn setting(&mut self, name: &str) -> HostResult<Option<String>> {
        Ok(text(&self.find(&json!(["setting", name]))?))
    }

    fn installation(&mut self) -> HostResult<String> {
        Ok(text(&self.find(&json!("installation"))?).unwrap_or("{}".to_owned()))
    }

    fn parsed_settings(&self) -> &ParsedSettings {
        &self.settings
    }

    fn haproxy_version(&mut self) -> HostResult<MinorVersion> {
        Ok(parse(&self.find(&json!("haproxy"))?).unwrap_or_default())
    }

    fn remaining_hosts(&mut self) -> HostResult<Option<Vec<String>>> {
        Ok(parse(&self.find(&json!("remains"))?).expect("a list of hosts"))
    }
}

impl Collections for RecordingHost<'_> {
    fn emit(&mut self, collection: &str, key: &[KeyPart], value: Box<dyn NativeValue>, _: usize) -> HostResult<()> {
        self.record(
            "emit",
            json!(collection),
            json!({ "key": key, "value": value.to_json() }),
        )
    }

    fn insert(&mut self, collection: &str, key: &[KeyPart]) -> HostResult<()> {
        self.emit(collection, key, Box::new(true), 0)
    }

    fn values(&mut self, collection: &str, prefix: &[KeyPart], limit: usize) -> HostResult<Vec<CollectedValue>> {
        let values = self.find_values(collection, prefix)?.into_iter().take(limit);
        Ok(values.map(|value| CollectedValue::Json(value.to_string())).collect())
    }

    fn count_values(&mut self, collection: &str, prefix: &[KeyPart]) -> HostResult<usize> {
        match parse(&self.find(&json!(["count", collection, prefix]))?) {
            Ok(count) => Ok(count),
            Err(_) => Ok(self.find_values(collection, prefix)?.len()),
        }
    }

    fn keys(&mut self, collection: &str, prefix: &[KeyPart]) -> HostResult<Vec<Vec<KeyPart<'static>>>> {
        let keys = self.find(&json!(["keys", collection, prefix]))?;
        let part = |part: &Value| {
            part.as_i64()
                .map_or(KeyPart::Text(to_text(part).into()), KeyPart::Number)
        };
        Ok(elements(&keys).map(|key| elements(key).map(part).collect()).collect())
    }

    fn count_keys(&mut self, collection: &str, prefix: &[KeyPart]) -> HostResult<usize> {
        match parse(&self.find(&json!(["key-count", collection, prefix]))?) {
            Ok(count) => Ok(count),
            Err(_) => Ok(self
                .keys(collection, prefix)?
                .len()
                .max(self.count_values(collection, prefix)?.min(1))),
        }
    }
}

impl Decisions for RecordingHost<'_> {
    fn decide(&mut self, key: &str, value: &str) -> HostResult<()> {
        self.record("decide", json!(key), json!({ "value": value }))
    }

    fn reserve(&mut self, key: &str, value: &str) -> HostResult<()> {
        self.record("reserve", json!(key), json!({ "value": value }))
    }

    fn recall(&mut self, key: &str) -> HostResult<Option<String>> {
        self.find_text(&json!(["recall", key]))
    }

    fn reservation_end(&mut self, key: &str) -> HostResult<Option<String>> {
        self.find_text(&json!(["reservation", key]))
    }

    fn predates_decisions(&mut self) -> HostResult<bool> {
        Ok(self.find(&json!("predates-decisions"))? == true)
    }
}

impl Outputs for RecordingHost<'_> {
    fn map_entries(&mut self, keys: &[(&str, String)], entries: &MapEntries) -> HostResult<()> {
        let mut arguments = keywords(entries);
        for (map, key) in keys {
            arguments["key"] = json!(key);
            self.record("map_entry", json!(map), arguments.clone())?;
        }
        Ok(())
    }

    fn backend(&mut self, backend: &Backend) -> HostResult<()> {
        self.record("backend", json!(backend.name), json!(backend))
    }

    fn status(&mut self, phase: &str, fields: &Value) -> HostResult<()> {
        self.record("status", fields.clone(), json!({ "when": phase }))
    }

    fn resource(&mut self, manifest: &Value) -> HostResult<()> {
        self.record("resource", manifest.clone(), json!({}))
    }

    fn keep_resources(&mut self, snippet: &str) -> HostResult<()> {
        self.record("keep_resources", json!(snippet), json!({}))
    }

    fn accept(&mut self) -> HostResult<()> {
        self.record("accept", json!(null), json!({}))
    }

    fn warn(&mut self, notice: &Notice) -> HostResult<()> {
        self.record("warn", json!(notice.message), keywords(notice))
    }

    fn fail(&mut self, notice: &Notice) -> Aborted {
        let _ = self.record("fail", json!(notice.message), keywords(notice));
        self.has_failed = true;
        Aborted
    }

    fn revoke_failure_snippet(&mut self) -> HostResult<()> {
        self.record("on_failure", Value::Null, json!({ "render": null }))
    }

    fn report(&mut self, value: Box<dyn NativeValue>) -> HostResult<()> {
        self.record("report", value.to_json(), json!({}))
    }

    /// Accepts every check, unless the world has a `check-error`.
    fn request_check(&mut self, description: Value) -> HostResult<Result<DeclaredCheck, String>> {
        self.record("declare_request_check", description, json!({}))?;
        let file = File::new(
            FilePath::new("general/check").expect("a valid path"),
            FileKind::General,
            String::new(),
        );
        let declared = DeclaredCheck {
            id: "check".to_owned(),
            body_bytes: 0,
            accepts_partial_body: false,
            sees_responses: false,
            file,
        };
        Ok(self.find_text(&json!("check-error"))?.map_or(Ok(declared), Err))
    }

    fn granted_secrets(&mut self, plugin: &str) -> HostResult<Vec<String>> {
        self.find_texts(&json!(["granted-secrets", plugin]))
    }
}

/// Every certificate is valid, unless the world has a `certificate-error` or a `ca-error`.
impl TlsFiles for RecordingHost<'_> {
    fn certificate(&mut self, name: &str, _: &KeyPair) -> HostResult<String> {
        self.record("certificate", json!(name), json!({}))?;
        Ok(format!("ssl/{name}"))
    }

    fn certificate_error(&mut self, _: &KeyPair) -> HostResult<Option<String>> {
        self.find_text(&json!("certificate-error"))
    }

    fn certificate_names(&mut self, path: &str) -> HostResult<Vec<String>> {
        self.find_texts(&json!(["certificate-names", path]))
    }

    fn ca_file(&mut self, name: &str, _: &str) -> HostResult<String> {
        self.record("ca_file", json!(name), json!({}))?;
        Ok(format!("ssl/{name}"))
    }

    fn system_cas(&mut self) -> HostResult<&'static str> {
        Ok("")
    }

    fn ca_error(&mut self, _: &str) -> HostResult<Option<String>> {
        self.find_text(&json!("ca-error"))
    }

    fn crt_list_entry(&mut self, list: &str, certificate: &str, names: &[String]) -> HostResult<()> {
        self.record(
            "crt_list_entry",
            json!(list),
            json!({ "certificate": certificate, "sni": names }),
        )
    }
}

impl Templates for RecordingHost<'_> {
    fn is_blank(&mut self, name: &str) -> HostResult<bool> {
        Ok(self.hook_text(name)?.is_empty())
    }

    fn hook_text(&mut self, name: &str) -> HostResult<String> {
        Ok(self.find_texts(&json!(["hook", name]))?.join(" "))
    }

    fn include(&mut self, snippet: &str, variables: &Value) -> HostResult<()> {
        self.record("include", json!(snippet), variables.clone())
    }

    fn evaluate(&mut self, snippet: &str, variables: &Value) -> HostResult<Option<String>> {
        self.record("evaluate", json!(snippet), variables.clone())?;
        Ok(text(&self.find(&json!(["evaluate", snippet]))?))
    }

    fn render_each(&mut self, snippet: &str, items: Items) -> HostResult<()> {
        self.record("render_each", json!(snippet), json!(items))
    }

    fn filter(&mut self, name: &str, arguments: &[Value]) -> HostResult<Option<String>> {
        Ok(text(&self.find(&json!(["filter", name, arguments]))?))
    }
}
