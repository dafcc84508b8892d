//! Finds the annotations and labels that ask for access control where nothing enforces them. It is the same for
//! Ingresses, routes, Gateways and Services.

use route_model::regex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    fields::PREFIX,
    restricting::{FOREIGN_REFERENCES, names_access_control, restricts_in_controller, suggests_restriction},
    table::{native_names, vocabularies},
};
use crate::{
    options::{self, OptionMap},
    translation::{
        Detail, Finding, Metadata, Reason, Resource, Result, Translation, annotation_field, controller_key_name, pair,
        policies::{POLICY_ANNOTATION, names_a_check, names_a_policy},
        settings::{UNENFORCED_ACCESS_CONTROL, UnenforcedAccess},
        to_text,
    },
};

/// The names with which a misspelt key of another controller is compared.
const CONTROLLER_NAMES: [&str; 15] = [
    "whitelist-source-range",
    "allowlist-source-range",
    "whitelist",
    "allowlist",
    "allow-list",
    "denylist-source-range",
    "blacklist",
    "denylist",
    "deny-list",
    "auth-url",
    "auth-type",
    "auth-secret",
    "auth-tls-secret",
    "auth-tls-match-cn",
    "client-ca",
];

/// The keys of one object that ask for access control.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct UnenforcedKeys(Vec<UnenforcedKey>);

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct UnenforcedKey {
    /// The key for a message, with a suggestion if it looks misspelt.
    label: String,
    /// Its path in its object.
    field: String,
    /// Whether it belongs to a product for which haptic has no library.
    is_foreign: bool,
    /// The key and the text of an annotation.
    annotation: Option<[String; 2]>,
}

/// Whether haptic enforces any access control on a route. Charts often have keys for several controllers, so another
/// product's key then counts as a copy of it.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Protection {
    #[default]
    None,
    Enforced,
}

/// Returns the name in a key such as `haptic.io/allow-list`, `haptic/allow-list` or `haptic.rs.allow-list`.
pub(super) fn name_under_similar_prefix(key: &str) -> Option<&str> {
    let similar = regex!(r"^(?:[a-z]+\.)?(?i:hap[tick]{2,4}\.rs[/.:_-]|haptic[.-]?[a-z]{0,3}/|rs\.haptic/)");
    let prefix = similar.find(key)?;
    (prefix.as_str() != PREFIX).then(|| &key[prefix.end()..])
}

/// Returns the native name that an unknown one most likely means.
pub(super) fn meant_name(translation: &mut Translation, name: &str) -> Result<Option<String>> {
    if ["auth-type", "auth-secret", "basic-auth"].contains(&name) {
        return Ok(Some("basic-auth-secret".to_owned()));
    }

    let by_word = match name {
        _ if regex!("(?:allow|white)-?list").is_match(name) => Some("allow-list"),
        _ if regex!("(?:deny|black|block)-?list").is_match(name) => Some("deny-list"),
        _ if names_a_policy(name) => Some(POLICY_ANNOTATION),
        _ => None,
    };

    let tables = vocabularies(translation)?;
    let restricting: Vec<_> = options::restricting_options().collect();
    let mut known = vec![POLICY_ANNOTATION];
    known.extend(restricting.iter().map(String::as_str));
    known.extend(native_names(&tables));
    Ok(translation.closest_name(name, &known)?.or(by_word.map(str::to_owned)))
}

fn is_native_restriction(name: &str, text: &str) -> bool {
    name == POLICY_ANNOTATION || options::restricts(name, &json!(text))
}

/// Returns whether a key is meant for haptic or for a controller that it has a library for.
pub(crate) fn has_known_prefix(key: &str) -> bool {
    key.starts_with(PREFIX) || controller_key_name(key).is_some() || name_under_similar_prefix(key).is_some()
}

/// Returns whether a key must be classified, without reading its value.
fn is_suspect(key: &str) -> bool {
    has_known_prefix(key) || names_access_control(key) || FOREIGN_REFERENCES.contains(&key)
}

