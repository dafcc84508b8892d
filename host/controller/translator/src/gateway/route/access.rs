//! The access control of a route: the operator's default, and annotations that haptic cannot enforce on it.

use crate::translation::{
    Finding, Reason, Result, Translation, controller_key_name,
    policies::{CONVERTED_ANNOTATION, DEFAULTS_ANNOTATION},
    settings::{DEFAULT_ANNOTATIONS, UnenforcedAccess},
    to_text,
};
use route_model::Policy;
use serde_json::{Map, Value};

use super::{
    Route, RouteScope,
    objects::{BackendReference, ParsedFilter},
    parents::Attachment,
    problems::RouteProblems,
};
use crate::closing::{ClosedRequests, close_route};
use crate::{
    annotations::{
        defaults::{DEFAULT_ACCESS, DefaultAccess},
        enclosing,
        restricting::suggests_restriction,
        unenforced::{Protection, UnenforcedKeys},
    },
    gateway::rule::RouteKind,
};

/// The names of the annotations that a route reads.
const OWN_ANNOTATIONS: [&str; 3] = ["default-auth", CONVERTED_ANNOTATION, DEFAULTS_ANNOTATION];

#[derive(Default)]
pub(super) struct RouteAccess {
    /// The policy of `default_annotations`, and the same without its authentication.
    pub(super) defaults: [Policy; 2],
    pub(super) has_default_checks: bool,
    pub(super) skips_default_auth: bool,
    pub(super) is_closed: bool,
    /// The keys of the route. Those of other products close only the rules without access control.
    pub(super) unenforced: UnenforcedKeys,
}

/// Returns the annotation keys that restrict access.
fn restrictions(annotations: &Map<String, Value>) -> Vec<String> {
    let restricting = annotations
        .iter()
        .filter(|(key, value)| suggests_restriction(key, value));
    restricting.map(|(key, _)| key.clone()).collect()
}

/// Returns the name of an annotation of haptic or of another ingress controller.
fn access_option_name(key: &str) -> Option<&str> {
    key.strip_prefix("haptic.rs/")
        .or(controller_key_name(key))
        .filter(|name| !name.is_empty())
}

