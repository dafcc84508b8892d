//! Decides whether the routes of an Ingress with annotations are closed, and reads its basic annotations.

use std::collections::BTreeMap;

use crate::translation::{Finding, Query, Result, Stop, Translation, annotation_field, to_text};
use serde::Deserialize;
use serde_json::json;

use crate::{
    annotations::{basic, unhandled},
    backends::{
        Backend, BackendKind,
        rules::{BackendRules, HaproxyVersion},
    },
    ingress::{
        guards::{CloseCondition, IngressPathCloser},
        marks::HostMarks,
        plan::PlanContext,
        summary::IngressSummary,
        target::TargetSettings,
    },
    is_default,
    options::{OptionMap, Options},
};

const FIELD: &str = "metadata.annotations";

/// The annotations of an Ingress, and what is needed to apply them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct IngressAnnotations {
    /// The annotations of the Ingress, merged with those from its RoutePolicies.
    own: OptionMap,
    defaults: OptionMap,
    /// The result of the first stage.
    summary: Option<IngressSummary>,
    /// Whether that stage reads the Ingress, so that a missing result is a failure.
    is_read: bool,
    policies: Option<Policies>,
    /// The keys that other libraries implement, separated by white space.
    claimed: String,
    marks: HostMarks,
    settings: TargetSettings,
    unenforced_access_control: String,
    haproxy: HaproxyVersion,
}

#[derive(Default, Deserialize)]
struct Policies {
    closed: bool,
    named: Vec<String>,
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
    /// The settings that all its backends have.
    pub(super) backend: Backend,
    /// The settings of its backends for TLS passthrough.
    pub(super) passthrough: Option<Backend>,
    pub(super) haproxy: HaproxyVersion,
}

impl IngressAnnotations {
    pub(super) fn take_texts(&mut self) -> [OptionMap; 2] {
        [&mut self.own, &mut self.defaults].map(std::mem::take)
    }

    pub(super) fn apply(
        self,
        translation: &mut Translation,
        path_closer: &IngressPathCloser<'_>,
        allowed: AllowedFeatures,
    ) -> Result<AppliedAnnotations> {
        let Self { marks, settings, haproxy, unenforced_access_control, .. } = self;
        let annotations = path_closer.annotations;
        let policies = self.policies.unwrap_or_default();
        let failed = || {
            let handled = annotations.keys().cloned().collect();
            IngressSummary {
                options: Some(Options::default()),
                closed: true,
                guarded: true,
                handled,
                ..IngressSummary::default()
            }
        };
        let summary = self.summary.or(self.is_read.then(failed)).unwrap_or_default();
        let summary = IngressSummary { policies: policies.named, ..summary };
        translation.option_fields.clone_from(&summary.fields);
        // This comes first, so that a protected Ingress is closed if any later step fails.
        if summary.guarded || policies.closed {
            path_closer.close(translation, CloseCondition::Failed)?;
        } else if !path_closer.has_facts {
            path_closer.close(translation, CloseCondition::FailedAndRestricted)?;
        }
        translation.revoke_failure_snippet();

        let mut is_closed = summary.closed || policies.closed;
        translation.spend_comparisons(annotations.len(), summary.handled.len())?;
        let is_handled = |key: &String| {
            summary.handled.contains(key) || self.claimed.split_whitespace().any(|claimed| claimed == key)
        };
        let keys: Vec<_> = annotations.keys().filter(|key| !is_handled(key)).cloned().collect();
        if !keys.is_empty() {
            let input = unhandled::UnhandledInput { annotations: annotations.clone(), keys, unenforced_access_control };
            is_closed |= unhandled::report(translation, input)?;
        }
        let basic = if is_closed { None } else { read_or_close(translation, annotations, &summary, allowed)? };
        let is_closed = basic.is_none();
        let mut backend = basic.unwrap_or_default();
        backend.secret_fields = secret_fields(&summary, annotations);
        backend.by_target_port = summary.has(|options| options.like_nginx);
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
        let context = Some(PlanContext {
            summary,
            is_closed,
            balance,
            is_passthrough: passthrough.is_some(),
            settings,
            marks,
            keeps_options: false,
        });
        Ok(AppliedAnnotations { context, is_closed, is_canary, backend, passthrough, haproxy })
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
            translation.warn(&Finding { message: format!("{FIELD} is skipped: {}", finding.message), ..finding });
            Ok(None)
        }
        Ok(backend) => {
            let rules = BackendRules::for_backend(&backend, HaproxyVersion::default());
            let is_printable =
                is_default(&rules) || translation.value(Query::new("rules", FIELD, json!([rules]))) == true;
            Ok(is_printable.then_some(backend))
        }
    }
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
    let given =
        |name: &str| annotations.get(&format!("haptic.rs/{name}")).filter(|value| !value.is_null() && *value != "");
    if let Some(error) = read.policy_error {
        return Err(error);
    } else if read.policy.contains_key("passthrough") && !allowed.passthrough {
        let hint = "load the library ssl and set extraContext.tls_passthrough";
        return Err(Finding::invalid("annotation haptic.rs/tls-passthrough is not enabled", hint)
            .at_annotation("haptic.rs/tls-passthrough"));
    } else if given("backend-snippet").is_some() && !allowed.directives {
        let message = "the setting untrusted_tenants does not allow haptic.rs/backend-snippet";
        return Err(Finding::invalid(message, "remove the annotation").at_annotation("haptic.rs/backend-snippet"));
    }
    let timeout = |kind| read.timeouts.iter().find(|(known, _)| *known == kind).map(|(_, time)| time.clone());
    let rules = Options {
        timeout_server: timeout("server"),
        timeout_connect: timeout("connect"),
        request_header: given("request-header").map(|value| to_text(value).trim().to_owned()),
        backend_snippet: given("backend-snippet").map(to_text),
        ..Options::default()
    };
    Ok(Backend {
        balance: Some(read.balance),
        policy: read.policy.into_iter().map(|(field, text)| (field.to_owned(), text.into())).collect(),
        keywords: read.has_check.then(|| ("check".to_owned(), true.into())).into_iter().collect(),
        rules: (!rules.is_empty()).then(|| Box::new(rules)),
        ..Backend::default()
    })
}
