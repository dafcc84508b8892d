//! Derives the schema and the description of a field from the declaration of its option.
//!
//! The translator parses the values. A pattern here accepts at least what its parser accepts, including
//! surrounding white space, and uses only syntax that Go's `regexp` has too.

use std::collections::BTreeMap;

use regex::{Captures, Regex};
use route_options::{Form, NativeKey, OptionName, OptionScope, Syntax, field_name};
use serde_json::{Value, json};
use values::{DURATION_PATTERN, SIZE_PATTERN};

use super::messages::EXPECTED;

/// An option with a native key.
struct PolicyField {
    option: OptionName,
    key: NativeKey,
}

/// The parser's limit for a key without `max`.
const MAX_NUMBER: u64 = (1 << 31) - 1;
/// The options that take more networks than other lists, and the parser's limit for them.
const ADDRESS_LISTS: [OptionName; 2] = [OptionName::AllowList, OptionName::DenyList];
const MAX_NETWORKS: u64 = 50_000;
/// The parser's limit for any other value.
const MAX_CHARACTERS: u64 = 32_768;
const MAX_TEMPLATE_CHARACTERS: u64 = 4096;
const MAX_CONFIG_MAP_CHARACTERS: u64 = 600;
const MAX_REGEX_CHARACTERS: u64 = 512;
/// The largest count that Go's `regexp` accepts in a repetition.
const MAX_REPETITIONS: u64 = 1000;

const LINE: &str = r"[^\x00-\x1f\x7f]*";
const URL: &str = r"(?:https?|\$scheme)://[^/\s]\S*";
const NAMESPACE: &str = "(?:[a-z0-9-]{1,63}/)?";
const CONFIG_MAP_KEY: &str = "[a-z0-9][a-z0-9.-]{0,252}(?::[A-Za-z0-9._-]{1,253})?";
const OCTET: &str = "(?:25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])";
const IPV6_NETWORK: &str = "[0-9A-Fa-f]{0,4}(?::[0-9A-Fa-f]{0,4}){2,8}(?:/(?:12[0-8]|1[01][0-9]|[1-9]?[0-9]))?";
const LABEL: &str = "[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?";
const ORIGIN: &str = r"(?i:\*|null|[a-z][a-z0-9+.-]*://(?:\*\.)?[a-z0-9._-]+(?::[0-9]{1,5})?/?)";
const RATE: &str = concat!(
    "[1-9][0-9]{0,5} ?[rR]? ?/ ?(?:[0-9.]*(?i:ms|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]))+",
    "(?: +(?i:burst)[ =][1-9][0-9]{0,5})?"
);
const CONDITIONS: &str = "none conn-failure empty-response response-timeout junk-response 403 404 429 500 502 503 504";
const ALGORITHMS: &str = "RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 EdDSA HS256 HS384 HS512";

/// CEL for the milliseconds of a duration and the bytes of a size.
const MILLISECONDS: &str =
    "int(self.find('[0-9]+')) * {'ms': 1, 's': 1000, 'm': 60000, 'h': 3600000, 'd': 86400000}[self.find('[a-z]+')]";
