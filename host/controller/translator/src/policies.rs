//! RoutePolicies. Each is read and resolved once, in its own namespace, and routes then combine the results.
//!
//! 1. [`publish`] runs for each policy, before the annotations are read. It emits the policy's targets first, so that
//!    a policy that cannot be read still closes them. It then reads the fields with the table of the native
//!    annotations, and resolves their references.
//! 2. An Ingress lays those fields over its annotations. A rule of Gateway API passes the names of the policies to
//!    [`target::apply`], which merges them and returns the target and the backend's variant.
//! 3. [`status::report`] reports to the objects that have used the policy.

pub(crate) mod enforced;
pub(crate) mod filters;
pub(crate) mod ingress;
pub(crate) mod ingress_defaults;
mod lists;
pub(crate) mod merge;
pub(crate) mod outer;
mod ownership;
mod platform;
pub(crate) mod status;
mod streams;
pub(crate) mod target;
#[cfg(test)]
pub(crate) mod tests;

use crate::translation::{
    Collection, Detail, Finding, Metadata, PartLabel, Reason, Resource, Result, Translation, parse,
    policies::{Attached, TARGETS},
    to_text, without_nulls,
};
use route_options::OptionGroup;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    address_lists::config_maps::{self, Loader},
    alternatives::{Notation, satisfy},
    annotations::{self, AnnotationSettings, Origin, fields, invalid::is_edit},
    checks::{self, CheckFamily, CheckOwner},
    dependencies::{self, Dependent},
    fixed_responses,
    ingress::references::{References, ResolvedReferences},
    options::{OptionMap, Options},
};

/// Each RoutePolicy whose unit has succeeded, by namespace and name.
pub(crate) const POLICIES: Collection<(String, String), ParsedPolicy> = Collection::new("_route-policies");

/// Whether each of those policies restricts access, by namespace and name.
pub(crate) const RESTRICTS_ACCESS: Collection<(String, String), bool> = Collection::new("_route-policy-restricts");

/// Has the key `ingress` if any policy targets an Ingress.
pub(crate) const TARGETED_KINDS: Collection<(String,), bool> = Collection::new("_route-policy-kinds");

const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";
/// The group and the resource of each kind of target.
const TARGET_KINDS: [(&str, Resource); 7] = [
    (GATEWAY_GROUP, Resource::Gateways),
    (GATEWAY_GROUP, Resource::ListenerSets),
    (GATEWAY_GROUP, Resource::HttpRoutes),
    (GATEWAY_GROUP, Resource::GrpcRoutes),
    (GATEWAY_GROUP, Resource::TlsRoutes),
    (GATEWAY_GROUP, Resource::TcpRoutes),
    ("networking.k8s.io", Resource::Ingresses),
];
const MAX_TARGETS: usize = 16;
/// The field of a stand-in that describes the policy which haptic cannot enforce. Only files have such policies.
pub(crate) const STANDS_IN_FOR: &str = "standsInFor";
const UNUSED_FIELDS: [&str; 3] = ["apiVersion", "kind", "status"];
/// The limit for the options as JSON. It leaves room for the rest of a map line.
const MAX_BYTES: usize = 14_000;

#[derive(Deserialize)]
pub(crate) struct RoutePolicy {
    metadata: Metadata,
    /// The table of the native annotations defines its fields.
    #[serde(default)]
    spec: Value,
    #[serde(flatten)]
    other_fields: OptionMap,
}

/// A RoutePolicy with its references resolved.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ParsedPolicy {
    /// The values of the valid fields, by the keys of the annotations that they replace on an Ingress.
    annotations: OptionMap,
    pub(crate) options: Options,
    pub(crate) resolved: ResolvedReferences,
    /// Why fields are skipped.
    invalid: Vec<String>,
    /// Why references have no result.
    unresolved: Vec<String>,
    /// Whether a field that may restrict access or edit a header is invalid.
    is_closed: bool,
    /// The name of the platform policy, if it is an enforced one.
    enforced: Option<String>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct TargetRef {
    group: String,
    kind: String,
    name: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    section_name: String,
}

pub(crate) fn publish(translation: &mut Translation, policy: RoutePolicy) -> Result<()> {
    publish_targets(translation)?;
    translation.try_part(PartLabel::new("spec"), |translation| read(translation, policy))?;
    Ok(())
}

