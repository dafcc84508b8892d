//! The rules in which a backend differs from a plain one. The snippet `_backend-rules` prints them.

use crate::translation::{non_empty, pair};
use haptic_model::MinorVersion;
use serde::Serialize;
use serde_json::Value;

use super::{Backend, BackendKind};
use crate::{is_default, options::Options};

const DEFAULT_RETRIES: u64 = 3;
/// With outlier detection, a health check would otherwise last as long as its interval.
const OUTLIER_HEALTH_CHECK_TIMEOUT: u64 = 5000;
/// The directives that work the same in a copy of a backend.
const COPYABLE: [&str; 7] = [
    "http-request",
    "http-response",
    "http-after-response",
    "option",
    "retries",
    "retry-on",
    "timeout",
];

/// The first version that adds backends at run time, and that sets the connect and queue timeouts for each request.
pub(super) const HAPROXY_3_4: MinorVersion = MinorVersion::new(3, 4);

#[derive(Default, PartialEq, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is one independent rule")]
pub(crate) struct BackendRules {
    #[serde(skip_serializing_if = "is_default")]
    is_misdirected: bool,
    /// The `retry` of a Gateway API rule: the number of retries, and further conditions.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) route_retry: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    has_route_timeouts: bool,
    #[serde(skip_serializing_if = "is_default")]
    has_affinity: bool,
    /// Whether the connect timeout must include a TLS handshake.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) has_tls: bool,
    #[serde(skip_serializing_if = "is_default")]
    retry_on: Option<RetryOn>,
    #[serde(skip_serializing_if = "is_default")]
    retries: Option<u64>,
    /// Whether every request may reuse a connection, although a client may then repeat it.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) is_repeatable: bool,
    #[serde(skip_serializing_if = "is_default")]
    compression: Option<bool>,
    /// The method and the target of health checks.
    #[serde(skip_serializing_if = "is_default")]
    check_request: Option<Vec<String>>,
    #[serde(skip_serializing_if = "is_default")]
    detects_outliers: bool,
    /// Each kind of timeout with its time.
    #[serde(skip_serializing_if = "is_default")]
    timeouts: Vec<[String; 2]>,
    /// The value of the header `X-Haptic-Note`.
    #[serde(skip_serializing_if = "is_default")]
    note: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    directives: Vec<String>,
}

#[derive(PartialEq, Serialize)]
struct RetryOn {
    conditions: Vec<String>,
    is_for_all_methods: bool,
}

impl BackendRules {
    pub(crate) fn for_backend(backend: &Backend, haproxy: MinorVersion) -> Self {
        let mut rules = Self {
            is_misdirected: backend.kind == BackendKind::Misdirected,
            route_retry: backend
                .gateway
                .iter()
                .flat_map(|gateway| gateway.retry.split_whitespace())
                .map(str::to_owned)
                .collect(),
            has_route_timeouts: backend.kind == BackendKind::Timed,
            detects_outliers: backend.keywords.get("observe").is_some_and(Value::is_string),
            ..Self::default()
        };
        if rules.detects_outliers || backend.rules.is_some() {
            rules.add_options(backend.rules.as_deref().cloned().unwrap_or_default(), haproxy);
        }
        rules.directives.extend(backend.directives.clone());
        rules
    }

    fn add_options(&mut self, options: Options, haproxy: MinorVersion) {
        self.note = options.request_header;
        self.directives.extend(options.backend_snippet);
        self.has_affinity = options.affinity_cookie.is_some();
        // The retries of a route's rule win over those of its policy.
        if self.route_retry.is_empty() {
            self.retry_on = options.retry_on.map(RetryOn::new);
            self.retries = options.retries.filter(|retries| *retries != DEFAULT_RETRIES);
        }
        self.is_repeatable = options.repeatable_requests == Some(true)
            || self.retry_on.as_ref().is_some_and(|retry| retry.is_for_all_methods);
        self.compression = options.compression;
        let by_path = options.check_path.map(|path| vec!["GET".to_owned(), path]);
        self.check_request = options
            .check_request
            .and_then(non_empty)
            .or(by_path)
            .filter(|_| options.check != Some(false));
        let outlier_check_timeout = self.detects_outliers.then(|| {
            options
                .check_timeout
                .filter(|timeout| *timeout > 0)
                .unwrap_or(OUTLIER_HEALTH_CHECK_TIMEOUT)
        });
        // From 3.4 on, a rule sets the first two for each request.
        let fixed = |time: Option<u64>| time.filter(|_| haproxy < HAPROXY_3_4);
        let timeouts = [
            ("connect", fixed(options.connect_timeout)),
            ("queue", fixed(options.queue_timeout)),
            ("check", outlier_check_timeout.or(options.check_timeout)),
        ];
        self.timeouts = timeouts
            .into_iter()
            .filter_map(|(kind, time)| Some(pair(kind, &time?.to_string())))
            .collect();
        let written = [("server", options.timeout_server), ("connect", options.timeout_connect)];
        self.timeouts
            .extend(written.into_iter().filter_map(|(kind, time)| Some(pair(kind, &time?))));
    }

    /// Returns the rules of a backend that only takes its timeouts from each request's route.
    pub(super) fn timed() -> Self {
        Self {
            has_route_timeouts: true,
            ..Self::default()
        }
    }

    pub(super) fn has_retries(&self) -> bool {
        self.retry_on.is_some() || !self.route_retry.is_empty()
    }

    /// Returns the first directive, also among `others`, that may not work in a copy of the backend.
    pub(super) fn uncopyable<'a>(&'a self, others: &'a str) -> Option<&'a str> {
        let lines = self
            .directives
            .iter()
            .flat_map(|text| text.lines())
            .chain(others.lines());
        let mut keywords = lines.filter_map(|line| line.split('#').next()?.split_whitespace().next());
        self.has_affinity
            .then_some("cookie")
            .or(keywords.find(|keyword| !COPYABLE.contains(keyword)))
    }
}

impl RetryOn {
    fn new(mut conditions: Vec<String>) -> Self {
        let is_for_all_methods = conditions
            .extract_if(.., |condition| condition == "non-idempotent")
            .count()
            > 0;
        Self {
            conditions: non_empty(conditions).unwrap_or(vec!["none".to_owned()]),
            is_for_all_methods,
        }
    }
}
