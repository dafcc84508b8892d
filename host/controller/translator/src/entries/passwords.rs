//! Declares the users for the passwords in the routes of `declare_route`.

use route_model::{BasicAuth, Route};

use crate::{
    ingress::references::References,
    options::UserFormat,
    translation::{Result, Translation},
};

/// Reads the Secret of each `basic`, and gives it the name under which the engine finds its users. Returns the problem if
/// nobody could log in.
pub(super) fn declare(translation: &mut Translation, route: &mut Route) -> Result<Option<String>> {
    let namespace = route.name.rsplit('/').nth(1).unwrap_or_default();
    for target in &mut route.targets {
        let guards = target.policy.guards.iter_mut().map(|guard| &mut guard.basic);
        for basic in guards.chain([&mut target.policy.basic]).flatten() {
            if namespace.is_empty() {
                return Ok(Some("a route with `basic` needs a name".to_owned()));
            }
            if !resolve(translation, namespace, basic)? {
                return Ok(Some(format!(
                    "`basic.secret`: nobody can log in with the Secret {}",
                    basic.secret
                )));
            }
        }
    }
    Ok(None)
}

fn resolve(translation: &mut Translation, namespace: &str, basic: &mut BasicAuth) -> Result<bool> {
    let (name, format) = match basic.secret.strip_suffix(":map") {
        Some(name) => (name, UserFormat::Map),
        None => (basic.secret.trim_end_matches(":htpasswd"), UserFormat::default()),
    };
    let secret = if name.contains('/') {
        name.to_owned()
    } else {
        format!("{namespace}/{name}")
    };

    let has_users = References { namespace }.declare_users(translation, &secret, format)?;
    if has_users {
        basic.secret = format!("{secret}:{}", format.name());
    }
    Ok(has_users)
}
