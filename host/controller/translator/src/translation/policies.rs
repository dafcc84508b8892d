//! The types with which a route of Gateway API requests the effect of its RoutePolicies.

use route_model::{Filters, Match, Policy, Target};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::translation::{Collection, Resource, Result, Translation};

/// The policies that target an object, by namespace, kind in lower case, name and section.
pub(crate) const TARGETS: Collection<(String, String, String, String), Attached> =
    Collection::new("_route-policy-targets");

/// The section names of each served object that uses a policy, by namespace, policy, kind and name.
pub(crate) const USERS: Collection<(String, String, String, String), Vec<String>> =
    Collection::new("_route-policy-users");

/// The limit for the policies that have the same target and section. Each is compared with all others.
pub(crate) const MAX_POLICIES: usize = 16;
/// The name of the native annotation with which an Ingress names its policies.
pub(crate) const POLICY_ANNOTATION: &str = "route-policy";
/// The name of the native annotation with which a route selects the defaults of an Ingress.
pub(crate) const DEFAULTS_ANNOTATION: &str = "ingress-defaults";
/// The name of the native annotation with the objects that a converted one replaces, such as `Ingress/web`.
pub(crate) const CONVERTED_ANNOTATION: &str = "converted-from";

/// A policy that targets an object. `section` is empty for the whole object.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Attached {
    pub(crate) name: String,
    pub(crate) section: String,
}

/// The policies of one object.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Level {
    pub(crate) namespace: String,
    /// The names of the policies for each scope, from the widest to the narrowest. In a scope, the oldest is first.
    pub(crate) scopes: Vec<Vec<String>>,
    /// The policies for sections that the object does not have. One that restricts access closes all its routes.
    #[serde(default)]
    pub(crate) misplaced: Vec<Attached>,
    /// The policies of a parent that no HTTP route gets.
    #[serde(default)]
    pub(crate) stream_policies: Vec<String>,
}

/// The input of `policies::target::apply`.
#[derive(Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct PolicyRequest {
    /// The enforced platform policies and the policies of the route's parents, the outermost first.
    pub(crate) outer: Vec<Level>,
    pub(crate) own: Level,
    #[serde(default)]
    pub(crate) platform: crate::platform::Selection,
    /// Whether the route's annotation `haptic.rs/default-auth` is false.
    #[serde(default)]
    pub(crate) skips_default_auth: bool,
    /// The access control of the setting `default_annotations`, with and without its authentication.
    pub(crate) defaults: [Policy; 2],
    /// Whether that setting has checks.
    #[serde(default)]
    pub(crate) has_default_checks: bool,
    pub(crate) ingress_defaults: Option<IngressDefaults>,
    /// The options that are equivalent to fields of the rule itself.
    pub(crate) options: Map<String, Value>,
    pub(crate) filters: Filters,
    pub(crate) matches: Vec<Match>,
    pub(crate) service: Option<Service>,
    /// Whether clients could choose a server through `$host`.
    pub(crate) has_unsafe_hosts: bool,
    pub(crate) is_http: bool,
    /// The port to which a request over plain HTTP is redirected before it is asked for a credential.
    pub(crate) https_port: Option<u64>,
}

/// The defaults that a route selects with [`DEFAULTS_ANNOTATION`].
#[derive(Serialize, Deserialize)]
pub(crate) struct IngressDefaults {
    /// The name of a table of annotations.
    pub(crate) table: String,
    /// Whether the route has an HTTPS listener with a host name.
    pub(crate) has_certificate: bool,
    /// The values of `$host`.
    #[serde(default)]
    pub(crate) hostnames: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Service {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) port: crate::services::PortReference,
}

