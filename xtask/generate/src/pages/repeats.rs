//! Finds repeated table rows, so that a page prints them once.

use std::collections::BTreeMap;

use crate::markdown::{code_list, link};

/// Rows with fewer words are printed again, because a reference would save too little to justify the look-up.
const MIN_WORDS: usize = 20;

/// The rows that describe one argument, or one field and the fields below it. The first cell is its name.
pub(super) type Definition<const N: usize> = Vec<[String; N]>;

/// The definitions that a page has printed, each with the title of the first section that has it.
#[derive(Default)]
pub(super) struct PrintedDefinitions<const N: usize> {
    sections: BTreeMap<Definition<N>, String>,
}

/// The content of a section after its repeated definitions are replaced with references.
pub(super) struct SectionContent<const N: usize> {
    pub(super) rows: Vec<[String; N]>,
    /// One paragraph for each earlier section that has some of the definitions.
    pub(super) references: String,
}

impl<const N: usize> PrintedDefinitions<N> {
    /// Records the definitions of a section, and returns what the section must print.
    pub(super) fn add_section(&mut self, title: &str, mut definitions: Vec<Definition<N>>) -> SectionContent<N> {
        let repeated = definitions
            .iter()
            .filter_map(|definition| Some((self.sections.get(definition)?, definition.clone())));
        let mut references = String::new();
        for (section, shared) in group_in_order(repeated) {
            if is_worth_a_reference(&shared.concat()) {
                let names = code_list(shared.iter().map(|definition| &definition[0][0]));
                references += &format!("\nAs in {}: {names}.\n", link(section));
                definitions.retain(|definition| !shared.contains(definition));
            }
        }
        let rows = definitions.concat();
        for definition in definitions {
            self.sections.entry(definition).or_insert_with(|| title.to_owned());
        }
        SectionContent { rows, references }
    }
}

pub(super) fn is_worth_a_reference<const N: usize>(rows: &[[String; N]]) -> bool {
    rows.iter().flatten().flat_map(|cell| cell.split_whitespace()).count() >= MIN_WORDS
}

/// Groups values by their key, in the order in which the keys first occur.
pub(super) fn group_in_order<K: PartialEq, V>(pairs: impl IntoIterator<Item = (K, V)>) -> Vec<(K, Vec<V>)> {
    let mut groups: Vec<(K, Vec<V>)> = Vec::new();
    for (key, value) in pairs {
        match groups.iter_mut().find(|(other, _)| *other == key) {
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn definition(name: &str, word: &str, words: usize) -> Definition<2> {
        vec![[name.to_owned(), vec![word; words].join(" ")]]
    }

    #[test]
    fn only_identical_definitions_become_references_to_their_first_section() {
        let same = definition("same", "a", MIN_WORDS);
        let changed = definition("changed", "b", MIN_WORDS);
        let mut printed = PrintedDefinitions::default();
        printed.add_section("first", vec![same.clone(), definition("changed", "a", MIN_WORDS)]);
        printed.add_section("second", vec![same.clone()]);
        let content = printed.add_section("third", vec![same, changed.clone()]);
        assert_eq!(content.rows, changed);
        assert_eq!(content.references, "\nAs in [`first`](#first): `same`.\n");
    }

    #[test]
    fn a_short_definition_is_printed_again() {
        let short = definition("short", "a", 2);
        let mut printed = PrintedDefinitions::default();
        printed.add_section("first", vec![short.clone()]);
        let content = printed.add_section("second", vec![short.clone()]);
        assert_eq!(content.rows, short);
        assert_eq!(content.references, "");
    }
}
