//! Translates an Ingress, an HTTPRoute and a route with arbitrary texts and numbers. No function may panic.

#![no_main]

use haptic_model::translation::{Aborted, Block, Lookup, TranslationError, TranslationHost, Translator};
use haptic_translator::BundledTranslator;
use serde_json::{Value, json};

const OPTIONS: [&str; 8] =
    ["auth-url", "mirror-url", "rewrite-target", "replace-prefix", "redirect", "app-root", "affinity-cookie", "hsts"];

/// A unit that has one Gateway and every Service, and discards all declarations.
struct Host;

libfuzzer_sys::fuzz_target!(|input: (u8, u64, [&str; 4])| {
    let (choice, number, [host, path, kind, text]) = input;
    let metadata = json!({ "namespace": "shop", "name": "web" });

    let backend = json!({ "service": { "name": "web", "port": { "number": number } } });
    let paths = json!([{ "path": path, "pathType": kind, "backend": backend }]);
    let spec = json!({ "rules": [{ "host": host, "http": { "paths": paths } }], "tls": [{ "secretName": text }] });
    let mut options = json!({ "use-regex": choice & 0x40 != 0, "like-nginx": choice & 0x80 != 0 });
    options[OPTIONS[usize::from(choice) % OPTIONS.len()]] = text.into();
    let annotations = json!({
        "own": {}, "defaults": {}, "summary": { "options": options }, "is_read": true, "claimed": "", "marks": [],
        "settings": { "https_redirect": false, "public_https_port": 443, "hsts": "" },
        "unenforced_access_control": "close", "haproxy": [3, 4],
    });
    let ingress = json!({
        "metadata": metadata, "spec": spec, "facts": [[]], "annotations": annotations, "normalize_paths": true,
        "untrusted_tenants": false, "tls_passthrough": false, "needs_outline": false,
    });
    run("haptic_ingress", &ingress);

    let rule = json!({
        "matches": [{ "path": { "type": kind, "value": path }, "headers": [{ "name": "a", "value": text }] }],
        "filters": [{ "type": "URLRewrite", "urlRewrite": { "hostname": host } }],
        "backendRefs": [{ "name": "web", "port": 80, "weight": number }],
        "retry": { "attempts": number, "backoff": text },
    });
    let spec = json!({ "parentRefs": [{ "name": "main" }], "hostnames": [host], "rules": [rule] });
    let settings = json!({
        "namespace": "haptic", "controller": "haptic.rs/gateway", "untrusted_tenants": false,
        "unenforced_access_control": "close", "has_defaults": false, "http3": false, "sharing": {},
    });
    let http_route =
        json!({ "item": { "metadata": metadata, "spec": spec }, "kind": "HTTPRoute", "settings": settings });
    run("haptic_gateway_route", &http_route);
    run("haptic_gateway_closed_route", &http_route);

    let targets = json!([{ "backend": text, "weight": number }]);
    let route =
        json!({ "name": "shop/web", "hosts": [host], "match": { "type": kind, "path": path }, "targets": targets });
    let encoder = json!({ "normalize_paths": true, "support": "policies" });
    run("haptic_route", &json!({ "route": route, "checks": [], "on_error": "close", "encoder": encoder }));
});

fn run(function: &str, input: &Value) {
    if let Err(TranslationError::InvalidInput(message)) = BundledTranslator.run(function, &input.to_string(), &mut Host)
    {
        panic!("the input of {function} has the wrong form: {message}");
    }
}

impl TranslationHost for Host {
    fn lookup(&mut self, lookup: &Lookup) -> Result<Value, Aborted> {
        Ok(match lookup.name.as_str() {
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
