//! `--profile` and `--trace-templates`, which repeat a render with instrumented templates.

use std::{cmp::Reverse, collections::BTreeMap, fmt::Write as _, sync::Arc, time::Duration};

use clap::Args;
use haptic_command::{
    offline::{self, Prepared},
    output,
};
use haptic_pipeline::{execute::Pipeline, quarantine::Exclusions, validation_tests::TestRun};
use haptic_render::{Memo, Renderer, Span, Tracer};

#[derive(Args, Debug)]
pub(super) struct ProfileOptions {
    /// Print the time that each template takes to render the manifests, or the fixtures of each --test
    #[arg(long)]
    profile: bool,
    /// Print the templates that run for the manifests, or for the fixtures of each --test, as a tree
    #[arg(long)]
    trace_templates: bool,
}

/// The sum of one template's spans.
#[derive(Default)]
struct Totals {
    runs: usize,
    own: Duration,
    total: Duration,
}

impl ProfileOptions {
    /// Prints the requested reports to standard error. The validation has already reported the errors of these renders.
    pub(super) fn print(&self, run: &TestRun<'_>, tests: &[String], prepared: &Prepared) {
        if !self.profile && !self.trace_templates {
            return;
        }
        let tracer = Tracer::default();
        let mut candidate = run.candidate.clone();
        candidate.templates.tracer = Some(tracer.clone());
        let renderer = match Renderer::compile(candidate.templates.clone(), run.plugins.clone()) {
            Ok(renderer) => Arc::new(renderer),
            Err(findings) => return offline::print_findings(&findings),
        };
        if tests.is_empty() {
            let pipeline = Pipeline {
                renderer: Arc::clone(&renderer),
                ..prepared.pipeline()
            };
            let snapshot = prepared.store.snapshot();
            let _ = pipeline.execute(
                &snapshot,
                run.haproxy,
                Exclusions::default(),
                &mut Memo::default(),
                run.now,
            );
            self.report("the manifests", &tracer.take());
        }
        let run = TestRun {
            candidate: &candidate,
            renderer,
            plugins: run.plugins.clone(),
            ..*run
        };
        for test in tests {
            run.render_fixtures(test);
            self.report(&format!("test {test}"), &tracer.take());
        }
    }

    fn report(&self, subject: &str, spans: &[Span]) {
        if self.trace_templates {
            output::print_error(&format!("=== trace of {subject}\n{}", tree(spans)));
        }
        if self.profile {
            output::print_error(&format!("=== profile of {subject}\n{}", table(spans)));
        }
    }
}

/// Formats one line per span. The object is named only where its unit starts.
fn tree(spans: &[Span]) -> String {
    let mut text = String::new();
    let mut parents: Vec<&Span> = Vec::new();
    for span in spans {
        parents.truncate(span.depth);
        let _ = write!(
            text,
            "{:9.3} ms  {}{}",
            milliseconds(span.total),
            "  ".repeat(span.depth),
            span.template
        );
        if let Some(object) = span
            .object
            .as_ref()
            .filter(|_| parents.last().is_none_or(|parent| parent.object.is_none()))
        {
            let _ = write!(text, " for {object}");
        }
        text.push_str(if span.failed { " (failed)\n" } else { "\n" });
        parents.push(span);
    }
    text
}

/// Formats one line per template, with the highest own time first.
fn table(spans: &[Span]) -> String {
    let mut templates: BTreeMap<&str, Totals> = BTreeMap::new();
    for span in spans {
        let totals = templates.entry(&span.template).or_default();
        totals.runs += 1;
        totals.own += span.own;
        totals.total += span.total;
    }
    let mut rows: Vec<_> = templates.into_iter().collect();
    rows.sort_by_key(|(_, totals)| Reverse(totals.own));
    let mut text = String::from("   own ms  total ms     runs  template\n");
    for (template, Totals { runs, own, total }) in rows {
        let _ = writeln!(
            text,
            "{:9.3} {:9.3} {runs:8}  {template}",
            milliseconds(own),
            milliseconds(total)
        );
    }
    text
}

fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}
