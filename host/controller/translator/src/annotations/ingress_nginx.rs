//! Combines the keys of ingress-nginx into options.

use std::collections::BTreeSet;

use crate::translation::{Detail, FIX_ANNOTATION, Finding, Reason, Result, pair, to_text};
use route_model::{Replacement, pattern, regex};

use super::{Origin, forms, list_source::ListSource, modsecurity, nginx_snippets, reader::TableReader};
use crate::{
    ingress::Path,
    options::{BackendProtocol, Fields as _, HttpsRedirect, Options, Rate, fields, is_on, positive},
};

/// The parameters of the defaults that combine with the keys of an Ingress.
const INHERITED: &str =
    "nginx-ssl-redirect nginx-force-ssl-redirect nginx-read-timeout nginx-send-timeout nginx-has-auth";
/// The keys that ingress-nginx reads only beside the Ingress's own `auth-url`, with their options.
const AUTH_KEYS: [(&str, &str); 8] = [
    ("auth-cache-key", "auth-cache-key"),
    ("auth-cache-duration", "auth-cache-duration"),
    ("auth-response-headers", "auth-response-headers"),
    ("auth-method", "auth-method"),
    ("auth-signin", "auth-signin"),
    ("auth-signin-redirect-param", "auth-signin-parameter"),
    ("auth-always-set-cookie", "auth-always-set-cookie"),
    ("auth-request-redirect", "nginx-request-redirect"),
];

fields!(Parameters("nginx-") {
    rewrite: String,
    forwarded_prefix: String,
    ssl_redirect: bool,
    force_ssl_redirect: bool,
    permanent: String,
    permanent_code: u16,
    temporal: String,
    temporal_code: u16,
    redirect_from: String,
    redirect_to: String,
    cookie_path: Vec<String>,
    cookie_domain: Vec<String>,
    origins: String,
    rps: u64,
    rpm: u64,
    burst: u64,
    kibibytes: u64,
    limit_whitelist: Vec<String>,
    whitelist: Vec<String>,
    auth_type: String,
    has_auth: bool,
    request_redirect: String,
    server_snippet: String,
    location_snippet: String,
    auth_snippet: String,
    ssl_secret: String,
    ssl_verify: bool,
    ssl_name: String,
    read_timeout: u64,
    send_timeout: u64,
    tries: u64,
    balance: String,
    affinity: bool,
    cookie_name: String,
    cookie_expires: u64,
    keep_errors: bool,
    header_size: u64,
    modsecurity: bool,
    core_rules: bool,
    modsecurity_snippet: String,
});

pub(super) fn finish(reader: &mut TableReader<'_, '_>) -> Result<()> {
    skip_stray_auth_keys(reader)?;
    let given = reader.options.clone();
    let nginx = reader.parameters::<Parameters>()?;
    let effective: Parameters = reader.with_defaults()?;
    check(reader, &given, &nginx);
    modsecurity::check(reader, &nginx);
    let mut derived = nginx_snippets::read(reader, &given, &nginx)?;
    // ingress-nginx skips a rewrite to the path itself, but it has appended a slash to a prefix by then.
    let splits_prefixes = !is_on(given.use_regex);
    let is_rewritten = |path: &Path| path.written() != nginx.rewrite || (splits_prefixes && path.is_split_by_nginx());
    let mut paths = reader.input.spec.paths().peekable();
    if nginx.rewrite.is_some() && (paths.peek().is_none() || paths.any(is_rewritten)) {
        derived.use_regex = Some(true);
        derived.rewrite_other_paths_only = Some(true);
        derived.rewrite_below_prefix = Some(splits_prefixes);
        derived.rewrite_target = nginx.rewrite;
        derived.forwarded_prefix = nginx.forwarded_prefix;
    }
    let temporal = nginx.temporal.zip(nginx.temporal_code.or(Some(302)));
    let (redirect, redirect_code) = temporal
        .or(nginx.permanent.zip(nginx.permanent_code.or(Some(301))))
        .unzip();
    let location = [nginx.redirect_from, nginx.redirect_to].into_iter().flatten().collect();
    let rate = |count, period| {
        positive(count).map(|requests| Rate(requests, period, requests * positive(nginx.burst).unwrap_or(5)))
    };
    let rates = [rate(nginx.rps, 1000), rate(nginx.rpm, 60_000)].into_iter().flatten();
    let has_timeout = nginx.read_timeout.or(nginx.send_timeout).is_some();
    let timeout = timeout(reader, &effective).filter(|_| has_timeout);
    let has_tls = given.backend_protocol.is_some_and(BackendProtocol::has_tls);
    let has_redirect = nginx.ssl_redirect.or(nginx.force_ssl_redirect).is_some();
    let options = Options {
        https_redirect: https_redirect(reader, &effective).filter(|_| has_redirect),
        cors_origins: nginx.origins.map(|text| origins(reader, &text)),
        redirect,
        redirect_code,
        replace_location: replacements(reader, "proxy-redirect-from", Some(location)),
        replace_cookie_path: replacements(reader, "proxy-cookie-path", nginx.cookie_path),
        replace_cookie_domain: replacements(reader, "proxy-cookie-domain", nginx.cookie_domain),
        allow_list: given.allow_list.or(nginx.whitelist),
        auth_request_headers: nginx
            .request_redirect
            .map(|value| vec![pair("X-Auth-Request-Redirect", &value)]),
        rate_limit: nginx.rps.or(nginx.rpm).map(|_| rates.collect()),
        limit_exempt: given.limit_exempt.or(nginx.limit_whitelist),
        bandwidth_limit: nginx.kibibytes.map(|kibibytes| kibibytes * 1024),
        backend_ca_secret: nginx.ssl_secret.clone().filter(|_| is_on(nginx.ssl_verify)),
        backend_skip_tls_verify: (has_tls && nginx.ssl_verify == Some(false)).then_some(true),
        backend_client_optional: nginx.ssl_secret.is_some().then_some(true),
        backend_client_secret: nginx.ssl_secret,
        backend_server_name: nginx.ssl_name.filter(|_| has_tls).map(|name| name.to_ascii_lowercase()),
        response_timeout: timeout,
        tunnel_timeout: timeout,
        retries: positive(nginx.tries).map(|tries| tries - 1),
        load_balance: nginx
            .balance
            .map(|name| if name == "ewma" { "leastconn" } else { "roundrobin" }.to_owned()),
        affinity_cookie: is_on(nginx.affinity).then(|| nginx.cookie_name.unwrap_or("INGRESSCOOKIE".to_owned())),
        affinity_cookie_max_age: given.affinity_cookie_max_age.or(nginx.cookie_expires),
        error_statuses: is_on(nginx.keep_errors).then(Vec::new),
        ..derived
    };
    reader.options.overlay(options);
    reader
        .options
        .others
        .extend(given.auth_url.map(|_| ("nginx-has-auth".to_owned(), true.into())));
    let is_inherited = |name: &str| reader.input.origin == Origin::Defaults && forms::is_in(INHERITED, name);
    reader
        .options
        .others
        .retain(|name, _| !name.starts_with(Parameters::PREFIX) || is_inherited(name));
    Ok(())
}

