//! Moves options into the standard filters that have the same effect.

use haptic_util::json::text;
use route_model::{Header, Match, PathType, regex, text::is_host};
use route_options::{OptionName, UrlUse};
use serde_json::{Value, json};

use crate::{
    api::{Filter, HeaderEdits, HeaderValue, PathEdit, Redirect, Rewrite},
    options::Options,
};

/// The number of entries in each list of a header filter.
const MAX_HEADERS: usize = 16;

/// The HTTP message whose headers are edited.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum HeaderDirection {
    Request,
    Response,
}

/// Removes the options that the returned filters replace.
pub(super) fn header_filters(options: &mut Options) -> Vec<Filter> {
    let request = header_edits(options, HeaderDirection::Request).map(|edits| Filter::RequestHeaderModifier {
        request_header_modifier: edits,
    });
    let response = header_edits(options, HeaderDirection::Response).map(|edits| Filter::ResponseHeaderModifier {
        response_header_modifier: edits,
    });
    request.into_iter().chain(response).collect()
}

/// Removes the options that the returned rewrite replaces. `effective` also has those that the rule gets elsewhere.
pub(super) fn rewrite(options: &mut Options, effective: &Options, matching: &Match) -> Rewrite {
    if effective
        .iter()
        .filter_map(|(name, _)| OptionName::find(name))
        .any(|option| option.url_use() == UrlUse::Read)
    {
        return Rewrite::default();
    }
    let prefix = (matching.kind == PathType::Prefix)
        .then(|| options.remove(OptionName::ReplacePrefix))
        .flatten();
    let replace = |prefix: Value| PathEdit::ReplacePrefixMatch {
        replace_prefix_match: text(&prefix).to_owned(),
    };
    Rewrite {
        hostname: take_host(options),
        path: prefix.map(replace),
    }
}

/// Removes `upstream-host` if it is a fixed name.
pub(super) fn take_host(options: &mut Options) -> Option<String> {
    let host = options
        .get(OptionName::UpstreamHost)?
        .as_str()
        .filter(|host| is_host(host) && !host.starts_with('*'))?
        .to_owned();
    options.remove(OptionName::UpstreamHost);
    Some(host)
}

/// Returns the filter for a permanent redirect that changes only the scheme or the host. Unlike an option, the filter
/// adds `Cache-Control` to a temporary one.
pub(super) fn redirect(status: u16, location: &str) -> Option<Filter> {
    let found = regex!(r"^(?:(https?)|\$scheme)://([a-z0-9.-]+)\$request_uri$").captures(location)?;
    if ![301, 308].contains(&status) {
        return None;
    }
    let request_redirect = Redirect {
        scheme: found.get(1).map(|scheme| scheme.as_str().to_owned()),
        hostname: Some(found[2].to_owned()),
        status_code: status.into(),
        ..Redirect::default()
    };
    Some(Filter::RequestRedirect { request_redirect })
}

/// Removes and returns the header edits of one direction, if a filter can express all of them.
fn header_edits(options: &mut Options, direction: HeaderDirection) -> Option<HeaderEdits> {
    let list = |option| options.get(option).cloned().unwrap_or(json!([]));
    let set: Vec<Header> = serde_json::from_value(list(direction.set())).ok()?;
    let mut removed: Vec<String> = serde_json::from_value(list(direction.removed())).ok()?;
    let mut names: Vec<_> = set
        .iter()
        .map(|[name, _]| name)
        .chain(&removed)
        .map(|header| header.to_ascii_lowercase())
        .collect();
    if direction == HeaderDirection::Request {
        // An option also removes the spellings with `_`, which CGI-style servers take for the same header.
        if removed.iter().any(|name| name.matches('-').count() > 1) {
            return None;
        }
        let twins = names
            .iter()
            .filter(|name| name.contains('-'))
            .map(|name| name.replace('-', "_"));
        removed.extend(twins.filter(|twin| !names.contains(twin)));
    }
    names.sort_unstable();
    let is_special =
        |name: &String| regex!(r"\*|^(?:host|content-length|transfer-encoding|connection|upgrade)$").is_match(name);
    let is_plain = |[_, value]: &Header| regex!(r"^[!-#%-~]+(?: [!-#%-~]+)*$").is_match(value);
    if names.is_empty()
        || set.len().max(removed.len()) > MAX_HEADERS
        || names.windows(2).any(|pair| pair[0] == pair[1])
        || names.iter().any(is_special)
        || !set.iter().all(is_plain)
    {
        return None;
    }
    options.remove(direction.set());
    options.remove(direction.removed());
    Some(HeaderEdits {
        set: set
            .into_iter()
            .map(|[name, value]| HeaderValue { name, value })
            .collect(),
        remove: removed,
    })
}

// === impl HeaderDirection ===

impl HeaderDirection {
    /// Returns the option that sets headers.
    pub(super) fn set(self) -> OptionName {
        match self {
            Self::Request => OptionName::RequestHeaders,
            Self::Response => OptionName::ResponseHeaders,
        }
    }

    /// Returns the option that removes headers.
    pub(super) fn removed(self) -> OptionName {
        match self {
            Self::Request => OptionName::RemoveRequestHeaders,
            Self::Response => OptionName::RemoveResponseHeaders,
        }
    }
}
