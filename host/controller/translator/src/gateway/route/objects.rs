//! The fields of HTTPRoutes, GRPCRoutes, TLSRoutes and TCPRoutes.
//!
//! Parsing a route never fails. Each error stays with its part, so that a protected route can still be closed.

use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::{Map, Value, json, value::RawValue};

use crate::{
    gateway::objects::{GROUP, Reference, or_default, required},
    services::PortReference,
    translation::{Metadata, Parsed, Result, decode, to_text},
};

/// A route of any kind.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct RouteObject {
    pub(crate) kind: String,
    metadata: Parsed<Metadata>,
    #[serde(deserialize_with = "measured_spec")]
    pub(crate) spec: RouteSpec,
}

/// The identity of an object, for the units that do not read its spec.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ObjectHead {
    pub(crate) kind: String,
    metadata: Parsed<Metadata>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RouteSpec {
    pub(crate) parent_refs: Parsed<Vec<Parsed<ParentReference>>>,
    pub(crate) hostnames: Parsed<Vec<String>>,
    pub(crate) rules: Parsed<Vec<ParsedRule>>,
    /// Its size as JSON.
    #[serde(skip)]
    pub(crate) bytes: usize,
}

/// An item of `parentRefs`.
#[derive(Deserialize)]
#[serde(from = "Map<String, Value>")]
pub(crate) struct ParentReference {
    pub(crate) target: Parsed<Reference>,
    /// The status repeats all fields, including unknown ones.
    fields: Map<String, Value>,
}

