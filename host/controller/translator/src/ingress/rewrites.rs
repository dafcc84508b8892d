//! The redirect or the rewrite of one path.

use crate::translation::pair;
use route_model::{Header, Lookup, PathType, Policy, Replacement, Rule, pattern, text};

use super::{redirects, target::TargetInput};
use crate::options::is_on;

impl TargetInput<'_> {
    /// Adds the redirect or the rewrite to the policy, and returns the header that goes with it.
    pub(super) fn rewrite(&self, lookup: &Lookup, policy: &mut Policy) -> Option<Header> {
        let options = self.options;
        let text = self.path.text;
        let regex = lookup.pattern.as_ref().map(|pattern| pattern.regex.as_str());
        let rule = |regex, replacement| Rule::Rewrite {
            regex,
            replacement,
            flag: "break".to_owned(),
        };
        let may_match_root = text
            .strip_prefix('/')
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(['(', '.', '?']));
        policy.rules.extend(
            options
                .app_root
                .as_deref()
                .filter(|_| may_match_root)
                .map(redirects::from_root),
        );
        let is_own = is_on(options.rewrite_other_paths_only) && options.rewrite_target.as_deref() == Some(text);
        let is_split = is_on(options.rewrite_below_prefix) && self.path.is_prefix && !text.ends_with('/');
        if let Some(location) = &options.redirect {
            policy.rules.push(Rule::Return {
                status: options.redirect_code.unwrap_or(302),
                text: location.clone(),
            });
        } else if let Some(whole) = options.rewrite_target.as_ref().filter(|_| !is_own || is_split) {
            let regex = [regex.unwrap_or("^"), if is_own { "/" } else { "" }].concat();
            policy.rules.push(rule(regex, whole.clone()));
            return options
                .forwarded_prefix
                .as_ref()
                .map(|prefix| pair("X-Forwarded-Prefix", prefix));
        } else if let Some((whole, prefix)) = options.replace_match.as_ref().zip(options.replace_prefix.as_ref()) {
            let regex = regex.filter(|_| self.path.matching.kind == PathType::Regex);
            policy.replace_path = vec![regex.map_or_else(|| replace_start(text, prefix), |regex| pair(regex, whole))];
        } else if let Some(prefix) = &options.replace_prefix {
            let new_stem = prefix.strip_suffix('/').unwrap_or(prefix);
            if let Some(regex) = regex {
                let group = (pattern::count_groups(regex) + 1).min(9);
                policy
                    .rules
                    .push(rule(format!("{regex}/?(.*)"), format!("{new_stem}/${group}")));
            } else {
                let stem = text::encode_path(text.trim_end_matches('/'));
                let below = [
                    format!("^(?i:{})/?(.*)$", pattern::escape(&stem, "")),
                    format!("{new_stem}/$1"),
                ];
                policy.replace_path = vec![[format!("^.{{{}}}$", stem.len()), prefix.clone()], below];
                policy.replace_once = true;
            }
        }
        None
    }
}

/// Returns the replacement of a path's start by `prefix`, with the slashes of haproxy-ingress.
fn replace_start(path: &str, prefix: &str) -> Replacement {
    let has_slash = path.ends_with('/');
    let skipped = if prefix == "/" && !has_slash { "/?" } else { "" };
    let added = if has_slash && !prefix.ends_with('/') { "/" } else { "" };
    [
        format!("^(?i:{}){skipped}(.*)$", pattern::escape(&text::encode_path(path), "")),
        format!("{prefix}{added}$1"),
    ]
}
