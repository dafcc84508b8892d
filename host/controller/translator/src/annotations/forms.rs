//! The forms of annotation values. Each parser returns `None` for an invalid value.

use crate::fixed_responses::{MAX_BODY_BYTES, REFERENCE_MARK};
use crate::translation::distinct;
use route_model::{
    Header, MAX_NETWORKS, Replacement, pattern, regex,
    text::{is_host, is_line, is_lower_word, is_network, is_word, word_prefix},
};
use route_options::{Form, FormName};
use serde_json::{Value, json};
use values::Multiples;

use super::{
    AnnotationInput, check_forms, claims, haproxy_forms as haproxy, ingress_nginx, list_source::ListSource,
    table::Annotation,
};
use crate::options::Rate;

/// HAProxy's limit for a period is lower, but a shared limit may be this long.
const MAX_PERIOD_MS: u64 = 9999 * 3_600_000;
/// The limit for the ConfigMaps of one option. A request searches the list of each.
const MAX_CONFIG_MAPS: usize = 64;
const MAX_LIFETIMES: usize = 32;
const RETRY_CONDITIONS: &str = "conn-failure empty-response junk-response response-timeout 403 404 429 500 502 503 504";
/// The variables that the request engine expands, besides those for headers, cookies and query parameters.
const VARIABLES: &str = "host best_host best_http_host server_name server_port server_protocol scheme pass_access_scheme \
    https args query_string is_args uri request_uri escaped_request_uri document_uri request_method remote_addr \
    binary_remote_addr remote_user proxy_add_x_forwarded_for req_id request_id content_type content_length namespace \
    ingress_name msec service_name service_port ssl_protocol ssl_cipher ssl_client_verify ssl_client_s_dn ssl_client_i_dn \
    ssl_client_s_dn_cn ssl_client_serial ssl_client_fingerprint ssl_client_escaped_cert ssl_client_der";

/// Returns the option's value, or null if the annotation is invalid. Snippets define the `variables`.
pub(super) fn parse(
    form: &FormName,
    annotation: &Annotation<'_>,
    input: &AnnotationInput,
    variables: &[String],
) -> Result<Value, String> {
    match form.native() {
        Some(form) => Ok(parse_native(form, annotation, input, variables)),
        None => parse_foreign(form.as_str(), &annotation.text, input),
    }
}

fn parse_native(form: Form, annotation: &Annotation<'_>, input: &AnnotationInput, variables: &[String]) -> Value {
    let untrimmed = annotation.text.as_str();
    let text = untrimmed.trim();
    let list = annotation.list();
    let text_if = |is_valid: bool| Value::from(is_valid.then_some(text));
    let known = || without_variables(text, variables);
    match form {
        Form::Boolean => json!(boolean(text)),
        Form::Integer => json!(number(text)),
        Form::Size => json!(size(text)),
        Form::Duration => json!(values::milliseconds(text)),
        Form::Name => text_if(is_word(text, 1..=128, "!#%&'*+.^_`|~-")),
        Form::Names => json!(names(list)),
        Form::Networks => json!(networks(list)),
        Form::Statuses => json!(statuses(list)),
        Form::Conditions => json!(conditions(list)),
        Form::Hosts => json!(hosts(list)),
        Form::Origins => json!(origins(list)),
        Form::Text => text_if(is_line(text, 1024)),
        Form::Lines => text.into(),
        Form::Body => {
            let is_valid = untrimmed.len() <= MAX_BODY_BYTES && !untrimmed.starts_with(REFERENCE_MARK);
            is_valid.then_some(untrimmed).into()
        }
        Form::Template => text_if(is_template(&known())),
        Form::Url => text_if(is_url(&known())),
        Form::Location => text_if(is_location(&known())),
        Form::Regex => text_if(pattern::is_pcre(text)),
        Form::Replacements => json!(replacements(list)),
        Form::Headers => json!(headers(list)),
        Form::Rates => json!(rates(list)),
        Form::Lifetimes => text_if(lifetimes(text).is_some()),
        Form::Texts => json!(check_forms::texts(list)),
        Form::Scopes => json!(check_forms::scopes(list)),
        Form::Algorithms => json!(check_forms::algorithms(list)),
        Form::Claims => json!(claims::parse(list)),
        Form::ClaimHeaders => json!(check_forms::claim_headers(list)),
        Form::IdentityHeader => text_if(check_forms::is_identity_header(text)),
        Form::Secret => json!(reference(text, &input.namespace, is_secret)),
        Form::ConfigMap => json!(reference(text, &input.namespace, is_config_map_key)),
        Form::ConfigMaps => json!(config_maps(list, &input.namespace)),
        Form::Service => json!(reference(text, &input.namespace, is_service)),
        Form::Plugins => unreachable!("the reader parses plugins, because their YAML needs a lookup"),
    }
}