const BYTES: &str =
    "int(self.find('[0-9]+')) * {'k': 1024, 'm': 1048576, 'g': 1073741824, '': 1}[self.find('[kmgKMG]').lowerAscii()]";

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
        if ADDRESS_LISTS.contains(&self.option) {
            schema["maxItems"] = MAX_NETWORKS.into();
        }
        schema["description"] = self.describe(&schema, expected.as_deref(), is_key).into();
        if let Some(expected) = expected {
            let value = if schema["items"].is_object() {
                &mut schema["items"]
            } else {
                &mut schema
            };
            value[EXPECTED] = expected.into();
        }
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
        match expected.filter(|_| schema["enum"].is_null() && !matches!(self.key.syntax, Syntax::Form(Form::Lines))) {
            Some(expected) if schema["type"] == "string" || matches!(self.key.syntax, Syntax::Form(Form::Size)) => {
                text += &format!(" The value is {expected}.").replace(" false,", " the string `\"false\"`,");
            }
            Some(expected) if schema["items"]["pattern"].is_string() => {
                text += &format!(" The entries are {expected}.");
            }
            _ => {}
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
            Syntax::Form(form) => self.form_schema(form),
            Syntax::Pattern { pattern, .. } => self.text(&with_other_spellings(pattern), 2048),
            Syntax::Words(words) => choice(words),
            Syntax::Numbers(numbers) => json!({ "type": "integer", "format": "int32", "enum": numbers }),
            Syntax::TrueOrFalse => self.form_schema(Form::Boolean),
        }
    }

    fn form_schema(&self, form: Form) -> Value {
        match form {
            Form::Boolean => json!({ "type": "boolean" }),
            Form::Integer => integer(self.key.min, self.key.max.unwrap_or(MAX_NUMBER)),
            Form::Duration => self.duration(),
            Form::Size => self.size(),
            Form::Name => self.text("[A-Za-z0-9!#%&'*+.^_`|~-]{1,128}", MAX_CHARACTERS),
            Form::Text => self.text(LINE, 1024),
            Form::Body => json!({ "type": "string", "maxLength": 4096 }),
            Form::Template => self.text(LINE, MAX_TEMPLATE_CHARACTERS),
            Form::Regex => self.text(LINE, MAX_REGEX_CHARACTERS),
            Form::Url => self.text(URL, MAX_TEMPLATE_CHARACTERS),
            Form::Location => self.text(&format!(r"{URL}|[/$]\S*"), MAX_TEMPLATE_CHARACTERS),
            Form::Secret => self.text(&format!("{NAMESPACE}[a-z0-9][a-z0-9.-]{{0,252}}"), MAX_CHARACTERS),
            Form::ConfigMap => self.text(&format!("{NAMESPACE}{CONFIG_MAP_KEY}"), MAX_CONFIG_MAP_CHARACTERS),
            Form::ConfigMaps => self.text(
                &format!("{NAMESPACE}{CONFIG_MAP_KEY}(?:[ ,]+{NAMESPACE}{CONFIG_MAP_KEY})*"),
                MAX_TEMPLATE_CHARACTERS,
            ),
            Form::Service => self.text(
                &format!("{NAMESPACE}[a-z0-9-]{{1,63}}(?::[a-z0-9-]{{1,15}})?"),
                MAX_CHARACTERS,
            ),
            Form::Names => self.list(matching("[A-Za-z0-9*._-]{1,128}"), Some(100)),
            Form::Networks => {
                let pattern = format!(r"{OCTET}(?:\.{OCTET}){{3}}(?:/(?:3[0-2]|[12]?[0-9]))?|{IPV6_NETWORK}");
                self.list(
                    json!({ "type": "string", "pattern": matching(&pattern)["pattern"], "maxLength": 64 }),
                    Some(4096),
                )
            }
            Form::Hosts => self.list(matching(&format!(r"(?:\*\.)?{LABEL}(?:\.{LABEL})*")), Some(100)),
            Form::Origins => self.list(matching(ORIGIN), None),
            Form::Rates => self.list(matching(RATE), Some(4)),
            Form::Statuses => self.list(integer(400, 599), Some(200)),
            Form::Conditions => self.list(matching(&any_case(CONDITIONS.split(' '))), Some(32)),
            Form::Headers => self.list(header(), Some(100)),
            Form::Texts => self.list(matching(r"[^\x00-\x1f\x7f]{1,256}"), Some(32)),
            Form::Claims => self.list(
                json!({ "type": "string", "pattern": matching(r"[^\x00-\x1f\x7f]+")["pattern"], "maxLength": 8192 }),
                Some(32),
            ),
            Form::Scopes => self.list(matching(r"[^\s,]{1,256}"), Some(32)),
            Form::Algorithms => self.list(matching(&any_case(ALGORITHMS.split(' '))), Some(32)),
            Form::ClaimHeaders => self.list(claim_header(), Some(32)),
            Form::IdentityHeader => self.text("[A-Za-z0-9._-]{1,128}", MAX_CHARACTERS),
            Form::Plugins => self.list(plugin(), Some(4)),
            Form::Replacements => self.list(replacement(), Some(20)),
            Form::Lines => json!({ "type": "string", "maxLength": MAX_CHARACTERS }),
        }
    }

    /// An empty text sets nothing, but as a restriction it is an error.
    fn text(&self, pattern: &str, max_length: u64) -> Value {
        let mut schema = if self.key.access {
            matching(pattern)
        } else {
            matching(&format!("{pattern}|"))
        };
        if max_length < MAX_CHARACTERS {
            schema["maxLength"] = max_length.into();
        }
        if self.key.access {
            schema["minLength"] = 1.into();
        }
        schema
    }

    fn list(&self, items: Value, max_items: Option<u64>) -> Value {
        let mut schema = json!({ "type": "array", "x-kubernetes-list-type": "atomic" });
        schema["items"] = items;
        if let Some(max_items) = max_items {
            schema["maxItems"] = max_items.into();
        }
        if self.key.access {
            schema["minItems"] = 1.into();
        }
        schema
    }

    fn duration(&self) -> Value {
        const PATTERN: &str = "[0-9]{1,10}(?:ms|s|m|h|d)";
        let min = self.key.min;
        let max = self.key.max.unwrap_or(MAX_NUMBER);
        let mut schema = self.text(DURATION_PATTERN, 64);
        schema["x-kubernetes-validations"] = json!([{
            "rule": format!("!self.matches('^{PATTERN}$') || [{MILLISECONDS}].all(ms, ms >= {min} && ms <= {max})"),
            "message": format!("must be from {} to {}", duration_text(min), duration_text(max)),
        }]);
        schema
    }

    fn size(&self) -> Value {
        const PATTERN: &str = "[0-9]{1,15}[kmgKMG]?";
        let pattern = self.text(SIZE_PATTERN, MAX_CHARACTERS)["pattern"].take();
        let mut schema = json!({ "x-kubernetes-int-or-string": true, "pattern": pattern, "minimum": self.key.min });
        if let Some(max) = self.key.max {
            schema["maximum"] = max.into();
            schema["maxLength"] = 32.into();
            schema["x-kubernetes-validations"] = json!([{
                "rule": format!("type(self) == int || !self.matches('^{PATTERN}$') || {BYTES} <= {max}"),
                "message": format!("must be at most {max} bytes"),
            }]);
        }
        schema
    }
}

