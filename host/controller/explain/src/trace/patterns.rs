//! Finds the routes of a regular expression that was entered in place of a path, as a link in the route list does.
//!
//! No request has such a path, unless the expression matches its own text. So these routes have no decision.

use route_model::text;

use crate::{
    frontend::Frontend,
    render::{MapEntry, RenderLookups},
};

const PATTERNS: &str = "maps/path-regex-targets.map";

/// Returns the entry of an Ingress's route for the entered expression, and the expression as HAProxy runs it.
pub(crate) fn find_entry(render: &mut RenderLookups<'_>, frontend: &Frontend) -> Option<(MapEntry, String)> {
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
pub(crate) fn is_entered(render: &mut RenderLookups<'_>, frontend: &Frontend, pattern: &str) -> bool {
    // The host adds a slash to a path without one.
    let target = &frontend.sent_target;
    if target.trim_start_matches('/') != text::encode_path(pattern).trim_start_matches('/') {
        return false;
    }

    let whole_path = format!("^(?:{pattern})$");
    !matches!(render.search(&whole_path, frontend.path.as_bytes()), Ok(Some(_)))
}
