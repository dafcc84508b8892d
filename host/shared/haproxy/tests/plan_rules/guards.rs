//! Map entries that restrict access. Their values start with `deny`.

use std::collections::BTreeMap;

use haptic_haproxy::plan::{Baseline, Diff, guard_changes};
use haptic_model::{MapKeys, MinorVersion, Op, ReasonCode, translation::SHORTCUT_MAP};

use crate::{
    plan_build::{Build, backend, diff, inventory, path, server, settled},
    reload, run, runtime, short,
};

const EXACT: &str = "maps/exact.map";
const PREFIX: &str = "maps/path.map";
const ORDERED: &str = "maps/regex.map";
const SECRET: &str = "maps/secret.map";

type Entries<'a> = &'a [(&'static str, &'static str)];

fn maps(exact: Entries<'_>, prefix: Entries<'_>) -> Build {
    let mut build = Build::sample();
    *build.map(PREFIX) = prefix.to_vec();
    build.maps.push((EXACT.to_owned(), false, exact.to_vec()));
    build.maps.push((SECRET.to_owned(), false, vec![("ann", "1")]));
    build
}

fn on_3_0(old: &Build, next: &Build) -> Diff {
    run(old, next, MinorVersion::new(3, 0))
}

fn with_b3(mut build: Build) -> Build {
    build.backends.push(backend("b3", "fast", vec![server("s1", 1)]));
    build
}

fn in_place(running: &Build, pending: &Build, next: &Build) -> Vec<String> {
    let running = running.plan();
    let pending = pending.plan();
    let loaded = inventory(&running);
    let settled = settled(&running, MinorVersion::new(3, 0), &loaded);
    short(
        &diff(
            &next.plan(),
            &Baseline {
                reload_pending: true,
                pending: Some(&pending),
                ..settled
            },
        )
        .in_place_ops,
    )
}

#[test]
fn guards_arrive_first_and_leave_last_across_maps() {
    let old = maps(
        &[("/old/long", "deny"), ("/y", "b1")],
        &[("/c", "b1"), ("/old/", "deny")],
    );
    let mut next = maps(
        &[("/b", "b1"), ("/new", "deny")],
        &[("/", "b1"), ("/c", "deny"), ("/new/long/", "deny")],
    );
    next.map(SECRET)[0].1 = "2";
    let expected = [
        "map_retain maps/secret.map",
        "map_add maps/path.map /new/long/ deny",
        "map_add maps/exact.map /new deny",
        "map_set maps/path.map /c deny",
        "barrier",
        "map_add maps/exact.map /b b1",
        "map_add maps/path.map / b1",
        "map_del maps/exact.map /y",
        "barrier",
        "map_del maps/path.map /old/",
        "map_del maps/exact.map /old/long",
        "barrier",
        "map_replace maps/secret.map",
    ];
    runtime(&on_3_0(&old, &next), &expected);
    assert_eq!(in_place(&old, &with_b3(old.clone()), &with_b3(next)), expected);
}

#[test]
fn shortcuts_leave_before_every_other_change_and_arrive_after_it() {
    let with_shortcuts = |mut build: Build, shortcuts: Entries<'_>| {
        build.maps.push((SHORTCUT_MAP.to_owned(), false, shortcuts.to_vec()));
        build
    };
    let old = with_shortcuts(maps(&[("c/", "deny")], &[]), &[("a", "1"), ("b", "1")]);
    let next = with_shortcuts(maps(&[("a/", "deny")], &[]), &[("b", "2"), ("c", "1")]);
    let expected = [
        "map_del maps/haptic-direct.map a",
        "map_del maps/haptic-direct.map b",
        "barrier",
        "map_add maps/exact.map a/ deny",
        "barrier",
        "map_del maps/exact.map c/",
        "map_add maps/haptic-direct.map b 2",
        "map_add maps/haptic-direct.map c 1",
    ];
    runtime(&on_3_0(&old, &next), &expected);
    // A worker that waits for a reload gets no shortcut.
    assert_eq!(in_place(&old, &with_b3(old.clone()), &with_b3(next)), expected[..6]);
}

