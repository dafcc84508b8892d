//! Evaluates the assertions on the text of a render.

use std::{collections::BTreeMap, sync::Arc};

use haptic_api::{Assertion, AssertionType, ValidationTest};
use haptic_config::merge_values;
use haptic_model::{CONFIG_PATH, Declarations, File, FileKind, FileSet, Finding, Rendered};
use haptic_render::{Inputs, Memo, Quarantined, Renderer};
use haptic_store::{HttpAccess, HttpContents, JsonPath, Snapshot, Store};
use regex::Regex;
use serde_json::{Map, Value, json};

use crate::{
    execute::Pipeline,
    redact::has_private_key,
    validation_tests::{AssertionResult, TestRun, declared},
};

/// The target that holds the error message of a failed render.
const RENDERING_ERROR: &str = "rendering_error";
const PREVIEW_CHARACTERS: usize = 200;
const FIXTURES_HINT: &str = "a test sees only its fixtures, so add the objects that this template reads to \
    validationTests._global.fixtures; otherwise check the spelling";

/// The render of one test, against which its assertions are evaluated.
pub(super) struct Subject<'a> {
    run: &'a TestRun<'a>,
    renderer: Arc<Renderer>,
    extra_context: Value,
    snapshot: Arc<Snapshot>,
    outcome: Result<Rendered, String>,
}

/// The text that an assertion examines.
struct AssertedText {
    text: String,
    quoting: Quoting,
}

/// Whether results may quote a text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Quoting {
    Allowed,
    /// The text is a certificate file, a sensitive file, or another file with a private key.
    Withheld,
}

// === impl Quoting ===

impl Quoting {
    fn for_file(file: &File) -> Self {
        if file.sensitive || file.kind == FileKind::Cert || has_private_key(&String::from_utf8_lossy(&file.content)) {
            Self::Withheld
        } else {
            Self::Allowed
        }
    }
}

// === impl Subject ===

impl<'a> Subject<'a> {
    pub(super) fn render(run: &'a TestRun<'a>, test: &ValidationTest) -> Self {
        let mut resources = run.resources.to_vec();
        if !test.use_deployment_watch_scopes {
            for resource in &mut resources {
                resource.namespaces.clear();
            }
        }
        let (snapshot, findings) = Store::fixture(resources, &test.fixtures);
        let urls = test
            .http_resources
            .iter()
            .map(|fixture| (fixture.url.clone(), fixture.content.as_str().into()));
        let snapshot = Arc::new(snapshot.with_http(HttpContents::new(HttpAccess::Fixtures(Arc::new(urls.collect())))));
        let mut templates = run.candidate.templates.clone();
        let mut subject = Self {
            run,
            renderer: run.renderer.clone(),
            extra_context: templates.extra_context.clone(),
            snapshot,
            outcome: Err(String::new()),
        };
        if !findings.is_empty() {
            let messages: Vec<_> = findings.iter().map(ToString::to_string).collect();
            subject.outcome = Err(messages.join("; "));
            return subject;
        }
        if test.current_config.is_some() {
            let message = "currentConfig has no effect, because no template function reads it";
            subject.outcome = Err(message.to_owned());
            return subject;
        }
        if !test.extra_context.is_empty() {
            if let Value::Object(context) = &mut templates.extra_context {
                merge_values(context, test.extra_context.clone());
            }
            subject.extra_context = templates.extra_context.clone();
            match Renderer::compile(templates, run.plugins.clone()) {
                Ok(renderer) => subject.renderer = Arc::new(renderer),
                Err(findings) => {
                    let messages: Vec<_> = findings.iter().map(ToString::to_string).collect();
                    subject.outcome = Err(messages.join("; "));
                    return subject;
                }
            }
        }
        subject.outcome = subject.render_once();
        subject
    }

    pub(super) fn rendered(&self) -> Result<&Rendered, &String> {
        self.outcome.as_ref()
    }

    pub(super) fn render_error(&self) -> Option<String> {
        self.outcome.as_ref().err().cloned()
    }

