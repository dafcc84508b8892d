//! Describes requests that haptic answers differently, by the table in `difference/table.yaml`.

use std::collections::{BTreeMap, BTreeSet};

use haptic_model::{Finding, Severity};
use regex::{Regex, RegexBuilder};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};

use super::{
    findings::{LESS_PROTECTED, finding},
    ingress::ParsedIngress,
    input::table,
    served::{ExampleUrl, ServedIngress},
};

/// A request, with its result before and after the migration.
#[derive(Clone, Serialize)]
pub(crate) struct BehaviourDifference {
    pub(crate) id: String,
    pub(crate) harm: Impact,
    /// The method, the URL and the circumstances.
    pub(crate) request: String,
    pub(crate) old: String,
    pub(crate) new: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hint: Option<String>,
    /// The reason of the finding that reports the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    /// The annotations or global settings that cause it, without their prefix.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) keys: BTreeSet<String>,
    /// Whether every installation of the controller has it, with default settings.
    pub(crate) common: bool,
    /// The verdict of an Ingress that gets it from a global setting.
    #[serde(skip)]
    pub(crate) inherited_verdict: MigrationVerdict,
}

/// The impact of a difference, from the most to the least severe. The report calls it `harm`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Impact {
    /// A request that was denied passes.
    Exposure,
    /// A request that succeeded fails, or reaches another Service.
    Failure,
    /// The status, a header or the pod differs.
    Change,
    /// Only unusual requests or the wording of an error differ.
    Detail,
}

/// The verdict of an Ingress, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum MigrationVerdict {
    Works,
    Differs,
    Unsupported,
}

/// The known differences.
pub(crate) struct DifferenceCatalog(Vec<DifferenceRow>);

/// A row of the table. `difference/table.yaml` describes the fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DifferenceRow {
    id: String,
    #[serde(default)]
    libraries: Vec<String>,
    when: Option<BTreeMap<String, Condition>>,
    #[serde(default)]
    unless: BTreeMap<String, Condition>,
    harm: Impact,
    request: String,
    old: String,
    new: String,
    hint: Option<String>,
    reason: Option<String>,
    at_most: Option<MigrationVerdict>,
}

/// A regular expression for a trimmed value, which ignores case.
struct Condition(Regex);

// === impl DifferenceCatalog ===

impl DifferenceCatalog {
    pub(crate) fn new() -> Self {
        Self(table(include_str!("difference/table.yaml")))
    }

    /// Returns the differences that the Ingress's own annotations cause.
    pub(crate) fn ingress_differences(&self, served: &ServedIngress<'_>) -> Vec<BehaviourDifference> {
        self.matching(served, |name| served.get(name), |name| served.own(name).is_some())
            .filter(|difference| !difference.keys.is_empty())
            .collect()
    }

    /// Returns the differences that the controller's settings cause for an Ingress, as far as they change its verdict.
    pub(crate) fn inherited_differences(&self, served: &ServedIngress<'_>) -> Vec<BehaviourDifference> {
        let is_global = |name: &str| served.global(name.trim_start_matches("global:")).is_some();
        self.matching(served, |name| served.get(name), is_global)
            .filter(|difference| !difference.common && !difference.keys.is_empty())
            .filter(|difference| difference.inherited_verdict != MigrationVerdict::Works)
            .collect()
    }

    /// Returns the differences that the controller's settings and defaults cause, with `example` for the URLs.
    pub(crate) fn controller_differences(&self, example: &ServedIngress<'_>) -> Vec<BehaviourDifference> {
        let global = |name: &str| example.global(name.trim_start_matches("global:"));
        self.matching(example, global, |name| global(name).is_some()).collect()
    }

    /// Returns a difference that depends on several objects. `fields` fill the placeholders of its texts.
    pub(crate) fn named(&self, id: &str, target: &ExampleUrl, fields: &[(&str, &str)]) -> BehaviourDifference {
        let row = self
            .0
            .iter()
            .find(|row| row.id == id && row.when.is_none())
            .expect("the table has the row");
        row.describe(target, fields)
    }

    fn matching<'a>(
        &self,
        served: &ServedIngress<'_>,
        value: impl Fn(&str) -> Option<&'a str>,
        is_cause: impl Fn(&str) -> bool,
    ) -> impl Iterator<Item = BehaviourDifference> {
        let applies = |row: &&DifferenceRow| {
            row.libraries.is_empty() || row.libraries.iter().any(|library| library == served.library)
        };
        self.0.iter().filter(applies).filter_map(move |row| {
            let text = |names: &str| names.split('|').find_map(&value).unwrap_or_default();
            let holds = |(names, condition): (&String, &Condition)| condition.0.is_match(text(names));
            let when = row.when.as_ref()?;
            if !when.iter().all(holds) || row.unless.iter().any(holds) {
                return None;
            }
            let names = when
                .keys()
                .flat_map(|names| names.split('|'))
                .filter(|name| is_cause(name));
            let keys = names
                .map(|name| name.rsplit(':').next().unwrap_or(name).to_owned())
                .collect();
            Some(BehaviourDifference {
                keys,
                ..row.describe(&served.target(), &[])
            })
        })
    }
}