#[test]
fn credentials_change_in_one_command_unless_guards_change_too() {
    let old = maps(&[("/admin", "deny")], &[]);
    let mut next = maps(&[("/admin", "deny")], &[("/", "b1")]);
    next.map(SECRET)[0].1 = "2";
    runtime(
        &on_3_0(&old, &next),
        &["map_replace maps/secret.map", "map_add maps/path.map / b1"],
    );
    // The worker may lack a guard of the pending plan, so new credentials wait for the reload.
    let pending = with_b3(maps(&[("/admin", "deny"), ("/x", "b3")], &[]));
    assert_eq!(
        in_place(&maps(&[], &[]), &pending, &next),
        ["map_retain maps/secret.map"]
    );
}

#[test]
fn fragments_arrive_before_guards_and_leave_after_them() {
    const OLD: &str = "@00000000000000000000000000000000";
    const NEW: &str = "@11111111111111111111111111111111";
    const LONG: &str = "/a/path/that/is/longer/than/a/fragment";
    let old = maps(&[], &[("/old", "deny"), (OLD, "a")]);
    let next = maps(&[], &[(LONG, "deny"), (NEW, "b")]);
    let expected = [
        &format!("map_add {PREFIX} {NEW} b"),
        &format!("map_add {PREFIX} {LONG} deny"),
        "barrier",
        "map_del maps/path.map /old",
        "barrier",
        &format!("map_del {PREFIX} {OLD}"),
    ];
    runtime(&on_3_0(&old, &next), &expected);
}

#[test]
fn entry_loses_its_guard_only_after_other_entries_are_deleted() {
    let old = maps(&[("/a", "deny")], &[("/", "b1")]);
    let next = maps(&[("/a", "b1")], &[]);
    runtime(
        &on_3_0(&old, &next),
        &["map_del maps/path.map /", "barrier", "map_set maps/exact.map /a b1"],
    );
}

#[test]
fn guards_precede_a_replacement_that_only_another_entry_needs() {
    let old = maps(&[("/a;b", "b1")], &[]);
    let next = maps(&[("/c", "deny")], &[("/", "b1")]);
    let expected = [
        "map_add maps/exact.map /c deny",
        "barrier",
        "map_replace maps/exact.map",
        "map_add maps/path.map / b1",
    ];
    runtime(&on_3_0(&old, &next), &expected);
}

#[test]
fn no_step_opens_a_path_that_both_plans_keep_closed() {
    const KEYS: [&str; 5] = ["/", "/a", "/a/b", "/a/b/c", "/d"];
    type MapContents = BTreeMap<(String, String), String>;
    let is_open = |state: &MapContents, request: &str| {
        let prefix = state
            .iter()
            .rev()
            .find(|((map, key), _)| map == PREFIX && request.starts_with(key));
        let exact = state.get(&(EXACT.to_owned(), request.to_owned()));
        exact
            .or(prefix.map(|(_, value)| value))
            .is_some_and(|value| value == "b1")
    };
    let map_contents = |build: &Build| -> MapContents {
        let entries = build
            .maps
            .iter()
            .flat_map(|(map, _, entries)| entries.iter().map(move |entry| (map, entry)));
        entries
            .map(|(map, &(key, value))| ((map.clone(), key.to_owned()), value.to_owned()))
            .collect()
    };
    let mut random = fastrand::Rng::with_seed(1);
    let mut entries = || -> Vec<_> {
        KEYS.into_iter()
            .filter_map(|key| Some((key, *["b1", "deny"].get(random.usize(..4))?)))
            .collect()
    };
    for _ in 0..500 {
        let old = maps(&entries(), &entries());
        let next = maps(&entries(), &entries());
        let mut state = map_contents(&old);
        let last = map_contents(&next);
        let closed: Vec<_> = KEYS
            .into_iter()
            .filter(|key| !is_open(&state, key) && !is_open(&last, key))
            .collect();
        let ops = on_3_0(&old, &next).ops;
        for op in &ops {
            match op {
                Op::MapAdd { map, key, value } | Op::MapSet { map, key, value } => {
                    state.insert((map.to_string(), key.to_string()), value.to_string())
                }
                Op::MapDel { map, key } => state.remove(&(map.to_string(), key.to_string())),
                _ => None,
            };
            assert!(
                !closed.iter().any(|key| is_open(&state, key)),
                "after {op:?} of {:?}",
                short(&ops)
            );
        }
        assert_eq!(state, last);
    }
}

