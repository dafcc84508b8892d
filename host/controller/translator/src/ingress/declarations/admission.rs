//! Decides whether the routes of an Ingress with annotations are closed, and reads its basic annotations.

use std::collections::BTreeMap;

use crate::translation::{Finding, Metadata, PartLabel, Query, Result, Stop, Translation, annotation_field, to_text};
use serde_json::{Value, json};

use crate::{
    annotations::{
        basic,
        unenforced::{Protection, UnenforcedKeys},
        unhandled,
    },
    backends::{
        Backend, BackendKind,
        rules::{BackendRules, HaproxyVersion},
    },
    ingress::{
        guards::{CloseCondition, IngressPathCloser},
        marks::HostMarks,
        plan::PlanContext,
        summary::{IngressSummary, SUMMARIES},
        target::TargetSettings,
    },
    is_default,
    options::{OptionMap, Options},
    policies::ingress::AppliedPolicies,
};

const FIELD: &str = "metadata.annotations";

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
    /// The settings that all its backends have.
    pub(super) backend: Backend,
    /// The settings of its backends for TLS passthrough.
    pub(super) passthrough: Option<Backend>,
    pub(super) haproxy: HaproxyVersion,
}

impl<'a> IngressAnnotations<'a> {
    pub(super) fn read(
        translation: &mut Translation,
        metadata: &Metadata,
        ingress: &IngressPathCloser<'_>,
        policies: &'a AppliedPolicies,
    ) -> Result<Self> {
        let summary = match SUMMARIES.first(translation, (&metadata.namespace, &metadata.name))? {
            Some(summary) => summary,
            None if ingress.has_facts && (!ingress.annotations.is_empty() || translation.has_options_for_all()?) => {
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
        } else if !path_closer.has_facts {
            path_closer.close(translation, CloseCondition::FailedAndRestricted)?;
        }
        translation.revoke_failure_snippet();

        let mut is_closed = summary.closed || policies.is_closed;
        let protection = Protection::enforced_if(summary.protected);
        is_closed |= unhandled::report(translation, annotations, labels, &summary.handled, protection)?;
        is_closed |= enclosing_keys.report(translation, protection)?;
        if is_closed && !summary.guarded && !policies.is_closed {
            path_closer.close(translation, CloseCondition::Failed)?;
        }
        let basic = if is_closed {
            None
        } else {
            read_or_close(translation, annotations, &summary, allowed)?
        };
        let is_closed = basic.is_none();
        let mut backend = basic.unwrap_or_default();
        backend.secret_fields = secret_fields(&summary, annotations);
        let is_like_nginx = summary.has(|options| options.like_nginx);
        backend.by_target_port = is_like_nginx;
        if summary.passthrough.is_some() && !is_closed {
            backend.policy.insert("passthrough".to_owned(), "true".into());
        }
        let passthrough = backend.policy.contains_key("passthrough").then(|| Backend {
            kind: BackendKind::Tcp,
            balance: backend.balance.clone(),
            keywords: backend
                .keywords
                .clone()
                .into_iter()
                .chain(summary.passthrough.clone().unwrap_or_default())
                .collect(),
            rules: Some(Box::new(summary.passthrough_lists.clone())),
            ..Backend::default()
        });
        let is_canary = summary.is_canary();

        let balance = backend.balance.as_deref().unwrap_or(basic::DEFAULT_BALANCE).to_owned();
        let settings = TargetSettings {
            https_redirect: translation.setting("https_redirect")?,
            public_https_port: translation.setting("public_https_port")?,
            hsts: translation.setting("hsts")?,
        };
        let haproxy = translation.get(Query::haproxy_version())?;
        let context = Some(PlanContext {
            summary,
            is_closed,
            balance,
            is_passthrough: passthrough.is_some(),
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
            backend,
            passthrough,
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

/// Reads the basic annotations. An error normally fails the Ingress. For a protected Ingress, it returns `None`
/// instead, so that the routes stay and respond with 403.
fn read_or_close(
    translation: &mut Translation,
    annotations: &OptionMap,
    summary: &IngressSummary,
    allowed: AllowedFeatures,
) -> Result<Option<Backend>> {
    match read_basic(translation, annotations, allowed) {
        result if !summary.protected || summary.passthrough.is_some() => result.map(Some).map_err(Stop::Failed),
        Err(finding) => {
            translation.warn(&Finding {
                message: format!("{FIELD} is skipped: {}", finding.message),
                ..finding
            });
            Ok(None)
        }
        Ok(backend) => {
            let rules = BackendRules::for_backend(&backend, HaproxyVersion::default());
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

    translation.get(Query::new("rules", "", json!([rules])))
}

fn read_basic(
    translation: &mut Translation,
    annotations: &OptionMap,
    allowed: AllowedFeatures,
) -> std::result::Result<Backend, Finding> {
    if !annotations.keys().any(|key| basic::is_basic(key)) {
        return Ok(Backend::default());
    }
    let read = basic::parse(annotations);
    read.warnings.iter().for_each(|finding| translation.warn(finding));
    let given = |name: &str| {
        annotations
            .get(&format!("haptic.rs/{name}"))
            .filter(|value| !value.is_null() && *value != "")
    };
    if let Some(error) = read.policy_error {
        return Err(error);
    } else if read.policy.contains_key("passthrough") && !allowed.passthrough {
        let hint = "load the library ssl and set extraContext.tls_passthrough";
        return Err(
            Finding::invalid("annotation haptic.rs/tls-passthrough is not enabled", hint)
                .at_annotation("haptic.rs/tls-passthrough"),
        );
    } else if given("backend-snippet").is_some() && !allowed.directives {
        let message = "the setting untrusted_tenants does not allow haptic.rs/backend-snippet";
        return Err(Finding::invalid(message, "remove the annotation").at_annotation("haptic.rs/backend-snippet"));
    }
    let timeout = |kind| {
        read.timeouts
            .iter()
            .find(|(known, _)| *known == kind)
            .map(|(_, time)| time.clone())
    };
    let rules = Options {
        timeout_server: timeout("server"),
        timeout_connect: timeout("connect"),
        request_header: given("request-header").map(|value| to_text(value).trim().to_owned()),
        backend_snippet: given("backend-snippet").map(to_text),
        ..Options::default()
    };
    Ok(Backend {
        balance: Some(read.balance),
        policy: read
            .policy
            .into_iter()
            .map(|(field, text)| (field.to_owned(), text.into()))
            .collect(),
        keywords: read
            .has_check
            .then(|| ("check".to_owned(), true.into()))
            .into_iter()
            .collect(),
        rules: (!rules.is_empty()).then(|| Box::new(rules)),
        ..Backend::default()
    })
}
