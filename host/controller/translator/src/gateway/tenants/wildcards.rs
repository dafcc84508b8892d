//! Keeps a request that matches no route of its host's owner from falling through to another tenant's wildcard route.

use std::collections::BTreeSet;

use crate::translation::{Collection, Finding, Reason, Result, Translation};
use haptic_model::translation::MapEntries;

use super::{ClaimPhase, OwnedName, is_tenant, owner, wider_wildcards};
use crate::entries;
use crate::gateway::{
    listeners::ParentListener,
    objects::{GatewayInput, ListenerMode, or_default},
};

/// The set of wide routes, by Gateway, wildcard or empty name, namespace, listener, its mode, and 1 if it is shared.
const WIDE_ROUTES: Collection<(String, String, String, String, ListenerMode, u64), bool> =
    Collection::new("_gateway-wide-routes");

/// The names of other namespaces that a wide route does not get, by Gateway, wide name and narrower name.
const WITHHELD: Collection<(String, String, String), OwnedName> = Collection::new("_gateway-withheld-names");

/// Records a route whose name is a wildcard or empty, because requests for other hosts can fall through to it.
pub(super) fn publish_wide_route(
    translation: &mut Translation,
    gateway: &str,
    listener: &ParentListener,
    name: &str,
    namespace: &str,
) {
    if is_wide(name) {
        let key = (
            gateway,
            name,
            namespace,
            &listener.id,
            listener.mode,
            u8::from(listener.shared),
        );
        WIDE_ROUTES.insert(translation, key);
    }
}

/// Declares a final catch-all target for a name on each listener where its unmatched requests would otherwise fall
/// through to the routes of another tenant.
pub(crate) fn isolate_host(translation: &mut Translation, input: GatewayInput<(String, String)>) -> Result<()> {
    let (gateway, name) = input.item;
    let mut seen = BTreeSet::new();
    for wildcard in wider_wildcards(&name).chain((!name.is_empty()).then(String::new)) {
        if ClaimPhase::FINAL
            .for_gateway(&gateway)
            .first_claim(translation, &wildcard)?
            .is_none()
        {
            continue;
        }
        for is_shared in [false, true]
            .into_iter()
            .filter(|is_shared| !is_shared || input.settings.sharing.includes(&gateway))
        {
            let own = owner(translation, &gateway, &name, is_shared)?;
            let Some((own, other)) = own.zip(owner(translation, &gateway, &wildcard, is_shared)?) else {
                continue;
            };
            let routes = WIDE_ROUTES.keys(translation, (&gateway, &wildcard, &other))?;
            for (.., listener, mode, _) in routes.into_iter().filter(|route| route.5 == u64::from(is_shared)) {
                if seen.insert(listener.clone()) && other != own && is_tenant(&gateway, &other) {
                    let is_http = matches!(mode, ListenerMode::Http | ListenerMode::Https);
                    end_search(
                        translation,
                        &listener,
                        &name,
                        if is_http { "haptic-default||" } else { "none||" },
                    );
                    WITHHELD.emit(
                        translation,
                        (&gateway, &wildcard, &name),
                        &OwnedName(name.clone(), own.clone()),
                    );
                }
            }
        }
    }
    Ok(())
}

/// Ends the search for a route at a name. The candidate follows all routes of the line `/`.
fn end_search(translation: &mut Translation, listener: &str, name: &str, target: &str) {
    let entry = MapEntries {
        value: target.to_owned(),
        join: Some('^'),
        order: vec![2],
        guard: true,
        overflow: Some(entries::OVERFLOW),
        ..MapEntries::default()
    };
    translation.declare_entry("routes.map", format!("{listener}|{name}|/"), &entry);

    if name.starts_with("*.") {
        entries::WILDCARD_LISTENERS.insert(translation, ("routes.map", listener));
    }
}

/// Returns whether a route may serve a name that its namespace owns. Warns if the name is a wildcard or empty, and the
/// hosts of other namespaces are excluded from it.
pub(super) fn check_wide_route(
    translation: &mut Translation,
    gateway: &str,
    listener: &ParentListener,
    name: &str,
    namespace: &str,
) -> Result<bool> {
    if !is_wide(name)
        || !ClaimPhase::FINAL
            .for_gateway(gateway)
            .receives_requests(translation, listener, name)?
    {
        return Ok(true);
    }
    // If the unit that claims the route's names has failed, the hosts of other namespaces are not isolated from it.
    // Keys are counted, so that a further route with this name changes no result.
    if WIDE_ROUTES.count_keys(translation, (gateway, name, namespace, &listener.id))? == 0 {
        let message = format!(
            "host {} is skipped, because the route's names cannot be claimed",
            or_default(name, "*")
        );
        translation.warn(&Finding::error(
            Reason::RouteConflict,
            message,
            "use fewer host names and parents",
        ));
        return Ok(false);
    }
    if let Some(OwnedName(host, owner)) = WITHHELD.first(translation, (gateway, name))? {
        let message =
            format!("the route gets no requests for the hosts of other namespaces, such as {host} of {owner}");
        translation.warn(&Finding::warning(
            Reason::RouteConflict,
            message,
            "list the route's own hosts",
        ));
    }
    Ok(true)
}

fn is_wide(name: &str) -> bool {
    name.is_empty() || name.starts_with('*')
}
