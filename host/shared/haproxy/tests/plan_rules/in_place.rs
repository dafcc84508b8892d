//! The operations that a worker gets while its reload is pending.

use super::*;

#[test]
fn in_place_operations_never_remove_what_only_the_reload_replaces() {
    let decided = after(|b| {
        b.core("frontend http", "new text");
        b.backends[0].servers[0].weight = 7;
        b.backends[0].servers.push(server("s8", 8));
        b.backends[1].servers.clear();
        b.map("maps/path.map")[1].1 = "b1";
    });
    reload(&decided, ReasonCode::SectionChanged, "frontend http");
    let expected = [
        "weight b1/s1 7",
        "server_add b1/s8 10.0.0.8:80 100",
        "enable b1/s8 health=false",
        "state b2/s1 maint",
        "map_set maps/path.map /b b1",
    ];
    assert_eq!(short(&decided.in_place_ops), expected);
    assert!(matches!(
        decided.in_place_ops[3],
        Op::ServerSetState {
            state: ServerState::Maint,
            ..
        }
    ));

    // All maps wait if a value needs a backend that only the reload adds, or if an entry is deleted while the frontends
    // change.
    let waits = after_on(MinorVersion::new(3, 0), |b| {
        b.backends.push(backend("b3", "fast", vec![]));
        b.map("maps/path.map").push(("/d", "b3"));
        b.map("maps/regex.map").push(("/d", "b1"));
    });
    assert!(waits.in_place_ops.is_empty(), "{:?}", waits.in_place_ops);
    let denies = after(|b| {
        b.core("frontend http", "new text");
        b.map("maps/path.map").remove(0);
    });
    assert!(denies.in_place_ops.is_empty(), "{:?}", denies.in_place_ops);
    // The replacement server cannot be added in place, so the old one stays.
    let replaced = after(|b| {
        b.backends[0].servers[0].address = plan_build::host("x.test");
        b.backends[0].servers.remove(1);
    });
    assert!(replaced.in_place_ops.is_empty(), "{:?}", replaced.in_place_ops);
}

#[test]
fn change_joins_a_pending_reload() {
    let old = Build::sample().plan();
    let mut next = Build::sample();
    next.backends[0].servers[0].weight = 7;
    let decided = with(
        &old,
        &next.plan(),
        MinorVersion::new(3, 4),
        &inventory(&old),
        &BTreeSet::new(),
        true,
    );
    reload(&decided, ReasonCode::ReloadPending, "already pending");
    assert_eq!(short(&decided.in_place_ops), ["weight b1/s1 7"]);
}

#[test]
fn in_place_operations_start_from_the_pending_plan() {
    let old = Build::sample();
    let mut pending = old.clone();
    pending.core("frontend http", "new text");
    pending.backends[0].servers.push(server("s8", 8));
    pending.backends[0].servers.push(server("s9", 9));
    pending.backends.push(backend("b3", "fast", vec![server("s1", 1)]));
    pending.map("maps/path.map").push(("/d", "b1"));
    let mut next = pending.clone();
    next.backends[0].servers[3] = server("s8", 88);
    next.backends[0].servers.remove(4);
    next.backends[3].servers[0] = server("s2", 2);
    next.backends[1].body = "  timeout server 5s\n".into();
    next.backends[1].servers.push(server("s5", 5));
    next.map("maps/path.map").push(("/e", "b2"));
    let old = old.plan();
    let pending = pending.plan();
    let next = next.plan();
    let loaded = inventory(&old);
    let none = BTreeSet::new();
    let baseline = Baseline {
        plan: Some(&old),
        haproxy: MinorVersion::new(3, 0),
        inventory: &loaded,
        pending_deletes: &none,
        reload_pending: true,
        pending: Some(&pending),
    };
    // b3 is not loaded yet, and the new server in b2 waits for that backend's changed settings.
    let expected = [
        "addr b1/s8 10.0.0.88:80",
        "state b1/s9 maint",
        "map_add maps/path.map /e b2",
    ];
    assert_eq!(short(&diff(&next, &baseline).in_place_ops), expected);

    // All maps wait if an entry references a pending backend, or is deleted while a section change is pending.
    for change in [
        |b: &mut Build| b.map("maps/path.map").push(("/e", "b3")),
        |b: &mut Build| {
            b.map("maps/path.map").remove(0);
        },
    ] {
        let mut next = Build::sample();
        next.core("frontend http", "new text");
        next.backends.push(backend("b3", "fast", vec![]));
        let pending = next.plan();
        change(&mut next);
        let baseline = Baseline {
            pending: Some(&pending),
            ..baseline
        };
        assert_eq!(diff(&next.plan(), &baseline).in_place_ops, []);
    }
}

#[test]
fn nothing_is_removed_in_place_while_its_replacement_awaits_the_reload() {
    let mut build = Build::sample();
    let old = build.plan();
    build.backends.push(backend("b3", "fast", vec![]));
    build.map("maps/path.map").push(("/", "b3"));
    build.backends[1].body = "  timeout server 5s\n".into();
    let pending = build.plan();
    build.map("maps/path.map").remove(0);
    build.backends[1].servers[0] = server("s5", 5);
    let baseline = Baseline {
        plan: Some(&old),
        haproxy: MinorVersion::new(3, 0),
        inventory: &inventory(&old),
        pending_deletes: &BTreeSet::new(),
        reload_pending: true,
        pending: Some(&pending),
    };
    assert_eq!(diff(&build.plan(), &baseline).in_place_ops, []);
}

#[test]
fn last_server_keeps_serving_until_the_reload_adds_its_replacement() {
    let decided = after(|b| {
        for backend in &mut b.backends[..2] {
            backend.body = "  timeout server 5s\n".into();
            backend.servers[0].disabled = true;
            backend.servers.push(server("s5", 5));
        }
    });
    assert_eq!(
        short(&decided.in_place_ops),
        ["state b1/s1 maint"],
        "b2 has only one server"
    );
}

#[test]
fn operation_limit_also_applies_in_place() {
    let decided = after(|b| {
        b.backends[0]
            .servers
            .extend((0..MAX_OPERATIONS).map(|n| server(&format!("n{n}"), 1)));
    });
    reload(&decided, ReasonCode::TooManyOperations, "slower than a reload");
    assert_eq!(decided.in_place_ops, []);
}
