//! What a rejected route costs, and what a validator has to read.

use std::sync::atomic::{AtomicUsize, Ordering};

use haptic_model::CHANGED_ROUTES_PATH;

use super::*;

/// Rejects an open route without the label `public`, and any route but the first two of a host.
#[derive(Clone)]
struct HostRule {
    reads_changes: bool,
    max_bytes: u64,
    lines_read: Arc<AtomicUsize>,
}

impl HostRule {
    fn new(reads_changes: bool) -> Self {
        Self {
            reads_changes,
            max_bytes: u64::MAX,
            lines_read: Arc::default(),
        }
    }
}

impl OutputValidators for HostRule {
    fn validate_auxiliary(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        Vec::new()
    }

    fn validate_output(&self, files: &FileSet, now: Now) -> Vec<PluginReport> {
        let text = |path: &str| files.get(path).map(|file| str::from_utf8(&file.content).unwrap());
        let lines: Vec<(u32, &str)> = match text(CHANGED_ROUTES_PATH).filter(|_| self.reads_changes) {
            Some(changes) => {
                let numbered = changes.lines().map(|line| line.split_once(' ').unwrap());
                numbered.map(|(number, line)| (number.parse().unwrap(), line)).collect()
            }
            None => (1..).zip(text(ROUTES_PATH).unwrap().lines()).collect(),
        };
        self.lines_read.fetch_add(lines.len(), Ordering::Relaxed);
        let mut reports = Rule {
            path: CONFIG_PATH,
            find: |_| Vec::new(),
        }
        .validate_output(files, now);
        let mut counts = BTreeMap::<String, usize>::new();
        for (line, text) in lines {
            let count = counts
                .entry(serde_json::from_str::<Value>(text).unwrap()["host"].to_string())
                .or_default();
            *count += 1;
            let diagnostic = |message: &str| Diagnostic {
                path: ROUTES_PATH.into(),
                line,
                column: 1,
                message: message.into(),
            };
            reports[0]
                .errors
                .extend((Rule::LOGIN.find)(text).first().map(|_| diagnostic("no login")));
            reports[0]
                .warnings
                .extend((*count > 2).then(|| diagnostic("too many routes")));
        }
        reports
    }

    fn reads_routes(&self) -> bool {
        Rule::LOGIN.reads_routes()
    }

    fn route_options(&self) -> RouteListOptions {
        RouteListOptions {
            max_bytes: self.max_bytes,
            ..RouteListOptions::default()
        }
    }
}

fn findings_about<'a>(output: &'a Output, name: &str) -> Vec<&'a Finding> {
    output
        .findings
        .iter()
        .filter(|finding| finding.object.as_ref().is_some_and(|object| &*object.name == name))
        .collect()
}

