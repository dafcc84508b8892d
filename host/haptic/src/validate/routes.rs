//! What the route list of a render shows about its routes.

use std::collections::BTreeSet;

use haptic_explain::RouteList;
use haptic_model::{CONFIG_PATH, Finding, FindingCode, Rendered};

pub(super) fn count_closed(list: &RouteList) -> usize {
    list.routes().filter(|route| route.is_closed()).count()
}

/// Reports the routes whose backend the configuration lacks. HAProxy finds a backend by its name only for a request.
pub(super) fn without_backend(list: &RouteList, rendered: &Rendered) -> Vec<Finding> {
    let config = rendered
        .files
        .get(CONFIG_PATH)
        .map_or_default(|file| String::from_utf8_lossy(file.content.bytes()));
    let name_in = |line| match str::split_whitespace(line).take(2).collect::<Vec<_>>()[..] {
        ["backend" | "listen", name] => Some(name),
        _ => None,
    };
    let declared: BTreeSet<_> = config.lines().filter_map(name_in).collect();
    let mut findings = BTreeSet::new();
    for route in list.routes() {
        for name in route
            .targets
            .iter()
            .filter_map(|target| target.backend.as_deref())
            .filter(|backend| !declared.contains(backend))
        {
            let message = format!(
                "the route {}{} has the backend `{name}`, which no template declares",
                route.host, route.path
            );
            let hint = match haptic_api::nearest(name, &declared.iter().copied().collect::<Vec<_>>()) {
                Some(meant) => format!("write `{meant}`"),
                None => "declare it with declare_backend".to_owned(),
            };
            findings.insert(
                Finding::warning(FindingCode::UnresolvedReference, message)
                    .hint(hint)
                    .about(route.object.clone()),
            );
        }
    }
    findings.into_iter().collect()
}
