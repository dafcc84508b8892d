//! Finds the changes after which a worker would select other servers than a fresh HAProxy, because of their order.
//!
//! A server that is added at run time becomes the last of its backend, and gets the lowest free ID.

use haptic_model::{
    BackendRecord, Keyword,
    servers::{Selection, ServerDefaults, parse_keywords},
    syntax,
};

/// Returns why the servers of `old` cannot become those of `next` at run time.
pub(super) fn find_reload_reason(
    old: &BackendRecord,
    next: &BackendRecord,
    defaults: &ServerDefaults,
) -> Option<&'static str> {
    if old
        .servers
        .iter()
        .map(|server| &server.name)
        .eq(next.servers.iter().map(|server| &server.name))
    {
        return None;
    }
    let plain = plain_servers(next);
    let has = |keywords: &[Keyword], name| defaults.find(keywords, name).is_some();
    let all = next.servers.iter().map(|server| &server.keywords).chain(&plain);
    let (backups, mut balanced): (Vec<_>, Vec<_>) = all.partition(|keywords| has(keywords, "backup"));
    if defaults.uses_all_backups {
        balanced.extend(backups);
    } else if backups.len() > 1 {
        // Removing a server keeps the order of the others.
        let mut earlier = old.servers.iter();
        let mut wanted = next.servers.iter().filter(|server| has(&server.keywords, "backup"));
        if !wanted.all(|server| earlier.any(|known| known.name == server.name)) {
            return Some("without `option allbackups`, the order of its backup servers matters");
        }
    }
    let mut numbered = balanced.into_iter().filter(|keywords| !has(keywords, "id"));
    let is_hashed_by_id =
        |keywords: &Vec<Keyword>| match defaults.find(keywords, "hash-key").and_then(|key| key.value.as_deref()) {
            Some("addr" | "addr-port") => false,
            Some("guid") => !has(keywords, "guid"),
            _ => true,
        };
    match defaults.selection {
        Selection::ByLoad => None,
        Selection::Static => Some("its load-balancing algorithm is static, so the order of its servers matters"),
        Selection::First => numbered
            .next()
            .map(|_| "`balance first` uses the positions of servers without an `id`"),
        Selection::ConsistentHash => numbered
            .any(is_hashed_by_id)
            .then_some("its hash uses the positions of servers without `hash-key addr-port` or an `id`"),
    }
}

/// Returns the keywords of the servers that have no record.
fn plain_servers(backend: &BackendRecord) -> Vec<Vec<Keyword>> {
    let keywords = |line| match syntax::texts(&syntax::words(line)).as_slice() {
        ["server", _, _, words @ ..] | ["server-template", _, _, _, words @ ..] => Some(parse_keywords(words)),
        _ => None,
    };
    backend.body.lines().filter_map(keywords).collect()
}
