//! Reports undefined globals, and globals that requests share by accident.

use std::collections::BTreeSet;

use common::Findings;
use haptic_plugin_sdk::File;

use crate::{
    Config, api,
    parser::{Analysis, Path},
    token::SourceLocation,
};

/// The globals that Lua and HAProxy define, as dumped by a script in HAProxy 3.0 to 3.4.
const KNOWN: &str = "CertCache Map Regex _ENV _G _VERSION act assert collectgarbage core coroutine debug dofile error \
                     filter getmetatable io ipairs load loadfile math next os package pairs pcall print rawequal \
                     rawget rawlen rawset require select setmetatable string table tonumber tostring type utf8 warn \
                     xpcall";

/// Globals of other Lua versions and hosts, which portable libraries test for.
const FOREIGN: &str = "bit bit32 getfenv jit loadstring module newproxy ngx setfenv unpack";

/// Checks the use of globals. `elsewhere` returns the globals of the other files; it is expensive, so it runs only when
/// needed.
pub(crate) fn check(
    config: &Config,
    file: &File,
    analysis: &Analysis<'_>,
    elsewhere: impl FnOnce() -> BTreeSet<Vec<u8>>,
    findings: &mut Findings,
) {
    let known: BTreeSet<&[u8]> = KNOWN
        .split(' ')
        .map(str::as_bytes)
        .chain(config.globals.iter().map(String::as_bytes))
        .collect();
    let is_tested = |base: &&[u8]| analysis.tested.contains(&Path { base, member: None });
    let optional: Vec<&[u8]> = FOREIGN.split(' ').map(str::as_bytes).filter(is_tested).collect();
    let is_known =
        |name: &[u8]| known.contains(name) || optional.contains(&name) || analysis.defined.contains_key(name);
    let mut unknown: Vec<(&[u8], SourceLocation)> = analysis
        .read
        .iter()
        .filter(|(name, _)| !is_known(name))
        .map(|(name, location)| (*name, *location))
        .collect();
    if !unknown.is_empty() && !analysis.has_dynamic_globals {
        let elsewhere = elsewhere();
        unknown.retain(|(name, _)| !elsewhere.contains(*name));
        unknown.sort_by_key(|(_, location)| (location.line, location.column));
        for (name, location) in unknown {
            let name = String::from_utf8_lossy(name);
            let message =
                format!("`{name}` is not defined, so it is nil at runtime; fix the name, or list it in `globals`");
            findings.warn(location.position(file), message);
        }
    }
    let mut inside: Vec<(&[u8], SourceLocation)> = analysis
        .defined
        .iter()
        .filter(|(name, _)| !known.contains(*name))
        .filter_map(|(name, location)| location.map(|location| (*name, location)))
        .collect();
    inside.sort_by_key(|(_, location)| (location.line, location.column));
    for (name, location) in inside {
        let name = String::from_utf8_lossy(name);
        let message =
            format!("the global `{name}` is set only inside a function, but all requests share it; use `local {name}`");
        findings.warn(location.position(file), message);
    }
    members(file, analysis, findings);
}

/// Reports unknown members of the Lua and HAProxy library tables.
fn members(file: &File, analysis: &Analysis<'_>, findings: &mut Findings) {
    let own: BTreeSet<_> = analysis
        .assigned_members
        .iter()
        .chain(&analysis.tested)
        .copied()
        .collect();
    for (path, location) in &analysis.members {
        let Some(member) = path.member else { continue };
        if own.contains(path) || analysis.defined.contains_key(path.base) || api::has_member(path.base, member) {
            continue;
        }
        let base = String::from_utf8_lossy(path.base);
        let member = String::from_utf8_lossy(member);
        let hint = match (&*base, &*member) {
            ("os", "sleep") => "; use `core.msleep`, which does not block other connections",
            ("table", "getn") => "; use `#`",
            _ => "; fix the name",
        };
        findings.warn(
            location.position(file),
            format!("`{base}` has no member `{member}`, so it is nil at runtime{hint}"),
        );
    }
}
