//! Finds the values that have no effect without Helm, and those that Helm rejects.

use serde_json::{Value, json};

use super::{
    DEFAULTS, SPEC_KEY, fields, is_set, items,
    libraries::{is_listed, lists_annotations},
    plugins::Plugin,
    route_rules, spoe,
};

/// A warning about one value.
pub(crate) struct ValueWarning {
    /// The keys that lead to the value, joined by dots.
    pub(crate) path: String,
    /// The rest of a sentence about the value.
    pub(crate) problem: String,
    pub(crate) hint: &'static str,
}

/// The values that only a parent chart sets.
const PARENT_VALUES: [&str; 2] = ["global", "enabled"];
/// The maps whose defaults do not list all valid keys.
const OPEN_MAPS: [&str; 5] = ["plugins", "routeRules", "resources", "disruptionBudget", "labels"];

/// The values that configure a pod's processes, and what replaces them.
const PROCESS_VALUES: [(&str, &str); 5] = [
    (
        "extraObjects",
        "put the objects into manifests, or validate the output of `helm template`",
    ),
    (
        "tracing.otlpEndpoint",
        "for `haptic run`, set the variable OTEL_EXPORTER_OTLP_ENDPOINT",
    ),
    (
        "haproxy.tracing.otlpEndpoint",
        "request tracing is on; for `haptic run`, set the variable OTEL_EXPORTER_OTLP_ENDPOINT",
    ),
    (
        "requestChecks.rateLimitStore.url",
        "for `haptic run`, set the variable HAPTIC_RATE_LIMIT_STORE",
    ),
    (
        "requestChecks.proxy.url",
        "for `haptic run`, set the variable HAPTIC_REQUEST_PROXY",
    ),
];

/// Returns the warnings about values that are merged with the chart's defaults.
pub(super) fn find(values: &Value, plugins: &[Plugin]) -> Vec<ValueWarning> {
    let mut checker = Checker {
        values,
        warnings: Vec::new(),
    };

    checker.check_against_default("", values, &DEFAULTS);
    checker.check_ports();
    checker.check_libraries();
    checker.check_required_libraries();
    checker.check_settings();
    checker.check_plugins(plugins);
    checker.check_route_rules();
    checker.check_spoe();
    checker.check_process_values();
    checker.warnings
}

struct Checker<'a> {
    values: &'a Value,
    warnings: Vec<ValueWarning>,
}

// === impl Checker ===

impl<'a> Checker<'a> {
    /// Reports unknown keys and wrong types, at any depth.
    fn check_against_default(&mut self, path: &str, value: &Value, default: &Value) {
        self.check_type(path, value, default);
        if !is_set(default) || OPEN_MAPS.contains(&path.rsplit('.').next().unwrap_or_default()) {
            return;
        }

        for (key, field) in fields(value) {
            let field_path = if path.is_empty() {
                key.clone()
            } else {
                format!("{path}.{key}")
            };
            if let Some(field_default) = default.get(key) {
                self.check_against_default(&field_path, field, field_default);
            } else if !PARENT_VALUES.contains(&field_path.as_str()) {
                self.report_unknown(&field_path);
            }
        }
    }

    fn check_type(&mut self, path: &str, value: &Value, example: &Value) {
        let expected = type_name(example);
        if !value.is_null() && !example.is_null() && type_name(value) != expected {
            self.report(path, format!("must be {expected}"), "correct it; Helm rejects it");
        }
    }

    /// Reports the unknown keys of a map that has no default.
    fn check_keys(&mut self, path: &str, value: &Value, known: &[&str]) {
        self.check_type(path, value, &json!({}));
        for (key, _) in fields(value) {
            if !known.contains(&key.as_str()) {
                self.report_unknown(&format!("{path}.{key}"));
            }
        }
    }

    fn check_ports(&mut self) {
        for (name, port) in fields(self.value("haproxy.extraPorts")) {
            let known = ["port", "servicePort", "nodePort", "hostPort", "protocol", "internal"];
            self.check_keys(&format!("haproxy.extraPorts.{name}"), port, &known);
        }

        for (name, service) in fields(self.value("haproxy.tcpServices")) {
            let path = format!("haproxy.tcpServices.{name}");
            let known = ["port", "servicePort", "nodePort", "hostPort", "backend", "sendProxy"];
            self.check_keys(&path, service, &known);
            self.check_keys(
                &format!("{path}.backend"),
                &service["backend"],
                &["namespace", "name", "port"],
            );
            self.check_conflict(&format!("tcp_services.{name}"), &path);
        }

        if self.value("haproxy.ports.http") == 0 && is_listed(self.values, "base") {
            let problem = "is 0, but the library `base` needs this port";
            self.report(
                "haproxy.ports.http",
                problem,
                "set it, or remove the library; Helm rejects this",
            );
        }
    }

    fn check_libraries(&mut self) {
        let values = self.values;
        self.check_type("nativeAnnotations", &values["nativeAnnotations"], &json!(true));
        for name in items(&values["libraries"]) {
            self.check_type("libraries", name, &json!("base"));
        }

        if values["nativeAnnotations"] == false {
            let problem = "has no effect, because `ingress` always loads the native annotations";
            self.report("nativeAnnotations", problem, "remove it");
        }
        if is_listed(values, "gateway") && values["gateway"]["enabled"] != true {
            let problem = "lists `gateway`, which Helm rejects";
            self.report("libraries", problem, "set `gateway.enabled` instead");
        }
        if is_listed(values, "metrics") && values["metrics"]["haproxy"]["enabled"] != true {
            let problem = "lists `metrics`, which is not loaded";
            self.report("libraries", problem, "remove it, or set `metrics.haproxy.enabled`");
        }
    }

