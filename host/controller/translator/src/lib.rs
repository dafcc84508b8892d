//! Translates Ingresses, annotations, RoutePolicies and Gateway API into the route model, for the bundled libraries.
//!
//! `stages.rs` has the table of all stages. `README.md` describes how they work together.

mod address_lists;
mod alternatives;
mod annotations;
mod backends;
mod checks;
mod closing;
mod connections;
mod dependencies;
mod destinations;
mod direct;
mod entries;
mod fixed_responses;
mod gateway;
mod hook_rules;
mod ingress;
mod isolation;
mod listed;
mod operator_names;
mod options;
mod platform;
mod policies;
mod secrets;
mod selectors;
mod services;
mod stages;
#[cfg(test)]
mod tests;
mod translation;
mod trusted_cas;

use haptic_model::translation::{Report, ShortcutRules, TranslationError, TranslationHost, Translator};

pub use self::{
    annotations::{
        Table,
        modsecurity::ModSecurityMode,
        precedence::{KeyResolution, resolve_keys},
    },
    ingress::{declarations::outline::IngressOutline, trust::VerifiedServer},
    isolation::MissingValues,
    listed::ORIGINS_SETTING,
    stages::snippets::{Snippet, stage_snippets},
};
#[cfg(feature = "fuzzing")]
pub use crate::translation::testing::run_in_world;
use crate::{
    hook_rules::{BackendRules, FrontendRules, Rules, StageRules},
    secrets::TextRequest,
    translation::run,
};

/// The translator that the binary registers.
pub struct BundledTranslator;

type Function = fn(&str, &mut dyn TranslationHost) -> Result<String, TranslationError>;

/// The functions behind the macros of the libraries.
const FUNCTIONS: [(&str, Function); 13] = [
    ("haptic_route", |input, host| run(entries::declare, input, host)),
    ("haptic_backend", |input, host| {
        run(backends::declaration::declare_for_template, input, host)
    }),
    ("haptic_service_servers", |input, host| {
        run(backends::service_servers::list, input, host)
    }),
    ("haptic_tcp_service", |input, host| {
        run(connections::encode_tcp_service, input, host)
    }),
    ("haptic_server_address", |input, host| {
        run(operator_names::complete, input, host)
    }),
    ("haptic_stored_text", |input, host| run(TextRequest::read, input, host)),
    ("haptic_joined_pem", |input, host| run(TextRequest::join, input, host)),
    ("haptic_private_networks", |input, host| {
        run(|_, ()| Ok(destinations::PRIVATE_NETWORKS), input, host)
    }),
    ("haptic_direct_frontend", |input, host| {
        run(direct::declare_frontend, input, host)
    }),
    ("haptic_engine_call", |input, host| {
        run(|_, rules: StageRules| Ok(rules.call()), input, host)
    }),
    ("haptic_connection_settings", |input, host| {
        run(|_, rules: BackendRules| Ok(rules.connection_settings()), input, host)
    }),
    ("haptic_logging", |input, host| {
        run(|_, rules: FrontendRules| Ok(rules.logging()), input, host)
    }),
    ("haptic_count_log_formats", |input, host| {
        run(|_, rules: Rules| Ok(rules.count_log_formats()), input, host)
    }),
];

impl Translator for BundledTranslator {
    fn has_function(&self, name: &str) -> bool {
        name.starts_with(stages::PREFIX) || FUNCTIONS.iter().any(|(known, _)| *known == name)
    }

    fn run(&self, function: &str, input: &str, host: &mut dyn TranslationHost) -> Result<String, TranslationError> {
        match FUNCTIONS.iter().find(|(known, _)| *known == function) {
            Some((_, function)) => function(input, host),
            None => stages::run(function, input, host),
        }
    }

    fn replaces_plugin(&self, name: &str) -> bool {
        matches!(name, "routes" | "gateway-api")
    }

    fn shortcut_rules(&self, reports: &[Report]) -> Option<Box<dyn ShortcutRules>> {
        Some(Box::new(direct::DirectHosts::from_reports(reports)?))
    }
}

/// Lets a value omit a field, which saves a template the time to read it.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
