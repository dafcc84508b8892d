//! Renders one Ingress with options from one source.

use haptic_config::{Candidate, ConfigObjects};
use haptic_model::MinorVersion;
use haptic_pipeline::testing::{LOADER, raw};
use haptic_render::{Inputs, Memo, Quarantined, Renderer};
use haptic_store::{RawChange, Store};
use route_options::{Form, OptionName, Syntax, field_name};
use serde_json::{Map, Value, json};

use super::{Outcome, Source, Values};

pub(super) const HOST: &str = "web.shop.test";

pub(super) struct Installation {
    /// The name of the group in `values.yaml`. A few groups need their own configuration or objects.
    group: String,
    /// The objects that the options refer to.
    referenced: Vec<Value>,
    without_defaults: Configuration,
}

struct Configuration {
    spec: Value,
    renderer: Renderer,
    store: Store,
    /// The units of a render without routes. Each render starts from a copy, so that none has an earlier version to keep.
    memo: Memo,
}

// === impl Installation ===

impl Installation {
    pub(super) fn new() -> Self {
        let pair = rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap();
        let objects = include_str!("objects.yaml")
            .replace("\"$CERTIFICATE\"", &json!(pair.cert.pem()).to_string())
            .replace("\"$KEY\"", &json!(pair.signing_key.serialize_pem()).to_string());
        let referenced: Vec<Value> = serde_norway::from_str(&objects).unwrap();

        let without_defaults = Configuration::preloaded(spec("", &Values::new()), &referenced);
        Self {
            group: String::new(),
            referenced,
            without_defaults,
        }
    }

    pub(super) fn select_group(&mut self, group: &str) {
        group.clone_into(&mut self.group);
        let spec = spec(group, &Values::new());
        if spec != self.without_defaults.spec {
            self.without_defaults = Configuration::preloaded(spec, &self.referenced);
        }
    }

    pub(super) fn render(&mut self, source: Source, values: &Values) -> Outcome {
        let mut objects = self.ingresses();
        match source {
            Source::Annotation => objects[0]["metadata"]["annotations"] = annotations(values),
            Source::Policy => objects.push(policy(values)),
            Source::Default => {
                return Configuration::compile(spec(&self.group, values), &self.referenced).render(&objects);
            }
        }
        self.without_defaults.render(&objects)
    }

    /// Returns the Ingress that gets the options, followed by the main Ingress of a canary.
    fn ingresses(&self) -> Vec<Value> {
        match self.group.as_str() {
            "canary" | "canary-by-pattern" => vec![ingress("web", "web"), ingress("main", "other")],
            "external-backend" => vec![ingress("web", "external")],
            "passthrough" => {
                let mut web = ingress("web", "web");
                web["spec"].as_object_mut().unwrap().remove("tls");
                web["spec"]["rules"][0]["http"]["paths"][0]["path"] = "/".into();
                vec![web]
            }
            _ => vec![ingress("web", "web")],
        }
    }
}

// === impl Configuration ===

impl Configuration {
    fn compile(spec: Value, referenced: &[Value]) -> Self {
        let candidate = candidate(&spec);
        let plugins = LOADER.load(&candidate).set.unwrap();
        let mut store = Store::new(candidate.resources().unwrap());
        store.sync(&upserts(referenced));

        Self {
            spec,
            renderer: Renderer::compile(candidate.templates.clone(), plugins).unwrap(),
            store,
            memo: Memo::default(),
        }
    }

    fn preloaded(spec: Value, referenced: &[Value]) -> Self {
        let mut configuration = Self::compile(spec, referenced);
        let inputs = configuration.inputs();
        configuration.renderer.render(&inputs, &mut configuration.memo).unwrap();
        configuration
    }

    fn render(&mut self, objects: &[Value]) -> Outcome {
        self.store.sync(&upserts(objects));
        let result = self.renderer.render(&self.inputs(), &mut self.memo.clone());

        let deletions: Vec<_> = objects
            .iter()
            .map(|object| RawChange::Delete(raw(object).key()))
            .collect();
        self.store.sync(&deletions);
        Outcome::new(result)
    }

    fn inputs(&self) -> Inputs {
        Inputs {
            snapshot: self.store.snapshot(),
            quarantined: Quarantined::default(),
            haproxy: MinorVersion::new(3, 4),
        }
    }
}

