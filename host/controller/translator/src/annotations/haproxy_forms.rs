//! The forms of the HAProxy controllers' annotations, which borrow HAProxy's own syntax.

use crate::translation::{distinct, pair};
use route_model::{
    Header, Replacement, pattern, regex,
    text::{is_line, is_word},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    AnnotationInput,
    forms::{self, is_in, items, lines},
    list_source::ListSource,
};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct AllowList {
    pub(super) networks: Vec<String>,
    pub(super) exceptions: Vec<String>,
}

/// Converts a `balance` algorithm to options. The hashing algorithms become `hash-by`, so that no parameter reaches
/// haproxy.cfg.
pub(super) fn balance(text: &str) -> Option<Value> {
    if regex!(r"^(?:roundrobin|static-rr|leastconn|first|random(?:\([0-9]+\))?)$").is_match(text) {
        return Some(json!({ "load-balance": text.split('(').next()?.replace("static-rr", "roundrobin") }));
    }
    let variable = if text == "source" {
        "remote_addr".to_owned()
    } else if regex!("^uri(?: +(?:path-only|whole|(?:len|depth) +[0-9]+))*$").is_match(text) {
        if text.contains("whole") { "request_uri" } else { "uri" }.to_owned()
    } else if let Some(found) = regex!(r"^hdr\(([\w-]{1,64})\)(?: +use_domain_only)?$").captures(text) {
        header_variable(&found[1])
    } else {
        let found = regex!(r"^url_param +(\w{1,64})(?: +check_post(?: +[0-9]+)?)?$").captures(text)?;
        format!("arg_{}", found[1].to_ascii_lowercase())
    };
    Some(json!({ "hash-by": format!("${variable}") }))
}

/// Translates a log format into a text with variables.
pub(super) fn log_format(text: &str) -> Option<String> {
    let translate = |part: &str| {
        let variable = match part {
            "%%" => return Some("%".to_owned()),
            _ if !part.starts_with('%') => return Some(part.replace('$', "$$")),
            "%ci" | "%[src]" => "remote_addr",
            "%[dst_port]" => "server_port",
            "%[method]" => "request_method",
            "%[path]" => "uri",
            "%[query]" => "args",
            "%[pathq]" | "%[url]" | "%[capture.req.uri]" => "request_uri",
            "%[pathq,url_enc]" => "escaped_request_uri",
            "%ID" | "%[unique-id]" => "request_id",
            "%[ssl_fc,iif(https,http)]" => "scheme",
            _ => &header_variable(&regex!(r"^%\[(?:hdr|req\.f?hdr)\(([A-Za-z0-9-]{1,64})\)\]$").captures(part)?[1]),
        };
        Some(format!("${{{variable}}}"))
    };
    let parts = regex!(r"%\[[^\]]*\]|%%|%[A-Za-z]*|[^%]+").find_iter(text);
    is_line(text, 1024).then(|| parts.map(|part| translate(part.as_str())).collect())?
}

/// Parses lines of a name and a log format, which may be quoted.
pub(super) fn headers(text: &str) -> Option<Vec<Header>> {
    let translate = |line: &str| {
        let (name, rest) = line.split_at(line.find(|c: char| c == ':' || c.is_whitespace())?);
        let value = rest.trim_start().strip_prefix(':').unwrap_or(rest).trim_start();
        let unquoted = value
            .strip_prefix('"')
            .and_then(|inner| inner.strip_suffix('"'))
            .map(|inner| inner.replace("\\\"", "\""));
        Some(format!(
            "{name}: {}\n",
            log_format(unquoted.as_deref().unwrap_or(value))?
        ))
    };
    forms::headers(ListSource::Text(
        &lines(text).map(translate).collect::<Option<String>>()?,
    ))
}

