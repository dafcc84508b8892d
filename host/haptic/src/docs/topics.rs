//! Finds the page and the section that a topic names.

use super::manual::{Page, only, without_decoration};

/// A page, and an anchor that it may lack. The anchor is empty for the whole page.
pub(super) struct PageLink<'a> {
    pub(super) page: Page,
    pub(super) anchor: &'a str,
}

/// Resolves `NAME[#ANCHOR]`. Returns nothing if no page has the name.
pub(super) fn resolve(topic: &str) -> Option<PageLink<'_>> {
    let (name, anchor) = split_anchor(topic);
    Some(PageLink {
        page: find_page(name)?,
        anchor,
    })
}

pub(super) fn split_anchor(topic: &str) -> (&str, &str) {
    topic.split_once('#').unwrap_or((topic, ""))
}

/// Finds a page by its path, its topic, or the last part of its topic, in this order.
fn find_page(name: &str) -> Option<Page> {
    let path = name.trim_start_matches("./");
    if let Some(page) = Page::at(path) {
        return Some(page);
    }

    // A routing guide wins over the reference or the recipe of the same name.
    let topic = without_decoration(path.trim_end_matches('/')).to_lowercase();
    if let Some(page) = with_topic(&topic).or_else(|| with_topic(&format!("routing/{topic}"))) {
        return Some(page);
    }

    let last_part = format!("/{topic}");
    only(Page::all().filter(|page| page.topic().ends_with(&last_part)))
}

/// Returns whether several pages have this name.
pub(super) fn is_ambiguous(name: &str) -> bool {
    let last_part = format!("/{}", name.to_lowercase());
    Page::all().filter(|page| page.topic().ends_with(&last_part)).count() > 1
}

fn with_topic(topic: &str) -> Option<Page> {
    Page::all().find(|page| page.topic() == topic)
}
