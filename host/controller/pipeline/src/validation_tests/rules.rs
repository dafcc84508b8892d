//! The tests of a validator's rules: manifests, with the rules that they violate.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use haptic_api::{AssertionType, RuleTest};
use haptic_model::{SourceLocation, traits::OutputValidators as _};
use haptic_render::{Inputs, Memo, Quarantined};
use haptic_store::{RawChange, RawObject, Store};

use super::{AssertionResult, TestResult, TestRun, TestSelection};
use crate::{attribution::validators::ValidatedOutput, execute::Pipeline};

impl TestRun<'_> {
    pub(super) fn run_rule_tests(&self, selection: &TestSelection) -> Vec<TestResult> {
        let mut results = Vec::new();
        for validator in &self.candidate.validators {
            for (index, test) in validator.tests.iter().enumerate() {
                let own_name = test.name.clone().unwrap_or_else(|| format!("tests[{index}]"));
                let name = format!("{}/{own_name}", validator.plugin);
                if selection.includes(&name) {
                    results.push(to_result(name, self.run_rule_test(&validator.plugin, test)));
                }
            }
        }
        results
    }

    fn run_rule_test(&self, plugin: &str, test: &RuleTest) -> Result<(), String> {
        let violated = self.violated_rules(plugin, test)?;
        let expected: BTreeSet<_> = test.violates.iter().cloned().collect();
        if violated == expected {
            return Ok(());
        }

        let list = |rules: &BTreeSet<String>| haptic_util::join(rules, ", ");
        Err(format!(
            "the manifests violate [{}], but `violates` is [{}]",
            list(&violated),
            list(&expected)
        ))
    }

    fn violated_rules(&self, plugin: &str, test: &RuleTest) -> Result<BTreeSet<String>, String> {
        let inputs = Inputs {
            snapshot: self.store_with(test)?.snapshot(),
            quarantined: Quarantined::default(),
            haproxy: self.haproxy,
        };
        let rendered = self.renderer.render(&inputs, &mut Memo::default());
        let rendered = rendered.map_err(|error| haptic_util::join(&error.findings, "; "))?;

        let pipeline = Pipeline::new(
            self.renderer.clone(),
            self.plugins.clone(),
            self.candidate.settings.check_budget,
        );
        let routes = pipeline
            .route_list(&rendered, &inputs.snapshot)
            .map_err(|error| error.to_string())?;
        if routes
            .as_ref()
            .is_some_and(|list| list.lines().iter().all(|line| line.object().is_none()))
        {
            let causes = rendered.findings.iter().filter(|finding| finding.object.is_some());
            let causes: String = causes.map(|finding| format!("; {finding}")).collect();
            return Err(format!(
                "the manifests have no route; add their IngressClass, or their GatewayClass and Gateway{causes}"
            ));
        }

        let output = ValidatedOutput {
            rendered: &rendered,
            renderer: &self.renderer,
            routes: routes.as_deref(),
        };
        let reports = self.plugins.validate_output(&output.files(), self.now);
        let report = reports.iter().find(|report| *report.plugin == *plugin);
        let report = report.ok_or("the plugin has no rendered-output validator")?;
        if let Some(failure) = &report.failure {
            return Err(failure.to_string());
        }
        Ok(report
            .errors
            .iter()
            .map(|error| error.rule().unwrap_or(&error.message).to_owned())
            .collect())
    }

    fn store_with(&self, test: &RuleTest) -> Result<Store, String> {
        let mut changes = Vec::new();
        for (index, manifest) in test.manifests.iter().enumerate() {
            let source = SourceLocation {
                file: format!("manifests[{index}]").into(),
                line: 0,
                column: 0,
            };
            let mut manifest = manifest.clone();
            let namespace = haptic_store::default_namespace(&mut manifest);
            let object = namespace.and_then(|namespace| RawObject::new(&manifest, &namespace, source));
            let object =
                object.ok_or_else(|| format!("manifests[{index}] needs apiVersion, kind and metadata.name"))?;
            changes.push(RawChange::Upsert(Arc::new(object)));
        }

        let mut resources = self.resources.to_vec();
        for resource in &mut resources {
            resource.namespaces.clear();
        }
        let mut store = Store::new(resources);
        store.sync(&changes);
        Ok(store)
    }
}

fn to_result(test_name: String, outcome: Result<(), String>) -> TestResult {
    let passed = outcome.is_ok();
    let assertion = AssertionResult {
        kind: AssertionType::Equals,
        description: Some("the violated rules".to_owned()),
        passed,
        error: outcome.err(),
        skipped: None,
        target: None,
        target_size: None,
        target_preview: None,
    };
    TestResult {
        test_name,
        description: None,
        passed,
        duration: Duration::ZERO,
        render_error: None,
        assertions: vec![assertion],
        rendered: BTreeMap::new(),
    }
}