    /// Returns the rendered files by path, except those that may contain private keys.
    pub(super) fn texts(&self) -> BTreeMap<String, String> {
        let Ok(Rendered { files, .. }) = &self.outcome else {
            return BTreeMap::new();
        };
        let shown = files
            .values()
            .filter(|file| Quoting::for_file(file) == Quoting::Allowed);
        shown
            .map(|file| {
                (
                    file.path.to_string(),
                    String::from_utf8_lossy(&file.content).into_owned(),
                )
            })
            .collect()
    }

    pub(super) fn evaluate(&self, assertion: &Assertion) -> AssertionResult {
        if assertion.request.is_some() || assertion.backend_response.is_some() || assertion.expect.is_some() {
            let message = "`request`, `backendResponse` and `expect` need `type: request`";
            return AssertionResult::from_outcome(assertion, Err(message.to_owned()));
        }
        let targets_text = matches!(
            assertion.kind,
            AssertionType::Contains
                | AssertionType::NotContains
                | AssertionType::Equals
                | AssertionType::MatchCount
                | AssertionType::MatchOrder
        );
        let target = targets_text.then(|| assertion.target.clone().unwrap_or_else(|| CONFIG_PATH.to_owned()));
        let text = target.as_deref().map(|target| self.text(target));
        let outcome = match (&text, assertion.kind) {
            (Some(Err(error)), _) => Err(error.clone()),
            (Some(Ok(text)), _) => evaluate_text(assertion, text),
            (None, AssertionType::HaproxyValid) => self.haproxy_valid(),
            (None, AssertionType::Deterministic) => self.deterministic(),
            (None, _) => self.jsonpath(assertion),
        };
        let shown = text
            .and_then(Result::ok)
            .filter(|target| target.quoting == Quoting::Allowed)
            .map(|target| target.text);
        AssertionResult {
            target,
            target_size: shown.as_ref().map(String::len),
            target_preview: shown.map(|text| text.chars().take(PREVIEW_CHARACTERS).collect()),
            ..AssertionResult::from_outcome(assertion, outcome)
        }
    }

    /// Returns the text of a target. An unknown target is an error, because a fallback would let `not_contains` pass on
    /// a typo.
    fn text(&self, target: &str) -> Result<AssertedText, String> {
        if target == RENDERING_ERROR {
            let error = self.render_error().map(|text| AssertedText {
                text,
                quoting: Quoting::Allowed,
            });
            return error.ok_or_else(|| "the render did not fail, so there is no rendering_error".to_owned());
        }
        if declared::is_target(target) {
            let text = declared::text(self.declarations()?, target)?;
            let quoting = if has_private_key(&text) {
                Quoting::Withheld
            } else {
                Quoting::Allowed
            };
            return Ok(AssertedText { text, quoting });
        }
        let path = match target.split_once(':') {
            None if target == CONFIG_PATH => CONFIG_PATH.to_owned(),
            Some(("map", name)) => format!("maps/{name}"),
            Some(("file", name)) => format!("general/{name}"),
            Some(("cert" | "crt-list", name)) => format!("ssl/{name}"),
            _ => {
                return Err(format!(
                    "unknown target `{target}`; use haproxy.cfg, map:NAME, file:NAME, cert:NAME, crt-list:NAME, \
                     status:RESOURCE/NAMESPACE/NAME, resource:RESOURCE/NAMESPACE/NAME, statuses, resources or \
                     rendering_error"
                ));
            }
        };
        let files = &self.outcome.as_ref().map_err(String::clone)?.files;
        match files.get(path.as_str()) {
            Some(file) => Ok(AssertedText {
                text: String::from_utf8_lossy(&file.content).into_owned(),
                quoting: Quoting::for_file(file),
            }),
            None => Err(format!("the render has no `{target}`; it has {}", names(files))),
        }
    }

    fn declarations(&self) -> Result<&Declarations, String> {
        self.outcome
            .as_ref()
            .map(|rendered| &rendered.declarations)
            .map_err(String::clone)
    }

