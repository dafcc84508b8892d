//! The settings with which the responses of an authentication service are reused.
//!
//! They are variables of the subrequest's block, with names that no snippet can spell. Unlike an unknown field, an
//! unknown variable fails no request, and an Ingress may have ingress-nginx's keys for a cache before an upgrade.

use std::time::Duration;

use super::{ExternalAuth, Policy};

const KEY: &str = "cache-key";
const LIFETIMES: &str = "cache-lifetimes";
/// The variable of a policy that differs between the routes of one object.
const ROUTE: &str = "cache-route";

#[derive(Clone, Copy)]
pub struct AuthCacheSettings<'a> {
    /// It may contain variables.
    pub key: &'a str,
    /// `STATUS=MILLISECONDS`, separated by commas.
    lifetimes: &'a str,
}

fn find<'a>(variables: &'a [[String; 2]], name: &str) -> Option<&'a str> {
    let [_, value] = variables.iter().find(|[own, _]| own == name)?;
    Some(value)
}

// === impl AuthCacheSettings ===

impl AuthCacheSettings<'_> {
    /// Returns `None` if a response with this status is not reused.
    pub fn lifetime(self, status: u16) -> Option<Duration> {
        let mut pairs = self.lifetimes.split(',').filter_map(|pair| pair.split_once('='));
        let (_, milliseconds) = pairs.find(|(own, _)| own.parse() == Ok(status))?;
        milliseconds.parse().ok().map(Duration::from_millis)
    }
}

// === impl ExternalAuth ===

impl ExternalAuth {
    pub fn cache(&self) -> Option<AuthCacheSettings<'_>> {
        let variables = &self.block.as_ref()?.auth_set;
        Some(AuthCacheSettings {
            key: find(variables, KEY)?,
            lifetimes: find(variables, LIFETIMES)?,
        })
    }

    /// Each lifetime is a status and a number of milliseconds.
    pub fn set_cache(&mut self, key: &str, lifetimes: &[(u16, u64)]) {
        let lifetimes: Vec<_> = lifetimes
            .iter()
            .map(|(status, milliseconds)| format!("{status}={milliseconds}"))
            .collect();

        let variables = &mut self.block.get_or_insert_default().auth_set;
        variables.push([KEY.to_owned(), key.to_owned()]);
        variables.push([LIFETIMES.to_owned(), lifetimes.join(",")]);
    }
}

// === impl Policy ===

impl Policy {
    /// Returns whether the text of this policy belongs to a single route, so that it can separate the routes' caches.
    pub fn names_its_route(&self) -> bool {
        find(&self.variables, ROUTE).is_some()
    }

    pub(crate) fn has_auth_cache(&self) -> bool {
        let outer = self.guards.iter().flat_map(|guard| &guard.auth);
        outer.chain(&self.auth).any(|auth| auth.cache().is_some())
    }

    pub(crate) fn name_route(&mut self, identifier: String) {
        self.variables.push([ROUTE.to_owned(), identifier]);
    }
}