/// A rule, and why it has the wrong form.
pub(crate) struct ParsedRule {
    /// After an error, it has only the fields of [`RuleOutline`].
    rule: Rule,
    error: Option<String>,
    has_readable_matches: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Rule {
    pub(crate) name: String,
    /// A parsed rule has at least one.
    pub(crate) matches: Vec<RuleMatch>,
    pub(crate) filters: Vec<ParsedFilter>,
    pub(crate) backend_refs: Vec<RuleBackend>,
    pub(crate) timeouts: Timeouts,
    pub(crate) retry: Option<Retry>,
    pub(crate) session_persistence: Option<Parsed<Persistence>>,
}

/// The fields that show which requests a malformed rule covers, and whether it restricts access.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RuleOutline {
    name: Parsed<String>,
    matches: Parsed<Vec<RuleMatch>>,
    filters: Parsed<Vec<ParsedFilter>>,
    backend_refs: Parsed<Vec<RuleBackend>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RuleMatch {
    pub(crate) path: PathMatch,
    pub(crate) method: Option<Method>,
    pub(crate) headers: Vec<NamedValue>,
    pub(crate) query_params: Vec<NamedValue>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct PathMatch {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) value: String,
}

/// A name in an HTTPRoute, and an object in a GRPCRoute.
#[derive(Deserialize)]
#[serde(from = "Value")]
pub(crate) struct Method {
    pub(crate) name: String,
    /// `None` unless it is an object.
    pub(crate) grpc: Option<GrpcMethod>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct GrpcMethod {
    #[serde(rename = "type")]
    pub(crate) kind: Text,
    pub(crate) service: Text,
    pub(crate) method: Text,
}

/// A header or a query parameter.
#[derive(Clone, Deserialize)]
pub(crate) struct NamedValue {
    pub(crate) name: String,
    pub(crate) value: Text,
    #[serde(rename = "type")]
    pub(crate) kind: Option<String>,
}

/// An item of `backendRefs`.
pub(crate) struct RuleBackend {
    pub(crate) reference: Parsed<BackendReference>,
    /// `None` unless it is a whole number that is not negative.
    pub(crate) weight: Option<u64>,
    pub(crate) filters: Vec<ParsedFilter>,
}

/// The fields of a [`RuleBackend`] beside its reference.
#[derive(Default, Deserialize)]
#[serde(default)]
struct BackendOptions {
    weight: Option<Parsed<u64>>,
    filters: Option<Box<RawValue>>,
}

#[derive(Default, Deserialize)]
#[serde(default, expecting = "struct Reference")]
pub(crate) struct BackendReference {
    group: String,
    kind: String,
    namespace: String,
    pub(crate) name: String,
    /// Only a number matches a port of the Service.
    #[serde(deserialize_with = "any_port")]
    pub(crate) port: PortReference,
}

/// A filter, or why it has the wrong form. Its type is known in either case.
pub(crate) struct ParsedFilter {
    kind: String,
    pub(crate) settings: Parsed<RuleFilter>,
    /// Its size as JSON.
    pub(crate) bytes: usize,
}

#[derive(Default, Deserialize)]
struct FilterType {
    #[serde(rename = "type")]
    kind: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RuleFilter {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) request_header_modifier: HeaderEdits,
    pub(crate) response_header_modifier: HeaderEdits,
    pub(crate) url_rewrite: Option<Rewrite>,
    pub(crate) request_redirect: Option<Rewrite>,
    pub(crate) request_mirror: Option<Mirror>,
    pub(crate) cors: Option<Cors>,
    pub(crate) external_auth: Option<AuthFilter>,
    pub(crate) extension_ref: Parsed<Reference>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct HeaderEdits {
    pub(crate) set: Vec<NamedValue>,
    pub(crate) add: Vec<NamedValue>,
    pub(crate) remove: Vec<String>,
}

/// A rewrite or a redirect.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Rewrite {
    pub(crate) hostname: String,
    pub(crate) path: Option<PathModifier>,
    pub(crate) scheme: String,
    pub(crate) port: Option<Parsed<u64>>,
    pub(crate) status_code: Option<Parsed<u64>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PathModifier {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) replace_full_path: String,
    pub(crate) replace_prefix_match: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Mirror {
    pub(crate) backend_ref: Parsed<BackendReference>,
    pub(crate) percent: Option<u32>,
    pub(crate) fraction: Option<Fraction>,
}

#[derive(Clone, Copy, Deserialize)]
pub(crate) struct Fraction {
    pub(crate) numerator: u32,
    pub(crate) denominator: Option<u32>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Cors {
    pub(crate) allow_origins: Vec<String>,
    pub(crate) allow_methods: Vec<String>,
    pub(crate) allow_headers: Vec<String>,
    pub(crate) expose_headers: Vec<String>,
    pub(crate) allow_credentials: bool,
    pub(crate) max_age: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct AuthFilter {
    pub(crate) protocol: String,
    pub(crate) backend_ref: Parsed<BackendReference>,
    pub(crate) http: Http,
    pub(crate) forward_body: ForwardBody,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Http {
    pub(crate) path: String,
    pub(crate) allowed_headers: Vec<String>,
    pub(crate) allowed_response_headers: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ForwardBody {
    pub(crate) max_size: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Timeouts {
    pub(crate) request: Option<Text>,
    pub(crate) backend_request: Option<Text>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Retry {
    pub(crate) attempts: Option<Parsed<u64>>,
    pub(crate) backoff: Option<Text>,
    pub(crate) codes: Vec<Text>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Persistence {
    pub(crate) cookie: Option<Cookie>,
    /// Gateway API 1.6 has these two in place of `cookie`.
    pub(crate) session_name: Option<String>,
    pub(crate) cookie_config: Cookie,
    pub(crate) absolute_timeout: Option<Text>,
    pub(crate) idle_timeout: Option<Text>,
    #[serde(rename = "type")]
    pub(crate) kind: Option<String>,
    pub(crate) header: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Cookie {
    pub(crate) name: Option<String>,
    pub(crate) path: Option<String>,
    pub(crate) lifetime_type: String,
}

/// A string, or the JSON of any other value. YAML users often omit the quotes around a number or a Boolean.
#[derive(Clone, Default, Deserialize)]
#[serde(from = "Value")]
pub(crate) struct Text(pub(crate) String);

/// Returns the items of a list, or none if it has the wrong form.
pub(crate) fn readable<T>(list: &Parsed<Vec<T>>) -> &[T] {
    list.0.as_deref().unwrap_or_default()
}

/// Parses a part that has its default if it is null.
fn decode_or_default<T: DeserializeOwned + Default>(text: &RawValue) -> std::result::Result<T, String> {
    decode::<Option<T>>(text.get()).map(Option::unwrap_or_default)
}

fn measured_spec<'de, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<RouteSpec, D::Error> {
    let text = Box::<RawValue>::deserialize(deserializer)?;
    Ok(RouteSpec {
        bytes: text.get().len(),
        ..decode_or_default(&text).unwrap_or_default()
    })
}

fn any_port<'de, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<PortReference, D::Error> {
    let port = Value::deserialize(deserializer)?;
    Ok(match port.as_i64() {
        Some(number) => PortReference::Number(number),
        None => PortReference::Name(to_text(&port)),
    })
}

// === impl RouteObject ===

impl RouteObject {
    pub(crate) fn metadata(&self) -> Result<&Metadata> {
        required("metadata", &self.metadata)
    }
}

// === impl ObjectHead ===

impl ObjectHead {
    pub(crate) fn metadata(&self) -> Result<&Metadata> {
        required("metadata", &self.metadata)
    }
}

// === impl RouteSpec ===

impl RouteSpec {
    /// Returns all rules, including the readable fields of the malformed ones.
    pub(crate) fn outlines(&self) -> impl Iterator<Item = &Rule> {
        readable(&self.rules).iter().map(|parsed| &parsed.rule)
    }

    /// Returns the filters of all rules and backends.
    pub(crate) fn filters(&self) -> impl Iterator<Item = &ParsedFilter> {
        self.outlines().flat_map(|rule| {
            let of_backends = rule.backend_refs.iter().flat_map(|backend| &backend.filters);
            rule.filters.iter().chain(of_backends)
        })
    }
}

// === impl ParentReference ===

impl ParentReference {
    /// Returns the parent's entry in the status, without conditions.
    pub(crate) fn status_entry(&self, controller: &str) -> Value {
        let mut reference = Map::from_iter([
            ("group".to_owned(), GROUP.into()),
            ("kind".to_owned(), "Gateway".into()),
        ]);
        reference.extend(self.fields.clone());
        json!({ "parentRef": reference, "controllerName": controller })
    }
}

impl From<Map<String, Value>> for ParentReference {
    fn from(fields: Map<String, Value>) -> Self {
        let target = Parsed(Reference::deserialize(&fields).map_err(|error| error.to_string()));
        Self { target, fields }
    }
}

// === impl ParsedRule ===

impl ParsedRule {
    /// Returns the rule, or fails the unit with its error.
    pub(crate) fn require(&self, field: &str) -> Result<&Rule> {
        match &self.error {
            Some(error) => Err(format!("{field}: {error}").into()),
            None => Ok(&self.rule),
        }
    }

    /// Returns `None` if it is unknown which requests the rule covers.
    pub(crate) fn matches(&self) -> Option<&[RuleMatch]> {
        self.has_readable_matches.then_some(&self.rule.matches)
    }

    fn new(mut rule: Rule) -> Self {
        if rule.matches.is_empty() {
            rule.matches.push(RuleMatch::default());
        }
        Self {
            rule,
            error: None,
            has_readable_matches: true,
        }
    }

    fn malformed(outline: RuleOutline, error: String) -> Self {
        let has_readable_matches = outline.matches.0.is_ok();
        let rule = Rule {
            name: outline.name.0.unwrap_or_default(),
            matches: outline.matches.0.unwrap_or_default(),
            filters: outline.filters.0.unwrap_or_default(),
            backend_refs: outline.backend_refs.0.unwrap_or_default(),
            ..Rule::default()
        };
        Self {
            error: Some(error),
            has_readable_matches,
            ..Self::new(rule)
        }
    }
}

impl Default for ParsedRule {
    /// Returns the rule of a route without rules, which matches all requests.
    fn default() -> Self {
        Self::new(Rule::default())
    }
}

impl<'de> Deserialize<'de> for ParsedRule {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        Ok(match decode_or_default(&text) {
            Ok(rule) => Self::new(rule),
            Err(error) => Self::malformed(decode_or_default(&text).unwrap_or_default(), error),
        })
    }
}

// === impl Method ===

impl From<Value> for Method {
    fn from(method: Value) -> Self {
        Self {
            name: to_text(&method),
            grpc: method
                .as_object()
                .and_then(|fields| GrpcMethod::deserialize(fields).ok()),
        }
    }
}

// === impl RuleBackend ===

impl<'de> Deserialize<'de> for RuleBackend {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        let options: BackendOptions = decode_or_default(&text).unwrap_or_default();

        // A value that is not a list counts as one filter, so that it is not ignored.
        let filters = options
            .filters
            .map_or_default(|filters| decode(filters.get()).unwrap_or_else(|_| vec![ParsedFilter::parse(&filters)]));
        Ok(Self {
            reference: Parsed(decode_or_default(&text)),
            weight: options.weight.map_or(Some(1), |weight| weight.0.ok()),
            filters,
        })
    }
}

// === impl BackendReference ===

impl BackendReference {
    /// Returns a reference, or fails the unit with its error.
    pub(crate) fn require(reference: &Parsed<Self>) -> Result<&Self> {
        required("a reference to a backend", reference)
    }

    pub(crate) fn is_service(&self) -> bool {
        self.group.is_empty() && or_default(&self.kind, "Service") == "Service"
    }

    pub(crate) fn namespace_or<'a>(&'a self, own: &'a str) -> &'a str {
        or_default(&self.namespace, own)
    }
}

// === impl ParsedFilter ===

impl ParsedFilter {
    pub(crate) fn may_restrict_access(&self) -> bool {
        self.kind == "ExtensionRef" || self.is_external_auth()
    }

    pub(crate) fn is_external_auth(&self) -> bool {
        self.kind == "ExternalAuth"
    }

    pub(crate) fn has_redirect(&self) -> bool {
        self.settings
            .0
            .as_ref()
            .is_ok_and(|filter| filter.request_redirect.is_some())
    }

    /// Returns the name in its `extensionRef`.
    pub(crate) fn extension_name(&self) -> Option<&str> {
        let filter = self.settings.0.as_ref().ok()?;
        let name = &filter.extension_ref.0.as_ref().ok()?.name;
        (!name.is_empty()).then_some(name)
    }

    fn parse(text: &RawValue) -> Self {
        let settings = decode::<RuleFilter>(text.get());
        let kind = match &settings {
            Ok(filter) => filter.kind.clone(),
            Err(_) => decode::<FilterType>(text.get()).unwrap_or_default().kind,
        };
        Self {
            kind,
            settings: Parsed(settings),
            bytes: text.get().len(),
        }
    }
}

impl<'de> Deserialize<'de> for ParsedFilter {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        Ok(Self::parse(&Box::<RawValue>::deserialize(deserializer)?))
    }
}

// === impl Text ===

impl From<Value> for Text {
    fn from(value: Value) -> Self {
        Self(to_text(&value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translation::decode_set_fields;

    fn with_rule(rule: &Value) -> RouteSpec {
        let route = json!({ "spec": { "hostnames": null, "rules": [rule] } });
        decode_set_fields::<RouteObject>(&route.to_string()).unwrap().spec
    }

    #[test]
    fn a_malformed_rule_keeps_its_matches_and_its_access_control() {
        let filter = json!({ "type": "ExternalAuth", "externalAuth": 1 });
        let spec = with_rule(&json!({
            "timeouts": 1, "matches": [{ "path": { "value": "/a" } }], "backendRefs": [{ "name": 1, "filters": filter }],
        }));

        let rule = &readable(&spec.rules)[0];
        assert!(rule.require("rule").is_err());
        assert_eq!(rule.matches().unwrap()[0].path.value, "/a");
        assert!(spec.filters().any(ParsedFilter::may_restrict_access));
    }

    #[test]
    fn malformed_matches_are_unknown() {
        let spec = with_rule(&json!({ "matches": [{ "path": "/a" }] }));
        assert!(readable(&spec.rules)[0].matches().is_none());
    }

    #[test]
    fn a_wrong_weight_port_or_filter_leaves_the_rule_readable() {
        let spec =
            with_rule(&json!({ "filters": [1], "backendRefs": [{ "name": "web", "port": true, "weight": -1 }] }));

        let rule = readable(&spec.rules)[0].require("rule").unwrap();
        assert!(rule.filters[0].settings.get().is_err());
        assert!(rule.backend_refs[0].reference.get().is_ok());
        assert_eq!(rule.backend_refs[0].weight, None);
    }
}
