//! The fields of a BackendTrafficPolicy.

use haptic_util::json::{items, text};
use serde_json::{Value, json};
use values::Multiples;

use super::PolicyConverter;

impl PolicyConverter<'_> {
    pub(super) fn read_traffic(&mut self) {
        self.copy(
            "timeout",
            &[
                ("tcp/connectTimeout", "connectTimeout"),
                ("http/streamIdleTimeout", "responseTimeout"),
            ],
        );
        self.copy(
            "circuitBreaker",
            &[("perEndpoint/maxConnections", "serverMaxConnections")],
        );
        // In Kubernetes, `M` is a power of ten.
        let limit = self.take("requestBuffer/limit");
        self.set(
            "maxBodySize",
            limit.as_u64().or(values::size(text(&limit), Multiples::Decimal)),
        );
        let version = self.take("proxyProtocol/version");
        self.set("proxyProtocol", version.as_str().map(str::to_ascii_lowercase));
        self.read_balancing();
        self.read_health_checks();
        self.read_retries();
        self.read_compression();
        self.read_rate_limit("local", "rateLimit");
        self.read_rate_limit("global", "sharedRateLimit");
        self.take("rateLimit/type");
    }

    fn read_balancing(&mut self) {
        self.copy("loadBalancer", &[("slowStart/window", "slowStart")]);
        let hash = self.get("loadBalancer/consistentHash").clone();
        let kind = text(self.get("loadBalancer/type")).to_owned();
        let (field, value) = match (&*kind, text(&hash["type"])) {
            ("RoundRobin", _) => ("loadBalance", "roundrobin".to_owned()),
            ("LeastRequest", _) => ("loadBalance", "leastconn".to_owned()),
            ("Random", _) => ("loadBalance", "random".to_owned()),
            ("ConsistentHash", "SourceIP") => ("hashBy", "$remote_addr".to_owned()),
            ("ConsistentHash", "Header") => (
                "hashBy",
                format!(
                    "$http_{}",
                    text(&hash["header"]["name"]).to_ascii_lowercase().replace('-', "_")
                ),
            ),
            _ => return,
        };
        for path in [
            "type",
            "consistentHash/type",
            "consistentHash/header",
            "consistentHash/tableSize",
        ] {
            self.take(&format!("loadBalancer/{path}"));
        }
        self.set(field, value);
    }

    /// Writes the defaults of Envoy Gateway too, because haptic has others.
    fn read_health_checks(&mut self) {
        if self.take_if("healthCheck/active/type", "HTTP") || self.take_if("healthCheck/active/type", "TCP") {
            for (field, default) in [
                ("checkInterval", json!("3s")),
                ("checkTimeout", json!("1s")),
                ("checkRise", json!(1)),
            ] {
                self.set(field, default);
            }
            let fields = [
                ("http/path", "checkPath"),
                ("interval", "checkInterval"),
                ("timeout", "checkTimeout"),
                ("healthyThreshold", "checkRise"),
                ("unhealthyThreshold", "checkFall"),
                ("overrides/port", "checkPort"),
            ];
            self.copy("healthCheck/active", &fields);
            self.take_if("healthCheck/active/http/method", "GET");
            self.take_if("healthCheck/active/tcp", json!({}));
        }
        if self.get("healthCheck/passive").is_object() {
            self.set("outlierErrors", 5);
            self.copy(
                "healthCheck/passive",
                &[
                    ("consecutive5XxErrors", "outlierErrors"),
                    ("baseEjectionTime", "outlierEjectionTime"),
                ],
            );
            self.take_if("healthCheck/passive/splitExternalLocalOriginErrors", false);
            self.take_if("healthCheck/passive", json!({}));
        }
    }

    fn read_retries(&mut self) {
        if self.get("retry").is_null() {
            return;
        }
        self.take_if("retry", json!({}));
        self.set("retries", 2);
        self.copy("retry", &[("numRetries", "retries")]);
        let on = self.get("retry/retryOn").clone();
        let triggers = on
            .get("triggers")
            .cloned()
            .unwrap_or(json!(["connect-failure", "retriable-status-codes"]));
        let statuses = on.get("httpStatusCodes").cloned().unwrap_or(json!([503]));
        let mut conditions = Vec::new();
        for trigger in items(&triggers) {
            match text(trigger) {
                "connect-failure" => conditions.push("conn-failure".to_owned()),
                "reset" => conditions.push("empty-response".to_owned()),
                "gateway-error" => conditions.extend(["502", "503", "504"].map(str::to_owned)),
                "retriable-status-codes" => conditions.extend(items(&statuses).iter().map(Value::to_string)),
                _ => return,
            }
        }
        if conditions.iter().all(|condition| {
            condition.contains('-') || ["403", "404", "429", "500", "502", "503", "504"].contains(&condition.as_str())
        }) {
            self.take("retry/retryOn");
            self.set("retryOn", conditions);
            self.note("only idempotent requests are repeated after they have reached a backend");
        }
    }

    fn read_compression(&mut self) {
        for field in ["compression", "compressor"] {
            let all = items(self.get(field)).to_vec();
            if all.iter().any(|compressor| compressor["type"] == "Gzip") {
                self.set("compression", true);
                self.take(field);
                let others = all
                    .iter()
                    .map(|compressor| text(&compressor["type"]))
                    .filter(|kind| *kind != "Gzip");
                self.remarks
                    .unconverted
                    .extend(others.map(|kind| format!("spec.{field} with {kind}; clients get gzip")));
            }
        }
    }

    /// Converts a limit for each client address. A rule without a selector counts all clients together, which no field does.
    fn read_rate_limit(&mut self, scope: &str, field: &str) {
        let path = format!("rateLimit/{scope}/rules");
        let rate = |rule: &Value| {
            let selectors = [
                json!([{ "sourceCIDR": { "type": "Distinct", "value": "0.0.0.0/0" } }]),
                json!([{ "sourceCIDR": { "type": "Distinct", "value": "0.0.0.0/0", "invert": false } }]),
            ];
            let unit = ["Second", "Minute", "Hour", "Day"]
                .into_iter()
                .find(|unit| rule["limit"]["unit"] == *unit)?;
            let is_plain = selectors.contains(&rule["clientSelectors"]) && rule.as_object()?.len() == 2;
            is_plain.then(|| format!("{}/1{}", rule["limit"]["requests"], unit[..1].to_ascii_lowercase()))
        };
        let rates: Option<Vec<_>> = items(self.get(&path)).iter().map(rate).collect();
        if let Some(rates) = rates.filter(|rates| (1..=4).contains(&rates.len())) {
            self.take(&path);
            self.set(field, rates);
        }
    }
}
