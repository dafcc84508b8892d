//! Reduces maps and crt-lists to their changed entries.

use std::{
    collections::{BTreeSet, HashSet},
    mem,
    ops::Range,
};

use haptic_model::{CrtListEntry, Entries, File, MapEntry, Rendered, SharedList};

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
            let old = if let Some(Entries::Map { entries, .. }) = old {
                Some(entries)
            } else {
                None
            };
            Some(select(entries, old, 0..MAP_SAMPLE, map_line))
        }
        Entries::CrtList(entries) => {
            let old = if let Some(Entries::CrtList(entries)) = old {
                Some(entries)
            } else {
                None
            };
            let offsets = replaced.iter().flat_map(|name| mentions(&file.content, name, "\n"));
            let mut counted = 0;
            let mut line = 0;
            let users = offsets.collect::<BTreeSet<_>>().into_iter().map(|offset| {
                line += count_lines(&file.content[mem::replace(&mut counted, offset)..offset]) as usize;
                line
            });
            // The first entry is the default certificate, and a `bind` line needs at least one.
            Some(select(entries, old, users.chain([0]), crt_list_line))
        }
    }
}

/// Writes the entries that are not in `old`, and those at the `context` indexes.
fn select<T: Clone + PartialEq>(
    entries: &SharedList<T>,
    old: Option<&SharedList<T>>,
    context: impl Iterator<Item = usize>,
    line: impl Fn(&T) -> String,
) -> (String, Vec<KeptLine>) {
    let changed: BTreeSet<usize> = match old {
        None => (0..entries.len()).collect(),
        Some(old) => {
            let (prefix, suffix) = old.common_ends(entries);
            let known: HashSet<_> = unshared(old, entries, prefix..old.len() - suffix)
                .map(|(_, entry)| line(entry))
                .collect();
            let candidates = unshared(entries, old, prefix..entries.len() - suffix);
            candidates
                .filter(|(_, entry)| !known.contains(&line(entry)))
                .map(|(index, _)| index)
                .collect()
        }
    };
    let kept: BTreeSet<usize> = context
        .filter(|index| *index < entries.len())
        .chain(changed.iter().copied())
        .collect();
    let kept_line = |index: &usize| KeptLine {
        number: saturated(index + 1),
        is_context: !changed.contains(index),
    };
    (
        kept.iter().map(|index| line(&entries[*index])).collect(),
        kept.iter().map(kept_line).collect(),
    )
}

/// Returns the entries in `range` with their indexes, except those in the chunks that `list` shares with `other`.
fn unshared<'a, T>(
    list: &'a SharedList<T>,
    other: &SharedList<T>,
    range: Range<usize>,
) -> impl Iterator<Item = (usize, &'a T)> {
    let shared: HashSet<_> = other.leaves().map(<[T]>::as_ptr_range).collect();
    let chunks = list
        .leaves()
        .scan(0, |next, leaf| Some((mem::replace(next, *next + leaf.len()), leaf)));
    chunks
        .filter(move |(_, leaf)| !shared.contains(&leaf.as_ptr_range()))
        .flat_map(|(first, leaf)| (first..).zip(leaf))
        .filter(move |(index, _)| range.contains(index))
}

fn map_line(entry: &MapEntry) -> String {
    format!("{} {}\n", entry.key, entry.value)
}

fn crt_list_line(entry: &CrtListEntry) -> String {
    let options = if entry.options.is_empty() {
        String::new()
    } else {
        format!(" [{}]", entry.options)
    };
    let names: String = entry.sni.iter().map(|name| format!(" {name}")).collect();
    format!("{}{options}{names}\n", entry.certificate)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn skips_the_entries_between_two_distant_changes() {
        let old: SharedList<u32> = (0..20_000).collect();
        let mut new = old.clone();
        new[100] = 30_000;
        new[19_000] = 30_001;
        let written = Cell::new(0);
        let line = |entry: &u32| {
            written.set(written.get() + 1);
            format!("{entry}\n")
        };
        let (text, lines) = select(&new, Some(&old), 0..1, line);
        assert_eq!(text, "0\n30000\n30001\n");
        assert_eq!(
            lines.iter().map(|line| line.number).collect::<Vec<_>>(),
            [1, 101, 19_001]
        );
        assert!(written.get() < 1_000, "{written:?}");
    }
}
