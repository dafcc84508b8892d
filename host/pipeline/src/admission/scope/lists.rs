//! Reduces maps and crt-lists to their changed entries.

use std::{
    collections::{BTreeSet, HashSet},
    ops::Range,
};

use haptic_model::{CrtListEntry, Entries, File, MapEntry, Rendered, common_prefix_suffix};
use imbl::Vector;

use super::{KeptLine, count_lines, references::mentions, saturated};

/// The number of leading entries that a map keeps, so that a changed rule is checked against some of its entries.
const MAP_SAMPLE: usize = 32;

/// Returns the reduced text of a file and its lines, or `None` if the file does not consist of entries.
pub(super) fn reduce(
    file: &File,
    rendered: &Rendered,
    other: &Rendered,
    replaced: &[&str],
) -> Option<(String, Vec<KeptLine>)> {
    let old = other.plan.files.get(&file.path).map(|record| &record.entries);
    match &rendered.plan.files.get(&file.path)?.entries {
        Entries::Opaque => None,
        Entries::Map { entries, .. } => {
            let old = if let Some(Entries::Map { entries, .. }) = old { Some(entries) } else { None };
            Some(select(entries, old, 0..MAP_SAMPLE, map_line))
        }
        Entries::CrtList(entries) => {
            let old = if let Some(Entries::CrtList(entries)) = old { Some(entries) } else { None };
            let offsets = replaced.iter().flat_map(|name| mentions(&file.content, name, "\n"));
            let users = offsets.map(|offset| count_lines(&file.content[..offset]) as usize);
            // The first entry is the default certificate, and a `bind` line needs at least one.
            Some(select(entries, old, users.chain([0]), crt_list_line))
        }
    }
}

/// Writes the entries that are not in `old`, and those at the `context` indexes.
fn select<T: Clone + PartialEq>(
    entries: &Vector<T>,
    old: Option<&Vector<T>>,
    context: impl Iterator<Item = usize>,
    line: fn(&T) -> String,
) -> (String, Vec<KeptLine>) {
    let changed: BTreeSet<usize> = match old {
        None => (0..entries.len()).collect(),
        Some(old) => {
            let (prefix, suffix) = common_prefix_suffix(old, entries, T::eq);
            let middle = |list: &Vector<T>| -> Range<usize> { prefix..list.len() - suffix };
            let known: HashSet<String> = middle(old).map(|index| line(&old[index])).collect();
            middle(entries).filter(|index| !known.contains(&line(&entries[*index]))).collect()
        }
    };
    let kept: BTreeSet<usize> = context.filter(|index| *index < entries.len()).chain(changed.iter().copied()).collect();
    let kept_line = |index: &usize| KeptLine { number: saturated(index + 1), is_context: !changed.contains(index) };
    (kept.iter().map(|index| line(&entries[*index])).collect(), kept.iter().map(kept_line).collect())
}

fn map_line(entry: &MapEntry) -> String {
    format!("{} {}\n", entry.key, entry.value)
}

fn crt_list_line(entry: &CrtListEntry) -> String {
    let options = if entry.options.is_empty() { String::new() } else { format!(" [{}]", entry.options) };
    let names: String = entry.sni.iter().map(|name| format!(" {name}")).collect();
    format!("{}{options}{names}\n", entry.certificate)
}
