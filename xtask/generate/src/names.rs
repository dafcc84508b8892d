//! Finds names in source text, and compares them with a documented list.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

/// Returns each piece of `text` that lies between `before` and the next `after`.
pub fn between<'a>(text: &'a str, before: &'a str, after: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(before)
        .skip(1)
        .filter_map(move |rest| Some(rest.split_once(after)?.0))
}

/// Fails unless the product has exactly the names that `file` lists.
pub fn ensure_listed<'a>(
    file: &str,
    listed: impl IntoIterator<Item = &'a str>,
    actual: impl IntoIterator<Item = &'a str>,
) -> Result<()> {
    let listed: BTreeSet<_> = listed.into_iter().collect();
    let actual: BTreeSet<_> = actual.into_iter().collect();
    let missing: Vec<_> = actual.difference(&listed).collect();
    let stale: Vec<_> = listed.difference(&actual).collect();
    ensure!(listed == actual, "update {file}: add {missing:?} and remove {stale:?}");
    Ok(())
}
