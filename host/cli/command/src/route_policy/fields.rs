//! Derives the schema and the description of a field from the declaration of its option.
//!
//! The schema has only types, and the translator validates the values. A policy that the API server rejected would
//! leave its targets open, whereas a stored one with an invalid restriction closes them.

use std::collections::BTreeMap;

use route_options::{Form, NativeKey, OptionName, OptionScope, Syntax, field_name};
use serde_json::{Value, json};

/// An option with a native key.
struct PolicyField {
    option: OptionName,
    key: NativeKey,
}

/// Returns the name and the schema of each field. `forms` is the setting `annotation_forms`.
pub(super) fn all(forms: &Value) -> Vec<(String, Value)> {
    let field = |&option: &OptionName| {
        Some((
            option.key_name(),
            PolicyField {
                option,
                key: option.native_key()?,
            },
        ))
    };
    let fields: BTreeMap<_, _> = OptionName::ALL.iter().filter_map(field).collect();
    let is_key = |name: &str| fields.contains_key(name);
    fields
        .iter()
        .map(|(name, field)| (field_name(name), field.described_schema(forms, is_key)))
        .collect()
}

impl PolicyField {
    fn described_schema(&self, forms: &Value, is_key: impl Fn(&str) -> bool) -> Value {
        let mut schema = self.schema();
        let expected = self.expected(forms);

        schema["description"] = self.describe(&schema, expected.as_deref(), is_key).into();

        if self.key.access {
            // The API server would drop an empty field, and the routes would be open without a finding.
            schema["nullable"] = true.into();
        }
        schema
    }

    /// Describes a value, or the entries of a list.
    fn expected(&self, forms: &Value) -> Option<String> {
        let text = match self.key.syntax {
            Syntax::Form(form) => forms[form.as_str()]["expected"].as_str()?,
            Syntax::Pattern { expected, .. } => expected,
            Syntax::Words(_) | Syntax::Numbers(_) | Syntax::TrueOrFalse => {
                let texts = self.key.syntax.values().into_iter().map(|(text, _)| text);
                return Some(format!("one of {}", haptic_util::join(texts, ", ")));
            }
        };
        Some(text.trim_end_matches(", separated by commas").to_owned())
    }

    fn describe(&self, schema: &Value, expected: Option<&str>, is_key: impl Fn(&str) -> bool) -> String {
        // The setting `default_annotations` has annotations, not fields.
        let is_field = |part: &str| is_key(part) && !self.key.text.contains("`default_annotations`");
        let rename = |part: &str| {
            if is_field(part) {
                field_name(part)
            } else {
                part.to_owned()
            }
        };
        let mut text = self
            .key
            .text
            .split('`')
            .map(rename)
            .collect::<Vec<_>>()
            .join("`")
            .replace("The lines", "The entries");
        let is_for_ingresses = matches!(self.option.scope(), OptionScope::Ingress(_));
        if !is_for_ingresses {
            text = text.replace("Ingress", "route");
        }
        match (expected, self.key.syntax) {
            (None, _) | (_, Syntax::TrueOrFalse | Syntax::Form(Form::Lines | Form::Boolean | Form::Integer)) => {}
            (Some(expected), _) if schema["type"] != "array" => {
                text += &format!(" The value is {expected}.").replace(" false,", " the string `\"false\"`,");
            }
            (Some(expected), _) if schema["items"]["type"] != "object" => {
                text += &format!(" The entries are {expected}.");
            }
            _ => {}
        }
        if let Some(range) = self.range() {
            text += &format!(" The range is {range}.");
        }
        if is_for_ingresses {
            text += " Only for Ingresses.";
        } else if self.option == OptionName::ClientCaSecret {
            text += " Only for Ingresses: it closes other routes, whose Gateway has `spec.tls.frontend` for this.";
        }
        text
    }

    fn schema(&self) -> Value {
        match self.key.syntax {
            Syntax::Form(form) => form_schema(form),
            Syntax::Pattern { .. } | Syntax::Words(_) => form_schema(Form::Text),
            Syntax::Numbers(_) => form_schema(Form::Integer),
            Syntax::TrueOrFalse => form_schema(Form::Boolean),
        }
    }

    /// Describes the limits that the option declares.
    fn range(&self) -> Option<String> {
        let NativeKey { min, max, .. } = self.key;
        Some(match self.key.syntax {
            Syntax::Form(Form::Integer) => format!("{min} to {}", max?),
            Syntax::Form(Form::Size) => format!("{min} to {} bytes", max?),
            Syntax::Form(Form::Duration) => format!("{} to {}", duration_text(min), duration_text(max?)),
            _ => return None,
        })
    }
}

fn form_schema(form: Form) -> Value {
    const HEADER: (&str, &str) = ("name", "The name of the header.");

    match form {
        Form::Boolean => json!({ "type": "boolean" }),
        Form::Integer => json!({ "type": "integer" }),
        Form::Size => json!({ "x-kubernetes-int-or-string": true }),
        Form::Statuses => list(&form_schema(Form::Integer)),
        Form::Plugins => list(&plugin()),
        Form::Headers => list(&pair([
            HEADER,
            ("value", "The value, which may have variables such as `$host`."),
        ])),
        Form::ClaimHeaders => list(&pair([
            HEADER,
            ("claim", "The name of the claim, with dots for a nested one."),
        ])),
        Form::Replacements => list(&pair([
            ("pattern", "A regular expression without spaces."),
            ("replacement", "The new text, with `$1` for a group."),
        ])),
        _ if form.is_list() => list(&form_schema(Form::Text)),
        _ => json!({ "type": "string" }),
    }
}

fn list(items: &Value) -> Value {
    json!({ "type": "array", "x-kubernetes-list-type": "atomic", "items": items })
}

fn plugin() -> Value {
    json!({
        "type": "object",
        "required": ["name"],
        "properties": {
            "name": {
                "type": "string",
                "description": "The name of an HAProxyPlugin that the configuration loads.",
            },
            "settings": {
                "type": "object",
                "description": "The plugin's settings for these routes.",
                "x-kubernetes-preserve-unknown-fields": true,
            },
            "failurePolicy": {
                "type": "string",
                "description": "What happens if the plugin fails. With `Fail`, the default, the request gets 503. \
                    The value is one of Fail, Ignore.",
            },
        },
    })
}

/// Returns the schema of an object with two texts, each given by its name and description.
fn pair(fields: [(&str, &str); 2]) -> Value {
    let mut schema = json!({ "type": "object", "required": fields.map(|(name, _)| name) });
    for (name, description) in fields {
        schema["properties"][name] = json!({ "type": "string", "description": description });
    }
    schema
}

fn duration_text(milliseconds: u64) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)];
    let exact = units
        .into_iter()
        .find(|(_, factor)| milliseconds > 0 && milliseconds.is_multiple_of(*factor));
    let (unit, factor) = exact.unwrap_or(("ms", 1));
    format!("{}{unit}", milliseconds / factor)
}
