//! Builds the Kubernetes objects of a case.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::{
    case::{Case, Ingress, IngressPath, Source, Texts, merge},
    gateways,
    stage::{ServiceFixture, Stage},
};

/// Returns the objects of a case, with their annotations and policies.
pub(super) fn objects(stage: &Stage, source: &Source, case: &Case) -> Result<Vec<Value>> {
    let mut objects: Vec<_> = case
        .ingresses
        .iter()
        .enumerate()
        .map(|(index, spec)| ingress(source, index, spec))
        .collect();
    objects.extend(
        case.routes
            .iter()
            .enumerate()
            .map(|(index, route)| route.manifest(stage, source, index)),
    );
    objects.extend(
        case.policies
            .iter()
            .enumerate()
            .map(|(index, policy)| policy.manifest(source, index)),
    );
    let mut namespaces = BTreeSet::from([source.namespace.clone()]);
    namespaces.extend(case.ingresses.iter().filter_map(|ingress| ingress.namespace.clone()));
    namespaces.extend(source.mentions("<other_namespace>").then(|| source.other_namespace()));
    let services: Vec<_> = stage
        .fixtures
        .services
        .iter()
        .filter(|(name, _)| *name == "app" || source.mentions(name))
        .collect();
    for namespace in &namespaces {
        for (name, fixture) in &services {
            objects.extend(service(
                stage,
                namespace,
                name,
                fixture,
                case.service_annotations.get(*name),
            ));
        }
        if case.gateway.is_some() || case.ingresses.iter().any(|ingress| ingress.tls) {
            objects.push(tls_secret(stage, namespace, "tls", &source.host())?);
        }
        if case.gateway.is_some() {
            objects.push(tls_secret(stage, namespace, "edge-tls", "edge.test")?);
        }
        if source.mentions("wildcard-tls") {
            objects.push(tls_secret(
                stage,
                namespace,
                "wildcard-tls",
                &format!("*.{}", source.host()),
            )?);
        }
    }
    for (name, data) in &case.secrets {
        let (namespace, name) = name.split_once('/').unwrap_or((&source.namespace, name));
        objects.push(secret(namespace, name, data));
    }
    for mut object in case.objects.iter().cloned() {
        if object["metadata"]["namespace"].is_null() {
            object["metadata"]["namespace"] = json!(source.namespace);
        }
        objects.push(object);
    }
    Ok(objects)
}

/// Removes the annotations of an object. Returns `None` for a policy.
pub(super) fn without_options(mut object: Value) -> Option<Value> {
    if object["kind"] == "Ingress" || object["kind"] == "Service" {
        object["metadata"]["annotations"] = json!({});
    }
    (object["kind"] != "RoutePolicy").then_some(object)
}

/// Returns an Ingress that changes the plan and causes a warning with `name` in it. Both show when a change has arrived.
pub(super) fn marker(stage: &Stage, name: &str) -> Vec<Value> {
    let host = format!("{name}.test");
    let path = json!({ "path": "/", "pathType": "Prefix", "backend": backend("app") });
    let ingress = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": { "name": "marker", "namespace": "marker" },
        "spec": {
            "ingressClassName": "haptic",
            "tls": [{ "hosts": [host], "secretName": name }],
            "rules": [{ "host": host, "http": { "paths": [path] } }],
        },
    });
    service(stage, "marker", "app", &stage.fixtures.services["app"], None)
        .into_iter()
        .chain([ingress])
        .collect()
}

fn ingress(source: &Source, index: usize, ingress: &Ingress) -> Value {
    let path = |path: &str, path_type: Option<&String>, service: Option<&String>| {
        let path_type = path_type
            .or(ingress.path_type.as_ref())
            .map_or("Prefix", String::as_str);
        let service = service.or(ingress.service.as_ref()).map_or("app", String::as_str);
        json!({ "path": path, "pathType": path_type, "backend": backend(service) })
    };
    let mut paths: Vec<_> = (ingress.paths.iter())
        .map(|written| match written {
            IngressPath::Plain(text) => path(text, None, None),
            IngressPath::Detailed {
                path: text,
                path_type,
                service,
            } => path(text, path_type.as_ref(), service.as_ref()),
        })
        .collect();
    if paths.is_empty() {
        paths.push(path("/", None, None));
    }
    let hosts = ingress
        .host
        .as_ref()
        .map_or_else(|| vec![source.host()], |hosts| hosts.as_slice().to_vec());
    let rule = |host: &String| {
        let mut rule = json!({ "http": { "paths": paths } });
        if !host.is_empty() {
            rule["host"] = json!(host);
        }
        rule
    };
    let mut spec = json!({ "ingressClassName": "haptic", "rules": hosts.iter().map(rule).collect::<Value>() });
    if ingress.tls {
        spec["tls"] = json!([{ "hosts": hosts, "secretName": "tls" }]);
    }
    merge(&mut spec, &ingress.spec);
    let namespace = ingress.namespace.as_ref().unwrap_or(&source.namespace);
    let mut metadata = gateways::metadata(&ingress.name(index), namespace, ingress.age, index);
    metadata["annotations"] = json!(annotations(&ingress.annotations));
    json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec })
}

/// Turns the keys of the form `/NAME` into keys without a prefix.
fn annotations(written: &Texts) -> Texts {
    written
        .iter()
        .map(|(key, text)| (key.trim_start_matches('/').to_owned(), text.clone()))
        .collect()
}

fn backend(service: &str) -> Value {
    json!({ "service": { "name": service, "port": { "name": "http" } } })
}

fn service(
    stage: &Stage,
    namespace: &str,
    name: &str,
    fixture: &ServiceFixture,
    written: Option<&Texts>,
) -> [Value; 2] {
    let cluster_ip = stage.shop.address(fixture.cluster_ip);
    let port =
        json!({ "name": "http", "port": fixture.service_port.unwrap_or(fixture.port), "targetPort": fixture.port });
    let service = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": { "name": name, "namespace": namespace, "annotations": written.map_or_default(annotations) },
        "spec": { "clusterIP": cluster_ip, "clusterIPs": [cluster_ip], "ports": [port] },
    });
    let endpoint = |last: &u8| {
        let pod = json!({ "kind": "Pod", "namespace": namespace, "name": format!("{name}-{last}") });
        json!({ "addresses": [stage.shop.address(*last)], "conditions": { "ready": true }, "targetRef": pod })
    };
    let slice = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": { "name": name, "namespace": namespace, "labels": { "kubernetes.io/service-name": name } },
        "ports": [{ "name": "http", "port": fixture.port }],
        "endpoints": fixture.endpoints.iter().map(endpoint).collect::<Value>(),
    });
    [service, slice]
}

fn tls_secret(stage: &Stage, namespace: &str, name: &str, host: &str) -> Result<Value> {
    let pair = stage.server_certificate(host)?;
    let data = BTreeMap::from([
        ("tls.crt".to_owned(), pair.certificate),
        ("tls.key".to_owned(), pair.key),
    ]);
    Ok(secret(namespace, name, &data))
}

fn secret(namespace: &str, name: &str, data: &Texts) -> Value {
    let kind = if data.contains_key("tls.key") {
        "kubernetes.io/tls"
    } else {
        "Opaque"
    };
    let data: Texts = data
        .iter()
        .map(|(key, value)| (key.clone(), STANDARD.encode(value)))
        .collect();
    let metadata = json!({ "name": name, "namespace": namespace });
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": kind, "data": data })
}
