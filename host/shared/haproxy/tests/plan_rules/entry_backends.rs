//! Map entries that declare the backends that their values refer to.

use std::sync::Arc;

use haptic_haproxy::plan::{Baseline, Diff};
use haptic_model::{Entries, MapEntry, MinorVersion, Plan};

use crate::{
    plan_build::{Build, Built, backend, diff, inventory, path, server, settled},
    short,
};

const MAP: &str = "maps/path.map";

/// Returns a plan in which the first entry has `value` and declares the backend `name`.
fn declaring(mut build: Build, value: &'static str, name: &str) -> Built {
    build.map(MAP)[0].1 = value;
    let mut built = build.plan();
    let Entries::Map { entries, .. } = &mut Arc::make_mut(built.plan.files.get_mut(&path(MAP)).unwrap()).entries else {
        panic!("not a map");
    };
    entries[0].backends = Some(Arc::new(vec![name.into()]));
    built
}

fn with_b3() -> Build {
    let mut build = Build::sample();
    build.backends.push(backend("b3", "fast", vec![server("s1", 1)]));
    build
}

fn on_3_0(next: &Built, pending: Option<&Plan>) -> Diff {
    let old = Build::sample().plan();
    let loaded = inventory(&old);
    diff(
        next,
        &Baseline {
            reload_pending: pending.is_some(),
            pending,
            ..settled(&old, MinorVersion::new(3, 0), &loaded)
        },
    )
}

#[test]
fn entry_waits_for_the_reload_that_adds_its_backend() {
    let pending = with_b3().plan();
    // The second value replaces the whole map.
    for value in ["x|y", "x;y"] {
        for pending in [None, Some(&pending.plan)] {
            assert_eq!(on_3_0(&declaring(with_b3(), value, "b3"), pending).in_place_ops, []);
            for available in ["b1", "absent"] {
                assert_eq!(
                    on_3_0(&declaring(with_b3(), value, available), pending)
                        .in_place_ops
                        .len(),
                    1
                );
            }
        }
    }
}

#[test]
fn entry_waits_for_a_backend_that_is_plain_text() {
    let mut build = Build::sample();
    build.core("backend text", "text");
    assert_eq!(on_3_0(&declaring(build, "x|y", "text"), None).in_place_ops, []);
}

#[test]
fn entry_changes_after_its_new_backend_and_before_its_old_one_is_removed() {
    let old = declaring(Build::sample(), "b2|y", "b2");
    let mut next = with_b3();
    next.backends.remove(1);
    let decided = diff(
        &declaring(next, "b3|y", "b3"),
        &settled(&old, MinorVersion::new(3, 4), &inventory(&old)),
    );
    let ops = short(&decided.ops);
    let position = |op: &str| ops.iter().position(|actual| actual.starts_with(op)).unwrap();
    assert!(
        position("publish b3") < position("map_set") && position("map_set") < position("unpublish b2"),
        "{ops:?}"
    );
}

#[test]
fn entry_without_backends_keeps_its_stored_form() {
    let stored = r#"{"key":"k","value":"v"}"#;
    let entry: MapEntry = serde_json::from_str(stored).unwrap();
    assert_eq!(serde_json::to_string(&entry).unwrap(), stored);
}
