//! The field `sessionPersistence` of a rule.

use crate::translation::{Parsed, pair};
use route_model::{Target, regex, text};
use serde_json::{Map, Value};

use super::settings::milliseconds;
use crate::gateway::route::objects::Persistence;

/// Returns the options for an affinity cookie, and a description of any unsupported setting. `rule` identifies the
/// rule, and determines the default name of the cookie.
pub(super) fn read(
    field: &Parsed<Persistence>,
    rule: &str,
) -> Result<(Map<String, Value>, Option<&'static str>), String> {
    let persistence = field.get().map_err(|error| format!("sessionPersistence: {error}"))?;
    if persistence.kind.as_ref().is_some_and(|kind| kind != "Cookie") || persistence.header.is_some() {
        return Ok((
            Map::new(),
            Some("sessionPersistence, which supports only the type Cookie"),
        ));
    }

    let cookie = persistence.cookie.as_ref().unwrap_or(&persistence.cookie_config);
    let name = cookie
        .name
        .as_ref()
        .or(persistence.session_name.as_ref())
        .cloned()
        .unwrap_or_else(|| format!("session-{}", text::digest(rule, 8)));
    if !text::is_token(&name) || name.len() > 256 {
        return Err(format!("{name} is not the name of a cookie"));
    }
    if let Some(path) = cookie
        .path
        .as_ref()
        .filter(|path| !regex!("^/[!-:<-~]{0,1023}$").is_match(path))
    {
        return Err(format!(
            "{path} is not the path of a cookie; start it with /, and use no space or semicolon"
        ));
    }

    let lifetime = milliseconds(persistence.absolute_timeout.as_ref())?;
    let is_permanent = cookie.lifetime_type == "Permanent";
    let max_age = lifetime
        .filter(|_| is_permanent)
        .map_or(0, |lifetime| lifetime.max(1000));
    let options = [
        ("affinity-cookie", name.into()),
        ("affinity-cookie-max-age", max_age.into()),
    ];
    let options = options
        .into_iter()
        .chain(cookie.path.as_deref().map(|path| ("affinity-cookie-path", path.into())));

    let limitation = ((lifetime.is_some() && !is_permanent) || persistence.idle_timeout.is_some())
        .then_some("the timeout of its sessions; use absoluteTimeout with the lifetimeType Permanent");
    Ok((
        options.map(|(name, value)| (name.to_owned(), value)).collect(),
        limitation,
    ))
}

/// Makes the affinity cookie win over the weights. Returns `false` if the targets differ in more than their backends.
pub(super) fn span_backends(targets: &mut [Target]) -> bool {
    if targets.len() < 2 || targets.iter().all(|target| target.policy.affinity.is_none()) {
        return true;
    }
    // The variables that name the Service are not compared. They keep the values of the target that the weights
    // selected.
    let without_service = |target: &Target| {
        let mut policy = target.policy.clone();
        policy.variables = Vec::new();
        policy.errors = None;
        (target.filters.clone(), policy, target.checks.clone())
    };
    if targets
        .iter()
        .any(|target| without_service(target) != without_service(&targets[0]))
    {
        return false;
    }
    // A backend's settings follow the colon, and a change of them must not end the sessions.
    let tag = |backend: &str| text::digest(backend.split(':').next().unwrap_or(backend), 6);
    // Only the backends of Services have `_` in their names.
    let usable = targets.iter().filter(|target| target.backend.contains('_'));
    let backends: Vec<_> = usable
        .map(|target| pair(&tag(&target.backend), &target.backend))
        .collect();
    for affinity in targets.iter_mut().filter_map(|target| target.policy.affinity.as_mut()) {
        affinity.backends.clone_from(&backends);
    }
    true
}
