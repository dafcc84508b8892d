//! Cross-field validation rules, written in CEL for the API server and in Rust for manifests that are read from files.

use serde_json::{Value, json};

/// A validation rule for one object in a schema.
pub(crate) struct Rule {
    /// The CEL expression that the API server evaluates.
    pub(crate) cel: &'static str,
    /// The error message for a violation.
    pub(crate) message: &'static str,
    /// The Rust equivalent of `cel`.
    pub(crate) holds: fn(&Value) -> bool,
}

pub(crate) const API_VERSION: Rule = Rule {
    cel: "has(self.apiVersion) != has(self.apiVersions)",
    message: "exactly one of apiVersion and apiVersions must be set",
    holds: |resource| has(resource, "apiVersion") != has(resource, "apiVersions"),
};

pub(crate) const DIGEST: Rule = Rule {
    cel: "has(self.module.builtin) || has(self.sha256)",
    message: "sha256 is required for every module that is not builtin",
    holds: |spec| has(&spec["module"], "builtin") || has(spec, "sha256"),
};

pub(crate) const COSIGN: Rule = Rule {
    cel: "!has(self.cosignKey) || has(self.module.oci)",
    message: "cosignKey requires a module of type oci",
    holds: |spec| !has(spec, "cosignKey") || has(&spec["module"], "oci"),
};

pub(crate) const ONE_MODULE: Rule = Rule {
    cel: "[has(self.oci), has(self.http), has(self.configMap), has(self.file), has(self.builtin)].filter(set, set).size() == 1",
    message: "exactly one of oci, http, configMap, file and builtin must be set",
    holds: |module| {
        ["oci", "http", "configMap", "file", "builtin"]
            .into_iter()
            .filter(|kind| has(module, kind))
            .count()
            == 1
    },
};

const ONE_DATA_SOURCE: Rule = Rule {
    cel: "[has(self.oci), has(self.http), has(self.configMap), has(self.file)].filter(set, set).size() == 1",
    message: "exactly one of oci, http, configMap and file must be set",
    holds: |file| {
        ["oci", "http", "configMap", "file"]
            .into_iter()
            .filter(|kind| has(file, kind))
            .count()
            == 1
    },
};

const PINNED_OR_REFRESHED: Rule = Rule {
    cel: "has(self.sha256) != has(self.refresh)",
    message: "exactly one of sha256 and refresh must be set",
    holds: |file| has(file, "sha256") != has(file, "refresh"),
};

const HTTP_OPTIONS: Rule = Rule {
    cel: "has(self.http) || !(has(self.refresh) || has(self.credentialsSecret))",
    message: "refresh and credentialsSecret require a source of type http",
    holds: |file| has(file, "http") || !(has(file, "refresh") || has(file, "credentialsSecret")),
};

const ARCHIVE_ENTRY: Rule = Rule {
    cel: "!has(self.entry) || (has(self.unpack) && self.unpack == 'TarGzip')",
    message: "entry requires that unpack is TarGzip",
    holds: |file| !has(file, "entry") || file["unpack"] == "TarGzip",
};

pub(crate) const DATA_FILE: [&Rule; 4] = [&ONE_DATA_SOURCE, &PINNED_OR_REFRESHED, &HTTP_OPTIONS, &ARCHIVE_ENTRY];

const ALL: [&Rule; 8] = [
    &API_VERSION,
    &DIGEST,
    &COSIGN,
    &ONE_MODULE,
    &ONE_DATA_SOURCE,
    &PINNED_OR_REFRESHED,
    &HTTP_OPTIONS,
    &ARCHIVE_ENTRY,
];

/// Formats the rules as the value of `x-kubernetes-validations`.
pub(crate) fn schema(rules: &[&Rule]) -> Value {
    rules
        .iter()
        .map(|rule| json!({ "rule": rule.cel, "message": rule.message }))
        .collect()
}

/// Returns the rule with this CEL expression.
pub(crate) fn find(cel: &str) -> Option<&'static Rule> {
    ALL.into_iter().find(|rule| rule.cel == cel)
}

fn has(object: &Value, field: &str) -> bool {
    object.get(field).is_some_and(|value| !value.is_null())
}
