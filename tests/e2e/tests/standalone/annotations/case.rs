//! The format of the case files, and their placeholders.

use std::{collections::BTreeMap, fs, path::PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    client::Request,
    gateways::{Policy, Route},
    repository_path,
};

/// A case before its addresses and certificates are known.
pub(super) struct Source {
    /// `FILE:CASE`.
    pub(super) label: String,
    pub(super) namespace: String,
    /// The case with its placeholders still in it.
    pub(super) case: Case,
    pub(super) document: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "independent options of the file format")]
pub(super) struct Case {
    name: String,
    pub(super) ingresses: Vec<Ingress>,
    /// Why the case does not also run with RoutePolicies.
    pub(super) annotations_only: Option<String>,
    /// Why the case does not also run offline.
    pub(super) needs_haproxy: Option<String>,
    pub(super) gateway: Option<Map<String, Value>>,
    pub(super) routes: Vec<Route>,
    pub(super) policies: Vec<Policy>,
    pub(super) statuses: BTreeMap<String, Texts>,
    pub(super) service_annotations: BTreeMap<String, Texts>,
    pub(super) secrets: BTreeMap<String, Texts>,
    pub(super) objects: Vec<Value>,
    pub(super) settings: Map<String, Value>,
    pub(super) config: Map<String, Value>,
    pub(super) edited_library: Option<LibraryEdit>,
    pub(super) without: Vec<String>,
    alone: bool,
    /// Whether the namespaces of the case do not share their hosts.
    pub(super) isolated: bool,
    pub(super) once: bool,
    pub(super) oauth2_proxy: bool,
    pub(super) reload: bool,
    /// Whether the only check is that no backend gets a request that must be denied.
    pub(super) only_denials: bool,
    /// Whether the Ingresses are replaced by the output of `haptic migrate convert`.
    pub(super) converted: bool,
    /// A part of the converter's note that explains why a response differs.
    pub(super) conversion_note: Option<String>,
    pub(super) findings: Vec<String>,
    pub(super) forbidden_findings: Vec<String>,
    pub(super) access_log: Option<Value>,
    pub(super) nginx: Option<String>,
    pub(super) nginx_servers: Texts,
    pub(super) compare: ComparedHeaders,
    pub(super) requests: Vec<Request>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Ingress {
    name: Option<String>,
    pub(super) namespace: Option<String>,
    pub(super) host: Option<OneOrMore>,
    pub(super) annotations: Texts,
    pub(super) paths: Vec<IngressPath>,
    pub(super) path_type: Option<String>,
    pub(super) service: Option<String>,
    pub(super) tls: bool,
    pub(super) age: u8,
    pub(super) spec: Map<String, Value>,
}

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
pub(super) enum IngressPath {
    Plain(String),
    Detailed {
        path: String,
        path_type: Option<String>,
        service: Option<String>,
    },
}

/// Texts to add to the snippets of units in an export of a bundled library.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LibraryEdit {
    pub(super) name: String,
    pub(super) snippets: Vec<String>,
    #[serde(default)]
    before_translation: String,
    #[serde(default)]
    append: String,
}

impl LibraryEdit {
    pub(super) fn apply(&self, template: &str) -> String {
        let call = "{{ translate(";
        template.replace(call, &[&self.before_translation, call].concat()) + &self.append
    }
}

/// The headers that must be the same with nginx and haptic.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ComparedHeaders {
    pub(super) response: Vec<String>,
    pub(super) backend: Vec<String>,
    pub(super) auth: Vec<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum OneOrMore {
    One(String),
    More(Vec<String>),
}

pub(super) type Texts = BTreeMap<String, String>;

