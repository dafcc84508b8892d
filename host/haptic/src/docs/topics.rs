//! Finds the page and the section that a topic names, also if they have moved since a release.

use haptic_command::markdown;

use super::manual::{Page, only, without_decoration};

/// Lines of the form `OLD[#ANCHOR] PATH[#ANCHOR]`, where `OLD` is a topic or a path.
const MOVED: &str = include_str!("../../../../docs/moved.txt");

/// A page, and an anchor that it may lack. The anchor is empty for the whole page.
#[derive(Clone, Copy)]
pub(super) struct PageLink<'a> {
    pub(super) page: Page,
    pub(super) anchor: &'a str,
}

/// A line of `docs/moved.txt`.
struct Move {
    old_topic: String,
    old_anchor: &'static str,
    target: PageLink<'static>,
}

/// Resolves `NAME[#ANCHOR]`. Returns nothing if no page has or had the name.
pub(super) fn resolve(topic: &str) -> Option<PageLink<'_>> {
    resolve_with(topic, &parse(MOVED))
}

fn resolve_with<'a>(topic: &'a str, moves: &[Move]) -> Option<PageLink<'a>> {
    let (name, anchor) = split_anchor(topic);
    let whole = find_page(name, moves);
    if anchor.is_empty() {
        return whole;
    }
    let old_anchor = markdown::anchor(anchor);
    let mut sections = moves.iter().filter(|moved| moved.old_anchor == old_anchor);
    if let Some(moved) = sections.clone().find(|moved| moved.old_topic == normalize_topic(name)) {
        return Some(moved.target);
    }
    let page = whole?.page;
    if page.section(anchor).is_none() {
        // The line can have another name of the same page.
        let is_same_page = |moved: &&Move| find_page(&moved.old_topic, moves).is_some_and(|old| old.page == page);
        if let Some(moved) = sections.find(is_same_page) {
            return Some(moved.target);
        }
    }
    Some(PageLink { page, anchor })
}

/// Finds a page by its path, its topic, an old topic, or a last part that only one topic has, in this order.
fn find_page(name: &str, moves: &[Move]) -> Option<PageLink<'static>> {
    let topic = normalize_topic(name);
    let last_part = format!("/{topic}");
    let whole = |page| PageLink { page, anchor: "" };
    let moved_pages = || moves.iter().filter(|moved| moved.old_anchor.is_empty());
    Page::at(name.trim_start_matches("./"))
        .or_else(|| Page::all().find(|page| page.topic() == topic))
        .map(whole)
        .or_else(|| moved_pages().find(|moved| moved.old_topic == topic).map(|moved| moved.target))
        .or_else(|| only(Page::all().filter(|page| page.topic().ends_with(&last_part))).map(whole))
}

fn parse(text: &'static str) -> Vec<Move> {
    lines(text).filter_map(Move::parse).collect()
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn normalize_topic(name: &str) -> String {
    without_decoration(name.trim_start_matches("./").trim_end_matches('/')).to_lowercase()
}

pub(super) fn split_anchor(topic: &str) -> (&str, &str) {
    topic.split_once('#').unwrap_or((topic, ""))
}

// === impl Move ===

impl Move {
    fn parse(line: &'static str) -> Option<Self> {
        let (old, new) = line.split_once(' ')?;
        let (old_name, old_anchor) = split_anchor(old);
        let (path, anchor) = split_anchor(new);
        Some(Self {
            old_topic: normalize_topic(old_name),
            old_anchor,
            target: PageLink { page: Page::at(path)?, anchor },
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_moved_topic_has_one_line_that_leads_to_a_section() {
        let mut seen = BTreeSet::new();
        let mut is_valid = |line: &'static str| {
            Move::parse(line).is_some_and(|moved| {
                moved.target.page.section(moved.target.anchor).is_some()
                    && seen.insert((moved.old_topic, moved.old_anchor))
            })
        };
        let invalid: Vec<_> = lines(MOVED).filter(|line| !is_valid(line)).collect();
        assert!(invalid.is_empty(), "these lines of docs/moved.txt are repeated or lead nowhere: {invalid:#?}");
    }

    #[test]
    fn old_topics_paths_and_anchors_lead_to_their_new_places() {
        let moves = parse(
            "first docs/reference/cli.md\nsecond docs/reference/cli.md\nmerged docs/reference/cli.md#exit-codes\n\
             second#gone docs/reference/crds.md#here\nannotations docs/routing/annotations.md\n",
        );
        for (topic, path, anchor) in [
            ("first", "docs/reference/cli.md", ""),
            ("docs/first.md#exit-codes", "docs/reference/cli.md", "exit-codes"),
            ("merged", "docs/reference/cli.md", "exit-codes"),
            ("merged#haptic-run", "docs/reference/cli.md", "haptic-run"),
            ("second#gone", "docs/reference/crds.md", "here"),
            ("first#gone", "docs/reference/crds.md", "here"),
            ("cli#gone", "docs/reference/crds.md", "here"),
            ("reference/metrics#gone", "docs/reference/metrics.md", "gone"),
            ("annotations", "docs/routing/annotations.md", ""),
        ] {
            let target = resolve_with(topic, &moves).map(|target| (target.page.path, target.anchor));
            assert_eq!(target, Some((path, anchor)), "{topic}");
        }
        assert!(resolve_with("annotations", &[]).is_none());
    }
}
