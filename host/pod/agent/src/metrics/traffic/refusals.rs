//! The objects whose requests fail because HAProxy refuses the address or the certificate of a server.
//!
//! Only a request reveals that, because HAProxy resolves the names.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use haptic_agent_api::FailedCheck;
use request_engine::Reason;

/// The limit is for each namespace, so that one tenant cannot displace the findings of another.
const MAX_LISTED_OBJECTS: usize = 20;
/// Time without a refusal after which an object is no longer reported, as when it was deleted.
const MAX_AGE: Duration = Duration::from_mins(10);
/// Time without a refusal after which a backend's response counts as the repair. An object may have other paths that work.
const QUIET_TIME: Duration = Duration::from_secs(5);

/// The last refusal of each route name, which is `NAMESPACE/NAME` for an Ingress, and else `KIND/NAMESPACE/NAME`.
#[derive(Debug, Default)]
pub(crate) struct Refusals(BTreeMap<Vec<u8>, (Reason, Instant)>);

fn describe(route: &[u8], reason: Reason) -> Option<FailedCheck> {
    let route = std::str::from_utf8(route).ok()?;
    let (kind, namespace, name) = match route.split('/').collect::<Vec<_>>()[..] {
        [namespace, name] => ("Ingress", namespace, name),
        [kind, namespace, name, ..] => (kind, namespace, name),
        _ => return None,
    };

    Some(FailedCheck {
        id: route.to_owned(),
        tenant: namespace.to_owned(),
        owner: format!("{kind}/{name}"),
        error: reason.name().to_owned(),
        is_refusal: true,
        ..FailedCheck::default()
    })
}

impl Refusals {
    /// `reason` is `None` for a backend's response. Most requests need no route's name.
    pub(crate) fn observe(&mut self, route: impl FnOnce() -> Vec<u8>, reason: Option<&[u8]>, now: Instant) {
        match reason.map(Reason::refusal_from_name) {
            Some(Some(refusal)) => {
                self.0.insert(route(), (refusal, now));
            }
            None if !self.0.is_empty() => {
                let route = route();
                if self.0.get(&route).is_some_and(|(_, at)| now - *at >= QUIET_TIME) {
                    self.0.remove(&route);
                }
            }
            _ => {}
        }
    }

    pub(crate) fn list(&mut self, now: Instant) -> Vec<FailedCheck> {
        self.0.retain(|_, (_, at)| now - *at < MAX_AGE);

        let mut by_tenant: BTreeMap<String, Vec<FailedCheck>> = BTreeMap::new();
        for check in self
            .0
            .iter()
            .filter_map(|(route, (reason, _))| describe(route, *reason))
        {
            let listed = by_tenant.entry(check.tenant.clone()).or_default();
            if listed.len() < MAX_LISTED_OBJECTS {
                listed.push(check);
            }
        }
        by_tenant.into_values().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_lasts_until_a_later_response_or_its_expiry() {
        let start = Instant::now();
        let mut refusals = Refusals::default();
        let mut owners_after = |route: &str, reason: Option<&str>, seconds| {
            let now = start + Duration::from_secs(seconds);
            refusals.observe(|| route.into(), reason.map(str::as_bytes), now);
            let listed = refusals.list(now).into_iter();
            listed.map(|check| check.owner).collect::<Vec<_>>().join(" ")
        };

        assert_eq!(owners_after("shop/nas", Some("no_endpoints"), 0), "");
        assert_eq!(owners_after("shop/nas", Some("private_destination"), 0), "Ingress/nas");
        assert_eq!(owners_after("shop/nas", None, 1), "Ingress/nas");
        assert_eq!(owners_after("shop/nas", None, 5), "");

        let route = "HTTPRoute/shop/web";
        assert_eq!(owners_after(route, Some("untrusted_certificate"), 5), "HTTPRoute/web");
        assert_eq!(owners_after("shop/other", None, 605), "");
    }

    #[test]
    fn many_refusals_of_one_namespace_do_not_hide_those_of_another() {
        let now = Instant::now();
        let mut refusals = Refusals::default();
        let routes = (0..500).map(|number| format!("blog/post-{number}"));
        for route in routes.chain(["shop/nas".to_owned()]) {
            refusals.observe(|| route.into(), Some(b"private_destination"), now);
        }

        let listed = refusals.list(now);
        assert_eq!(listed.len(), MAX_LISTED_OBJECTS + 1);
        assert!(listed.iter().any(|check| check.tenant == "shop"));
    }
}
