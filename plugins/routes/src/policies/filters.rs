//! Combines the filters of a rule with those of its policies.

use route_model::{Filters, HeaderNames, Headers, Policy};
use serde_json::{Value, json};
use translation::{distinct, non_empty, parse};

use crate::{checks::Declared, options::OptionMap};

/// The options that edit the headers of the request and of the response.
const HEADER_OPTIONS: [[&str; 2]; 2] =
    [["request-headers", "remove-request-headers"], ["response-headers", "remove-response-headers"]];

/// The headers that `client-address-header` sets.
const ADDRESS_HEADERS: [&str; 2] = ["x-forwarded-for", "x-real-ip"];

/// The names of the request's and the response's headers that some policies decide on.
#[derive(Clone, Default)]
pub(crate) struct ReservedHeaders([Vec<String>; 2]);

/// Removes the options for which the rule has a filter of its own.
pub(super) fn remove_overridden(options: &mut OptionMap, rule: &Filters) {
    let rewrites = rule.path.is_some() || rule.prefix.is_some() || rule.redirect.is_some();
    options.retain(|name, _| match name.as_str() {
        "rewrite-target" | "replace-prefix" | "replace-path" | "redirect" => !rewrites,
        "upstream-host" => rule.host.is_none() && rule.redirect.is_none(),
        "cors" => rule.cors.is_none(),
        _ => true,
    });
    if let Some(headers) = options.get_mut("request-headers").and_then(Value::as_array_mut) {
        headers.retain(|header| rule.redirect.is_none() || normalized(name_of(header)) != "host");
    }
}

/// Lays the rule's filters over those of its policies. Header edits add up, with those of the policies last.
pub(super) fn combine(rule: &Filters, policies: &Filters) -> Result<Filters, String> {
    let fields = [policies, rule].map(|filters| json!(filters).as_object().cloned().unwrap_or_default());
    let mut all: Filters = parse(&Value::Object(fields.into_iter().flatten().collect()))?;
    let names = |lists: [&Option<HeaderNames>; 2]| {
        non_empty(distinct(lists.into_iter().flatten().flat_map(|it| it.0.clone()).collect())).map(HeaderNames)
    };
    let headers = |lists: [&Option<Headers>; 2]| {
        non_empty(lists.into_iter().flatten().flat_map(|it| it.0.clone()).collect()).map(Headers)
    };
    all.request_remove = names([&rule.request_remove, &policies.request_remove]);
    all.request_add = headers([&rule.request_add, &policies.request_add]);
    all.response_remove = names([&rule.response_remove, &policies.response_remove]);
    all.response_add = headers([&rule.response_add, &policies.response_add]);
    all.plain = None;
    Ok(all)
}

/// Returns the name of a header, or of a pair of a name and a value.
fn name_of(item: &Value) -> &str {
    item.get(0).unwrap_or(item).as_str().unwrap_or_default()
}

fn consumer_header(options: &OptionMap) -> Option<&str> {
    options.get("api-key-consumer-header")?.as_str()
}

/// CGI-style servers treat `_` as `-`.
pub(crate) fn normalized(name: &str) -> String {
    name.to_ascii_lowercase().replace('_', "-")
}

impl ReservedHeaders {
    /// Adds the headers that the options edit, or that carry the identity which they verify.
    pub(super) fn add(&mut self, options: &OptionMap) {
        let listed = |option: &str| options.get(option).and_then(Value::as_array).into_iter().flatten().map(name_of);
        for (names, of_side) in self.0.iter_mut().zip(HEADER_OPTIONS) {
            names.extend(of_side.into_iter().flat_map(listed).map(normalized));
        }
        self.0[0].extend(listed("auth-response-headers").filter(|name| *name != "*").map(normalized));
        let has_hsts = options.get("hsts").is_some_and(|value| value != "false");
        self.0[1].extend(has_hsts.then(|| "strict-transport-security".to_owned()));
        self.0[0].extend(options.contains_key("client-ca-secret").then(|| "ssl-client-*".to_owned()));
        self.0[0].extend(consumer_header(options).map(normalized));
    }

