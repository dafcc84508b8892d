//! Adds a disabled placeholder server for each pod that a rule refers to but that is no longer in its Service.
//!
//! HAProxy rejects a configuration that names an unknown server, which would stop every other change.

use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
};

use haptic_model::{
    Finding, FindingCode, ServerAddress, ServerRecord,
    servers::{ServerReference, server_references},
};

use super::core::{CoreSections, Line, Section};
use crate::{compile::Compiled, locate};

/// The address of a disabled placeholder.
const NOWHERE: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 1));
/// The number of server names that a finding lists.
const MAX_LISTED: usize = 10;

/// Adds the placeholders to the main template's sections, and returns a warning for each.
pub(super) fn add_to_sections(compiled: &Compiled, core: &mut CoreSections) -> Vec<Finding> {
    let has_pods = |section: &Section| section.lines.iter().any(Line::is_pod);
    if !core.sections.iter().any(has_pods) {
        return Vec::new();
    }
    let mut references = Vec::new();
    for section in &core.sections {
        for line in &section.lines {
            for ServerReference { backend, server } in server_references(&line.text) {
                references.push((
                    backend.unwrap_or_else(|| section.name.clone()),
                    server,
                    line.text.clone(),
                ));
            }
        }
    }
    let mut findings = Vec::new();
    let mut added = BTreeSet::new();
    for (backend, server, rule) in references {
        let section = core
            .sections
            .iter_mut()
            .find(|section| section.name == backend && has_pods(section));
        let Some(section) = section.filter(|section| !has_server(section, &server)) else {
            continue;
        };
        let pods = section
            .lines
            .iter()
            .filter(|line| line.is_pod())
            .filter_map(Line::argument);
        let finding = warning(
            &backend,
            &server,
            pods.filter(|pod| !added.contains(&(backend.clone(), pod.clone()))),
        );
        findings.push(match locate::locate(compiled, &rule) {
            Some((template, line)) => finding.at(template, line, 0),
            None => finding,
        });
        add_line(section, &server);
        added.insert((backend, server));
    }
    findings
}

/// Adds a placeholder to `pods` for each missing server that the `lines` of a `backend()` call refer to. Returns a
/// warning for each.
pub(crate) fn add_to_records(backend: &str, lines: &[&str], pods: &mut Vec<ServerRecord>) -> Vec<Finding> {
    let has_plain_servers = lines.iter().any(|line| line.starts_with("server"));
    let Some(first) = pods
        .first()
        .filter(|_| !lines.is_empty() && !has_plain_servers)
        .cloned()
    else {
        return Vec::new();
    };
    let pod_count = pods.len();
    let mut findings = Vec::new();
    for reference in lines.iter().flat_map(|line| server_references(line)) {
        let is_own = reference.backend.is_none_or(|name| name == backend);
        if is_own && pods.iter().all(|pod| *pod.name != reference.server) {
            let names = pods[..pod_count].iter().map(|pod| pod.name.to_string());
            findings.push(warning(backend, &reference.server, names));
            let address = ServerAddress::Ip(NOWHERE.ip());
            let name = reference.server.into();
            pods.push(ServerRecord {
                name,
                address,
                port: NOWHERE.port(),
                disabled: true,
                ..first.clone()
            });
        }
    }
    findings
}

fn has_server(section: &Section, name: &str) -> bool {
    section.lines.iter().any(|line| match line.keyword() {
        "server" => line.argument().is_some_and(|argument| argument == name),
        "server-template" => line.argument().is_some_and(|prefix| name.starts_with(&prefix)),
        _ => false,
    })
}

/// Adds a placeholder line with the options of another pod, so that the missing pod can be removed and added again
/// without a reload.
fn add_line(section: &mut Section, name: &str) {
    let Some(position) = section.lines.iter().rposition(Line::is_pod) else {
        return;
    };
    let mut line = section.lines[position].clone();
    line.replace_word(1, name);
    line.replace_word(2, &format!("{NOWHERE} disabled"));
    section.lines.insert(position + 1, line);
}

fn warning(backend: &str, server: &str, pods: impl Iterator<Item = String>) -> Finding {
    let message = format!("backend {backend} has no server `{server}`, so rules that name it find it down");
    let hint = format!(
        "name one of its pods: {}",
        haptic_util::join(pods.take(MAX_LISTED), ", ")
    );
    Finding::warning(FindingCode::UnresolvedReference, message).hint(hint)
}
