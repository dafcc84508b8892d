//! Generates `docs/reference/annotations.md` from the libraries' annotation tables.

use anyhow::Result;
use route_options::field_name;
use serde_json::Value;

use super::repeats::group_in_order;
use crate::{
    Inputs,
    markdown::{code_list, compact_table, link, one_line, page, table},
    schema::{strings, text},
    vocabulary::{CLASSES, Vocabulary, class, is_implemented, vocabularies},
};

const INTRODUCTION: &str = "\
Each section lists the keys of one library, without their prefix. If keys of two libraries set the same option, the one in the
earlier section wins. [Annotations](../routing/annotations.md) explains the features and how to load the libraries.
The key `haptic.rs/route-policy` sets no option itself, but [names RoutePolicies](../routing/route-policies.md#attaching-a-policy).
The keys `haptic.rs/share-hosts-with` and `haptic.rs/move-hosts-from` concern [the owner of a host](../routing/access-control.md#hosts).

A key is supported, and works as in the controller that defines it, unless it has one of the first three marks.

| Mark | Meaning |
|---|---|
| approximated | The key works, with the stated difference. |
| no-effect | The key has no meaning in HAProxy, and gets a warning. |
| unsupported | The key is not implemented, and gets a finding. |
| access | The key restricts access. If its value is invalid or it is unsupported, the routes of the Ingress answer 403. |
| Service | The key is also read from the backend's Service, where it overrides the Ingress. |
| Service only | The key is read from the Service, and not from the Ingress. |

A value in italics is one of the [value forms](#value-forms). A field sets the same option in a [RoutePolicy](crds.md#routepolicy).
";

/// The forms whose limits are in milliseconds.
const TIME_FORMS: [&str; 3] = ["duration", "seconds", "haproxy-time"];
/// A native key's text with fewer words is repeated for a foreign key, because a reference would be hardly shorter.
const MIN_REFERENCED_WORDS: usize = 6;

pub(crate) fn generate(inputs: &Inputs) -> Result<String> {
    let vocabularies = vocabularies(&inputs.root)?;
    let sections: String = vocabularies
        .iter()
        .map(|vocabulary| section(vocabulary, &vocabularies[0]))
        .collect();
    let reloads = vocabularies.iter().map(|vocabulary| {
        let keys = vocabulary.keys().filter(|(_, entry)| entry["reload"] == true);
        [link(&vocabulary.library), code_list(keys.map(|(key, _)| key))]
    });
    let forms = vocabularies.iter().flat_map(|vocabulary| &vocabulary.forms);
    let forms = forms.map(|(name, form)| [format!("*{name}*"), text(&form["expected"]).to_owned()]);
    let body = format!(
        "{INTRODUCTION}{sections}\n## Keys that may reload\n\n\
         On HAProxy 3.4, only a new value of these keys may need a reload.\n{}\n## Value forms\n{}",
        table(["Library", "Keys"], reloads.filter(|[_, keys]| !keys.is_empty())),
        table(["Form", "Value"], forms),
    );
    Ok(page("Annotation reference", &body))
}

fn section(vocabulary: &Vocabulary, native: &Vocabulary) -> String {
    let (implemented, others): (Vec<_>, Vec<_>) = vocabulary.keys().partition(|(_, entry)| is_implemented(entry));
    let mut section = format!("\n## {}\n\n{}\n", vocabulary.library, summary(vocabulary));
    section += &key_table(&implemented, vocabulary, native);
    if !others.is_empty() {
        section += &format!("\n### Other keys of {}\n", vocabulary.library);
        section += &key_table(&others, vocabulary, native);
    }
    section
}

/// Describes the prefixes, and counts the keys of each class.
fn summary(vocabulary: &Vocabulary) -> String {
    let mut lines = vec![format!(
        "Prefix: {}.",
        code_list(strings(&vocabulary.definition["prefixes"]))
    )];
    let fallbacks = code_list(strings(&vocabulary.definition["fallback_prefixes"]));
    let fallbacks = fallbacks.replace(", `/`", " and without a prefix");
    if !fallbacks.is_empty() {
        lines.push(format!(
            "A name that is not set under such a prefix is also read under {fallbacks}."
        ));
    }
    let counts = CLASSES.map(|name| {
        (
            vocabulary.keys().filter(|(_, entry)| class(entry) == name).count(),
            name,
        )
    });
    let counts = counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, name)| format!("{count} {name}"));
    lines.push(format!(
        "{} keys: {}.",
        vocabulary.keys().count(),
        counts.collect::<Vec<_>>().join(", ")
    ));
    lines.join("\n")
}

/// Formats a table in which keys with the same description share a row.
fn key_table(keys: &[(&str, &Value)], vocabulary: &Vocabulary, native: &Vocabulary) -> String {
    let described = keys.iter().map(|&(key, entry)| {
        let effect = if vocabulary.is_native() {
            text(&entry["text"]).to_owned()
        } else {
            foreign_text(key, entry, native)
        };
        ([marks(entry), value_cell(entry), effect_cell(effect, entry)], key)
    });
    let rows = group_in_order(described)
        .into_iter()
        .map(|([marks, value, effect], keys)| {
            let fields = keys
                .iter()
                .filter(|_| vocabulary.is_native())
                .map(|key| field_name(key));
            [code_list(&keys) + &marks, code_list(fields), value, effect]
        });
    compact_table(["Key", "Field", "Value", "Effect"], rows)
}

/// Formats the marks that follow a key.
fn marks(entry: &Value) -> String {
    let marks = [
        (class(entry) != "supported", class(entry)),
        (entry["access"] == true, "access"),
        (entry["service"] == true, "Service"),
        (entry["service"] == "only", "Service only"),
    ];
    let marks: Vec<_> = marks
        .iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, mark)| *mark)
        .collect();
    if marks.is_empty() {
        String::new()
    } else {
        format!(" ({})", marks.join(", "))
    }
}

