//! The binds of a section.

use std::{fmt, rc::Rc};

use super::{
    Options, Section, SectionKind, TlsVersion, Unknown, UnknownCause, UnknownPart,
    inheritance::{add_variants, walk},
    keywords::CRT_LIST_OPTIONS,
    settings::DefaultOptions,
};
use crate::{PluginError, Position, name::write_name};

/// A `bind` line. It displays as, for example, `bind :443 of frontend web`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Bind<'a> {
    /// The section that has it.
    pub section: Section<'a>,
    /// Its addresses, as they are written: separated by commas.
    pub address: String,
    /// Its options. With `ssl`, they include the defaults from `global`. A certificate with options of its own, in a
    /// crt-list or on a line `ssl-f-use`, is a further variant.
    pub options: Options,
    /// The options on its own line.
    pub own_options: Options,
    /// Its 1-based line.
    pub line: u32,
    /// The 1-based column of its keyword.
    pub column: u32,
    /// What is unknown besides the options' own variables.
    gaps: Vec<Unknown>,
}

pub(super) fn read_binds(section: Section<'_>) -> Result<Vec<Bind<'_>>, PluginError> {
    // Most sections are backends, and need not be resolved.
    if section.kind() == SectionKind::Backend {
        return Ok(Vec::new());
    }

    let config = section.config;
    let globals = config.global_options.passed_on(config, &section.outline().global)?;
    let mut binds = Vec::new();
    walk::<DefaultOptions>(section, vec![Rc::default()], |directive, defaults| {
        if directive.keyword() != b"bind" {
            return Ok(());
        }
        let words = directive.words();
        let own_options = Options::from_words(&words, 2);

        let mut variants = Vec::new();
        for default in defaults {
            let options = own_options.over(&default.bind);
            if !options.has("ssl") {
                add_variants(&mut variants, &[options])?;
                continue;
            }
            for global in &globals {
                add_variants(&mut variants, &[options.over(&global.bind)])?;
            }
        }

        for options in variants {
            let bind = Bind {
                section,
                address: words.text(1),
                options,
                own_options: own_options.clone(),
                line: words.line(),
                column: words.column(0),
                gaps: section.unknown_before_options(&words, 1),
            };
            add_with_certificates(bind, &mut binds);
        }
        Ok(())
    })?;
    Ok(binds)
}

/// Adds a bind, and its variants for the certificates that have options of their own.
fn add_with_certificates<'a>(mut bind: Bind<'a>, binds: &mut Vec<Bind<'a>>) {
    if !bind.options.has("ssl") {
        binds.push(bind);
        return;
    }

    let mut certificates = Vec::new();
    for directive in bind.section.directives() {
        if directive.keyword() == b"ssl-f-use" {
            certificates.push(directive.options());
        }
    }
    for option in bind.options.iter().filter(|option| option.name == "crt-list") {
        match bind.section.config.crt_list(&option.value) {
            Some(list) => certificates.extend_from_slice(&list.options),
            None => bind.gaps.extend(CRT_LIST_OPTIONS.map(|name| Unknown {
                part: UnknownPart::Setting(name.to_owned()),
                cause: UnknownCause::MissingCrtList,
                line: option.line,
            })),
        }
    }

    binds.push(bind.clone());
    binds.extend(certificates.iter().map(|own| Bind {
        options: own.over(&bind.options),
        ..bind.clone()
    }));
}

impl Bind<'_> {
    /// Returns the position of its line.
    pub fn position(&self) -> Position {
        self.section.position_at(self.line, self.column)
    }

    /// Returns what the view cannot know about it.
    pub fn unknown(&self) -> Vec<Unknown> {
        self.gaps.iter().cloned().chain(self.options.unknown()).collect()
    }

    /// Returns whether all its addresses use QUIC, which requires TLS 1.3 whatever the options allow.
    pub fn is_quic(&self) -> bool {
        let mut addresses = self.address.split(',');
        addresses.all(|address| address.starts_with("quic4@") || address.starts_with("quic6@"))
    }

    /// Returns the oldest version that it accepts for any certificate, so it also reads its crt-lists and the section's
    /// `ssl-f-use` lines. `None` without `ssl`, or if a version is a variable.
    pub fn min_tls_version(&self) -> Option<TlsVersion> {
        let mut oldest = self.default_min_tls_version()?;
        if self.is_quic() {
            return Some(oldest);
        }

        let mut bounds = Vec::new();
        for directive in self.section.directives() {
            if directive.keyword() == b"ssl-f-use" {
                bounds.extend(directive.options().tls_bounds().minimum);
            }
        }
        for option in self.options.iter().filter(|option| option.name == "crt-list") {
            if let Some(list) = self.section.config.crt_list(&option.value) {
                bounds.extend(list.tls_bounds.iter().filter_map(|entry| entry.minimum));
            }
        }

        for bound in bounds {
            oldest = oldest.min(bound.version?);
        }
        Some(oldest)
    }

    /// Returns the oldest version that it accepts for a certificate without options of its own.
    pub fn default_min_tls_version(&self) -> Option<TlsVersion> {
        if !self.options.has("ssl") {
            return None;
        }
        if self.is_quic() {
            return Some(TlsVersion::Tls13);
        }

        self.options.oldest_tls_version(TlsVersion::Tls12)
    }
}

impl fmt::Display for Bind<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bind ")?;
        write_name(f, self.address.chars())?;
        write!(f, " of {}", self.section)
    }
}
