//! The modes of rules, and rules about hosts.

use std::sync::atomic::{AtomicUsize, Ordering};

use haptic_model::{
    CHANGED_ROUTES_PATH, RuleException, RuleExceptions, RuleModes, ValidatorRules, ViolationScope, traits::Enforcement,
};

use super::*;

const NO_OBJECTS: [&str; 0] = [];

/// A validator that reads only the changed routes, and has the rules that `modes` names.
#[derive(Clone, Default)]
pub(super) struct NamedRules {
    modes: RuleModes,
    exceptions: Arc<RuleExceptions>,
    calls: Arc<AtomicUsize>,
    lines_read: Arc<AtomicUsize>,
}

impl NamedRules {
    pub(super) fn new(rules: &[(&str, Enforcement)]) -> Self {
        let by_rule = rules.iter().map(|(rule, mode)| ((*rule).to_owned(), *mode)).collect();
        Self {
            modes: RuleModes {
                by_rule,
                ..RuleModes::default()
            },
            ..Self::default()
        }
    }

    pub(super) fn except(self, scopes: impl IntoIterator<Item = ViolationScope>, end: Option<Now>) -> Self {
        let exceptions = scopes.into_iter().enumerate().map(|(index, scope)| RuleException {
            name: format!("exceptions[{index}]").into(),
            scope,
            end,
        });
        Self {
            exceptions: Arc::new(RuleExceptions::new(exceptions.collect())),
            ..self
        }
    }
}

pub(super) fn object_scope(object: &str) -> ViolationScope {
    ViolationScope {
        object: Some(object.to_owned()),
        ..ViolationScope::default()
    }
}

