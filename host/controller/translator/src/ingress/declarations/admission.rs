//! Decides whether the routes of an Ingress with annotations are closed, and which settings all its backends have.

use std::collections::BTreeMap;

use crate::translation::{
    Finding, Metadata, PartLabel, Result, Stop, Translation, annotation_field,
    settings::{HSTS, HTTPS_REDIRECT, PUBLIC_HTTPS_PORT},
};
use haptic_model::MinorVersion;
use route_model::Target;
use serde_json::{Value, json};

use super::passthrough;
use crate::{
    annotations::{
        has_options_for_all,
        plain::PlainOptions,
        unenforced::{Protection, UnenforcedKeys},
        unhandled,
    },
    backends::{Backend, BackendKind, DEFAULT_BALANCE, rules::BackendRules},
    ingress::{
        guards::{CloseCondition, IngressPathCloser},
        marks::HostMarks,
        plan::PlanContext,
        summary::{self, IngressSummary},
        target::TargetSettings,
    },
    is_default,
    listed::OptionSource,
    options::OptionMap,
    policies::ingress::AppliedPolicies,
};

const FIELD: &str = "metadata.annotations";
/// The rules with a user's own text. All others can always be printed.
const TEXT_RULES: [&str; 3] = ["note", "directives", "check_request"];

/// What is needed to apply the annotations of an Ingress.
pub(super) struct IngressAnnotations<'a> {
    /// The result of the first stage.
    summary: IngressSummary,
    policies: &'a AppliedPolicies,
    marks: HostMarks,
}

/// The features that the operator allows an Ingress to use.
#[derive(Clone, Copy)]
pub(super) struct AllowedFeatures {
    pub(super) passthrough: bool,
    pub(super) directives: bool,
}

#[derive(Default)]
pub(super) struct AppliedAnnotations {
    pub(super) context: Option<PlanContext>,
    pub(super) is_closed: bool,
    pub(super) is_canary: bool,
    pub(super) protection: Protection,
    pub(super) is_like_nginx: bool,
    /// The options from which `backend` is built.
    pub(super) plain: PlainOptions,
    /// The settings that all its backends have.
    pub(super) backend: Backend,
    /// The settings of its backends for TLS passthrough.
    pub(super) passthrough: Option<Backend>,
    /// The access control of those connections, without a backend.
    pub(super) connection_target: Target,
    pub(super) sources: Vec<OptionSource>,
    pub(super) haproxy: MinorVersion,
}

impl<'a> IngressAnnotations<'a> {
    pub(super) fn read(
        translation: &mut Translation,
        metadata: &Metadata,
        ingress: &IngressPathCloser<'_>,
        policies: &'a AppliedPolicies,
    ) -> Result<Self> {
        let summary = match summary::for_version(translation, metadata, ingress.spec, policies)? {
            Some(summary) => summary,
            None if !ingress.annotations.is_empty() || has_options_for_all(translation)? => {
                IngressSummary::failed(ingress.annotations)
            }
            None => IngressSummary::default(),
        };

        let mut marks = HostMarks::default();
        if summary.has(|options| options.like_nginx) {
            marks = HostMarks::read(translation, &metadata.namespace, ingress.spec)?;
        }
        Ok(Self {
            summary: IngressSummary {
                policies: policies.named.clone(),
                ..summary
            },
            policies,
            marks,
        })
    }

