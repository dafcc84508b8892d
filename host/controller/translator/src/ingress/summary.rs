//! The first stage: the options of an Ingress and of its Services, and what other Ingresses need to know of them.

use std::collections::BTreeMap;

use crate::translation::{
    Collection, Detail, Finding, Metadata, Query, Reason, Result, Translation, distinct, to_text,
};
use route_model::regex;
use serde::{Deserialize, Serialize};

use super::{Ingress, Spec, canary, facts, guards, marks};
use crate::{
    address_lists::config_maps,
    alternatives::satisfy,
    annotations::{
        self, AnnotationSettings, Origin, Table, defaults::DEFAULT_OPTIONS, unenforced::Protection, unhandled,
    },
    options::{OptionMap, Options, ProxyProtocol, is_on, restricts_access},
    policies::ingress::{AppliedPolicies, Reporting, has_policies},
};

/// The summary of each Ingress, by namespace and name.
pub(crate) const SUMMARIES: Collection<(String, String), IngressSummary> = Collection::new("ingress-options");

/// The options that take part in access control without restricting it themselves, and need to read the request.
const HTTP_CONTROLS: [&str; 5] = [
    "client-address-header",
    "client-certificate",
    "default-auth",
    "backend-snippet",
    "backend-directives",
];
/// The address lists of TLS passthrough are ACLs, which each connection tries one by one.
const MAX_PASSTHROUGH_NETWORKS: usize = 4096;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SummaryInput {
    metadata: Metadata,
    spec: Option<Spec>,
    annotations: OptionMap,
    /// The keys that other libraries implement.
    claimed: Vec<String>,
    tables: Vec<Table>,
    /// The options of the setting `default_annotations`, and the setting itself.
    defaults: Options,
    default_annotations: OptionMap,
    settings: AnnotationSettings,
}

/// The result of reading the annotations of an Ingress.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct IngressSummary {
    /// The options with all defaults. `None` for a plain Ingress.
    pub(crate) options: Option<Options>,
    /// The options of a plain Ingress, which it needs if its host has a canary or a client CA, and those of a canary.
    #[serde(skip_serializing_if = "Options::is_empty")]
    pub(super) own: Options,
    /// Whether anything restricts access.
    pub(super) protected: bool,
    /// Whether a restriction cannot be enforced.
    pub(super) closed: bool,
    /// Whether the paths must be closed if the unit fails.
    pub(super) guarded: bool,
    /// The policies that the Ingress names. The second stage adds them.
    #[serde(skip_serializing)]
    pub(super) policies: Vec<String>,
    /// The keys that the library `ingress` must not report as unknown.
    pub(super) handled: Vec<String>,
    /// The options that a canary's main Ingress must have too.
    #[serde(skip_serializing_if = "Options::is_empty")]
    pub(super) protection: Options,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) services: BTreeMap<String, ServiceSummary>,
    /// The keywords of the servers, if an option selects TLS passthrough.
    pub(super) passthrough: Option<OptionMap>,
    /// The address lists that the connections of TLS passthrough must pass.
    #[serde(skip_serializing_if = "Options::is_empty")]
    pub(super) passthrough_lists: Options,
    /// The paths of the annotations that set the options with references, by option.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) fields: BTreeMap<String, String>,
}

/// The options for the paths of one Service, whose annotations override those of the Ingress.
#[derive(Default, Serialize, Deserialize)]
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
    let mut annotations = policies.annotations.clone();
    annotations.retain(|key, _| !key.starts_with("kubectl.kubernetes.io/"));

    let input = SummaryInput {
        metadata: metadata.clone(),
        spec: Some(Spec::read(&spec)?),
        claimed: translation.claimed_annotations()?,
        tables: Table::read_for_keys(translation, &annotations)?,
        annotations,
        defaults: DEFAULT_OPTIONS.first(translation, ())?.unwrap_or_default(),
        default_annotations: translation.default_annotations(),
        settings: AnnotationSettings::read(translation)?,
    };
    let mut summary = read(translation, input)?;
    summary.closed |= policies.is_closed;
    summary.guarded |= policies.is_closed;
    SUMMARIES.emit(translation, (&metadata.namespace, &metadata.name), &summary);

    if summary.is_canary() {
        let protection = Protection::enforced_if(summary.protected);
        let is_unenforced = unhandled::report(
            translation,
            &policies.annotations,
            &metadata.labels,
            &summary.handled,
            protection,
        )?;
        if !is_unenforced && !summary.closed {
            canary::publish_paths(translation, &metadata, &Spec::read(&spec)?, &summary)?;
        }
    }
    Ok(())
}

