//! Applies the access control of the setting `default_annotations` to the routes of `declare_route`.

use route_model::{AccessControl, Block, Check, OuterPolicy, Policy, Route, Target};

use crate::{
    annotations::{
        defaults::{DEFAULT_ACCESS, DefaultAccess, has_unsafe_host},
        vocabularies,
    },
    checks,
    policies::outer,
    translation::{Result, Translation, settings::DEFAULT_ANNOTATIONS},
};

pub(super) struct DefaultProtection {
    access: DefaultAccess,
    checks: Vec<Check>,
}

impl DefaultProtection {
    /// Returns `None` if the defaults do not restrict access.
    pub(super) fn read(translation: &mut Translation, default_auth: Option<bool>) -> Result<Option<Self>> {
        if !may_restrict(translation)? {
            return Ok(None);
        }

        let key = default_auth.unwrap_or(true).to_string();
        // The value is missing if its unit has failed.
        let mut access = DEFAULT_ACCESS.first(translation, (key,))?.unwrap_or(DefaultAccess {
            closed: true,
            ..DefaultAccess::default()
        });
        let mut checks = Vec::new();
        if access.has_checks {
            match checks::read_default_checks(translation)? {
                Ok(declared) => checks = checks::to_model_checks(&declared),
                Err(_) => access.closed = true,
            }
        }
        if !access.closed && access.policy.is_empty() && checks.is_empty() {
            return Ok(None);
        }

        Ok(Some(Self { access, checks }))
    }

    pub(super) fn find_problem(&self, route: &Route) -> Option<&'static str> {
        let is_conditional = route.targets.len() > 1 || !route.matching.tests.is_empty();
        let has_own_blocks = route.targets.iter().any(|target| has_blocks(&target.policy));

        if self.access.closed {
            Some("has a client CA, which only Ingresses support, or an error; see the configuration's findings")
        } else if self.access.needs_host && has_unsafe_host(&route.hosts) {
            Some("has `$host` in its auth-url, so the route needs host names outside the cluster")
        } else if is_conditional && route.listener.is_none() {
            Some("needs a listener for a route with tests or several targets")
        } else if has_own_blocks && has_blocks(&self.access.policy) {
            Some("has an nginx snippet, so the route cannot have `server` or `location`")
        } else {
            None
        }
    }

    /// Returns the level around a target, and gives the target the snippets of that level.
    pub(super) fn level_for(&self, target: &mut Target) -> OuterPolicy {
        let default = &self.access.policy;
        let mut level = OuterPolicy {
            access: AccessControl::from(default.clone()),
            checks: self.checks.clone(),
            has_blocks: has_blocks(default),
            ..OuterPolicy::default()
        };
        outer::share_transport(&mut level.filters, &target.filters);
        outer::set_cors(&mut level, &target.filters);
        if level.has_blocks {
            target.policy.server = default.server.clone();
            target.policy.location = default.location.clone();
        }
        level
    }
}

/// Returns whether a key of the defaults may restrict access. It reads no collection, so that other defaults leave a
/// template free to declare routes before the hook `units`.
fn may_restrict(translation: &mut Translation) -> Result<bool> {
    let defaults = DEFAULT_ANNOTATIONS.get(translation)?;
    if defaults.is_empty() {
        return Ok(false);
    }

    let tables = vocabularies(translation)?;
    let mut names = defaults.keys().filter_map(|key| key.rsplit('/').next());
    Ok(names.any(|name| name.ends_with("snippet") || tables.values().any(|table| table.restricts(name))))
}

fn has_blocks(policy: &Policy) -> bool {
    [&policy.server, &policy.location] != [&Block::default(); 2]
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::translation::testing::{Translated, translate};

    /// Declares a route under defaults whose unit has emitted `access`.
    fn declare(access: &Value, host: &str, targets: &Value) -> Translated {
        let world = json!({
            "setting annotation_vocabularies": { "haptic": { "keys": { "x": { "access": true } } } },
            "setting default_annotations": { "haptic.rs/x": "a" },
            "first default-access true": access,
        });
        let route = json!({ "name": "shop/web", "hosts": [host], "targets": targets });
        let input = json!({ "route": route, "checks": [], "on_error": "close" });
        translate(crate::entries::declare, &input, &world)
    }

    #[test]
    fn a_route_is_closed_unless_the_defaults_can_cover_it() {
        let listed = json!({ "policy": { "addresses": [["allow", "::1"], ["deny", "all"]] } });
        let mut needs_host = listed.clone();
        needs_host["needs_host"] = true.into();
        let one = json!([{ "backend": "web" }]);
        let two = json!([{ "backend": "web" }, { "backend": "canary" }]);

        for (access, host, targets, backend) in [
            (&listed, "a.test", &one, "web"),
            (&needs_host, "a.test", &one, "web"),
            (&needs_host, "", &one, "haptic-closed"),
            (&needs_host, "db.shop.svc", &one, "haptic-closed"),
            (&listed, "a.test", &two, "haptic-closed"),
            (&json!({ "closed": true }), "a.test", &one, "haptic-closed"),
            (&json!({ "has_checks": true }), "a.test", &one, "haptic-closed"),
            (&Value::Null, "a.test", &one, "haptic-closed"),
        ] {
            let declared = declare(access, host, targets);
            let entries = declared.calls("map_entry");
            let (_, entry) = entries.last().expect("the route has an entry");

            assert_eq!(entry["backends"], json!([backend]), "{access} {host} {targets}");
            assert_eq!(entry["guard"], true, "{access} {host} {targets}");
            assert_eq!(declared.reasons().is_empty(), backend == "web");
        }
    }
}
