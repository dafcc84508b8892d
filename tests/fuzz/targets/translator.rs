//! Translates an Ingress, an HTTPRoute and a route with arbitrary texts and numbers. No function may panic.

#![no_main]

use haptic_model::translation::TranslationError;
use haptic_translator::run_in_world;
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

/// Runs a function in a unit that has one Gateway and one Service.
fn run(function: &str, item: &Value, options: &Value) {
    let listener = json!({
        "name": "http", "id": "shop/main/http", "port": 80, "host": "", "mode": "http",
        "kinds": ["HTTPRoute"], "namespaces": { "from": "All" }, "valid": true,
    });
    let world = json!({
        "item": item,
        "setting normalize_paths": true,
        "object services shop web spec": { "ports": [{ "port": 80 }] },
        "first ingress-options shop web": { "options": options, "guarded": true },
        "first gateway-listeners Gateway shop main": { "gateway": "shop/main", "client": "", "listeners": [listener] },
    });
    if let Err(TranslationError::InvalidInput(message)) = run_in_world(function, item, &world) {
        panic!("the input of {function} has the wrong form: {message}");
    }
}
