//! The matches of a rule.

use route_model::{Match, Operator, PathType, Subject, Test, can_match_path, text};

use super::{RouteKind, first_of_each};
use crate::gateway::{
    objects::or_default,
    route::objects::{GrpcMethod, RuleMatch, Text},
};

const REGEX: &str = "RegularExpression";

impl RuleMatch {
    pub(super) fn is_prefix(&self) -> bool {
        or_default(&self.path.kind, "PathPrefix") == "PathPrefix"
    }

    pub(super) fn read(&self, kind: RouteKind) -> Result<Match, String> {
        let mut read = if kind == RouteKind::Grpc {
            self.grpc_method()
        } else {
            self.http_path()
        }?;

        if let Some(method) = &self.method
            && kind == RouteKind::Http
            && !method.name.is_empty()
        {
            read.tests
                .push(test(Subject::Method, String::new(), "Exact", method.name.clone())?);
        }

        let headers = first_of_each(&self.headers, str::to_ascii_lowercase);
        for (subject, entries) in [
            (Subject::Header, headers),
            (Subject::Query, first_of_each(&self.query_params, str::to_owned)),
        ] {
            for (name, entry) in entries {
                let value = if subject == Subject::Header {
                    entry.header_value()
                } else {
                    entry.value.0.clone()
                };
                read.tests
                    .push(test(subject, name, entry.kind.as_deref().unwrap_or_default(), value)?);
            }
        }
        Ok(read)
    }

    fn http_path(&self) -> Result<Match, String> {
        let path = or_default(&self.path.value, "/").to_owned();
        let kind = match self.path.kind.as_str() {
            _ if self.is_prefix() => PathType::Prefix,
            "Exact" => PathType::Exact,
            other => return path_test(other, path),
        };
        if path.len() > 1024 || !text::is_path(&path, "'") {
            return Err("a path must start with / and have at most 1024 URL path characters".to_owned());
        }
        Ok(Match {
            kind,
            path,
            ..Match::default()
        })
    }

    fn grpc_method(&self) -> Result<Match, String> {
        let Some(given) = &self.method else {
            return Ok(Match::default());
        };
        let Some(GrpcMethod {
            kind,
            service: Text(service),
            method: Text(method),
        }) = &given.grpc
        else {
            return Err("a gRPC method must have the field service or method".to_owned());
        };

        if kind.0 == REGEX {
            let segment = |pattern: &str| {
                let inner = pattern.strip_prefix('^').unwrap_or(or_default(pattern, "[^/]+"));
                format!("/(?:{})", inner.strip_suffix('$').unwrap_or(inner))
            };
            return path_test(REGEX, segment(service) + &segment(method));
        }
        if !text::is_word(service, 0..=usize::MAX, "_.") || !text::is_word(method, 0..=usize::MAX, "_") {
            return Err("a gRPC service or method may contain only letters, digits, _ and .".to_owned());
        }
        let kind = if method.is_empty() {
            PathType::Prefix
        } else {
            PathType::Exact
        };
        match (service.as_str(), method.as_str()) {
            ("", "") => Ok(Match::default()),
            ("", _) => path_test(REGEX, format!("/[^/]+/{method}")),
            _ => Ok(Match {
                kind,
                path: format!("/{service}/{method}"),
                ..Match::default()
            }),
        }
    }
}

fn path_test(kind: &str, pattern: String) -> Result<Match, String> {
    let test = test(Subject::Path, String::new(), kind, pattern)?;
    if test.2 == Operator::Matches && !can_match_path(&test.3) {
        return Err(format!(
            "the pattern {} must match the whole path; start it with / or .*",
            test.3
        ));
    }
    Ok(Match {
        tests: vec![test],
        ..Match::default()
    })
}

fn test(subject: Subject, name: String, kind: &str, value: String) -> Result<Test, String> {
    let operator = match kind {
        "" | "Exact" => Operator::Equals,
        REGEX => Operator::Matches,
        _ => return Err(format!("the match type {kind} is not supported")),
    };
    let test = Test(subject, name, operator, value);
    test.validate().map(|()| test)
}