#[test]
fn replacement_that_changes_a_guard_reloads_unless_it_is_alone() {
    let old = maps(&[], &[]);
    runtime(
        &on_3_0(&old, &maps(&[("/a", "deny;x")], &[])),
        &["map_replace maps/exact.map"],
    );
    let both = maps(&[("/a", "deny;x")], &[("/", "b1")]);
    let decided = on_3_0(&old, &both);
    reload(&decided, ReasonCode::FileReloadsOnChange, EXACT);
    assert_eq!(decided.in_place_ops, []);
    let open = maps(&[("/b", "b1;x")], &[("/", "deny")]);
    runtime(
        &on_3_0(&old, &open),
        &["map_add maps/path.map / deny", "barrier", "map_replace maps/exact.map"],
    );
}

#[test]
fn ordered_map_is_replaced_if_guards_would_overtake_other_entries() {
    let old = maps(&[], &[]);
    let mut next = maps(&[], &[]);
    next.map(ORDERED).extend([("/x", "deny"), ("/y", "b1")]);
    runtime(
        &on_3_0(&old, &next),
        &[
            "map_add maps/regex.map /x deny",
            "barrier",
            "map_add maps/regex.map /y b1",
        ],
    );
    next.map(ORDERED).swap(3, 4);
    runtime(&on_3_0(&old, &next), &["map_replace maps/regex.map"]);
}

#[test]
fn entries_wait_for_the_reload_that_a_guard_needs() {
    let old = maps(&[], &[]);
    let next = maps(&[("/admin", "deny")], &[("/", "b1")]);
    let mut new_rules = next.clone();
    new_rules.core("frontend http", "other");
    let mut new_map = with_b3(maps(&[], &[("/", "b1")]));
    new_map
        .maps
        .push(("maps/closed.map".to_owned(), false, vec![("/admin", "deny")]));
    for next in [new_rules, new_map] {
        assert_eq!(on_3_0(&old, &next).in_place_ops, []);
    }
    assert_eq!(on_3_0(&old, &with_b3(next)).in_place_ops.len(), 3);
}

#[test]
fn only_guards_run_in_place_if_the_worker_may_lack_an_earlier_one() {
    let pending = with_b3(maps(&[("/admin", "deny"), ("/x", "b3")], &[]));
    let next = maps(&[("/admin", "deny"), ("/new", "deny")], &[("/", "b1")]);
    assert_eq!(
        in_place(&maps(&[], &[]), &pending, &next),
        ["map_add maps/exact.map /new deny"]
    );
}

#[test]
fn summary_restricts_for_guards_credentials_and_deletions() {
    let changes = |old: &Build, next: &Build| guard_changes(Some(&old.plan()), &next.plan());
    let keys = |map, key: &str| MapKeys::from([(path(map), [key.into()].into())]);
    let old = maps(&[("/a/public", "b1")], &[("/a", "deny")]);
    assert!(changes(&old, &maps(&[("/a/public", "b2"), ("/b", "b1")], &[("/a", "deny")])).is_empty());
    assert!(changes(&maps(&[("/a", "b1")], &[]), &maps(&[], &[])).restricts);
    assert!(changes(&old, &maps(&[], &[("/a", "deny")])).restricts);

    let moved = changes(&old, &maps(&[("/a/public", "deny")], &[("/a", "b1")]));
    assert!(moved.restricts && !moved.rules_changed);
    assert_eq!(
        (moved.set, moved.lifted),
        (keys(EXACT, "/a/public"), keys(PREFIX, "/a"))
    );
    assert_eq!(moved.ordered, [path(ORDERED)].into());

    let mut next = old.clone();
    next.map(SECRET).push(("bob", "deny"));
    next.core("frontend http", "other");
    let secret = changes(&old, &next);
    assert!(secret.restricts && secret.rules_changed && secret.set.is_empty());
    assert_eq!(secret.sensitive, [path(SECRET)].into());
    assert_eq!(guard_changes(None, &old.plan()).set, keys(PREFIX, "/a"));
}
