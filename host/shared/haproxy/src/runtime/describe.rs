//! Shows operations as HAProxy's commands.

use haptic_model::{CrtListEntry, FilePath, Op};

use super::command::{crt_list_add, simple};

/// Returns the commands with which an operator would perform an operation. A placeholder stands for the content of a
/// file, which may be secret.
pub fn describe(op: &Op) -> Vec<String> {
    let mut commands: Vec<_> = simple(op)
        .into_iter()
        .flatten()
        .flatten()
        .map(|command| command.line)
        .collect();
    commands.extend(match op {
        Op::ServerDel { backend, server, .. } => vec![format!("del server {backend}/{server}")],
        Op::BackendDel { name, .. } => vec![format!("del backend {name}")],
        Op::MapAdd { map, key, value } => vec![format!("add map {map} {key} {value}")],
        Op::MapDel { map, key } => vec![format!("del map {map} {key}")],
        Op::MapReplace { map } => replacement("map", map, "<entries>"),
        Op::MapRetain { map } => replacement("map", map, "<unchanged entries>"),
        Op::PatternReplace { file } => replacement("acl", file, "<patterns>"),
        Op::CertNew { certificate } => {
            [vec![format!("new ssl cert {certificate}")], update("cert", certificate)].concat()
        }
        Op::CertSet { certificate } => update("cert", certificate),
        Op::CaSet { file } => update("ca-file", file),
        Op::CrlSet { file } => update("crl-file", file),
        Op::CrtListAdd { list, entry } => crt_list_add(list, entry)
            .iter()
            .map(|(command, entry)| format!("{} << {entry}", command.line))
            .collect(),
        Op::CrtListDel { list, certificate }
        | Op::CrtListDelEntry {
            list,
            entry: CrtListEntry { certificate, .. },
        } => {
            vec![format!("del ssl crt-list {list} {certificate}")]
        }
        _ => Vec::new(),
    });
    commands
}

fn replacement(kind: &str, file: &FilePath, content: &str) -> Vec<String> {
    vec![
        format!("prepare {kind} {file}"),
        format!("add {kind} @<version> {file} {content}"),
        format!("commit {kind} @<version> {file}"),
    ]
}

fn update(store: &str, file: &FilePath) -> Vec<String> {
    vec![
        format!("set ssl {store} {file} << <content>"),
        format!("commit ssl {store} {file}"),
    ]
}