    fn haproxy_valid(&self) -> Result<(), String> {
        let run = self.run;
        let check_budget = run.candidate.settings.check_budget;
        let pipeline = Pipeline::new(self.renderer.clone(), run.plugins.clone(), check_budget);
        let output = pipeline
            .execute_strict(
                &self.snapshot,
                run.haproxy,
                run.checker,
                run.now,
                &mut Memo::default(),
                run.cancelled,
            )
            .map_err(|error| error.to_string())?;
        match output.rejected.first() {
            // In production the object would be skipped, but a test's fixtures are expected to be valid.
            Some(rejected) => Err(rejected.finding.to_string()),
            None => Ok(()),
        }
    }

    fn deterministic(&self) -> Result<(), String> {
        let first = self.outcome.as_ref().map_err(String::clone)?;
        let second = self
            .render_once()
            .map_err(|error| format!("the second render failed: {error}"))?;
        if second.declarations != first.declarations {
            return Err("the statuses or owned objects differ between two renders of the same input".to_owned());
        }
        let first = &first.files;
        let second = second.files;
        for path in first.keys().chain(second.keys()) {
            if first.get(path).map(|file| file.digest) != second.get(path).map(|file| file.digest) {
                return Err(format!(
                    "`{path}` differs between two renders of the same input{}",
                    first_difference(
                        first.get(path).map(|file| &*file.content),
                        second.get(path).map(|file| &*file.content),
                        first.get(path).map_or(Quoting::Withheld, Quoting::for_file),
                    )
                ));
            }
        }
        Ok(())
    }

    fn jsonpath(&self, assertion: &Assertion) -> Result<(), String> {
        let text = assertion.jsonpath.as_deref().ok_or("`jsonpath` is missing")?;
        let path: JsonPath = text.parse().map_err(|error| format!("{error}"))?;
        let (context, place) = match assertion.target.as_deref().filter(|target| declared::is_target(target)) {
            Some(target) => (declared::value(self.declarations()?, target)?, target),
            None => (self.context()?, "the template context"),
        };
        let found: Vec<Value> = path.find(&context).into_iter().cloned().collect();
        let found = match found.as_slice() {
            [] => return Err(format!("`{text}` matches nothing in {place}")),
            [one] => one.clone(),
            _ => Value::Array(found),
        };
        let expected = &assertion.expected;
        if expected.is_null() || *expected == found || expected.as_str().is_some_and(|text| text == plain(&found)) {
            return Ok(());
        }
        Err(format!("`{text}` is {found}, expected {expected}"))
    }

    /// Builds the template context: `resources.NAME` as lists, `extraContext` and its fields, and `haproxy.version`.
    fn context(&self) -> Result<Value, String> {
        let mut context = match &self.extra_context {
            Value::Object(fields) => fields.clone(),
            _ => Map::new(),
        };
        context.insert("extraContext".to_owned(), self.extra_context.clone());
        let mut resources = Map::new();
        for name in self.snapshot.resources() {
            let objects = self.snapshot.list(name).map_err(|error| error.to_string())?;
            let objects: Result<Vec<_>, _> = objects
                .iter()
                .map(|object| serde_json::to_value(object.as_value()))
                .collect();
            resources.insert(
                name.to_string(),
                Value::Array(objects.map_err(|error| error.to_string())?),
            );
        }
        context.insert("resources".to_owned(), Value::Object(resources));
        context.insert("haproxy".to_owned(), json!({ "version": self.run.haproxy.to_string() }));
        Ok(Value::Object(context))
    }

    fn render_once(&self) -> Result<Rendered, String> {
        let inputs = Inputs {
            snapshot: self.snapshot.clone(),
            quarantined: Quarantined::default(),
            haproxy: self.run.haproxy,
        };
        let rendered = self.renderer.render(&inputs, &mut Memo::default());
        rendered.map_err(|mut error| {
            for finding in error.findings.iter_mut().filter(|finding| self.is_in_reader(finding)) {
                finding.hint = Some(FIXTURES_HINT.to_owned());
            }
            error.to_string()
        })
    }

    /// Returns whether a finding is about a missing value in a template that reads an object by its name.
    fn is_in_reader(&self, finding: &Finding) -> bool {
        let templates = &self.run.candidate.templates;
        let files = templates.files.values().map(|file| &file.template);
        let maps = templates.maps.values().map(|map| &map.template);
        let others = templates.snippets.values().chain(templates.certificates.values());
        let mut all = others.chain(files).chain(maps).chain([&templates.config]);

        let name = finding.location.as_ref().map(|location| &location.file);
        let template = all.find(|template| Some(&template.name) == name);
        finding.message.contains("undefined")
            && template.is_some_and(|template| template.source.contains("get_single("))
    }
}

