//! Compares `snippets.yaml` with the snippets that the controller treats as public.

use anyhow::Result;
use haptic_config::{INCLUDABLE_SNIPPETS, REPLACEABLE_SNIPPETS};
use haptic_generate::{
    names::ensure_listed,
    pages::snippets::{SOURCE, public_names},
};

use crate::product::root;

#[test]
fn page_lists_exactly_the_public_snippets() -> Result<()> {
    let public = public_names(&root())?;
    let replaceable = public.replaceable.iter().map(String::as_str);
    ensure_listed(&format!("`replaceable` in {SOURCE}"), replaceable, REPLACEABLE_SNIPPETS)?;
    let includable = public.includable.iter().map(String::as_str);
    ensure_listed(&format!("`includable` in {SOURCE}"), includable, INCLUDABLE_SNIPPETS)
}
