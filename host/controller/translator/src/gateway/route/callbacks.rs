//! Finds the hosts on which the redirect path (callback) of a login matches no route that has this login.

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{
    Collection, Finding, Translation,
    callbacks::{self, match_length},
    policies::Effect,
};
use route_model::Match;
use serde::{Deserialize, Serialize};

use super::{Route, RouteScope, neighbours::Comparison};
use crate::gateway::permissions::with_wildcards;

/// The set of the redirect paths that a route with their login matches, by listener, login and host.
const COVERED: Collection<(String, String, String), bool> = Collection::new("_gateway-covered-callbacks");

/// The redirect path of a login on one host.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Callback {
    listener: String,
    login: String,
    host: String,
    path: String,
    /// Whether the login is the route's own, so that a more specific route may lack it.
    is_own: bool,
}

/// Reports each cookie domain that covers none of the hosts with its login.
pub(super) fn report_cookie_domains(translation: &mut Translation, domains: &BTreeMap<String, BTreeSet<String>>) {
    for (domain, hosts) in domains {
        if let Some(finding) = callbacks::foreign_cookie_domain(domain, hosts.iter().map(String::as_str)) {
            translation.warn(&finding);
        }
    }
}

// === impl Callback ===

impl Callback {
    pub(super) fn problem(&self, translation: &mut Translation) -> Option<Finding> {
        let Self {
            listener,
            login,
            host,
            path,
            ..
        } = self;
        // The hosts of a route without host names are unknown, so a match on any host of the listener counts.
        let is_covered = if host.is_empty() {
            COVERED.contains(translation, (listener, login))
        } else {
            with_wildcards(host)
                .chain([String::new()])
                .any(|name| COVERED.contains(translation, (listener, login, name)))
        };
        (!is_covered).then(|| callbacks::uncovered(path))
    }
}

// === impl Route ===

impl Route<'_> {
    pub(super) fn publish_callbacks(
        &self,
        translation: &mut Translation,
        callbacks: BTreeMap<Callback, Option<usize>>,
    ) {
        for (callback, length) in callbacks {
            if let Some(length) = length {
                COVERED.insert(translation, (&callback.listener, &callback.login, &callback.host));
                if callback.is_own {
                    let Callback {
                        listener,
                        login,
                        host,
                        path,
                        ..
                    } = callback;
                    let callback = callbacks::Callback {
                        login,
                        listener: Some(listener),
                        host,
                        path,
                    };
                    callback.cover(translation, length);
                    self.request_comparison(translation, &Comparison::CoveredCallback(callback));
                }
            } else {
                self.request_comparison(translation, &Comparison::Callback(callback));
            }
        }
    }
}

// === impl RouteScope ===

impl RouteScope<'_> {
    /// Records, for each login of a rule, whether the rule's matches cover the login's redirect path.
    pub(crate) fn add_callbacks(&mut self, effect: &Effect, matches: &[Match]) {
        for [login, path] in &effect.callbacks {
            let length = match_length(matches, path);
            let is_own = effect.own_login.as_ref() == Some(login);
            for [listener, host] in self.listener_hosts() {
                if let Some(domain) = &effect.cookie_domain {
                    self.used
                        .cookie_domains
                        .entry(domain.clone())
                        .or_default()
                        .insert(host.clone());
                }
                let callback = Callback {
                    listener,
                    login: login.clone(),
                    host,
                    path: path.clone(),
                    is_own,
                };
                let longest = self.used.callbacks.entry(callback).or_default();
                *longest = length.max(*longest);
            }
        }
    }
}
