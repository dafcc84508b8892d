//! Closes a protected Ingress whose unit has failed before it could declare the paths to close, such as for its size.
//!
//! It reads the Ingress piece by piece. If a piece fails too, the namespace's routes for its hosts are closed.

use route_model::text;

use super::{
    Spec,
    facts::NamespaceHosts,
    guards::{CloseCondition, IngressPathCloser, closed_routes, has_restriction},
    owners,
    spec::{Rule, TextField},
    summary::SUMMARIES,
};
use crate::{
    closing::{ClosedRequests, close_route},
    options::OptionMap,
    platform::Selection,
    policies::ingress::has_policies,
    translation::{
        Result, Translation,
        settings::{DEFAULT_ANNOTATIONS, NORMALIZE_PATHS},
    },
};

const ANNOTATIONS: [&str; 2] = ["metadata", "annotations"];

pub(crate) fn close(translation: &mut Translation) -> Result<()> {
    let namespace: String = translation.item_field(&["metadata", "namespace"])?.unwrap_or_default();
    let name: String = translation.item_field(&["metadata", "name"])?.unwrap_or_default();
    let summary = SUMMARIES.first_shared(translation, (&namespace, &name))?;
    let is_guarded = summary.map(|summary| summary.guarded);
    if is_guarded == Some(false) {
        return Ok(());
    }

    let hosts = rule_hosts(translation)?;
    translation.on_failure(|translation| {
        for host in &hosts {
            close_host(translation, &namespace, host);
        }
        Ok(())
    })?;

    let annotations: OptionMap = translation.item_field(&ANNOTATIONS)?.unwrap_or_default();
    let labels = translation.item_field(&["metadata", "labels"])?.unwrap_or_default();
    let defaults = DEFAULT_ANNOTATIONS.get(translation)?;
    if is_guarded.is_none()
        && !has_policies(translation, &namespace, &name, &annotations)
        && !has_restriction(&annotations, &defaults)
        && Selection::read(translation, &namespace, &labels)?.is_empty()
    {
        return Ok(());
    }

    translation.warn(&closed_routes());
    close_paths(translation, &namespace, &name, &annotations, &defaults)
}

/// Returns the host of each rule. An Ingress without rules has the empty one.
fn rule_hosts(translation: &mut Translation) -> Result<Vec<String>> {
    let hosts: Vec<Option<TextField>> = translation.item_fields(&["spec", "rules"], "host")?;
    if hosts.is_empty() {
        return Ok(vec![String::new()]);
    }

    let written = hosts.iter().map(|host| host.as_ref().map_or("", TextField::written));
    Ok(written.map(str::to_owned).collect())
}

fn close_host(translation: &mut Translation, namespace: &str, host: &str) {
    if text::is_lower_word(host, 0..=253, ".*-") {
        close_route(translation, namespace, ClosedRequests::Prefix { host, path: "/" });
    }
}

fn close_paths(
    translation: &mut Translation,
    namespace: &str,
    name: &str,
    annotations: &OptionMap,
    default_annotations: &OptionMap,
) -> Result<()> {
    let mut rules: Vec<Rule> = translation.item_field(&["spec", "rules"])?.unwrap_or_default();
    if rules.is_empty() {
        rules.push(Rule::default());
    }

    // Only the owner of a host may claim its paths.
    rules.retain(|rule| {
        let is_own = owners::may_use(translation, namespace, rule.host()).unwrap_or_default();
        if !is_own {
            close_host(translation, namespace, rule.host());
        }
        is_own
    });
    if rules.is_empty() {
        return Ok(());
    }

    let spec = &Spec {
        rules,
        default_backend: translation.item_field(&["spec", "defaultBackend"])?,
        ..Spec::default()
    };
    let closer = IngressPathCloser {
        route: &format!("{namespace}/{name}"),
        spec,
        hosts: &NamespaceHosts::for_namespace(namespace),
        annotations,
        default_annotations,
        normalize_paths: NORMALIZE_PATHS.value(translation)?,
    };
    closer.close(translation, CloseCondition::Now)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::translation::testing::{Translated, record};

    fn close_with(fields: &Value) -> Translated {
        let paths = json!([{ "path": "/admin", "pathType": "Exact" }]);
        let mut world = json!({
            "item metadata namespace": "shop",
            "item metadata name": "web",
            "item spec rules": [{ "host": "a.test", "http": { "paths": paths } }],
        });
        for (lookup, result) in fields.as_object().into_iter().flatten() {
            world[lookup] = result.clone();
        }
        record(&world, close)
    }

    #[test]
    fn only_an_ingress_that_may_be_protected_is_closed() {
        for (fields, is_closed) in [
            (json!({}), false),
            (json!({ "first ingress-options shop web": { "guarded": true } }), true),
            (json!({ "item metadata annotations": { "haptic.rs/hsts": "1" } }), false),
            (
                json!({ "item metadata annotations": { "haptic.rs/allow-list": "::1" } }),
                true,
            ),
            (
                json!({ "item metadata annotations": { "haptic.rs/route-policy": "a" } }),
                true,
            ),
            (
                json!({ "setting default_annotations": { "haptic.rs/auth-url": "http://a/" } }),
                true,
            ),
            (
                json!({ "first _route-policy-targets shop ingress web": { "name": "a" } }),
                true,
            ),
        ] {
            let expected = if is_closed {
                &[
                    "decoded-hosts.map a.test true",
                    "path-exact.map a.test/admin haptic-closed|shop/web",
                ][..]
            } else {
                &[]
            };
            assert_eq!(close_with(&fields).entries(), expected, "{fields}");
        }
    }

    #[test]
    fn unreadable_paths_close_the_hosts_within_the_namespace() {
        let closed = close_with(
            &json!({ "first ingress-options shop web": { "guarded": true }, "item spec rules": [{ "host": "a.test", "http": 1 }] }),
        );

        assert_eq!(closed.reasons(), ["RouteClosed", "InvalidValue"]);
        assert_eq!(closed.fallback_entries()[0], "closed-paths.map shop|a.test/ true");
    }

    #[test]
    fn an_untrusted_tenant_claims_no_path_of_a_foreign_host() {
        let closed = close_with(&json!({
            "first ingress-options shop web": { "guarded": true },
            "first ingress-host-owners a.test": { "namespace": "other" },
        }));

        assert_eq!(
            closed.entries(),
            ["closed-paths.map shop|a.test/ true", "closed-namespaces.map shop true"]
        );
    }
}