fn evaluate_text(assertion: &Assertion, AssertedText { text, quoting }: &AssertedText) -> Result<(), String> {
    let pattern = || regex(assertion.pattern.as_deref().ok_or("`pattern` is missing")?);
    match assertion.kind {
        AssertionType::Contains => {
            let pattern = pattern()?;
            pattern
                .is_match(text)
                .then_some(())
                .ok_or_else(|| format!("`{pattern}` was not found"))
        }
        AssertionType::NotContains => {
            let pattern = pattern()?;
            match pattern.find(text) {
                None => Ok(()),
                Some(found) => Err(format!(
                    "`{pattern}` was found on line {}",
                    line_at_offset(text, found.start())
                )),
            }
        }
        AssertionType::MatchCount => {
            let pattern = pattern()?;
            let expected = count(&assertion.expected)?;
            let found = pattern.find_iter(text).count();
            (found == expected)
                .then_some(())
                .ok_or_else(|| format!("`{pattern}` was found {found} times, expected {expected}"))
        }
        AssertionType::Equals => {
            let expected = assertion.expected.as_str().ok_or("`expected` must be a string")?;
            let difference = || first_difference(Some(text.as_bytes()), Some(expected.as_bytes()), *quoting);
            (text == expected)
                .then_some(())
                .ok_or_else(|| format!("the target differs from the expected text{}", difference()))
        }
        AssertionType::MatchOrder => in_order(&assertion.patterns, text),
        AssertionType::HaproxyValid
        | AssertionType::Jsonpath
        | AssertionType::Deterministic
        | AssertionType::Request => Err("this assertion type does not apply to text".to_owned()),
    }
}

fn in_order(patterns: &[String], text: &str) -> Result<(), String> {
    if patterns.len() < 2 {
        return Err("`patterns` must have at least two entries".to_owned());
    }
    let mut from = 0;
    for pattern in patterns {
        let pattern = regex(pattern)?;
        match pattern.find_at(text, from) {
            Some(found) => from = found.end(),
            None if pattern.is_match(text) => {
                return Err(format!("`{pattern}` appears before the pattern that it must follow"));
            }
            None => return Err(format!("`{pattern}` was not found")),
        }
    }
    Ok(())
}

/// Compiles a pattern in multi-line mode, so that `^` and `$` match at line boundaries.
pub(super) fn regex(pattern: &str) -> Result<Regex, String> {
    regex::RegexBuilder::new(pattern)
        .multi_line(true)
        .build()
        .map_err(|error| format!("`{pattern}` is not a valid regular expression: {error}"))
}

fn count(expected: &Value) -> Result<usize, String> {
    let number = match expected {
        Value::Number(number) => number.as_u64(),
        Value::String(text) => text.parse().ok(),
        _ => None,
    };
    number
        .and_then(|number| usize::try_from(number).ok())
        .ok_or_else(|| "`expected` must be a number of matches".to_owned())
}

fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn line_at_offset(text: &str, offset: usize) -> usize {
    text[..offset].matches('\n').count() + 1
}

fn first_difference(left: Option<&[u8]>, right: Option<&[u8]>, quoting: Quoting) -> String {
    let (Some(left), Some(right)) = (left, right) else {
        return ": it is missing in one of them".to_owned();
    };
    let left = String::from_utf8_lossy(left);
    let right = String::from_utf8_lossy(right);
    let mut left = left.lines();
    let mut right = right.lines();
    for line in 1.. {
        match (left.next(), right.next()) {
            (None, None) => return String::new(),
            (a, b) if a == b => {}
            _ if quoting == Quoting::Withheld => return format!(" on line {line}"),
            (a, b) => {
                return format!(
                    ": line {line} is `{}` instead of `{}`",
                    a.unwrap_or_default(),
                    b.unwrap_or_default()
                );
            }
        }
    }
    String::new()
}

fn names(files: &FileSet) -> String {
    files.keys().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
