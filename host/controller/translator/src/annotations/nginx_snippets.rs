//! Turns the results of the plugin `nginx` into options and findings.

use std::collections::BTreeMap;

use crate::translation::{Finding, Reason, Result, Translation, distinct};
use route_model::{Block, Rule, regex, text::word_prefix};
use route_options::Class;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Origin, Table, fields,
    ingress_nginx::Parameters,
    reader::{MAX_CHARACTERS, TableReader},
    table::Annotation,
};
use crate::options::Options;

const MAX_FINDINGS: usize = 10;
/// The native keys for snippets, which let a RoutePolicy keep the snippets of a converted Ingress.
pub(super) const NATIVE_KEYS: [&str; 3] = ["nginx-server-snippet", "nginx-location-snippet", "nginx-auth-snippet"];

/// The result of the filter `nginx_snippet`.
#[derive(Default, Deserialize)]
struct Snippet {
    block: Block,
    ignored: Vec<Directive>,
    problems: Vec<Directive>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_field_names, reason = "the plugin `nginx` names the fields")]
struct Directive {
    line: u64,
    directive: String,
    message: String,
    restricts: bool,
}

/// The part of that result which does not depend on the other snippets.
#[derive(Deserialize)]
struct Definitions {
    #[serde(default)]
    variables: Vec<String>,
}

