//! The fields of the elements of haproxy.cfg. Only those that a rule reads are computed.

use haptic_plugin_sdk::{
    PluginError,
    haproxy::{Bind, Directive, Options, ProxySettings, Section, SectionKind, Server, TlsVersion},
};
use serde_json::{Map, Value};

use crate::projection::Projection;

/// Returns the fields of each variant of a section.
pub(crate) fn section_variants(section: Section<'_>, projection: Projection<'_>) -> Result<Vec<Value>, PluginError> {
    let mut own = Map::new();
    for (name, part) in projection.fields() {
        let value = match name {
            "directives" => section.directives().skip(1).map(|line| directive_text(&line)).collect(),
            "servers" => section
                .servers()?
                .iter()
                .map(|server| server_fields(server, part))
                .collect(),
            "binds" => section.binds()?.iter().map(|bind| bind_fields(bind, part)).collect(),
            _ => section_identity(section, name),
        };
        insert_if_set(&mut own, name, value);
    }
    if matches!(section.kind(), SectionKind::Global | SectionKind::Other) {
        return Ok(vec![own.into()]);
    }

    let mut variants = Vec::new();
    for settings in section.settings()? {
        let mut fields = own.clone();
        for (name, _) in projection.fields() {
            insert_if_set(&mut fields, name, setting(&settings, name));
        }
        variants.push(fields.into());
    }
    Ok(variants)
}

pub(crate) fn server_fields(server: &Server<'_>, projection: Projection<'_>) -> Value {
    let has_tls = server.options.has("ssl") || server.options.has("check-ssl");
    object(projection, |name, part| match name {
        "name" => server.name.as_str().into(),
        "address" => server.address.as_str().into(),
        "section" => object(part, |name, _| section_identity(server.section, name)),
        "ssl" => server.options.has("ssl").into(),
        "verify" if has_tls => server.verify().into(),
        "minTlsVersion" => server.min_tls_version().map(TlsVersion::name).into(),
        "options" => option_values(&server.options),
        _ => Value::Null,
    })
}

pub(crate) fn bind_fields(bind: &Bind<'_>, projection: Projection<'_>) -> Value {
    object(projection, |name, part| match name {
        "address" => bind.address.as_str().into(),
        "section" => object(part, |name, _| section_identity(bind.section, name)),
        "ssl" => bind.options.has("ssl").into(),
        "minTlsVersion" => bind.min_tls_version().map(TlsVersion::name).into(),
        "options" => option_values(&bind.options),
        _ => Value::Null,
    })
}

fn section_identity(section: Section<'_>, name: &str) -> Value {
    match name {
        "kind" => section.keyword().into(),
        "name" => section.name().into(),
        _ => Value::Null,
    }
}

fn setting(settings: &ProxySettings, name: &str) -> Value {
    match name {
        "mode" => settings.mode().into(),
        "options" => settings.options().iter().map(String::as_str).collect(),
        "timeouts" => {
            let mut timeouts = Map::new();
            for (name, timeout) in settings.timeouts() {
                // HAProxy rounds up too.
                let milliseconds = i64::try_from(timeout.as_micros().div_ceil(1000)).unwrap_or(i64::MAX);
                timeouts.insert(name.clone(), milliseconds.into());
            }
            timeouts.into()
        }
        _ => Value::Null,
    }
}

fn option_values(options: &Options) -> Value {
    options
        .iter()
        .map(|option| (option.name.as_str(), option.value.as_str()))
        .collect()
}

fn directive_text(directive: &Directive<'_>) -> String {
    let words = directive.words();
    let texts: Vec<_> = words.iter().map(String::from_utf8_lossy).collect();
    texts.join(" ")
}

fn object(projection: Projection<'_>, field: impl Fn(&str, Projection<'_>) -> Value) -> Value {
    let mut fields = Map::new();
    for (name, part) in projection.fields() {
        insert_if_set(&mut fields, name, field(name, part));
    }
    fields.into()
}

/// Omits what is empty or false, as the route list does, so that `has` means the same in both kinds of rules.
fn insert_if_set(fields: &mut Map<String, Value>, name: &str, value: Value) {
    let is_set = match &value {
        Value::Null => false,
        Value::Bool(boolean) => *boolean,
        Value::Number(_) => true,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(entries) => !entries.is_empty(),
    };
    if is_set {
        fields.insert(name.to_owned(), value);
    }
}
