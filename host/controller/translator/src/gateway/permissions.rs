//! ReferenceGrants, namespace selectors and the scope of host names.

use crate::translation::{Query, Reason, Translation};
use route_model::regex;
use serde_json::Value;

use crate::gateway::{
    conditions::Problem,
    objects::{GROUP, items},
};

/// The kind and the namespace of an object that refers to another.
#[derive(Clone, Copy)]
pub(crate) struct Referrer<'a> {
    pub(crate) kind: &'a str,
    pub(crate) namespace: &'a str,
}

impl Referrer<'_> {
    /// Checks that the object may refer to an object of the core group.
    pub(crate) fn check_grant(
        self,
        translation: &mut Translation,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Result<(), Problem> {
        if namespace == self.namespace {
            return Ok(());
        }
        let is_source =
            |from: &Value| from["group"] == GROUP && from["kind"] == self.kind && from["namespace"] == self.namespace;
        let is_target =
            |to: &Value| is_unset(&to["group"]) && to["kind"] == kind && (is_unset(&to["name"]) || to["name"] == name);
        let allows =
            |spec: &Value| items(&spec["from"]).iter().any(is_source) && items(&spec["to"]).iter().any(is_target);
        let grants = translation.value(Query::objects("referencegrants", &[namespace]).field(&["spec"]));
        if items(&grants).iter().any(allows) {
            return Ok(());
        }
        let message = format!("no ReferenceGrant allows {kind} {namespace}/{name}; create one in its namespace");
        Err(Problem(Reason::RefNotPermitted, message))
    }
}

/// Returns whether `policy` allows `namespace`. The policy is the field `namespaces` of `allowedRoutes` or
/// `allowedListeners`, and `own` is the namespace of the object that has it.
pub(crate) fn admits(translation: &mut Translation, policy: &Value, own: &str, namespace: &str) -> bool {
    let selector = &policy["selector"];
    match policy["from"].as_str() {
        Some("All") => true,
        Some("Same") => own == namespace,
        Some("Selector") if selector.is_object() => {
            let labels = translation.value(Query::object("namespaces", &[namespace]).field(&["metadata", "labels"]));
            let name = Value::from(namespace);
            let label = |key: &str| {
                if key == "kubernetes.io/metadata.name" {
                    Some(&name)
                } else {
                    labels.get(key)
                }
            };
            let has_labels = match &selector["matchLabels"] {
                Value::Object(required_labels) => required_labels.iter().all(|(key, value)| label(key) == Some(value)),
                other => other.is_null(),
            };
            let is_satisfied = |term: &Value| matches(term, label(term["key"].as_str().unwrap_or_default()));
            let expressions = &selector["matchExpressions"];
            has_labels
                && (expressions.is_null()
                    || expressions
                        .as_array()
                        .is_some_and(|terms| terms.iter().all(is_satisfied)))
        }
        _ => false,
    }
}

/// Returns whether a text is a lower-case DNS name or a wildcard.
pub(crate) fn is_name(host: &str) -> bool {
    host.len() <= 253 && regex!(r"^(?:\*\.)?[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?$").is_match(host)
}

/// Returns whether a host name, which may be empty or a wildcard, matches everything that `other` matches.
pub(crate) fn covers(name: &str, other: &str) -> bool {
    name.is_empty() || name == other || (name.starts_with("*.") && other.ends_with(&name[1..]))
}

/// Returns a host name and then the wildcards that cover it, the narrowest first.
pub(crate) fn with_wildcards(name: &str) -> impl Iterator<Item = String> {
    // No longer wildcard can be claimed, and all suffixes together grow with the square of the name's length.
    const MAX_SUFFIX_BYTES: usize = 512;

    let suffixes = name.match_indices('.').map(|(dot, _)| &name[dot..]);
    let wildcards = suffixes
        .filter(|suffix| suffix.len() <= MAX_SUFFIX_BYTES)
        .map(|suffix| format!("*{suffix}"));
    [name.to_owned()].into_iter().chain(wildcards)
}

fn matches(term: &Value, label: Option<&Value>) -> bool {
    let is_listed = label.is_some_and(|label| items(&term["values"]).contains(label));
    match term["operator"].as_str() {
        Some("In") => is_listed,
        Some("NotIn") => !is_listed,
        Some("Exists") => label.is_some(),
        Some("DoesNotExist") => label.is_none(),
        _ => false,
    }
}

fn is_unset(text: &Value) -> bool {
    text.is_null() || text == ""
}
