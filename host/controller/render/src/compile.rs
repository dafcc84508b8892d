//! Compiles templates into a MiniJinja environment with haptic's syntax settings, globals and escaping.

use std::{
    collections::BTreeMap,
    ops::Bound,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicU64, Ordering},
    },
};

use haptic_model::{
    CONFIG_PATH, FileKind, FilePath, Finding, FindingCode, traits::TemplateFilters, translation::ParsedSettings,
};
use minijinja::{
    AutoEscape, Environment, Error, Output, State, UndefinedBehavior, Value, syntax::SyntaxConfig, value::ValueKind,
};

use crate::{
    RawText, Template, TemplateSet, UnitFailure, WriteAccess, assignments,
    bind::ConstantBinds,
    builtins::joins,
    call_sites, declare, failure,
    failure::Cause,
    filters, functions,
    http::{self, Http},
    line_breaks::{self, LineBreaks},
    nesting, request_check,
    resources::{Haproxy, Resources},
    sensitive::Declared,
    single_quotes, sink,
};

/// The fuel limit for each unit, and for the templates outside of units. It bounds both time and memory: one fuel is
/// about one instruction or 64 bytes, so the limit is about 1 GB of text. A unit of the ingress library uses about a
/// thousand.
pub(crate) const FUEL: u64 = 16_000_000;
/// The maximum depth of nesting. An include counts as 10, and a macro call as about 6.
const RECURSION_LIMIT: usize = 160;
const HAPROXY_SINK: &str = "haproxy";
const MAP_SINK: &str = "map";
const TEXT_SINK: &str = "text";

pub(crate) struct Compiled {
    /// An ID that is unique among the renderers of this process.
    pub(crate) id: u64,
    pub(crate) env: Environment<'static>,
    pub(crate) sensitive: Declared,
    pub(crate) main: String,
    pub(crate) constant_binds: ConstantBinds,
    pub(crate) files: Vec<FileSource>,
    pub(crate) names: Arc<Names>,
    pub(crate) filters: Arc<dyn TemplateFilters>,
    pub(crate) write_access: Arc<WriteAccess>,
    pub(crate) raw_text: RawText,
    pub(crate) unit_failure: UnitFailure,
    pub(crate) line_breaks: LineBreaks,
    pub(crate) parsed_settings: Arc<ParsedSettings>,
}

/// A template that renders to an auxiliary file.
#[derive(Clone, Debug)]
pub(crate) struct FileSource {
    pub(crate) path: FilePath,
    /// The template's name in the engine.
    pub(crate) template: String,
    pub(crate) kind: FileKind,
    /// Whether entry order matters. Applies only to maps.
    pub(crate) ordered: bool,
    pub(crate) reload_on_change: bool,
}

/// The templates by engine name, used to look up their display names and sources.
#[derive(Debug, Default)]
pub(crate) struct Names(BTreeMap<Arc<str>, Template>);

pub(crate) fn compile(set: TemplateSet, filters: Arc<dyn TemplateFilters>) -> Result<Compiled, Vec<Finding>> {
    static NEXT_ID: AtomicU64 = AtomicU64::new(1);
    let mut findings = Vec::new();
    let mut env = environment();
    for conflict in filters::register_plugins(&mut env, filters.as_ref()) {
        findings.push(
            Finding::error(
                FindingCode::ConfigInvalid,
                format!("{conflict} has the same name as another filter"),
            )
            .hint("rename the filter in the plugin, or remove one of the two plugins"),
        );
    }
    assignments::register(&mut env);
    single_quotes::register(&mut env);
    call_sites::register(&mut env);
    request_check::register(&mut env, filters.request_checks());
    add_context(&mut env, &set.extra_context, &mut findings);
    let mut write_access = set.write_access.clone();
    write_access.resolve_settings(&set.extra_context, &mut findings);
    let write_access = Arc::new(write_access);
    declare::register(&mut env, &write_access);
    let (templates, files) = named(set.clone(), &mut findings);
    let names = Arc::new(Names(
        templates
            .into_iter()
            .map(|(name, template)| (name.into(), template))
            .collect(),
    ));
    findings.extend(nesting::with_stack(names.templates(), || {
        add_templates(&mut env, &names, set.line_breaks)
    })?);
    if !findings.is_empty() {
        findings.sort();
        return Err(findings);
    }
    let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
    let sensitive = Declared::new(&set, &names);
    sensitive.register(&mut env);
    if let Some(tracer) = &set.tracer {
        nesting::with_stack(names.templates(), || {
            tracer.instrument(&mut env, &names, set.line_breaks)
        })?
        .map_err(|error| vec![failure::finding(&names, &error, None)])?;
    }
    let TemplateSet {
        raw_text,
        unit_failure,
        line_breaks,
        ..
    } = set;
    Ok(Compiled {
        id,
        env,
        sensitive,
        parsed_settings: Arc::default(),
        main: CONFIG_PATH.to_owned(),
        constant_binds: ConstantBinds::from_names(&names),
        files,
        names,
        filters,
        write_access,
        raw_text,
        unit_failure,
        line_breaks,
    })
}

