#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_kubernetes::kinds::watched;
use haptic_pipeline::testing::raw;
use serde_json::json;

use super::{round::has_lost_definition, *};

const CREATED: &str = "2026-01-02T00:00:00Z";

fn gadget(uid: &str) -> Arc<RawObject> {
    let metadata = json!({ "namespace": "shop", "name": "web", "uid": uid, "creationTimestamp": CREATED });
    raw(&json!({ "apiVersion": "example.test/v1", "kind": "Gadget", "metadata": metadata }))
}

fn keyed(object: Arc<RawObject>) -> Record {
    [(object.key(), object)].into()
}

fn gadgets(live: Record) -> Tracked {
    let spec = watched("gadgets", "example.test/v1", "gadgets", "Gadget", "shop", None).unwrap();
    Tracked {
        spec,
        live,
        deleted: BTreeMap::new(),
    }
}

fn effects(changes: &[(RawChange, Effect)]) -> Vec<Effect> {
    changes.iter().map(|(_, effect)| *effect).collect()
}

#[test]
fn only_the_intact_crd_of_an_object_lets_its_deletion_take_effect() {
    for (definition, is_lost) in [
        (Some(json!({ "creationTimestamp": "2026-01-01T00:00:00Z" })), false),
        (Some(json!({ "creationTimestamp": CREATED })), false),
        (
            Some(json!({ "creationTimestamp": CREATED, "deletionTimestamp": CREATED })),
            true,
        ),
        (Some(json!({ "creationTimestamp": "2026-01-02T00:00:01Z" })), true),
        (None, true),
    ] {
        assert_eq!(
            has_lost_definition(&gadget("1").value(), definition.as_ref()),
            is_lost,
            "{definition:?}"
        );
    }
}

#[test]
fn a_recorded_object_is_used_until_it_leaves_the_record() {
    let mut tracked = gadgets(Record::new());
    let mut replaced = BTreeSet::new();
    assert_eq!(
        effects(&tracked.apply_record(&keyed(gadget("1")), &mut replaced)),
        [Effect::Added]
    );
    assert!(tracked.apply_record(&keyed(gadget("1")), &mut replaced).is_empty());
    assert_eq!(
        effects(&tracked.apply_record(&Record::new(), &mut replaced)),
        [Effect::Removed]
    );
}

#[test]
fn an_object_that_could_not_be_recorded_stays_in_use() {
    let mut tracked = gadgets(Record::new());
    tracked.deleted.insert(
        gadget("1").key(),
        DeletedObject {
            object: gadget("1"),
            state: Retention::Undecided,
        },
    );
    assert!(tracked.apply_verdicts(&[("1".to_owned(), true)].into()).is_empty());
    assert!(tracked.apply_record(&Record::new(), &mut BTreeSet::new()).is_empty());
    assert_eq!(tracked.objects(Retention::Unrecorded).len(), 1);
}

#[test]
fn a_watch_that_is_behind_does_not_remove_an_object_from_the_record() {
    for (live, is_replaced) in [("1", false), ("2", true)] {
        let mut replaced = BTreeSet::new();
        assert!(
            gadgets(keyed(gadget(live)))
                .apply_record(&keyed(gadget("1")), &mut replaced)
                .is_empty()
        );
        assert_eq!(replaced.contains("1"), is_replaced);
    }
}

#[test]
fn copies_follow_the_live_objects() {
    let mut copies = keyed(gadget("1"));
    assert!(
        gadgets(keyed(gadget("2")))
            .update_copies(&mut copies, &BTreeMap::new())
            .is_empty()
    );
    assert_eq!(copies[&gadget("2").key()].uid(), "2");
}

#[test]
fn a_copy_outlasts_a_deletion_until_that_is_decided() {
    let mut tracked = gadgets(Record::new());
    tracked.deleted.insert(
        gadget("1").key(),
        DeletedObject {
            object: gadget("1"),
            state: Retention::Undecided,
        },
    );
    let mut copies = keyed(gadget("1"));
    assert!(tracked.update_copies(&mut copies, &BTreeMap::new()).is_empty());
    assert_eq!(copies.len(), 1);

    assert!(
        tracked
            .update_copies(&mut copies, &[("1".to_owned(), false)].into())
            .is_empty()
    );
    assert!(copies.is_empty());
}

#[test]
fn a_copy_whose_deletion_no_watch_has_seen_can_be_retained() {
    let mut tracked = gadgets(Record::new());
    let missing = tracked.update_copies(&mut keyed(gadget("1")), &BTreeMap::new());
    assert_eq!(effects(&tracked.apply_missed(&missing)), [Effect::Added]);
    assert!(gadgets(keyed(gadget("2"))).apply_missed(&missing).is_empty());
}