/// Returns the variables that the snippets define, because other snippets and other keys may use them. Of two snippets
/// for one context, that of the later table applies.
pub(super) fn defined_variables(
    translation: &mut Translation,
    assigned: &[(&Table, Vec<&Annotation<'_>>)],
) -> Result<Vec<String>> {
    let mut snippets = BTreeMap::new();
    for (table, annotations) in assigned {
        for annotation in annotations {
            if let Some(context) = snippet_context(table, annotation) {
                snippets.insert(context, annotation.text.as_str());
            }
        }
    }

    let mut variables = Vec::new();
    for (context, text) in snippets {
        if let Some(definitions) = translation.translate_nginx_snippet::<Definitions>(&[text.into(), context.into()])? {
            variables.extend(definitions.variables);
        }
    }
    Ok(variables)
}

/// Returns `server`, `location` or `auth` for an annotation with a snippet that will be translated.
fn snippet_context(table: &Table, annotation: &Annotation<'_>) -> Option<&'static str> {
    let key = table.keys.get(annotation.name)?;
    let option = key.option.as_deref().unwrap_or(annotation.name);
    let name = NATIVE_KEYS.into_iter().find(|name| *name == option)?;

    let length = annotation.text.trim().chars().count();
    if matches!(key.class, Class::NoEffect | Class::Unsupported) || !(1..=MAX_CHARACTERS).contains(&length) {
        return None;
    }
    name.strip_prefix("nginx-")?.strip_suffix("-snippet")
}

/// Replaces the native keys for snippets by their options.
pub(super) fn finish_native(reader: &mut TableReader<'_, '_>) -> Result<()> {
    if NATIVE_KEYS.iter().any(|key| reader.options.others.contains_key(*key)) {
        let given = reader.options.clone();
        let snippets = reader.parameters::<Parameters>()?;
        let translated = read(reader, &given, &snippets)?;
        reader.options.overlay(translated);
        reader
            .options
            .others
            .retain(|name, _| !NATIVE_KEYS.contains(&name.as_str()));
    }
    Ok(())
}

pub(super) fn read(reader: &mut TableReader<'_, '_>, given: &Options, nginx: &Parameters) -> Result<Options> {
    let mut options = Options::default();
    for (context, name, text, block) in [
        (
            "server",
            "server-snippet",
            &nginx.server_snippet,
            &mut options.server_block,
        ),
        (
            "location",
            "configuration-snippet",
            &nginx.location_snippet,
            &mut options.location_block,
        ),
        ("auth", "auth-snippet", &nginx.auth_snippet, &mut options.auth_block),
    ] {
        let Some(text) = text else { continue };
        let translation = &translate(reader, context, text)?;

        let mut ignored = distinct(
            translation
                .ignored
                .iter()
                .map(|directive| directive.directive.clone())
                .collect(),
        );
        let mut applies = |name: &str| {
            ignored
                .extract_if(.., |ignored_name| ignored_name == name)
                .next()
                .map(|_| true)
        };
        options.underscores_in_headers = applies("underscores_in_headers").or(options.underscores_in_headers);
        if regex!(r#"(?i)\bproxy_pass_header\s+["']?server\b"#).is_match(text) {
            options.backend_server_header = applies("proxy_pass_header");
        }
        let label = match (&reader.input.origin, reader.table.is_native()) {
            (Origin::Policy, _) => fields::option_path(&format!("nginx-{context}-snippet")),
            (_, true) => format!("annotation {}nginx-{context}-snippet", fields::PREFIX),
            (_, false) => format!("annotation {}{name}", reader.table.prefix()),
        };
        let field = if reader.table.is_native() {
            reader.field(&format!("nginx-{context}-snippet"))
        } else {
            reader.field(name)
        };
        report(reader, &label, field, translation, &ignored);
        if context == "server"
            && reader.closes_unenforced()
            && translation.problems.iter().any(|problem| problem.restricts)
        {
            options.server_block_closes = Some(true);
        }
        // The snippet expects the global authentication, so the route must not be open without it.
        if reads_auth_response(&translation.block) && given.auth_url.is_none() && given.default_auth.is_none() {
            options.default_auth = Some(true);
        }
        *block = Some(translation.block.clone());
    }
    Ok(options)
}

fn translate(reader: &mut TableReader<'_, '_>, context: &str, text: &str) -> Result<Snippet> {
    let arguments = [text.into(), context.into(), json!(reader.progress.variables)];
    if let Some(snippet) = reader.translation.translate_nginx_snippet(&arguments)? {
        return Ok(snippet);
    }

    let problem = Directive {
        line: 1,
        message: "the plugin nginx is not in spec.plugins".to_owned(),
        restricts: true,
        ..Directive::default()
    };
    Ok(Snippet {
        problems: vec![problem],
        ..Snippet::default()
    })
}

fn report(
    reader: &mut TableReader<'_, '_>,
    label: &str,
    field: Option<String>,
    translation: &Snippet,
    ignored: &[String],
) {
    let (restricting, others): (Vec<_>, Vec<_>) = translation.problems.iter().partition(|problem| problem.restricts);
    for Directive {
        line,
        directive,
        message,
        restricts,
    } in restricting.into_iter().chain(others).take(MAX_FINDINGS)
    {
        let closes = *restricts && reader.closes_unenforced();
        reader.is_closed |= closes;
        let subject = if directive.is_empty() {
            "the snippet".to_owned()
        } else {
            format!("`{directive}`")
        };
        let risk = if *restricts { " and may restrict access" } else { "" };
        let message = format!("{label}, line {line}: {subject} is not translated{risk}: {message}");
        let hint = "replace it with an annotation; `haptic docs annotations#nginx-snippets` lists what is translated";
        reader.report(
            Finding::warning(Reason::UntranslatedSnippet, message, hint)
                .at_optional(field.clone())
                .error_if(closes),
        );
    }
    for [variable, _] in &translation.block.auth_set {
        let texts = reader.options.to_map();
        let mentions = texts
            .values()
            .filter_map(Value::as_str)
            .flat_map(|text| text.split('$').skip(1));
        if mentions
            .filter(|mention| word_prefix(mention.trim_start_matches('{'), "_").eq_ignore_ascii_case(variable))
            .count()
            < 2
        {
            let message = format!("{label} sets ${variable}, which no snippet of the Ingress reads");
            let hint =
                "if a global snippet of ingress-nginx checked it, move that check into the authentication service";
            reader.report(Finding::warning(Reason::IgnoredAnnotation, message, hint).at_optional(field.clone()));
        }
    }
    if !ignored.is_empty() {
        let message = format!("{label} has directives without effect: {}", ignored.join(", "));
        reader.report(Finding::warning(Reason::IgnoredAnnotation, message, "remove them").at_optional(field));
    }
}

fn reads_auth_response(block: &Block) -> bool {
    !block.auth_set.is_empty()
        || block
            .locations
            .iter()
            .any(|location| reads_auth_response(&location.block))
        || block
            .rules
            .iter()
            .any(|rule| matches!(rule, Rule::If { block, .. } if reads_auth_response(block)))
}
