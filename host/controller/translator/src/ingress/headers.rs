//! Divides header edits between filters and the policy.
//!
//! A value with variables needs the policy, and so does removing a name that has several spellings with `_`.

use crate::translation::{Finding, distinct, non_empty, pair};
use route_model::{Header, HeaderNames, Headers, Target, text};

use crate::options::Options;

/// Adds the edits of the options after those in `request`. An empty value removes a header.
pub(super) fn add_edits(target: &mut Target, options: &Options, mut request: Vec<Header>) -> Vec<Finding> {
    let Target { filters, policy, .. } = target;
    let mut findings = Vec::new();
    request.extend(options.upstream_host.iter().map(|host| pair("Host", host)));
    request.extend(edits(
        options.remove_request_headers.as_deref(),
        options.request_headers.as_deref(),
    ));
    let mut response = edits(
        options.remove_response_headers.as_deref(),
        options.response_headers.as_deref(),
    );
    for [name, _] in request
        .extract_if(.., is_protected)
        .chain(response.extract_if(.., is_protected))
    {
        findings.push(Finding::invalid(
            format!("the header {name} cannot be removed"),
            "fix the annotation",
        ));
    }

    let is_host = |name: &str| name.eq_ignore_ascii_case("host");
    let hosts = request.extract_if(.., |[name, value]| {
        is_host(name) && text::is_word(value, 1..=usize::MAX, "._:-")
    });
    filters.host = hosts.last().map(|[_, host]| host);
    let is_dynamic = |[name, value]: &mut Header| {
        value.contains('$') || is_host(name) || (value.is_empty() && name.matches('-').count() > 1)
    };
    policy.request = request.extract_if(.., is_dynamic).collect();
    (filters.request_remove, filters.request_add) = to_filter_edits(request, "_");

    let dynamic = response.extract_if(.., |[_, value]| value.contains('$'));
    policy.response = dynamic.map(|[name, value]| ["set".to_owned(), name, value]).collect();
    (filters.response_remove, filters.response_add) = to_filter_edits(response, "-");
    findings
}

fn edits(removed: Option<&[String]>, set: Option<&[Header]>) -> Vec<Header> {
    removed
        .unwrap_or_default()
        .iter()
        .map(|name| pair(name, ""))
        .chain(set.unwrap_or_default().to_vec())
        .collect()
}

fn is_protected([name, value]: &mut Header) -> bool {
    let name = name.to_ascii_lowercase();
    name == "content-length" || name == "transfer-encoding" || (name == "host" && value.is_empty())
}

/// Removes each name, also with `dash` in place of `-`, and then adds the values.
fn to_filter_edits(mut headers: Vec<Header>, dash: &str) -> (Option<HeaderNames>, Option<Headers>) {
    for [name, _] in &mut headers {
        name.make_ascii_lowercase();
    }
    let names = distinct(
        headers
            .iter()
            .flat_map(|[name, _]| [name.clone(), name.replace('-', dash)])
            .collect(),
    );
    headers.retain(|[_, value]| !value.is_empty());
    (non_empty(names).map(HeaderNames), non_empty(headers).map(Headers))
}
