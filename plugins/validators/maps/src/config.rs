//! The plugin's configuration, and the ways a file can be used.

use schemars::JsonSchema;
use serde::Deserialize;

/// The plugin's configuration. All fields are optional. If no rule matches a file, its use is inferred from
/// `haproxy.cfg` (when that is a data file), or else from its name.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Config {
    /// Rules that declare how files are used. The first rule whose `files` match applies.
    rules: Vec<Rule>,
    /// The severity of an entry that can never match. Defaults to a warning.
    pub(crate) unreachable: Severity,
    /// The severity of a map key without a value. Defaults to a warning.
    pub(crate) empty_values: Severity,
    /// HAProxy's `tune.bufsize`. HAProxy splits longer lines in two. Defaults to the value in `haproxy.cfg`, if that is
    /// a data file.
    pub(crate) buffer_bytes: Option<u64>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Rule {
    /// Globs that match whole paths. `*` and `?` do not match `/`, but `**` does.
    files: Vec<String>,
    /// Defaults to a list for `.acl`, `.list` and `.lst` files, and to a map otherwise.
    kind: Option<FileFormat>,
    /// The match method. If unset, only the rules for every method apply.
    #[serde(rename = "match")]
    matching: Option<Match>,
    /// The value type. Defaults to string.
    #[serde(default)]
    value: Value,
    /// Whether entries should be sorted by bytes.
    #[serde(default)]
    sorted: bool,
}

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Severity {
    Ignore,
    Warning,
    Error,
}

/// The file format: a map has `key value` lines, and a list has only patterns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum FileFormat {
    Map,
    List,
}

/// HAProxy's match method, as in `map_beg` and `-m beg`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Match {
    Beg,
    Bin,
    Bool,
    Dir,
    Dom,
    End,
    Int,
    Ip,
    Len,
    Reg,
    /// Like `Reg`, but with capture groups.
    Regm,
    Str,
    Sub,
}

/// The type of a map's values, as in `map_str_int`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Value {
    #[default]
    Str,
    Int,
    Ip,
}

/// One way in which a file is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileUse {
    pub(crate) kind: FileFormat,
    /// The match method, if known.
    pub(crate) matching: Option<Match>,
    pub(crate) value: Value,
    pub(crate) sorted: bool,
}

// === impl Config ===

impl Default for Config {
    fn default() -> Self {
        Self {
            rules: Vec::new(),
            unreachable: Severity::Warning,
            empty_values: Severity::Warning,
            buffer_bytes: None,
        }
    }
}

impl Config {
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.buffer_bytes.is_some_and(|bytes| bytes < 1024) {
            return Err("`bufferBytes` must be HAProxy's `tune.bufsize`, at least 1024".to_owned());
        }
        match self
            .rules
            .iter()
            .position(|rule| rule.files.iter().all(|glob| glob.trim().is_empty()))
        {
            Some(index) => Err(format!(
                "`rules[{index}].files` must contain at least one glob, e.g. `maps/*.map`"
            )),
            None => Ok(()),
        }
    }

    /// Returns the use that the first matching rule declares for `path`.
    pub(crate) fn find_use(&self, path: &str) -> Option<FileUse> {
        let matches = |rule: &&Rule| rule.files.iter().any(|glob| fast_glob::glob_match(glob, path));
        let rule = self.rules.iter().find(matches)?;
        Some(FileUse {
            kind: rule.kind.unwrap_or_else(|| FileUse::by_name(path).kind),
            matching: rule.matching,
            value: rule.value,
            sorted: rule.sorted,
        })
    }
}

// === impl Match ===

impl Match {
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "beg" => Self::Beg,
            "bin" => Self::Bin,
            "bool" | "found" => Self::Bool,
            "dir" => Self::Dir,
            "dom" => Self::Dom,
            "end" => Self::End,
            "int" => Self::Int,
            "ip" => Self::Ip,
            "len" => Self::Len,
            "reg" => Self::Reg,
            "regm" => Self::Regm,
            "str" => Self::Str,
            "sub" => Self::Sub,
            _ => return None,
        })
    }
}

// === impl FileUse ===

impl FileUse {
    /// Infers the use of a file from its extension.
    pub(crate) fn by_name(path: &str) -> Self {
        let extension = path.rsplit('.').next().unwrap_or_default();
        let kind = if matches!(extension, "acl" | "list" | "lst") {
            FileFormat::List
        } else {
            FileFormat::Map
        };
        Self {
            kind,
            matching: None,
            value: Value::Str,
            sorted: false,
        }
    }
}
