//! Combines the filters of a rule with those of its policies.

use crate::translation::{distinct, non_empty, parse};
use route_model::{Filters, Header, HeaderNames, Headers, Policy};
use serde_json::{Value, json};

use crate::{checks::DeclaredCheck, options::Options};

/// The headers that `client-address-header` sets.
const ADDRESS_HEADERS: [&str; 2] = ["x-forwarded-for", "x-real-ip"];

/// The names of the request headers and the response headers that outer policies control. Inner objects may not edit
/// them.
#[derive(Clone, Default)]
pub(crate) struct ReservedHeaders([Vec<String>; 2]);

/// Removes the options for which the rule has a filter of its own.
pub(super) fn remove_overridden(options: &mut Options, rule: &Filters) {
    if rule.path.is_some() || rule.prefix.is_some() || rule.redirect.is_some() {
        (
            options.rewrite_target,
            options.replace_prefix,
            options.replace_path,
            options.redirect,
        ) = Default::default();
    }
    options
        .upstream_host
        .take_if(|_| rule.host.is_some() || rule.redirect.is_some());
    options.cors.take_if(|_| rule.cors.is_some());
    if let Some(headers) = options.request_headers.as_mut().filter(|_| rule.redirect.is_some()) {
        headers.retain(|[name, _]| normalized(name) != "host");
    }
}

/// Merges the filters of a rule and of its policies. The rule's win, but header edits are concatenated, with those of
/// the policies last.
pub(crate) fn combine(rule: &Filters, policies: &Filters) -> Result<Filters, String> {
    let fields = [policies, rule].map(|filters| json!(filters).as_object().cloned().unwrap_or_default());
    let mut all: Filters = parse(&Value::Object(fields.into_iter().flatten().collect()))?;
    let names = |lists: [&Option<HeaderNames>; 2]| {
        non_empty(distinct(
            lists.into_iter().flatten().flat_map(|names| names.0.clone()).collect(),
        ))
        .map(HeaderNames)
    };
    let headers = |lists: [&Option<Headers>; 2]| {
        non_empty(
            lists
                .into_iter()
                .flatten()
                .flat_map(|headers| headers.0.clone())
                .collect(),
        )
        .map(Headers)
    };
    all.request_remove = names([&rule.request_remove, &policies.request_remove]);
    all.request_add = headers([&rule.request_add, &policies.request_add]);
    all.response_remove = names([&rule.response_remove, &policies.response_remove]);
    all.response_add = headers([&rule.response_add, &policies.response_add]);
    all.plain = None;
    Ok(all)
}

/// CGI-style servers treat `_` as `-`.
pub(crate) fn normalized(name: &str) -> String {
    name.to_ascii_lowercase().replace('_', "-")
}

