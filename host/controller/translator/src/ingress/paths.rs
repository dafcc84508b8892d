//! The requests that each path of an Ingress matches.

use std::collections::BTreeSet;

use crate::translation::{Detail, Finding, Reason};
use route_model::{Match, PathType, pattern, text};

use super::{
    Path, Spec,
    marks::HostMarks,
    spec::{IngressBackend, PathKind},
    target::is_challenge,
};
use crate::options::{IgnoreCase, Options, is_on};

pub(super) struct IngressPath<'a> {
    pub(super) field: String,
    /// `None` if the rule's host is invalid.
    pub(super) host: Option<String>,
    /// The path as it is written.
    pub(super) text: String,
    pub(super) kind: PathKind,
    pub(super) backend: &'a IngressBackend,
    pub(super) matching: Match,
    pub(super) claimed: Vec<String>,
    /// Whether any other route for the same requests wins.
    pub(super) yields: bool,
    /// Whether the path matches requests for `/`.
    pub(super) is_root: bool,
    /// Why it is unknown which requests the path matches.
    pub(super) problem: Option<Finding>,
    pub(super) warning: Option<Finding>,
}

/// Lists the paths, and then the default backend for each host. A plain Ingress has no options.
pub(super) fn list<'a>(spec: &'a Spec, options: Option<&Options>, marks: &HostMarks) -> Vec<IngressPath<'a>> {
    let is_valid = |host: &str| host.is_empty() || text::is_host(host);
    let mut paths = Vec::new();
    let mut claims = BTreeSet::new();
    for (index, rule) in spec.rules.iter().enumerate() {
        let field = format!("spec.rules[{index}]");
        let host = rule.host();
        if !is_valid(host) {
            let problem = Finding::invalid(
                format!("host is not a lower-case DNS name: {host}"),
                "fix spec.rules[].host",
            )
            .at(format!("{field}.host"));
            paths.push(IngressPath {
                problem: Some(problem),
                ..IngressPath::new(field, None, &IngressBackend::Empty)
            });
            continue;
        }
        for (index, path) in rule.paths().iter().enumerate() {
            let is_spread = options.is_some_and(|options| !is_on(options.use_regex))
                && marks.is_regex(host)
                && !is_challenge(path.text());
            for (matching, yields) in if is_spread {
                in_regex_mode(path)
            } else {
                vec![(None, false)]
            } {
                let mut read = IngressPath::new(format!("{field}.http.paths[{index}]"), Some(host), &path.backend);
                read.read(path, matching, options);
                read.yields = yields;
                // A path that yields may lose its map entries to another route, so a later path must still declare
                // them.
                let mut is_taken = |claim: String| {
                    if yields {
                        claims.contains(&claim)
                    } else {
                        !claims.insert(claim)
                    }
                };
                read.claimed.retain(|claim| is_taken(format!("{host} {claim}")));
                paths.push(read);
            }
        }
    }

    if let Some(backend) = spec.default_backend.as_ref().filter(|_| spec.has_default_backend()) {
        let hosts = spec.served_hosts();
        let default = |host: &str| IngressPath::root("spec.defaultBackend", host, backend);
        paths.extend(hosts.iter().filter(|host| is_valid(host)).map(|host| default(host)));
        if options.is_some_and(serves_unknown_hosts) && !hosts.contains(&String::new()) {
            paths.push(IngressPath {
                yields: true,
                ..default("")
            });
        }
    }
    paths
}

/// Returns whether the default backend also gets the hosts that no rule has. A client could choose any `$host` there.
fn serves_unknown_hosts(options: &Options) -> bool {
    let has_variable_host = [&options.auth_url, &options.mirror_url]
        .into_iter()
        .flatten()
        .any(|url| url.contains("//$"));
    is_on(options.default_backend_for_all) && options.client_ca().is_none() && !has_variable_host
}

/// Returns the matches of a path on a host that another Ingress has put into ingress-nginx's regex mode, each with
/// whether it yields to other routes. `None` is the path's usual match. A literal path keeps that match, and so keeps
/// its map entries and its precedence over wider patterns.
fn in_regex_mode(path: &Path) -> Vec<(Option<Match>, bool)> {
    let text = path.text();
    let with = |kind, end: &str| {
        Some(Match {
            kind,
            path: [text, end].concat(),
            ignore_case: true,
            tests: Vec::new(),
        })
    };
    let is_typed = matches!(path.kind, PathKind::Exact | PathKind::Prefix);
    let looks_like_pattern = text.contains(|c| r"\^$*()[]|?{".contains(c)) && pattern::is_pcre(text);
    match path.kind {
        _ if text == "/" || !text.starts_with('/') => vec![(None, false)],
        _ if !is_typed && looks_like_pattern => vec![(with(PathType::Regex, ""), false)],
        _ if !text::is_word(text, 1..=500, "/._~@:-") => vec![(None, false)],
        _ if path.is_split_by_nginx() => {
            vec![
                (None, false),
                (with(PathType::Begin, ""), true),
                (with(PathType::Begin, "/"), true),
            ]
        }
        PathKind::Exact => vec![(None, false), (with(PathType::Begin, ""), true)],
        _ => vec![(with(PathType::Begin, ""), false)],
    }
}