/// The values of the placeholders, by name without the angle brackets.
#[derive(Clone, Default)]
pub(super) struct Placeholders(Vec<(String, String)>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CaseFile {
    #[serde(default)]
    prefix: String,
    #[serde(default)]
    defaults: Map<String, Value>,
    #[serde(default, rename = "anchors")]
    _anchors: Value,
    cases: Vec<Value>,
}

pub(super) const ANNOTATION_CASES: &str = "tests/cases/annotations";
pub(super) const GATEWAY_CASES: &str = "tests/cases/annotations/gateway";
/// The fields of a case that describe its first Ingress.
const INGRESS_FIELDS: [&str; 9] = [
    "namespace",
    "host",
    "annotations",
    "paths",
    "path_type",
    "service",
    "tls",
    "age",
    "spec",
];
/// Leaves room for the suffixes in a namespace's 63 characters.
const MAX_NAME_LENGTH: usize = 50;

/// Reads the cases that match `FILE` or `FILE:CASE`, where each part is the start of a name.
pub(super) fn load(directory: &str, selection: &str) -> Result<Vec<Source>> {
    let (file_start, case_start) = selection.split_once(':').unwrap_or((selection, ""));
    let mut sources: Vec<Source> = Vec::new();
    for (number, path) in yaml_files(directory)?.iter().enumerate() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if !name.starts_with(file_start) {
            continue;
        }
        let file = parse_file(&fs::read_to_string(path)?).with_context(|| format!("read {name}"))?;
        for written in &file.cases {
            let label = format!("{name}:{}", written["name"].as_str().unwrap_or_default());
            let document = normalize(&file, written).with_context(|| format!("read {label}"))?;
            let case = Case::deserialize(&document).with_context(|| format!("read {label}"))?;
            let is_label = case
                .name
                .bytes()
                .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
            ensure!(
                is_label && (1..=MAX_NAME_LENGTH).contains(&case.name.len()),
                "{label}: use a DNS label of at most {MAX_NAME_LENGTH} characters as the name"
            );
            ensure!(
                sources.iter().all(|source| source.label != label),
                "{label} is defined twice: rename one"
            );
            if case.name.starts_with(case_start) {
                sources.push(Source {
                    label,
                    namespace: format!("{}-{number}", case.name),
                    case,
                    document,
                });
            }
        }
    }
    Ok(sources)
}

/// Lists the YAML files in a directory of the repository_path, sorted by name.
pub(super) fn yaml_files(directory: &str) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(repository_path(directory)).with_context(|| format!("list {directory}"))?;
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "yaml"));
    paths.sort();
    Ok(paths)
}

/// Merges objects recursively. Any other value of `patch` replaces that of `target`.
pub(super) fn merge(target: &mut Value, patch: &Map<String, Value>) {
    for (name, value) in patch {
        match value.as_object() {
            Some(inner) if target[name].is_object() => merge(&mut target[name], inner),
            _ => target[name] = value.clone(),
        }
    }
}

/// Returns a string as it is, and any other value as JSON.
pub(super) fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn parse_file(yaml: &str) -> Result<CaseFile> {
    let mut document: serde_norway::Value = serde_norway::from_str(yaml)?;
    document.apply_merge()?;
    Ok(serde_json::from_value(serde_json::to_value(document)?)?)
}

/// Applies the file's defaults and prefix, and moves the first Ingress into the list.
fn normalize(file: &CaseFile, written: &Value) -> Result<Value> {
    let mut document = Value::Object(file.defaults.clone());
    merge(&mut document, written.as_object().context("the case is not a mapping")?);
    let fields = document.as_object_mut().context("the case is not a mapping")?;
    let first: Map<_, _> = INGRESS_FIELDS
        .iter()
        .filter_map(|name| Some(((*name).to_owned(), fields.remove(*name)?)))
        .collect();
    let has_routes = fields.contains_key("routes");
    let ingresses = fields
        .entry("ingresses")
        .or_insert(json!([]))
        .as_array_mut()
        .context("ingresses is not a list")?;
    if (ingresses.is_empty() && !has_routes) || !first.is_empty() {
        ingresses.insert(0, first.into());
    }
    let qualify = |annotations: &mut Value| {
        let Some(annotations) = annotations.as_object_mut() else {
            return;
        };
        let full = |key: &String| {
            if key.contains('/') {
                key.clone()
            } else {
                format!("{}{key}", file.prefix)
            }
        };
        *annotations = annotations
            .iter()
            .map(|(key, value)| (full(key), text(value).into()))
            .collect();
    };
    ingresses
        .iter_mut()
        .filter_map(|ingress| ingress.get_mut("annotations"))
        .for_each(qualify);
    if let Some(services) = fields.get_mut("service_annotations").and_then(Value::as_object_mut) {
        services.values_mut().for_each(qualify);
    }
    Ok(document)
}