    fn check_required_libraries(&mut self) {
        if lists_annotations(self.values) {
            self.require_libraries("libraries", &["base", "ingress"]);
        }

        for (path, required) in [
            ("gateway.enabled", &["base", "ssl", "ingress"][..]),
            ("haproxy.tcpServices", &["ingress"]),
            ("haproxy.http3.enabled", &["ssl"]),
        ] {
            if is_set(self.value(path)) {
                self.require_libraries(path, required);
            }
        }
    }

    fn require_libraries(&mut self, path: &str, required: &[&str]) {
        for library in required {
            if !is_listed(self.values, library) {
                let problem = format!("needs the library `{library}`");
                self.report(
                    path,
                    problem,
                    "add it to `libraries`; Helm rejects these values without it",
                );
            }
        }
    }

    /// Reports the settings that the chart derives from other values, and therefore rejects in `extraContext`.
    fn check_settings(&mut self) {
        self.check_conflict("http_port", "haproxy.ports.http");
        self.check_conflict("https_port", "haproxy.ports.https");
        self.check_conflict("metrics_port", "metrics.haproxy.port");
        self.check_conflict("http3.enabled", "haproxy.http3.enabled");
        if is_set(self.value("requestChecks.allowedUrls")) {
            self.check_conflict("request_checks", "requestChecks.allowedUrls");
        }

        if is_set(self.value("gateway.enabled")) {
            self.check_conflict("gateway_controller", "gateway.controller");
            self.check_conflict("gateway_services", "gateway.service");
            self.check_conflict("gateway_ports", "gateway.ports");
            if is_set(self.value("gateway.shared")) {
                self.check_conflict("shared_gateways", "gateway.shared");
            }
        }
    }

    fn check_conflict(&mut self, setting: &str, source: &str) {
        let path = format!("{SPEC_KEY}.extraContext.{setting}");
        if !self.value(&path).is_null() {
            let problem = format!("overrides `{source}`, which Helm rejects");
            self.report(&path, problem, "set only the latter");
        }
    }

    fn check_plugins(&mut self, enabled: &[Plugin]) {
        for (name, entry) in fields(self.value("plugins")) {
            let path = format!("plugins.{name}");
            self.check_keys(&path, entry, &["enabled", "spec", "validators"]);
            self.check_type(&format!("{path}.enabled"), &entry["enabled"], &json!(true));
            self.check_type(&format!("{path}.validators"), &entry["validators"], &json!([]));

            let is_enabled = enabled.iter().any(|plugin| plugin.name == *name);
            if !is_enabled && entry.is_object() && entry["enabled"].is_null() {
                let problem = "has no effect, because the plugin is not enabled";
                self.report(&path, problem, "set its `enabled` to true or false");
            }
        }
    }

    fn check_route_rules(&mut self) {
        let given = self.value("routeRules");
        if route_rules::rules(given).next().is_none() {
            for field in ["variables", "exceptions", "tests"] {
                if is_set(&given[field]) {
                    self.report(
                        &format!("routeRules.{field}"),
                        "needs a rule",
                        "add one, or remove the value",
                    );
                }
            }
            return;
        }

        let own = self.value("plugins.route-rules");
        let mut replaced: Vec<String> = fields(&own["spec"])
            .filter(|(key, _)| *key != "limits")
            .map(|(key, _)| format!("spec.{key}"))
            .collect();
        if is_set(&own["validators"]) {
            replaced.push("validators".to_owned());
        }

        for field in replaced {
            let path = format!("plugins.route-rules.{field}");
            let problem = "has no effect, because `routeRules` configures this plugin";
            self.report(&path, problem, "keep only its `spec.limits`");
        }
    }

    fn check_spoe(&mut self) {
        let engines = self.value("spoe.engines");
        if fields(engines).count() > 1 {
            let problem = "has several engines, but only the last gets a filter";
            self.report("spoe.engines", problem, "keep one; Helm rejects this");
        }

        for (name, engine) in fields(engines) {
            let path = format!("spoe.engines.{name}");
            self.check_keys(&path, engine, &["config", "agents", "connectTimeout", "serverTimeout"]);
            if !items(&engine["agents"]).any(Value::is_string) {
                self.report(&path, "has no agent", "list their addresses in `agents`");
            }
        }

        let added = spoe::templates(self.values);
        for (field, templates) in fields(&added) {
            for (name, _) in fields(templates) {
                if !self.values[SPEC_KEY][field][name].is_null() {
                    let problem = "is replaced by a template for `spoe.engines`";
                    self.report(&format!("{SPEC_KEY}.{field}.{name}"), problem, "rename it");
                }
            }
        }
    }

    fn check_process_values(&mut self) {
        for (path, hint) in PROCESS_VALUES {
            if is_set(self.value(path)) {
                self.report(path, "is only applied by Helm", hint);
            }
        }
    }

    fn value(&self, path: &str) -> &'a Value {
        path.split('.').fold(self.values, |value, key| &value[key])
    }

    fn report_unknown(&mut self, path: &str) {
        self.report(path, "is unknown", "correct its name, or remove it; Helm rejects it");
    }

    fn report(&mut self, path: &str, problem: impl Into<String>, hint: &'static str) {
        self.warnings.push(ValueWarning {
            path: path.to_owned(),
            problem: problem.into(),
            hint,
        });
    }
}

/// Returns a value's type. Strings and numbers count as one, because some values may be either.
fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "true or false",
        Value::Number(_) | Value::String(_) => "a string or a number",
        Value::Array(_) => "a list",
        Value::Object(_) => "a map",
    }
}
