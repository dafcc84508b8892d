#![allow(clippy::unwrap_used, reason = "tests")]

use std::{sync::Arc, time::Duration};

use haptic_model::{
    MinorVersion,
    traits::{Contract, FailurePolicy, Now, OutputValidators, PluginFailure},
};
use haptic_render::{Memo, Template};
use haptic_store::RawChange;
use serde_json::json;

use super::*;
use crate::{
    execute::Pipeline,
    quarantine::Exclusions,
    testing::{candidate, compile_candidate, raw},
};

const UNIT: &str =
    "backend {{ item.metadata.name }}\n{{ map_entry('hosts.map', key=item.metadata.name ~ '.test', value='x') }}";

/// A validator that traps if a function of all files' text is true.
struct Trapping(fn(&str) -> bool);

impl OutputValidators for Trapping {
    fn validate_auxiliary(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        Vec::new()
    }

    fn validate_output(&self, files: &FileSet, _: Now) -> Vec<PluginReport> {
        let text: String = files.values().map(|file| String::from_utf8_lossy(&file.content)).collect();
        let kind = PluginFailureKind::Trap { message: "unreachable".to_owned() };
        vec![PluginReport {
            plugin: "rules".into(),
            contract: Contract::RenderedOutput,
            path: CONFIG_PATH.to_owned(),
            warnings: Vec::new(),
            errors: Vec::new(),
            failure: self.0(&text).then(|| PluginFailure { plugin: "rules".into(), kind }),
            failure_policy: FailurePolicy::Fail,
            elapsed: Duration::ZERO,
        }]
    }
}

/// Returns the objects with a finding among a hundred, or `None` if the whole render fails.
fn skipped(traps: fn(&str) -> bool) -> Option<String> {
    let mut candidate =
        candidate("global\n# {{ map_file('hosts.map') }}\n{{ render_each('unit', resources.services.list()) }}");
    candidate.templates.snippets.insert("unit".into(), Template { name: "unit".into(), source: UNIT.into() });
    let compiled = compile_candidate(&candidate);
    let service = |number| {
        let metadata = json!({ "name": format!("s{number:02}"), "namespace": "shop" });
        RawChange::Upsert(raw(&json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata })))
    };
    let mut store = compiled.store.into_inner();
    store.sync(&(0..100).map(service).collect::<Vec<_>>());
    let pipeline = Pipeline { validators: Arc::new(Trapping(traps)), ..compiled.pipeline };
    let output = pipeline.execute(
        &store.snapshot(),
        MinorVersion::new(3, 4),
        Exclusions::default(),
        &mut Memo::default(),
        Now(0),
    );
    let mut names: Vec<_> = output.ok()?.findings.into_iter().map(|finding| finding.object.unwrap().name).collect();
    names.sort();
    Some(names.join(" "))
}

#[test]
fn a_trap_costs_only_the_objects_that_cause_it() {
    assert_eq!(skipped(|text| text.contains("s42.test")).unwrap(), "s42");
    assert_eq!(skipped(|text| text.contains("backend s00") || text.contains("s99.test")).unwrap(), "s00 s99");
}

#[test]
fn a_broken_plugin_removes_no_object() {
    assert_eq!(skipped(|_| true), None);
    assert_eq!(skipped(|text| text.contains(".test")), None);
    assert_eq!(skipped(|text| text.matches(".test").count() > 10), None);
}
