//! The first stage: the options of an Ingress and of its Services, and what other Ingresses need to know of them.

use std::collections::BTreeMap;

use crate::translation::{
    Collection, Detail, Finding, Metadata, Reason, Resource, Result, Translation, distinct,
    settings::DEFAULT_ANNOTATIONS, to_text,
};
use haptic_model::{Digest, Framer};
use route_model::regex;
use serde::{Deserialize, Serialize};

use super::{Ingress, Spec, canary, facts, guards, marks};
use crate::{
    address_lists::config_maps,
    alternatives::satisfy,
    annotations::{
        self, AnnotationSettings, Origin, plain::PlainOptions, unenforced::Protection, unhandled, vocabularies,
    },
    connections, is_default,
    listed::{self, OptionSource},
    options::{OptionMap, Options, ProxyProtocol, is_on},
    platform::{self, Selection},
    policies::ingress::{AppliedPolicies, Reporting, has_policies},
};

/// The summary of each Ingress, by namespace and name.
pub(crate) const SUMMARIES: Collection<(String, String), IngressSummary> = Collection::new("ingress-options");

/// The options besides those of [`connections`] that have an effect with TLS passthrough, or that describe it.
const PASSTHROUGH_OPTIONS: [&str; 3] = ["tls-passthrough", "https-redirect", "backend-protocol"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SummaryInput {
    metadata: Metadata,
    spec: Option<Spec>,
    annotations: OptionMap,
    /// The keys that other libraries implement.
    claimed: Vec<String>,
    /// The options of the setting `default_annotations`.
    defaults: Options,
    #[serde(default)]
    platform: Selection,
    #[serde(default)]
    policy_sources: Vec<OptionSource>,
    settings: AnnotationSettings,
    /// Whether this is an earlier version that `KeepLast` renders again. It publishes nothing.
    #[serde(default)]
    is_kept: bool,
}

/// The result of reading the annotations of an Ingress.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct IngressSummary {
    /// The digest of the annotations that it was read from.
    #[serde(skip)]
    pub(super) source: Option<Digest>,
    /// The options with all defaults. `None` for a plain Ingress.
    pub(crate) options: Option<Options>,
    /// The options of a plain Ingress, which it needs if its host has a canary or a client CA, and those of a canary.
    #[serde(skip_serializing_if = "Options::is_empty")]
    pub(super) own: Options,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) plain: PlainOptions,
    /// The invalid value that fails the Ingress.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(super) failure: Option<Finding>,
    /// Whether anything restricts access.
    pub(super) protected: bool,
    /// Whether a restriction cannot be enforced.
    pub(super) closed: bool,
    /// Whether the paths must be closed if the unit fails.
    pub(super) guarded: bool,
    /// The policies that the Ingress names. The second stage adds them.
    #[serde(skip_serializing)]
    pub(crate) policies: Vec<String>,
    /// The keys that must not be reported as unknown.
    pub(super) handled: Vec<String>,
    /// The options that a canary's main Ingress must have too.
    #[serde(skip_serializing_if = "Options::is_empty")]
    pub(super) protection: Options,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) services: BTreeMap<String, ServiceSummary>,
    /// The keywords of the servers, if an option selects TLS passthrough.
    pub(super) passthrough: Option<OptionMap>,
    /// The address lists and the limit that the connections of TLS passthrough must pass.
    #[serde(skip_serializing_if = "Options::is_empty")]
    pub(super) passthrough_access: Options,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) platform: Selection,
    /// Whether it keeps a check of the platform's defaults.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_platform_checks: bool,
    /// Where its options come from, if that is requested. Later sources win.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) sources: Vec<OptionSource>,
    /// The paths of the annotations that set the options with references, by option.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) fields: BTreeMap<String, String>,
}

/// The options for the paths of one Service, whose annotations override those of the Ingress.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ServiceSummary {
    pub(super) options: Options,
    pub(super) closed: bool,
    /// Whether one of the Service's own keys restricts access.
    pub(super) restricts: bool,
}

/// Reports the findings of the annotations of an Ingress, and emits their summary.
pub(crate) fn publish(translation: &mut Translation, Ingress { mut metadata, spec }: Ingress) -> Result<()> {
    let own_annotations = metadata.take_annotations();
    let policies = AppliedPolicies::read(translation, &metadata, own_annotations, Reporting::Silent)?;

    let spec = Spec::read(spec)?;
    let input = SummaryInput::new(translation, &metadata, &spec, &policies)?;
    let summary = read(translation, input)?.with_policies(&policies);
    SUMMARIES.emit(translation, (&metadata.namespace, &metadata.name), &summary);

    if summary.is_canary() {
        canary::request_main_paths(translation, &metadata.namespace);
        let protection = Protection::enforced_if(summary.protected);
        let is_unenforced = unhandled::report(
            translation,
            &policies.annotations,
            &metadata.labels,
            &summary.handled,
            protection,
        )?;
        if !is_unenforced && !summary.closed {
            canary::publish_paths(translation, &metadata, &spec, &summary)?;
        }
    }
    Ok(())
}

