//! Finds the OIDC logins that cannot finish, because their redirect path is routed to a route without that login.

use std::collections::BTreeSet;

use route_model::{Match, PathType};
use serde::{Deserialize, Serialize};

use crate::translation::{Collection, Finding, Reason, Result, Translation};

/// The length of each match of a route for a login's redirect path, by login, listener and host.
const ROUTE_LENGTHS: Collection<(String, String, String), usize> = Collection::new("_route-callback-lengths");

/// The same for Ingresses, whose listener is empty.
const INGRESS_LENGTHS: Collection<(String, String, String), usize> = Collection::new("_ingress-callback-lengths");

const HINT: &str = "choose another redirect path, or give that route the same RoutePolicy";

/// The redirect path of a login on one host.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Callback {
    /// The ID of the check.
    pub(crate) login: String,
    /// `None` for an Ingress.
    pub(crate) listener: Option<String>,
    pub(crate) host: String,
    pub(crate) path: String,
}

/// Returns a finding if a login's cookie domain has none of a route's hosts. An empty host stands for any.
pub(crate) fn foreign_cookie_domain<'a>(domain: &str, mut hosts: impl Iterator<Item = &'a str>) -> Option<Finding> {
    let suffix = format!(".{}", domain.trim_start_matches('.').to_ascii_lowercase());
    let may_be_inside = |host: &str| {
        host.is_empty()
            || format!(".{host}").ends_with(&suffix)
            || host.strip_prefix('*').is_some_and(|parent| suffix.ends_with(parent))
    };
    if hosts.any(may_be_inside) {
        return None;
    }
    let message =
        format!("the cookie domain {domain} of the OIDC login covers none of the hosts, so they share no session");
    Some(Finding::warning(
        Reason::InvalidValue,
        message,
        "name a parent domain of the hosts, or remove the cookie domain",
    ))
}

/// Returns the finding for a login whose redirect path is not among the paths that have the login.
pub(crate) fn uncovered(path: &str) -> Finding {
    let message = format!("no path with the OIDC login covers its redirect path {path}, so a login may not finish");
    let hint = "add that path, or choose a redirect path below one of the existing paths";
    Finding::warning(Reason::InvalidValue, message, hint)
}

/// Returns the length of the most specific match for a path. An exact or regex match counts as longer than the path,
/// because no prefix can win over it.
pub(crate) fn match_length<'a>(matches: impl IntoIterator<Item = &'a Match>, path: &str) -> Option<usize> {
    let length = |matching: &Match| match matching.kind {
        PathType::Prefix | PathType::Begin => matching.path.trim_end_matches('/').len(),
        PathType::Default | PathType::Root => 0,
        PathType::Exact | PathType::Regex => path.len() + 1,
    };
    matches
        .into_iter()
        .filter(|matching| matching.may_take(path))
        .map(length)
        .max()
}

// === impl Callback ===

impl Callback {
    /// Returns the collection that records the length of each match for a login's redirect path. Ingresses have their
    /// own, because it is read before Gateway API routes are rendered.
    fn collection(&self) -> Collection<(String, String, String), usize> {
        if self.listener.is_some() {
            ROUTE_LENGTHS
        } else {
            INGRESS_LENGTHS
        }
    }

    fn key(&self) -> (&str, &str, &str) {
        (&self.login, self.listener.as_deref().unwrap_or_default(), &self.host)
    }

    /// Records that a route with the login matches the redirect path. `length` comes from [`match_length`].
    pub(crate) fn cover(&self, translation: &mut Translation, length: usize) {
        self.collection().emit(translation, self.key(), &length);
    }

    /// Warns if a route without the login matches the redirect path more specifically than all routes with it. It must
    /// run in a later unit than [`Self::cover`].
    pub(crate) fn report_if_taken(&self, translation: &mut Translation) -> Result<()> {
        let Self {
            listener, host, path, ..
        } = self;
        let longest = self
            .collection()
            .all(translation, self.key())?
            .into_iter()
            .max()
            .unwrap_or_default();
        if longest > path.len() {
            return Ok(());
        }
        let scope = listener
            .as_ref()
            .map_or(host.clone(), |listener| format!("{listener}|{host}|"));
        let ends = path
            .match_indices('/')
            .map(|(end, _)| end)
            .chain([path.len()])
            .filter(|end| *end > longest);
        let mut prefixes: BTreeSet<_> = ends.map(|end| format!("{scope}{}/", &path[..end])).collect();
        let message =
            format!("another route takes the redirect path {host}{path} of the OIDC login, so no login can finish");
        let finding = Finding::warning(Reason::RouteConflict, message, HINT);
        if listener.is_some() {
            prefixes.insert(format!("{scope}{path}/?"));
            translation.warn_while_entry(&finding, "routes.map", &prefixes);
        } else {
            // A prefix of the text has no final slash.
            let starts: Vec<_> = prefixes
                .iter()
                .map(|key| key.trim_end_matches('/').to_owned())
                .collect();
            prefixes.extend(starts);
            translation.warn_while_entry(&finding, "path-prefix.map", &prefixes);
            translation.warn_while_entry(&finding, "path-exact.map", &[format!("{scope}{path}")].into());
        }
        Ok(())
    }
}
