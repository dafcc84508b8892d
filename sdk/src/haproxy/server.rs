//! The servers of a section.

use std::fmt;

use super::{
    Options, Section, TlsVersion, Unknown,
    inheritance::{add_variants, walk},
};
use crate::{PluginError, Position, name::write_name};

/// A line `server`, `server-template` or `peer`. It displays as, for example, `server web1 of backend app`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Server<'a> {
    /// The section that has it.
    pub section: Section<'a>,
    /// Its name, or the prefix of a template.
    pub name: String,
    /// Its address, as it is written.
    pub address: String,
    /// Its options, with those of `default-server`. With TLS, they include the defaults from `global`, and
    /// `ssl-server-verify` as `verify`.
    pub options: Options,
    /// Its 1-based line.
    pub line: u32,
    /// The 1-based column of its keyword.
    pub column: u32,
    /// What is unknown besides the options' own variables.
    gaps: Vec<Unknown>,
}

pub(super) fn read_servers(section: Section<'_>) -> Result<Vec<Server<'_>>, PluginError> {
    let config = section.config;
    let inherited = config.default_options.passed_on(config, &section.outline().parent)?;

    let mut servers = Vec::new();
    walk(section, inherited, |directive, defaults| {
        let address_index = match directive.keyword() {
            b"server" | b"peer" => 2,
            b"server-template" => 3,
            _ => return Ok(()),
        };
        let words = directive.words();
        let own = Options::from_words(&words, address_index + 1);

        let mut variants = Vec::new();
        for default in defaults {
            add_with_global_options(section, own.over(&default.server), &mut variants)?;
        }
        servers.extend(variants.into_iter().map(|options| Server {
            section,
            name: words.text(1),
            address: words.text(address_index),
            options,
            line: words.line(),
            column: words.column(0),
            gaps: section.unknown_before_options(&words, address_index),
        }));
        Ok(())
    })?;
    Ok(servers)
}

fn add_with_global_options(
    section: Section<'_>,
    options: Options,
    variants: &mut Vec<Options>,
) -> Result<(), PluginError> {
    if !options.has("ssl") && !options.has("check-ssl") {
        if !variants.contains(&options) {
            variants.push(options);
        }
        return Ok(());
    }

    // HAProxy copies the default options while it reads the line, but applies `ssl-server-verify` after the whole file.
    let config = section.config;
    let earlier = config.global_options.passed_on(config, &section.outline().global)?;
    let last = config.global_options.passed_on(config, &config.outline.last_global)?;
    for earlier in &earlier {
        for last in &last {
            let mut variant = options.over(&earlier.server);
            if let Some(verify) = &last.server_verify
                && !variant.has("verify")
            {
                variant.set(verify.clone());
            }
            add_variants(variants, &[variant])?;
        }
    }
    Ok(())
}

impl Server<'_> {
    /// Returns the position of its line.
    pub fn position(&self) -> Position {
        self.section.position_at(self.line, self.column)
    }

    /// Returns what the view cannot know about it.
    pub fn unknown(&self) -> Vec<Unknown> {
        self.gaps.iter().cloned().chain(self.options.unknown()).collect()
    }

    /// Returns whether its requests or its health checks use TLS.
    pub fn has_tls(&self) -> bool {
        self.options.has("ssl") || self.options.has("check-ssl")
    }

    /// Returns how its certificate is verified if it has TLS: `required`, which is HAProxy's default, or `none`.
    pub fn verify(&self) -> &str {
        self.options.value("verify").unwrap_or("required")
    }

    /// Returns the oldest version that HAProxy may offer to it. `None` without `ssl`, or if the version is a variable.
    pub fn min_tls_version(&self) -> Option<TlsVersion> {
        if !self.options.has("ssl") {
            return None;
        }

        // HAProxy has no default minimum for servers, and its TLS libraries are built without SSLv3.
        self.options.oldest_tls_version(TlsVersion::Tls10)
    }
}

impl fmt::Display for Server<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("server ")?;
        write_name(f, self.name.chars())?;
        write!(f, " of {}", self.section)
    }
}