/// Returns the summary of this version of an Ingress, or `None` if the first stage has failed or had nothing to read.
pub(super) fn for_version(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    policies: &AppliedPolicies,
) -> Result<Option<IngressSummary>> {
    let Some(published) = SUMMARIES.first(translation, (&metadata.namespace, &metadata.name))? else {
        return Ok(None);
    };
    let has_same_annotations = published
        .source
        .is_none_or(|source| source == digest(&policies.annotations));
    if has_same_annotations
        && published.platform == Selection::read(translation, &metadata.namespace, &metadata.labels)?
    {
        return Ok(Some(published));
    }

    // The first stage has accepted a newer version, which then failed.
    let input = SummaryInput {
        is_kept: true,
        ..SummaryInput::new(translation, metadata, spec, policies)?
    };
    Ok(Some(read(translation, input)?.with_policies(policies)))
}

fn is_read(key: &str) -> bool {
    !key.starts_with("kubectl.kubernetes.io/")
}

fn digest(annotations: &OptionMap) -> Digest {
    let mut framer = Framer::default();
    for (key, value) in annotations.iter().filter(|(key, _)| is_read(key)) {
        framer.field(key).field(to_text(value));
    }
    framer.finish()
}

pub(crate) fn read(translation: &mut Translation, input: SummaryInput) -> Result<IngressSummary> {
    let SummaryInput {
        metadata,
        annotations: all,
        settings,
        ..
    } = input;
    let tables = vocabularies(translation)?;
    let mut own = all.clone();
    own.retain(|key, _| !input.claimed.contains(key));
    let mut reader = annotations::AnnotationInput::new(own, tables, &metadata.namespace, settings);
    reader.spec = input.spec.unwrap_or_default();
    reader.defaults = input.defaults;
    reader.platform_defaults = input.platform.default_options(translation)?;
    reader.enforced = input.platform.enforced_options(translation)?;
    let services = service_annotations(translation, &reader)?;

    let annotations::OptionSummary {
        options,
        own,
        plain,
        failure,
        protected,
        has_platform_checks,
        closed,
        handled,
        protection,
        fields,
    } = annotations::read(translation, &reader)?.summary;
    let mut summary = IngressSummary {
        options,
        own,
        plain,
        failure,
        protected,
        closed,
        handled,
        protection,
        fields,
        has_platform_checks,
        platform: input.platform,
        ..IngressSummary::default()
    };
    if let Some(problem) = &summary.platform.problem {
        summary.closed = true;
        let message = format!("routes are closed with 403: {problem}");
        translation.warn(&Finding::warning(Reason::RouteClosed, message, ""));
    }
    summary.list_sources(translation, &reader.defaults, input.policy_sources)?;

    if let Some(options) = summary
        .options
        .as_ref()
        .filter(|_| !summary.is_canary() && !input.is_kept)
    {
        facts::publish(translation, &metadata, &reader.spec, options)?;
        facts::publish_client_requirement(translation, &metadata, &reader.spec, options, &all);
        marks::publish(translation, &metadata, &reader.spec, options, &summary.own, &all);
    }
    if let Some(options) = summary.options.as_ref().filter(|_| !input.is_kept) {
        config_maps::request(translation, options);
    }
    if let Some(options) = summary.options.as_ref().filter(|_| !summary.closed) {
        satisfy::report_ingress(translation, &summary.own, options);
    }
    summary.read_services(translation, &mut reader, services)?;

    // A snippet that denies requests protects the Ingress even if it is invalid.
    let written = all.get("haptic.rs/backend-snippet").map(to_text);
    let snippet = written.as_deref().or(summary.plain.snippet());
    if snippet.is_some_and(|text| regex!(r"\b(?:deny|reject|tarpit|silent-drop|auth)\b").is_match(text)) {
        summary.protected = true;
        summary.options.get_or_insert_with(|| summary.own.clone());
    }
    summary.read_passthrough(translation, &reader);

    let default_annotations = DEFAULT_ANNOTATIONS.get(translation)?;
    summary.guarded = summary.protected || summary.closed || guards::has_restriction(&all, &default_annotations);
    if summary.options.is_some() && !summary.is_canary() {
        summary.own = Options::default();
    }
    Ok(summary)
}