fn parse_foreign(form: &str, untrimmed: &str, input: &AnnotationInput) -> Result<Value, String> {
    let text = untrimmed.trim();
    Ok(match form {
        "seconds" => json!(number(text).map(|seconds| seconds * 1000)),
        "nginx-next-upstream" => json!(ingress_nginx::next_upstream(text)),
        "nginx-replacement" => json!(ingress_nginx::replacement(text)),
        // The text is not trimmed, because findings refer to a snippet's line numbers.
        "nginx-snippet" => untrimmed.into(),
        "haproxy-time" => json!(milliseconds(text)),
        "haproxy-balance" => json!(haproxy::balance(text)),
        "haproxy-format" => json!(haproxy::log_format(text)),
        "haproxy-headers" => json!(haproxy::headers(text)),
        "haproxytech-boolean" => json!(values::switch(text)),
        "haproxytech-rewrite" => json!(haproxy::rewrites(text)),
        "haproxytech-origin" if text == "*" => json!({ "cors-origins": ["*"] }),
        "haproxytech-origin" => {
            json!(haproxy::alternatives(text).map(|pattern| json!({ "cors-origin-pattern": pattern })))
        }
        "haproxytech-check" => json!(haproxy::health_check_request(text)),
        "haproxy-ingress-headers" => json!(haproxy::headers(&haproxy::with_names(text, input))),
        "haproxy-ingress-allowlist" => json!(haproxy::allow_list(text)),
        "haproxy-ingress-size" => json!(size(if text == "unlimited" { "0" } else { text })),
        "haproxy-ingress-origins" => json!(haproxy::alternatives(text)),
        "haproxy-ingress-auth-url" => json!(haproxy::auth_url(text, &input.namespace)),
        "haproxy-ingress-location" => json!(haproxy::location(text)),
        "haproxy-ingress-auth-headers" => {
            json!(if text == "-" {
                Some(Vec::new())
            } else {
                names(ListSource::Text(text))
            })
        }
        "haproxy-ingress-oauth-headers" => json!(haproxy::oauth_headers(text)),
        _ => {
            return Err(format!(
                "a table in the setting annotation_vocabularies has the unknown form `{form}`"
            ));
        }
    })
}

/// Parses a time as HAProxy writes it.
pub(super) fn milliseconds(text: &str) -> Option<u64> {
    number(text).or(values::milliseconds(text))
}

pub(super) fn names(list: ListSource<'_>) -> Option<Vec<String>> {
    checked(list.words()?, 100, |name| is_word(name, 1..=128, "*._-"))
}

pub(super) fn networks(list: ListSource<'_>) -> Option<Vec<String>> {
    checked(list.lower_words()?, usize::MAX, is_network)
}

/// Returns what is wrong with a list that is too long for a finding to quote.
pub(super) fn long_list_problem(list: ListSource<'_>) -> Option<String> {
    let all = list.words()?;
    let count = all.len();
    if count > MAX_NETWORKS {
        return Some(format!("at most {MAX_NETWORKS} networks, but it has {count}"));
    }
    // Whether the list may have exceptions with `!` is left to its form.
    let is_item = |item: &str| item == "!" || is_network(item.trim_start_matches('!'));
    let (position, item) = all.iter().enumerate().find(|(_, item)| !is_item(item))?;
    let start: String = item.chars().take(64).collect();
    Some(format!(
        "IP addresses or networks, but item {} is `{start}`",
        position + 1
    ))
}

/// Returns whether the text is one line in which every `$` starts a known variable, a group or `$$`.
pub(super) fn is_template(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let mut rest = lower.as_str();
    while let Some((_, variable)) = rest.split_once('$') {
        let after = match variable.strip_prefix('{') {
            Some(inner) => skip_variable(inner).and_then(|after| after.strip_prefix('}')),
            None => skip_variable(variable),
        };
        let Some(after) = after else { return false };
        rest = after;
    }
    is_line(text, 4096)
}

pub(super) fn is_url(text: &str) -> bool {
    let rest = ["http://", "https://", "$scheme://"]
        .iter()
        .find_map(|scheme| text.strip_prefix(scheme));
    rest.is_some_and(|rest| rest.starts_with(|c| c != '/')) && !text.contains(char::is_whitespace) && is_template(text)
}

