//! Generates `docs/reference/annotations.md` from the libraries' annotation tables, and checks those tables.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Map, Value};

use super::{code_list, expect_page, link, table};
use crate::product::{libraries::libraries, root};

const INTRODUCTION: &str = "\
Each section lists the keys of one library, without their prefix. If keys of two libraries set the same option, the one in the
earlier section wins. [Annotations](../routing/annotations.md) explains the features and how to load the libraries.
The key `haptic.rs/route-policy` sets no option itself, but [names RoutePolicies](../routing/route-policies.md#attaching-a-policy).

| Class or mark | Meaning |
|---|---|
| supported | The key works as in the controller that defines it. |
| approximated | The key works, with the stated difference. |
| no-effect | The key has no meaning in HAProxy, and gets a warning. |
| unsupported | The key is not implemented, and gets a finding. |
| access | The key restricts access. If its value is invalid or it is unsupported, the routes of the Ingress answer 403. |
| basic | The library `ingress` reads the key, so it also works without `annotations`. |
| Service | The key is also read from the backend's Service, where it overrides the Ingress. |
| Service only | The key is read from the Service, and not from the Ingress. |
";

const CLASSES: [&str; 4] = ["supported", "approximated", "no-effect", "unsupported"];
/// The forms whose limits are in milliseconds.
const TIME_FORMS: [&str; 3] = ["duration", "seconds", "haproxy-time"];

/// The table of one library.
struct Vocabulary {
    library: String,
    definition: Value,
    /// The forms that the library defines.
    forms: Map<String, Value>,
}

/// Returns the vocabularies by rank, so the native one is first.
fn vocabularies() -> Result<Vec<Vocabulary>> {
    let mut all = Vec::new();
    for library in libraries(&root())? {
        let context = &library["spec"]["extraContext"];
        for definition in context["annotation_vocabularies"].as_object().into_iter().flat_map(Map::values) {
            all.push(Vocabulary {
                library: library["metadata"]["name"].as_str().context("the library has no name")?.to_owned(),
                definition: definition.clone(),
                forms: context["annotation_forms"].as_object().cloned().unwrap_or_default(),
            });
        }
    }
    all.sort_by_key(|vocabulary| vocabulary.definition["rank"].as_i64());
    ensure!(all.first().is_some_and(|first| first.library == "annotations"), "the native table must rank first");
    Ok(all)
}

// === impl Vocabulary ===

impl Vocabulary {
    fn keys(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.definition["keys"].as_object().into_iter().flatten().map(|(key, entry)| (key.as_str(), entry))
    }

    fn section(&self) -> String {
        let mut parts = vec![format!("Prefix: {}.", code_list(texts(&self.definition["prefixes"])))];
        let fallbacks = code_list(texts(&self.definition["fallback_prefixes"]));
        let fallbacks = fallbacks.replace(", `/`", " and without a prefix");
        if !fallbacks.is_empty() {
            parts.push(format!("A name that is not set under such a prefix is also read under {fallbacks}."));
        }
        let counts = CLASSES.map(|name| (self.keys().filter(|(_, entry)| class(entry) == name).count(), name));
        let counts = counts.iter().filter(|(count, _)| *count > 0).map(|(count, name)| format!("{count} {name}"));
        parts.push(format!("{} keys: {}.", self.keys().count(), counts.collect::<Vec<_>>().join(", ")));

        let mut merged: Vec<(Vec<&str>, [String; 3])> = Vec::new();
        for (key, entry) in self.keys() {
            let cells = [value_cell(entry), class_cell(entry), effect_cell(entry)];
            match merged.iter_mut().find(|(_, other)| *other == cells) {
                Some((keys, _)) => keys.push(key),
                None => merged.push((vec![key], cells)),
            }
        }
        let rows = merged.into_iter().map(|(keys, [value, class, effect])| [code_list(keys), value, class, effect]);
        format!("\n## {}\n\n{}\n{}", self.library, parts.join("\n"), table(["Key", "Value", "Class", "Effect"], rows))
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().map(text)
}

fn class(entry: &Value) -> &str {
    entry["class"].as_str().unwrap_or("supported")
}

fn value_cell(entry: &Value) -> String {
    if let Some(values) = entry["values"].as_object() {
        return code_list(values.keys().map(String::as_str));
    }
    let Some(form) = entry["form"].as_str() else { return text(&entry["expected"]).to_owned() };
    match ["min", "max"].map(|name| entry[name].as_u64().map(|limit| format_limit(form, limit))) {
        [Some(min), Some(max)] => format!("*{form}*, {min} to {max}"),
        [Some(min), None] => format!("*{form}*, at least {min}"),
        [None, Some(max)] => format!("*{form}*, at most {max}"),
        [None, None] => format!("*{form}*"),
    }
}

/// Formats a limit in the largest unit that divides it.
fn format_limit(form: &str, limit: u64) -> String {
    let limit = if form == "seconds" { limit.next_multiple_of(1000) } else { limit };
    let units: &[(u64, &str)] = match form {
        "size" => &[(1 << 30, " GiB"), (1 << 20, " MiB"), (1 << 10, " KiB")],
        _ if TIME_FORMS.contains(&form) => &[(86_400_000, " days"), (1000, " s"), (1, " ms")],
        _ => &[],
    };
    let unit = units.iter().find(|(size, _)| limit > 0 && limit.is_multiple_of(*size));
    let (size, name) = unit.copied().unwrap_or((1, ""));
    format!("{}{name}", limit / size)
}

fn class_cell(entry: &Value) -> String {
    let marks = [
        (true, class(entry)),
        (entry["access"] == true, "access"),
        (entry["basic"] == true, "basic"),
        (entry["service"] == true, "Service"),
        (entry["service"] == "only", "Service only"),
    ];
    marks.iter().filter(|(applies, _)| *applies).map(|(_, mark)| *mark).collect::<Vec<_>>().join(", ")
}

fn effect_cell(entry: &Value) -> String {
    let mut parts = vec![text(&entry["text"]).to_owned()];
    parts.extend(entry["difference"].as_str().map(|difference| format!("**Difference:** {difference}")));
    if entry["harmless"].is_array() {
        parts.push(format!("Accepted: {}.", code_list(texts(&entry["harmless"]))));
    }
    parts.join(" ").split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn page_describes_every_annotation() -> Result<()> {
    let vocabularies = vocabularies()?;
    let sections: String = vocabularies.iter().map(Vocabulary::section).collect();
    let reloads = vocabularies.iter().map(|vocabulary| {
        let keys = vocabulary.keys().filter(|(_, entry)| entry["reload"] == true);
        [link(&vocabulary.library), code_list(keys.map(|(key, _)| key))]
    });
    let forms = vocabularies.iter().flat_map(|vocabulary| &vocabulary.forms);
    let forms = forms.map(|(name, form)| [format!("*{name}*"), text(&form["expected"]).to_owned()]);
    let page = format!(
        "{INTRODUCTION}\nA value in italics is one of the [value forms](#value-forms).\n{sections}\n## Keys that may reload\n\n\
         On HAProxy 3.4, only a new value of these keys may need a reload.\n{}\n## Value forms\n{}",
        table(["Library", "Keys"], reloads.filter(|[_, keys]| !keys.is_empty())),
        table(["Form", "Value"], forms),
    );
    expect_page("annotations.md", "Annotation reference", &page)
}

#[test]
fn every_entry_is_complete() -> Result<()> {
    let vocabularies = vocabularies()?;
    let mut errors = Vec::new();
    for vocabulary in &vocabularies {
        // A vocabulary must work without the other foreign ones.
        let has_form = |form: &str| vocabulary.forms.contains_key(form) || vocabularies[0].forms.contains_key(form);
        for (key, entry) in vocabulary.keys() {
            let has_text = |field: &str| !text(&entry[field]).is_empty();
            let is_read = matches!(class(entry), "supported" | "approximated");
            let parsers = ["form", "values", "pattern"].iter().filter(|field| !entry[**field].is_null()).count();
            let rules = [
                (has_text("text"), "needs a text"),
                (CLASSES.contains(&class(entry)), "has an unknown class"),
                (has_text("difference") || class(entry) != "approximated", "needs a difference"),
                (!has_text("difference") || class(entry) == "approximated", "has a difference but is not approximated"),
                (!is_read || parsers == 1, "needs exactly one of form, values and pattern"),
                (entry["form"].as_str().is_none_or(has_form), "has an unknown form"),
                (!has_text("pattern") || has_text("expected"), "needs `expected` for its pattern"),
            ];
            let broken = rules.iter().filter(|(holds, _)| !holds);
            errors.extend(broken.map(|(_, message)| format!("{}: {key} {message}", vocabulary.library)));
        }
    }
    assert!(errors.is_empty(), "{errors:#?}");
    Ok(())
}