/// Returns the annotations of each Service that another controller's table may read.
fn service_annotations(
    translation: &mut Translation,
    reader: &annotations::AnnotationInput,
) -> Result<Vec<(String, OptionMap)>> {
    if reader.tables.len() < 2 {
        return Ok(Vec::new());
    }

    let mut found = Vec::new();
    for name in distinct(reader.spec.services().map(|service| service.name.clone()).collect()) {
        let path = ["metadata", "annotations"];
        let annotations = translation.object_field(Resource::Services, &[&reader.namespace, &name], &path)?;
        let mut annotations: OptionMap = annotations.unwrap_or_default();
        annotations.retain(|key, _| reader.tables.values().any(|table| table.matches_prefix(key)));
        if !annotations.is_empty() {
            found.push((name, annotations));
        }
    }
    Ok(found)
}

// === impl SummaryInput ===

impl SummaryInput {
    fn new(
        translation: &mut Translation,
        metadata: &Metadata,
        spec: &Spec,
        policies: &AppliedPolicies,
    ) -> Result<Self> {
        let mut annotations = policies.annotations.clone();
        annotations.retain(|key, _| is_read(key));

        Ok(Self {
            metadata: metadata.clone(),
            spec: Some(spec.clone()),
            claimed: translation.claimed_annotations()?,
            annotations,
            defaults: platform::default_annotations(translation)?,
            platform: Selection::read(translation, &metadata.namespace, &metadata.labels)?,
            policy_sources: policies.sources.clone(),
            settings: AnnotationSettings::read(translation)?,
            is_kept: false,
        })
    }
}

// === impl IngressSummary ===

impl IngressSummary {
    fn with_policies(self, policies: &AppliedPolicies) -> Self {
        Self {
            source: Some(digest(&policies.annotations)),
            closed: self.closed || policies.is_closed,
            guarded: self.guarded || policies.is_closed,
            ..self
        }
    }

    /// Returns the summary of an Ingress whose annotations could not be read.
    pub(super) fn failed(annotations: &OptionMap) -> Self {
        let handled = annotations.keys().cloned().collect();
        Self {
            options: Some(Options::default()),
            closed: true,
            guarded: true,
            handled,
            ..Self::default()
        }
    }

    /// Returns whether the Ingress may restrict access beyond what the operator gives the routes of its namespace too.
    pub(crate) fn has_own_restriction(
        &self,
        translation: &mut Translation,
        metadata: &Metadata,
        annotations: &OptionMap,
    ) -> Result<bool> {
        let has_outer = !DEFAULT_ANNOTATIONS.get(translation)?.is_empty() || !self.platform.enforced.is_empty();
        if !self.guarded || self.closed || !has_outer {
            return Ok(self.guarded);
        }
        if self.services.values().any(|service| service.restricts)
            || self.platform.default_options(translation)?.restricts_access()
            || has_policies(translation, &metadata.namespace, &metadata.name, annotations)
        {
            return Ok(true);
        }

        let tables = vocabularies(translation)?;
        Ok(annotations.keys().filter_map(|key| key.rsplit('/').next()).any(|name| {
            name.ends_with("snippet")
                || name.starts_with("config-")
                || tables.values().any(|table| table.restricts(name))
        }))
    }

    pub(crate) fn is_canary(&self) -> bool {
        self.has(|options| options.canary)
    }

    pub(super) fn has(&self, flag: fn(&Options) -> Option<bool>) -> bool {
        is_on(self.options.as_ref().and_then(flag))
    }

    fn list_sources(
        &mut self,
        translation: &mut Translation,
        default_annotations: &Options,
        policies: Vec<OptionSource>,
    ) -> Result<()> {
        let label = platform::label(platform::UNSELECTIVE);
        let Some(first) = listed::source(translation, &label, default_annotations)? else {
            return Ok(());
        };

        self.sources.push(first);
        for name in &self.platform.defaults {
            let options = platform::OPTIONS.first(translation, (name,))?.unwrap_or_default();
            self.sources
                .extend(listed::source(translation, &platform::label(name), &options)?);
        }
        self.sources
            .extend(listed::source(translation, "an annotation of the Ingress", &self.own)?);
        self.sources.extend(policies);
        for (name, options) in self.platform.enforced_options(translation)?.iter().rev() {
            let inherited = options.only(|name| crate::options::option_role(name).is_none());
            self.sources
                .extend(listed::source(translation, &platform::label(name), &inherited)?);
        }
        Ok(())
    }

