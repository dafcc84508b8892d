#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_model::{Finding, FindingCode, ObjectRef};

use crate::quarantine::{Quarantine, RejectedUnit};

#[test]
fn unit_is_excluded_until_object_changes_or_is_deleted() {
    let quarantine = Quarantine::default();
    assert_eq!(quarantine.add([unit("web")], |_| Some(1)), 1);
    assert_eq!(
        quarantine.add([unit("web")], |_| Some(1)),
        0,
        "the unit is already quarantined"
    );
    let exclusions = quarantine.exclusions(|_| Some(1));
    assert!(exclusions.quarantined.units.contains("web"));
    assert_eq!(exclusions.findings.len(), 1);
    assert!(
        quarantine.exclusions(|_| Some(2)).quarantined.is_empty(),
        "a changed object is released"
    );
    assert!(
        quarantine.exclusions(|_| Some(1)).quarantined.is_empty(),
        "a released unit is forgotten"
    );

    quarantine.add([unit("web")], |_| Some(1));
    assert!(
        quarantine.exclusions(|_| None).quarantined.is_empty(),
        "the object is gone"
    );
}

#[test]
fn unit_without_object_is_excluded_until_templates_change() {
    let quarantine = Quarantine::default();
    quarantine.add(
        [RejectedUnit {
            object: None,
            ..unit("static")
        }],
        |_| None,
    );
    assert_eq!(quarantine.exclusions(|_| None).quarantined.units.len(), 1);
    quarantine.clear();
    assert!(quarantine.exclusions(|_| None).quarantined.is_empty());
}

fn unit(name: &str) -> RejectedUnit {
    RejectedUnit {
        unit: name.into(),
        object: Some(ObjectRef::new("Ingress", "shop", name)),
        finding: Finding::error(FindingCode::RefusedByHAProxy, "unknown keyword"),
        file: None,
        output: None,
    }
}