impl<'a> IngressPath<'a> {
    fn new(field: String, host: Option<&str>, backend: &'a IngressBackend) -> Self {
        Self {
            field,
            host: host.map(str::to_owned),
            text: "/".to_owned(),
            kind: PathKind::Unknown,
            backend,
            matching: Match::default(),
            claimed: Vec::new(),
            yields: false,
            is_root: false,
            problem: None,
            warning: None,
        }
    }

    /// Creates the catch-all path for the requests that no other path of the host matches.
    pub(super) fn root(field: &str, host: &str, backend: &'a IngressBackend) -> Self {
        let matching = Match {
            kind: PathType::Default,
            ..Match::default()
        };
        Self {
            matching,
            is_root: true,
            ..Self::new(field.to_owned(), Some(host), backend)
        }
    }

    fn read(&mut self, path: &Path, given: Option<Match>, options: Option<&Options>) {
        path.text().clone_into(&mut self.text);
        self.kind = path.kind;
        let kind = if path.kind == PathKind::Exact {
            PathType::Exact
        } else {
            PathType::Prefix
        };
        // cert-manager's solvers had the type `ImplementationSpecific`. They need no other request, so rules can exempt them.
        let is_solver = path.kind != PathKind::Prefix && is_challenge(&self.text);
        let exact = is_solver.then(|| Match {
            kind: PathType::Exact,
            path: self.text.clone(),
            ..Match::default()
        });
        self.matching = exact.or(given).unwrap_or_else(|| match options {
            Some(options) => matching(&self.text, path.kind, options),
            None => Match {
                kind,
                path: self.text.clone(),
                ..Match::default()
            },
        });

        let encoded = text::encode_path(&self.matching.path);
        if self.matching.kind == PathType::Regex {
            self.problem = self.matching.validate().err().map(|error| {
                Finding::invalid(error, "fix spec.rules[].http.paths[].path").at(format!("{}.path", self.field))
            });
        } else if !text::is_path(&encoded, r"^|[]\") {
            let other_way = if options.is_some() {
                ", or set haptic.rs/use-regex"
            } else {
                ""
            };
            let hint = format!("fix spec.rules[].http.paths[].path{other_way}; write other characters as %XX");
            self.problem = Some(
                Finding::invalid("a path must start with / and contain only URL path characters", &hint)
                    .at(format!("{}.path", self.field)),
            );
        } else if encoded.contains(|c| r"\^$*()[]|".contains(c)) {
            let message = format!("path {encoded} looks like a pattern; it is taken literally");
            let warning = match options {
                Some(_) => Some(Finding::warning(
                    Reason::InvalidValue,
                    message,
                    "set haptic.rs/use-regex if it is one",
                )),
                None if path.kind != PathKind::ImplementationSpecific => None,
                None => Some(Finding::warning(Reason::InvalidValue, message + ", as a prefix", "")),
            };
            self.warning = warning.map(|finding| {
                finding
                    .at(format!("{}.path", self.field))
                    .with_detail(Detail::LiteralPath)
            });
        }

        if self.problem.is_none() && options.is_some() {
            let lookup = self.matching.lookup();
            self.claimed = lookup.claims();
            self.is_root = lookup.kind != PathType::Regex && lookup.path == "/";
        }
    }
}

fn matching(text: &str, written_kind: PathKind, options: &Options) -> Match {
    let kind = match written_kind {
        _ if is_on(options.use_regex) => PathType::Regex,
        PathKind::Exact => PathType::Exact,
        PathKind::ImplementationSpecific => options.path_type.unwrap_or(PathType::Prefix),
        _ => PathType::Prefix,
    };
    let trimmed = text
        .strip_suffix('/')
        .filter(|stem| !stem.is_empty() && kind == PathType::Begin && is_on(options.trim_path_slash));
    let has_case = text.is_ascii() && !text.contains('%') && text.contains(|c: char| c.is_ascii_alphabetic());
    let ignore_case = match kind {
        PathType::Regex => is_on(options.use_regex) || !is_on(options.regex_case),
        PathType::Begin | PathType::Exact => {
            has_case
                && options
                    .ignore_case
                    .is_some_and(|ignore_case| [IgnoreCase::All(true), IgnoreCase::Only(kind)].contains(&ignore_case))
        }
        _ => false,
    };
    Match {
        kind,
        path: trimmed.unwrap_or(text).to_owned(),
        ignore_case,
        tests: Vec::new(),
    }
}