fn value_cell(entry: &Value) -> String {
    if let Some(values) = entry["values"].as_object() {
        return code_list(values.keys());
    }
    let Some(form) = entry["form"].as_str() else {
        return text(&entry["expected"]).to_owned();
    };
    match ["min", "max"].map(|name| entry[name].as_u64().map(|limit| format_limit(form, limit))) {
        [Some(min), Some(max)] => format!("*{form}*, {min} to {max}"),
        [Some(min), None] => format!("*{form}*, at least {min}"),
        [None, Some(max)] => format!("*{form}*, at most {max}"),
        [None, None] => format!("*{form}*"),
    }
}

/// Formats a limit in the largest unit that divides it.
fn format_limit(form: &str, limit: u64) -> String {
    let limit = if form == "seconds" {
        limit.next_multiple_of(1000)
    } else {
        limit
    };
    let units: &[(u64, &str)] = match form {
        "size" => &[(1 << 30, " GiB"), (1 << 20, " MiB"), (1 << 10, " KiB")],
        _ if TIME_FORMS.contains(&form) => &[(86_400_000, " days"), (1000, " s"), (1, " ms")],
        _ => &[],
    };
    let unit = units.iter().find(|(size, _)| limit > 0 && limit.is_multiple_of(*size));
    let (size, name) = unit.copied().unwrap_or((1, ""));
    format!("{}{name}", limit / size)
}

/// Returns the text of a foreign key. If it starts with the whole text of the option's native key, a reference replaces that.
fn foreign_text(key: &str, entry: &Value, native: &Vocabulary) -> String {
    let own_text = text(&entry["text"]);
    let option = entry["option"].as_str().unwrap_or(key);
    let native_key = native
        .keys()
        .find(|(name, other)| other["option"].as_str().unwrap_or(name) == option);
    let shortened = native_key.and_then(|(name, other)| {
        let shared = text(&other["text"]);
        let rest = own_text.strip_prefix(shared)?;
        (shared.split_whitespace().count() >= MIN_REFERENCED_WORDS).then(|| format!("Like `haptic.rs/{name}`.{rest}"))
    });
    shortened.unwrap_or_else(|| own_text.to_owned())
}

fn effect_cell(effect: String, entry: &Value) -> String {
    let mut parts = vec![effect];
    parts.extend(
        entry["difference"]
            .as_str()
            .map(|difference| format!("**Difference:** {difference}")),
    );
    if entry["harmless"].is_array() {
        parts.push(format!("Accepted: {}.", code_list(strings(&entry["harmless"]))));
    }
    one_line(&parts.join(" "))
}
