//! ReferenceGrants, namespace selectors and the scope of host names.

use serde::{Deserialize, Serialize};

use crate::{
    gateway::{
        conditions::Problem,
        objects::{ApiObject, GROUP, valid_items},
    },
    selectors::{LabelSelector, namespace_labels},
    translation::{Collection, Parsed, Reason, Resource, Result, Translation},
};

/// The set of the references to the core group that ReferenceGrants allow. A key has the target's namespace, the
/// source's kind and namespace, and the target's kind and name. The name is empty for all objects of that kind.
const GRANTS: Collection<(String, String, String, String, String), bool> = Collection::new("_gateway-grants");

/// The kind and the namespace of an object that refers to another.
#[derive(Clone, Copy)]
pub(crate) struct Referrer<'a> {
    pub(crate) kind: &'a str,
    pub(crate) namespace: &'a str,
}

/// The spec of a ReferenceGrant. An entry of the wrong form allows nothing.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct GrantSpec {
    from: Parsed<Vec<Parsed<GrantSource>>>,
    to: Parsed<Vec<Parsed<GrantTarget>>>,
}

#[derive(Deserialize)]
struct GrantSource {
    group: String,
    kind: String,
    namespace: String,
}

#[derive(Deserialize)]
struct GrantTarget {
    #[serde(default)]
    group: String,
    kind: String,
    #[serde(default)]
    name: String,
}

/// The field `namespaces` of `allowedRoutes` or `allowedListeners`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(tag = "from")]
pub(crate) enum AllowedNamespaces {
    All,
    Same,
    Selector {
        selector: LabelSelector,
    },
    #[default]
    None,
    /// The field has the wrong form, and allows no namespace.
    Invalid,
}

/// Emits each reference that a ReferenceGrant allows, so that a referrer depends only on its own.
pub(crate) fn publish_grant(translation: &mut Translation, grant: ApiObject<GrantSpec>) -> Result<()> {
    let namespace = &grant.metadata()?.namespace;
    let Some(spec) = grant.valid_spec() else {
        return Ok(());
    };

    let targets: Vec<_> = valid_items(&spec.to).filter(|target| target.group.is_empty()).collect();
    for source in valid_items(&spec.from).filter(|source| source.group == GROUP) {
        translation.spend(targets.len())?;
        for target in &targets {
            GRANTS.insert(
                translation,
                (namespace, &source.kind, &source.namespace, &target.kind, &target.name),
            );
        }
    }
    Ok(())
}

/// Returns whether `allowed` includes `namespace`. `own` is the namespace of the object that has the field.
pub(crate) fn admits(translation: &mut Translation, allowed: &AllowedNamespaces, own: &str, namespace: &str) -> bool {
    match allowed {
        AllowedNamespaces::All => true,
        AllowedNamespaces::Same => own == namespace,
        // The lookup fails only after the unit has failed.
        AllowedNamespaces::Selector { selector } => translation
            .object_field(Resource::Namespaces, &[namespace], &["metadata", "labels"])
            .is_ok_and(|labels| selector.matches(&namespace_labels(namespace, labels.unwrap_or_default()))),
        AllowedNamespaces::None | AllowedNamespaces::Invalid => false,
    }
}

/// Returns whether a text is a lower-case DNS name or a wildcard.
pub(crate) fn is_name(host: &str) -> bool {
    const PUNCTUATION: [char; 2] = ['.', '-'];

    let name = host.strip_prefix("*.").unwrap_or(host);
    let has_valid_ends = !name.is_empty() && !name.starts_with(PUNCTUATION) && !name.ends_with(PUNCTUATION);
    host.len() <= 253
        && has_valid_ends
        && name
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-'))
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

// === impl Referrer ===

impl Referrer<'_> {
    /// Checks that the object may refer to an object of the core group.
    pub(crate) fn check_grant(
        self,
        translation: &mut Translation,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> std::result::Result<(), Problem> {
        if namespace == self.namespace {
            return Ok(());
        }

        // Keys are counted, so that a second grant for the same reference changes no result.
        for granted_name in ["", name] {
            let key = (namespace, self.kind, self.namespace, kind, granted_name);
            if GRANTS.count_keys(translation, key).is_ok_and(|count| count > 0) {
                return Ok(());
            }
        }

        let message = format!("no ReferenceGrant allows {kind} {namespace}/{name}; create one in its namespace");
        Err(Problem(Reason::RefNotPermitted, message))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::translation::testing::{Translated, record, translate};

    fn grant(world: &mut Value, source_namespace: &str, target: &Value) {
        let source = json!({ "group": GROUP, "kind": "HTTPRoute", "namespace": source_namespace });
        let spec = json!({ "from": [1, source], "to": [target] });
        let grant = json!({ "metadata": { "namespace": "shop", "name": source_namespace }, "spec": spec });
        translate(publish_grant, &grant, world).publish(world);
    }

    fn check(world: &Value) -> Translated {
        let referrer = Referrer {
            kind: "HTTPRoute",
            namespace: "edge",
        };
        record(world, |translation| {
            Ok(referrer.check_grant(translation, "Service", "shop", "web").is_ok())
        })
    }

    #[test]
    fn a_grant_allows_only_its_well_formed_targets() {
        for (target, expected) in [
            (json!({ "kind": "Service" }), true),
            (json!({ "group": "", "kind": "Service", "name": "web" }), true),
            (json!({ "kind": "Service", "name": 1 }), false),
            (json!({ "kind": "Secret" }), false),
            (json!({ "group": "other", "kind": "Service" }), false),
        ] {
            let mut world = json!({});
            grant(&mut world, "edge", &target);
            assert_eq!(check(&world).value, expected, "{target}");
        }
    }

    #[test]
    fn a_reference_does_not_read_the_grants_of_other_namespaces() {
        let results = |other_grants: usize| {
            let mut world = json!({});
            grant(&mut world, "edge", &json!({ "kind": "Service", "name": "web" }));
            for number in 0..other_grants {
                grant(&mut world, &format!("tenant-{number}"), &json!({ "kind": "Service" }));
            }
            check(&world)
                .lookups
                .iter()
                .map(|lookup| world[lookup].clone())
                .collect::<Vec<_>>()
        };

        assert_eq!(results(0), results(30));
    }
}
