//! Finds the section of a line in haproxy.cfg, and the servers that an error on that line can come from.

use std::{cell::OnceCell, fmt};

use haptic_model::{CONFIG_PATH, Rendered, syntax};

/// The sections of a render's haproxy.cfg. The file is read on the first lookup.
pub(crate) struct ConfigSections<'a> {
    rendered: &'a Rendered,
    sections: OnceCell<Vec<ConfigSection>>,
}

pub(crate) struct ConfigSection {
    keyword: String,
    pub(crate) name: String,
    first_line: u32,
    /// The line and the name of each server.
    servers: Vec<(u32, String)>,
}

// === impl ConfigSections ===

impl<'a> ConfigSections<'a> {
    pub(crate) fn new(rendered: &'a Rendered) -> Self {
        Self {
            rendered,
            sections: OnceCell::new(),
        }
    }

    pub(crate) fn find(&self, line: u32) -> Option<&ConfigSection> {
        let sections = self.sections.get_or_init(|| {
            let config = self.rendered.files.get(CONFIG_PATH);
            config.map_or_default(|config| parse(&String::from_utf8_lossy(&config.content)))
        });
        sections[..sections.partition_point(|section| section.first_line <= line)].last()
    }
}

fn parse(config: &str) -> Vec<ConfigSection> {
    let mut sections = Vec::new();
    for (number, line) in (1..).zip(config.lines()) {
        let keyword = syntax::keyword(line);
        let argument = || syntax::words(line).into_iter().nth(1).map_or_default(|word| word.text);
        if syntax::is_section(keyword) {
            let is_unnamed = keyword == "defaults" && syntax::words(line).len() == 3;
            sections.push(ConfigSection {
                keyword: keyword.to_owned(),
                name: if is_unnamed { String::new() } else { argument() },
                first_line: number,
                servers: Vec::new(),
            });
        } else if keyword == "server"
            && let Some(section) = sections.last_mut()
        {
            section.servers.push((number, argument()));
        }
    }
    sections
}

// === impl ConfigSection ===

impl ConfigSection {
    /// Returns the name of the server on a line, or those of all servers for the section's first line.
    pub(crate) fn servers_at(&self, line: u32) -> impl Iterator<Item = &str> {
        let servers = self.servers.iter();
        servers
            .filter(move |(own_line, _)| line == self.first_line || line == *own_line)
            .map(|(_, name)| name.as_str())
    }
}

impl fmt::Display for ConfigSection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str([&*self.keyword, &self.name].join(" ").trim_end())
    }
}
