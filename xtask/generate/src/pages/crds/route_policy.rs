//! Describes the fields of a RoutePolicy that are options, without repeating the annotation reference.

use std::collections::BTreeSet;

use route_options::field_name;
use serde_json::Value;

use super::children::PrintedChildren;
use crate::{
    markdown::{code_list, sentences, table},
    pages::repeats::{Definition, group_in_order},
    schema::text,
    vocabulary::Vocabulary,
};

pub(super) const KIND: &str = "RoutePolicy";

const INTRODUCTION: &str = "
The other fields are options. The [annotation reference](annotations.md#annotations) has the effect, the values and the default of
each, beside its annotation. This table adds the types and limits. A list has one entry for each item or line of the annotation.
";

/// Removes the options from the fields of a RoutePolicy, and returns their table.
pub(super) fn extract_options(definitions: &mut Vec<Definition<3>>, native: &Vocabulary) -> String {
    let mut rows = Vec::new();
    definitions.retain_mut(|definition| {
        let [name, _, description] = &mut definition[0];
        let Some((_, entry)) = native.keys().find(|(key, _)| field_name(key) == *name) else {
            return true;
        };
        let known = annotation_text(entry, native);
        *description = without_known_sentences(description, &known);
        rows.append(definition);
        false
    });
    let rows = PrintedChildren::default().replace_repeats(KIND, &rows);
    // Options with the same type and limits share a row. A nested field stays below its parent.
    let described = rows.into_iter().map(|[path, type_name, description]| {
        let nested = path.contains('.').then(|| path.clone());
        ((nested, type_name, description), path)
    });
    let rows = group_in_order(described).into_iter();
    let rows = rows.map(|((_, type_name, description), paths)| [code_list(paths), type_name, description]);
    format!("{INTRODUCTION}{}", table(["Fields", "Type", "Limits and notes"], rows))
}

/// Returns what the annotation reference states about a key, in the wording of a field's description.
fn annotation_text(entry: &Value, native: &Vocabulary) -> String {
    let expected = if let Some(values) = entry["values"].as_object() {
        format!(
            "one of {}",
            values.keys().map(String::as_str).collect::<Vec<_>>().join(", ")
        )
    } else {
        let syntax = native.forms.get(text(&entry["form"])).unwrap_or(entry);
        text(&syntax["expected"])
            .trim_end_matches(", separated by commas")
            .to_owned()
    };
    format!(
        "{} The value is {expected}. The entries are {expected}.",
        text(&entry["text"])
    )
}

fn without_known_sentences(description: &str, known: &str) -> String {
    // The name of a field differs from that of its annotation only in hyphens and case.
    let normalise = |sentence: &str| sentence.trim_end_matches('.').replace('-', "").to_lowercase();
    let known: BTreeSet<_> = known.split(". ").map(normalise).collect();
    sentences(
        description
            .split(". ")
            .filter(|sentence| !known.contains(&normalise(sentence))),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_that_the_annotation_lacks_is_kept() {
        let annotation = "Needs `auth-url`. Counts per Ingress.";
        let field = "Needs `authUrl`. Counts per route. At most 4 entries.";
        assert_eq!(
            without_known_sentences(field, annotation),
            "Counts per route. At most 4 entries."
        );
    }
}