// === impl Source ===

impl Source {
    /// Returns another case in the same namespace.
    pub(super) fn with_document(&self, label: &str, document: Value) -> Result<Self> {
        let case = Case::deserialize(&document)?;
        Ok(Self {
            label: label.to_owned(),
            namespace: self.namespace.clone(),
            case,
            document,
        })
    }

    /// Removes the comparison with nginx, and the requests that have no other expectation.
    pub(super) fn without_nginx(mut self) -> Result<Self> {
        if self.case.nginx.is_some() {
            self.document["nginx"] = Value::Null;
            if let Some(requests) = self.document["requests"].as_array_mut() {
                requests.retain(|request| !request["expect"].is_null());
            }
            self.case = Case::deserialize(&self.document)?;
        }
        Ok(self)
    }

    pub(super) fn host(&self) -> String {
        format!("{}.test", self.namespace)
    }

    pub(super) fn other_namespace(&self) -> String {
        format!("{}-other", self.namespace)
    }

    /// Returns a text that is equal for cases that can share a haptic process.
    pub(super) fn group(&self) -> String {
        let case = &self.case;
        let shared = json!([
            case.settings,
            case.config,
            case.edited_library,
            case.without,
            case.alone.then_some(&self.label)
        ]);
        self.placeholders(Placeholders::default()).expand(&shared.to_string())
    }

    /// Returns whether the case's text contains `word` anywhere.
    pub(super) fn mentions(&self, word: &str) -> bool {
        self.document.to_string().contains(word)
    }

    pub(super) fn expand(&self, shared: &Placeholders) -> Result<Case> {
        Ok(serde_json::from_value(
            self.placeholders(shared.clone()).expand_value(&self.document),
        )?)
    }

    fn placeholders(&self, mut placeholders: Placeholders) -> Placeholders {
        placeholders.set("host", &self.host());
        placeholders.set("namespace", &self.namespace);
        placeholders.set("other_namespace", &self.other_namespace());
        placeholders
    }
}

// === impl Case ===

impl Case {
    pub(super) fn has_default_configuration(&self) -> bool {
        self.settings.is_empty() && self.config.is_empty() && self.edited_library.is_none() && !self.alone
    }

    /// Returns whether a request uses the result of an earlier one.
    pub(super) fn is_sequential(&self) -> bool {
        self.requests.iter().any(Request::needs_previous)
    }

    /// Returns the annotation keys that the case sets on Ingresses and Services.
    pub(super) fn keys(&self) -> impl Iterator<Item = &str> {
        let annotations = self.ingresses.iter().map(|ingress| &ingress.annotations);
        annotations
            .chain(self.service_annotations.values())
            .flat_map(Texts::keys)
            .map(String::as_str)
    }

    pub(super) fn policy_fields(&self) -> impl Iterator<Item = &String> {
        self.policies.iter().flat_map(|policy| policy.spec.keys())
    }
}

// === impl Ingress ===

impl Ingress {
    pub(super) fn name(&self, index: usize) -> String {
        self.name.clone().unwrap_or_else(|| format!("ingress-{}", index + 1))
    }
}

// === impl OneOrMore ===

impl OneOrMore {
    pub(super) fn as_slice(&self) -> &[String] {
        match self {
            Self::One(one) => std::slice::from_ref(one),
            Self::More(more) => more,
        }
    }
}

// === impl Placeholders ===

impl Placeholders {
    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.0.push((format!("<{name}>"), value.to_owned()));
    }

    pub(super) fn expand(&self, text: &str) -> String {
        if !text.contains('<') {
            return text.to_owned();
        }
        self.0
            .iter()
            .fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    }

    pub(super) fn expand_value(&self, value: &Value) -> Value {
        match value {
            Value::String(text) => self.expand(text).into(),
            Value::Array(items) => items.iter().map(|item| self.expand_value(item)).collect(),
            Value::Object(fields) => fields
                .iter()
                .map(|(name, value)| (self.expand(name), self.expand_value(value)))
                .collect(),
            other => other.clone(),
        }
    }
}
