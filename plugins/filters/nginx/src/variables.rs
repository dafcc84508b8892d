//! The variables that a snippet may read and define, and their expansion in texts.

use std::collections::BTreeSet;

use crate::{model::printable, syntax::Directive};

/// The built-in variables that HAProxy expands.
const SUPPORTED: &str = "args best_http_host binary_remote_addr content_length content_type document_uri \
    escaped_request_uri host https ingress_name is_args msec namespace pass_access_scheme proxy_add_x_forwarded_for \
    query_string remote_addr remote_user req_id request_id request_method request_uri scheme server_name server_port \
    server_protocol service_name service_port ssl_cipher ssl_client_escaped_cert ssl_client_fingerprint \
    ssl_client_i_dn ssl_client_s_dn ssl_client_serial ssl_client_verify ssl_protocol uri";
const REQUEST_FAMILIES: &str = "arg_ cookie_ http_";
const AUTH_RESPONSE_FAMILIES: &str = "upstream_cookie_ upstream_http_";

/// The other variables of nginx and ingress-nginx. Setting one changes nginx's behaviour or is an error.
const RESERVED: &str = "ancient_browser balancer_ewma_score body_bytes_sent bytes_sent connection \
    connection_requests connection_time connection_upgrade date_gmt date_local document_root full_x_forwarded_for \
    global_rate_limit_exceeding gzip_ratio hostname http2 http3 invalid_referer limit_conn_status limit_rate \
    limit_req_status literal_dollar location_path loggable modern_browser msie nginx_version pass_port \
    pass_server_port pid pipe proxy_alternative_upstream_name proxy_host proxy_port proxy_upstream_name realpath_root \
    remote_port request request_body request_body_file request_completion request_filename request_length request_time \
    secure_link secure_link_expires server_addr ssl_alpn_protocol ssl_ciphers ssl_curve \
    ssl_curves ssl_early_data ssl_server_name status time_iso8601 time_local upstream_addr \
    upstream_cache_status upstream_connect_time upstream_header_time upstream_status";
const RESERVED_FAMILIES: &str = "connections_ fastcgi_ geoip_ geoip2_ proxy_internal_ proxy_protocol_ realip_ \
    sent_http_ sent_trailer_ ssl_client_ ssl_session_ tcpinfo_ upstream_bytes_ upstream_response_ upstream_trailer_";

/// Variables that only some texts can read.
#[derive(Clone, Copy)]
pub(crate) enum ExtraVariables<'a> {
    None,
    /// The headers and cookies of the auth response.
    AuthResponse,
    /// The names of the last regex's groups, by position. An unnamed group has an empty name.
    Groups(&'a [String]),
}

/// The variables that snippets define.
pub(crate) struct Variables {
    own: BTreeSet<String>,
    foreign: BTreeSet<String>,
}

impl Variables {
    /// Collects the definitions first, because nginx allows a use before the definition.
    pub(crate) fn new(directives: &[Directive], foreign: &[String]) -> Self {
        let mut own = BTreeSet::new();
        collect(directives, &mut own);
        let foreign = foreign
            .iter()
            .map(|name| name.to_ascii_lowercase())
            .filter(|name| !is_built_in(name))
            .collect();
        Self { own, foreign }
    }

    pub(crate) fn into_own(self) -> Vec<String> {
        self.own.into_iter().collect()
    }

    pub(crate) fn exists(&self, name: &str) -> bool {
        self.is_defined(name) || is_built_in(name)
    }

    fn is_defined(&self, name: &str) -> bool {
        self.own.contains(name) || self.foreign.contains(name)
    }

    /// Translates a text for a header or a URL, which must not contain control characters.
    pub(crate) fn line(&self, source: &str, extra: ExtraVariables<'_>) -> Result<String, String> {
        if source.contains(char::is_control) {
            return Err("the value contains a line break or another control character; write it on one line".into());
        }
        self.text(source, extra)
    }