pub(super) fn rewrites(text: &str) -> Option<Vec<Replacement>> {
    let translate = |line: &str| {
        let (regex, target) = line.split_once(char::is_whitespace).unwrap_or(("(.*)", line));
        Some(format!(
            "{regex} {}\n",
            regex!(r"\\([1-9])").replace_all(&log_format(target.trim())?, "$$${1}")
        ))
    };
    forms::replacements(ListSource::Text(
        &lines(text).map(translate).collect::<Option<String>>()?,
    ))
}

/// Returns the method and the path of a health check.
pub(super) fn health_check_request(text: &str) -> Option<[String; 2]> {
    let mut words = text.split_whitespace();
    let (method, path) = if text.starts_with('/') {
        ("OPTIONS", text)
    } else {
        (words.next()?, words.next()?)
    };
    let is_path = path.starts_with('/') && is_word(path, 1..=256, "._~/?=&+,:@-");
    (is_in("GET HEAD OPTIONS POST", method) && is_path).then(|| pair(method, path))
}

/// Replaces `%[namespace]`, and in an Ingress with one Service also `%[service]`.
pub(super) fn with_names(text: &str, input: &AnnotationInput) -> String {
    let text = text.replace("%[namespace]", &input.namespace);
    match &distinct(input.spec.services().map(|service| service.name.clone()).collect())[..] {
        [only] => text.replace("%[service]", only),
        _ => text,
    }
}

pub(super) fn allow_list(text: &str) -> Option<AllowList> {
    let mut list = AllowList::default();
    for item in items(text) {
        match item.strip_prefix('!') {
            Some(exception) => list.exceptions.extend(forms::networks(ListSource::Text(exception))?),
            None => list.networks.extend(forms::networks(ListSource::Text(item))?),
        }
    }
    items(text).next().map(|_| list)
}

pub(super) fn alternatives(text: &str) -> Option<String> {
    Some(format!(
        "(?:{})",
        text.split_whitespace().collect::<Vec<_>>().join(")|(?:")
    ))
    .filter(|regex| pattern::is_pcre(regex))
}

/// Converts haproxy-ingress's `auth-url` to options. A `svc://` URL also sets `auth-service`.
pub(super) fn auth_url(text: &str, namespace: &str) -> Option<Value> {
    let Some(found) = regex!("^(?:svc|service)://(?:([a-z0-9-]+)/)?([a-z0-9-]+:[a-z0-9-]+)(/.*)?$").captures(text)
    else {
        return forms::is_url(text).then(|| json!({ "auth-url": text }));
    };
    let url = format!(
        "http://$host{}",
        found.get(3).map_or("/", |path| path.as_str()).replace('$', "$$")
    );
    let service = format!(
        "{}/{}",
        found.get(1).map_or(namespace, |given| given.as_str()),
        &found[2]
    );
    forms::is_url(&url).then(|| json!({ "auth-url": url, "auth-service": service }))
}

/// Keeps the percent-escapes of a URL, which a log format would read as variables.
pub(super) fn location(text: &str) -> Option<String> {
    log_format(&regex!("%%?([0-9A-Fa-f]{2})").replace_all(text, "%%${1}")).filter(|text| forms::is_location(text))
}

/// Accepts the older form that names each header's source, as in `X-User:req.auth_response_header.x_user`.
pub(super) fn oauth_headers(text: &str) -> Option<Vec<String>> {
    let header_name = |item: &str| {
        let (name, source) = item.split_once(':').unwrap_or((item, ""));
        let source = source.strip_prefix("req.auth_response_header.").unwrap_or(source);
        let source = source
            .replace("auth_response_email", "x-auth-request-email")
            .replace('_', "-");
        (source.is_empty() || source.eq_ignore_ascii_case(name)).then(|| format!("{name},"))
    };
    forms::names(ListSource::Text(
        &items(text).map(header_name).collect::<Option<String>>()?,
    ))
}

fn header_variable(name: &str) -> String {
    format!("http_{}", name.to_ascii_lowercase().replace('-', "_"))
}