pub(super) fn is_location(text: &str) -> bool {
    is_url(text) || (text.starts_with(['/', '$']) && !text.contains(char::is_whitespace) && is_template(text))
}

pub(super) fn replacements(list: ListSource<'_>) -> Option<Vec<Replacement>> {
    checked_pairs(
        list.pairs(["pattern", "replacement"], char::is_whitespace)?,
        20,
        is_replacement,
    )
}

fn is_replacement(regex: &str, target: &str) -> bool {
    let are_words = [regex, target]
        .iter()
        .all(|part| !part.is_empty() && !part.contains(char::is_whitespace));
    are_words && pattern::is_pcre(regex) && is_template(target)
}

pub(super) fn headers(list: ListSource<'_>) -> Option<Vec<Header>> {
    checked_pairs(list.pairs(["name", "value"], |c| c == ':')?, 100, is_header)
}

fn is_header(name: &str, value: &str) -> bool {
    // The headers that frame a message belong to HAProxy.
    let is_framing = is_in(
        "content-length transfer-encoding connection upgrade",
        &name.to_ascii_lowercase(),
    );
    is_word(name, 1..=128, "._-") && !is_framing && is_template(value)
}

pub(super) fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty())
}

pub(super) fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', '\n']).map(str::trim).filter(|item| !item.is_empty())
}

pub(super) fn is_in(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known == word)
}

pub(super) fn words(text: &str) -> Vec<String> {
    items(text).flat_map(str::split_whitespace).map(str::to_owned).collect()
}

pub(super) fn checked(items: Vec<String>, limit: usize, is_valid: fn(&str) -> bool) -> Option<Vec<String>> {
    ((1..=limit).contains(&items.len()) && items.iter().all(|item| is_valid(item))).then_some(items)
}

pub(super) fn checked_pairs(
    pairs: Vec<[String; 2]>,
    limit: usize,
    is_valid: fn(&str, &str) -> bool,
) -> Option<Vec<[String; 2]>> {
    (pairs.len() <= limit && pairs.iter().all(|[first, second]| is_valid(first, second))).then_some(pairs)
}

/// Replaces the variables that snippets define by one that is always known.
fn without_variables(text: &str, defined: &[String]) -> String {
    let mut parts = text.split('$');
    let mut known = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let name = word_prefix(part.trim_start_matches('{'), "_");
        known.push('$');
        known += &if defined.contains(&name.to_ascii_lowercase()) {
            part.replacen(name, "args", 1)
        } else {
            part.into()
        };
    }
    known
}

fn skip_variable(text: &str) -> Option<&str> {
    let name = word_prefix(text, "_");
    let has_family = name
        .split_once('_')
        .is_some_and(|(family, rest)| is_in("http cookie arg", family) && !rest.is_empty());
    let single = text.strip_prefix(|c: char| c == '$' || c.is_ascii_digit());
    single.or((has_family || is_in(VARIABLES, name)).then(|| &text[name.len()..]))
}

/// Parses a Boolean as Go does. The other controllers read any other word as their default.
fn boolean(text: &str) -> Option<bool> {
    values::switch(text).filter(|_| is_in("1 t true 0 f false", &text.to_ascii_lowercase()))
}

fn number(text: &str) -> Option<u64> {
    text.parse()
        .ok()
        .filter(|_| text.len() <= 15 && text.bytes().all(|byte| byte.is_ascii_digit()))
}

fn size(text: &str) -> Option<u64> {
    values::size(text, Multiples::Binary)
}

fn statuses(list: ListSource<'_>) -> Option<Vec<u64>> {
    let statuses: Option<Vec<u64>> = match list {
        ListSource::Text(text) => words(text).iter().map(|word| number(word)).collect(),
        ListSource::Items(items) => items.iter().map(Value::as_u64).collect(),
    };
    statuses.filter(|all| (1..=200).contains(&all.len()) && all.iter().all(|status| (400..600).contains(status)))
}

fn conditions(list: ListSource<'_>) -> Option<Vec<String>> {
    let names = distinct(list.lower_words()?);
    if names == ["none"] {
        Some(names)
    } else {
        checked(names, usize::MAX, |name| is_in(RETRY_CONDITIONS, name))
    }
}

fn hosts(list: ListSource<'_>) -> Option<Vec<String>> {
    checked(distinct(list.lower_words()?), 100, is_host)
}

