//! Finds the variables that a policy uses, so that its route carries only their values.

use route_model::regex;
use serde::Serialize;
use serde_json::{Value, json};

/// The texts of a policy, in lower case because variable names ignore case.
///
/// Variables can occur in many fields and in nested blocks, so all texts count. A false match only adds an unused value.
pub(crate) struct PolicyTexts(Vec<String>);

// === impl PolicyTexts ===

impl PolicyTexts {
    pub(crate) fn from_policy(policy: &impl Serialize) -> Self {
        let mut texts = Self(Vec::new());
        texts.collect(json!(policy));
        texts
    }

    pub(crate) fn may_use_variable(&self, name: &str) -> bool {
        self.0.iter().any(|text| text.contains(name))
    }

    /// Returns whether a text refers to a group of the path's pattern, as `$1` and `${1}` do.
    pub(crate) fn may_use_group(&self) -> bool {
        self.0.iter().any(|text| regex!(r"\$\{?[0-9]").is_match(text))
    }

    fn collect(&mut self, value: Value) {
        match value {
            Value::String(mut text) => {
                text.make_ascii_lowercase();
                self.0.push(text);
            }
            Value::Array(items) => items.into_iter().for_each(|item| self.collect(item)),
            Value::Object(fields) => fields.into_iter().for_each(|(_, field)| self.collect(field)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use route_model::{Block, Policy, Rule};

    use super::PolicyTexts;

    #[test]
    fn finds_variables_and_groups_in_nested_blocks() {
        let collect_texts = |text: &str| {
            let inner = Block {
                rules: vec![Rule::Return {
                    status: 200,
                    text: text.to_owned(),
                }],
                ..Block::default()
            };
            let rule = Rule::If {
                condition: Default::default(),
                block: Box::new(inner),
            };
            PolicyTexts::from_policy(&Policy {
                rules: vec![rule],
                ..Policy::default()
            })
        };
        assert!(collect_texts("from $Service_Name").may_use_variable("service_name"));
        assert!(!collect_texts("from $service_name").may_use_variable("service_port"));
        assert!(collect_texts("/${1}").may_use_group());
        assert!(!collect_texts("/$uri").may_use_group());
    }
}