fn add_templates(env: &mut Environment<'static>, names: &Names, line_breaks: LineBreaks) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, template) in &names.0 {
        if template.source.contains(sink::MARKS) {
            let message = "a template must not contain the characters U+0001 to U+0005";
            findings.push(Finding::error(FindingCode::ConfigInvalid, message).at(Arc::clone(&template.name), 0, 0));
            continue;
        }
        let source = call_sites::mark(&template.name, &template.source);
        if let Err(error) = env.add_template_owned(name.to_string(), names.engine_source(&source, line_breaks)) {
            findings.push(failure::finding(names, &error, None));
        }
    }
    findings
}

/// Returns whether the current template's text is in HAProxy's configuration language.
pub(crate) fn prints_configuration(state: &State) -> bool {
    matches!(state.auto_escape(), AutoEscape::Custom(sink) if sink.as_ref() == HAPROXY_SINK)
}

/// Returns whether `name` is a function or variable of every template.
pub fn is_builtin(name: &str) -> bool {
    static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| {
        let mut env = environment();
        declare::register(&mut env, &Arc::default());
        call_sites::register(&mut env);
        let documented = functions::FUNCTIONS.iter().map(|(name, _)| *name);
        env.globals()
            .map(|(name, _)| name)
            .chain(documented)
            .map(str::to_owned)
            .collect()
    });
    name == "resources" || name == "haproxy" || NAMES.iter().any(|known| known == name)
}

fn environment() -> Environment<'static> {
    let mut env = Environment::new();
    let syntax = SyntaxConfig::builder()
        .trim_blocks(true)
        .lstrip_blocks(true)
        .keep_trailing_newline(true)
        .build();
    env.set_syntax(syntax.expect("the default delimiters are valid"));
    env.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    // Debug mode adds variable names to error messages and costs nothing on success.
    env.set_debug(true);
    env.set_fuel(Some(FUEL));
    env.set_recursion_limit(RECURSION_LIMIT);
    env.set_auto_escape_callback(|name| {
        let sink = match name.split('/').next() {
            Some("@maps") => MAP_SINK,
            Some("@general" | "@ssl") => TEXT_SINK,
            _ => HAPROXY_SINK,
        };
        AutoEscape::Custom(sink.into())
    });
    env.set_formatter(print);
    functions::register(&mut env);
    filters::register(&mut env);
    env.add_global("resources", Value::from_object(Resources));
    env.add_global("haproxy", Value::from_object(Haproxy));
    env.add_global(http::GLOBAL, Value::from_object(Http));
    env
}

/// Prints a value, escaped for the current template's sink.
fn print(out: &mut Output, state: &mut State, value: &Value) -> Result<(), Error> {
    if prints_configuration(state) {
        joins::warn_if_joined(state, value)?;
    }
    if value.is_safe() {
        return out.write_str(value.as_str().unwrap_or_default()).map_err(Error::from);
    }
    let text = match value.kind() {
        ValueKind::String | ValueKind::Number | ValueKind::Bool => filters::plain(value),
        // The engine has rejected every undefined value but that of an `if` without `else`.
        ValueKind::Undefined => return Ok(()),
        ValueKind::None => {
            return Err(
                Cause::data(FindingCode::InvalidValue, "cannot print a value that is none")
                    .hint("provide a default with `| default(…, true)`, or print the value only if it is set")
                    .into(),
            );
        }
        kind => {
            return Err(
                Cause::data(FindingCode::InvalidValue, format!("a {kind} cannot be printed"))
                    .hint("print a list with `| words`, or as one word with `| join(\",\")`")
                    .into(),
            );
        }
    };
    let sink = match state.auto_escape() {
        AutoEscape::Custom(sink) => sink.as_ref(),
        _ => HAPROXY_SINK,
    };
    let escaped = match sink {
        TEXT_SINK => Ok(text),
        MAP_SINK if text.chars().any(char::is_control) => {
            Err(format!("{} contains a control character", sink::quoted(&text)))
        }
        MAP_SINK => Ok(text),
        _ if value.kind() == ValueKind::Number => Ok(text),
        _ => sink::token(&text),
    };
    let escaped = escaped.map_err(Cause::unsafe_value)?;
    out.write_str(&escaped).map_err(Error::from)
}