fn choice(words: &[(&str, &str)]) -> Value {
    let mut names: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
    names.sort_unstable();
    json!({ "type": "string", "pattern": matching(&any_case(names))["pattern"], "maxLength": 64 })
}

fn any_case<'a>(words: impl IntoIterator<Item = &'a str>) -> String {
    format!("(?i:{})", haptic_util::join(words.into_iter().map(regex::escape), "|"))
}

/// Adds the spellings that the parser rewrites before it applies a key's pattern.
fn with_other_spellings(pattern: &str) -> String {
    match pattern {
        _ if pattern.contains("max-age") => {
            r#"(?i:false|off|no|[ ;a-z]*max-age ?= ?"?[0-9]{1,10}"?[ ;a-z]*)"#.to_owned()
        }
        _ if pattern.contains("leastconn") => format!("(?i:{pattern}|round[_-]robin|least[_-]conn|ip[_-]hash)"),
        _ if pattern.contains("|ms|") => format!("{pattern}|{DURATION_PATTERN}"),
        _ if pattern.contains("grpcs") || pattern.contains("claim:") => format!("(?i:{})", pattern.replace(':', ": ?")),
        _ => with_short_repetitions(pattern),
    }
}

fn integer(min: u64, max: u64) -> Value {
    json!({ "type": "integer", "format": "int32", "minimum": min, "maximum": max })
}

fn matching(pattern: &str) -> Value {
    json!({ "type": "string", "pattern": format!(r"^\s*(?:{pattern})\s*$") })
}

fn header() -> Value {
    pair([
        ("name", "The name of the header.", "[A-Za-z0-9._-]+", 128),
        (
            "value",
            "The value, which may have variables such as `$host`.",
            LINE,
            MAX_TEMPLATE_CHARACTERS,
        ),
    ])
}

fn claim_header() -> Value {
    pair([
        ("name", "The name of the header.", "[A-Za-z0-9._-]+", 128),
        (
            "claim",
            "The name of the claim, with dots for a nested one.",
            "[!-~]+",
            256,
        ),
    ])
}

fn plugin() -> Value {
    json!({
        "type": "object",
        "required": ["name"],
        "properties": {
            "name": {
                "type": "string",
                "description": "The name of an HAProxyPlugin that the configuration loads.",
                "pattern": "^[a-z0-9][a-z0-9.-]*$",
                "maxLength": 253,
                EXPECTED: "a name in lower case, such as `rate-check`",
            },
            "settings": {
                "type": "object",
                "description": "The plugin's settings for these routes.",
                "x-kubernetes-preserve-unknown-fields": true,
            },
            "failurePolicy": {
                "type": "string",
                "description": "With `Fail`, the default, a request gets 503 if the plugin fails. With `Ignore`, it continues.",
                "enum": ["Fail", "Ignore"],
            },
        },
    })
}

fn replacement() -> Value {
    pair([
        (
            "pattern",
            "A regular expression without spaces.",
            r"\S+",
            MAX_REGEX_CHARACTERS,
        ),
        (
            "replacement",
            "The new text, with `$1` for a group.",
            r"\S+",
            MAX_TEMPLATE_CHARACTERS,
        ),
    ])
}

/// Returns the schema of an object with two texts, each given by its name, description, pattern and maximum length.
fn pair(fields: [(&str, &str, &str, u64); 2]) -> Value {
    let mut schema = json!({ "type": "object", "required": fields.map(|(name, ..)| name) });
    for (name, description, pattern, max_length) in fields {
        let field = &mut schema["properties"][name];
        *field = matching(pattern);
        field["description"] = description.into();
        field["maxLength"] = max_length.into();
        field[EXPECTED] = format!(
            "one line{}",
            if pattern == LINE {
                ""
            } else {
                " without spaces or other unusual characters"
            }
        )
        .into();
    }
    schema
}

/// Splits each repetition of a character class that is too long for Go into two.
fn with_short_repetitions(pattern: &str) -> String {
    let long = Regex::new(r"(\[[^\]]+\])\{([0-9]+),(1[0-9]{3})\}").expect("the pattern is valid");
    let split = |found: &Captures<'_>| {
        let rest = found[3].parse::<u64>().expect("the group has four digits") - MAX_REPETITIONS;
        format!("{0}{{{1},{MAX_REPETITIONS}}}{0}{{0,{rest}}}", &found[1], &found[2])
    };
    long.replace_all(pattern, split).into_owned()
}

fn duration_text(milliseconds: u64) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)];
    let exact = units
        .into_iter()
        .find(|(_, factor)| milliseconds > 0 && milliseconds.is_multiple_of(*factor));
    let (unit, factor) = exact.unwrap_or(("ms", 1));
    format!("{}{unit}", milliseconds / factor)
}
