//! Parses annotations into options. A *table* lists the annotation keys of one controller, and maps them to options.
//! This module selects the table for each key, resolves conflicts between tables, and applies the defaults.
//!
//! Each value becomes a field of `Options` as soon as its key is read. Defaults, policies and canaries are combined on
//! those fields.

mod check_forms;
mod claims;
pub(crate) mod defaults;
pub(crate) mod enclosing;
pub(crate) mod fields;
mod forms;
mod haproxy_forms;
mod haproxy_ingress;
mod haproxytech;
mod ingress_nginx;
pub(crate) mod invalid;
mod list_source;
pub(crate) mod modsecurity;
mod nginx_snippets;
pub(crate) mod oauth;
pub(crate) mod plain;
pub(crate) mod precedence;
mod reader;
pub(crate) mod restricting;
pub(crate) mod spellings;
mod table;
#[cfg(test)]
mod tests;
pub(crate) mod unenforced;
pub(crate) mod unhandled;

use std::{collections::BTreeMap, sync::Arc};

use route_options::OptionGroup;
use serde::Deserialize;
use serde_json::Value;

pub use self::table::Table;
pub(crate) use self::{
    forms::lifetimes,
    table::{Vocabularies, vocabularies},
};
use self::{plain::PlainOptions, reader::TableReader, table::Annotation};
use crate::{
    alternatives::{Notation, tokens},
    checks::{self, CheckFamily},
    ingress::Spec,
    options::{
        CertificateMode, HttpsRedirect, OptionMap, Options, Role, Satisfy, extend_list, is_cumulative, is_on,
        option_role, restricts_access,
    },
    policies::{
        enforced::{self, Overruled},
        merge,
    },
    translation::{
        Detail, Finding, Reason, Result, Setting, Translation, annotation_field,
        settings::{
            DEFAULT_ANNOTATIONS, HSTS, HTTPS_REDIRECT, TLS_PASSTHROUGH, UNENFORCED_ACCESS_CONTROL, UnenforcedAccess,
        },
    },
};

const MAX_HEADER_BYTES: Setting<u64> = Setting::new("max_header_bytes");
/// A number of milliseconds, or a text with a unit.
const SERVER_TIMEOUT: Setting<Value> = Setting::new("server_timeout");

pub(crate) struct AnnotationInput {
    pub(crate) annotations: OptionMap,
    pub(crate) tables: Arc<Vocabularies>,
    pub(crate) origin: Origin,
    pub(crate) namespace: String,
    pub(crate) spec: Spec,
    /// The options of the setting `default_annotations`.
    pub(crate) defaults: Options,
    /// The merged options of the platform's other defaults.
    pub(crate) platform_defaults: Options,
    /// The name and the options of each enforced platform policy.
    pub(crate) enforced: Vec<(String, Options)>,
    pub(crate) settings: AnnotationSettings,
}

