//! Turns a case with native annotations into one with RoutePolicies, which must give the same responses.

use anyhow::{Context as _, Result};
use serde_json::{Map, Value, json};

use super::{
    case::{self, Ingress, IngressPath, Source},
    vocabulary::{Key, NATIVE_PREFIX, field_name},
};

/// The starts of the names of the files that are translated.
const FILES: [&str; 2] = ["native-", "guards"];
/// The starts of the keys that a Gateway API route cannot have.
const INGRESS_ONLY: [&str; 9] = [
    "canary",
    "client-ca-secret",
    "error-service",
    "host-aliases",
    "path-type",
    "redirect-from",
    "tls-passthrough",
    "use-regex",
    "www-redirect",
];
/// The libraries and plugins of other controllers, which would apply their defaults to an Ingress without annotations.
const FOREIGN: [&str; 4] = ["ingress-nginx", "haproxytech", "haproxy-ingress", "nginx"];

/// Returns the translations of the selected cases.
pub(super) fn load(selection: &str, keys: &[Key]) -> Result<Vec<Source>> {
    let mut sources = case::load(case::ANNOTATION_CASES, selection)?;
    sources.retain(|source| {
        FILES.iter().any(|file| source.label.starts_with(file)) && source.case.annotations_only.is_none()
    });
    let translate = |source: &Source| translate(source, keys).with_context(|| format!("translate {}", source.label));
    sources.iter().map(translate).collect()
}

pub(super) fn is_ingress_only(key: &str) -> bool {
    key.strip_prefix(NATIVE_PREFIX)
        .is_some_and(|name| INGRESS_ONLY.iter().any(|start| name.starts_with(start)))
}

fn translate(source: &Source, keys: &[Key]) -> Result<Source> {
    let case = &source.case;
    let mut document = source.document.clone();
    let keeps_ingresses =
        case.keys().any(is_ingress_only) || case.ingresses.iter().any(|ingress| !ingress.spec.is_empty());
    let kind = if keeps_ingresses { "Ingress" } else { "HTTPRoute" };
    let mut routes = Vec::new();
    let mut policies = Vec::new();
    for (index, ingress) in case.ingresses.iter().enumerate() {
        let name = ingress.name(index);
        let metadata = json!({ "name": name, "namespace": ingress.namespace, "age": ingress.age });
        let mut policy = metadata.clone();
        policy["targets"] = json!([format!("{kind}/{name}")]);
        for (key, text) in &ingress.annotations {
            let field = field_name(key).with_context(|| format!("{key} is not native; set `annotations_only`"))?;
            policy[field] = keys
                .iter()
                .find(|entry| entry.names[0] == *key)
                .map_or(json!(text), |entry| typed(&entry.row, text));
        }
        policies.extend((!ingress.annotations.is_empty()).then_some(policy));
        routes.push(route(ingress, metadata));
        document["ingresses"][index]["annotations"] = json!({});
    }
    if !keeps_ingresses {
        document["ingresses"] = json!([]);
        document["routes"] = routes.into();
    }
    document["policies"] = policies.into();
    // The plugin has no defaults, and a case with snippets needs it.
    let is_excluded = |name: &&str| *name != "nginx" || case.without.iter().any(|own| own == name);
    document["without"] = FOREIGN.into_iter().filter(is_excluded).collect();
    for (list, patterns) in [
        ("findings", &case.findings),
        ("forbidden_findings", &case.forbidden_findings),
    ] {
        document[list] = patterns.iter().map(|pattern| with_field_name(pattern)).collect();
    }
    source.with_document(&format!("{} on {kind}", source.label), document)
}

fn route(ingress: &Ingress, mut route: Value) -> Value {
    let rule = |path: &str, path_type: Option<&String>, service: Option<&String>| {
        let is_exact = path_type
            .or(ingress.path_type.as_ref())
            .is_some_and(|path_type| path_type == "Exact");
        let path = json!({ "type": if is_exact { "Exact" } else { "PathPrefix" }, "value": path });
        json!({ "matches": [{ "path": path }], "service": service.or(ingress.service.as_ref()) })
    };
    let rules = ingress.paths.iter().map(|written| match written {
        IngressPath::Plain(path) => rule(path, None, None),
        IngressPath::Detailed {
            path,
            path_type,
            service,
        } => rule(path, path_type.as_ref(), service.as_ref()),
    });
    route["rules"] = rules
        .chain(ingress.paths.is_empty().then(|| rule("/", None, None)))
        .collect();
    if let Some(hosts) = &ingress.host {
        route["hostnames"] = json!(hosts.as_slice());
    }
    route
}

/// Converts an annotation's text to the type of its field. An invalid text stays a string, and so has the wrong type.
fn typed(row: &Value, text: &str) -> Value {
    let integer = |text: &str| text.parse::<i64>().map_or(json!(text), Value::from);
    let items = || text.split(',').map(str::trim).filter(|item| !item.is_empty());
    let pairs = |separator: char, first: &str, second: &str| {
        let pairs = text
            .lines()
            .map(|line| line.split_once(separator).unwrap_or((line, "")));
        pairs
            .map(|(one, two)| json!({ first: one, second: two.trim() }))
            .collect()
    };
    let choices: Vec<_> = row["values"].as_object().into_iter().flat_map(Map::keys).collect();
    let form = match choices[..] {
        [] => row["form"].as_str().unwrap_or_default(),
        _ if choices.iter().all(|choice| choice.parse::<bool>().is_ok()) => "boolean",
        _ if choices.iter().all(|choice| choice.parse::<i64>().is_ok()) => "integer",
        _ => "text",
    };
    match form {
        "boolean" => text.parse::<bool>().map_or(json!(text), Value::from),
        "integer" | "size" => integer(text),
        "names" | "networks" | "hosts" | "origins" | "conditions" | "rates" | "texts" | "scopes" | "algorithms" => {
            items().collect()
        }
        "claims" if text.contains(" in (") => json!([text]),
        "claims" => items().collect(),
        "claim-headers" => pairs(':', "name", "claim"),
        "plugins" if !text.starts_with('[') => items().map(|name| json!({ "name": name })).collect(),
        "plugins" => serde_norway::from_str(text).unwrap_or(json!(text)),
        "statuses" => items().map(integer).collect(),
        "headers" => pairs(':', "name", "value"),
        "replacements" => pairs(' ', "pattern", "replacement"),
        _ => json!(text),
    }
}

/// Replaces the key in the pattern of a finding. The rest describes the annotation's syntax, and is dropped.
fn with_field_name(pattern: &str) -> String {
    let Some(start) = pattern.find(NATIVE_PREFIX) else {
        return pattern.to_owned();
    };
    let key = pattern[start..].split(' ').next().unwrap_or_default();
    format!("{}spec.{}", &pattern[..start], field_name(key).unwrap_or_default())
}
