//! Counts the fuel of the units that a render runs, for each shape of input at two sizes.

mod shapes;

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use haptic_model::{MinorVersion, ObjectRef};
use haptic_pipeline::testing::raw;
use haptic_render::{Inputs, Memo, Quarantined, Renderer, UnitMeter};
use haptic_store::{RawChange, Store};
use serde_json::{Value, json};

use super::{Fixture, findings};

const SMALL: usize = 10;
/// The number of a port's listeners that get the cause of a failed bind. Up to it, each adds to the work of a change.
const REPORTED_LISTENERS: usize = 64;
/// The limit for the work of ten times the input, in percent.
const LINEAR: u64 = 1200;
/// The limit for work that must not depend on the size of the input, in percent.
const CONSTANT: u64 = 120;

#[derive(Default)]
struct FuelCounter(AtomicU64);

struct Cluster<'a> {
    renderer: &'a Renderer,
    store: Store,
    memo: Memo,
}

/// The fuel that a shape costs at one size.
#[derive(Debug)]
struct Work {
    /// A cold render, less that of the installation alone, which would hide the growth.
    cold: u64,
    change: u64,
}

#[test]
fn work_is_linear_for_plain_ingresses() {
    assert_linear_in_tenants(shapes::plain_ingress);
}

#[test]
fn work_is_linear_for_canaries() {
    assert_linear_in_tenants(shapes::canary);
}

#[test]
fn work_is_linear_for_hosts_that_borrow_a_certificate() {
    assert_linear_in_tenants(shapes::borrowed_certificate);
}

#[test]
fn work_is_linear_for_oauth_paths() {
    assert_linear_in_tenants(shapes::oauth_path);
}

#[test]
fn work_is_linear_for_reference_grants() {
    assert_linear_in_tenants(shapes::reference_grant);
}

#[test]
fn work_is_linear_for_listener_sets() {
    let sets = |size| (0..size).flat_map(shapes::listener_set).collect();
    assert_linear(REPORTED_LISTENERS, sets, shapes::listener_set, CONSTANT);
}

#[test]
fn work_is_linear_for_http_routes() {
    assert_linear_in_tenants(shapes::http_route);
}

#[test]
fn work_is_linear_for_the_certificates_of_one_ingress() {
    // The Ingress is one unit, which the renewal of any of its certificates runs again.
    assert_linear(
        SMALL,
        shapes::ingress_with_certificates,
        |_| vec![shapes::secret(0)],
        LINEAR,
    );
}

#[test]
fn a_label_renders_only_the_routes_that_it_concerns() {
    let selector = json!({ "matchLabels": { "tier": "gold" } });
    let policy =
        json!({ "name": "gold", "mode": "enforced", "namespace_selector": selector, "spec": { "cors": true } });
    let fixture = fixture().context(json!({ "platform_policies": [policy] }));
    let renderer = fixture.renderer();

    let [small, large] = [SMALL, 10 * SMALL].map(|size| {
        let mut cluster = Cluster::new(&fixture, &renderer);
        let mut objects: Vec<_> = (0..size).flat_map(shapes::team).collect();
        objects.extend((size..2 * size).flat_map(shapes::plain_ingress));
        objects.push(shapes::namespace("shop", &json!({})));
        cluster.fuel_after(&objects);
        cluster.fuel_after(&[]);

        let selecting = cluster.fuel_after(&[shapes::namespace("tenant-000", &json!({ "tier": "gold" }))]);
        let unrelated = cluster.fuel_after(&[shapes::namespace("shop", &json!({ "cost-centre": "7" }))]);
        (selecting, unrelated)
    });

    let figures = format!("{small:?}, and {large:?} for ten times as many");
    assert!(small.0 > small.1, "the policy has selected no route: {figures}");
    assert!(100 * large.0 <= CONSTANT * small.0, "other namespaces run: {figures}");
    assert!(100 * large.1 <= CONSTANT * small.1, "any label runs routes: {figures}");
}

fn fixture() -> Fixture {
    let libraries = ["ssl", "annotations", "haproxy-ingress", "gateway"];
    let libraries = libraries.map(|name| json!({ "name": name, "bundled": true }));
    Fixture(json!({ "libraryRefs": libraries }))
}

/// Checks a shape that repeats the objects of one tenant. The change adds another tenant.
fn assert_linear_in_tenants(tenant: fn(usize) -> Vec<Value>) {
    assert_linear(SMALL, |size| (0..size).flat_map(tenant).collect(), tenant, CONSTANT);
}

fn assert_linear(
    size: usize,
    objects: impl Fn(usize) -> Vec<Value>,
    change: impl Fn(usize) -> Vec<Value>,
    change_limit: u64,
) {
    let fixture = fixture();
    let renderer = fixture.renderer();
    let installation = Cluster::new(&fixture, &renderer).fuel_after(&[]);

    let [small, large] = [size, 10 * size].map(|size| {
        let mut cluster = Cluster::new(&fixture, &renderer);
        let cold = cluster.fuel_after(&objects(size)) - installation;
        // Units that depend on the first render's decisions may run once more.
        cluster.fuel_after(&[]);
        let change = cluster.fuel_after(&change(size));
        Work { cold, change }
    });

    let figures = format!("{small:?} for {size}, {large:?} for ten times as many");
    assert!(small.cold > 0 && small.change > 0, "no unit has run: {figures}");
    assert!(
        100 * large.cold <= LINEAR * small.cold,
        "a cold render grows faster than its input: {figures}"
    );
    assert!(
        100 * large.change <= change_limit * small.change,
        "one change grows with the other objects: {figures}"
    );
}

// === impl Cluster ===

impl<'a> Cluster<'a> {
    fn new(fixture: &Fixture, renderer: &'a Renderer) -> Self {
        let mut cluster = Self {
            renderer,
            store: Store::new(fixture.candidate().resources().unwrap()),
            memo: Memo::default(),
        };
        cluster.apply(&shapes::installation());
        cluster
    }

    fn apply(&mut self, objects: &[Value]) {
        let changes: Vec<_> = objects.iter().map(|object| RawChange::Upsert(raw(object))).collect();
        self.store.sync(&changes);
    }

    /// Applies the objects, and returns the fuel of the next render.
    fn fuel_after(&mut self, objects: &[Value]) -> u64 {
        self.apply(objects);
        let inputs = Inputs {
            snapshot: self.store.snapshot(),
            quarantined: Quarantined::default(),
            haproxy: MinorVersion::new(3, 4),
        };

        let counter = Arc::new(FuelCounter::default());
        self.memo.set_meter(Some(counter.clone()));
        let rendered = self.renderer.render(&inputs, &mut self.memo).unwrap();
        // A skipped object costs less than one that is served.
        assert_eq!(findings(&rendered), [] as [&str; 0]);
        counter.0.load(Ordering::Relaxed)
    }
}

// === impl FuelCounter ===

impl UnitMeter for FuelCounter {
    fn start(&self, _: Option<&ObjectRef>) -> bool {
        true
    }

    fn record_fuel(&self, _: Option<&ObjectRef>, fuel: u64) {
        self.0.fetch_add(fuel, Ordering::Relaxed);
    }
}
