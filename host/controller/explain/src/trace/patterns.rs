//! Finds the routes of a regular expression that was entered in place of a path, as a link in the route list does.
//!
//! No request has such a path, unless the expression matches its own text. So these routes have no decision.

use haptic_route_reader::{FoundEntry, PATTERNS, RenderLookups};
use route_model::text;

use super::{frontend::Frontend, pcre};

/// Returns the entry of an Ingress's route for the entered expression, and the expression as HAProxy runs it.
pub(super) fn find_entry(render: &mut RenderLookups<'_>, frontend: &Frontend) -> Option<(FoundEntry, String)> {
    let start = format!("{}~", frontend.sent.host);
    for entry in render.starting_with(PATTERNS, &start) {
        let regex = text::decode(&entry.key[start.len()..]).unwrap_or_default();
        let group = regex.trim_start_matches("(?i)").strip_prefix("^(?:");
        let written = group.and_then(|group| group.strip_suffix(')'));
        if written.is_some_and(|written| is_entered(render, frontend, written)) {
            return Some((entry, regex));
        }
    }
    None
}

/// Returns whether the request's target is the text of `pattern`, and not a path that it matches.
pub(super) fn is_entered(render: &mut RenderLookups<'_>, frontend: &Frontend, pattern: &str) -> bool {
    // `RouteQuery::new` adds a slash to a path without one.
    let target = &frontend.sent_target;
    if target.trim_start_matches('/') != text::encode_path(pattern).trim_start_matches('/') {
        return false;
    }

    let whole_path = format!("^(?:{pattern})$");
    !matches!(pcre::search(render, &whole_path, frontend.path.as_bytes()), Ok(Some(_)))
}
