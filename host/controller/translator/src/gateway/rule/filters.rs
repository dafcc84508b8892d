//! The filters of a rule or of one of its backends.

use crate::translation::{Parsed, distinct, non_empty};
use route_model::{Filters, HeaderNames, Headers, regex, text};

use super::first_of_each;
use crate::gateway::{
    objects::or_default,
    route::objects::{Cors, Fraction, HeaderEdits, Mirror, NamedValue, Rewrite, RuleFilter, RuleMatch},
};

/// The port of the listener, which a redirect keeps.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct ListenerPort {
    /// The default port of the listener's scheme.
    pub(crate) default_port: Option<u64>,
    /// `:PORT`, unless it is the default.
    pub(crate) port: Option<String>,
}

impl RuleFilter {
    /// Counts the header edits of this filter and of the earlier ones.
    pub(super) fn count_header_edits(&self, earlier: &Filters) -> usize {
        let own = [&self.request_header_modifier, &self.response_header_modifier];
        let added = [&earlier.request_add, &earlier.response_add].into_iter().flatten();
        let removed = [&earlier.request_remove, &earlier.response_remove]
            .into_iter()
            .flatten();

        own.iter()
            .map(|edits| edits.set.len() + edits.add.len() + edits.remove.len())
            .sum::<usize>()
            + added.map(|headers| headers.0.len()).sum::<usize>()
            + removed.map(|names| names.0.len()).sum::<usize>()
    }

    /// Adds a filter that refers to no other object. Returns the names of the headers whose edits are skipped.
    pub(super) fn apply(
        &self,
        filters: &mut Filters,
        matches: &[RuleMatch],
        listener: &ListenerPort,
    ) -> Result<Vec<String>, String> {
        let missing = || format!("the filter {} has no settings", self.kind);
        let mut skipped = Vec::new();
        match self.kind.as_str() {
            "RequestHeaderModifier" => {
                let Filters {
                    request_remove,
                    request_add,
                    host,
                    ..
                } = filters;
                let mut edits = self.request_header_modifier.clone();
                skipped = edits.remove_hop_headers();
                edits.apply(request_remove, request_add, Some(host))
            }
            "ResponseHeaderModifier" => {
                let mut edits = self.response_header_modifier.clone();
                skipped = edits.remove_hop_headers();
                edits.apply(&mut filters.response_remove, &mut filters.response_add, None)
            }
            "URLRewrite" => self.url_rewrite.as_ref().ok_or_else(missing)?.apply(filters, matches),
            "RequestRedirect" => {
                let redirect = self.request_redirect.as_ref().ok_or_else(missing)?;
                redirect
                    .apply(filters, matches)
                    .and_then(|()| redirect.redirect(filters, listener))
            }
            "RequestMirror" | "ExternalAuth" => Err(missing()),
            "CORS" => self.cors.as_ref().ok_or_else(missing)?.apply(filters),
            other => Err(format!("the filter {other} is not supported")),
        }?;
        Ok(skipped)
    }
}

impl HeaderEdits {
    /// Skips the edits that only describe the connection. Removing `Upgrade` may be meant as a restriction, so it stays an error.
    fn remove_hop_headers(&mut self) -> Vec<String> {
        let is_hop = |header: &mut NamedValue| ["connection", "upgrade"].contains(&&*header.name.to_ascii_lowercase());
        let written = self
            .set
            .extract_if(.., is_hop)
            .chain(self.add.extract_if(.., is_hop))
            .map(|header| header.name);
        written
            .chain(
                self.remove
                    .extract_if(.., |name| name.eq_ignore_ascii_case("connection")),
            )
            .collect()
    }

    /// Reduces these and the earlier edits to names that are removed and headers that are then added.
    fn apply(
        &self,
        removed: &mut Option<HeaderNames>,
        added: &mut Option<Headers>,
        host: Option<&mut Option<String>>,
    ) -> Result<(), String> {
        let mut set = first_of_each(&self.set, str::to_ascii_lowercase);
        let mut names: Vec<_> = self.remove.iter().map(|name| name.to_ascii_lowercase()).collect();
        if let Some((host, index)) = host.zip(set.iter().position(|(name, _)| name == "host")) {
            set_host(host, &set.remove(index).1.header_value())?;
            names.retain(|name| name != "host");
        }
        names.extend(set.iter().map(|(name, _)| name.clone()));
        let Headers(mut headers) = added.take().unwrap_or_default();
        headers.retain(|[name, _]| !names.contains(name));
        for (name, header) in set.into_iter().chain(first_of_each(&self.add, str::to_ascii_lowercase)) {
            let value = header.header_value();
            if value.contains(|c: char| c.is_control() && c != '\t') {
                return Err(format!(
                    "the value of the header {} contains a control character",
                    header.name
                ));
            }
            headers.push([name, value]);
        }
        for name in names.iter().chain(headers.iter().map(|[name, _]| name)) {
            if !text::is_token(name) {
                return Err(format!("{name} is not a header name"));
            }
            if ["content-length", "transfer-encoding", "connection", "upgrade", "host"].contains(&name.as_str()) {
                return Err(format!(
                    "the header {name} is part of the protocol and cannot be edited in this way"
                ));
            }
        }
        *removed = non_empty(distinct([removed.take().unwrap_or_default().0, names].concat())).map(HeaderNames);
        *added = non_empty(headers).map(Headers);
        Ok(())
    }
}

