//! The lines that are in effect for a section: those that it inherits, and its own.

use std::{fmt, rc::Rc};

use super::{
    Directive, ProxySettings, Section, SectionKind, Unknown,
    inheritance::Inherited,
    proxy_keywords::{alternatives, discarded_keyword, is_inherited, setting, starts_with},
};
use crate::PluginError;

/// Each section has its own list of the lines that it inherits.
const MAX_INHERITED_LINES: usize = 2000;

/// One [variant](super#conditional-blocks) of a section. A line that a later one replaces is not in effect.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EffectiveSection {
    /// The kind, the name and the first line of the section. `None` for HAProxy's built-in defaults.
    section: Option<(SectionKind, String, u32)>,
    defaults: Option<Rc<Self>>,
    settings: ProxySettings,
    lines: Vec<Rc<EffectiveLine>>,
}

/// A line without its quotes and its comment. It displays with one space between its words.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EffectiveLine {
    /// Never empty.
    pub words: Vec<String>,
    /// Its 1-based line number.
    pub line: u32,
    /// The 1-based column of its first word.
    pub column: u32,
    /// What its variables make unknown.
    pub unknown: Option<Unknown>,
    setting: Option<String>,
}

// === impl EffectiveSection ===

impl EffectiveSection {
    /// Returns the section's name, which is empty if it has none.
    pub fn name(&self) -> &str {
        self.section.as_ref().map_or("", |(_, name, _)| name)
    }

    /// Returns the `defaults` section that it inherits from.
    pub fn defaults(&self) -> Option<&Self> {
        self.defaults.as_deref()
    }

    /// Returns its mode, timeouts and options.
    pub fn settings(&self) -> &ProxySettings {
        &self.settings
    }

    /// Returns the lines in effect, the inherited ones first.
    pub fn lines(&self) -> impl Iterator<Item = &EffectiveLine> {
        self.lines.iter().map(|line| &**line)
    }

    /// Returns whether one of its lines comes from an earlier section.
    pub fn is_inherited(&self, line: &EffectiveLine) -> bool {
        self.section.as_ref().is_some_and(|(_, _, start)| line.line < *start)
    }

    fn remove_replaced(&mut self, later: &EffectiveLine, kind: SectionKind, start: u32) {
        if let Some(setting) = &later.setting {
            // `no option httpclose` leaves another mode in place.
            let is_negation = later.words[0] == "no";
            let others = if is_negation { &[] } else { alternatives(setting) };
            let is_replaced = |earlier: &String| earlier == setting || others.contains(&earlier.as_str());
            self.lines
                .retain(|line| !line.setting.as_ref().is_some_and(is_replaced));
        }
        if starts_with(&later.words, "no log") {
            self.lines.retain(|line| line.words[0] != "log");
        }
        if let Some(keyword) = discarded_keyword(&later.words).filter(|_| kind.is_frontend() || kind.is_backend()) {
            self.lines.retain(|line| line.line > start || line.words[0] != keyword);
        }
    }
}

impl Inherited for EffectiveSection {
    /// The others are for HAProxy's preprocessor.
    fn reads(keyword: &[u8]) -> bool {
        !keyword.starts_with(b".")
    }

    fn apply(&mut self, directive: &Directive<'_>) {
        let Some((kind, _, start)) = self.section else { return };
        if ProxySettings::reads(directive.keyword()) {
            self.settings.apply(directive);
        }

        let line = EffectiveLine::new(directive, kind);
        self.remove_replaced(&line, kind, start);
        self.lines.push(Rc::new(line));
    }

    fn enter(inherited: &mut Rc<Self>, section: Section<'_>) -> Result<(), PluginError> {
        if inherited.lines.len() > MAX_INHERITED_LINES {
            return Err(PluginError::new(format!(
                "{section} inherits more than {MAX_INHERITED_LINES} lines; join the `global` sections, or shorten `defaults`"
            )));
        }

        let kind = section.kind();
        let is_defaults = matches!(inherited.section, Some((SectionKind::Defaults, ..)));
        let lines = inherited.lines.iter().filter(|line| is_inherited(&line.words, kind));

        *inherited = Rc::new(Self {
            section: Some((kind, section.name().to_owned(), section.line())),
            defaults: is_defaults.then(|| {
                Rc::new(Self {
                    defaults: None,
                    ..Self::clone(inherited)
                })
            }),
            settings: inherited.settings.clone(),
            lines: lines.cloned().collect(),
        });
        Ok(())
    }
}

// === impl EffectiveLine ===

impl EffectiveLine {
    /// Reads a line of a section of this kind.
    pub fn new(directive: &Directive<'_>, section: SectionKind) -> Self {
        let split = directive.words();
        let words: Vec<String> = (0..split.len().max(1)).map(|index| split.text(index)).collect();
        Self {
            setting: setting(&words, section),
            words,
            line: split.line(),
            column: split.column(0),
            unknown: split.unknown(),
        }
    }
}

impl fmt::Display for EffectiveLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words.join(" "))
    }
}