#[derive(PartialEq)]
pub(crate) enum Origin {
    Ingress,
    Defaults,
    /// The fields of a RoutePolicy, under the keys of the native table.
    Policy,
    /// An Ingress whose annotations are overridden by these keys of a Service.
    Service {
        name: String,
        keys: Vec<String>,
    },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AnnotationSettings {
    unenforced_access_control: UnenforcedAccess,
    max_header_bytes: u64,
    https_redirect: bool,
    hsts: String,
    server_timeout: Value,
    pub(crate) tls_passthrough: bool,
}

#[derive(Default)]
pub(crate) struct ParsedAnnotations {
    pub(crate) summary: OptionSummary,
    /// The keys that are unknown, unsupported or invalid.
    pub(crate) rejected: Vec<String>,
    findings: Vec<Finding>,
}

#[derive(Default)]
pub(crate) struct OptionSummary {
    /// The options with all defaults. `None` if the Ingress has only plain options.
    pub(crate) options: Option<Options>,
    /// The options without defaults.
    pub(crate) own: Options,
    pub(crate) plain: PlainOptions,
    /// The invalid value that fails the Ingress. The stage that declares its routes reports it.
    pub(crate) failure: Option<Finding>,
    /// Whether an option restricts access.
    pub(crate) protected: bool,
    /// Whether it keeps a check of the platform's defaults.
    pub(crate) has_platform_checks: bool,
    /// Whether a restriction cannot be enforced.
    pub(crate) closed: bool,
    /// The keys that must not be reported as unknown.
    pub(crate) handled: Vec<String>,
    /// The options that a canary's main Ingress must have too.
    pub(crate) protection: Options,
    /// The paths of the fields that set the options with references, by option.
    pub(crate) fields: BTreeMap<String, String>,
}

/// The results of the tables that have been read so far.
#[derive(Default)]
struct ParseProgress {
    parsed: ParsedAnnotations,
    accepted: Vec<String>,
    ignored: Vec<String>,
    /// The variables that the nginx snippets define.
    variables: Vec<String>,
    /// Whether an option is not a plain one.
    is_extended: bool,
}

/// Returns whether even an Ingress without annotations has options: those of a controller's library, or the defaults.
pub(crate) fn has_options_for_all(translation: &mut Translation) -> Result<bool> {
    Ok(vocabularies(translation)?.len() > 1
        || !DEFAULT_ANNOTATIONS.get(translation)?.is_empty()
        || crate::platform::has_policies(translation)?)
}

/// Reads the annotations, and reports their findings.
pub(crate) fn read(translation: &mut Translation, input: &AnnotationInput) -> Result<ParsedAnnotations> {
    let parsed = read_tables(translation, input)?;
    for finding in &parsed.findings {
        translation.warn(finding);
    }
    Ok(parsed)
}

fn read_tables(translation: &mut Translation, input: &AnnotationInput) -> Result<ParsedAnnotations> {
    let tables = input.tables_by_rank();
    let (annotations, shadowed) = table::candidates(&input.annotations, &tables);
    let fallback = table::fallback_rank(&annotations, &tables);

    // The lowest rank comes last, so that its options win.
    let mut assigned: Vec<(&Table, Vec<&Annotation<'_>>)> = Vec::new();
    for table in tables.iter().rev() {
        let own = annotations
            .iter()
            .filter(|annotation| table.reads(annotation.prefix, fallback));
        assigned.push((table, own.collect()));
    }

    let mut progress = ParseProgress {
        ignored: shadowed.into_keys().collect(),
        variables: nginx_snippets::defined_variables(translation, &assigned)?,
        ..ParseProgress::default()
    };
    progress.parsed.summary.handled.clone_from(&progress.ignored);

    let mut controller = tables.iter().copied().find(|table| !table.is_native());
    for (table, own) in assigned.into_iter().filter(|(_, own)| !own.is_empty()) {
        let Some(options) = TableReader::new(translation, input, table, &mut progress).read(&own)? else {
            continue;
        };

        if table.is_native() {
            progress.parsed.summary.plain = PlainOptions::from_native(&options, &input.annotations);
        } else {
            controller = Some(table);
        }
        progress.parsed.combine(options, table, &input.origin);
    }

    let ParseProgress {
        mut parsed,
        accepted,
        mut ignored,
        is_extended,
        ..
    } = progress;
    parsed.check_completeness(input);
    parsed.check_alternatives(input);

    ignored.sort_by_key(|key| key.to_ascii_lowercase());
    for keys in ignored.chunks(12).filter(|_| input.origin == Origin::Ingress) {
        let message = format!("annotations without effect: {}", keys.join(", "));
        let hint = "remove them; `haptic docs reference/annotations` gives the reasons";
        let finding = Finding::warning(Reason::IgnoredAnnotation, message, hint).with_detail(Detail::IgnoredKeys);
        parsed.findings.push(finding.at_annotation(&keys[0]));
    }

    if matches!(input.origin, Origin::Defaults | Origin::Policy) {
        parsed.rejected = input
            .annotations
            .keys()
            .filter(|key| !accepted.contains(key))
            .cloned()
            .collect();
    } else if controller.is_some() || input.has_operator_options() || is_extended {
        parsed.summary.apply_defaults(input, controller, &mut parsed.findings)?;
        parsed.check_cors(input);
    }
    Ok(parsed)
}

/// Returns a warning if `default_annotations` has a CA for no URL, which suggests that it is meant for those of routes.
fn unused_default_ca(defaults: &Options, own: &Options) -> Option<Finding> {
    let uses_tls = own.auth_url.as_ref().is_some_and(|url| url.starts_with("https"));
    if !uses_tls || own.auth_ca_secret.is_some() || defaults.auth_ca_secret.is_none() || defaults.auth_url.is_some() {
        return None;
    }

    let message = "auth-ca-secret of default_annotations does not apply to an Ingress with its own auth-url";
    let hint = "have the operator add the CA to the setting trusted_cas";
    Some(Finding::warning(Reason::IgnoredAnnotation, message, hint))
}

// === impl AnnotationInput ===

impl AnnotationInput {
    pub(crate) fn new(
        annotations: OptionMap,
        tables: Arc<Vocabularies>,
        namespace: &str,
        settings: AnnotationSettings,
    ) -> Self {
        Self {
            annotations,
            tables,
            origin: Origin::Ingress,
            namespace: namespace.to_owned(),
            spec: Spec::default(),
            defaults: Options::default(),
            platform_defaults: Options::default(),
            enforced: Vec::new(),
            settings,
        }
    }

    fn has_operator_options(&self) -> bool {
        !self.defaults.is_empty() || !self.platform_defaults.is_empty() || !self.enforced.is_empty()
    }

    /// Returns the tables that may read the keys. A RoutePolicy has only native ones.
    fn tables_by_rank(&self) -> Vec<&Table> {
        let mut tables: Vec<_> = self.tables.values().collect();
        tables.retain(|table| table.is_native() || self.origin != Origin::Policy);
        tables.sort_by_key(|table| table.rank());
        tables
    }

    /// Returns the path of the field that has a key. The keys of a Service and of the defaults are in other objects.
    fn field(&self, key: &str) -> Option<String> {
        match &self.origin {
            Origin::Policy => Some(fields::option_path(key)),
            Origin::Defaults => None,
            Origin::Service { keys, .. } if keys.iter().any(|own| own == key) => None,
            Origin::Ingress | Origin::Service { .. } => Some(annotation_field(key)),
        }
    }
}

// === impl ParsedAnnotations ===

impl ParsedAnnotations {
    /// Closes the routes if the options of a request check are incomplete or contradictory. It adds no finding if an
    /// invalid option has already closed them.
    fn check_completeness(&mut self, input: &AnnotationInput) {
        let label = |option: &str| match input.origin {
            Origin::Policy => fields::option_path(option),
            _ => format!("{}{option}", fields::PREFIX),
        };
        let Some((option, problem)) = checks::find_problem(&self.summary.own, &input.defaults, label) else {
            return;
        };
        if !self.summary.closed && !matches!(input.origin, Origin::Service { .. }) {
            let hint = "`haptic docs authentication` lists the options of each check";
            let field = input.field(&format!("{}{option}", fields::PREFIX));
            self.findings.push(Finding::invalid(problem, hint).at_optional(field));
        }
        self.summary.closed = true;
    }

    /// Closes the routes if a bearer token skips a restriction of the login, or the reverse.
    fn check_alternatives(&mut self, input: &AnnotationInput) {
        if self.summary.closed {
            return;
        }
        let notation = match input.origin {
            Origin::Policy => Notation::Policy,
            _ => Notation::Annotations,
        };
        let Some(bypass) = tokens::find_bypass(&self.summary.own, notation) else {
            return;
        };

        self.summary.closed = true;
        if !matches!(input.origin, Origin::Service { .. }) {
            let field = input.field(&format!("{}{}", fields::PREFIX, bypass.option));
            self.findings.push(bypass.finding.at_optional(field));
        }
    }

    /// Warns about `haptic.rs/cors-*` annotations if the option `cors` is not set.
    fn check_cors(&mut self, input: &AnnotationInput) {
        let is_unset = input.origin == Origin::Ingress
            && self
                .summary
                .options
                .as_ref()
                .is_some_and(|options| options.cors.is_none());
        if let Some(key) = input
            .annotations
            .keys()
            .find(|key| is_unset && key.starts_with("haptic.rs/cors-"))
        {
            let message = format!("{key} has no effect, because CORS is off");
            self.findings.push(
                Finding::warning(Reason::IgnoredAnnotation, message, "set haptic.rs/cors to true").at_annotation(key),
            );
        }
    }

    fn combine(&mut self, mut options: Options, table: &Table, origin: &Origin) {
        let own = &mut self.summary.own;
        for name in own.conflicts(&options) {
            if is_cumulative(&name) {
                options.accumulate(&name, own);
            } else if *origin == Origin::Ingress && restricts_access(&name) {
                let message = format!(
                    "annotations of two controllers set {name} differently, and only the one under {} applies",
                    table.prefix()
                );
                let finding = Finding::warning(Reason::IgnoredAnnotation, message, "remove one of them");
                self.findings.push(finding.with_detail(Detail::ConflictingKeys));
            }
        }
        own.overlay(options);
    }
}

// === impl OptionSummary ===

impl OptionSummary {
    /// Computes the effective options. In rising precedence, they come from the controller's defaults, the operator's
    /// settings, `default_annotations`, the platform's other defaults, the object itself, and the enforced policies.
    fn apply_defaults(
        &mut self,
        input: &AnnotationInput,
        controller: Option<&Table>,
        findings: &mut Vec<Finding>,
    ) -> Result<()> {
        let mut options = Options::default();
        controller.map_or(Ok(()), |table| options.set_all(&table.defaults))?;
        if input.settings.https_redirect {
            options.https_redirect = Some(HttpsRedirect::Always);
        }
        if !input.settings.hsts.is_empty() {
            options.hsts = Some(input.settings.hsts.clone());
        }
        let defaults = self.select_defaults(input, findings);
        self.plain.add_defaults(&defaults);

        // The default authentication still sets its headers, so a client's own must still be removed.
        extend_list(
            defaults.auth_response_headers.as_ref(),
            &mut self.own.auth_response_headers,
        );
        let mut own = self.own.clone();
        // As in ingress-nginx, the snippets of the Ingress come before those of the defaults.
        let server = own.server_block.as_mut().zip(defaults.server_block.clone());
        for (first, second) in server
            .into_iter()
            .chain(own.location_block.as_mut().zip(defaults.location_block.clone()))
        {
            first.append(second);
        }
        haproxytech::add_global_rules(&defaults, &mut own, findings);
        options.overlay(defaults);
        options.overlay(own);
        self.enforce(input, &mut options, findings);
        if (!input.settings.hsts.is_empty() || self.own.hsts.is_some()) && options.like_nginx.is_some() {
            options.hsts_behind_proxy = Some(true);
        }
        self.protected = options.restricts_access()
            || options.has_fixed_denial()
            || self.has_platform_checks
            || input.enforced.iter().any(|(_, outer)| outer.restricts_access());
        if is_on(options.canary) {
            self.find_protection(&options);
        }
        self.options = Some(options);
        Ok(())
    }

    /// Returns the operator's defaults that the object does not replace. Their checks are declared once for all routes.
    fn select_defaults(&mut self, input: &AnnotationInput, findings: &mut Vec<Finding>) -> Options {
        let mut selected = input.platform_defaults.clone();
        merge::remove_replaced(&mut selected, &self.own);
        self.has_platform_checks = !CheckFamily::from_options(&selected).is_empty();
        selected.retain(|name| CheckFamily::for_option(name).is_none());

        let mut defaults = input.defaults.clone();
        if self.own.auth_url.is_some() && input.origin == Origin::Ingress {
            findings.extend(unused_default_ca(&defaults, &self.own));
        }
        if self.own.auth_url.is_some() || selected.auth_url.is_some() || self.own.default_auth == Some(false) {
            defaults.retain(|name| !OptionGroup::ExternalAuth.contains(name));
        }
        if !CheckFamily::from_options(&defaults).is_empty() {
            defaults.retain(|name| CheckFamily::for_option(name).is_none());
            defaults.default_checks = Some(true);
        }

        defaults.overlay(selected);
        defaults
    }

    /// Makes the enforced policies win, and reports what the object loses of its own options.
    fn enforce(&mut self, input: &AnnotationInput, options: &mut Options, findings: &mut Vec<Finding>) {
        let own_names = self.own.names();
        for Overruled { option, description } in enforced::apply_to_options(options, &input.enforced) {
            if input.origin == Origin::Ingress && option.is_none_or(|option| own_names.contains(&option)) {
                let message = format!("the Ingress is served without {description}");
                findings.push(Finding::warning(Reason::IgnoredAnnotation, message, "remove it"));
            }
        }

        for (_, outer) in &input.enforced {
            let names = outer.names();
            self.plain
                .overlay(&options.only(|name| names.iter().any(|enforced| enforced == name)));
        }
    }

    fn find_protection(&mut self, options: &Options) {
        self.protection = self
            .own
            .only(|name| matches!(option_role(name), Some(Role::Restriction | Role::Switch)));
        if !self.protection.is_empty() {
            self.protection.satisfy = options.satisfy.or(Some(Satisfy::All));
        }
        if self.protection.client_ca_secret.is_some() {
            self.protection
                .client_certificate
                .get_or_insert(CertificateMode::Required);
        }
    }
}

// === impl AnnotationSettings ===

impl AnnotationSettings {
    pub(crate) fn read(translation: &mut Translation) -> Result<Self> {
        Ok(Self {
            unenforced_access_control: UNENFORCED_ACCESS_CONTROL.value(translation)?,
            max_header_bytes: MAX_HEADER_BYTES.value(translation)?,
            https_redirect: HTTPS_REDIRECT.value(translation)?,
            hsts: HSTS.value(translation)?,
            server_timeout: SERVER_TIMEOUT.value(translation)?,
            tls_passthrough: TLS_PASSTHROUGH.value(translation)?,
        })
    }
}
