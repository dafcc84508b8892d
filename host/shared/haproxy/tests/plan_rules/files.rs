//! Files that the configuration refers to, and operations that exceed the runtime API's limits.

use haptic_haproxy::plan::{Diff, Inventory};
use haptic_model::{MinorVersion, ReasonCode, Verdict};

use crate::{
    after,
    plan_build::{Build, diff, entry, inventory, path, settled},
    reload, run, runtime, short,
};

/// Diffs a change of the sample, whose frontend has `text`. `unload` removes files from the worker's inventory.
fn referring(text: &str, unload: impl Fn(&mut Inventory), change: impl Fn(&mut Build)) -> Diff {
    let mut old = Build::sample();
    old.core("frontend http", text);
    old.file("general/deny.lst", "192.0.2.1\n");
    old.reloading.push("general/deny.lst");
    let mut next = old.clone();
    change(&mut next);
    let old = old.plan();
    let mut loaded = inventory(&old);
    unload(&mut loaded);
    diff(&next.plan(), &settled(&old, MinorVersion::new(3, 0), &loaded))
}

#[test]
fn a_file_changes_at_run_time_only_if_every_use_is_a_pattern_list() {
    let edit = |b: &mut Build| b.file("general/deny.lst", "192.0.2.2\n");
    let acl = "acl deny.lst src -f general/deny.lst\n# errorfile 503 general/deny.lst\n";
    runtime(&referring(acl, |_| {}, edit), &["pattern_replace general/deny.lst"]);
    for other in [
        "http-request return file general/deny.lst",
        "acl b src -f ./general/deny.lst",
    ] {
        reload(
            &referring(&format!("{acl}{other}"), |_| {}, edit),
            ReasonCode::FileReloadsOnChange,
            "deny.lst changed",
        );
    }
    let older_agent = referring(acl, |loaded| loaded.patterns.clear(), edit);
    reload(&older_agent, ReasonCode::FileReloadsOnChange, "deny.lst changed");
    let read_by_a_script = referring(
        acl,
        |_| {},
        |b| {
            b.file("general/page.http", "io.open(directory .. 'deny.lst')");
            edit(b);
        },
    );
    reload(&read_by_a_script, ReasonCode::FileReloadsOnChange, "deny.lst changed");
}

#[test]
fn enabling_reload_on_change_reloads_earlier_edits() {
    let mut off = Build::sample();
    off.reloading.clear();
    let mut edited = off.clone();
    edited.file("general/x.lua", "other");
    assert_eq!(run(&off, &edited, MinorVersion::new(3, 0)).verdict, Verdict::FileOnly);
    let mut on = edited.clone();
    on.reloading.push("general/x.lua");
    reload(
        &run(&edited, &on, MinorVersion::new(3, 0)),
        ReasonCode::FileReloadsOnChange,
        "general/x.lua",
    );
}

#[test]
fn referenced_map_missing_from_the_inventory_needs_a_reload() {
    let unlisted = |loaded: &mut Inventory| loaded.maps.clear();
    let edit = |b: &mut Build| b.map("maps/path.map").push(("/d", "b1"));
    for text in ["map(maps/path.map)", "map(./maps/path.map)", "map(opt@maps/path.map)"] {
        reload(
            &referring(text, unlisted, edit),
            ReasonCode::FileReloadsOnChange,
            "maps/path.map changed",
        );
    }
    let new = |b: &mut Build| b.maps.push(("maps/new.map".to_owned(), false, vec![("a", "b")]));
    reload(
        &referring("map(opt@maps/new.map)", |_| {}, new),
        ReasonCode::FileReloadsOnChange,
        "new.map is new",
    );
    assert_eq!(referring("", |_| {}, new).verdict, Verdict::FileOnly);
}

#[test]
fn tls_file_outside_the_runtime_api_needs_a_reload() {
    let unlisted = |loaded: &mut Inventory| *loaded = Inventory::default();
    let renew = |b: &mut Build| b.file("ssl/a.pem", "renewed");
    reload(
        &referring("", unlisted, renew),
        ReasonCode::FileReloadsOnChange,
        "ssl/a.pem changed",
    );
    let renew = |b: &mut Build| b.file("ssl/ca.pem", "renewed");
    for text in [
        "load crt ca.pem alias site",
        "jwt_verify(RS256,\"ssl/ca.pem\")",
        "bind :1 ca-file ssl/",
    ] {
        reload(
            &referring(text, unlisted, renew),
            ReasonCode::FileReloadsOnChange,
            "ssl/ca.pem changed",
        );
    }
    assert_eq!(referring("", unlisted, renew).verdict, Verdict::FileOnly);
    let two_uses = referring("bind :1 ca-file ssl/ca.pem ca-sign-file ssl/ca.pem", |_| {}, renew);
    reload(&two_uses, ReasonCode::FileReloadsOnChange, "ssl/ca.pem changed");
    reload(
        &after(|b| b.file("ssl/a.pem.ocsp", "staple")),
        ReasonCode::FileReloadsOnChange,
        "a.pem.ocsp is new",
    );
    let add = |b: &mut Build| b.file("ssl/c.pem", "new");
    reload(
        &referring("bind :1 ssl crt ssl/", |_| {}, add),
        ReasonCode::FileReloadsOnChange,
        "c.pem is new",
    );
    assert_eq!(
        referring("bind :1 ssl crt ssl/a.pem", |_| {}, add).verdict,
        Verdict::FileOnly
    );
}

#[test]
fn unused_certificate_is_deleted_at_run_time() {
    let mut old = Build::sample();
    old.file("ssl/c.pem", "unused");
    runtime(
        &run(&old, &Build::sample(), MinorVersion::new(3, 0)),
        &["cert_del ssl/c.pem"],
    );
}

#[test]
fn a_crt_list_entry_needs_its_ca_to_be_loaded() {
    let with = |options: &'static str| after(move |b| b.list.push(entry("ssl/b.pem", options, &["c.test"])));
    runtime(
        &with("ca-file ssl/ca.pem verify required"),
        &["list_add lists/l.list ssl/b.pem"],
    );
    reload(
        &with("ca-file ssl/other.pem verify required"),
        ReasonCode::CrtListNotLoaded,
        "ssl/other.pem",
    );
}

#[test]
fn oversized_operation_blocks_only_its_dependents_in_place() {
    let long = &*"x".repeat(16_370).leak();
    let decided = after(|b| {
        b.map("maps/path.map").push(("/d", long));
        b.map("maps/regex.map").remove(0);
        b.add_server_with(0, "cookie", Some(long));
        b.backends[0].servers.remove(0);
        b.backends[1].servers[0].weight = 7;
        b.file("ssl/a.pem", long);
    });
    reload(&decided, ReasonCode::UnsafeToken, "add map maps/path.map");
    reload(&decided, ReasonCode::UnsafeToken, "add server b1/new");
    assert!(decided.changed_files.contains(&path("ssl/a.pem")));
    assert_eq!(short(&decided.in_place_ops), ["weight b2/s1 7"]);
}
