//! Records the servers that `server()` has printed into `backend` and `listen` sections.

use std::{collections::HashMap, net::SocketAddr, sync::Arc};

use haptic_model::{
    BackendRecord, Finding, Keyword, ProxyMode, ServerAddress, ServerRecord,
    servers::{ServerDefaults, is_server_setting, parse_keywords},
    syntax,
};

use super::{
    core::{CoreSections, Line, LineKind, Section},
    selection::stable_keywords,
};
use crate::{
    Quarantined,
    server::{NameConflict, numbered_name},
};

/// Returns a backend record for each section that has such servers. A server that a record cannot represent is treated
/// as plain text, so changing it causes a reload.
pub(super) fn backends(core: &mut CoreSections) -> Vec<Arc<BackendRecord>> {
    let mut backends = Vec::new();
    for index in 0..core.sections.len() {
        if core.sections[index]
            .lines
            .iter()
            .all(|line| line.kind == LineKind::Text)
        {
            continue;
        }
        if is_describable(core, index) {
            backends.extend(record(core, index).map(Arc::new));
        } else {
            core.sections[index]
                .lines
                .iter_mut()
                .for_each(|line| line.kind = LineKind::Text);
        }
    }
    backends
}

/// Resolves duplicate server names in a section. Each `server()` call's [`NameConflict`] decides whether the duplicate
/// is merged, renamed or kept.
pub(super) fn resolve_repeated_names(lines: &mut Vec<Line>) {
    let is_disabled = |line: &Line| line.text.split(' ').skip(3).any(|word| word == "disabled");
    let mut positions = HashMap::new();
    for mut line in std::mem::take(lines) {
        let (LineKind::Server(on_conflict), false) = (line.kind, line.is_conditional) else {
            lines.push(line);
            continue;
        };
        let name = line.argument().unwrap_or_default();
        let position = *positions.entry(name.clone()).or_insert(lines.len());
        match (lines.get_mut(position), on_conflict) {
            (Some(known), _) if known.text == line.text => {}
            (None, _) | (_, NameConflict::Fail) => lines.push(line),
            (Some(known), NameConflict::Merge) => {
                if is_disabled(known) && !is_disabled(&line) {
                    *known = line;
                }
            }
            (Some(_), NameConflict::Rename) => {
                let name = numbered_name(&name, |name| positions.contains_key(name));
                line.replace_word(1, &name);
                positions.insert(name, lines.len());
                lines.push(line);
            }
        }
    }
}

/// Removes the servers that a validator has rejected, and returns a finding for each.
pub(super) fn skip_rejected_servers(section: &mut Section, quarantined: &Quarantined) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !quarantined.has_servers() {
        return findings;
    }

    section.lines.retain(|line| {
        let server = line.argument().filter(|_| line.kind != LineKind::Text);
        let Some(finding) = server.and_then(|server| quarantined.server(&section.name, &server)) else {
            return true;
        };
        findings.push(finding);
        false
    });
    findings
}

/// Returns whether a backend record can represent the section: the HAProxy worker must be certain to have the backend,
/// and the same defaults must apply to all its servers.
fn is_describable(core: &CoreSections, index: usize) -> bool {
    let section = &core.sections[index];
    let is_uncertain =
        |line: &Line| line.keyword() == "disabled" || (line.is_conditional && is_server_setting(&line.text));
    let mut from_first_server = section.lines.iter().skip_while(|line| line.kind == LineKind::Text);
    matches!(section.keyword.as_str(), "backend" | "listen")
        && !section.name.contains('$')
        && core.mode(index) != "log"
        && !core.effective_lines(Some(index)).any(is_uncertain)
        && from_first_server.all(|line| line.keyword() != "default-server")
}

fn record(core: &mut CoreSections, index: usize) -> Option<BackendRecord> {
    let defaults = ServerDefaults::from_lines(core.effective_lines(Some(index)).map(|line| line.text.as_str()));
    let mut servers = Vec::new();
    let mut lines = Vec::new();
    for line in core.sections[index]
        .lines
        .iter_mut()
        .filter(|line| line.kind != LineKind::Text)
    {
        if let Some(server) = parse_server(line, &defaults) {
            servers.push(server);
            lines.push(line);
        } else {
            line.kind = LineKind::Text;
        }
    }
    let is_ordered = lines.iter().any(|line| !line.is_pod());
    for (position, keyword) in stable_keywords(&defaults, &servers, is_ordered) {
        lines[position].insert_after(
            2,
            &format!(" {} {}", keyword.name, keyword.value.as_deref().unwrap_or_default()),
        );
        servers[position].keywords.insert(0, keyword);
    }
    // The record needs only the lines that affect servers, because any change to the section's text already causes a
    // reload.
    let affects_servers = |line: &&Line| {
        let is_server = matches!(
            line.keyword(),
            "server" | "server-template" | "use-server" | "be-unpublished"
        );
        line.kind == LineKind::Text && (is_server || is_server_setting(&line.text))
    };
    (!servers.is_empty()).then(|| BackendRecord {
        name: core.sections[index].name.as_str().into(),
        profile: Arc::default(),
        mode: if core.mode(index) == "http" {
            ProxyMode::Http
        } else {
            ProxyMode::Tcp
        },
        body: core
            .effective_lines(Some(index))
            .filter(affects_servers)
            .map(Line::printed)
            .collect::<String>()
            .into(),
        servers,
    })
}

/// Parses a `server` line, including any keywords that the template wrote after the `server()` call.
fn parse_server(line: &Line, defaults: &ServerDefaults) -> Option<ServerRecord> {
    let words = syntax::words(&line.text);
    let [_, name, address, ref keywords @ ..] = syntax::texts(&words)[..] else {
        return None;
    };
    let address = address.parse::<SocketAddr>().ok()?;
    let mut keywords = parse_keywords(keywords);
    let weight = match defaults.find(&keywords, "weight") {
        Some(weight) => weight.value.as_deref()?.parse().ok()?,
        None => 1,
    };
    let is_state = |keyword: &&Keyword| matches!(&*keyword.name, "disabled" | "enabled");
    let disabled = defaults
        .keywords
        .iter()
        .chain(&keywords)
        .rfind(is_state)
        .is_some_and(|keyword| &*keyword.name == "disabled");
    keywords.retain(|keyword| !is_state(&keyword) && &*keyword.name != "weight");
    let port = address.port();
    let address = ServerAddress::Ip(address.ip());
    (!line.is_conditional).then(|| ServerRecord {
        name: name.into(),
        address,
        port,
        weight,
        disabled,
        keywords,
    })
}