/// Decides whether an annotation asks for access control. `all` has the annotations beside it.
fn classify(translation: &mut Translation, key: &str, all: &OptionMap) -> Result<Option<UnenforcedKey>> {
    let written = all.get(key).filter(|value| !value.is_null()).map_or_default(to_text);
    let text = written.trim();
    if text.is_empty() || !is_suspect(key) {
        return Ok(None);
    }

    let mut meant = None;
    let restricts = if let Some(name) = key.strip_prefix(PREFIX) {
        let closest = meant_name(translation, name)?;
        let is_misspelt = closest
            .as_deref()
            .is_some_and(|name| names_a_check(name) || is_native_restriction(name, text));
        meant = closest.map(|name| [PREFIX, &name].concat());
        is_misspelt || suggests_restriction(key, &json!(text))
    } else if let Some(name) = name_under_similar_prefix(key) {
        meant = Some([PREFIX, name].concat());
        is_native_restriction(name, text) || suggests_restriction(key, &json!(text))
    } else if let Some(name) = controller_key_name(key) {
        let restricts = restricts_in_controller(key, name, text, all);
        if !restricts && !CONTROLLER_NAMES.contains(&name) {
            meant = translation
                .closest_name(name, &CONTROLLER_NAMES)?
                .map(|closest| key.replace(name, &closest));
        }
        restricts || meant.is_some()
    } else {
        let admits_all =
            text.split(',').any(|network| network.trim() == "0.0.0.0/0") && !regex!("deny|bl[ao]ck").is_match(key);
        !admits_all && suggests_restriction(key, &json!(text))
    };

    let label = match meant.filter(|meant| meant != key) {
        Some(meant) => format!("{key} (did you mean {meant}?)"),
        None => key.to_owned(),
    };
    let is_misspelt_controller = regex!(r"^(?:nginx\.ingress\.[a-z0-9.]+|haproxy\.[a-z]+)/").is_match(key);
    let is_foreign = !has_known_prefix(key) && !is_misspelt_controller;
    Ok(restricts.then(|| UnenforcedKey {
        label,
        field: annotation_field(key),
        is_foreign,
        annotation: Some(pair(key, text)),
    }))
}

/// Reads the annotations or the labels of an object that may ask for access control.
fn read_suspects(translation: &mut Translation, resource: Resource, object: &[&str], field: &str) -> Result<OptionMap> {
    let keys = translation.object_keys(resource, object, &["metadata", field])?;

    let mut suspects = OptionMap::new();
    for key in keys.into_iter().filter(|key| is_suspect(key)) {
        let value = translation.object_field(resource, object, &["metadata", field, &key])?;
        suspects.insert(key, value.unwrap_or_default());
    }
    Ok(suspects)
}

impl UnenforcedKeys {
    /// Finds the keys, except the annotations that are `handled` and those that the hook `handled-annotations` lists.
    pub(crate) fn find(
        translation: &mut Translation,
        annotations: &OptionMap,
        labels: &Value,
        is_handled: impl Fn(&str) -> bool,
    ) -> Result<Self> {
        let mut found = Vec::new();
        for key in annotations.keys().filter(|key| is_suspect(key) && !is_handled(key)) {
            if !translation.claimed_annotations()?.contains(key) {
                found.extend(classify(translation, key, annotations)?);
            }
        }

        let no_labels = OptionMap::new();
        let labels = labels.as_object().unwrap_or(&no_labels);
        for (key, value) in labels
            .iter()
            .filter(|(key, _)| has_known_prefix(key) && !annotations.contains_key(*key))
        {
            // Other labels under haptic's prefix may be selectors.
            let is_selector = key
                .strip_prefix(PREFIX)
                .is_some_and(|name| !is_native_restriction(name, &to_text(value)));
            if !is_selector
                && !translation.claimed_annotations()?.contains(key)
                && classify(translation, key, labels)?.is_some()
            {
                let label = format!("{key} as a label");
                found.push(UnenforcedKey {
                    label,
                    field: format!("metadata.labels['{key}']"),
                    is_foreign: false,
                    annotation: None,
                });
            }
        }

        found.sort_by_key(|key| key.label.to_ascii_lowercase());
        Ok(Self(found))
    }

