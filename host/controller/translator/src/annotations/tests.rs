use route_options::{OptionName, Syntax};
use serde_json::{Value, json};

use super::{AnnotationInput, AnnotationSettings, Origin, fields::annotation_key, oauth, read, vocabularies};
use crate::translation::{
    parse,
    testing::{Translated, record, translate},
};

/// Reads one native key whose syntax is a pattern, with the options of the defaults.
fn read_key(origin: Origin, option: OptionName, text: Option<&str>, defaults: &Value) -> Translated {
    let Some(Syntax::Pattern { pattern, expected }) = option.native_key().map(|key| key.syntax) else {
        panic!("{option:?} has no pattern");
    };
    let keys = json!({ option.key_name(): { "pattern": pattern, "expected": expected } });
    let world =
        json!({ "setting annotation_vocabularies": { "haptic": { "prefixes": ["haptic.rs/"], "keys": keys } } });

    record(&world, |translation| {
        let annotations = text.map(|text| (annotation_key(option), Value::from(text)));
        let tables = vocabularies(translation)?;
        let settings = AnnotationSettings::read(translation)?;
        let mut input = AnnotationInput::new(annotations.into_iter().collect(), tables, "shop", settings);
        input.origin = origin;
        input.defaults = parse(defaults)?;

        let parsed = read(translation, &input)?;
        Ok(json!({
            "rules": parsed.summary.plain.to_backend().rules,
            "fails": parsed.summary.failure.is_some(),
            "closed": parsed.summary.closed,
            "rejected": parsed.rejected,
        }))
    })
}

#[test]
fn a_default_timeout_applies_unless_the_ingress_has_its_own() {
    for option in [OptionName::TimeoutServer, OptionName::TimeoutConnect] {
        let defaults = json!({ option.as_str(): "7s" });

        let inherited = read_key(Origin::Ingress, option, None, &defaults);
        assert_eq!(inherited.value["rules"], defaults);

        let own = read_key(Origin::Ingress, option, Some("2000"), &defaults);
        assert_eq!(own.value["rules"], json!({ option.as_str(): "2000ms" }));
        assert_eq!(own.reasons(), ["InvalidValue"]);
    }
}

#[test]
fn an_invalid_protocol_is_never_served() {
    for text in ["htps", ""] {
        let read_as = |origin| read_key(origin, OptionName::BackendProtocol, Some(text), &json!({})).value;

        assert_eq!(read_as(Origin::Ingress)["fails"], true, "{text}");
        assert_eq!(read_as(Origin::Policy)["closed"], true, "{text}");
        assert_eq!(
            read_as(Origin::Defaults)["rejected"],
            json!(["haptic.rs/backend-protocol"]),
            "{text}"
        );
    }
}

#[test]
fn the_oauth_service_is_found_by_its_key() {
    let path = json!({ "path": "/oauth2/", "backend": { "service": { "name": "proxy", "port": { "number": 4180 } } } });
    let spec = json!({ "rules": [{ "http": { "paths": [path] } }] });
    let mut world = json!({});
    let ingress = json!({ "metadata": { "namespace": "shop", "annotations": { "a.test/oauth": "oauth2_proxy" } } });
    translate(oauth::request, &ingress, &world).publish(&mut world);
    let serving = json!({ "metadata": { "namespace": "shop", "name": "proxy" }, "spec": spec });
    translate(oauth::publish, &serving, &world).publish(&mut world);

    let found = record(&world, |translation| {
        let tables = vocabularies(translation)?;
        let settings = AnnotationSettings::read(translation)?;
        let input = AnnotationInput::new(serde_json::Map::new(), tables, "shop", settings);
        oauth::find_service(translation, &input, "/oauth2")
    });
    assert_eq!(found.value, "proxy:4180");
    assert!(!found.lookups.iter().any(|lookup| lookup.starts_with("objects")));
}
