//! The requests that a route matches, and the map keys under which HAProxy finds it.

use serde::{Deserialize, Serialize};

use crate::{Fragments, pattern, policy::is_default, prefixes, text};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Match {
    #[serde(rename = "type")]
    pub kind: PathType,
    pub path: String,
    #[serde(skip_serializing_if = "is_default")]
    pub ignore_case: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub tests: Vec<Test>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PathType {
    /// A prefix of whole segments.
    Prefix,
    Exact,
    /// A prefix of the text.
    Begin,
    Regex,
    /// Every path for which the host has no other route.
    Default,
    /// The path `/`, unless the host has another route for it.
    Root,
}

/// A condition: its subject, the name of the header or query parameter, the operator and the text.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Test(pub Subject, pub String, pub Operator, pub String);

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Subject {
    Method,
    Path,
    Header,
    Query,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Operator {
    Equals,
    Matches,
}

/// A match, split into what the maps can look up and what needs a regular expression.
#[derive(Clone, Debug, PartialEq)]
pub struct Lookup {
    /// `Regex` if the route has no entry in the maps of plain paths.
    pub kind: PathType,
    pub path: String,
    pub pattern: Option<Pattern>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Pattern {
    pub regex: String,
    /// The literal start of every path that matches.
    pub prefix: String,
    /// The precedence among the patterns of a namespace. The highest wins.
    pub rank: usize,
}

// === impl Match ===

impl Default for Match {
    fn default() -> Self {
        Self {
            kind: PathType::Prefix,
            path: "/".to_owned(),
            ignore_case: false,
            tests: Vec::new(),
        }
    }
}

impl Match {
    pub fn validate(&self) -> Result<(), String> {
        let path = &self.path;
        if self.kind == PathType::Regex {
            if !path.starts_with('/') || !pattern::is_pcre(path) {
                return Err(format!(
                    "path `{path}` is not a regular expression of at most 512 characters that starts with /"
                ));
            }
        } else if !text::is_path(&text::encode_path(path), r"'^|[]\") {
            return Err("a path must start with / and contain only URL path characters".to_owned());
        }
        if self.ignore_case && !matches!(self.kind, PathType::Regex | PathType::Begin | PathType::Exact) {
            return Err("`ignore_case` needs the type exact, begin or regex".to_owned());
        }
        self.tests.iter().try_for_each(Test::validate)
    }

    pub fn has_pattern(&self) -> bool {
        self.ignore_case || matches!(self.kind, PathType::Regex | PathType::Root)
    }

    /// Returns false if no request for the path matches. A pattern that needs PCRE counts as matching.
    pub fn may_take(&self, path: &str) -> bool {
        let matches = |pattern: &str| crate::Regex::new(pattern).ok().is_none_or(|regex| regex.is_match(path));
        let has_path = match (self.lookup().pattern, self.kind) {
            (Some(pattern), _) => matches(&pattern.regex),
            (None, PathType::Exact) => path == self.path,
            (None, PathType::Prefix) => {
                format!("{path}/").starts_with(&format!("{}/", self.path.trim_end_matches('/')))
            }
            (None, _) => path.starts_with(&self.path),
        };
        has_path
            && self
                .path_pattern()
                .is_none_or(|pattern| matches(&format!("^(?:{pattern})$")))
    }

    pub fn lookup(&self) -> Lookup {
        let path = &self.path;
        let literal = text::word_prefix(&self.path, "/_~-");
        let pattern = |regex, prefix: &str| {
            Some(Pattern {
                regex,
                prefix: prefix.to_owned(),
                rank: path.chars().count(),
            })
        };
        if self.kind == PathType::Root {
            let pattern = Pattern {
                regex: "^/$".to_owned(),
                prefix: "/".to_owned(),
                rank: 0,
            };
            return Lookup {
                kind: PathType::Regex,
                path: "/".to_owned(),
                pattern: Some(pattern),
            };
        }
        if self.kind != PathType::Regex {
            let end = if self.kind == PathType::Exact { "$" } else { "" };
            let regex = self
                .ignore_case
                .then(|| format!("(?i)^{}{end}", pattern::escape(path, "/")));
            return Lookup {
                kind: self.kind,
                path: text::encode_path(path),
                pattern: regex.and_then(|regex| pattern(regex, literal)),
            };
        }
        let rest = &path[literal.len()..];
        let is_optional = rest.starts_with(['?', '*', '{']) && literal.len() > 1;
        let prefix = if pattern::has_alternatives(path) {
            "/"
        } else {
            &literal[..literal.len() - usize::from(is_optional)]
        };
        // A pattern that matches everything below its prefix also claims the plain path. It then conflicts with a plain
        // route for that path, and the older route wins.
        let is_anything = |text: &str| [".*", "(.*)"].contains(&text);
        let after_segment = rest.strip_prefix("(/|$)").or(rest.strip_prefix("($|/)"));
        let tail = rest.strip_prefix('?').unwrap_or(rest);
        let kind = match after_segment {
            _ if rest.is_empty() || is_anything(tail.strip_suffix('$').unwrap_or(tail)) => PathType::Begin,
            Some(tail) if tail.is_empty() || is_anything(tail) => PathType::Prefix,
            _ => PathType::Regex,
        };
        let flags = if self.ignore_case { "(?i)" } else { "" };
        Lookup {
            kind,
            path: prefix.to_owned(),
            pattern: pattern(format!("{flags}^(?:{path})"), prefix),
        }
    }

    /// Returns the first pattern that the whole path must match.
    pub fn path_pattern(&self) -> Option<&str> {
        self.tests
            .iter()
            .find(|test| (test.0, test.2) == (Subject::Path, Operator::Matches))
            .map(|test| &*test.3)
    }

    /// Returns the path prefixes that the path pattern spells out, and below which it can match. Each ends with `/`.
    pub fn named_prefixes(&self) -> Vec<String> {
        self.path_pattern()
            .filter(|_| self.path == "/")
            .map_or_default(prefixes::from_pattern)
    }

    /// Returns the rank among the routes of one path, lowest first, as Gateway API specifies it.
    pub(crate) fn order(&self) -> Vec<i64> {
        let count = |subject| self.tests.iter().map(|test| -i64::from(test.0 == subject)).sum();
        [Subject::Path, Subject::Method, Subject::Header, Subject::Query]
            .map(count)
            .into()
    }
}

// === impl Subject ===

impl Subject {
    /// Returns its name in the text of a test.
    pub fn name(self) -> &'static str {
        match self {
            Self::Method => "method",
            Self::Path => "path",
            Self::Header => "header",
            Self::Query => "query",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        [Self::Method, Self::Path, Self::Header, Self::Query]
            .into_iter()
            .find(|subject| subject.name() == name)
    }
}

// === impl Operator ===

impl Operator {
    /// Returns its name in the text of a test.
    pub fn name(self) -> &'static str {
        match self {
            Self::Equals => "equals",
            Self::Matches => "matches",
        }
    }
}

// === impl Test ===

impl Test {
    pub fn validate(&self) -> Result<(), String> {
        let Self(subject, name, Operator::Matches, text) = self else {
            return Ok(());
        };
        pattern::check_portable(text).map_err(|error| match subject {
            // The pattern is not quoted, because it may contain a credential.
            Subject::Header | Subject::Query => format!("the pattern for {name} is not valid: {error}"),
            Subject::Method | Subject::Path => format!("the pattern {text} is not valid: {error}"),
        })
    }

    pub(crate) fn encode(&self) -> String {
        self.encode_with(&mut |text| text)
    }

    /// Encodes the test. A value that `shorten` stores gets a digest, so that a comparison need not read it.
    pub(crate) fn encode_with(&self, shorten: &mut dyn FnMut(String) -> String) -> String {
        let Self(subject, name, operator, value) = self;
        let name = match subject {
            Subject::Method | Subject::Path => String::new(),
            Subject::Header => name.to_ascii_lowercase(),
            Subject::Query => name.clone(),
        };

        let subject = subject.name();
        let name = shorten(text::encode(&name, ""));
        let encoded = shorten(text::encode(value, ""));
        match operator {
            Operator::Matches => format!("{subject}:{name}:matches:{encoded}"),
            Operator::Equals if Fragments::are_in(&encoded) => {
                format!("{subject}:{name}:equals:{encoded}:{}", text::digest(value, 32))
            }
            Operator::Equals => format!("{subject}:{name}:equals:{encoded}"),
        }
    }
}

// === impl Lookup ===

impl Lookup {
    /// Normalizes the path, as the setting `normalize_paths` does for requests.
    #[must_use]
    pub fn normalized(self) -> Self {
        Self {
            path: text::normalize_path(&self.path),
            ..self
        }
    }

    /// Returns identifiers for the map entries that several patterns of one object could share. Only the first such
    /// pattern declares each entry.
    pub fn claims(&self) -> Vec<String> {
        let Some(pattern) = &self.pattern else {
            return Vec::new();
        };
        let plain = self.keys().into_iter().map(|(map, key)| format!("{map}{key}"));
        plain.chain([pattern.prefix.to_ascii_lowercase()]).collect()
    }

    /// Returns the maps of plain paths with the route's keys, without the host.
    pub fn keys(&self) -> Vec<(&'static str, String)> {
        let stem = self.path.trim_end_matches('/');
        let (key, has_stem) = match self.kind {
            PathType::Regex | PathType::Root => return Vec::new(),
            PathType::Default => (("host-default.map", String::new()), false),
            PathType::Exact => (("path-exact.map", self.path.clone()), false),
            PathType::Prefix => (("path-prefix.map", format!("{stem}/")), !stem.is_empty()),
            PathType::Begin => (("path-prefix.map", self.path.clone()), stem == self.path),
        };
        [key]
            .into_iter()
            .chain(has_stem.then(|| ("path-prefix-exact.map", stem.to_owned())))
            .collect()
    }
}
