//! Finds the sections of haproxy.cfg, and those from which each one inherits.

use std::{collections::BTreeMap, ops::Range, rc::Rc};

use super::{Directive, SectionKind, Unknown, UnknownCause, UnknownPart, directive::directives};

/// The sections of which one applies, by index. There are several only after conditional blocks. `None` stands for
/// HAProxy's built-in defaults.
pub(super) type Candidates = Rc<[Option<usize>]>;

pub(super) struct Outline {
    pub(super) sections: Vec<SectionOutline>,
    /// The last `global` section so far.
    pub(super) last_global: Candidates,
    last_defaults: Candidates,
    named_defaults: BTreeMap<String, Candidates>,
    built_in: Candidates,
}

pub(super) struct SectionOutline {
    pub(super) keyword: &'static str,
    pub(super) kind: SectionKind,
    pub(super) name: String,
    pub(super) line: u32,
    pub(super) column: u32,
    /// Its text, with the first line.
    pub(super) bytes: Range<usize>,
    /// Its `defaults` section. A `global` section continues the previous one.
    pub(super) parent: Candidates,
    /// The last `global` section before it.
    pub(super) global: Candidates,
    /// Whether it starts inside a conditional block.
    pub(super) is_conditional: bool,
    /// The first reason that its lines are not known, or else the reason of a section that it inherits from.
    pub(super) unknown: Option<Unknown>,
}

pub(super) fn read_outline(text: &[u8]) -> Outline {
    let built_in = Candidates::from([None]);
    let mut outline = Outline {
        sections: Vec::new(),
        last_global: built_in.clone(),
        last_defaults: built_in.clone(),
        named_defaults: BTreeMap::new(),
        built_in,
    };

    // For each open block, the number of sections before it.
    let mut open_blocks = Vec::new();
    // After a branch that has started a section, the sections from this index on may get the next line.
    let mut possible_owners = None;
    for directive in directives(text, 1) {
        match directive.keyword() {
            b".if" => open_blocks.push(outline.sections.len()),
            keyword @ (b".elif" | b".else" | b".endif") => {
                if let Some(before) = open_blocks.last().filter(|before| **before < outline.sections.len()) {
                    possible_owners = Some(before.saturating_sub(1));
                }
                if keyword == b".endif" {
                    open_blocks.pop();
                }
            }
            keyword if keyword.starts_with(b".") => {}
            word if let Some((keyword, kind)) = SectionKind::from_keyword(word) => {
                possible_owners = None;
                outline.start_section(&directive, keyword, kind, text.len());
                outline.offer_last_section(open_blocks.len());
            }
            _ if let Some(first) = possible_owners.take() => {
                outline.mark_unknown(first, UnknownCause::ConditionalSection, directive.line());
            }
            word if word.contains(&b'$') && directive.words().is_unknown(0) => {
                let last = outline.sections.len().saturating_sub(1);
                outline.mark_unknown(last, UnknownCause::Variable, directive.line());
            }
            _ => {}
        }
    }

    outline.pass_on_unknown();
    outline
}

impl Outline {
    fn mark_unknown(&mut self, first: usize, cause: UnknownCause, line: u32) {
        for section in self.sections.iter_mut().skip(first) {
            section.unknown.get_or_insert(Unknown {
                part: UnknownPart::Everything,
                cause,
                line,
            });
        }
    }

    fn pass_on_unknown(&mut self) {
        for index in 0..self.sections.len() {
            let section = &self.sections[index];
            let mut sources = section.parent.iter().chain(&*section.global).flatten();
            let inherited = sources.find_map(|source| self.sections[*source].unknown.clone());

            let own = &mut self.sections[index].unknown;
            *own = own.take().or(inherited);
        }
    }

    fn start_section(&mut self, header: &Directive<'_>, keyword: &'static str, kind: SectionKind, end: usize) {
        if let Some(previous) = self.sections.last_mut() {
            previous.bytes.end = header.offset;
        }

        let words = header.words();
        let is_anonymous = kind == SectionKind::Defaults && words.len() == 3 && words.get(1) == Some(b"from");
        let name = if is_anonymous { String::new() } else { words.text(1) };
        let from = if is_anonymous { 1 } else { 2 };

        let parent = match kind {
            SectionKind::Global => &self.last_global,
            SectionKind::Other => &self.built_in,
            _ if words.get(from) == Some(b"from") => {
                self.named_defaults.get(&words.text(from + 1)).unwrap_or(&self.built_in)
            }
            SectionKind::Defaults => &self.built_in,
            _ => &self.last_defaults,
        };

        self.sections.push(SectionOutline {
            keyword,
            kind,
            name,
            line: header.line(),
            column: words.column(0),
            bytes: header.offset..end,
            parent: parent.clone(),
            global: self.last_global.clone(),
            is_conditional: false,
            unknown: None,
        });
    }

    /// Lets later sections inherit from the last one.
    fn offer_last_section(&mut self, open_blocks: usize) {
        let index = self.sections.len() - 1;
        let section = &mut self.sections[index];
        section.is_conditional = open_blocks > 0;

        let offer = |candidates: &mut Candidates| {
            // HAProxy may skip a conditional section, and then an earlier one applies.
            let earlier: &[_] = if open_blocks > 0 { candidates } else { &[] };
            *candidates = earlier.iter().copied().chain([Some(index)]).collect();
        };

        match section.kind {
            SectionKind::Global => offer(&mut self.last_global),
            SectionKind::Defaults => {
                offer(&mut self.last_defaults);
                offer(self.named_defaults.entry(section.name.clone()).or_default());
            }
            _ => {}
        }
    }
}
