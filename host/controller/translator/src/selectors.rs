//! The label selectors of Kubernetes.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

const NAMESPACE_NAME_LABEL: &str = "kubernetes.io/metadata.name";

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct LabelSelector {
    match_labels: Map<String, Value>,
    match_expressions: Vec<LabelRequirement>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct LabelRequirement {
    key: String,
    operator: String,
    values: Vec<Value>,
}

/// Returns the labels of a Namespace with the one that the API server adds.
pub(crate) fn namespace_labels(name: &str, labels: Value) -> Value {
    let mut labels = match labels {
        Value::Object(labels) => labels,
        _ => Map::new(),
    };
    labels.insert(NAMESPACE_NAME_LABEL.to_owned(), name.into());
    labels.into()
}

// === impl LabelSelector ===

impl LabelSelector {
    pub(crate) fn matches(&self, labels: &Value) -> bool {
        let mut wanted = self.match_labels.iter();
        let mut requirements = self.match_expressions.iter();
        wanted.all(|(key, value)| labels.get(key) == Some(value))
            && requirements.all(|requirement| requirement.holds(labels))
    }
}

// === impl LabelRequirement ===

impl LabelRequirement {
    fn holds(&self, labels: &Value) -> bool {
        let label = labels.get(&self.key);
        let is_listed = label.is_some_and(|label| self.values.contains(label));
        match self.operator.as_str() {
            "In" => is_listed,
            "NotIn" => !is_listed,
            "Exists" => label.is_some(),
            "DoesNotExist" => label.is_none(),
            _ => false,
        }
    }
}