#[test]
fn reading_only_the_changes_gives_the_result_of_a_new_run_that_reads_everything() {
    for seed in 1..=2 {
        let installation = Installation::new(HostRule::new(true));
        let mut changes = random_changes(seed);
        let mut steps_with_rejections = 0;
        for step in 0..70 {
            installation.change(&[changes()]);
            let output = installation.execute();

            let compiled = &installation.0;
            let renderer = compiled.pipeline.renderer.clone();
            let new = Pipeline::new(renderer, Arc::new(HostRule::new(false)), compiled.settings.check_budget);
            let snapshot = compiled.store.lock().snapshot();
            let mut memo = compiled.memo.lock().clone();
            let expected = new
                .execute(&snapshot, HAPROXY, Exclusions::default(), &mut memo, Now(0))
                .unwrap();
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

#[test]
fn a_change_beside_a_rejected_route_reads_and_renders_only_what_it_touches() {
    let rule = HostRule::new(true);
    let installation = Installation::new(rule.clone());
    installation.apply((0..100).map(|number| labelled(on_host(&format!("site-{number}")), "public")));
    installation.apply([
        tls_secret(),
        with_tls(ingress("open", "/", &[])),
        gateway(8000),
        http_route("open", "GET", None),
    ]);
    installation.execute();

    rule.lines_read.store(0, Ordering::Relaxed);
    installation.apply([labelled(on_host("new"), "public")]);
    let output = installation.execute();
    assert_eq!(
        objects_with_errors(&output.findings),
        ["HTTPRoute shop/open", "Ingress shop/open"]
    );
    // The new route and the two rejected ones, and in both calls the response for the other paths of `shop.test`.
    assert_eq!(rule.lines_read.load(Ordering::Relaxed), 5);
    let visited = installation.0.memo.lock().visited_units();
    assert!(visited < 20, "{visited} units were visited");

    installation.0.pipeline.routes.as_ref().unwrap().mark_all_routes();
    installation.execute();
    assert!(rule.lines_read.load(Ordering::Relaxed) > 100);
}

#[test]
fn a_rejected_match_costs_neither_its_siblings_nor_its_other_hosts() {
    let find =
        |line: &str| Vec::from_iter((line.contains(r#""host":"bad.test""#) && line.contains("/health")).then_some(0));
    for policy in [None, Some("login")] {
        let installation = Installation::new(Rule {
            path: ROUTES_PATH,
            find,
        });
        let mut route = http_route("admin", "GET", policy);
        route["spec"]["hostnames"] = json!(["bad.test", "edge.test"]);
        route["spec"]["rules"][0]["matches"] =
            json!([{ "path": { "value": "/admin" } }, { "path": { "value": "/health" } }]);
        installation.apply([gateway(8000), route, http_route("sibling", "GET", None)]);
        let output = installation.execute();

        let keys: Vec<_> = text(&output.rendered, "maps/routes.map")
            .lines()
            .map(str::to_owned)
            .collect();
        let has_route = |end: &str| keys.iter().any(|line| line.split(' ').next().unwrap().contains(end));
        assert!(
            ["bad.test|/admin", "edge.test|/admin", "edge.test|/health"]
                .into_iter()
                .all(has_route),
            "{keys:?}"
        );
        assert!(!has_route("bad.test|/health"), "{keys:?}");
        let closed = text(&output.rendered, "maps/closed-paths.map");
        assert_eq!(closed.trim(), policy.map_or("", |_| "shop|bad.test/health true"));
        let findings = findings_about(&output, "admin");
        assert!(
            matches!(&findings[..], [finding] if finding.location.is_none()),
            "{findings:?}"
        );
        assert_eq!(findings_about(&output, "sibling"), [] as [&Finding; 0]);
    }
}

#[test]
fn a_rejected_ingress_with_a_login_has_one_finding_although_its_replacement_is_rejected_too() {
    let installation = Installation::new(Rule {
        path: ROUTES_PATH,
        find: |line| Vec::from_iter(line.contains("/admin").then_some(0)),
    });
    installation.apply([ingress("admin", "/admin", &[PASSWORD])]);
    let output = installation.execute();
    let findings = findings_about(&output, "admin");
    assert!(
        matches!(&findings[..], [finding] if finding.location.is_none()),
        "{findings:?}"
    );
    assert_eq!(output.findings_with_rejections(), output.findings);
}

#[test]
fn objects_that_would_overflow_the_list_cost_only_themselves() {
    let installation = Installation::new(HostRule {
        max_bytes: 256 << 10,
        ..HostRule::new(true)
    });
    let with_label_bytes = |name: &str, bytes: usize| {
        let mut object = on_host(name);
        object["metadata"]["labels"] = json!({ "public": "x".repeat(bytes) });
        object
    };
    installation.apply([with_label_bytes("small", 1), with_label_bytes("huge", 40_000)]);
    assert_eq!(
        objects_with_errors(&installation.execute().findings),
        ["Ingress shop/huge"]
    );
    assert_eq!(
        installation.review("ingresses", &with_label_bytes("new", 40_000)),
        ["Ingress shop/new"]
    );
    assert_eq!(installation.review("ingresses", &with_label_bytes("new", 1)), [""; 0]);

    installation.apply((0..10).map(|number| with_label_bytes(&format!("large-{number}"), 30_000)));
    let output = installation.execute();
    assert_eq!(objects_with_errors(&output.findings).len(), 3, "{:?}", output.findings);
    assert_eq!(findings_about(&output, "small"), [] as [&Finding; 0]);
}
