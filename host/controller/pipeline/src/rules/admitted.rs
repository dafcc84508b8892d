//! The violations that block nothing.

use std::{collections::HashSet, sync::Arc};

use haptic_model::{Finding, traits::Now};

use crate::routes::RouteLine;

pub(super) struct AdmittedViolation {
    pub(super) plugin: Arc<str>,
    pub(super) route: Option<Arc<RouteLine>>,
    pub(super) is_about_list: bool,
    pub(super) reason: AdmissionReason,
}

pub(super) enum AdmissionReason {
    /// The names of the exceptions that cover it, and when the first of them ends.
    Exceptions { names: Vec<Arc<str>>, end: Option<Now> },
    /// Its rule is audited or tolerates it.
    Warning(Box<Finding>),
}

/// Such violations with their summaries, so that a run that changes none of them does not visit them.
#[derive(Default)]
pub(super) struct AdmittedViolations {
    pub(super) all: Vec<Arc<AdmittedViolation>>,
    pub(super) host_hashes: HashSet<u64>,
    pub(super) used_exceptions: HashSet<Arc<str>>,
    pub(super) warnings: Vec<Finding>,
    /// When the first of their exceptions ends.
    pub(super) end: Option<Now>,
}

impl AdmittedViolation {
    pub(super) fn end(&self) -> Option<Now> {
        match &self.reason {
            AdmissionReason::Exceptions { end, .. } => *end,
            AdmissionReason::Warning(_) => None,
        }
    }
}

impl FromIterator<Arc<AdmittedViolation>> for AdmittedViolations {
    fn from_iter<I: IntoIterator<Item = Arc<AdmittedViolation>>>(violations: I) -> Self {
        let mut admitted = Self::default();
        for violation in violations {
            match &violation.reason {
                AdmissionReason::Exceptions { names, .. } => admitted.used_exceptions.extend(names.iter().cloned()),
                AdmissionReason::Warning(warning) => admitted.warnings.push(Finding::clone(warning)),
            }
            admitted
                .host_hashes
                .extend(violation.route.as_ref().map(|route| route.host_hash));
            admitted.all.push(violation);
        }

        admitted.end = admitted.all.iter().filter_map(|violation| violation.end()).min();
        admitted
    }
}
