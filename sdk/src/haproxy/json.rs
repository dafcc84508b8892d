//! The view as JSON, in which haptic passes it to plugins in other languages. `docs/plugins/config-view.md` has the format.

use serde_json::{Value, json};

use super::{Bind, EffectiveSection, HaproxyConfig, Options, Section, Server, TlsVersion, Unknown, UnknownPart};
use crate::PluginError;

/// The path of the view among the files of a request.
pub const VIEW_PATH: &str = "haproxy.v1.jsonl";

/// A plugin can read no more.
const MAX_BYTES: usize = 32 << 20;

impl HaproxyConfig<'_> {
    /// Returns one line of JSON for each section.
    pub fn to_json_lines(&self) -> Result<String, PluginError> {
        let mut text = String::new();
        for section in self.sections() {
            text += &section_json(section)?.to_string();
            text.push('\n');
            if text.len() > MAX_BYTES {
                return Err(PluginError::new(format!(
                    "the view of haproxy.cfg exceeds {MAX_BYTES} bytes; use config rules or the Rust SDK instead"
                )));
            }
        }
        Ok(text)
    }
}

fn section_json(section: Section<'_>) -> Result<Value, PluginError> {
    let variants: Value = section
        .effective()?
        .iter()
        .map(|variant| variant_json(variant))
        .collect();
    let servers: Value = section.servers()?.iter().map(server_json).collect();
    let binds: Value = section.binds()?.iter().map(bind_json).collect();
    Ok(json!({
        "kind": section.keyword(),
        "name": section.name(),
        "line": section.line(),
        "conditional": section.is_conditional(),
        "unknown": unknown_json(section.unknown()),
        "variants": variants,
        "servers": servers,
        "binds": binds,
    }))
}

fn variant_json(variant: &EffectiveSection) -> Value {
    let mut directives = Vec::new();
    for line in variant.lines() {
        directives.push(json!({
            "words": line.words,
            "line": line.line,
            "column": line.column,
            "inherited": variant.is_inherited(line),
            "unknown": unknown_json(&line.unknown),
        }));
    }

    let settings = variant.settings();
    let timeouts: Value = settings.timeout_milliseconds().collect();
    json!({
        "defaults": variant.defaults().map(EffectiveSection::name),
        "mode": settings.mode(),
        "timeouts": timeouts,
        "options": settings.options(),
        "unknown": unknown_json(settings.unknown()),
        "directives": directives,
    })
}

fn server_json(server: &Server<'_>) -> Value {
    json!({
        "name": server.name,
        "address": server.address,
        "line": server.line,
        "column": server.column,
        "options": options_json(&server.options),
        "verify": if server.has_tls() { server.verify() } else { "" },
        "minTlsVersion": server.min_tls_version().map_or("", TlsVersion::name),
        "unknown": unknown_json(&server.unknown()),
    })
}

fn bind_json(bind: &Bind<'_>) -> Value {
    json!({
        "address": bind.address,
        "line": bind.line,
        "column": bind.column,
        "options": options_json(&bind.options),
        "minTlsVersion": bind.min_tls_version().map_or("", TlsVersion::name),
        "unknown": unknown_json(&bind.unknown()),
    })
}

fn options_json(options: &Options) -> Value {
    options.values().collect()
}

fn unknown_json<'a>(unknown: impl IntoIterator<Item = &'a Unknown>) -> Value {
    let mut entries = Vec::new();
    for unknown in unknown {
        let setting = match &unknown.part {
            UnknownPart::Address => "address",
            UnknownPart::Setting(name) => name,
            UnknownPart::Everything => "*",
        };
        entries.push(json!({ "setting": setting, "reason": unknown.to_string() }));
    }
    entries.into()
}
