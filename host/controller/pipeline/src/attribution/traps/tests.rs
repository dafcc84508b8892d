#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_model::{
    MinorVersion,
    traits::{Contract, FailurePolicy, Now, OutputValidators, PluginFailure},
};
use haptic_render::{Memo, Template};
use haptic_store::RawChange;
use parking_lot::Mutex;
use serde_json::json;

use super::*;
use crate::{
    execute::Pipeline,
    quarantine::Exclusions,
    testing::{candidate, compile_candidate, raw},
};

const UNIT: &str =
    "backend {{ item.metadata.name }}\n{{ map_entry('hosts.map', key=item.metadata.name ~ '.test', value='x') }}";

/// A validator that fails if a function of all files' text is true.
struct Failing {
    condition: Mutex<Condition>,
    kind: PluginFailureKind,
    /// The text of each call.
    calls: Mutex<Vec<String>>,
}

type Condition = fn(&str) -> bool;

impl Failing {
    fn new(kind: PluginFailureKind, condition: Condition) -> Arc<Self> {
        Arc::new(Self {
            condition: Mutex::new(condition),
            kind,
            calls: Mutex::default(),
        })
    }

    fn trapping(condition: Condition) -> Arc<Self> {
        Self::new(
            PluginFailureKind::Trap {
                message: "unreachable".to_owned(),
            },
            condition,
        )
    }
}

impl OutputValidators for Failing {
    fn validate_auxiliary(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        Vec::new()
    }

    fn validate_output(&self, files: &FileSet, _: Now) -> Vec<PluginReport> {
        let text: String = files
            .values()
            .map(|file| String::from_utf8_lossy(&file.content))
            .collect();
        let condition = *self.condition.lock();
        self.calls.lock().push(text.clone());
        vec![PluginReport {
            plugin: "rules".into(),
            contract: Contract::RenderedOutput,
            path: CONFIG_PATH.to_owned(),
            warnings: Vec::new(),
            errors: Vec::new(),
            failure: condition(&text).then(|| PluginFailure {
                backtrace: haptic_model::traits::PluginBacktrace::default(),
                plugin: "rules".into(),
                kind: self.kind.clone(),
            }),
            failure_policy: FailurePolicy::Fail,
            elapsed: Duration::ZERO,
        }]
    }
}

/// Returns a function that runs the pipeline on a hundred objects. That returns the ones with a finding, or `None` if the
/// whole render fails.
fn reconciler(validator: Arc<Failing>) -> impl FnMut() -> Option<String> {
    let mut candidate =
        candidate("global\n# {{ map_file('hosts.map') }}\n{{ render_each('unit', resources.services.list()) }}");
    candidate.templates.snippets.insert(
        "unit".into(),
        Template {
            name: "unit".into(),
            source: UNIT.into(),
        },
    );
    let compiled = compile_candidate(&candidate);
    let service = |number| {
        let metadata = json!({ "name": format!("s{number:02}"), "namespace": "shop" });
        RawChange::Upsert(raw(
            &json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata }),
        ))
    };
    let mut store = compiled.store.into_inner();
    store.sync(&(0..100).map(service).collect::<Vec<_>>());
    let pipeline = Pipeline {
        validators: validator,
        ..compiled.pipeline
    };
    let snapshot = store.snapshot();
    let mut memo = Memo::default();
    move || {
        let output = pipeline.execute(
            &snapshot,
            MinorVersion::new(3, 4),
            Exclusions::default(),
            &mut memo,
            Now(0),
        );
        let mut names: Vec<_> = output
            .ok()?
            .findings
            .into_iter()
            .map(|finding| finding.object.unwrap().name)
            .collect();
        names.sort();
        Some(names.join(" "))
    }
}

fn skipped(traps: Condition) -> Option<String> {
    reconciler(Failing::trapping(traps))()
}

#[test]
fn a_trap_costs_only_the_objects_that_cause_it() {
    assert_eq!(skipped(|text| text.contains("s42.test")).unwrap(), "s42");
    assert_eq!(
        skipped(|text| text.contains("backend s00") || text.contains("s99.test")).unwrap(),
        "s00 s99"
    );
}

#[test]
fn a_broken_plugin_removes_no_object() {
    assert_eq!(skipped(|_| true), None);
    assert_eq!(skipped(|text| text.contains(".test")), None);
    assert_eq!(skipped(|text| text.matches(".test").count() > 10), None);
}

#[test]
fn any_number_of_trapping_objects_is_isolated() {
    let names = skipped(|text| text.matches(".test").count() > usize::from(text.contains("s07.test"))).unwrap();
    assert_eq!((names.split(' ').count(), names.contains("s07")), (99, false));
}

#[test]
fn a_known_trap_is_reproduced_without_a_search() {
    let validator = Failing::trapping(|text| text.contains("s42.test") || text.contains("s77.test"));
    let mut reconcile = reconciler(validator.clone());
    assert_eq!(reconcile().unwrap(), "s42 s77");
    validator.calls.lock().clear();
    assert_eq!(reconcile().unwrap(), "s42 s77");
    let objects: Vec<_> = validator
        .calls
        .lock()
        .iter()
        .map(|text| text.matches(".test").count())
        .collect();
    // The whole output, the output without the suspects, and the render that is published.
    assert_eq!(
        objects.into_iter().filter(|count| *count > 1).collect::<Vec<_>>(),
        [100, 98, 98]
    );

    *validator.condition.lock() = |text| text.contains("s42.test") || text.contains("s03.test");
    assert_eq!(reconcile().unwrap(), "s03 s42", "no verdict is remembered");
    *validator.condition.lock() = |_| false;
    assert_eq!(reconcile().unwrap(), "");
}

#[test]
fn a_timeout_costs_only_the_object_that_causes_it() {
    let timing_out =
        |limit_ms, condition: Condition| reconciler(Failing::new(PluginFailureKind::Timeout { limit_ms }, condition))();
    assert_eq!(timing_out(100, |text| text.contains("s42.test")).unwrap(), "s42");
    assert_eq!(
        timing_out(100, |text| text.matches(".test").count() > 60),
        None,
        "the output is too large"
    );
    assert_eq!(
        timing_out(30_000, |text| text.contains("s42.test")),
        None,
        "the search is too slow"
    );
}