impl ReservedHeaders {
    /// Returns the headers that the options of outer objects reserve, apart from those of their checks.
    pub(crate) fn from_outer<'a>(all: impl IntoIterator<Item = &'a Options>) -> Self {
        let mut reserved = Self::default();
        for options in all {
            reserved.add(options);
            reserved.add_for_inner(options);
        }
        reserved
    }

    /// Adds the headers that the options edit, or that carry the identity which they verify.
    pub(super) fn add(&mut self, options: &Options) {
        let sides = [
            (&options.request_headers, &options.remove_request_headers),
            (&options.response_headers, &options.remove_response_headers),
        ];
        for (names, (set, removed)) in self.0.iter_mut().zip(sides) {
            let edited = set
                .iter()
                .flatten()
                .map(|[name, _]| name)
                .chain(removed.iter().flatten());
            names.extend(edited.map(|name| normalized(name)));
        }
        let copied = options
            .auth_response_headers
            .iter()
            .flatten()
            .filter(|name| *name != "*");
        self.0[0].extend(
            copied
                .chain(&options.api_key_consumer_header)
                .map(|name| normalized(name)),
        );
        self.0[0].extend(options.client_ca_secret.is_some().then(|| "ssl-client-*".to_owned()));
        let has_hsts = options.hsts.as_ref().is_some_and(|value| value != "false");
        self.0[1].extend(has_hsts.then(|| "strict-transport-security".to_owned()));
    }

    /// Adds the headers that inner objects must leave alone, but that the object's own rules may edit.
    pub(super) fn add_for_inner(&mut self, options: &Options) {
        let has_address = options.client_address_header.is_some() || options.trusted_proxies.is_some();
        self.0[0].extend(ADDRESS_HEADERS.into_iter().filter(|_| has_address).map(str::to_owned));
        self.0[0].extend(options.upstream_host.is_some().then(|| "host".to_owned()));
    }

    /// Adds the headers that the access control of the setting `default_annotations` sets.
    pub(super) fn add_default(&mut self, default: &Policy) {
        let copied = default
            .auth
            .iter()
            .flat_map(|auth| auth.copy.iter().flatten())
            .filter(|name| *name != "*");
        let names = copied.chain(default.api_key.iter().flat_map(|key| &key.consumer));
        self.0[0].extend(names.map(|name| normalized(name)));
        let has_address = default.address_header.is_some() || default.trusted_proxies.is_some();
        self.0[0].extend(ADDRESS_HEADERS.into_iter().filter(|_| has_address).map(str::to_owned));
    }

    /// Adds the headers that carry the identity which the checks verify.
    pub(crate) fn add_checks(&mut self, checks: &[DeclaredCheck]) {
        self.0[0].extend(
            checks
                .iter()
                .flat_map(|declared| &declared.check.headers)
                .map(|name| normalized(name)),
        );
    }

    /// Returns the problem if an inner object's checks or API keys would replace one of these headers.
    pub(crate) fn find_overwritten(&self, checks: &[DeclaredCheck], options: &Options) -> Option<String> {
        let names = checks
            .iter()
            .flat_map(|declared| &declared.check.headers)
            .map(String::as_str);
        let name = names
            .chain(options.api_key_consumer_header.as_deref())
            .find(|name| self.has(0, name))?;
        Some(format!(
            "a login would replace the header {name}, which an outer policy decides on; use another header"
        ))
    }

    /// Removes the edits of these headers from some options, and returns their names.
    pub(crate) fn remove_from_options(&self, options: &mut Options) -> Vec<String> {
        let removed = [
            self.remove_edits(
                0,
                options.request_headers.as_mut(),
                options.remove_request_headers.as_mut(),
            ),
            self.remove_edits(
                1,
                options.response_headers.as_mut(),
                options.remove_response_headers.as_mut(),
            ),
            self.remove_edits(0, None, options.auth_response_headers.as_mut()),
        ];
        let host = options
            .upstream_host
            .take_if(|_| self.has(0, "host"))
            .map(|_| "Host".to_owned());
        removed.into_iter().flatten().chain(host).collect()
    }

    /// Removes a rule's rewrite of `Host` if that header is reserved. The host of a redirect stays, because it is not a
    /// request header.
    pub(super) fn remove_host(&self, filters: &mut Filters) -> Option<String> {
        let is_lost = self.has(0, "host") && filters.redirect.is_none();
        filters.host.take_if(|_| is_lost).map(|_| "Host".to_owned())
    }

    /// Does the same as [`Self::remove_from_options`] for a rule's filters.
    pub(crate) fn remove_from_filters(&self, filters: &mut Filters) -> Vec<String> {
        let Filters {
            request_add,
            request_remove,
            response_add,
            response_remove,
            ..
        } = filters;
        let sides = [(0, request_add, request_remove), (1, response_add, response_remove)];
        let removed = sides.map(|(side, added, deleted)| {
            self.remove_edits(
                side,
                added.as_mut().map(|headers| &mut headers.0),
                deleted.as_mut().map(|removed| &mut removed.0),
            )
        });
        removed.concat()
    }

    fn remove_edits(
        &self,
        side: usize,
        headers: Option<&mut Vec<Header>>,
        names: Option<&mut Vec<String>>,
    ) -> Vec<String> {
        let headers = headers
            .into_iter()
            .flat_map(|headers| headers.extract_if(.., |[name, _]| self.has(side, name)));
        let names = names
            .into_iter()
            .flat_map(|names| names.extract_if(.., |name| self.has(side, name)));
        headers.map(|[name, _]| name).chain(names).collect()
    }

    fn has(&self, side: usize, name: &str) -> bool {
        let name = normalized(name);
        self.0[side].iter().any(|pattern| {
            pattern
                .strip_suffix('*')
                .map_or(*pattern == name, |start| name.starts_with(start))
        })
    }
}