/// Emits the targets of the unit's policy. It is lenient, so that a policy with an error closes its routes.
pub(crate) fn publish_targets(translation: &mut Translation) -> Result<()> {
    let namespace: String = translation.item_field(&["metadata", "namespace"])?.unwrap_or_default();
    let name: String = translation.item_field(&["metadata", "name"])?.unwrap_or_default();
    let targets = match translation.item_field(&["spec", "targetRefs"])? {
        Some(Value::Array(targets)) if !targets.is_empty() => targets,
        Some(Value::Object(target)) if !target.is_empty() => vec![target.into()],
        _ => match translation.item_field(&["spec", "targetRef"])? {
            Some(Value::Array(targets)) => targets,
            target => target.into_iter().collect(),
        },
    };

    for target in targets.iter().filter(|target| target.is_object()) {
        let text = |field: &str| {
            if target[field].is_null() {
                String::new()
            } else {
                to_text(&target[field])
            }
        };
        let kind = text("kind").to_lowercase();
        let attached = Attached {
            name: name.clone(),
            section: text("sectionName"),
        };
        TARGETS.emit(
            translation,
            (&namespace, &kind, text("name"), &attached.section),
            &attached,
        );
        if kind == "ingress" {
            TARGETED_KINDS.insert(translation, (kind,));
        }
    }
    Ok(())
}

/// Parses a RoutePolicy, resolves its references, and emits the result.
pub(crate) fn read(translation: &mut Translation, input: RoutePolicy) -> Result<()> {
    let Metadata { namespace, name, .. } = &input.metadata;
    let (parsed, findings) =
        translation.with_findings(|translation| ParsedPolicy::parse(translation, namespace, &input.spec));
    // A field still applies if a part of it has no effect.
    let invalid = findings
        .iter()
        .filter(|finding| finding.reason != Reason::IgnoredAnnotation);
    let mut parsed = ParsedPolicy {
        invalid: invalid.map(Finding::message_with_hint).collect(),
        ..parsed?
    };
    for field in input
        .other_fields
        .keys()
        .filter(|name| !UNUSED_FIELDS.contains(&name.as_str()))
    {
        let hint = "check the indentation; the options belong in `spec`";
        let finding = Finding::invalid(format!("{field} is not a known field"), hint).at(field);
        translation.warn(&finding);
        parsed.invalid.push(finding.message_with_hint());
        parsed.is_closed = true;
    }

    let owner = CheckOwner::Object(namespace, "RoutePolicy", name);
    let (resolved, unresolved) = translation.with_findings(|translation| parsed.resolve(translation, namespace, owner));
    parsed.resolved = resolved?;
    let dependent = Dependent::object("RoutePolicy", namespace, name);
    dependencies::publish(translation, &dependent, parsed.resolved.dependencies());
    parsed.unresolved = unresolved.iter().map(Finding::message_with_hint).collect();
    if !parsed.is_closed {
        satisfy::report(translation, &parsed.options, Notation::Policy);
    }
    let restricts = parsed.is_closed || parsed.restricts();
    RESTRICTS_ACCESS.emit(translation, (namespace, name), &restricts);
    POLICIES.emit(translation, (namespace, name), &parsed);
    Ok(())
}

/// Lets the webhook admit the first version of a policy that has errors. A denial would leave its targets unprotected,
/// whereas a denied update leaves the previous version in place.
pub(crate) fn admit_first_version(translation: &mut Translation) -> Result<()> {
    if translation.item_field(&["metadata", "generation"])? == Some(1) {
        let message =
            "the first version of this policy is admitted with its errors, so that its targets are not unprotected";
        translation.warn(&Finding::warning(
            Reason::AdmittedWithErrors,
            message,
            "fix the policy's other findings",
        ));
    }
    Ok(())
}

/// Adds the namespace to the Secrets for backends, and returns each with its option.
fn qualify_backend_secrets(options: &mut Options, namespace: &str) -> Vec<(&'static str, String)> {
    let secrets = [
        ("backend-ca-secret", &mut options.backend_ca_secret),
        ("backend-client-secret", &mut options.backend_client_secret),
    ];

    let mut qualified = Vec::new();
    for (option, name) in secrets {
        let Some(name) = name else { continue };
        if !name.contains('/') {
            *name = format!("{namespace}/{name}");
        }
        qualified.push((option, name.clone()));
    }
    qualified
}

// === impl ParsedPolicy ===

impl ParsedPolicy {
    /// Returns the emitted value. A policy whose unit has failed closes its routes.
    fn find(translation: &mut Translation, namespace: &str, name: &str) -> Result<Self> {
        let found = POLICIES.first(translation, (namespace, name))?;
        let invalid = vec!["the policy cannot be read; see its Events".to_owned()];
        Ok(found.unwrap_or(Self {
            is_closed: true,
            invalid,
            ..Self::default()
        }))
    }

    /// Returns the options of a policy. One whose unit has failed has none.
    fn find_options(translation: &mut Translation, namespace: &str, name: &str) -> Result<Options> {
        Ok(POLICIES
            .first(translation, (namespace, name))?
            .map_or_default(|policy| policy.options))
    }

