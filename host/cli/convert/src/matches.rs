//! Writes the paths of the route model as the matches of an HTTPRoute or a GRPCRoute.

use route_model::{Match, PathType, pattern, regex, text};

use crate::api::{MethodMatch, PathMatch, RouteMatch};

/// Returns the matches that together cover the same paths, or `None` for a pattern that needs PCRE.
///
/// `needs_groups` keeps a pattern even if a prefix takes the same paths.
pub(crate) fn convert(matching: &Match, needs_groups: bool) -> Option<Vec<PathMatch>> {
    let path = &text::encode_path(&matching.path);
    let flags = if matching.ignore_case { "(?i)" } else { "" };
    let literal = |end: &str| {
        vec![PathMatch::RegularExpression(format!(
            "{flags}{}{end}",
            pattern::escape(path, "/-_")
        ))]
    };
    let stem = path.trim_end_matches('/');
    let is_plain = !matching.ignore_case && is_valid_path(path);
    Some(match matching.kind {
        PathType::Default => vec![PathMatch::root()],
        PathType::Root => vec![PathMatch::Exact("/".to_owned())],
        PathType::Prefix | PathType::Begin if stem.is_empty() => vec![PathMatch::root()],
        PathType::Exact if is_plain => vec![PathMatch::Exact(path.clone())],
        PathType::Exact => literal(""),
        PathType::Prefix if is_plain => vec![PathMatch::PathPrefix(stem.to_owned())],
        PathType::Prefix => literal(if stem == path { "(?:/.*)?" } else { "?(?:/.*)?" }),
        // The prefix match gives most requests a fixed precedence. That of patterns depends on the age of the routes.
        PathType::Begin if is_plain && stem == path => {
            [vec![PathMatch::PathPrefix(path.clone())], literal("[^/].*")].concat()
        }
        PathType::Begin => literal(".*"),
        PathType::Regex => {
            let source = &matching.path;
            let lookup = matching.lookup();
            if !needs_groups && lookup.kind == PathType::Begin && lookup.path == "/" {
                return Some(vec![PathMatch::root()]);
            }
            // The pattern of an Ingress is anchored only at its start.
            let whole = match source {
                _ if source.contains('|')
                    && regex!(r"\((?:[^()|]*\|)+[^()]*\)")
                        .replace_all(source, "")
                        .contains('|') =>
                {
                    format!("{flags}(?:{source}).*")
                }
                _ if regex!(r"[^\\](?:\$|\.[*+]|\(\.[*+]\))$").is_match(source) => format!("{flags}{source}"),
                _ => format!("{flags}{source}.*"),
            };
            pattern::check_portable(&whole).ok()?;
            vec![PathMatch::RegularExpression(whole)]
        }
    })
}

/// Returns whether the schema of an HTTPRoute accepts the text as an exact path or a prefix.
fn is_valid_path(path: &str) -> bool {
    regex!(r"^(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|%[0-9A-Fa-f]{2}){1,1024}$").is_match(path)
        && !regex!(r"//|/\.\.?(?:/|$)|%2[Ff]").is_match(path)
}

impl PathMatch {
    pub(crate) fn root() -> Self {
        Self::PathPrefix("/".to_owned())
    }

    pub(crate) fn is_pattern(&self) -> bool {
        matches!(self, Self::RegularExpression(_))
    }

    /// Returns the match of a GRPCRoute, or `None` unless the path is the root, a service or a method.
    pub(crate) fn for_grpc(&self) -> Option<RouteMatch> {
        let names = |path| regex!(r"^/([A-Za-z_]\w*(?:\.[A-Za-z_]\w*)+)(?:/([A-Za-z_]\w*))?$").captures(path);
        let found = match self {
            _ if *self == Self::root() => return Some(RouteMatch::default()),
            Self::PathPrefix(path) => names(path).filter(|found| found.get(2).is_none())?,
            Self::Exact(path) => names(path).filter(|found| found.get(2).is_some())?,
            Self::RegularExpression(_) => return None,
        };
        let service = found[1].to_owned();
        let method = found.get(2).map(|name| name.as_str().to_owned());
        Some(RouteMatch {
            method: Some(MethodMatch::Exact { service, method }),
            ..RouteMatch::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use route_model::Regex;

    use super::*;

    fn takes(converted: &PathMatch, path: &str) -> bool {
        match converted {
            PathMatch::Exact(own) => own == path,
            PathMatch::PathPrefix(own) => format!("{path}/").starts_with(&format!("{}/", own.trim_end_matches('/'))),
            PathMatch::RegularExpression(own) => Regex::new(&format!("^(?:{own})$")).unwrap().is_match(path),
        }
    }

    #[test]
    fn the_matches_take_the_paths_that_the_ingress_takes() {
        let literals = ["/", "/a", "/a/", "/a.b", "/a/b", "/a//b", "/a[b]"]
            .map(|pattern| (pattern, [PathType::Exact, PathType::Prefix, PathType::Begin].to_vec()));
        let patterns = [
            "/",
            "/a",
            "/a$",
            "/a(/|$)(.*)",
            "/a|/b$",
            "/(a|b)/?",
            r"/a\.*",
            "/.+",
            "/?(.*)",
        ];
        let paths = [
            "/", "/a", "/A", "/a/", "/ab", "/a.b", "/a..", "/axb", "/a/b", "/a/b/c", "/a//b", "/a[b]", "/b", "/bc",
        ];
        for (path, kinds) in literals
            .into_iter()
            .chain(patterns.map(|pattern| (pattern, vec![PathType::Regex])))
        {
            for (kind, ignore_case) in kinds
                .into_iter()
                .flat_map(|kind| [(kind, false), (kind, kind != PathType::Prefix)])
            {
                let matching = Match {
                    kind,
                    path: path.to_owned(),
                    ignore_case,
                    tests: Vec::new(),
                };
                let converted = convert(&matching, false).unwrap();
                for path in paths {
                    let is_taken = converted.iter().any(|candidate| takes(candidate, path));
                    assert_eq!(
                        is_taken,
                        matching.may_take(path),
                        "{path}: {matching:?} as {converted:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_pattern_that_needs_pcre_has_no_match() {
        assert_eq!(
            convert(
                &Match {
                    kind: PathType::Regex,
                    path: "/(?!a).*".to_owned(),
                    ..Match::default()
                },
                false
            ),
            None
        );
    }
}
