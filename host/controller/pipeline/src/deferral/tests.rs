#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_render::Template;
use haptic_store::RawChange;
use serde_json::{Value, json};

use super::*;
use crate::{
    clock::WallClock,
    quarantine::Exclusions,
    testing::{candidate, compile_candidate, raw},
};

const HAPROXY: MinorVersion = MinorVersion::new(3, 2);

/// Has no budget, so a namespace may render one unit while others wait.
struct Fixture {
    compiled: Arc<CompiledConfig>,
    deferrals: Deferrals,
}

impl Fixture {
    /// Returns a fixture in which the namespace `heavy` is deferred.
    fn new() -> Self {
        let mut candidate = candidate("global\n{{ render_each('line', resources.services.list()) }}");
        let line = Template {
            name: "line".into(),
            source: "# {{ item.spec.version }}\n".into(),
        };
        candidate.templates.snippets.insert("line".to_owned(), line);
        let mut fixture = Self {
            compiled: Arc::new(compile_candidate(&candidate)),
            deferrals: Deferrals::new(Duration::ZERO),
        };
        fixture.render(&[("light", "a")], 1);
        fixture.render(&[("heavy", "a"), ("heavy", "b"), ("light", "a")], 2);
        assert_eq!(fixture.deferrals.namespaces().join(" "), "heavy");
        fixture
    }

    /// Stores these Services and renders. Returns the number of units that were not reused.
    fn render(&mut self, services: &[(&str, &str)], version: u32) -> u64 {
        for (namespace, name) in services {
            self.store(namespace, name, &json!({ "version": version }));
        }
        let pipeline = &self.compiled.pipeline;
        let mut memo = self.compiled.memo.lock();
        let (_, result) = self.deferrals.render(&self.compiled, &mut memo, |snapshot, memo| {
            pipeline.execute(
                snapshot,
                HAPROXY,
                Exclusions::default(),
                memo,
                WallClock::fixed(0).now(),
            )
        });
        result.unwrap();
        memo.hits_and_misses().1
    }

    fn store(&self, namespace: &str, name: &str, spec: &Value) {
        let metadata = json!({ "namespace": namespace, "name": name });
        let service = json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec });
        self.compiled.store.lock().sync(&[RawChange::Upsert(raw(&service))]);
    }

    /// Stores an object that refers to a parent.
    fn attach(&self, namespace: &str, name: &str, parent: &Value) {
        self.store(namespace, name, &json!({ "version": 9, "parentRefs": [parent] }));
    }

    /// Returns the version of an object in the last render.
    fn rendered_version(&self, namespace: &str, name: &str) -> Option<i64> {
        let snapshot = self.deferrals.base.as_ref().unwrap();
        let object = snapshot.get_single("services", &[namespace, name]).unwrap()?;
        object.at(&["spec", "version"])?.as_i64()
    }

    fn prepare(&mut self) -> Preparation {
        self.deferrals
            .next_preparation()
            .unwrap()
            .run(&Quarantine::default(), HAPROXY, || false)
    }
}

#[test]
fn a_deferred_namespace_makes_no_other_one_wait() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.render(&[("light", "a"), ("light", "b")], 3), 2);
    assert_eq!(fixture.deferrals.namespaces().join(" "), "heavy");
}

#[test]
fn the_background_repeats_the_work_of_other_renders() {
    let mut fixture = Fixture::new();
    let outdated = fixture.prepare();
    fixture.render(&[("light", "a")], 3);
    fixture.deferrals.complete(outdated);
    fixture.render(&[], 0);
    assert!(fixture.deferrals.contains("heavy"));

    let current = fixture.prepare();
    fixture.deferrals.complete(current);
    assert_eq!(fixture.render(&[], 0), 0);
    assert!(!fixture.deferrals.contains("heavy"));
}

#[test]
fn other_changes_do_not_starve_a_deferred_namespace() {
    let mut fixture = Fixture::new();
    for run in 0..MAX_PREPARATIONS {
        let preparation = fixture.prepare();
        fixture.render(&[("light", "a")], 3 + u32::from(run));
        fixture.deferrals.complete(preparation);
    }
    fixture.render(&[], 0);
    assert!(!fixture.deferrals.contains("heavy"));
}

#[test]
fn a_change_does_not_overtake_a_namespace_that_it_refers_to() {
    let mut fixture = Fixture::new();
    fixture.attach("tenant", "route", &json!({ "namespace": "heavy", "name": "a" }));
    fixture.attach("other", "route", &json!({ "namespace": "light", "name": "a" }));
    fixture.render(&[], 0);
    assert_eq!(fixture.rendered_version("tenant", "route"), None);
    assert_eq!(fixture.rendered_version("other", "route"), Some(9));
    assert_eq!(fixture.deferrals.namespaces().join(" "), "heavy tenant");

    // Further changes defer the parent's namespace again, but do not starve the route.
    let preparation = fixture.prepare();
    fixture.deferrals.complete(preparation);
    fixture.render(&[("heavy", "a"), ("heavy", "b"), ("light", "a")], 3);
    assert_eq!(fixture.rendered_version("heavy", "a"), Some(2));
    assert_eq!(fixture.rendered_version("tenant", "route"), Some(9));
}

#[test]
fn a_reference_is_followed_through_an_unchanged_object() {
    let mut fixture = Fixture::new();
    fixture.attach("team", "listeners", &json!({ "namespace": "heavy", "name": "a" }));
    fixture.deferrals.clear();
    fixture.render(&[], 0);

    fixture.attach("tenant", "route", &json!({ "namespace": "team", "name": "listeners" }));
    fixture.render(&[("heavy", "a"), ("heavy", "b"), ("team", "pods")], 3);
    assert_eq!(fixture.rendered_version("tenant", "route"), None);
    assert_eq!(fixture.rendered_version("team", "pods"), Some(3));
}

#[test]
fn a_deferred_namespace_is_prepared_with_those_that_it_refers_to() {
    let mut fixture = Fixture::new();
    fixture.attach("heavy", "route", &json!({ "namespace": "edge", "name": "a" }));
    fixture.render(&[("edge", "a"), ("edge", "b"), ("light", "a")], 3);
    assert_eq!(fixture.deferrals.namespaces().join(" "), "heavy edge");

    let preparation = fixture.prepare();
    fixture.deferrals.complete(preparation);
    fixture.render(&[], 0);
    assert_eq!(fixture.rendered_version("heavy", "route"), Some(9));
    assert_eq!(fixture.rendered_version("edge", "b"), Some(3));
}
