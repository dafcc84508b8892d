//! Counts the work of a review.

use haptic_model::traits::{Now, OutputValidators, PluginReport};
use haptic_pipeline::quarantine::Exclusions;

use super::*;

#[derive(Default)]
struct CountingValidators(AtomicUsize);

impl OutputValidators for CountingValidators {
    fn validate_auxiliary(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        self.0.fetch_add(1, Ordering::SeqCst);
        Vec::new()
    }

    fn validate_output(&self, files: &FileSet, now: Now) -> Vec<PluginReport> {
        self.validate_auxiliary(files, now)
    }
}

#[test]
#[ignore = "make test"]
fn repeated_write_reaches_haproxy_and_the_validators_again() {
    let validators = Arc::new(CountingValidators::default());
    let mut compiled = compiled(&[secret("key"), service("web", "deny")]);
    compiled.pipeline.validators = validators.clone();
    let fixture = Fixture::from_config(compiled, FakeApiServer::default(), &[]);
    let work = || (fixture.checks(), validators.0.load(Ordering::SeqCst));
    let proposal = write(&with(service("new", "deny"), "/spec/note", "a warning"));
    let first = fixture.review_one(proposal.clone());
    assert_eq!(
        (allowed(&first).len(), work()),
        (1, (1, 2)),
        "only the state after the write is validated"
    );
    assert_eq!((fixture.review_one(proposal), work()), (first, (2, 4)));
    allowed(&fixture.review_one(write(&service("new", "allow"))));
    assert_eq!(work(), (3, 6));
}

#[test]
#[ignore = "make test"]
fn rejected_output_is_checked_every_time() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    for checks in [2, 4] {
        denied(&fixture.review_one(write(&service("bad", "nonsense"))));
        assert_eq!(fixture.checks(), checks, "both states are checked");
    }
}

#[test]
#[ignore = "make test"]
fn review_reuses_the_units_that_reconciliations_rendered() {
    let fixture = Fixture::new(&[secret("key"), service("web", "deny")]);
    let admission = &fixture.admission;
    let compiled = fixture.admission.compiled.get();
    assert!(admission.memo.lock().is_none());
    allowed(&fixture.review_one(write(&service("first", "deny"))));

    let added: Vec<_> = (0..20)
        .map(|number| RawChange::Upsert(raw(&service(&format!("app-{number}"), "deny"))))
        .collect();
    compiled.store.lock().sync(&added);
    let snapshot = compiled.store.lock().snapshot();
    let reconcile = || {
        let haproxy = (admission.haproxy)();
        let memo = &mut compiled.memo.lock();
        compiled
            .pipeline
            .execute(&snapshot, haproxy, Exclusions::default(), memo, Now(0))
            .unwrap()
    };
    let reconciled = reconcile();
    admission.release_memo();
    allowed(&fixture.review_one(write(&service("second", "deny"))));

    let inputs = haptic_render::Inputs {
        snapshot: snapshot.clone(),
        quarantined: Exclusions::default().quarantined,
        haproxy: (admission.haproxy)(),
    };
    let reviewed = compiled
        .pipeline
        .renderer
        .render(&inputs, admission.memo.lock().as_mut().unwrap())
        .unwrap();
    let is_shared = |rendered: &haptic_model::Rendered| {
        let [ours, theirs] =
            [rendered, &reconciled.rendered].map(|render| &render.sources.files["haproxy.cfg"].origins);
        let pairs = ours.iter().zip(theirs);
        pairs
            .filter(|(ours, theirs)| ours.unit.is_some() && Arc::ptr_eq(ours, theirs))
            .count()
    };
    assert!(
        is_shared(&reviewed) >= 21,
        "admission rendered the stored objects itself"
    );
    assert_eq!(
        reconcile().timing.units_rendered,
        0,
        "a review leaves the reconciliations' memo unchanged"
    );
}