pub(crate) fn read(translation: &mut Translation, input: SummaryInput) -> Result<IngressSummary> {
    let SummaryInput {
        metadata,
        annotations: all,
        tables,
        settings,
        ..
    } = input;
    let mut own = all.clone();
    own.retain(|key, _| !input.claimed.contains(key));
    let mut reader = annotations::AnnotationInput::new(own, tables, &metadata.namespace, settings);
    reader.spec = input.spec.unwrap_or_default();
    reader.defaults = input.defaults;
    let services = service_annotations(translation, &reader)?;
    let annotations::OptionSummary {
        options,
        own,
        protected,
        closed,
        handled,
        protection,
        fields,
    } = annotations::read(translation, &mut reader)?.summary;
    let mut summary = IngressSummary {
        options,
        own,
        protected,
        closed,
        handled,
        protection,
        fields,
        ..IngressSummary::default()
    };
    if let Some(options) = summary.options.as_ref().filter(|_| !summary.is_canary()) {
        facts::publish(translation, &metadata, &reader.spec, options)?;
        facts::publish_client_requirement(translation, &metadata, &reader.spec, options, &all);
        marks::publish(translation, &metadata, &reader.spec, options, &summary.own, &all);
    }
    if let Some(options) = &summary.options {
        config_maps::request(translation, options);
    }
    if let Some(options) = summary.options.as_ref().filter(|_| !summary.closed) {
        satisfy::report_ingress(translation, &summary.own, options);
    }
    summary.read_services(translation, &mut reader, services)?;
    let snippet = all.get("haptic.rs/backend-snippet").map(to_text);
    if snippet.is_some_and(|text| regex!(r"\b(?:deny|reject|tarpit|silent-drop|auth)\b").is_match(&text)) {
        summary.protected = true;
        summary.options.get_or_insert_with(|| summary.own.clone());
    }
    summary.read_passthrough(translation, &reader.settings);
    summary.guarded = summary.protected || summary.closed || guards::has_restriction(&all, &input.default_annotations);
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
    let mut found = Vec::new();
    for name in distinct(
        reader
            .spec
            .services()
            .filter(|_| reader.tables.len() > 1)
            .map(|service| service.name)
            .collect(),
    ) {
        let query = Query::object("services", &[&reader.namespace, &name]).field(&["metadata", "annotations"]);
        let mut annotations: OptionMap = translation.get(query)?;
        annotations.retain(|key, _| reader.tables.iter().any(|table| table.matches_prefix(key)));
        found.extend((!annotations.is_empty()).then_some((name, annotations)));
    }
    Ok(found)
}

impl IngressSummary {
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

    /// Returns whether the Ingress may restrict access beyond `default_annotations`, which routes get too.
    pub(crate) fn has_own_restriction(
        &self,
        translation: &mut Translation,
        metadata: &Metadata,
        annotations: &OptionMap,
    ) -> Result<bool> {
        if !self.guarded || self.closed || translation.default_annotations().is_empty() {
            return Ok(self.guarded);
        }
        if self.services.values().any(|service| service.restricts)
            || has_policies(translation, &metadata.namespace, &metadata.name, annotations)
        {
            return Ok(true);
        }

        let tables = Table::read_for_keys(translation, annotations)?;
        Ok(annotations.keys().filter_map(|key| key.rsplit('/').next()).any(|name| {
            name.ends_with("snippet") || name.starts_with("config-") || tables.iter().any(|table| table.restricts(name))
        }))
    }

    pub(crate) fn is_canary(&self) -> bool {
        self.has(|options| options.canary)
    }

    pub(super) fn has(&self, flag: fn(&Options) -> Option<bool>) -> bool {
        is_on(self.options.as_ref().and_then(flag))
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
        let keys = ingress_annotations
            .keys()
            .chain(services.iter().flat_map(|(_, annotations)| annotations.keys()));
        let names: Vec<_> = keys
            .filter_map(|key| key.rsplit('/').next())
            .map(str::to_owned)
            .collect();
        reader.tables = translation.get(Query::tables(&names))?;
        for (name, mut own) in services {
            let rows = |key: &str| {
                reader
                    .tables
                    .iter()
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
                            .iter()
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

    fn read_passthrough(&mut self, translation: &mut Translation, settings: &AnnotationSettings) {
        if self.closed || !self.has(|options| options.tls_passthrough) {
            return;
        }
        let mut restrictions = self.options.clone().unwrap_or_default();
        restrictions.retain(|name| restricts_access(name) || HTTP_CONTROLS.contains(&name));
        let has_only_lists = self.has(|options| options.passthrough_address_lists)
            && settings.tls_passthrough
            && self.services.values().all(|service| !service.restricts)
            && restrictions.names().iter().all(|name| name.ends_with("-list"));
        let lists = [&restrictions.allow_list, &restrictions.deny_list];
        if has_only_lists
            && lists
                .into_iter()
                .flatten()
                .any(|list| list.len() > MAX_PASSTHROUGH_NETWORKS)
        {
            self.closed = true;
            let message = format!("with TLS passthrough, an address list can have {MAX_PASSTHROUGH_NETWORKS} networks");
            return translation.warn(&Finding::error(
                Reason::LimitExceeded,
                message,
                "merge or remove some networks",
            ));
        }
        let is_unenforced = self.protected && !has_only_lists;
        if is_unenforced || !settings.tls_passthrough {
            self.closed = true;
            return translation.warn(&if is_unenforced {
                Finding::invalid("TLS passthrough cannot enforce access control", "remove one of the two")
            } else {
                Finding::invalid(
                    "TLS passthrough is not enabled",
                    "load the library ssl and set extraContext.tls_passthrough",
                )
            });
        }
        let keyword = match self.options.take().and_then(|options| options.proxy_protocol) {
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
        self.passthrough_lists = if has_only_lists {
            restrictions
        } else {
            Options::default()
        };
        let mut ignored = self.own.names();
        let lists = self.passthrough_lists.names();
        ignored.retain(|name| {
            !["tls-passthrough", "proxy-protocol", "https-redirect"].contains(&name.as_str()) && !lists.contains(name)
        });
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
}
