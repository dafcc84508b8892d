//! The embedded pages, their sections, and the topics that name them.

use serde::Serialize;

use haptic_command::markdown;

include!(concat!(env!("OUT_DIR"), "/manual.rs"));

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Page {
    /// The path in the repository.
    pub(super) path: &'static str,
    pub(super) text: &'static str,
}

/// A heading with everything up to the next one of its level, or a whole page.
pub(super) struct Section {
    pub(super) page: Page,
    pub(super) title: &'static str,
    /// Empty for a whole page.
    pub(super) anchor: String,
    pub(super) text: &'static str,
    /// The start of `text`, up to its first subsection.
    pub(super) own_text: &'static str,
}

/// A page in the list of all pages.
#[derive(Serialize)]
pub(super) struct ListedPage {
    pub(super) topic: String,
    path: &'static str,
    /// The heading in the index.
    pub(super) group: &'static str,
    pub(super) summary: &'static str,
}

const INDEX: &str = "docs/README.md";
/// The topics of the pages that their path would not name well.
const TOPICS: [(&str, &str); 7] = [
    (INDEX, "index"),
    ("CHANGELOG.md", "changelog"),
    ("CONTRIBUTING.md", "contributing"),
    ("README.md", "overview"),
    ("SECURITY.md", "security"),
    ("charts/haptic/README.md", "values"),
    ("plugins/README.md", "plugins/builtin"),
];

/// Returns the pages in the order of the index, and then the others.
pub(super) fn contents() -> Vec<ListedPage> {
    let listed = |page: Page, group, summary| ListedPage {
        topic: page.topic(),
        path: page.path,
        group,
        summary,
    };
    let index = Page::at(INDEX).expect("the binary embeds the index");
    let mut contents = Vec::new();
    for section in index.sections() {
        for row in markdown::rows(section.own_text) {
            let [(_, links), (_, summary), ..] = row[..] else {
                continue;
            };
            let pages = markdown::link_targets(links).filter_map(|target| index.linked(target));
            contents.extend(pages.map(|page| listed(page, section.title, summary)));
        }
    }
    let others: Vec<_> = Page::all()
        .filter(|page| contents.iter().all(|listed| listed.path != page.path))
        .collect();
    contents.extend(others.into_iter().map(|page| listed(page, "Other pages", page.title())));
    contents
}

// === impl Page ===

impl Page {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        PAGES.iter().map(|&(path, text)| Self { path, text })
    }

    pub(super) fn at(path: &str) -> Option<Self> {
        Self::all().find(|page| page.path == path)
    }

    pub(super) fn topic(self) -> String {
        let in_group = self.path.strip_prefix("plugins/").and_then(|path| path.split_once('/'));
        match (TOPICS.iter().find(|(path, _)| *path == self.path), in_group) {
            (Some((_, topic)), _) => (*topic).to_owned(),
            (None, Some((_, plugin))) => format!("plugins/builtin/{}", without_decoration(plugin)),
            (None, None) => without_decoration(self.path).to_owned(),
        }
    }

    fn title(self) -> &'static str {
        markdown::headings(self.text)
            .first()
            .map_or(self.path, |heading| heading.title)
    }

    /// Returns the section with this anchor, or the whole page if the anchor is empty.
    pub(super) fn section(self, anchor: &str) -> Option<Section> {
        if anchor.is_empty() {
            let title = self.title();
            let text = self.text;
            return Some(Section {
                page: self,
                title,
                anchor: String::new(),
                text,
                own_text: text,
            });
        }
        let anchor = markdown::anchor(anchor);
        self.sections().into_iter().find(|section| section.anchor == anchor)
    }

    pub(super) fn sections(self) -> Vec<Section> {
        let headings = markdown::headings(self.text);
        let section = |(index, heading): (usize, &markdown::Heading<'static>)| {
            let up_to = |level| {
                let next = headings[index + 1..].iter().find(|next| next.level <= level);
                &self.text[heading.offset..next.map_or(self.text.len(), |next| next.offset)]
            };
            let text = up_to(heading.level);
            let own_text = up_to(usize::MAX);
            Section {
                page: self,
                title: heading.title,
                anchor: heading.anchor.clone(),
                text,
                own_text,
            }
        };
        headings.iter().enumerate().map(section).collect()
    }

    /// Replaces the links to other pages in a part of this page with the commands that print them.
    pub(super) fn for_terminal(self, text: &str) -> String {
        markdown::with_plain_links(text, |target| {
            let anchor = target.find('#').map_or("", |start| &target[start..]);
            Some(format!("haptic docs {}{anchor}", self.linked(target)?.topic()))
        })
    }

    /// Returns the page that a link on this page leads to.
    fn linked(self, target: &str) -> Option<Self> {
        let relative = target.split('#').next().unwrap_or_default();
        if relative.is_empty() {
            return Some(self);
        }
        let mut parts: Vec<_> = self.path.split('/').collect();
        parts.pop();
        for part in relative.split('/').filter(|part| *part != ".") {
            if part == ".." {
                parts.pop()?;
            } else {
                parts.push(part);
            }
        }
        Self::at(&parts.join("/"))
    }
}

// === impl Section ===

impl Section {
    /// Finds a section by its heading alone, such as the runbook of an alert.
    pub(super) fn with_unique_anchor(heading: &str) -> Option<Self> {
        let anchor = markdown::anchor(heading);
        only(
            Page::all()
                .flat_map(Page::sections)
                .filter(|section| section.anchor == anchor),
        )
    }

    pub(super) fn topic(&self) -> String {
        let page = self.page.topic();
        if self.anchor.is_empty() || self.text.len() == self.page.text.len() {
            return page;
        }
        format!("{page}#{}", self.anchor)
    }
}

/// Removes the parts of a path that a topic does not have.
pub(super) fn without_decoration(path: &str) -> &str {
    let path = path.strip_prefix("docs/").unwrap_or(path);
    path.trim_end_matches(".md").trim_end_matches("/README")
}

pub(super) fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}
