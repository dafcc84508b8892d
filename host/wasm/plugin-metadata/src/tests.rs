#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::json;

use super::*;

fn schema(value: Value) -> Schema {
    Schema::parse(value.to_string().as_bytes()).unwrap()
}

fn module_with(name: &str, data: impl AsRef<[u8]>) -> Vec<u8> {
    let mut module = sections::EMPTY_COMPONENT.to_vec();
    sections::append_custom(&mut module, name, data.as_ref());
    module
}

#[test]
fn a_module_without_metadata_has_an_empty_description() {
    for module in [&sections::EMPTY_COMPONENT[..], b"", b"\0asm\x0d\0\x01\0\0\xff"] {
        assert_eq!(Metadata::read(module).unwrap(), Metadata::default());
    }
}

#[test]
fn embedding_replaces_the_description_and_keeps_other_sections() {
    let manifest = json!({ "limits": { "timeout": "5s" }, "request": { "grants": { "clock": true } }, "pure": true });
    let metadata = Metadata {
        version: Some("1.2".to_owned()),
        readme: Some("# Title\n".to_owned()),
        config_schema: Some(schema(json!({ "type": "object" }))),
        config_view: true,
        manifest: serde_json::from_value(manifest).unwrap(),
        ..Metadata::default()
    };
    let once = metadata.embed(&module_with(LICENSES, "MIT")).unwrap();
    assert_eq!(metadata.embed(&once).unwrap(), once);

    let license = Some("MIT".to_owned());
    assert_eq!(Metadata::read(&once).unwrap(), Metadata { license, ..metadata });
    let emptied = Metadata::read(&Metadata::default().embed(&once).unwrap()).unwrap();
    assert_eq!((emptied.readme, emptied.config_view), (None, false));
}

#[test]
fn texts_lose_their_control_characters() {
    let read = |name, text: &str| Metadata::read(&module_with(name, text)).unwrap();
    assert_eq!(read(DESCRIPTION, "a\x1b[2J\nb").description.unwrap(), "a [2J b");
    assert_eq!(read(README, "a\x1b\r\n\tb").readme.unwrap(), "a\u{fffd}\n\tb");
    let rules = read(MANIFEST, r#"{rules: [{name: "a\e", description: "b\nc"}], newer: 1}"#)
        .manifest
        .rules;
    assert_eq!((&*rules[0].name, &*rules[0].description), ("a ", "b c"));
}

#[test]
fn a_malformed_or_oversized_section_is_named() {
    for (name, data) in [
        (MANIFEST, "limits: {timeout: soon}".to_owned()),
        (CONFIG_SCHEMA, "[]".to_owned()),
        (rule_set::SECTION, "- a".to_owned()),
        (README, "a".repeat(MAX_SECTION_BYTES + 1)),
    ] {
        assert_eq!(Metadata::read(&module_with(name, data)).unwrap_err().section, name);
    }
}

#[test]
fn a_schema_names_the_invalid_field() {
    let schema = schema(json!({
        "type": "object",
        "additionalProperties": false,
        "required": ["limit"],
        "properties": {
            "limit": { "type": "integer", "minimum": 1 },
            "rules": { "type": "array", "items": { "$ref": "#/$defs/rule" } },
            "mode": { "anyOf": [{ "oneOf": [{ "type": "string", "const": "on" }, { "type": "string", "enum": ["off"] }] }, { "type": "null" }] },
        },
        "$defs": { "rule": { "type": "object", "properties": { "name": { "type": ["string", "null"] } } } },
    }));
    let valid = json!({ "limit": 1, "mode": null, "rules": [{ "name": null, "other": 1 }] });
    assert_eq!(schema.check("config", &valid), Ok(()));

    for (config, expected) in [
        (json!({}), "config.limit is missing"),
        (json!({ "limit": "10s" }), "config.limit must be"),
        (json!({ "limit": 0 }), "config.limit is 0"),
        (json!({ "limit": 1, "mod": 1 }), "`mode`"),
        (json!({ "limit": 1, "mode": "auto" }), "one of on, off"),
        (
            json!({ "limit": 1, "rules": [{ "name": 1 }] }),
            "config.rules[0].name must be",
        ),
    ] {
        let error = schema.check("config", &config).unwrap_err();
        assert!(error.contains(expected), "{config}: {error}");
    }
}

#[test]
fn a_schema_accepts_what_its_reduced_form_cannot_express() {
    for (written, value) in [
        (
            json!({ "anyOf": [{ "type": "string" }, { "type": "integer" }] }),
            json!(1),
        ),
        (json!({ "type": ["string", "integer"] }), json!(1)),
        (
            json!({ "type": "object", "patternProperties": { "^x": {} }, "additionalProperties": false }),
            json!({ "x1": 1 }),
        ),
        (
            json!({ "type": "array", "prefixItems": [{}], "items": { "type": "string" } }),
            json!([1]),
        ),
        (json!({ "$ref": "https://schemas.example/a" }), json!(1)),
        (json!({ "$ref": "#" }), json!(1)),
    ] {
        assert_eq!(schema(written.clone()).check("config", &value), Ok(()), "{written}");
    }
}

#[test]
fn references_cannot_multiply_a_schema() {
    let fields: Map<_, _> = (0..1000)
        .map(|index| (index.to_string(), json!({ "$ref": "#" })))
        .collect();
    let written = json!({ "type": "object", "properties": fields, "description": "a".repeat(100_000) });
    let lines = schema(written).describe();
    assert!(lines.len() < 30_000, "{}", lines.len());
    assert!(lines.concat().len() < 4 << 20);
}

#[test]
fn only_a_grant_that_is_needed_and_absent_is_missing() {
    let request = |value| serde_json::from_value(value).unwrap();
    let needed = request(json!({ "bodyBytes": 9, "grants": { "clock": true, "state": true, "secrets": ["a"] } }));
    let granted = request(json!({ "grants": { "clock": true, "random": true, "secrets": ["b"] } }));
    assert_eq!(missing_grants(&needed, &granted), ["bodyBytes", "grants.state"]);
}
