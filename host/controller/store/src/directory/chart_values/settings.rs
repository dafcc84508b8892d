//! Derives the libraries' settings, and the ports that HAProxy may bind.

use serde_json::{Map, Value, json};

use super::{add_missing, fields, is_set, libraries::is_listed, with_defaults};

/// Adds the settings that `extraContext` lacks.
pub(super) fn add_settings(spec: &mut Value, values: &Value) {
    let haproxy = &values["haproxy"];
    let mut settings = json!({
        "http_port": haproxy["ports"]["http"],
        "public_https_port": public_https_port(haproxy),
        "ingress_controller": values["ingressClass"]["controller"],
    });

    if is_listed(values, "ssl") {
        settings["https_port"] = haproxy["ports"]["https"].clone();
    }
    if haproxy["http3"]["enabled"] == true {
        settings["http3"] = json!({ "enabled": true });
    }
    if is_set(&haproxy["tracing"]["otlpEndpoint"]) {
        settings["request_tracing"] = request_tracing(&haproxy["tracing"]);
    }
    if is_set(&haproxy["tcpServices"]) {
        settings["tcp_services"] = tcp_services(&haproxy["tcpServices"]).into();
    }

    let allowed_urls = &values["requestChecks"]["allowedUrls"];
    if is_set(allowed_urls) {
        settings["request_checks"] = json!({ "allowed_urls": allowed_urls });
    }

    add_metrics(&mut settings, &values["metrics"]);
    add_gateway(&mut settings, &values["gateway"]);
    add_missing(spec, json!({ "extraContext": settings }));
}

/// Declares the pods' ports, if `extraPorts` has all of them.
pub(super) fn add_ports(spec: &mut Value, haproxy: &Value) {
    if haproxy["ports"]["http"] != 0 || haproxy["hostNetwork"] == true || !is_set(&haproxy["extraPorts"]) {
        return;
    }

    let mut ports = Vec::new();
    for (_, entry) in fields(&haproxy["extraPorts"]) {
        let protocol = entry["protocol"].as_str().unwrap_or("TCP");
        ports.push(json!({ "port": entry["port"], "protocol": protocol }));
    }
    add_missing(spec, json!({ "haproxyPod": { "ports": ports } }));
}

/// Returns the HTTPS port that clients connect to, for redirects and Alt-Svc.
fn public_https_port(haproxy: &Value) -> &Value {
    if haproxy["service"]["enabled"] == true {
        return &haproxy["service"]["ports"]["https"];
    }

    let host_port = &haproxy["hostPorts"]["https"];
    if is_set(host_port) {
        host_port
    } else {
        &haproxy["ports"]["https"]
    }
}

fn request_tracing(tracing: &Value) -> Value {
    json!({
        "enabled": true,
        "sample_percent": with_defaults(&tracing["samplePercent"], json!(100)),
        "trusted_sources": with_defaults(&tracing["trustedSources"], json!([])),
    })
}

fn tcp_services(given: &Value) -> Map<String, Value> {
    let mut services = Map::new();
    for (name, service) in fields(given) {
        let backend = &service["backend"];
        let mut setting = json!({
            "port": service["port"],
            "namespace": backend["namespace"],
            "service": backend["name"],
            "service_port": backend["port"],
            "send_proxy": with_defaults(&service["sendProxy"], json!(false)),
        });
        let optional = [
            ("allowList", "allow_list"),
            ("denyList", "deny_list"),
            ("connectionLimit", "connection_limit"),
        ];
        for (value, field) in optional {
            if !service[value].is_null() {
                setting[field] = service[value].clone();
            }
        }
        services.insert(name.clone(), setting);
    }
    services
}

fn add_metrics(settings: &mut Value, metrics: &Value) {
    let exporter = &metrics["haproxy"];
    if exporter["enabled"] != true {
        return;
    }

    settings["metrics_port"] = exporter["port"].clone();
    if exporter["perServer"] != true {
        settings["metrics_per_server"] = false.into();
    }

    // A standalone HAProxy is on the host's network, where the chart also keeps the exporter private.
    if metrics["onHostNetwork"] != true {
        settings["metrics_address"] = "127.0.0.1".into();
    }
}

/// Adds the settings of Gateway API. Without a cluster, a Gateway has no Service and binds its own ports.
fn add_gateway(settings: &mut Value, gateway: &Value) {
    if gateway["enabled"] != true {
        return;
    }

    settings["gateway_controller"] = gateway["controller"].clone();
    if is_set(&gateway["shared"]) {
        settings["shared_gateways"] = gateway["shared"].clone();
    }
}
