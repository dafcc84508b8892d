//! Moves options into the standard fields that have nearly their effect, for `--prefer-standard`.
//!
//! None of them is access control. The check reports the requests that differ.

use haptic_util::json::{items, text};
use route_model::{Match, PathType, regex};
use route_options::OptionName;
use serde_json::Value;

use super::{RuleAction, filters, options::ConvertedOptions};
use crate::{
    api::{Cors, Filter, PathEdit, Redirect, Rewrite, Timeouts},
    options::Options,
};

const REDIRECT_CODES: [u64; 5] = [301, 302, 303, 307, 308];
const METHODS: [&str; 9] = [
    "GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH",
];
/// The default of the filter `CORS`, in seconds.
const MAX_AGE: u64 = 5;

/// Removes the options that it adds to the action and to the rewrite.
pub(super) fn extract(options: &mut Options, action: &mut RuleAction, rewrite: &mut Rewrite) {
    action
        .filters
        .extend(take_cors(options).map(|cors| Filter::Cors { cors }));
    // A rule cannot have both a redirect and a rewrite.
    if *rewrite == Rewrite::default()
        && let Some(request_redirect) = take_redirect(options)
    {
        action.filters.push(Filter::RequestRedirect { request_redirect });
        return;
    }
    action.timeouts = take_timeout(options);
    rewrite.hostname = rewrite.hostname.take().or_else(|| filters::take_host(options));
    if rewrite.path.is_none()
        && options
            .get(OptionName::RewriteTarget)
            .is_some_and(|target| is_fixed_path(text(target)))
    {
        let replace = |target: Value| PathEdit::ReplaceFullPath {
            replace_full_path: text(&target).to_owned(),
        };
        rewrite.path = options.remove(OptionName::RewriteTarget).map(replace);
    }
}

fn is_fixed_path(path: &str) -> bool {
    regex!(r"^/[-A-Za-z0-9/._~]*$").is_match(path)
}

fn take_cors(options: &mut Options) -> Option<Cors> {
    let list = |option: OptionName| {
        options
            .get(option)
            .map(|all| items(all).iter().map(|item| text(item).to_owned()).collect())
    };
    let or_all = |option: OptionName| list(option).unwrap_or_else(|| vec!["*".to_owned()]);
    let cors = Cors {
        allow_origins: or_all(OptionName::CorsOrigins),
        allow_methods: or_all(OptionName::CorsMethods),
        allow_headers: or_all(OptionName::CorsHeaders),
        expose_headers: list(OptionName::CorsExpose).unwrap_or_default(),
        allow_credentials: options
            .get(OptionName::CorsCredentials)
            .is_some_and(|flag| *flag == true),
        max_age: options
            .get(OptionName::CorsMaxAge)
            .and_then(Value::as_u64)
            .map_or(MAX_AGE, |time| (time / 1000).max(1)),
    };
    let has_methods = cors.allow_methods == ["*"]
        || cors
            .allow_methods
            .iter()
            .all(|method| METHODS.contains(&method.as_str()));
    let needs_policy = [OptionName::CorsOriginPattern, OptionName::CorsPreflight]
        .iter()
        .any(|option| options.has(*option));
    if !options.has(OptionName::Cors) || needs_policy || !has_methods || cors.allow_origins.is_empty() {
        return None;
    }
    options.remove(OptionName::Cors);
    options.retain(|name, _| OptionName::find(name).is_none_or(|option| option.needs() != [OptionName::Cors]));
    Some(cors)
}

fn take_redirect(options: &mut Options) -> Option<Redirect> {
    let pattern = regex!(r"^(?:(https?)://([a-z0-9.-]+)(?::([0-9]{1,5}))?)?(\$request_uri|/[-A-Za-z0-9/._~]*)?$");
    let found = pattern.captures(options.get(OptionName::Redirect)?.as_str()?)?;
    let status_code = options
        .get(OptionName::RedirectCode)
        .and_then(Value::as_u64)
        .unwrap_or(302);
    let group = |index| found.get(index).map(|part| part.as_str().to_owned());
    let path = Some(group(4).unwrap_or("/".to_owned())).filter(|path| path != "$request_uri");
    let redirect = Redirect {
        scheme: group(1),
        hostname: group(2),
        port: group(3).and_then(|port| port.parse().ok()),
        path: path.map(|replace_full_path| PathEdit::ReplaceFullPath { replace_full_path }),
        status_code,
    };
    if !REDIRECT_CODES.contains(&status_code) {
        return None;
    }
    options.remove(OptionName::Redirect);
    options.remove(OptionName::RedirectCode);
    Some(redirect)
}

fn take_timeout(options: &mut Options) -> Option<Timeouts> {
    let timeout = options.get(OptionName::ResponseTimeout)?.clone();
    // A duration of Gateway API has at most five digits.
    let seconds = timeout
        .as_u64()
        .map(|time| time.div_ceil(1000))
        .filter(|seconds| (1..100_000).contains(seconds))?;
    options.remove(OptionName::ResponseTimeout);
    if options.get(OptionName::TunnelTimeout) == Some(&timeout) {
        options.remove(OptionName::TunnelTimeout);
    }
    Some(Timeouts {
        backend_request: format!("{seconds}s"),
    })
}

impl ConvertedOptions<'_> {
    /// Returns a prefix in place of a string prefix, or of a pattern that only selects the rest of the path for a rewrite.
    pub(super) fn narrow_to_prefix(&mut self, matching: &Match) -> Option<Match> {
        let prefix = |path: &str| Match {
            path: path.to_owned(),
            ..Match::default()
        };
        if matching.kind == PathType::Begin && !matching.path.ends_with('/') {
            return Some(prefix(&matching.path));
        }
        let pattern = regex!(r"^((?:/[-A-Za-z0-9_~]+)+)(\(/\|\$\)|/\??)\(\.\*\)$");
        let found = pattern
            .captures(&matching.path)
            .filter(|_| matching.kind == PathType::Regex)?;
        let rest = if found[2].starts_with('(') { "/$2" } else { "/$1" };
        let start = text(self.options.get(OptionName::RewriteTarget)?).strip_suffix(rest)?;
        let replace_prefix_match = if start.is_empty() { "/" } else { start }.to_owned();
        if !is_fixed_path(&replace_prefix_match) {
            return None;
        }
        self.take(OptionName::RewriteTarget);
        self.path_edit = Some(PathEdit::ReplacePrefixMatch { replace_prefix_match });
        Some(prefix(&found[1]))
    }
}