fn upserts(objects: &[Value]) -> Vec<RawChange> {
    objects.iter().map(|object| RawChange::Upsert(raw(object))).collect()
}

fn spec(group: &str, defaults: &Values) -> Value {
    let (libraries, plugins): (&[&str], Value) = match group {
        "nginx" | "without-nginx" => (&["ssl", "annotations", "ingress-nginx"], json!([{ "name": "nginx" }])),
        "plugins" => (&["ssl", "annotations"], json!([{ "name": "ban" }])),
        _ => (&["ssl", "annotations"], json!([])),
    };
    let libraries: Vec<_> = libraries
        .iter()
        .map(|name| json!({ "name": name, "bundled": true }))
        .collect();

    json!({
        "libraryRefs": libraries,
        "plugins": plugins,
        "templating": { "rawText": "Allowed" },
        "watchedResources": { "configmaps": { "apiVersion": "v1", "resources": "configmaps" } },
        "extraContext": {
            "default_annotations": annotations(defaults),
            "tls_passthrough": true,
            "dns_servers": ["127.0.0.1:53"],
            "request_checks": { "allowed_urls": ["https://id.example"] },
            "firewall_agents": { "first": { "address": "10.0.0.9:9000", "applications": ["shop"] } },
        },
    })
}

fn candidate(spec: &Value) -> Candidate {
    let mut objects = vec![raw(&haptic_object("HAProxyTemplateConfig", "test", spec))];
    for plugin in spec["plugins"].as_array().unwrap() {
        let name = plugin["name"].as_str().unwrap();
        let mut plugin_spec = json!({ "module": { "builtin": { "name": name } } });
        if name == "ban" {
            plugin_spec["request"] = json!({ "grants": { "responses": true, "state": true } });
        }
        objects.push(raw(&haptic_object("HAProxyPlugin", name, &plugin_spec)));
    }
    ConfigObjects::select(objects).candidate().unwrap()
}

fn haptic_object(kind: &str, name: &str, spec: &Value) -> Value {
    let metadata = json!({ "name": name, "namespace": "shop" });
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

fn ingress(name: &str, service: &str) -> Value {
    let backend = json!({ "service": { "name": service, "port": { "number": 80 } } });
    let path = json!({ "path": "/shop", "pathType": "ImplementationSpecific", "backend": backend });
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": { "name": name, "namespace": "shop" },
        "spec": {
            "ingressClassName": "haptic",
            "tls": [{ "hosts": [HOST], "secretName": "certificate" }],
            "rules": [{ "host": HOST, "http": { "paths": [path] } }],
        },
    })
}

fn annotations(values: &Values) -> Value {
    let annotations: Map<String, Value> = values
        .iter()
        .map(|(key, text)| (format!("haptic.rs/{key}"), json!(text)))
        .collect();
    annotations.into()
}

fn policy(values: &Values) -> Value {
    let mut spec = json!({ "targetRefs": [{ "group": "networking.k8s.io", "kind": "Ingress", "name": "web" }] });
    for (key, text) in values {
        let field = field_name(key);
        let syntax = OptionName::from_field(&field).unwrap().native_key().unwrap().syntax;
        spec[field] = field_value(syntax, text);
    }
    haptic_object("RoutePolicy", "web", &spec)
}

/// Converts an annotation's text to the type of its field. A text that has no such type stays a string.
fn field_value(syntax: Syntax, text: &str) -> Value {
    match syntax {
        Syntax::TrueOrFalse | Syntax::Numbers(_) | Syntax::Form(Form::Boolean | Form::Integer) => scalar(text),
        Syntax::Form(form) if form.is_list() => json!([list_item(form, text)]),
        _ => text.into(),
    }
}

fn list_item(form: Form, text: &str) -> Value {
    match (form, text.split_once(": "), text.split_once(' ')) {
        (Form::Headers, Some((name, value)), _) => json!({ "name": name, "value": value }),
        (Form::ClaimHeaders, Some((name, claim)), _) => json!({ "name": name, "claim": claim }),
        (Form::Replacements, _, Some((pattern, replacement))) => {
            json!({ "pattern": pattern, "replacement": replacement })
        }
        (Form::Plugins, ..) => json!({ "name": text }),
        (Form::Statuses, ..) => scalar(text),
        _ => text.into(),
    }
}

fn scalar(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}
