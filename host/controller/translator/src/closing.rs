//! Closes a route whose access control cannot be enforced, so that its requests get 403 and reach no other route.

use route_model::{CLOSED_BACKEND, Match, Target, pattern, text};

use crate::translation::Translation;

pub(crate) const CLOSED_PATHS_MAP: &str = "closed-paths.map";
const CLOSED_NAMESPACES_MAP: &str = "closed-namespaces.map";
/// The limit for a path in a key. A shorter prefix only closes more.
const MAX_PREFIX_BYTES: usize = 256;

/// The requests of a route, as exactly as they are known. An empty host stands for any.
#[derive(Clone, Copy)]
pub(crate) enum ClosedRequests<'a> {
    /// Those that a literal path of an Ingress matches.
    Path {
        host: &'a str,
        matching: &'a Match,
        normalize_paths: bool,
        /// The name of the route in the access log.
        route: &'a str,
    },
    /// Those for the default backend of an Ingress.
    DefaultBackend { host: &'a str, route: &'a str },
    /// Those below the literal start of a path or a pattern.
    Prefix { host: &'a str, path: &'a str },
    /// Those on a listener of a Gateway.
    Listener(&'a str),
}

impl<'a> ClosedRequests<'a> {
    /// Returns the requests of a Gateway's route. Without a single host, only the listener is known.
    pub(crate) fn on_listener(listener: &'a str, host: &'a str, path: &'a str) -> Self {
        if host.is_empty() || host.starts_with('*') {
            Self::Listener(listener)
        } else {
            Self::Prefix { host, path }
        }
    }
}

/// Closes requests. Where they are not known exactly, it closes only what a route of the same namespace would serve, so
/// that an error cannot close another tenant's routes.
pub(crate) fn close_route(translation: &mut Translation, namespace: &str, requests: ClosedRequests<'_>) {
    match requests {
        ClosedRequests::Path {
            host,
            matching,
            normalize_paths,
            route,
        } => {
            let lookup = if normalize_paths {
                matching.lookup().normalized()
            } else {
                matching.lookup()
            };
            for (map, key) in lookup.keys() {
                translation.guard_entry(map, &[host, &key].concat(), &closed_target(route));
            }
        }
        ClosedRequests::DefaultBackend { host, route } => {
            translation.guard_entry("host-default.map", or_any(host), &closed_target(route));
        }
        ClosedRequests::Prefix { host, path } => close_scope(translation, namespace, &host_scope(host, path)),
        ClosedRequests::Listener(listener) => close_scope(translation, namespace, &listener_scope(listener)),
    }
}

/// Makes HAProxy apply the guards of a host to every spelling of their paths.
pub(crate) fn guard_all_spellings(translation: &mut Translation, host: &str) {
    translation.guard_entry("decoded-hosts.map", or_any(host), "true");
}

/// Returns the key of [`CLOSED_PATHS_MAP`] for a scope.
pub(crate) fn closed_path_key(namespace: &str, scope: &str) -> String {
    format!("{namespace}|{scope}").to_lowercase()
}

pub(crate) fn host_scope(host: &str, path: &str) -> String {
    let literal = pattern::literal_prefix(path);
    let prefix = if literal.starts_with('/') {
        text::word_prefix(&literal, "/_~-")
    } else {
        "/"
    };
    [host, &prefix[..prefix.len().min(MAX_PREFIX_BYTES)]].concat()
}

pub(crate) fn listener_scope(listener: &str) -> String {
    format!("{listener}|")
}

fn close_scope(translation: &mut Translation, namespace: &str, scope: &str) {
    translation.guard_entry(CLOSED_PATHS_MAP, &closed_path_key(namespace, scope), "true");
    translation.guard_entry(CLOSED_NAMESPACES_MAP, namespace, "true");
}

fn closed_target(route: &str) -> String {
    Target::new(CLOSED_BACKEND).encode(route)
}

fn or_any(host: &str) -> &str {
    if host.is_empty() { "*" } else { host }
}

#[cfg(test)]
mod tests {
    use route_model::PathType;
    use serde_json::json;

    use super::*;
    use crate::translation::testing::record;

    /// Returns each entry as `MAP KEY VALUE`.
    fn entries(requests: ClosedRequests<'_>) -> Vec<String> {
        let translated = record(&json!({}), |translation| {
            close_route(translation, "shop", requests);
            Ok(())
        });

        let calls = translated.calls("map_entry");
        assert!(calls.iter().all(|(_, entry)| entry["guard"] == true), "{calls:?}");
        translated.entries()
    }

    #[test]
    fn a_known_path_gets_the_closed_backend() {
        let matching = Match {
            kind: PathType::Exact,
            path: "/admin".to_owned(),
            ..Match::default()
        };
        let closed = entries(ClosedRequests::Path {
            host: "a.test",
            matching: &matching,
            normalize_paths: true,
            route: "shop/web",
        });
        assert_eq!(closed, ["path-exact.map a.test/admin haptic-closed|shop/web"]);

        assert_eq!(
            entries(ClosedRequests::DefaultBackend {
                host: "",
                route: "shop/web"
            }),
            ["host-default.map * haptic-closed|shop/web"]
        );
    }

    #[test]
    fn an_unknown_path_closes_its_literal_start_within_the_namespace() {
        let long = format!("/{}", "a".repeat(1000));
        for (path, prefix) in [
            ("/Admin/(a|b)", "/admin/"),
            ("/a|/b", "/"),
            ("", "/"),
            ("admin", "/"),
            (&long, &long[..256]),
        ] {
            let closed = entries(ClosedRequests::Prefix { host: "a.test", path });
            let expected = [
                format!("closed-paths.map shop|a.test{prefix} true"),
                "closed-namespaces.map shop true".to_owned(),
            ];
            assert_eq!(closed, expected, "{path}");
        }
    }

    #[test]
    fn a_listener_is_closed_within_the_namespace() {
        let closed = entries(ClosedRequests::Listener("Edge/HTTP"));
        assert_eq!(
            closed,
            [
                "closed-paths.map shop|edge/http| true",
                "closed-namespaces.map shop true"
            ]
        );
    }
}
