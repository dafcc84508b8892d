//! Suggests topics for a name that the manual does not have.

use std::cmp::Reverse;

use haptic_api::nearest;

use super::{
    codes,
    manual::{Page, Section, without_decoration},
};

const MAX_SUGGESTIONS: usize = 8;

/// Returns the pages and codes with a similar name, and then the sections that mention the name.
pub(super) fn for_topic(name: &str) -> Vec<String> {
    let wanted = last_part(without_decoration(name)).to_lowercase();
    if wanted.is_empty() {
        return Vec::new();
    }
    let names: Vec<_> = Page::all()
        .map(Page::topic)
        .chain(codes::all().into_iter().map(str::to_owned))
        .collect();
    let mut topics: Vec<_> = names
        .iter()
        .filter(|name| name.to_lowercase().contains(&wanted))
        .cloned()
        .collect();
    if topics.is_empty() {
        topics.extend(
            names
                .into_iter()
                .filter(|name| nearest(&wanted, &[last_part(name)]).is_some()),
        );
    }
    for topic in mentions(Page::all().flat_map(Page::sections), &wanted) {
        if !topics.contains(&topic) {
            topics.push(topic);
        }
    }
    topics.truncate(MAX_SUGGESTIONS);
    topics
}

/// Returns the section of a page with a similar anchor, or else all its sections.
pub(super) fn similar_sections(page: Page, anchor: &str) -> Vec<String> {
    let sections = page.sections();
    let anchors: Vec<_> = sections.iter().map(|section| section.anchor.as_str()).collect();
    let similar = nearest(anchor, &anchors);
    sections
        .iter()
        .filter(|section| similar.is_none_or(|anchor| anchor == section.anchor))
        .map(Section::topic)
        .collect()
}

/// Ranks the sections that contain the lower-case text: first by their heading, then by how often they have it.
fn mentions(sections: impl Iterator<Item = Section>, wanted: &str) -> Vec<String> {
    let count = |text: &str| text.to_lowercase().matches(wanted).count();
    let mut ranked: Vec<_> = sections
        .map(|section| ((count(section.title), count(section.own_text)), section))
        .collect();
    ranked.retain(|((_, in_text), _)| *in_text > 0);
    ranked.sort_by_key(|(rank, _)| Reverse(*rank));
    ranked
        .iter()
        .take(MAX_SUGGESTIONS)
        .map(|(_, section)| section.topic())
        .collect()
}

fn last_part(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}
