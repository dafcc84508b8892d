//! Compares the grants that a module needs with those that it has.

use haptic_api::PluginRequest;

/// Returns the fields of `request` that a module needs, but that are not granted.
///
/// The operator chooses the names of Secrets, the URLs and the sizes, so any of those counts.
pub fn missing_grants(needed: &PluginRequest, granted: &PluginRequest) -> Vec<&'static str> {
    let pairs = in_use(needed).into_iter().zip(in_use(granted));
    pairs
        .filter(|((_, is_needed), (_, is_granted))| *is_needed && !is_granted)
        .map(|((name, _), _)| name)
        .collect()
}

fn in_use(request: &PluginRequest) -> [(&'static str, bool); 10] {
    let grants = &request.grants;
    [
        ("bodyBytes", request.body_bytes > 0),
        ("grants.clock", grants.clock),
        ("grants.random", grants.random),
        ("grants.secrets", !grants.secrets.is_empty()),
        ("grants.urls", !grants.urls.is_empty()),
        ("grants.responses", grants.responses),
        ("grants.state", grants.state),
        ("grants.target", grants.target),
        ("grants.counters", grants.counters.unwrap_or(0) > 0),
        ("grants.logFields", !grants.log_fields.is_empty()),
    ]
}