fn violates(rule: &str, route: &Value, all: &[(u32, Value)]) -> bool {
    let owner = &route["owner"];
    let is_older_rival = |(_, other): &(u32, Value)| {
        other["host"] == route["host"]
            && other["skipped"].is_null()
            && other["owner"]["name"].as_str() < owner["name"].as_str()
    };
    let forwards = route["action"] == "forward";
    match rule {
        "login" => forwards && route["access"]["login"].is_null(),
        "label" | "renamed" => owner["labels"]["public"].is_null(),
        "namespace" => owner["namespace"] != "shop",
        "one-object" => all.iter().any(is_older_rival),
        "service" => route["backends"].to_string().contains(r#""service":"next""#),
        _ => unreachable!("{rule}"),
    }
}

impl OutputValidators for NamedRules {
    fn validate_auxiliary(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        Vec::new()
    }

    fn validate_output(&self, files: &FileSet, now: Now) -> Vec<PluginReport> {
        let text = |path: &str| files.get(path).map(|file| str::from_utf8(&file.content).unwrap());
        let parse = |line| serde_json::from_str::<Value>(line).unwrap();
        let routes: Vec<(u32, Value)> = match text(CHANGED_ROUTES_PATH) {
            Some(changes) => {
                let numbered = changes.lines().map(|line| line.split_once(' ').unwrap());
                numbered
                    .map(|(number, line)| (number.parse().unwrap(), parse(line)))
                    .collect()
            }
            None => (1..).zip(text(ROUTES_PATH).unwrap().lines().map(parse)).collect(),
        };
        self.calls.fetch_add(1, Ordering::Relaxed);
        self.lines_read.fetch_add(routes.len(), Ordering::Relaxed);

        let silent = Rule {
            path: CONFIG_PATH,
            find: |_| Vec::new(),
        };
        let mut reports = silent.validate_output(files, now);
        for (line, route) in &routes {
            for rule in self.modes.by_rule.keys().filter(|rule| violates(rule, route, &routes)) {
                reports[0].errors.push(Diagnostic {
                    path: ROUTES_PATH.into(),
                    line: *line,
                    column: 1,
                    message: format!("is wrong (rule {rule})"),
                });
            }
        }
        reports
    }

    fn reads_routes(&self) -> bool {
        Rule::LOGIN.reads_routes()
    }

    fn rules(&self) -> Vec<ValidatorRules> {
        vec![ValidatorRules {
            plugin: "rule".into(),
            modes: self.modes.clone(),
            exceptions: Arc::clone(&self.exceptions),
        }]
    }
}

impl Installation {
    /// Runs a new process with other rules, which has only the objects and the stored state of this one.
    fn restarted(&self, rules: NamedRules, now: Now) -> Output {
        let mut memo = self.stored_memo();
        let pipeline = Pipeline::new(
            self.0.pipeline.renderer.clone(),
            Arc::new(rules),
            self.0.settings.check_budget,
        );
        let snapshot = self.0.store.lock().snapshot();
        pipeline
            .execute(&snapshot, HAPROXY, Exclusions::default(), &mut memo, now)
            .unwrap()
    }

    /// Returns the exceptions that the objects need.
    fn baseline(&self) -> Vec<ViolationScope> {
        let snapshot = self.0.store.lock().snapshot();
        let violations = self
            .0
            .pipeline
            .violations(&snapshot, HAPROXY, &mut Memo::default(), Now(0));
        violations
            .unwrap()
            .into_iter()
            .map(|violation| violation.scope)
            .collect()
    }
}

/// Returns `SEVERITY OBJECT RULE` for each violation.
fn violations(output: &Output) -> Vec<String> {
    let describe = |finding: &Finding| {
        Some(format!(
            "{:?} {} {}",
            finding.severity,
            finding.object.as_ref()?.name,
            finding.rule.as_ref()?
        ))
    };
    let mut described: Vec<_> = output.findings.iter().filter_map(describe).collect();
    described.sort();
    described
}

fn routes_to(output: &Output, backend: &str) -> bool {
    text(&output.rendered, "maps/path-prefix.map").contains(backend)
}

#[test]
fn a_baseline_admits_only_the_violations_that_it_was_written_for() {
    let rules = NamedRules::new(&[("login", Enforcement::Enforce), ("label", Enforcement::Enforce)]);
    let guarded = labelled(http_route("guarded", "GET", None), "public");
    let policy = gateway_policy(json!({ "basicAuthSecret": "users" }));
    let objects = [ingress("old", "/old", &[]), gateway(8000), policy.clone(), guarded];
    let without_exceptions = Installation::new(rules.clone());
    without_exceptions.apply(objects.clone());
    let baseline = without_exceptions.baseline();
    assert_eq!(
        json!(baseline),
        json!(["label", "login"].map(|rule| {
            json!({ "rule": rule, "object": "Ingress/shop/old", "host": "shop.test", "match": "prefix /old" })
        }))
    );

    let installation = Installation::new(rules.except(baseline, None));
    installation.apply(objects);
    assert_eq!(violations(&installation.execute()), NO_OBJECTS);
    assert_eq!(installation.baseline(), []);
    for (write, denied) in [
        (ingress("old", "/old", &[PASSWORD]), &[][..]),
        (labelled(ingress("old", "/old", &[]), "version"), &[]),
        (ingress("old", "/other", &[]), &["Ingress shop/old"]),
        (ingress("new", "/new", &[PASSWORD]), &["Ingress shop/new"]),
    ] {
        assert_eq!(installation.review("ingresses", &write), denied, "{write}");
    }

    installation.delete(&policy);
    let output = installation.execute();
    assert_eq!(violations(&output), ["Error guarded login"]);
    assert!(routes_to(&output, "shop_old_web"));
    assert_eq!(
        installation.review("ingresses", &labelled(ingress("new", "/new", &[PASSWORD]), "public")),
        NO_OBJECTS
    );
}

#[test]
fn each_rule_has_its_own_mode_and_an_exception_ends() {
    let exception = ViolationScope {
        rule: Some("login".to_owned()),
        ..object_scope("Ingress/shop/legacy")
    };
    let rules = NamedRules::new(&[("login", Enforcement::Enforce), ("label", Enforcement::Audit)]);
    let rules = rules.except([exception], Some(Now(100)));
    let installation = Installation::new(rules.clone());
    installation.apply([on_host("legacy")]);
    installation.execute();
    installation.apply([labelled(ingress("open", "/open", &[]), "public")]);
    let output = installation.execute();
    assert_eq!(violations(&output), ["Error open login", "Warning legacy label"]);
    assert_eq!(output.next_change, Some(Now(100)));

    for output in [
        installation.restarted(rules, Now(100)),
        installation.execute_at(Now(100)),
    ] {
        assert_eq!(violations(&output)[..2], ["Error legacy login", "Error open login"]);
        let end_of_reservation = Now(100 + haptic_render::RESERVATION_SECONDS);
        assert_eq!(output.next_change, Some(end_of_reservation));
    }
}

#[test]
fn an_exception_that_covers_nothing_gets_a_warning() {
    let unused = |output: Output| -> Vec<String> {
        let places = output.findings.iter().filter_map(|finding| finding.location.as_ref());
        places
            .map(|place| place.file.to_string())
            .filter(|name| name.starts_with("exceptions"))
            .collect()
    };
    let scopes = ["Ingress/shop/legacy", "Ingress/shop/misspelt"].map(object_scope);
    let installation = Installation::new(NamedRules::new(&[("label", Enforcement::Enforce)]).except(scopes, None));
    installation.apply([on_host("legacy")]);
    assert_eq!(unused(installation.execute()), ["exceptions[1]"]);

    installation.apply([labelled(on_host("other"), "public")]);
    assert_eq!(unused(installation.execute()), ["exceptions[1]"]);

    installation.apply([labelled(on_host("legacy"), "public")]);
    assert_eq!(unused(installation.execute()), ["exceptions[0]", "exceptions[1]"]);
}

#[test]
fn excepted_violations_are_not_read_again() {
    let scopes = (0..50).map(|number| object_scope(&format!("Ingress/shop/site-{number}")));
    let rules = NamedRules::new(&[("login", Enforcement::Enforce)]).except(scopes, None);
    let installation = Installation::new(rules.clone());
    installation.apply((0..50).map(|number| on_host(&format!("site-{number}"))));
    let first = installation.execute();

    rules.lines_read.store(0, Ordering::Relaxed);
    installation.apply([ingress("new", "/", &[PASSWORD])]);
    let output = installation.execute();
    assert!(output.rejected.is_empty() && first.rejected.is_empty());
    assert!(
        output.findings.iter().all(|finding| finding.object.is_some()),
        "{:?}",
        output.findings
    );
    assert_eq!(rules.lines_read.load(Ordering::Relaxed), 1);
}

#[test]
fn a_rejected_route_owns_no_host() {
    let rules = NamedRules::new(&[
        ("namespace", Enforcement::Enforce),
        ("one-object", Enforcement::Enforce),
    ]);
    let mut rival = ingress("a-rival", "/rival", &[]);
    rival["metadata"]["namespace"] = "rival".into();
    rival["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z".into();
    let mut own = ingress("own", "/", &[]);
    own["metadata"]["creationTimestamp"] = "2021-01-01T00:00:00Z".into();

    for is_known_before in [false, true] {
        let installation = Installation::new(rules.clone());
        installation.apply([rival.clone()]);
        if is_known_before {
            installation.execute();
            assert_eq!(installation.review("ingresses", &own), NO_OBJECTS);
        }

        installation.apply([own.clone()]);
        for _ in 0..3 {
            let output = installation.execute();
            assert_eq!(objects_with_errors(&output.findings), ["Ingress rival/a-rival"]);
            assert!(routes_to(&output, "shop_own_web"));
        }
    }
}

#[test]
fn a_rejected_canary_leaves_its_main_ingress() {
    let installation = Installation::new(NamedRules::new(&[("service", Enforcement::Enforce)]));
    let mut canary = ingress(
        "canary",
        "/",
        &[("haptic.rs/canary", "true"), ("haptic.rs/canary-weight", "50")],
    );
    canary["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] = "next".into();
    installation.apply([ingress("main", "/", &[]), canary]);

    let output = installation.execute();
    assert!(
        routes_to(&output, "shop_main_web") && !routes_to(&output, "next"),
        "{:#?}",
        output.findings
    );
}

#[test]
fn the_rounds_do_not_grow_with_the_rivals_for_a_path() {
    let calls = [3, 30].map(|count| {
        let rules = NamedRules::new(&[("label", Enforcement::Enforce)]);
        let installation = Installation::new(rules.clone());
        installation.apply((0..count).map(|number| ingress(&format!("rival-{number}"), "/", &[])));
        installation.apply([labelled(ingress("youngest", "/", &[]), "public")]);

        let output = installation.execute();
        assert_eq!(violations(&output).len(), count);
        assert!(routes_to(&output, "shop_youngest_web"));
        rules.calls.load(Ordering::Relaxed)
    });
    assert_eq!(calls[0], calls[1]);
}

#[test]
fn verdicts_after_any_edits_equal_those_of_a_new_process() {
    let mode = Enforcement::Enforce;
    for seed in 1..=3 {
        let rules = || NamedRules::new(&[("label", mode), ("one-object", mode), ("login", Enforcement::Audit)]);
        let installation = Installation::new(rules());
        let mut changes = random_changes(seed);
        installation.change(&[(); 8].map(|()| changes()));

        let mut steps_with_rejections = 0;
        for step in 0..40 {
            installation.change(&[changes()]);
            let output = installation.execute();
            let expected = installation.restarted(rules(), Now(0));
            assert_eq!(output.findings, expected.findings, "seed {seed}, step {step}");
            assert_eq!(
                output.rendered.plan.id, expected.rendered.plan.id,
                "seed {seed}, step {step}"
            );
            steps_with_rejections += usize::from(!output.rejected.is_empty());
        }
        assert!(steps_with_rejections > 10);
    }
}