    /// Adds the headers that inner objects must leave alone, but that the object's own rules may edit.
    pub(super) fn add_for_inner(&mut self, options: &OptionMap) {
        let has_address = options.contains_key("client-address-header");
        self.0[0].extend(ADDRESS_HEADERS.into_iter().filter(|_| has_address).map(str::to_owned));
        self.0[0].extend(options.contains_key("upstream-host").then(|| "host".to_owned()));
    }

    /// Adds the headers that the access control of the setting `default_annotations` sets.
    pub(super) fn add_default(&mut self, default: &Policy) {
        let copied = default.auth.iter().flat_map(|auth| auth.copy.iter().flatten()).filter(|name| *name != "*");
        let names = copied.chain(default.api_key.iter().flat_map(|key| &key.consumer));
        self.0[0].extend(names.map(|name| normalized(name)));
        self.0[0].extend(ADDRESS_HEADERS.into_iter().filter(|_| default.address_header.is_some()).map(str::to_owned));
    }

    /// Adds the headers that carry the identity which the checks verify.
    pub(crate) fn add_checks(&mut self, checks: &[Declared]) {
        self.0[0].extend(checks.iter().flat_map(|it| &it.check.headers).map(|name| normalized(name)));
    }

    /// Returns the problem if an inner object's checks or API keys would replace one of these headers.
    pub(crate) fn find_overwritten(&self, checks: &[Declared], options: &OptionMap) -> Option<String> {
        let names = checks.iter().flat_map(|it| &it.check.headers).map(String::as_str);
        let name = names.chain(consumer_header(options)).find(|name| self.has(0, name))?;
        Some(format!("a login would replace the header {name}, which an outer policy decides on; use another header"))
    }

    /// Removes the edits of these headers from some options, and returns their names.
    pub(crate) fn remove_from_options(&self, options: &mut OptionMap) -> Vec<String> {
        let mut removed = Vec::new();
        let edits = HEADER_OPTIONS.iter().enumerate().flat_map(|(side, it)| it.map(|it| (side, it)));
        for (side, option) in edits.chain([(0, "auth-response-headers")]) {
            let Some(items) = options.get_mut(option).and_then(Value::as_array_mut) else { continue };
            let edits = items.extract_if(.., |item| self.has(side, name_of(item)));
            removed.extend(edits.map(|item| name_of(&item).to_owned()));
        }
        if self.has(0, "host") {
            removed.extend(options.remove("upstream-host").map(|_| "Host".to_owned()));
        }
        removed
    }

    /// Removes a rule's rewrite of `Host` if that is one of these headers. The host of a redirect is no header.
    pub(super) fn remove_host(&self, filters: &mut Filters) -> Option<String> {
        let is_lost = self.has(0, "host") && filters.redirect.is_none();
        filters.host.take_if(|_| is_lost).map(|_| "Host".to_owned())
    }

    /// Does the same as [`Self::remove_from_options`] for a rule's filters.
    pub(super) fn remove_from_filters(&self, filters: &mut Filters) -> Vec<String> {
        let Filters { request_add, request_remove, response_add, response_remove, .. } = filters;
        let mut removed = Vec::new();
        for (side, added, deleted) in [(0, request_add, request_remove), (1, response_add, response_remove)] {
            if let Some(Headers(added)) = added {
                removed.extend(added.extract_if(.., |[name, _]| self.has(side, name)).map(|[name, _]| name));
            }
            if let Some(HeaderNames(deleted)) = deleted {
                removed.extend(deleted.extract_if(.., |name| self.has(side, name)));
            }
        }
        removed
    }

    fn has(&self, side: usize, name: &str) -> bool {
        let name = normalized(name);
        self.0[side].iter().any(|it| it.strip_suffix('*').map_or(*it == name, |start| name.starts_with(start)))
    }
}
