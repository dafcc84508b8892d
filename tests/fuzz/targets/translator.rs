//! Translates an Ingress, an HTTPRoute and a route with arbitrary texts and numbers. No function may panic.

#![no_main]

use haptic_model::translation::{Aborted, Action, Block, Lookup, TranslationError, TranslationHost, Translator};
use haptic_translator::BundledTranslator;
use serde_json::{Value, json};

const OPTIONS: [&str; 8] = [
    "auth-url",
    "mirror-url",
    "rewrite-target",
    "replace-prefix",
    "redirect",
    "app-root",
    "affinity-cookie",
    "hsts",
];

/// A unit that has one Gateway and every Service, and discards all declarations.
struct Host<'a> {
    item: &'a Value,
    options: &'a Value,
}

libfuzzer_sys::fuzz_target!(|input: (u8, u64, [&str; 4])| {
    let (choice, number, [host, path, kind, text]) = input;
    let metadata = json!({ "namespace": "shop", "name": "web" });

    let backend = json!({ "service": { "name": "web", "port": { "number": number } } });
    let paths = json!([{ "path": path, "pathType": kind, "backend": backend }]);
    let spec = json!({ "rules": [{ "host": host, "http": { "paths": paths } }], "tls": [{ "secretName": text }] });
    let mut options = json!({ "use-regex": choice & 0x40 != 0, "like-nginx": choice & 0x80 != 0 });
    options[OPTIONS[usize::from(choice) % OPTIONS.len()]] = text.into();
    let ingress = json!({ "metadata": metadata, "spec": spec });
    run("haptic:ingress", &ingress, &options);
    run("haptic:_ingress-closed", &ingress, &options);

    let rule = json!({
        "matches": [{ "path": { "type": kind, "value": path }, "headers": [{ "name": "a", "value": text }] }],
        "filters": [{ "type": "URLRewrite", "urlRewrite": { "hostname": host } }],
        "backendRefs": [{ "name": "web", "port": 80, "weight": number }],
        "retry": { "attempts": number, "backoff": text },
    });
    let spec = json!({ "parentRefs": [{ "name": "main" }], "hostnames": [host], "rules": [rule] });
    let http_route = json!({ "kind": "HTTPRoute", "metadata": metadata, "spec": spec });
    run("haptic:gateway-httproute", &http_route, &options);
    run("haptic:_gateway-closed-route", &http_route, &options);

    let targets = json!([{ "backend": text, "weight": number }]);
    let route =
        json!({ "name": "shop/web", "hosts": [host], "match": { "type": kind, "path": path }, "targets": targets });
    run(
        "haptic_route",
        &json!({ "route": route, "checks": [], "on_error": "close" }),
        &options,
    );
});

fn run(function: &str, item: &Value, options: &Value) {
    let result = BundledTranslator.run(function, &item.to_string(), &mut Host { item, options });
    if let Err(TranslationError::InvalidInput(message)) = result {
        panic!("the input of {function} has the wrong form: {message}");
    }
}

impl TranslationHost for Host<'_> {
    fn lookup(&mut self, lookup: &Lookup) -> Result<Value, Aborted> {
        if lookup.kind == "item" {
            return Ok(lookup.path.iter().fold(self.item, |value, field| &value[field]).clone());
        }

        Ok(match lookup.name.as_str() {
            "annotation_vocabularies" => json!(["haptic", "ingress-nginx"]),
            "normalize_paths" => json!(true),
            "ingress-options" if lookup.path.is_empty() => json!({ "options": self.options }),
            "ingress-options" => json!(true),
            "gateway-listeners" if lookup.kind == "count" => json!(1),
            "services" => json!({ "ports": [{ "port": 80 }] }),
            "gateway-listeners" => {
                let listener = json!({
                    "name": "http", "id": "shop/main/http", "port": 80, "host": "", "mode": "http",
                    "kinds": ["HTTPRoute"], "namespaces": { "from": "All" }, "valid": true,
                });
                json!({ "gateway": "shop/main", "client": "", "listeners": [listener] })
            }
            _ => Value::Null,
        })
    }

    fn call(&mut self, _: &str, _: Value, _: Value) -> Result<(), Aborted> {
        Ok(())
    }

    fn perform(&mut self, _: Action<'_>) -> Result<(), Aborted> {
        Ok(())
    }

    fn spend(&mut self, _: u64) -> Result<(), Aborted> {
        Ok(())
    }

    fn open(&mut self, _: Block) -> Result<(), Aborted> {
        Ok(())
    }

    fn close(&mut self) -> Result<bool, Aborted> {
        Ok(true)
    }
}
