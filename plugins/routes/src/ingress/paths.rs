//! The requests that each path of an Ingress matches.

use std::collections::BTreeSet;

use route_model::{Match, PathType, text};
use serde_json::{Value, json};
use translation::{Finding, Reason};

use super::{Path, Spec};
use crate::options::{Options, is_on};

pub(super) struct IngressPath<'a> {
    pub(super) field: String,
    /// `None` if the rule's host is invalid.
    pub(super) host: Option<String>,
    /// The path as it is written.
    pub(super) text: String,
    pub(super) path_type: &'a Value,
    pub(super) backend: &'a Value,
    pub(super) matching: Match,
    pub(super) claimed: Vec<String>,
    /// Whether the path takes the requests for `/`.
    pub(super) is_root: bool,
    /// Why it is unknown which requests the path matches.
    pub(super) problem: Option<Finding>,
    pub(super) warning: Option<Finding>,
}

/// Lists the paths, and then the default backend for each host. A plain Ingress has no options.
pub(super) fn list<'a>(spec: &'a Spec, options: Option<&Options>) -> Vec<IngressPath<'a>> {
    let is_valid = |host: &str| host.is_empty() || text::is_host(host);
    let (mut paths, mut claims) = (Vec::new(), BTreeSet::new());
    for (index, rule) in spec.rules().enumerate() {
        let (field, host) = (format!("spec.rules[{index}]"), rule.host());
        if !is_valid(host) {
            let problem =
                Finding::invalid(format!("host is not a lower-case DNS name: {host}"), "fix spec.rules[].host");
            paths.push(IngressPath { problem: Some(problem), ..IngressPath::new(field, None, &Value::Null) });
            continue;
        }
        for (index, path) in rule.paths().enumerate() {
            let mut read = IngressPath::new(format!("{field}.http.paths[{index}]"), Some(host), &path.backend);
            read.read(path, options);
            read.claimed.retain(|claim| !claims.insert(format!("{host} {claim}")));
            paths.push(read);
        }
    }
    if spec.has_default_backend() {
        paths.extend(spec.served_hosts().iter().filter(|host| is_valid(host)).map(|host| IngressPath {
            matching: Match { kind: PathType::Default, ..Match::default() },
            is_root: true,
            ..IngressPath::new("spec.defaultBackend".to_owned(), Some(host), &spec.default_backend)
        }));
    }
    paths
}

impl<'a> IngressPath<'a> {
    fn new(field: String, host: Option<&str>, backend: &'a Value) -> Self {
        let (matching, claimed, is_root, problem, warning) = Default::default();
        let (host, text) = (host.map(str::to_owned), "/".to_owned());
        Self { field, host, text, path_type: &Value::Null, backend, matching, claimed, is_root, problem, warning }
    }

    fn read(&mut self, path: &'a Path, options: Option<&Options>) {
        (self.text, self.path_type) = (path.text(), &path.path_type);
        let kind = if path.path_type == "Exact" { PathType::Exact } else { PathType::Prefix };
        self.matching = match options {
            Some(options) => matching(&self.text, path.path_type.as_str(), options),
            None => Match { kind, path: self.text.clone(), ..Match::default() },
        };
        let encoded = text::encode_path(&self.matching.path);
        if self.matching.kind == PathType::Regex {
            self.problem =
                self.matching.validate().err().map(|it| Finding::invalid(it, "fix spec.rules[].http.paths[].path"));
        } else if !text::is_path(&encoded, r"^|[]\") {
            let other_way = if options.is_some() { ", or set haptic.rs/use-regex" } else { "" };
            let hint = format!("fix spec.rules[].http.paths[].path{other_way}; write other characters as %XX");
            self.problem =
                Some(Finding::invalid("a path must start with / and contain only URL path characters", &hint));
        } else if encoded.contains(|c| r"\^$*()[]|".contains(c)) {
            let message = format!("path {encoded} looks like a pattern; it is taken literally");
            self.warning = match options {
                Some(_) => {
                    Some(Finding::warning(Reason::InvalidValue, message, "set haptic.rs/use-regex if it is one"))
                }
                None if path.path_type != "ImplementationSpecific" => None,
                None => Some(Finding::warning(Reason::InvalidValue, message + ", as a prefix", "")),
            };
        }
        if self.problem.is_none() && options.is_some() {
            let lookup = self.matching.lookup();
            (self.claimed, self.is_root) = (lookup.claims(), lookup.kind != PathType::Regex && lookup.path == "/");
        }
    }
}

fn matching(text: &str, path_type: Option<&str>, options: &Options) -> Match {
    let kind = match path_type {
        _ if is_on(options.use_regex) => PathType::Regex,
        Some("Exact") => PathType::Exact,
        Some("ImplementationSpecific") => options.path_type.unwrap_or(PathType::Prefix),
        _ => PathType::Prefix,
    };
    let trimmed =
        text.strip_suffix('/').filter(|it| !it.is_empty() && kind == PathType::Begin && is_on(options.trim_path_slash));
    let has_case = text.is_ascii() && !text.contains('%') && text.contains(|c: char| c.is_ascii_alphabetic());
    let ignore_case = match kind {
        PathType::Regex => is_on(options.use_regex) || !is_on(options.regex_case),
        PathType::Begin | PathType::Exact => {
            has_case && options.ignore_case.iter().any(|it| *it == true || *it == json!(kind))
        }
        _ => false,
    };
    Match { kind, path: trimmed.unwrap_or(text).to_owned(), ignore_case, tests: Vec::new() }
}
