//! The sections of haproxy.cfg.

use std::{fmt, rc::Rc};

use super::{
    Bind, Directive, EffectiveSection, HaproxyConfig, ProxySettings, Server, Unknown, UnknownPart, Words,
    bind::read_binds, directive::directives, inheritance::walk, outline::SectionOutline, server::read_servers,
    words::Expansion,
};
use crate::{PluginError, Position, name::write_name};

/// One section. It displays as its keyword and name, such as `backend app`.
#[derive(Clone, Copy)]
pub struct Section<'a> {
    pub(super) config: &'a HaproxyConfig<'a>,
    pub(super) index: usize,
}

/// The type of a section.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SectionKind {
    /// `global`
    Global,
    /// `defaults`
    Defaults,
    /// `frontend`
    Frontend,
    /// `backend`
    Backend,
    /// `listen`, which is both a frontend and a backend.
    Listen,
    /// Any other, such as `peers`. [`Section::keyword`] names it.
    Other,
}

// === impl Section ===

impl<'a> Section<'a> {
    pub(super) fn new(config: &'a HaproxyConfig<'a>, index: usize) -> Self {
        Self { config, index }
    }

    /// Returns its type.
    pub fn kind(self) -> SectionKind {
        self.outline().kind
    }

    /// Returns the word that starts it, such as `backend` or `peers`.
    pub fn keyword(self) -> &'static str {
        self.outline().keyword
    }

    /// Returns its name, which is empty if it has none.
    pub fn name(self) -> &'a str {
        &self.outline().name
    }

    /// Returns the number of its first line.
    pub fn line(self) -> u32 {
        self.outline().line
    }

    /// Returns the position of its first line.
    pub fn position(self) -> Position {
        self.position_at(self.line(), self.outline().column)
    }

    /// Returns whether it starts inside a conditional block, so that HAProxy may skip it.
    pub fn is_conditional(self) -> bool {
        self.outline().is_conditional
    }

    /// Returns the reason that it may have any line, or lack one. Its lines and settings list their own variables.
    pub fn unknown(self) -> Option<&'a Unknown> {
        self.outline().unknown.as_ref()
    }

    /// Returns the lines in effect with its `defaults`, once for each [variant](super#conditional-blocks).
    pub fn effective(self) -> Result<Vec<Rc<EffectiveSection>>, PluginError> {
        let inheritance = match self.kind() {
            SectionKind::Global => &self.config.effective_global,
            _ => &self.config.effective_defaults,
        };
        let inherited = inheritance.passed_on(self.config, &self.outline().parent)?;
        walk(self, inherited, |_, _| Ok(()))
    }

    /// Returns its own lines in all branches, starting with the one that names it. [`Section::effective`] has those that
    /// are in effect.
    pub fn directives(self) -> impl Iterator<Item = Directive<'a>> {
        directives(&self.config.text[self.outline().bytes.clone()], self.line())
    }

    /// Returns its mode, timeouts and options, once for each [variant](super#conditional-blocks).
    pub fn settings(self) -> Result<Vec<Rc<ProxySettings>>, PluginError> {
        let inherited = self
            .config
            .proxy_settings
            .passed_on(self.config, &self.outline().parent)?;
        walk(self, inherited, |_, _| Ok(()))
    }

    /// Returns its lines `server`, `server-template` and `peer`, once for each [variant](super#conditional-blocks).
    pub fn servers(self) -> Result<Vec<Server<'a>>, PluginError> {
        read_servers(self)
    }

    /// Returns its `bind` lines, each once for each [variant](super#conditional-blocks).
    pub fn binds(self) -> Result<Vec<Bind<'a>>, PluginError> {
        read_binds(self)
    }

    pub(super) fn outline(self) -> &'a SectionOutline {
        &self.config.outline.sections[self.index]
    }

    /// Returns what is unknown about one of its servers or binds, apart from the variables in the options.
    pub(super) fn unknown_before_options(self, words: &Words, address_index: usize) -> Vec<Unknown> {
        let mut unknown = Vec::from_iter(self.unknown().cloned());
        if words.is_unknown(address_index) {
            unknown.push(Unknown::variable(UnknownPart::Address, words.line()));
        }
        if (1..=address_index).any(|index| words.expansion(index) == Expansion::AnyWords) {
            unknown.push(Unknown::variable(UnknownPart::Everything, words.line()));
        }
        unknown
    }

    /// Returns the position of a line and a column in haproxy.cfg.
    pub fn position_at(self, line: u32, column: u32) -> Position {
        Position::at(self.config.request.config.path(), line, column)
    }
}

impl fmt::Display for Section<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.keyword())?;
        if !self.name().is_empty() {
            f.write_str(" ")?;
        }
        write_name(f, self.name().chars())
    }
}

impl fmt::Debug for Section<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self} at line {}", self.line())
    }
}

// === impl SectionKind ===

impl SectionKind {
    /// The words that start a section, up to HAProxy 3.5.
    pub const KEYWORDS: &[&str] = &[
        "backend",
        "frontend",
        "listen",
        "defaults",
        "global",
        "acme",
        "cache",
        "crt-store",
        "fcgi-app",
        "haterm",
        "healthcheck",
        "http-errors",
        "http-hardening",
        "log-forward",
        "log-profile",
        "mailers",
        "peers",
        "program",
        "resolvers",
        "ring",
        "traces",
        "userlist",
    ];

    /// Returns whether such a section accepts clients.
    pub fn is_frontend(self) -> bool {
        matches!(self, Self::Frontend | Self::Listen)
    }

    /// Returns whether such a section forwards to servers.
    pub fn is_backend(self) -> bool {
        matches!(self, Self::Backend | Self::Listen)
    }

    pub(super) fn from_keyword(word: &[u8]) -> Option<(&'static str, Self)> {
        let keyword = *Self::KEYWORDS.iter().find(|keyword| keyword.as_bytes() == word)?;
        let kind = match keyword {
            "global" => Self::Global,
            "defaults" => Self::Defaults,
            "frontend" => Self::Frontend,
            "backend" => Self::Backend,
            "listen" => Self::Listen,
            _ => Self::Other,
        };
        Some((keyword, kind))
    }
}