fn add_context(env: &mut Environment<'static>, extra: &serde_json::Value, findings: &mut Vec<Finding>) {
    if let serde_json::Value::Object(entries) = extra {
        for (name, value) in entries {
            if is_builtin(name) {
                findings.push(
                    Finding::error(
                        FindingCode::ConfigInvalid,
                        format!("extraContext.{name} has the same name as a built-in function or variable"),
                    )
                    .hint("rename the key"),
                );
            } else {
                env.add_global(name.clone(), plain_value(value));
            }
        }
    }
    env.add_global("extraContext", plain_value(extra));
}

fn plain_value(value: &serde_json::Value) -> Value {
    Value::from(minijinja::value::Serde(value))
}

fn named(set: TemplateSet, findings: &mut Vec<Finding>) -> (BTreeMap<String, Template>, Vec<FileSource>) {
    let mut templates = set.snippets;
    templates.insert(CONFIG_PATH.to_owned(), set.config);
    let mut files = Vec::new();
    let mut add = |directory: &str, name: String, template: Template, kind, ordered, reload_on_change| {
        match FilePath::new(&format!("{directory}/{name}")) {
            Ok(path) => {
                // The `@` prefix prevents accidental collisions with snippet names.
                let engine_name = format!("@{path}");
                files.push(FileSource {
                    path,
                    template: engine_name.clone(),
                    kind,
                    ordered,
                    reload_on_change,
                });
                templates.insert(engine_name, template);
            }
            Err(error) => findings.push(
                Finding::error(FindingCode::ConfigInvalid, error.to_string())
                    .at(template.name, 0, 0)
                    .hint("rename the file"),
            ),
        }
    };
    for (name, map) in set.maps {
        add("maps", name, map.template, FileKind::Map, map.ordered, false);
    }
    for (name, file) in set.files {
        add(
            "general",
            name,
            file.template,
            FileKind::General,
            false,
            file.reload_on_change,
        );
    }
    for (name, template) in set.certificates {
        add("ssl", name, template, FileKind::Cert, false, false);
    }
    for (name, template) in set.crt_lists {
        add("ssl", name, template, FileKind::CrtList, false, false);
    }
    (templates, files)
}

// === impl Names ===

impl Names {
    /// Returns the display name of the template with the engine name `name`.
    pub(crate) fn display(&self, name: &str) -> Arc<str> {
        self.template(name)
            .map_or_else(|| name.into(), |template| Arc::clone(&template.name))
    }

    /// Returns the template with the engine name `name`.
    pub(crate) fn template(&self, name: &str) -> Option<&Template> {
        self.0.get(name)
    }

    /// Returns the source that the engine compiles for a template.
    pub(crate) fn engine_source(&self, source: &str, line_breaks: LineBreaks) -> String {
        let snippets = |name: &str| self.template(name).map(|template| &*template.source);
        let source = match line_breaks {
            LineBreaks::Kept => line_breaks::mark(source, &snippets),
            LineBreaks::Dropped => source.into(),
        };
        assignments::mark(&single_quotes::mark(&source)).into_owned()
    }

    /// Returns the engine name of the template that contains the running code. In a macro, that is where it is defined.
    pub(crate) fn current(&self, state: &State) -> Option<Arc<str>> {
        self.0.get_key_value(state.name()).map(|(name, _)| Arc::clone(name))
    }

    /// Returns the snippets of a hook, sorted by name.
    pub(crate) fn hook_snippets(&self, hook: &str) -> Vec<Arc<str>> {
        let prefix = format!("{hook}/");
        let from = self
            .0
            .range::<str, _>((Bound::Included(prefix.as_str()), Bound::Unbounded));
        from.map(|(name, _)| name)
            .take_while(|name| name.starts_with(&prefix))
            .cloned()
            .collect()
    }

    /// Returns whether a hook has no snippets, and a snippet of that name has at most a comment.
    pub(crate) fn is_blank(&self, name: &str) -> bool {
        let source = self.0.get(name).map_or("", |template| template.source.trim());
        let is_comment = source.starts_with("{#") && source.split_once("#}").is_some_and(|(_, rest)| rest.is_empty());
        (source.is_empty() || is_comment) && self.hook_snippets(name).is_empty()
    }

    /// Returns the engine names of the templates whose text contains a match.
    pub(crate) fn matching(&self, pattern: &regex::Regex) -> Vec<String> {
        self.0
            .iter()
            .filter(|(_, template)| pattern.is_match(&template.source))
            .map(|(name, _)| name.to_string())
            .collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Template)> {
        self.0.iter()
    }

    pub(crate) fn templates(&self) -> impl Iterator<Item = &Template> {
        self.0.values()
    }
}