fn https_redirect(reader: &TableReader<'_, '_>, effective: &Parameters) -> Option<HttpsRedirect> {
    if is_on(effective.force_ssl_redirect) {
        return Some(HttpsRedirect::Always);
    }
    let lifts_default = reader.input.defaults.others.contains_key("nginx-force-ssl-redirect");
    effective
        .ssl_redirect
        .or(lifts_default.then_some(true))
        .map(HttpsRedirect::with_tls_if)
}

/// Returns the one timeout that HAProxy has for reading and sending, unless it is the setting `server_timeout`.
fn timeout(reader: &TableReader<'_, '_>, effective: &Parameters) -> Option<u64> {
    let global = forms::milliseconds(&to_text(&reader.input.settings.server_timeout)).or(Some(60_000));
    match effective.read_timeout {
        None => effective.send_timeout.filter(|send| Some(*send) > global),
        read => read.max(effective.send_timeout),
    }
}

/// Returns the valid origins. Skipping an invalid one is safe, because it only allows fewer origins.
fn origins(reader: &mut TableReader<'_, '_>, text: &str) -> Vec<String> {
    let (valid, invalid): (Vec<_>, Vec<_>) =
        forms::items(text).partition(|item| forms::origins(ListSource::Text(item)).is_some());
    if let Some(first) = invalid.first() {
        let key = format!("{}cors-allow-origin", reader.table.prefix());
        let first = super::reader::excerpt(first);
        let message = format!("annotation {key}: entries that are no origin are skipped, such as `{first}`");
        reader.report(
            Finding::warning(
                Reason::IgnoredAnnotation,
                message,
                "write SCHEME://HOST[:PORT], or remove them",
            )
            .at_optional(reader.field("cors-allow-origin")),
        );
    }
    valid
        .into_iter()
        .map(ListSource::Text)
        .filter_map(forms::origins)
        .flatten()
        .collect()
}

/// Removes the keys that would change the default authentication.
fn skip_stray_auth_keys(reader: &mut TableReader<'_, '_>) -> Result<()> {
    let has_own_url = reader.input.annotations.keys().any(|key| key.ends_with("/auth-url"));
    if has_own_url || !is_on(Parameters::read([&reader.input.defaults.others])?.has_auth) {
        return Ok(());
    }
    // The backend trusts these headers, so a client's own must not pass.
    let defaults = &reader.input.defaults;
    let copied = defaults.auth_response_headers.as_deref().unwrap_or_default();
    let mut removed = reader.options.auth_response_headers.clone().unwrap_or_default();
    let is_exempt = reader.options.default_auth == Some(false);
    removed.retain(|name| is_exempt || !copied.iter().any(|header| header.eq_ignore_ascii_case(name)));
    if !removed.is_empty() {
        let removed_by_defaults = defaults.remove_request_headers.clone().unwrap_or_default();
        reader.options.remove_request_headers = Some([removed_by_defaults, removed].concat());
    }
    let names = reader.options.names();
    for (key, option) in AUTH_KEYS {
        if names.iter().any(|name| name == option) {
            reader.options.retain(|name| name != option);
            let message = format!(
                "annotation {}{key} has no effect without auth-url",
                reader.table.prefix()
            );
            let hint = "add auth-url to replace the default authentication, or remove the annotation";
            reader.report(Finding::warning(Reason::IgnoredAnnotation, message, hint).at_optional(reader.field(key)));
        }
    }
    Ok(())
}

