//! One line of the route list: the route from the maps, with its owner and its TLS state.

use std::{
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    sync::Arc,
};

use haptic_model::{Digest, Finding, Framer, ObjectRef};
use route_list::{Action, Certificate, DeclaredRoute, HttpsUse, Line, Route, Tls};

use super::{
    declarations::{Declaration, Owner},
    host_owners::HostOwners,
    metadata::ObjectFacts,
};
use crate::{lookups::certificates::Certificates, quarantine::RejectedUnit};

#[derive(Debug)]
pub struct RouteLine {
    /// The JSON object and its line break.
    pub text: String,
    /// Copies of two fields, so that a scan of all lines follows no further pointer.
    pub(crate) host_hash: u64,
    action: Action,
    pub(super) owner: Arc<Owner>,
    facts: Option<Arc<ObjectFacts>>,
    declared: Arc<DeclaredRoute>,
    /// `None` for a route that is in no map.
    declaration: Option<Arc<Declaration>>,
    presented: PresentedCertificates,
    /// The owner of its host, if it is a guest there.
    host_namespace: Option<Arc<str>>,
}

/// The digests of the certificates for a route's host, and whether they are the default ones.
type PresentedCertificates = Option<(Vec<Digest>, bool)>;

impl RouteLine {
    pub(super) fn new(
        owner: &Arc<Owner>,
        facts: Option<Arc<ObjectFacts>>,
        declared: Arc<DeclaredRoute>,
        declaration: Option<Arc<Declaration>>,
        host_namespace: Option<Arc<str>>,
        certificates: &mut Certificates<'_>,
    ) -> Self {
        let line = Line {
            owner: facts.as_ref().map(|facts| &facts.owner),
            host_namespace: host_namespace.as_deref(),
            tls: tls(&declared, certificates),
            route: &declared.route,
        };
        let mut text = serde_json::to_string(&line).expect("a line has only texts as keys");
        text.push('\n');
        text.shrink_to_fit();
        let presented = presented_certificates(&declared, certificates);
        Self {
            text,
            host_hash: hash_host(&declared.route.host),
            action: declared.route.action,
            owner: Arc::clone(owner),
            facts,
            declared,
            declaration,
            presented,
            host_namespace,
        }
    }

    /// Returns the line of the same route in a render with other certificates or owners of hosts.
    pub(super) fn refreshed(&self, host_owners: &HostOwners, certificates: &mut Certificates<'_>) -> Self {
        Self::new(
            &self.owner,
            self.facts.clone(),
            Arc::clone(&self.declared),
            self.declaration.clone(),
            host_owners.host_of(self.object(), &self.declared.route).cloned(),
            certificates,
        )
    }

    /// Returns the line with which validators review a route that is not served. A loser of a conflict has the action
    /// that it would have as the winner.
    pub(super) fn as_skipped(&self, certificates: &mut Certificates<'_>) -> Self {
        let mut declared = DeclaredRoute::clone(&self.declared);
        declared.route.skipped = true;
        declared.route.action = declared.action_as_winner.unwrap_or(declared.route.action);
        Self::new(
            &self.owner,
            self.facts.clone(),
            Arc::new(declared),
            self.declaration.clone(),
            self.host_namespace.clone(),
            certificates,
        )
    }

    /// Adds the object, the host and the match to the key of a violation.
    pub(crate) fn identify(&self, key: &mut Framer) {
        if let Some(object) = self.object() {
            for part in [&object.kind, &object.namespace, &object.name] {
                key.field(&**part);
            }
        }

        let Route {
            host,
            matching,
            listener,
            ..
        } = &self.declared.route;
        key.field(host);
        key.field(serde_json::to_string(matching).expect("a match has only texts as keys"));
        // Only the listener distinguishes the configuration's own routes.
        if let Some(listener) = listener.as_ref().filter(|_| self.object().is_none()) {
            key.field(&listener.name);
        }
    }

    pub(super) fn has_other_certificates(&self, certificates: &mut Certificates<'_>) -> bool {
        presented_certificates(&self.declared, certificates) != self.presented
    }

    pub(super) fn has_other_host_owner(&self, host_owners: &HostOwners) -> bool {
        host_owners.host_of(self.object(), &self.declared.route) != self.host_namespace.as_ref()
    }

    pub fn object(&self) -> Option<&ObjectRef> {
        self.owner.object.as_ref()
    }

    pub(crate) fn unit(&self) -> Option<&Arc<str>> {
        self.owner.unit.as_ref()
    }

    pub(crate) fn host(&self) -> &str {
        &self.declared.route.host
    }

    pub(crate) fn action(&self) -> Action {
        self.action
    }

    pub(super) fn host_and_path(&self) -> (&str, &str) {
        (self.host(), &self.declared.route.matching.path)
    }

    /// Returns the match as exceptions name it, such as `prefix /admin with method POST`.
    pub(crate) fn match_text(&self) -> String {
        self.declared.route.matching.to_string()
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

pub(crate) fn hash_host(host: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(host)
}

fn presented_certificates(declared: &DeclaredRoute, certificates: &mut Certificates<'_>) -> PresentedCertificates {
    let selection = certificates.select(&declared.certificates, &declared.route.host)?;
    Some((certificates.digests(&selection), selection.is_default))
}

fn tls(declared: &DeclaredRoute, certificates: &mut Certificates<'_>) -> Tls {
    let host = &declared.route.host;
    let selection = certificates.select(&declared.certificates, host);
    let valid = selection
        .as_ref()
        .is_some_and(|selection| certificates.all_name(selection, host));
    let certificate = selection.map(|selection| {
        if selection.is_default {
            Certificate::Default
        } else if valid {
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
        valid,
        hosts: declared.tls_hosts.clone(),
        pending,
        required,
        passthrough,
    }
}
