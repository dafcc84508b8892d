//! Finds the path patterns that overlap a protected prefix, but lack some of its access control or limits.
//!
//! A pattern without any access control is not reported here. The map entry of the protected prefix reports it.

use std::collections::BTreeSet;

use crate::translation::{Collection, Finding, Reason, Result, Translation};
use route_model::{CLOSED_BACKEND, Match, PathType, Restrictions, Target, Winner, text};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{RouteScope, neighbours::Comparison};

/// The prefixes with access control or a limit, by listener, host and path with a final slash.
const PREFIXES: Collection<(String, String, String), Prefix> = Collection::new("_gateway-guarded-prefixes");

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Prefix {
    route: String,
    protection: Protection,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Pattern {
    text: String,
    /// The pairs of a listener and a host name.
    #[serde(rename = "places")]
    listener_hosts: Vec<[String; 2]>,
    prefixes: Vec<String>,
    protection: Protection,
}

/// What the targets of a rule enforce.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Protection {
    /// The restrictions of each target that has access control.
    restrictions: Vec<Restrictions>,
    limits: BTreeSet<Limits>,
}

/// The limits of one target.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Limits {
    /// A digest for each limit of requests or connections.
    counters: BTreeSet<String>,
    /// The body size and the bandwidth. 0 is unlimited.
    sizes: [u64; 2],
}

// === impl RouteScope ===

impl RouteScope<'_> {
    /// Emits the patterns of a rule, and its prefixes if it has access control or a limit.
    pub(super) fn publish_restrictions(&self, translation: &mut Translation, matches: &[Match], targets: &[Target]) {
        let protection = Protection::from_targets(targets);
        let listener_hosts = self.listener_hosts();
        for matching in matches.iter().filter(|matching| matching.kind == PathType::Prefix) {
            let stem = matching.path.trim_end_matches('/');
            let prefixes = matching.named_prefixes();
            if let Some(text) = matching.path_pattern().filter(|_| !prefixes.is_empty()) {
                let listener_hosts = listener_hosts.clone();
                let protection = protection.clone();
                let pattern = Pattern {
                    text: text.to_owned(),
                    listener_hosts,
                    prefixes,
                    protection,
                };
                self.route
                    .request_comparison(translation, &Comparison::Pattern(pattern));
            }
            for [listener, host] in listener_hosts
                .iter()
                .filter(|_| !stem.is_empty() && !protection.is_empty())
            {
                let prefix = Prefix {
                    route: self.name.clone(),
                    protection: protection.clone(),
                };
                PREFIXES.emit(translation, (listener, host, format!("{stem}/")), &prefix);
            }
        }
    }

    /// Returns the pairs of a listener and a host name.
    pub(super) fn listener_hosts(&self) -> Vec<[String; 2]> {
        self.group
            .iter()
            .flat_map(|attachment| {
                attachment
                    .hosts
                    .iter()
                    .map(|host| [attachment.listener.clone(), host.clone()])
            })
            .collect()
    }
}

// === impl Pattern ===

impl Pattern {
    /// Compares the pattern with the prefixes of all routes.
    pub(super) fn conflicts(&self, translation: &mut Translation) -> Result<Vec<Finding>> {
        let mut messages = Vec::new();
        for [listener, host] in &self.listener_hosts {
            if PREFIXES.first_shared(translation, (listener, host))?.is_none() {
                continue;
            }
            for path in &self.prefixes {
                let prefixes = PREFIXES.all(translation, (listener, host, path))?;
                messages.extend(prefixes.iter().filter_map(|prefix| self.conflict_with(prefix, path)));
            }
        }
        let hint = "attach the prefix's policies to the pattern too, or use an exact path or a longer prefix";
        Ok(messages
            .into_iter()
            .map(|message| Finding::warning(Reason::RouteConflict, message, hint))
            .collect())
    }

    fn conflict_with(
        &self,
        Prefix {
            route,
            protection: other,
        }: &Prefix,
        path: &str,
    ) -> Option<String> {
        let own = &self.protection;
        let text = &self.text;
        let path = path.trim_end_matches('/');
        let winners = own.restrictions.iter().flat_map(|own| {
            other
                .restrictions
                .iter()
                .map(|restrictions| own.against_prefix(restrictions))
        });
        match if other.restrictions.is_empty() {
            Winner::Pattern
        } else {
            winners.max()?
        } {
            Winner::Pattern
                if own
                    .limits
                    .iter()
                    .all(|own| other.limits.iter().all(|limit| own.include(limit))) =>
            {
                None
            }
            Winner::Pattern => Some(format!(
                "the pattern {text} takes requests from the prefix {path} of {route}, whose limits do not apply to them"
            )),
            Winner::Prefix => Some(format!(
                "the pattern {text} gets no requests under the prefix {path} of {route}, which has stricter access control"
            )),
            Winner::Neither => Some(format!(
                "the requests for the pattern {text} get 400 under the prefix {path} of {route}, because each has access \
                 control that the other lacks"
            )),
        }
    }
}

// === impl Protection ===

impl Protection {
    fn from_targets(targets: &[Target]) -> Self {
        let mut restrictions: Vec<_> = targets
            .iter()
            .filter(|target| target.restricts_access())
            .map(Restrictions::from_target)
            .collect();
        restrictions.dedup();
        // A closed rule lets no request through, whatever its limits are.
        let served = targets.iter().filter(|target| target.backend != CLOSED_BACKEND);
        Self {
            restrictions,
            limits: served.map(Limits::from_target).collect(),
        }
    }

    fn is_empty(&self) -> bool {
        self.restrictions.is_empty() && self.limits.iter().all(|limits| *limits == Limits::default())
    }
}

// === impl Limits ===

impl Limits {
    fn from_target(
        Target {
            policy,
            checks,
            filters,
            ..
        }: &Target,
    ) -> Self {
        let local = policy
            .guards
            .iter()
            .flat_map(|access| &access.limits)
            .chain(&policy.limits);
        let local = local.map(|limits| text::digest(&json!(limits).to_string(), 16));
        let shared = checks
            .iter()
            .filter(|check| check.name == "rate-limit")
            .map(|check| check.id.clone());
        Self {
            counters: local.chain(shared).collect(),
            sizes: [filters.body.unwrap_or(0), policy.bandwidth],
        }
    }

    /// Returns whether these limits are at least as strict as `other`: they have all its counters, and no larger size.
    fn include(&self, other: &Self) -> bool {
        let is_within = |(own, other): (&u64, u64)| other == 0 || (1..=other).contains(own);
        self.counters.is_superset(&other.counters) && self.sizes.iter().zip(other.sizes).all(is_within)
    }
}