/// Parses the conditions of `proxy_next_upstream`.
pub(super) fn next_upstream(text: &str) -> Option<Vec<&str>> {
    let mut conditions = BTreeSet::new();
    for word in text.split_whitespace() {
        let meaning = match word {
            "error" => "conn-failure empty-response",
            "timeout" => "conn-failure response-timeout",
            "invalid_header" => "junk-response",
            "non_idempotent" => "non-idempotent",
            "off" => "none",
            _ => word
                .strip_prefix("http_")
                .filter(|status| forms::is_in("403 404 429 500 502 503 504", status))?,
        };
        conditions.extend(meaning.split(' '));
    }
    Some(if conditions.contains("none") {
        vec!["none"]
    } else {
        conditions.into_iter().collect()
    })
}

/// Parses the arguments of `proxy_cookie_path` or `proxy_cookie_domain`.
pub(super) fn replacement(text: &str) -> Option<Vec<&str>> {
    match text.split_whitespace().collect::<Vec<_>>()[..] {
        ["off"] => Some(Vec::new()),
        [from, to] if from.chars().count() <= 512 && forms::is_template(to) => Some(vec![from, to]),
        _ => None,
    }
}

fn check(reader: &mut TableReader<'_, '_>, given: &Options, nginx: &Parameters) {
    let prefix = reader.table.prefix();
    let limit = reader.input.settings.max_header_bytes;
    if nginx.auth_type.is_some() && given.basic_auth_secret.is_none() && !reader.is_closed {
        let message = format!("annotation {prefix}auth-type needs auth-secret");
        reader.close(
            Finding::invalid(message, "name the Secret with the passwords").at_optional(reader.field("auth-type")),
        );
    }
    if is_on(nginx.ssl_verify) && nginx.ssl_secret.is_none() && !reader.is_closed {
        let message = format!("annotation {prefix}proxy-ssl-verify needs proxy-ssl-secret");
        reader.close(
            Finding::invalid(message, "name a Secret with ca.crt").at_optional(reader.field("proxy-ssl-verify")),
        );
    }
    if nginx.header_size > Some(limit) {
        let message =
            format!("annotation {prefix}proxy-buffer-size exceeds the limit for headers, which is {limit} bytes");
        let hint = "if responses have larger headers, raise the setting max_header_bytes";
        reader.report(
            Finding::warning(Reason::LimitExceeded, message, hint)
                .with_detail(Detail::HeaderBufferTooLarge)
                .at_optional(reader.field("proxy-buffer-size")),
        );
    }
}

fn replacements(reader: &mut TableReader<'_, '_>, name: &str, words: Option<Vec<String>>) -> Option<Vec<Replacement>> {
    let words = words?;
    let from = words.first().filter(|from| !forms::is_in("off default", from))?;
    let found = words
        .get(1)
        .and_then(|to| translate(name, from, to))
        .filter(|[regex, _]| pattern::is_pcre(regex));
    if found.is_none() {
        let key = format!("{}{name}", reader.table.prefix());
        let message =
            format!("annotation {key} has the invalid value `{from}`; expected a text or `~REGEX`, and a replacement");
        reader.report(Finding::invalid(message, FIX_ANNOTATION).at_optional(reader.field(name)));
    }
    Some(vec![found?])
}

fn translate(name: &str, from: &str, to: &str) -> Option<Replacement> {
    if let Some(regex) = from.strip_prefix('~') {
        return Some([
            regex
                .strip_prefix('*')
                .map_or(regex.to_owned(), |rest| format!("(?i){rest}")),
            to.to_owned(),
        ]);
    }
    let literal = pattern::escape(from, "_$");
    let literal = regex!(r"\$scheme\b").replace_all(&literal, "https?");
    let literal = regex!(r"\$(?:best_)?(?:http_)?host\b|\$server_name\b").replace_all(&literal, "[^/]+");
    if literal.contains('$') {
        None
    } else if name.ends_with("domain") {
        let domain = literal.strip_prefix(r"\.").unwrap_or(&literal);
        Some([
            format!(r"(?i)^(\.?){domain}$"),
            format!("${{1}}{}", to.trim_start_matches('.')),
        ])
    } else {
        Some([format!("^{literal}(.*)$"), format!("{to}$1")])
    }
}