// === impl DifferenceRow ===

impl DifferenceRow {
    fn inherited_verdict(&self) -> MigrationVerdict {
        let verdict = match self.harm {
            Impact::Exposure | Impact::Failure => MigrationVerdict::Unsupported,
            Impact::Change => MigrationVerdict::Differs,
            Impact::Detail => MigrationVerdict::Works,
        };
        verdict.min(self.at_most.unwrap_or(verdict))
    }

    fn holds_by_default(&self) -> bool {
        let holds = |condition: &Condition| condition.0.is_match("");
        self.when.as_ref().is_some_and(|when| when.values().all(holds)) && !self.unless.values().any(holds)
    }

    fn describe(&self, target: &ExampleUrl, fields: &[(&str, &str)]) -> BehaviourDifference {
        let url = target.url();
        let ExampleUrl { host, path, .. } = target;
        let fill = |text: &String| {
            let own = [("url", &*url), ("host", &**host), ("path", &**path)];
            own.iter().chain(fields).fold(text.clone(), |text, (name, field)| {
                text.replace(&format!("<{name}>"), field)
            })
        };
        BehaviourDifference {
            id: self.id.clone(),
            harm: self.harm,
            request: fill(&self.request),
            old: fill(&self.old),
            new: fill(&self.new),
            hint: self.hint.as_ref().map(fill),
            reason: self.reason.clone(),
            common: self.holds_by_default(),
            inherited_verdict: self.inherited_verdict(),
            keys: fields
                .iter()
                .filter(|(name, _)| *name == "key")
                .map(|(_, key)| (*key).to_owned())
                .collect(),
        }
    }
}

// === impl BehaviourDifference ===

impl BehaviourDifference {
    /// Returns the same as a finding, if its row has a reason. Losing a protection is an error.
    pub(crate) fn finding(&self, ingress: &ParsedIngress) -> Option<Finding> {
        let reason = self.reason.as_deref()?;
        let severity = if reason == LESS_PROTECTED {
            Severity::Error
        } else {
            Severity::Warning
        };
        let message = format!("{}. Before: {}. With haptic: {}", self.request, self.old, self.new);
        Some(Finding {
            hint: self.hint.clone(),
            ..finding(ingress, severity, reason, message)
        })
    }
}

// === impl Impact ===

impl Impact {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Exposure => "exposure",
            Self::Failure => "failure",
            Self::Change => "change",
            Self::Detail => "detail",
        }
    }
}

// === impl Condition ===

impl<'de> Deserialize<'de> for Condition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let pattern = String::deserialize(deserializer)?;
        RegexBuilder::new(&pattern)
            .case_insensitive(true)
            .build()
            .map(Self)
            .map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use haptic_config::BundledLibrary;

    use super::*;

    /// Without a row, an Ingress with such a key would get the verdict `works`.
    #[test]
    fn every_approximated_key_has_a_row() {
        let catalog = DifferenceCatalog::new();
        for library in ["ingress-nginx", "haproxytech", "haproxy-ingress"] {
            let rows = catalog
                .0
                .iter()
                .filter(|row| row.libraries.iter().any(|known| known == library));
            let names = rows
                .flat_map(|row| row.when.iter().flatten())
                .flat_map(|(names, _)| names.split(['|', ':']));
            let names: Vec<_> = names.collect();
            let manifest = BundledLibrary::find(library)
                .expect("the library is bundled")
                .object()
                .value();
            let keys = manifest["spec"]["extraContext"]["annotation_vocabularies"][library]["keys"].as_object();
            let approximated = keys
                .into_iter()
                .flatten()
                .filter(|(_, entry)| entry["class"] == "approximated");
            let missing: Vec<_> = approximated
                .map(|(key, _)| key)
                .filter(|key| !names.contains(&&***key))
                .collect();
            assert!(missing.is_empty(), "{library}: {missing:?}");
        }
    }

    #[test]
    fn every_row_names_a_request() {
        for row in DifferenceCatalog::new().0 {
            let method = row.request.split(' ').next().unwrap_or_default();
            assert!(
                ["GET", "POST", "OPTIONS"].contains(&method) && row.request.contains('<'),
                "{}",
                row.id
            );
        }
    }
}