    fn read_services(
        &mut self,
        translation: &mut Translation,
        reader: &mut annotations::AnnotationInput,
        services: Vec<(String, OptionMap)>,
    ) -> Result<()> {
        if services.is_empty() {
            return Ok(());
        }
        translation.spend_copies(services.len(), &(&reader.annotations, &reader.defaults))?;
        let ingress_annotations = reader.annotations.clone();

        for (name, mut own) in services {
            let rows = |key: &str| {
                reader
                    .tables
                    .values()
                    .filter_map(|table| table.service_key_restricts(key))
                    .max()
            };
            own.retain(|key, _| rows(key).is_some());
            if own.is_empty() {
                continue;
            }
            // The Service's value wins even if the Ingress has the same key under a prefix that takes precedence.
            let twins = own.iter().flat_map(|(key, value)| {
                let is_twin = |other: &&String| {
                    !own.contains_key(*other)
                        && other.rsplit('/').next() == key.rsplit('/').next()
                        && reader
                            .tables
                            .values()
                            .any(|table| table.service_key_restricts(key).is_some() && table.matches_prefix(other))
                };
                ingress_annotations
                    .keys()
                    .filter(is_twin)
                    .map(|twin| (twin.clone(), value.clone()))
                    .collect::<Vec<_>>()
            });
            own.extend(twins.collect::<Vec<_>>());
            let restricts = own.keys().any(|key| rows(key) == Some(true));
            let mut service = ServiceSummary {
                restricts,
                ..ServiceSummary::default()
            };
            self.protected |= restricts;
            if !self.is_canary() && !self.has(|options| options.tls_passthrough) {
                reader.origin = Origin::Service {
                    name: name.clone(),
                    keys: own.keys().cloned().collect(),
                };
                reader.annotations = ingress_annotations.clone().into_iter().chain(own).collect();
                let summary = annotations::read(translation, reader)?.summary;
                service.options = summary.options.unwrap_or_default();
                service.closed = summary.closed;
            }
            self.services.insert(name, service);
        }
        Ok(())
    }

    fn read_passthrough(&mut self, translation: &mut Translation, input: &annotations::AnnotationInput) {
        if self.closed || !self.has(|options| options.tls_passthrough) {
            return;
        }
        if let Some(finding) = self.find_passthrough_problem(input) {
            self.closed = true;
            return translation.warn(&finding);
        }

        let options = self.options.take().unwrap_or_default();
        let keyword = match options.proxy_protocol {
            None | Some(ProxyProtocol::Off) => None,
            Some(ProxyProtocol::V1) => Some("send_proxy"),
            Some(_) => Some("send_proxy_v2"),
        };
        self.passthrough = Some(
            keyword
                .into_iter()
                .map(|keyword| (keyword.to_owned(), true.into()))
                .collect(),
        );
        self.passthrough_access = options.only(connections::has_effect);

        let mut ignored = self.own.names();
        ignored.retain(|name| !PASSTHROUGH_OPTIONS.contains(&name.as_str()) && !connections::has_effect(name));
        if !ignored.is_empty() {
            let message = format!(
                "these options have no effect with TLS passthrough: {}",
                ignored.join(", ")
            );
            translation.warn(
                &Finding::warning(Reason::IgnoredAnnotation, message, "remove their annotations")
                    .with_detail(Detail::UnusedWithPassthrough),
            );
        }
    }

    fn find_passthrough_problem(&self, input: &annotations::AnnotationInput) -> Option<Finding> {
        let options = self.options.as_ref()?;
        let has_lists = options.only(connections::has_effect).restricts_access();
        let has_rules = options.backend_snippet.is_some() || options.backend_directives.is_some();
        let outer = input.enforced.iter().map(|(_, outer)| outer);

        let is_unenforced = outer
            .chain([options])
            .any(|options| connections::find_unenforceable(options).is_some())
            || self.has_platform_checks
            || self.services.values().any(|service| service.restricts)
            || (has_lists && options.client_address_header.is_some())
            || (self.protected && has_rules);
        if is_unenforced {
            let message = "TLS passthrough cannot enforce access control other than address lists";
            return Some(Finding::invalid(message, "remove one of the two"));
        }

        let hint = "load the library ssl and set extraContext.tls_passthrough";
        (!input.settings.tls_passthrough).then(|| Finding::invalid("TLS passthrough is not enabled", hint))
    }
}