pub(super) fn origins(list: ListSource<'_>) -> Option<Vec<String>> {
    let is_origin = |origin: &str| {
        regex!(r"^(?:\*|null|[a-z][a-z0-9+.-]*://(?:\*\.)?[a-z0-9._-]+(?::[0-9]{1,5})?/?)$").is_match(origin)
    };
    let origins = checked(list.lower_words()?, usize::MAX, is_origin)?;
    // Browsers omit the default port.
    let plain = |origin: &str| {
        let port = if origin.starts_with("https:") { ":443" } else { ":80" };
        origin
            .strip_suffix(port)
            .filter(|_| origin.starts_with("http"))
            .unwrap_or(origin)
            .to_owned()
    };
    Some(
        origins
            .iter()
            .map(|origin| plain(origin.trim_end_matches('/')))
            .collect(),
    )
}

fn rates(list: ListSource<'_>) -> Option<Vec<Rate>> {
    let mut rates = Vec::new();
    if let ListSource::Text(mut rest) = list {
        while !rest.is_empty() {
            let (rate, after) = first_rate(rest)?;
            rates.push(rate);
            rest = after;
        }
    } else {
        for item in list.words()? {
            let (rate, _) = first_rate(&item).filter(|(_, after)| after.is_empty())?;
            rates.push(rate);
        }
    }

    (1..=4).contains(&rates.len()).then_some(rates)
}

/// Parses a rate such as `100/m`, `1000/1d burst 50` or nginx's `10r/s burst=20`. Also returns the text after it.
fn first_rate(text: &str) -> Option<(Rate, &str)> {
    let pattern =
        regex!(r"^([1-9][0-9]{0,5}) ?[rR]? ?/ ?([0-9A-Za-z.]+)(?: +(?i:burst)[ =]([1-9][0-9]{0,5}))?(?:[\s,]+|$)");
    let found = pattern.captures(text)?;

    let period = values::milliseconds(&found[2]).or(values::milliseconds(&format!("1{}", &found[2])));
    let period = period.filter(|period| (1000..=MAX_PERIOD_MS).contains(period) && period % 1000 == 0)?;
    let burst: u64 = found.get(3).or(found.get(1))?.as_str().parse().ok()?;
    Some((Rate(found[1].parse().ok()?, period, burst - 1), &text[found[0].len()..]))
}

/// Parses a text such as `200 202 10m, 401 30s` into statuses and milliseconds. A duration alone is for 200.
pub(crate) fn lifetimes(text: &str) -> Option<Vec<(u16, u64)>> {
    let mut lifetimes = Vec::new();
    for item in items(text) {
        let (statuses, duration) = item.rsplit_once(char::is_whitespace).unwrap_or(("200", item));
        let milliseconds = values::milliseconds(duration)?;
        for status in statuses.split_whitespace() {
            let status = status.parse().ok().filter(|status| (200..600).contains(status))?;
            lifetimes.push((status, milliseconds));
        }
    }

    (1..=MAX_LIFETIMES).contains(&lifetimes.len()).then_some(lifetimes)
}

fn reference(text: &str, own_namespace: &str, is_name: fn(&str) -> bool) -> Option<String> {
    match text.split_once('/') {
        Some((namespace, name)) => (is_lower_word(namespace, 1..=63, "-") && is_name(name)).then(|| text.to_owned()),
        None => is_name(text).then(|| format!("{own_namespace}/{text}")),
    }
}

fn config_maps(list: ListSource<'_>, own_namespace: &str) -> Option<Vec<String>> {
    let names = list.words()?;
    let references = names
        .iter()
        .map(|name| reference(name, own_namespace, is_config_map_key));
    let mut references: Vec<_> = references.collect::<Option<_>>()?;
    // Unlike `distinct`, this keeps keys that differ only in case.
    references.sort();
    references.dedup();
    (1..=MAX_CONFIG_MAPS).contains(&references.len()).then_some(references)
}

fn is_secret(name: &str) -> bool {
    is_lower_word(name, 1..=253, ".-") && !name.starts_with(['.', '-'])
}

fn is_config_map_key(text: &str) -> bool {
    let (name, key) = text.split_once(':').unwrap_or((text, "any"));
    is_secret(name) && is_word(key, 1..=253, "._-")
}

fn is_service(text: &str) -> bool {
    let (name, port) = text.split_once(':').unwrap_or((text, "any"));
    is_lower_word(name, 1..=63, "-") && is_lower_word(port, 1..=15, "-")
}