    fn parse(translation: &mut Translation, namespace: &str, spec: &Value) -> Result<Self> {
        // Its status reports a stand-in, once it is known whether haptic serves a target.
        if spec[STANDS_IN_FOR].is_string() {
            return Ok(Self {
                is_closed: true,
                ..Self::default()
            });
        }

        let settings = AnnotationSettings::read(translation)?;
        let mut given: OptionMap = parse::<Option<_>>(spec)?.unwrap_or_default();
        let targets = TargetRef::list(&without_nulls(given.remove("targetRefs").unwrap_or_default()));
        if let Err(problem) = &targets {
            translation.warn(
                &Finding::invalid(format!("spec.targetRefs: {problem}"), "fix the reference").at("spec.targetRefs"),
            );
        }
        let fields::ConvertedFields {
            annotations,
            tables,
            is_closed,
        } = fields::convert(translation, &given)?;
        let mut input = annotations::AnnotationInput::new(annotations, tables, namespace, settings);
        input.origin = Origin::Policy;
        let read = annotations::read(translation, &input)?;
        translation.option_fields.clone_from(&read.summary.fields);
        input.annotations.retain(|key, _| !read.rejected.contains(key));
        let mut parsed = Self {
            annotations: input.annotations,
            options: read.summary.own,
            ..Self::default()
        };
        parsed.is_closed = is_closed || read.summary.closed || (targets.is_err() && parsed.restricts());
        if parsed.is_closed {
            // An Ingress would report incomplete options as its own error.
            parsed
                .annotations
                .retain(|key, _| CheckFamily::for_option(key).is_none() && !key.contains("/api-key-"));
        }
        lists::store(translation, namespace, &mut parsed)?;
        fixed_responses::store_long(translation, &mut parsed.options);
        if parsed.option_bytes() > MAX_BYTES {
            let message = format!("the fields need more than {MAX_BYTES} bytes");
            translation.warn(&Finding::invalid(
                message,
                "shorten the lists, for example by merging networks",
            ));
            let has_edit = parsed.options.names().iter().any(|name| is_edit(name));
            return Ok(Self {
                is_closed: parsed.is_closed || parsed.restricts() || has_edit,
                ..Self::default()
            });
        }
        Ok(parsed)
    }

    /// Resolves the references that do not depend on a route.
    fn resolve(
        &mut self,
        translation: &mut Translation,
        namespace: &str,
        owner: CheckOwner<'_>,
    ) -> Result<ResolvedReferences> {
        for (option, name) in qualify_backend_secrets(&mut self.options, namespace) {
            let key: Vec<_> = name.split('/').collect();
            let exists = translation.exists(Resource::Secrets, &key)?;
            if !exists {
                let message = format!("Secret {name} does not exist");
                let hint = "create it; until then clients get 503";
                let finding =
                    Finding::warning(Reason::UnresolvedReference, message, hint).referring_to("Secret", &name);
                translation.warn_at_option(option, finding.with_detail(Detail::NotFound));
            }
        }
        let mut options = self.options.only(|name| !OptionGroup::ClientCertificate.contains(name));
        options.default_auth = None;
        options.error_statuses = None;
        options.backend_directives = options.backend_snippet.take();
        let references = References { namespace };
        let mut resolved = references.resolve(translation, &options, &["route".to_owned()])?;
        resolved.is_closed |= !config_maps::resolve(translation, references, &mut self.options, Loader::ThisUnit)?;
        if let Some(secret) = self.options.client_ca() {
            resolved.is_closed |= !references.has_client_ca(translation, secret)?;
        }
        if !self.is_closed {
            let declared = checks::declare(translation, owner, &self.options)?;
            resolved.is_closed |= declared.is_none();
            resolved.checks = declared.unwrap_or_default();
        }
        Ok(resolved)
    }

    /// Returns the size of the options as JSON.
    pub(crate) fn option_bytes(&self) -> usize {
        json!(self.options).to_string().len()
    }

    fn restricts(&self) -> bool {
        self.options.restricts_access() || self.options.has_fixed_denial()
    }
}

// === impl TargetRef ===

impl TargetRef {
    fn list(references: &Value) -> std::result::Result<Vec<Self>, String> {
        let all: Vec<Self> = parse::<Option<_>>(references)?.unwrap_or_default();
        if all.len() > MAX_TARGETS {
            return Err(format!("a policy can have {MAX_TARGETS} targets"));
        }
        for Self {
            group,
            kind,
            section_name,
            ..
        } in &all
        {
            if !TARGET_KINDS
                .iter()
                .any(|(known, resource)| known == group && resource.kind() == kind)
            {
                return Err(format!("a policy cannot target the kind {kind} of the group {group}"));
            }
            if kind == "Ingress" && !section_name.is_empty() {
                return Err("an Ingress has no sections".to_owned());
            }
        }
        Ok(all)
    }
}
