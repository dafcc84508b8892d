//! The fields of the elements of haproxy.cfg. Only those that a rule reads are computed.

use haptic_plugin_sdk::{
    PluginError,
    haproxy::{
        Bind, EffectiveLine, EffectiveSection, ProxySettings, Section, SectionKind, Server, TlsVersion, Unknown,
        UnknownPart,
    },
};
use serde_json::{Map, Value};

use crate::{
    projection::Projection,
    unknown::{mark, mark_setting},
};

type Fields = Map<String, Value>;

/// The fields of a server or bind, each with the options that it is derived from.
const DERIVED_FROM_OPTIONS: [(&str, &[&str]); 3] = [
    ("ssl", &["ssl"]),
    ("verify", &["verify"]),
    ("minTlsVersion", &["ssl-min-ver", "ssl-max-ver"]),
];

/// The fields of a section, each with the first words of the lines that it is derived from.
const DERIVED_FROM_LINES: [(&str, &[&str]); 3] = [
    ("mode", &["mode"]),
    ("timeouts", &["timeout"]),
    ("options", &["option", "no", "default"]),
];

/// Returns the fields of each variant of a section.
pub(crate) fn section_variants(section: Section<'_>, projection: Projection<'_>) -> Result<Vec<Value>, PluginError> {
    let common = common_fields(section, projection)?;
    let has_settings = !matches!(section.kind(), SectionKind::Global | SectionKind::Other);

    let mut variants = Vec::new();
    if projection.has("directives") || projection.has("defaults") {
        for variant in section.effective()? {
            let mut fields = common.clone();
            add_lines(&mut fields, &variant, projection);
            if has_settings {
                add_settings(&mut fields, variant.settings(), projection);
            }
            variants.push(fields.into());
        }
    } else if has_settings {
        // Few lines change the settings, so these have fewer variants.
        for settings in section.settings()? {
            let mut fields = common.clone();
            add_settings(&mut fields, &settings, projection);
            variants.push(fields.into());
        }
    } else {
        variants.push(common.into());
    }
    Ok(variants)
}

/// Returns the fields that are equal in all variants of a section.
fn common_fields(section: Section<'_>, projection: Projection<'_>) -> Result<Fields, PluginError> {
    let mut fields = Map::new();
    for (name, part) in projection.fields() {
        let value = match name {
            "servers" => section
                .servers()?
                .iter()
                .map(|server| server_fields(server, part))
                .collect(),
            "binds" => section.binds()?.iter().map(|bind| bind_fields(bind, part)).collect(),
            _ => section_identity(section, name),
        };
        insert_if_set(&mut fields, name, value);

        if let Some(unknown) = section.unknown().filter(|_| !matches!(name, "kind" | "name")) {
            mark(&mut fields, name, unknown);
        }
    }
    Ok(fields)
}

/// Returns the fields of `global` or of a section's `defaults`.
pub(crate) fn inherited_fields(variant: &EffectiveSection, projection: Projection<'_>) -> Fields {
    let mut fields = object(projection, |name, _| match name {
        "name" => variant.name().into(),
        _ => Value::Null,
    });
    add_lines(&mut fields, variant, projection);
    fields
}

fn add_lines(fields: &mut Fields, variant: &EffectiveSection, projection: Projection<'_>) {
    for (name, part) in projection.fields() {
        let value = match (name, variant.defaults()) {
            ("directives", _) => {
                for unknown in variant.lines().flat_map(|line| &line.unknown) {
                    mark_setting(fields, name, unknown);
                }
                variant.lines().map(ToString::to_string).collect()
            }
            // Even without a field that a rule reads, the object shows that there is such a section.
            ("defaults", Some(defaults)) => {
                fields.insert(name.to_owned(), inherited_fields(defaults, part).into());
                continue;
            }
            _ => continue,
        };
        insert_if_set(fields, name, value);
    }
}

fn add_settings(fields: &mut Fields, settings: &ProxySettings, projection: Projection<'_>) {
    for (name, _) in projection.fields() {
        let value = match name {
            "mode" => settings.mode().into(),
            "options" => settings.options().iter().map(String::as_str).collect(),
            "timeouts" => settings.timeout_milliseconds().collect(),
            _ => continue,
        };
        insert_if_set(fields, name, value);
    }

    for unknown in settings.unknown() {
        mark_derived(fields, &DERIVED_FROM_LINES, unknown, projection);
    }
}

pub(crate) fn directive_fields(section: Section<'_>, line: &EffectiveLine, projection: Projection<'_>) -> Value {
    let mut fields = object(projection, |name, part| match name {
        "keyword" => line.words[0].as_str().into(),
        "words" => line.words.as_slice().into(),
        "text" => line.to_string().into(),
        "section" => object(part, |name, _| section_identity(section, name)).into(),
        _ => Value::Null,
    });

    if let Some(unknown) = &line.unknown {
        mark_setting(&mut fields, "words", unknown);
        mark_setting(&mut fields, "text", unknown);
        if unknown.part == UnknownPart::Everything {
            mark(&mut fields, "keyword", unknown);
        }
    }
    fields.into()
}

pub(crate) fn server_fields(server: &Server<'_>, projection: Projection<'_>) -> Value {
    let fields = object(projection, |name, part| match name {
        "name" => server.name.as_str().into(),
        "address" => server.address.as_str().into(),
        "section" => object(part, |name, _| section_identity(server.section, name)).into(),
        "ssl" => server.options.has("ssl").into(),
        "verify" if server.has_tls() => server.verify().into(),
        "minTlsVersion" => server.min_tls_version().map(TlsVersion::name).into(),
        "options" => server.options.values().collect(),
        _ => Value::Null,
    });
    with_unknown_options(fields, &server.unknown(), projection)
}

pub(crate) fn bind_fields(bind: &Bind<'_>, projection: Projection<'_>) -> Value {
    let fields = object(projection, |name, part| match name {
        "address" => bind.address.as_str().into(),
        "section" => object(part, |name, _| section_identity(bind.section, name)).into(),
        "ssl" => bind.options.has("ssl").into(),
        "minTlsVersion" => bind.min_tls_version().map(TlsVersion::name).into(),
        "options" => bind.options.values().collect(),
        _ => Value::Null,
    });
    with_unknown_options(fields, &bind.unknown(), projection)
}

fn with_unknown_options(mut fields: Fields, unknown: &[Unknown], projection: Projection<'_>) -> Value {
    for unknown in unknown {
        if unknown.part == UnknownPart::Address {
            mark(&mut fields, "address", unknown);
        }
        mark_setting(&mut fields, "options", unknown);
        mark_derived(&mut fields, &DERIVED_FROM_OPTIONS, unknown, projection);
    }
    fields.into()
}

fn mark_derived(fields: &mut Fields, derived: &[(&str, &[&str])], unknown: &Unknown, projection: Projection<'_>) {
    for (field, sources) in derived {
        if projection.has(field) && sources.iter().any(|source| unknown.affects(source)) {
            mark(fields, field, unknown);
        }
    }
}

fn section_identity(section: Section<'_>, name: &str) -> Value {
    match name {
        "kind" => section.keyword().into(),
        "name" => section.name().into(),
        _ => Value::Null,
    }
}

fn object(projection: Projection<'_>, field: impl Fn(&str, Projection<'_>) -> Value) -> Fields {
    let mut fields = Map::new();
    for (name, part) in projection.fields() {
        insert_if_set(&mut fields, name, field(name, part));
    }
    fields
}

/// Omits what is empty or false, as the route list does, so that `has` means the same in both kinds of rules.
fn insert_if_set(fields: &mut Fields, name: &str, value: Value) {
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
