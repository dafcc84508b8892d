//! The settings that have no effect on checks, because of the order in which a target's access control runs.

use route_model::{AccessControl, Target};

use super::DeclaredCheck;
use crate::policies::filters::normalized;

/// Describes the ineffective settings, each as a phrase that follows "served without" in a finding. `own` has the
/// route's checks, and `outer` all others.
pub(crate) fn list(target: &Target, outer: &[DeclaredCheck], own: &[DeclaredCheck]) -> Vec<String> {
    if target.checks.is_empty() {
        return Vec::new();
    }
    let levels: Vec<AccessControl> = target
        .policy
        .guards
        .iter()
        .cloned()
        .chain([target.policy.clone().into()])
        .collect();
    let last_outer = target.levels.iter().rposition(|level| level.check_count() > 0);
    let later = last_outer.map_or(&levels[..0], |index| &levels[index + 1..]);
    let mut found = Vec::new();
    let all = outer
        .iter()
        .map(|check| (check, later))
        .chain(own.iter().map(|check| (check, &later[..0])));
    for (limit, later) in all.filter_map(|(check, later)| Some((check.limit.as_ref()?, later))) {
        if limit.has_unused_exemption {
            found.push("the exemption from its limit, which does not apply to a shared rate limit".to_owned());
        }
        let Some(header) = limit.header.as_deref().map(normalized) else {
            continue;
        };
        let problem = if levels
            .iter()
            .flat_map(|level| &level.api_key)
            .any(|key| normalized(&key.header) == header)
        {
            "the API key is removed first; count by the consumer header"
        } else if header == "authorization" {
            "one token has many spellings; count by claim:sub"
        } else if later.iter().any(|level| sets(level, &header)) {
            "the limit runs before the login that sets it; move that login outwards"
        } else {
            continue;
        };
        found.push(format!(
            "a reliable shared rate limit by the header {header}, because {problem}"
        ));
    }
    found
}

/// Returns whether a level's login sets a request header.
fn sets(level: &AccessControl, header: &str) -> bool {
    let copied = level.auth.iter().flat_map(|auth| auth.copy.iter().flatten());
    let mut names = copied
        .chain(level.api_key.iter().flat_map(|key| &key.consumer))
        .map(|name| normalized(name));
    names.any(|name| {
        name.strip_suffix('*')
            .map_or(name == header, |start| header.starts_with(start))
    })
}
