//! One line of the route list: the plugin's route, with the owner and the TLS state that only the host knows.

use std::sync::Arc;

use haptic_model::{Digest, Finding, ObjectRef};
use route_list::{Action, Certificate, DeclaredRoute, HttpsUse, Line, Tls};

use super::{
    declarations::{Declaration, Owner},
    metadata::ObjectFacts,
};
use crate::{lookups::certificates::Certificates, quarantine::RejectedUnit};

#[derive(Debug)]
pub struct RouteLine {
    /// The JSON object and its line break.
    pub text: String,
    pub(super) owner: Arc<Owner>,
    facts: Option<Arc<ObjectFacts>>,
    declared: Arc<DeclaredRoute>,
    /// `None` for a route that is in no map.
    declaration: Option<Arc<Declaration>>,
    presented: PresentedCertificates,
}

/// The certificates for a route's host, as far as its line depends on them.
#[derive(Debug, PartialEq)]
enum PresentedCertificates {
    None,
    Default,
    Configured(Vec<Digest>),
}

impl RouteLine {
    pub(super) fn new(
        owner: &Arc<Owner>,
        facts: Option<Arc<ObjectFacts>>,
        declared: Arc<DeclaredRoute>,
        declaration: Option<Arc<Declaration>>,
        certificates: &mut Certificates<'_>,
    ) -> Self {
        let line = Line {
            owner: facts.as_ref().map(|facts| &facts.owner),
            tls: tls(&declared, certificates),
            route: &declared.route,
        };
        let mut text = serde_json::to_string(&line).expect("a line has only texts as keys");
        text.push('\n');
        text.shrink_to_fit();
        let presented = presented_certificates(&declared, certificates);
        Self {
            text,
            owner: Arc::clone(owner),
            facts,
            declared,
            declaration,
            presented,
        }
    }

    /// Returns the line of the same route in a render with other certificates.
    pub(super) fn with_certificates(&self, certificates: &mut Certificates<'_>) -> Self {
        Self::new(
            &self.owner,
            self.facts.clone(),
            Arc::clone(&self.declared),
            self.declaration.clone(),
            certificates,
        )
    }

    pub(super) fn has_other_certificates(&self, certificates: &mut Certificates<'_>) -> bool {
        presented_certificates(&self.declared, certificates) != self.presented
    }

    pub fn object(&self) -> Option<&ObjectRef> {
        self.owner.object.as_ref()
    }

    pub(crate) fn unit(&self) -> Option<&Arc<str>> {
        self.owner.unit.as_ref()
    }

    pub(super) fn host(&self) -> &str {
        &self.declared.route.host
    }

    pub(crate) fn action(&self) -> Action {
        self.declared.route.action
    }

    pub(super) fn host_and_path(&self) -> (&str, &str) {
        (self.host(), &self.declared.route.matching.path)
    }

    /// Returns the host and the match in a few words.
    pub fn description(&self) -> String {
        self.declared.route.description()
    }

    /// Returns the exclusion of the route's entry, or `None` for a route of the configuration itself.
    pub(crate) fn rejection(&self, finding: &Finding) -> Option<RejectedUnit> {
        self.declaration.as_ref()?.rejection(&self.owner, finding)
    }
}

fn presented_certificates(declared: &DeclaredRoute, certificates: &mut Certificates<'_>) -> PresentedCertificates {
    match certificates.select(&declared.certificates, &declared.route.host) {
        None => PresentedCertificates::None,
        Some(selection) if selection.is_default => PresentedCertificates::Default,
        Some(selection) => PresentedCertificates::Configured(certificates.digests(&selection)),
    }
}

fn tls(declared: &DeclaredRoute, certificates: &mut Certificates<'_>) -> Tls {
    let host = &declared.route.host;
    let certificate = certificates.select(&declared.certificates, host).map(|selection| {
        if selection.is_default {
            Certificate::Default
        } else if certificates.all_name(&selection, host) {
            Certificate::Own
        } else {
            Certificate::Other
        }
    });
    let required = match declared.https {
        HttpsUse::Optional => false,
        HttpsUse::ByListener => certificate.is_some(),
        HttpsUse::Redirect | HttpsUse::Passthrough => true,
    };
    let passthrough = declared.https == HttpsUse::Passthrough;
    let pending = declared.names_secret && !passthrough && matches!(certificate, None | Some(Certificate::Default));
    Tls {
        certificate,
        pending,
        required,
        passthrough,
    }
}