    /// Translates a text: checks its variables, converts their names to lower case, and doubles a literal `$`.
    pub(crate) fn text(&self, source: &str, extra: ExtraVariables<'_>) -> Result<String, String> {
        let mut text = String::with_capacity(source.len());
        let mut rest = source;
        while let Some((literal, tail)) = rest.split_once('$') {
            text.push_str(literal);
            rest = tail;
            if tail.starts_with(|char| matches!(char, '1'..='9')) {
                text.push('$');
                continue;
            }
            let braced = tail.strip_prefix('{');
            let start = braced.unwrap_or(tail);
            let (name, after) = start.split_at(start.find(|char| !is_name_char(char)).unwrap_or(start.len()));
            rest = match braced {
                None => after,
                Some(_) => after
                    .strip_prefix('}')
                    .filter(|_| !name.is_empty())
                    .ok_or("`${` must be followed by a variable name and `}`")?,
            };
            let name = name.to_ascii_lowercase();
            if name.is_empty() || name == "literal_dollar" {
                text.push_str("$$");
            } else if let Some(number) = group_number(&name, extra) {
                text.push_str(&format!("${number}"));
            } else if !self.is_readable(&name, extra) {
                let reason = if is_built_in(&name) {
                    "is not available here"
                } else {
                    "is unknown"
                };
                return Err(format!("the variable `${}` {reason}", printable(&name)));
            } else if braced.is_some() {
                text.push_str(&format!("${{{name}}}"));
            } else {
                text.push_str(&format!("${name}"));
            }
        }
        text.push_str(rest);
        Ok(text)
    }

    fn is_readable(&self, name: &str, extra: ExtraVariables<'_>) -> bool {
        self.is_defined(name)
            || is_listed(SUPPORTED, name)
            || in_family(REQUEST_FAMILIES, name)
            || (matches!(extra, ExtraVariables::AuthResponse) && in_family(AUTH_RESPONSE_FAMILIES, name))
    }
}

/// Returns the name of the variable that `set` or `auth_request_set` defines.
pub(crate) fn definition(word: &str) -> Result<String, String> {
    let name = name(word)?;
    if is_built_in(&name) {
        return Err(format!(
            "`${}` is a built-in variable and cannot be set",
            printable(&name)
        ));
    }
    Ok(name)
}

/// Returns the lower-case name in a word of the form `$name`.
pub(crate) fn name(word: &str) -> Result<String, String> {
    word.strip_prefix('$')
        .filter(|name| is_name(name))
        .map(str::to_ascii_lowercase)
        .ok_or_else(|| format!("`{}` is not a variable; write `$name`", printable(word)))
}

pub(crate) fn is_name(name: &str) -> bool {
    name.starts_with(|char: char| !char.is_ascii_digit()) && name.chars().all(is_name_char)
}

/// Returns whether a space-separated list contains `name`.
pub(crate) fn is_listed(list: &str, name: &str) -> bool {
    list.split(' ').any(|entry| entry == name)
}

/// Returns whether `name` extends one of the space-separated prefixes.
pub(crate) fn in_family(prefixes: &str, name: &str) -> bool {
    prefixes
        .split(' ')
        .any(|prefix| name.len() > prefix.len() && name.starts_with(prefix))
}

fn is_name_char(char: char) -> bool {
    char.is_ascii_alphanumeric() || char == '_'
}

fn is_built_in(name: &str) -> bool {
    is_listed(SUPPORTED, name)
        || is_listed(RESERVED, name)
        || [REQUEST_FAMILIES, AUTH_RESPONSE_FAMILIES, RESERVED_FAMILIES]
            .iter()
            .any(|list| in_family(list, name))
}

fn group_number(name: &str, extra: ExtraVariables<'_>) -> Option<usize> {
    let ExtraVariables::Groups(groups) = extra else {
        return None;
    };
    groups
        .iter()
        .take(9)
        .position(|group| group == name)
        .map(|index| index + 1)
}

fn collect(directives: &[Directive], names: &mut BTreeSet<String>) {
    for directive in directives {
        if let ("set" | "auth_request_set", Some(word)) = (directive.name.as_str(), directive.arguments.first()) {
            names.extend(definition(word).ok());
        }
        collect(directive.children(), names);
    }
}