impl Route<'_> {
    pub(super) fn access(
        &self,
        translation: &mut Translation,
        attachments: &[Attachment],
        problems: &mut RouteProblems,
    ) -> Result<RouteAccess> {
        let closes = self.settings.unenforced_access_control == UnenforcedAccess::Close;
        let is_http = self.rule_kind() != RouteKind::Stream;
        let default_auth = self
            .metadata
            .annotation("haptic.rs/default-auth")
            .map_or_default(to_text);
        let mut exempt = self.default_access(translation, false)?.policy;
        let skips_default_auth = default_auth.eq_ignore_ascii_case("false");
        let mut default = self.default_access(translation, !skips_default_auth)?;

        if default.closed && is_http && closes {
            // The operator must fix the default, so the route itself stays accepted.
            let policy = Policy::deny_all();
            exempt = policy.clone();
            default = DefaultAccess {
                policy,
                ..DefaultAccess::default()
            };
            let message =
                "the route is closed, because haptic cannot enforce the access control in default_annotations on it";
            problems.limited.push(message.to_owned());
        }
        let keys = self.restricting_keys(translation)?;
        let mut unenforced = keys.labels(Protection::Enforced);
        let without_lists = Policy {
            addresses: Vec::new(),
            ..default.policy.clone()
        };
        if default.closed || (!is_http && (default.has_checks || without_lists.restricts_access())) {
            unenforced.push("the access control in default_annotations".to_owned());
        }
        let access = RouteAccess {
            defaults: [default.policy, exempt],
            has_default_checks: is_http && default.has_checks,
            skips_default_auth,
            is_closed: closes && !unenforced.is_empty(),
            unenforced: keys,
        };
        let problem = format!("haptic cannot enforce {} on this {}", unenforced.join(", "), self.kind);
        if access.is_closed {
            let hint = if is_http {
                "use a RoutePolicy, or set extraContext.unenforced_access_control to serve"
            } else {
                "only the address lists of a RoutePolicy or of the defaults work without HTTP"
            };
            problems
                .dropped
                .push(format!("the route is closed, because {problem}; {hint}"));
        } else if !unenforced.is_empty() {
            let hint =
                "enforce access control in the application, or set extraContext.unenforced_access_control to close";
            translation.warn(&Finding::warning(
                Reason::RouteUnprotected,
                format!("the route is open to everybody, because {problem}"),
                hint,
            ));
        }

        let has_policies = access.has_default_checks
            || !self.policies.is_empty()
            || !self.platform.is_empty()
            || !self.inheritance.policies.is_empty();
        if access.is_closed || has_policies || self.spec.filters().any(ParsedFilter::may_restrict_access) {
            translation.on_failure(|translation| {
                self.close_hosts(translation, attachments);
                Ok(())
            })?;
        }
        Ok(access)
    }

    /// Returns whether a client could choose a server inside the cluster through `$host` in a URL.
    pub(super) fn has_unsafe_hosts(&self) -> bool {
        crate::annotations::defaults::has_unsafe_host(&self.hostnames)
    }

    fn default_access(&self, translation: &mut Translation, with_auth: bool) -> Result<DefaultAccess> {
        if !self.settings.has_defaults {
            return Ok(DefaultAccess::default());
        }
        let Some(default) = DEFAULT_ACCESS.first(translation, (with_auth.to_string(),))? else {
            // The unit that reads the default has failed.
            let given = DEFAULT_ANNOTATIONS.get(translation)?;
            let closed = !restrictions(&given).is_empty();
            return Ok(DefaultAccess {
                closed,
                ..DefaultAccess::default()
            });
        };
        let is_unsafe = default.needs_host && self.has_unsafe_hosts();
        Ok(if is_unsafe {
            DefaultAccess {
                closed: true,
                ..DefaultAccess::default()
            }
        } else {
            default
        })
    }

    /// Returns the route's annotations that would restrict access on an Ingress, including likely misspellings of them.
    /// Warns that the other Ingress annotations have no effect on a route.
    fn restricting_keys(&self, translation: &mut Translation) -> Result<UnenforcedKeys> {
        let is_own = |key: &str| access_option_name(key).is_some_and(|name| OWN_ANNOTATIONS.contains(&name));
        let annotations = self
            .metadata
            .annotations()
            .filter(|(key, _)| !key.starts_with("kubectl.kubernetes.io/"));
        let annotations: Map<_, _> = annotations.map(|(key, value)| (key.clone(), value.clone())).collect();
        let keys = UnenforcedKeys::find(translation, &annotations, &self.metadata.labels, is_own)?;

        for (key, value) in annotations
            .iter()
            .filter(|(key, _)| access_option_name(key).is_some() && !is_own(key))
        {
            let is_set = !to_text(value).trim().is_empty();
            if is_set && !keys.has_annotation(key) && !translation.claimed_annotations()?.contains(key) {
                let message = format!("annotation {key} has no effect on this {}", self.kind);
                let hint = "use a RoutePolicy or a filter of the route";
                translation.warn(&Finding::warning(Reason::IgnoredAnnotation, message, hint).at_annotation(key));
            }
        }
        Ok(keys)
    }

    /// Closes the namespace's routes for the route's hosts.
    fn close_hosts(&self, translation: &mut Translation, attachments: &[Attachment]) {
        let namespace = &self.metadata.namespace;
        for Attachment { listener, hosts, .. } in attachments {
            for host in hosts {
                close_route(translation, namespace, ClosedRequests::on_listener(listener, host, "/"));
            }
        }
    }
}

impl RouteScope<'_> {
    /// Returns why a rule is closed if a key of the route, a parent or the backend asks for access control in vain.
    pub(crate) fn find_unenforced(
        &self,
        translation: &mut Translation,
        backend: Option<&BackendReference>,
        protection: Protection,
    ) -> Result<Option<String>> {
        let mut keys = UnenforcedKeys::default();
        if self.access.unenforced.labels(Protection::Enforced).is_empty() {
            keys.extend(&self.access.unenforced);
        }
        keys.extend(&enclosing::read_for_namespace(
            translation,
            &self.route.metadata.namespace,
        )?);
        if let Some(attachment) = self.group.first() {
            keys.extend(&attachment.context.unenforced);
        }
        if let Some(backend) = backend {
            keys.extend(&self.route.service_keys(translation, backend)?);
        }

        let labels = keys.labels(protection);
        if labels.is_empty() {
            return Ok(None);
        }
        if self.route.settings.unenforced_access_control == UnenforcedAccess::Serve {
            keys.report(translation, protection)?;
            return Ok(None);
        }
        let hint = "use a RoutePolicy and remove the key, or list it in the hook `handled-annotations`";
        Ok(Some(format!("haptic cannot enforce {}; {hint}", labels.join(", "))))
    }
}
