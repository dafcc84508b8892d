//! Merges the `_global` test into the other tests.

use haptic_api::ValidationTest;
use haptic_config::merge_values;
use serde_json::Value;

/// Merges `global` into a test. The test's own objects override global ones with the same identity, and assertions are
/// concatenated.
pub(super) fn merge_global(test: &ValidationTest, global: Option<&ValidationTest>) -> ValidationTest {
    let mut prepared = test.clone();
    let Some(global) = global else { return prepared };
    for (resource, objects) in &global.fixtures {
        let own = prepared.fixtures.entry(resource.clone()).or_default();
        let added: Vec<_> = objects
            .iter()
            .filter(|object| own.iter().all(|known| identity(known) != identity(object)))
            .cloned()
            .collect();
        own.extend(added);
    }
    let own = std::mem::replace(&mut prepared.extra_context, global.extra_context.clone());
    merge_values(&mut prepared.extra_context, own);
    for resource in &global.http_resources {
        if prepared.http_resources.iter().all(|own| own.url != resource.url) {
            prepared.http_resources.push(resource.clone());
        }
    }
    prepared.use_deployment_watch_scopes |= global.use_deployment_watch_scopes;
    prepared.current_config = prepared.current_config.take().or_else(|| global.current_config.clone());
    prepared.assertions.extend(global.assertions.iter().cloned());
    prepared
}

fn identity(object: &Value) -> [Option<&str>; 4] {
    ["/apiVersion", "/kind", "/metadata/namespace", "/metadata/name"]
        .map(|pointer| object.pointer(pointer).and_then(Value::as_str))
}

/// Replaces each certificate that comes from objects without fixtures. A library's tests cannot have those objects.
pub(super) fn replace_certificates(candidate: &mut haptic_config::Candidate) {
    for template in candidate.templates.certificates.values_mut() {
        let reads = |resource: &String| template.source.contains(&format!("resources.{resource}."));
        if candidate.watched.keys().any(reads)
            && !candidate.own_fixtures.iter().any(reads)
            && let Ok(pem) = haptic_haproxy::config_check::throwaway_certificate()
        {
            template.source = pem.into();
        }
    }
}
