//! The parts of Gateway API that the converter writes.
//!
//! They have every field that the API server would add as a default, because Argo CD otherwise reports a difference.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::objects::{GATEWAY_GROUP, ObjectName, POLICY_KIND};

#[derive(Clone, PartialEq, Serialize)]
pub(crate) struct ObjectReference {
    group: &'static str,
    kind: &'static str,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) port: Option<u64>,
}

#[derive(Clone, PartialEq, Serialize)]
pub(crate) struct BackendRef {
    #[serde(flatten)]
    service: ObjectReference,
    pub(crate) weight: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RouteSpec {
    pub(crate) parent_refs: Vec<ObjectReference>,
    pub(crate) hostnames: Vec<String>,
    pub(crate) rules: Vec<RouteRule>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RouteRule {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) matches: Vec<RouteMatch>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) filters: Vec<Filter>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) backend_refs: Vec<BackendRef>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) timeouts: Option<Timeouts>,
}

/// A match of an HTTPRoute has a path, and one of a GRPCRoute may have a method.
#[derive(Default, Serialize)]
pub(crate) struct RouteMatch {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) path: Option<PathMatch>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) method: Option<MethodMatch>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) headers: Vec<HeaderMatch>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "type", content = "value")]
pub(crate) enum PathMatch {
    Exact(String),
    PathPrefix(String),
    RegularExpression(String),
}

#[derive(Serialize)]
#[serde(tag = "type")]
pub(crate) enum MethodMatch {
    Exact {
        service: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        method: Option<String>,
    },
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "type")]
pub(crate) enum HeaderMatch {
    Exact { name: String, value: String },
    RegularExpression { name: String, value: String },
}

#[derive(Clone, PartialEq, Serialize)]
#[serde(tag = "type", rename_all_fields = "camelCase")]
pub(crate) enum Filter {
    ExtensionRef {
        extension_ref: ObjectReference,
    },
    RequestHeaderModifier {
        request_header_modifier: HeaderEdits,
    },
    ResponseHeaderModifier {
        response_header_modifier: HeaderEdits,
    },
    RequestRedirect {
        request_redirect: Redirect,
    },
    #[serde(rename = "URLRewrite")]
    UrlRewrite {
        url_rewrite: Rewrite,
    },
    #[serde(rename = "CORS")]
    Cors {
        cors: Cors,
    },
}

#[derive(Clone, PartialEq, Serialize)]
pub(crate) struct HeaderEdits {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) set: Vec<HeaderValue>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) remove: Vec<String>,
}

#[derive(Clone, PartialEq, Serialize)]
pub(crate) struct HeaderValue {
    pub(crate) name: String,
    pub(crate) value: String,
}

#[derive(Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Redirect {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) scheme: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hostname: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) port: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) path: Option<PathEdit>,
    pub(crate) status_code: u64,
}

#[derive(Clone, Default, PartialEq, Serialize)]
pub(crate) struct Rewrite {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hostname: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) path: Option<PathEdit>,
}

#[derive(Clone, PartialEq, Serialize)]
#[serde(tag = "type", rename_all_fields = "camelCase")]
pub(crate) enum PathEdit {
    ReplacePrefixMatch { replace_prefix_match: String },
    ReplaceFullPath { replace_full_path: String },
}

#[derive(Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Cors {
    pub(crate) allow_origins: Vec<String>,
    pub(crate) allow_methods: Vec<String>,
    pub(crate) allow_headers: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) expose_headers: Vec<String>,
    pub(crate) allow_credentials: bool,
    pub(crate) max_age: u64,
}

#[derive(Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Timeouts {
    pub(crate) backend_request: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Listener {
    pub(crate) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hostname: Option<String>,
    pub(crate) protocol: &'static str,
    pub(crate) port: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls: Option<ListenerTls>,
    pub(crate) allowed_routes: AllowedNamespaces,
}

#[derive(Serialize)]
#[serde(tag = "mode", rename_all_fields = "camelCase")]
pub(crate) enum ListenerTls {
    Terminate { certificate_refs: Vec<ObjectReference> },
}

#[derive(Serialize)]
pub(crate) struct AllowedNamespaces {
    pub(crate) namespaces: Namespaces,
}

#[derive(Serialize)]
#[serde(tag = "from")]
pub(crate) enum Namespaces {
    All,
    Same,
    Selector { selector: Value },
}

// === impl ObjectReference ===

impl ObjectReference {
    /// Creates a reference from an object in the namespace `from`.
    pub(crate) fn new(kind: &'static str, target: &ObjectName, from: &str) -> Self {
        let group = match kind {
            "Secret" | "Service" => "",
            POLICY_KIND => "haptic.rs",
            _ => GATEWAY_GROUP,
        };
        let namespace = Some(target.namespace.clone()).filter(|namespace| namespace != from);
        Self {
            group,
            kind,
            name: target.name.clone(),
            namespace,
            port: None,
        }
    }

    fn local(kind: &'static str, name: &str) -> Self {
        Self::new(kind, &ObjectName::new("", name), "")
    }
}

// === impl BackendRef ===

impl BackendRef {
    pub(crate) fn new(service: &str, port: u64) -> Self {
        Self {
            service: ObjectReference {
                port: Some(port),
                ..ObjectReference::local("Service", service)
            },
            weight: 1,
        }
    }
}

// === impl Filter ===

impl Filter {
    pub(crate) fn policy(name: &str) -> Self {
        Self::ExtensionRef {
            extension_ref: ObjectReference::local(POLICY_KIND, name),
        }
    }

    /// Returns whether its rule must have exactly one match.
    pub(crate) fn replaces_prefix(&self) -> bool {
        matches!(
            self,
            Self::UrlRewrite {
                url_rewrite: Rewrite {
                    path: Some(PathEdit::ReplacePrefixMatch { .. }),
                    ..
                }
            }
        )
    }

    pub(crate) fn fits_grpc_route(&self) -> bool {
        !matches!(
            self,
            Self::RequestRedirect { .. } | Self::UrlRewrite { .. } | Self::Cors { .. }
        )
    }
}

// === impl Namespaces ===

impl Namespaces {
    pub(crate) fn named<'a>(names: impl IntoIterator<Item = &'a String>) -> Self {
        let expression =
            json!({ "key": "kubernetes.io/metadata.name", "operator": "In", "values": Vec::from_iter(names) });
        Self::Selector {
            selector: json!({ "matchExpressions": [expression] }),
        }
    }
}