    /// Finds the keys of a Gateway or a ListenerSet. None of them has an effect there.
    pub(crate) fn find_on_parent(
        translation: &mut Translation,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Result<Self> {
        let resource = Resource::find(kind).ok_or_else(|| format!("a parent cannot have the kind {kind}"))?;
        let annotations = read_suspects(translation, resource, &[namespace, name], "annotations")?;
        let labels = read_suspects(translation, resource, &[namespace, name], "labels")?.into();

        let found = Self::find(translation, &annotations, &labels, |_| false)?;
        Ok(found.on(kind, &format!("{namespace}/{name}")))
    }

    /// Finds the keys of a Namespace or a class. Other products' keys mean other things there, such as a network policy.
    pub(crate) fn find_on_enclosing(translation: &mut Translation, kind: &str, metadata: &Metadata) -> Result<Self> {
        let annotations = metadata.annotations().map(|(key, value)| (key.clone(), value.clone()));
        let found = Self::find(translation, &annotations.collect(), &metadata.labels, |key| {
            !has_known_prefix(key)
        })?;
        Ok(found.on(kind, &metadata.name))
    }

    /// Removes the annotations that an Ingress has too, with the same text. Kustomize's `commonAnnotations` makes such
    /// copies, and the Ingress's own is enforced or closes its routes.
    pub(crate) fn remove_copies_of(&mut self, ingress: &Metadata) {
        let is_copy =
            |[key, text]: &[String; 2]| ingress.annotation(key).is_some_and(|own| to_text(own).trim() == text);
        self.0.retain(|key| !key.annotation.as_ref().is_some_and(is_copy));
    }

    /// Finds the keys of a Service. For an Ingress, the libraries of the HAProxy controllers read some of them.
    pub(crate) fn find_on_service(
        translation: &mut Translation,
        user: &str,
        namespace: &str,
        name: &str,
    ) -> Result<Self> {
        let annotations = read_suspects(translation, Resource::Services, &[namespace, name], "annotations")?;
        let labels = read_suspects(translation, Resource::Services, &[namespace, name], "labels")?.into();

        let tables = vocabularies(translation)?;
        let is_handled =
            |key: &str| user == "Ingress" && tables.values().any(|table| table.service_key_restricts(key).is_some());
        let found = Self::find(translation, &annotations, &labels, is_handled)?;
        Ok(found.on("Service", &format!("{namespace}/{name}")))
    }

    /// Names the object that has the keys, for the findings of another object.
    fn on(mut self, kind: &str, name: &str) -> Self {
        for key in &mut self.0 {
            key.label = format!("{} on {kind} {name}", key.label);
            key.field.clear();
        }
        self
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn has_annotation(&self, key: &str) -> bool {
        let field = annotation_field(key);
        self.0.iter().any(|own| own.field == field)
    }

    pub(crate) fn extend(&mut self, other: &Self) {
        self.0.extend_from_slice(&other.0);
    }

    /// Returns the labels of the keys that leave a route with this protection without what they ask for.
    pub(crate) fn labels(&self, protection: Protection) -> Vec<String> {
        self.unmet(protection).map(|key| key.label.clone()).collect()
    }

    fn unmet(&self, protection: Protection) -> impl Iterator<Item = &UnenforcedKey> {
        self.0
            .iter()
            .filter(move |key| !key.is_foreign || protection == Protection::None)
    }

    /// Reports the keys that close routes or, with `unenforced_access_control: serve`, leave them open. Returns whether
    /// the routes must be closed.
    pub(crate) fn report(&self, translation: &mut Translation, protection: Protection) -> Result<bool> {
        let Some(first) = self.unmet(protection).next() else {
            return Ok(false);
        };
        let field = Some(first.field.clone()).filter(|field| !field.is_empty());

        let closes = UNENFORCED_ACCESS_CONTROL.value(translation)? == UnenforcedAccess::Close;
        let (reason, state, hint) = if closes {
            let hint = "correct, move or remove the key, or load a library that enforces it; if something else enforces \
                it, list it in the hook `handled-annotations`";
            (Reason::InvalidValue, "closed with 403", hint)
        } else {
            let hint =
                "enforce access control in the application, or set extraContext.unenforced_access_control to close";
            (Reason::RouteUnprotected, "open to everybody", hint)
        };

        let keys = self.labels(protection).join(", ");
        let message = format!("the routes are {state}, because no loaded library enforces {keys}");
        let finding = Finding::warning(reason, message, hint).at_optional(field);
        translation.warn(&finding.with_detail(Detail::UnenforcedKeys).error_if(closes));
        Ok(closes)
    }
}

impl Protection {
    pub(crate) fn enforced_if(condition: bool) -> Self {
        if condition { Self::Enforced } else { Self::None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translation::testing::record;

    /// Returns whether a key closes a route without and with other access control.
    fn closes(annotations: &Value, labels: &Value) -> Value {
        let annotations = annotations.as_object().cloned().unwrap_or_default();
        let translated = record(&json!({}), |translation| {
            let keys = UnenforcedKeys::find(translation, &annotations, labels, |_| false)?;
            Ok([Protection::None, Protection::Enforced].map(|protection| !keys.labels(protection).is_empty()))
        });
        translated.value
    }

    #[test]
    fn a_key_closes_by_its_name_and_its_prefix() {
        let always = [true, true];
        let unless_protected = [true, false];
        let never = [false, false];
        for (key, value, expected) in [
            ("haptic.io/allow-list", "192.0.2.0/24", always),
            ("haptic/basic-auth-secret", "users", always),
            ("ingress.haptic.rs/route-policy", "office", always),
            ("haptic.rs/auth-type", "basic", always),
            ("haptic.rs/ip-whitelist", "192.0.2.0/24", always),
            ("nginx.ingress.k8s.io/whitelist-source-range", "192.0.2.0/24", always),
            ("haproxy.io/allow-list", "192.0.2.0/24", always),
            ("nginx.org/basic-auth-secret", "users", unless_protected),
            ("nginx.org/location-snippets", "deny all;", unless_protected),
            ("alb.ingress.kubernetes.io/auth-type", "oidc", unless_protected),
            (
                "alb.ingress.kubernetes.io/inbound-cidrs",
                "192.0.2.0/24",
                unless_protected,
            ),
            (
                "haproxy.router.openshift.io/ip_whitelist",
                "192.0.2.0/24",
                unless_protected,
            ),
            (FOREIGN_REFERENCES[0], "shop-login@kubernetescrd", unless_protected),
            (
                FOREIGN_REFERENCES[0],
                "shop-compress@file, shop-a@file",
                unless_protected,
            ),
            (
                FOREIGN_REFERENCES[0],
                "shop-auth-headers@kubernetescrd",
                unless_protected,
            ),
            (FOREIGN_REFERENCES[1], "key-auth", unless_protected),
            (
                FOREIGN_REFERENCES[0],
                "shop-redirect-https@kubernetescrd, gzip@file",
                never,
            ),
            ("alb.ingress.kubernetes.io/auth-type", "none", never),
            ("alb.ingress.kubernetes.io/inbound-cidrs", "0.0.0.0/0, ::/0", never),
            (
                "nginx.ingress.kubernetes.io/whitelist-source-range",
                "0.0.0.0/0,::/0",
                never,
            ),
            ("nginx.org/location-snippets", "add_header X 1;", never),
            ("haptic.io/hsts", "max-age=1", never),
            ("cert-manager.io/cluster-issuer", "oauth", never),
            ("example.com/author", "ann", never),
        ] {
            assert_eq!(
                closes(&json!({ key: value }), &Value::Null),
                json!(expected),
                "{key}: {value}"
            );
        }
    }

    #[test]
    fn a_label_closes_only_if_it_is_no_selector() {
        for (key, is_closed) in [
            ("haptic.rs/basic-auth-secret", true),
            ("haptic.io/route-policy", true),
            ("nginx.ingress.kubernetes.io/auth-type", true),
            ("haptic.rs/policy-group", false),
            ("example.com/auth-type", false),
        ] {
            assert_eq!(
                closes(&Value::Null, &json!({ key: "a" })),
                json!([is_closed, is_closed]),
                "{key}"
            );
        }
    }
}
