//! The requests that each path of an Ingress matches.

use std::collections::BTreeSet;

use route_model::{Match, PathType, text};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Path, ServiceRef, Spec};
use crate::{
    distinct,
    finding::{Finding, Reason},
    non_empty,
    options::{Options, is_on},
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Input {
    spec: Spec,
    options: Options,
}

#[derive(Default, Serialize)]
pub(crate) struct IngressPath {
    field: String,
    /// `None` if the rule's host is invalid.
    host: Option<String>,
    /// The path as it is written.
    text: String,
    service: Option<ServiceRef>,
    #[serde(rename = "match")]
    matching: Match,
    claimed: Vec<String>,
    /// Whether the path takes the requests for `/`.
    is_root: bool,
    /// Why it is unknown which requests the path matches.
    problem: Option<Finding>,
    findings: Vec<Finding>,
}

#[expect(clippy::unnecessary_wraps, reason = "every filter returns a result")]
pub(crate) fn list(Input { spec, options }: Input) -> Result<Vec<IngressPath>, String> {
    let is_valid = |host: &str| host.is_empty() || text::is_host(host);
    let (mut paths, mut claims) = (Vec::new(), BTreeSet::new());
    for (index, (rule, host)) in spec.rules.iter().flatten().zip(spec.hosts()).enumerate() {
        let field = format!("spec.rules[{index}]");
        if !is_valid(host) {
            let problem =
                Finding::invalid(format!("host is not a lower-case DNS name: {host}"), "fix spec.rules[].host");
            paths.push(IngressPath { field, problem: Some(problem), ..IngressPath::default() });
            continue;
        }
        for (index, path) in rule.paths().enumerate() {
            let mut path = read(path, &options);
            path.claimed.retain(|claim| !claims.insert(format!("{host} {claim}")));
            paths.push(IngressPath {
                field: format!("{field}.http.paths[{index}]"),
                host: Some(host.to_owned()),
                ..path
            });
        }
    }
    if let Some(backend) = &spec.default_backend {
        let mut hosts = non_empty(spec.hosts().map(str::to_owned).collect()).unwrap_or(vec![String::new()]);
        hosts.retain(|host| is_valid(host));
        paths.extend(distinct(hosts).into_iter().map(|host| IngressPath {
            field: "spec.defaultBackend".to_owned(),
            host: Some(host),
            text: "/".to_owned(),
            service: backend.service.clone(),
            matching: Match { kind: PathType::Default, ..Match::default() },
            is_root: true,
            ..IngressPath::default()
        }));
    }
    Ok(paths)
}

fn read(path: &Path, options: &Options) -> IngressPath {
    let text = path.path.as_deref().filter(|text| !text.is_empty()).unwrap_or("/");
    let service = path.backend.as_ref().and_then(|backend| backend.service.clone());
    let mut read = IngressPath { text: text.to_owned(), service, ..IngressPath::default() };
    read.matching = matching(text, path.path_type.as_deref(), options);
    let encoded = text::encode_path(&read.matching.path);
    if read.matching.kind == PathType::Regex {
        read.problem =
            read.matching.validate().err().map(|it| Finding::invalid(it, "fix spec.rules[].http.paths[].path"));
    } else if !text::is_path(&encoded, r"^|[]\") {
        let hint = "fix spec.rules[].http.paths[].path, or set haptic.rs/use-regex; write other characters as %XX";
        read.problem =
            Some(Finding::invalid("a path must start with / and contain only URL path characters".to_owned(), hint));
    } else if encoded.contains(|c| r"\^$*()[]|".contains(c)) {
        let message = format!("path {encoded} looks like a pattern; it is taken literally");
        read.findings.push(Finding::warning(Reason::InvalidValue, message, "set haptic.rs/use-regex if it is one"));
    }
    if read.problem.is_none() {
        let lookup = read.matching.lookup();
        (read.claimed, read.is_root) = (lookup.claims(), lookup.kind != PathType::Regex && lookup.path == "/");
    }
    read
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