/// The result of a [`PolicyRequest`].
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Effect {
    /// One target for each match, or one for all. They have no backend.
    pub(crate) targets: Vec<Target>,
    /// The settings in which the backend differs from a plain one.
    pub(crate) variant: Option<Value>,
    /// The backend that replaces one without endpoints.
    pub(crate) fallback: Option<String>,
    /// Why the requests must be rejected.
    pub(crate) closed: Option<String>,
    /// Descriptions of the settings that have no effect. The requests are still served.
    pub(crate) limited: Vec<String>,
    /// Whether the route's own policies restrict access.
    pub(crate) is_restricted: bool,
    /// The ID and the redirect path of each login, also of the parents and the defaults.
    pub(crate) callbacks: Vec<[String; 2]>,
    /// The ID of the route's own login.
    pub(crate) own_login: Option<String>,
    /// The cookie domain of that login.
    pub(crate) cookie_domain: Option<String>,
    /// The Services that the policies of all levels need.
    pub(crate) dependencies: Vec<crate::dependencies::Dependency>,
}

/// Returns whether the name of a native annotation suggests a check or an API key, even if it is misspelt.
pub(crate) fn names_a_check(name: &str) -> bool {
    [
        "jwt",
        "jwks",
        "oidc",
        "issuer-ca",
        "issuer-token",
        "api-key",
        "apikey",
        "shared-rate",
        "plugin",
        "firewall",
    ]
    .iter()
    .any(|start| name.starts_with(start))
}

/// Returns whether the name of a native annotation is [`POLICY_ANNOTATION`] or a variant of it.
pub(crate) fn names_a_policy(name: &str) -> bool {
    let letters = name.replace(['-', '_', '.'], "").to_ascii_lowercase();
    letters.starts_with("routepolic") || letters.starts_with("polic")
}

/// Returns whether a policy exists.
pub(crate) fn exists(translation: &mut Translation, namespace: &str, name: &str) -> Result<bool> {
    translation.exists(Resource::RoutePolicies, &[namespace, name])
}

/// Returns the policies that target an object, by section and then the oldest first.
pub(crate) fn attached(
    translation: &mut Translation,
    namespace: &str,
    kind: &str,
    name: &str,
) -> Result<Vec<Attached>> {
    TARGETS.all(translation, (namespace, kind.to_ascii_lowercase(), name))
}

/// Records that haptic serves an object to which a policy refers, and the names of the object's sections.
pub(crate) fn report_use(
    translation: &mut Translation,
    policy: &str,
    [namespace, kind, name]: [&str; 3],
    sections: &[&str],
) {
    let sections: Vec<_> = sections.iter().map(|section| (*section).to_owned()).collect();
    USERS.emit(translation, (namespace, policy, kind, name), &sections);
}

impl Level {
    /// Selects the policies for a whole object and for one of its sections.
    pub(crate) fn new(namespace: &str, attached: &[Attached], section: &str) -> Self {
        let scope = |section: &str| -> Vec<String> {
            attached
                .iter()
                .filter(|policy| policy.section == section)
                .map(|policy| policy.name.clone())
                .collect()
        };
        let scopes = [scope(""), if section.is_empty() { Vec::new() } else { scope(section) }];
        let scopes = scopes.into_iter().filter(|scope| !scope.is_empty()).collect();
        Self {
            namespace: namespace.to_owned(),
            scopes,
            ..Self::default()
        }
    }

    /// Returns a level in which each policy wins over the earlier ones.
    pub(crate) fn from_scopes(namespace: &str, names: &[String]) -> Self {
        Self {
            namespace: namespace.to_owned(),
            scopes: names.iter().map(|name| vec![name.clone()]).collect(),
            ..Self::default()
        }
    }

    /// Adds the policies that name none of the object's sections.
    #[must_use]
    pub(crate) fn with_misplaced(self, attached: &[Attached], sections: &[&str]) -> Self {
        let is_misplaced = |policy: &&Attached| !policy.section.is_empty() && !sections.contains(&&*policy.section);
        Self {
            misplaced: attached.iter().filter(is_misplaced).cloned().collect(),
            ..self
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.scopes.is_empty() && self.misplaced.is_empty()
    }
}