    pub(super) fn apply(
        self,
        translation: &mut Translation,
        labels: &Value,
        enclosing_keys: &UnenforcedKeys,
        path_closer: &IngressPathCloser<'_>,
        allowed: AllowedFeatures,
    ) -> Result<AppliedAnnotations> {
        let Self {
            summary,
            policies,
            marks,
        } = self;
        let annotations = path_closer.annotations;
        translation.option_fields.clone_from(&summary.fields);
        // This comes first, so that a protected Ingress is closed if any later step fails.
        if summary.guarded || policies.is_closed {
            path_closer.close(translation, CloseCondition::Failed)?;
        }
        translation.revoke_failure_snippet();

        let mut is_closed = summary.closed || policies.is_closed;
        let protection = Protection::enforced_if(summary.protected);
        is_closed |= unhandled::report(translation, annotations, labels, &summary.handled, protection)?;
        is_closed |= enclosing_keys.report(translation, protection)?;
        if is_closed && !summary.guarded && !policies.is_closed {
            path_closer.close(translation, CloseCondition::Failed)?;
        }

        let backend = if is_closed {
            None
        } else {
            build_or_close(translation, &summary, allowed)?
        };
        let is_closed = backend.is_none();
        let mut backend = backend.unwrap_or_default();
        backend.secret_fields = secret_fields(&summary, annotations);
        let is_like_nginx = summary.has(|options| options.like_nginx);
        backend.by_target_port = is_like_nginx;

        let is_passthrough = !is_closed && (summary.passthrough.is_some() || summary.plain.has_passthrough());
        let passthrough = is_passthrough.then(|| Backend {
            kind: BackendKind::Tcp,
            balance: backend.balance.clone(),
            keywords: backend
                .keywords
                .clone()
                .into_iter()
                .chain(summary.passthrough.clone().unwrap_or_default())
                .collect(),
            ..Backend::default()
        });
        let mut connection_target = Target::default();
        if is_passthrough {
            connection_target = passthrough::build_target(translation, path_closer.hosts.namespace, &summary)?;
        }
        let is_canary = summary.is_canary();
        let sources = summary.sources.clone();

        let balance = backend.balance.as_deref().unwrap_or(DEFAULT_BALANCE).to_owned();
        let settings = TargetSettings {
            https_redirect: HTTPS_REDIRECT.value(translation)?,
            public_https_port: PUBLIC_HTTPS_PORT.value(translation)?.unwrap_or(443),
            hsts: HSTS.value(translation)?,
        };
        let haproxy = translation.host.haproxy_version()?;
        let plain = summary.plain.clone();
        let context = Some(PlanContext {
            summary,
            is_closed,
            balance,
            is_passthrough,
            settings,
            marks,
            keeps_options: false,
        });
        Ok(AppliedAnnotations {
            context,
            is_closed,
            is_canary,
            protection,
            is_like_nginx,
            plain,
            backend,
            passthrough,
            connection_target,
            sources,
            haproxy,
        })
    }
}

/// Returns the paths of the annotations that name the Secrets of the backends, by option.
fn secret_fields(summary: &IngressSummary, annotations: &OptionMap) -> BTreeMap<String, String> {
    let mut fields = BTreeMap::new();
    for option in ["backend-ca-secret", "backend-client-secret"] {
        let key = format!("haptic.rs/{option}");
        if annotations.contains_key(&key) {
            fields.insert(option.to_owned(), annotation_field(&key));
        } else if let Some(field) = summary.fields.get(option).or(summary.fields.get("nginx-ssl-secret")) {
            fields.insert(option.to_owned(), field.clone());
        }
    }
    fields
}

/// Returns the settings of all backends. An error normally fails the Ingress. For a protected Ingress, it returns `None`
/// instead, so that the routes stay and respond with 403.
fn build_or_close(
    translation: &mut Translation,
    summary: &IngressSummary,
    allowed: AllowedFeatures,
) -> Result<Option<Backend>> {
    match build_backend(summary, allowed) {
        result if !summary.protected || summary.passthrough.is_some() => result.map(Some).map_err(Stop::Failed),
        Err(finding) => {
            translation.warn(&Finding {
                message: format!("{FIELD} is skipped: {}", finding.message),
                ..finding
            });
            Ok(None)
        }
        Ok(backend) => {
            let rules = BackendRules::for_backend(&backend, MinorVersion::default());
            let printed = translation.try_part(PartLabel::new(FIELD), |translation| {
                check_printable(translation, &rules)
            })?;
            Ok(printed.map(|()| backend))
        }
    }
}

/// Fails if a template cannot print the rules.
pub(super) fn check_printable(translation: &mut Translation, rules: &BackendRules) -> Result<()> {
    if is_default(rules) {
        return Ok(());
    }

    let rules = json!(rules);
    if TEXT_RULES.iter().all(|name| rules.get(name).is_none()) {
        return Ok(());
    }
    translation.evaluate("_printable-rules", json!({ "rules": rules }))
}

fn build_backend(summary: &IngressSummary, allowed: AllowedFeatures) -> std::result::Result<Backend, Finding> {
    if let Some(failure) = &summary.failure {
        return Err(failure.clone());
    }
    if summary.plain.has_passthrough() && !allowed.passthrough {
        let message = "annotation haptic.rs/tls-passthrough is not enabled";
        let hint = "load the library ssl and set extraContext.tls_passthrough";
        return Err(Finding::invalid(message, hint).at_annotation("haptic.rs/tls-passthrough"));
    }
    if summary.plain.has_own_snippet() && !allowed.directives {
        let message = "the setting untrusted_tenants does not allow haptic.rs/backend-snippet";
        return Err(Finding::invalid(message, "remove the annotation").at_annotation("haptic.rs/backend-snippet"));
    }

    Ok(summary.plain.to_backend())
}
