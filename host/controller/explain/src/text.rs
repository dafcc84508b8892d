//! Plain-text formatting of explain results for the terminal.

use std::fmt;

use route_model::OptionOrigin;

use crate::{
    LineMatch, LineOrigin, LineResult, RouteResult, TemplateLine,
    route::{Decision, ListenerRoutes, MatchKind, RouteBackend, RouteEntry},
};

impl fmt::Display for LineResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.matches.is_empty() {
            return writeln!(
                f,
                "no line contains `{}`; certificates and general files are not searched",
                self.query
            );
        }
        for (index, found) in self.matches.iter().enumerate() {
            if index > 0 {
                writeln!(f)?;
            }
            write!(f, "{found}")?;
        }
        let more = self.total - self.matches.len();
        if more > 0 {
            writeln!(f, "\nand {more} more lines; use a more specific query")?;
        }
        Ok(())
    }
}

impl fmt::Display for LineMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}:{}  {}", self.file, self.line, self.text)?;
        if self.text.is_empty() {
            return writeln!(f, "  the line is empty");
        }
        if let Some(section) = &self.section {
            writeln!(f, "  in        {section}")?;
        }
        write!(f, "{}", self.author)
    }
}

impl fmt::Display for LineOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.object, &self.object_at) {
            (Some(object), Some(at)) => writeln!(f, "  object    {object} ({at})")?,
            (Some(object), None) => writeln!(f, "  object    {object}")?,
            (None, _) => writeln!(f, "  object    none: the line belongs to no single object")?,
        }
        for (index, template) in self.templates.iter().enumerate() {
            writeln!(f, "  {:<9} {template}", if index == 0 { "template" } else { "  or" })?;
        }
        if self.templates.is_empty() {
            writeln!(f, "  template  unknown: no template line matches")?;
        }
        Ok(())
    }
}

impl fmt::Display for TemplateLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.template)?;
        if self.line > 0 {
            write!(f, ", line {}", self.line)?;
        }
        match &self.at {
            Some(at) => write!(f, " ({at})"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for RouteResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = if self.host.is_empty() { "any host" } else { &self.host };
        let trace = &self.trace;
        writeln!(f, "{host}{} {}", trace.path, trace.summary)?;
        if let Some(entry) = &trace.entry {
            write!(f, "{entry}")?;
            let by = trace.tried.last().map_or(MatchKind::Pattern, |lookup| lookup.by);
            let by = by.description();
            let pattern = trace
                .pattern
                .as_ref()
                .map_or(String::new(), |pattern| format!(" {pattern}"));
            writeln!(f, "  by        {by}{pattern}")?;
        }
        write_list(f, "policies", &trace.policies)?;
        write_options(f, &trace.options)?;
        if let Some(backend) = &trace.backend {
            write!(f, "{backend}")?;
        }
        trace.decision.iter().try_for_each(|decision| write!(f, "{decision}"))?;
        trace
            .listeners
            .iter()
            .try_for_each(|listener| write!(f, "\n{listener}"))?;
        for note in &self.notes {
            writeln!(f, "\n{}: {}: {}", note.kind, note.object, note.message)?;
            note.hint.iter().try_for_each(|hint| writeln!(f, "  hint: {hint}"))?;
        }
        if !self.own_rules.is_empty() {
            writeln!(
                f,
                "\nyour own rules could change this result, and the trace does not run them:"
            )?;
        }
        for rule in &self.own_rules {
            writeln!(f, "  template  {rule}")?;
        }
        Ok(())
    }
}

fn write_list(f: &mut fmt::Formatter<'_>, label: &str, items: &[String]) -> fmt::Result {
    let labels = [label].into_iter().chain(std::iter::repeat(""));
    labels
        .zip(items)
        .try_for_each(|(label, item)| writeln!(f, "  {label:<9} {item}"))
}

fn write_options(f: &mut fmt::Formatter<'_>, options: &[OptionOrigin]) -> fmt::Result {
    let describe = |OptionOrigin { field, value, origin }: &OptionOrigin| format!("{field}: {value}, from {origin}");
    write_list(f, "options", &options.iter().map(describe).collect::<Vec<_>>())
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_list(f, "steps", &self.steps)?;
        writeln!(f, "  decision  {}", self.summary)?;
        write_list(f, "direct", self.direct.as_slice())
    }
}

impl fmt::Display for ListenerRoutes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "listener {} on {}", self.listener, self.socket)?;
        for candidate in &self.candidates {
            writeln!(f, "  route     {}", candidate.route)?;
            if !candidate.conditions.is_empty() {
                writeln!(f, "  if        {}", candidate.conditions.join(" and "))?;
            }
            let entry = &candidate.entry;
            writeln!(f, "  entry     {}:{}  {}", entry.map, entry.line, entry.key)?;
            write_options(f, &candidate.options)?;
            for target in &candidate.targets {
                writeln!(f, "  backend   {} weight {}", target.name, target.weight)?;
                if !target.filters.is_empty() {
                    writeln!(f, "  filters   {}", target.filters.join(" "))?;
                }
                write_list(f, "policies", &target.policies)?;
                if let Some(backend) = &target.backend {
                    write!(f, "{backend}")?;
                }
            }
        }
        self.decision.iter().try_for_each(|decision| write!(f, "{decision}"))
    }
}

impl fmt::Display for RouteBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, server) in self.servers.iter().enumerate() {
            let state = if server.disabled { ", disabled" } else { "" };
            let label = if index == 0 { "servers" } else { "" };
            writeln!(
                f,
                "  {label:<9} {} {} weight {}{state}",
                server.name, server.address, server.weight
            )?;
        }
        let more = self.total - self.servers.len();
        if more > 0 {
            writeln!(f, "            and {more} more")
        } else {
            Ok(())
        }
    }
}

impl fmt::Display for RouteEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  entry     {}:{}  {} {}", self.map, self.line, self.key, self.value)?;
        write!(f, "{}", self.author)
    }
}

// === impl MatchKind ===

impl MatchKind {
    pub fn description(self) -> &'static str {
        match self {
            Self::Exact => "the exact path",
            Self::PrefixItself => "the prefix itself",
            Self::Prefix => "the longest prefix",
            Self::Host => "the host's default backend",
            Self::Pattern => "the regular expression",
        }
    }
}
