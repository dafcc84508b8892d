use super::*;

const UID: &str = "1";

fn finding(message: &str, line: u32) -> Finding {
    Finding::error(FindingCode::InvalidValue, message)
        .about(Some(ObjectRef::new("Ingress", "shop", "web")))
        .at("snippet ingress", line, 0)
        .hint("correct the annotation")
}

#[test]
fn finding_identity_depends_on_message_object_and_uid_but_not_line() {
    let object = ObjectRef::new("Ingress", "shop", "web");
    let first = key(&finding("no", 1), &object, UID);
    assert_eq!(first, key(&finding("no", 2), &object, UID));
    assert_ne!(first, key(&finding("nope", 1), &object, UID));
    assert_ne!(
        first,
        key(&finding("no", 1), &ObjectRef::new("Ingress", "other", "web"), UID)
    );
    assert_ne!(first, key(&finding("no", 1), &object, "created-again"));
}

#[test]
fn identity_ignores_rendered_line_numbers_but_not_port_numbers() {
    let object = ObjectRef::new("Ingress", "shop", "web");
    let rejected = |line| {
        let message = format!("plugin `policy`: no (rendered as haproxy.cfg:{line})");
        key(&Finding::error(FindingCode::RefusedByValidator, message), &object, UID)
    };
    assert_eq!(rejected(1234), rejected(1240));
    assert_ne!(
        key(&finding("`web:80` not found", 1), &object, UID),
        key(&finding("`web:81` not found", 1), &object, UID)
    );
}

#[test]
fn note_contains_line_and_next_step_and_respects_the_size_limit() {
    assert_eq!(
        note(&finding("no", 3)),
        "snippet ingress:3: no (next step: correct the annotation)"
    );
    assert!(note(&finding(&"ä".repeat(2_000), 3)).len() <= MAX_NOTE_BYTES);
}

#[test]
fn event_name_and_time_are_valid() {
    let object = ObjectRef::new("Ingress", "shop", &format!("{}.{}", "a".repeat(199), "b".repeat(53)));
    let name = name(&object, key(&finding("no", 1), &object, UID));
    assert!(name.len() <= 253, "{name}");
    let label = |part: &str| {
        let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        !part.is_empty() && part.bytes().all(plain) && !part.starts_with('-') && !part.ends_with('-')
    };
    assert!(name.split('.').all(label), "{name}");
    assert_eq!(
        to_json(&series_patch(2, Timestamp(0)))["series"]["lastObservedTime"],
        "1970-01-01T00:00:00.000000Z"
    );
}