impl Rewrite {
    fn apply(&self, filters: &mut Filters, matches: &[RuleMatch]) -> Result<(), String> {
        set_host(&mut filters.host, &self.hostname)?;
        let Some(modifier) = &self.path else { return Ok(()) };
        let is_whole = modifier.kind == "ReplaceFullPath";
        let path = if is_whole {
            &modifier.replace_full_path
        } else {
            &modifier.replace_prefix_match
        };
        let path = text::encode_path(or_default(path, "/"));
        if !text::is_path(&path, "'") {
            return Err("a new path must start with / and contain only URL path characters".to_owned());
        }
        (filters.path, filters.prefix) = match matches {
            _ if is_whole => (Some(path), None),
            [only] if only.is_prefix() && modifier.kind == "ReplacePrefixMatch" => (None, Some(path)),
            _ => {
                let expected = "ReplaceFullPath, or ReplacePrefixMatch with exactly one PathPrefix match";
                return Err(format!("a path modifier must be {expected}"));
            }
        };
        Ok(())
    }

    fn redirect(&self, filters: &mut Filters, listener: &ListenerPort) -> Result<(), String> {
        let invalid =
            "a redirect needs the status 301, 302, 303, 307 or 308, the scheme http or https, and a valid port";
        let status = match self.status_code {
            None | Some(Parsed(Ok(0))) => Some(302),
            Some(Parsed(Ok(status))) => Some(status),
            Some(Parsed(Err(_))) => None,
        };
        filters.redirect = Some(
            status
                .filter(|status| Filters::REDIRECT_STATUSES.contains(status))
                .ok_or(invalid)?,
        );
        filters.scheme = Some(self.scheme.clone()).filter(|scheme| !scheme.is_empty());
        let default_port = match self.scheme.as_str() {
            "" => listener.default_port,
            "http" => Some(80),
            "https" => Some(443),
            _ => return Err(invalid.to_owned()),
        };
        filters.port = match self.port {
            None | Some(Parsed(Ok(0))) => listener.port.clone().filter(|_| self.scheme.is_empty()),
            Some(Parsed(Ok(port @ ..=65_535))) => (Some(port) != default_port).then(|| format!(":{port}")),
            _ => return Err(invalid.to_owned()),
        };
        Ok(())
    }
}

impl Mirror {
    pub(super) fn per_million(&self) -> u64 {
        let fraction = self.fraction.unwrap_or(Fraction {
            numerator: self.percent.unwrap_or(100),
            denominator: None,
        });
        u64::from(fraction.numerator) * 1_000_000
            / u64::from(
                fraction
                    .denominator
                    .filter(|denominator| *denominator > 0)
                    .unwrap_or(100),
            )
    }
}

impl Cors {
    fn apply(&self, filters: &mut Filters) -> Result<(), String> {
        let without_default_port = |origin: &String| {
            let origin = origin.to_ascii_lowercase();
            origin
                .strip_suffix(if origin.starts_with("https:") { ":443" } else { ":80" })
                .unwrap_or(&origin)
                .to_owned()
        };
        let origins: Vec<String> = self.allow_origins.iter().map(without_default_port).collect();
        let syntax = regex!(r"^(?:\*|https?://(?:\*|(?:\*\.)?[a-z0-9.-]+)(?::[0-9]{1,5})?)$");
        if let Some(origin) = origins.iter().find(|origin| !syntax.is_match(origin)) {
            return Err(format!("{origin} is not an origin"));
        }
        let lists = [&self.allow_methods, &self.allow_headers, &self.expose_headers];
        if let Some(name) = lists.into_iter().flatten().find(|name| !text::is_token(name)) {
            return Err(format!("{name} is not the name of a method or header"));
        }
        filters.cors = non_empty(origins).or(Some(vec!["none".to_owned()]));
        [filters.cors_methods, filters.cors_headers, filters.cors_expose] = lists.map(|list| non_empty(list.clone()));
        filters.cors_credentials = self.allow_credentials.then(|| "true".to_owned());
        filters.cors_max_age = self.max_age.or(Some(5));
        Ok(())
    }
}

fn set_host(host: &mut Option<String>, name: &str) -> Result<(), String> {
    if name.is_empty() {
        return Ok(());
    }
    if !regex!(r"^[A-Za-z0-9][\w.-]{0,252}(?::[0-9]{1,5})?$").is_match(name) {
        return Err(format!("{name} is not a host name"));
    }
    *host = Some(name.to_owned());
    Ok(())
}
