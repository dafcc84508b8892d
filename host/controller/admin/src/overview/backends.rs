//! The backends of a configuration that has no routes, such as an operator's own haproxy.cfg.

use std::collections::BTreeSet;

use haptic_explain::{Cause, CurrentFacts, ListedTarget, RouteList, RouteState};
use haptic_model::{CONFIG_PATH, Rendered, SectionKind, syntax};

/// The first words of lines with which a backend can respond although it has no `server`.
const OTHER_SOURCES: [&str; 6] = [
    "server-template",
    "dispatch",
    "use_backend",
    "default_backend",
    "stats",
    "monitor-uri",
];

pub(super) struct OwnBackend<'a> {
    pub(super) name: &'a str,
    pub(super) cause: Option<Cause>,
}

/// Returns all backends except the libraries' own, those with an outage first.
pub(super) fn list<'a>(rendered: &'a Rendered, routes: &RouteList, facts: CurrentFacts<'_>) -> Vec<OwnBackend<'a>> {
    let names = rendered.plan.sections.iter().filter_map(|section| match section.kind {
        SectionKind::Core => section
            .name
            .strip_prefix("backend ")
            .or_else(|| section.name.strip_prefix("listen ")),
        SectionKind::Backend => Some(&*section.name),
        SectionKind::Servers | SectionKind::Profile => None,
    });
    let config = rendered.files.get(CONFIG_PATH);
    let empty = config.map_or_default(|file| find_empty(&String::from_utf8_lossy(&file.content)));

    let mut backends = Vec::new();
    for name in names.filter(|name| !name.starts_with("haptic-")) {
        let cause = routes.backend_cause(&ListedTarget::from_backend(name), facts);
        let cause = cause.or_else(|| empty.contains(name).then(|| Cause::from_empty_backend(name)));
        backends.push(OwnBackend { name, cause });
    }
    backends.sort_by_key(OwnBackend::state);
    backends
}

/// Returns the backends that can only give 503. One that responds itself, or only has a table, needs no server.
fn find_empty(config: &str) -> BTreeSet<String> {
    let mut empty = BTreeSet::new();
    let mut current = String::new();
    for line in config.lines() {
        let words = syntax::words(line);
        let has_purpose = match syntax::texts(&words)[..] {
            ["backend" | "listen", name, ..] => {
                name.clone_into(&mut current);
                empty.insert(current.clone());
                false
            }
            [keyword, ..] if syntax::is_section(keyword) => {
                current.clear();
                false
            }
            ["server", ref rest @ ..] => !rest.contains(&"disabled"),
            ["stick-table" | "redirect", ..] => true,
            ["http-request" | "tcp-request", ref rest @ ..] => {
                let responds =
                    |word: &&str| ["return", "deny", "redirect", "use-service", "reject", "tarpit"].contains(word);
                rest.iter().take(2).any(responds) && !rest.iter().any(|word| matches!(*word, "if" | "unless"))
            }
            [keyword, ..] => OTHER_SOURCES.contains(&keyword),
            [] => false,
        };
        if has_purpose {
            empty.remove(&current);
        }
    }
    empty
}

impl OwnBackend<'_> {
    pub(super) fn state(&self) -> RouteState {
        self.cause.as_ref().map_or(RouteState::Active, |cause| cause.state)
    }

    pub(super) fn matches(&self, query: &str) -> bool {
        let is_found = |word| self.name.contains(word) || self.state().label() == word;
        query.split_whitespace().all(is_found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backend_is_empty_unless_something_responds() {
        let config = "\
listen app\n  bind :80\n  http-request deny if { path /admin }
backend web\n  server one 192.0.2.1:80
backend counters\n  stick-table type ip size 1k
backend closed\n  http-request return status 404
backend gone\n  server no-endpoints 127.0.0.1:1 disabled
peers mesh\n  server one 192.0.2.1:1024
";
        assert_eq!(find_empty(config), ["app".to_owned(), "gone".to_owned()].into());
    }
}
