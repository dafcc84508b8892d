//! Registers all template functions, and implements those for files, maps and findings.

use std::sync::Arc;

use haptic_model::{Digest, File, FileKind, FilePath, Finding, FindingCode, FindingReference, ObjectRef, Severity};
use minijinja::{
    Environment, Error, Value,
    value::{Kwargs, ValueKind},
};
use route_model::text::{encode_path, normalize_path};

use crate::{
    bind, blocks,
    builtins::lists,
    failure::{Cause, Fault},
    fallback, macro_result,
    map_entry::map_entry,
    part,
    records::{ConditionalFinding, MapDeclaration},
    server,
    session::{safe, try_with, with},
    snippet, strings, tls, translate, unit_list, values,
};

/// The maximum length of a template's message, in characters.
const MAX_MESSAGE: usize = 1000;
/// The API's limit for the reason of an Event.
const MAX_REASON: usize = 128;

/// The template functions, each with a one-line description for `haptic functions`.
pub(crate) const FUNCTIONS: &[(&str, &str)] = &[
    (
        "backend",
        "{% call backend(name, from=, mode=, balance=, hash_type=) %}…{% endcall %}: declares a backend",
    ),
    (
        "bind",
        "bind(frontend, port=none, address=none, quic=false, dual_stack=false, fallback_certificate=false, options=\"\", \
         keyword=value …): writes and declares a bind line",
    ),
    (
        "ca_error",
        "ca_error(pem): returns why `ca_file` would reject the text, or none",
    ),
    ("ca_file", "ca_file(name, pem): declares a CA file and returns its path"),
    (
        "certificate",
        "certificate(name, certificate, key, keep_last=false, uid=none): validates and declares a certificate, returns its path; \
         with `keep_last`, an invalid pair is replaced by the last valid one that had the same `uid`",
    ),
    (
        "certificate_error",
        "certificate_error(certificate, key): returns why `certificate` would reject the pair, or none",
    ),
    (
        "collected",
        "collected(collection, key…): returns the emitted values whose key starts with these parts",
    ),
    (
        "collected_keys",
        "collected_keys(collection, key…): returns the distinct keys that start with these parts, sorted",
    ),
    (
        "certificate_fingerprint",
        "certificate_fingerprint(path): returns the SHA-256 digest of a certificate that the unit has declared, as hex",
    ),
    (
        "certificate_names",
        "certificate_names(path): returns the DNS names of a certificate that the unit has declared",
    ),
    (
        "contested",
        "contested(collection): returns one value of each unit whose keys overlap with those of another namespace",
    ),
    (
        "crl_file",
        "crl_file(name, pem): declares a certificate revocation list and returns its path",
    ),
    (
        "crt_list_entry",
        "crt_list_entry(list, certificate, sni=[], options=\"\"): adds a line to a crt-list",
    ),
    (
        "crt_list_file",
        "crt_list_file(name): declares a crt-list and returns its path",
    ),
    (
        "declare_request_check",
        "declare_request_check(check): validates and declares a check of the request host; returns `id`, \
         `reads_body`, `body_bytes`, `accepts_partial_body` and `sees_responses`, or `error`",
    ),
    (
        "emit",
        "emit(collection, key=[], value=true): adds a value to a collection that later units can read",
    ),
    (
        "emitted_anywhere",
        "emitted_anywhere(collection): returns whether anything emits into the collection, even later in the render",
    ),
    (
        "encode_url_path",
        "encode_url_path(path): percent-encodes non-ASCII characters",
    ),
    (
        "fail",
        "fail(message, reason=, hint=, field=, reference=, detail=): skips the enclosing part or unit with this message",
    ),
    (
        "file",
        "file(name, content, reload_on_change=true, sensitive=false): declares a general file and returns its path",
    ),
    (
        "find_templates",
        "find_templates(pattern): returns the names of the templates whose text contains a match",
    ),
    (
        "hook",
        "hook(name, after=, before=, variables=): renders every snippet whose name starts with `name/`, sorted by name",
    ),
    (
        "http.fetch",
        "http.fetch(url, critical=true, token=, username=, password=, headers=): returns the last valid content of a \
         URL that `httpSources` allows",
    ),
    (
        "keep_resources",
        "keep_resources(snippet, object): prevents the pruning of what the snippet declared earlier for the object",
    ),
    (
        "map_entry",
        "map_entry(map, key, value, join=none, order=[], backends=[], guard=false, yields=false, overflow=none, \
         shadowed_by_guards=false, condition=none): adds a line to a map, or with `join` a part of a line; a key may be \
         a list of parts; with `yields`, any other claim of the key wins",
    ),
    (
        "map_file",
        "map_file(name, ordered=false, sensitive=false): declares a map and returns its path",
    ),
    (
        "normalize_url_path",
        "normalize_url_path(path): resolves dot segments, repeated slashes and unnecessary escapes",
    ),
    (
        "on_failure",
        "{% call on_failure() %}…{% endcall %}: declares the map entries that hold if the rest of the unit fails; \
         on_failure(render=snippet) names a snippet that declares them after the failure",
    ),
    (
        "profile",
        "{% call profile(from=, mode=, balance=, purpose=) %}…{% endcall %}: declares a profile that is loaded even if unused",
    ),
    (
        "render_each",
        "render_each(snippet, items): renders the snippet once per item, as isolated units",
    ),
    (
        "request_plugin_features",
        "request_plugin_features(): returns what the installed request plugins need from the rules: `body`, `large-body`, \
         `responses`, `target` and `log:NAME`",
    ),
    (
        "request_plugin_secrets",
        "request_plugin_secrets(plugin): returns the Secrets that a request plugin is granted",
    ),
    (
        "resource",
        "resource(manifest): declares a Kubernetes object that the controller applies and prunes",
    ),
    (
        "result_of",
        "result_of(macro, argument…): calls a macro, and returns the value that it passes to `returns`, or none",
    ),
    (
        "results_of",
        "results_of(macro, items): returns the result of the macro for each item, as `result_of` does",
    ),
    (
        "returns",
        "returns(value): sets the result of a macro that `result_of` has called",
    ),
    (
        "select_keys",
        "select_keys(map, names): returns the entries of a map that have one of these names",
    ),
    (
        "server",
        "server(name, address, port, weight=1, disabled=false, merge=false, options=\"\", keyword=value …): declares a server \
         of the enclosing `backend()`, or writes one into a section; if the name is taken, `merge=true` keeps one server, and \
         `merge=\"rename\"` keeps both",
    ),
    (
        "status",
        "status(object, fields, when=\"rendered\"): declares status fields for the phase rendered, deployed, failed or partial",
    ),
    (
        "translate",
        "translate(filter, input): calls a plugin's filter, performs its lookups and calls, and returns its value",
    ),
    (
        "try_part",
        "{% call try_part(field=, at=, severity=\"error\", only=) %}…{% endcall %}: an error in the body skips only the body; with `only=\"rejection\"`, that holds only if HAProxy or a validator rejects what it declares",
    ),
    (
        "warn",
        "warn(message, reason=, hint=, field=, reference=, detail=, severity=\"warning\", while_entry=none): reports a finding about the unit's object",
    ),
];

pub(crate) fn register(env: &mut Environment<'static>) {
    env.add_function("backend", blocks::backend);
    env.add_function("profile", blocks::profile);
    env.add_function("server", server::server);
    env.add_function("render_each", unit_list::render_each);
    env.add_function("hook", snippet::hook);
    env.add_function("emit", values::emit);
    env.add_function("emitted_anywhere", values::emitted_anywhere);
    env.add_function("collected", values::collected);
    env.add_function("collected_keys", values::collected_keys);
    env.add_function("contested", values::contested);
    env.add_function("bind", bind::bind);
    env.add_function("map_file", map_file);
    env.add_function("map_entry", map_entry);
    env.add_function("crt_list_file", tls::crt_list_file);
    env.add_function("crt_list_entry", tls::crt_list_entry);
    env.add_function("certificate", tls::certificate);
    env.add_function("certificate_error", tls::certificate_error);
    env.add_function("ca_error", tls::ca_error);
    env.add_function("ca_file", tls::ca_file);
    env.add_function("certificate_names", tls::certificate_names);
    env.add_function("certificate_fingerprint", tls::certificate_fingerprint);
    env.add_function("crl_file", tls::crl_file);
    env.add_function("file", file);
    env.add_function("result_of", macro_result::call_for_result);
    env.add_function("results_of", macro_result::map_to_results);
    env.add_function("select_keys", lists::select_keys);
    env.add_function("returns", macro_result::returns);
    env.add_function("fail", fail);
    env.add_function("warn", warn);
    env.add_function("translate", translate::translate);
    env.add_function("try_part", part::try_part);
    env.add_function("on_failure", fallback::on_failure);
    env.add_function("encode_url_path", encode_path);
    env.add_function("normalize_url_path", |path: &str| normalize_path(&encode_path(path)));
}

fn map_file(name: &str, kwargs: Kwargs) -> Result<Value, Error> {
    let ordered = kwargs.get::<Option<bool>>("ordered")?.unwrap_or(false);
    let sensitive = kwargs.get::<Option<bool>>("sensitive")?.unwrap_or(false);
    kwargs.assert_all_used()?;
    let path = path("maps", name)?;
    with(|session| {
        session.declare_map(MapDeclaration {
            path: path.clone(),
            ordered,
            sensitive,
        });
    })?;
    Ok(safe(path.as_str()))
}

fn file(name: &str, content: &str, kwargs: Kwargs) -> Result<Value, Error> {
    let reload: Option<bool> = kwargs.get("reload_on_change")?;
    let sensitive = kwargs.get::<Option<bool>>("sensitive")?.unwrap_or(false);
    kwargs.assert_all_used()?;
    let mut file = File::new(path("general", name)?, FileKind::General, content.to_owned());
    file.reload_on_change = reload.unwrap_or(true);
    file.sensitive = sensitive;
    declare(&file)
}

pub(crate) fn fail(message: &str, kwargs: Kwargs) -> Result<Value, Error> {
    let finding = finding(message, &kwargs, FindingCode::InvalidValue)?;
    Err(Cause::from_finding(Fault::Data, finding).into())
}

pub(crate) fn warn(message: &str, kwargs: Kwargs) -> Result<Value, Error> {
    let severity = severity(&kwargs, Severity::Warning)?;
    let entry: Option<Value> = kwargs.get("while_entry")?;
    let finding = Finding {
        severity,
        ..finding(message, &kwargs, FindingCode::TemplateWarning)?
    };
    let Some(entry) = entry else {
        with(|session| session.report(finding))?;
        return Ok(safe(""));
    };
    let map = path("maps", &words(&entry.get_attr("map")?)?.concat())?;
    let keys = words(&entry.get_attr("keys")?)?
        .iter()
        .map(|key| strings::shared(key))
        .collect();
    try_with(|session| {
        if !session.in_unit() {
            return Err(Cause::usage("`while_entry` may be used only in a unit"));
        }
        session
            .records()
            .conditional_findings
            .push(ConditionalFinding { map, keys, finding });
        Ok(())
    })?;
    Ok(safe(""))
}

pub(crate) fn severity(kwargs: &Kwargs, default: Severity) -> Result<Severity, Error> {
    match kwargs.get::<Option<&str>>("severity")? {
        None => Ok(default),
        Some("warning") => Ok(Severity::Warning),
        Some("error") => Ok(Severity::Error),
        Some(other) => Err(Cause::usage(format!("`{other}` is not a severity: use warning or error")).into()),
    }
}

/// Truncates a message and escapes control characters. Messages quote object values, which may be long or span lines.
pub(crate) fn excerpt(message: &str) -> String {
    let mut excerpt = String::new();
    for (index, c) in message.chars().enumerate() {
        if index == MAX_MESSAGE {
            excerpt.push('…');
            break;
        }
        if c.is_control() {
            excerpt.extend(c.escape_default());
        } else {
            excerpt.push(c);
        }
    }
    excerpt
}

/// Builds the finding of `fail` or `warn`. Three reasons select a code, and any other one is passed on to the Event.
fn finding(message: &str, kwargs: &Kwargs, default: FindingCode) -> Result<Finding, Error> {
    let reason: Option<String> = kwargs.get("reason")?;
    let hint: Option<String> = kwargs.get("hint")?;
    let field = field_path(kwargs, "field")?;
    let reference = reference(kwargs)?;
    let detail = detail(kwargs)?;
    kwargs.assert_all_used()?;

    let code = match reason.as_deref() {
        None => default,
        Some("UnresolvedReference") => FindingCode::UnresolvedReference,
        Some("InvalidValue") => FindingCode::InvalidValue,
        Some("RouteConflict") => FindingCode::RouteConflict,
        Some(other) if is_reason(other) => default,
        Some(other) => {
            let message = format!(
                "`{}` is not a reason: use a CamelCase word such as InvalidValue",
                excerpt(other)
            );
            return Err(Cause::usage(message).into());
        }
    };
    let reason = reason.filter(|reason| reason != code.label()).map(Into::into);
    Ok(Finding {
        reason,
        hint,
        field,
        reference,
        detail,
        ..Finding::warning(code, excerpt(message))
    })
}

/// Reads an argument with the path of a field. An invalid path is not an error, because it can contain an object's keys.
pub(crate) fn field_path(kwargs: &Kwargs, name: &str) -> Result<Option<Arc<str>>, Error> {
    let path: Option<String> = kwargs.get(name)?;
    Ok(path.map(|path| excerpt(&path).into()))
}

fn reference(kwargs: &Kwargs) -> Result<Option<Arc<FindingReference>>, Error> {
    let Some(given) = kwargs.get::<Option<Value>>("reference")? else {
        return Ok(None);
    };
    let (Some(kind), Some(name)) = (attribute_text(&given, "kind"), attribute_text(&given, "name")) else {
        let message = "`reference` must have a `kind` and a `name`";
        return Err(Cause::data(FindingCode::TemplateFailed, message).into());
    };

    let namespace = attribute_text(&given, "namespace").unwrap_or_default();
    let object = ObjectRef::new(&kind, &namespace, &name);
    Ok(Some(Arc::new(FindingReference {
        object,
        port: attribute_text(&given, "port"),
    })))
}

fn attribute_text(map: &Value, name: &str) -> Option<String> {
    let value = map.get_attr(name).ok()?;
    if value.is_undefined() || value.is_none() {
        return None;
    }
    Some(excerpt(&value.to_string()))
}

fn detail(kwargs: &Kwargs) -> Result<Option<Arc<str>>, Error> {
    let Some(detail) = kwargs.get::<Option<String>>("detail")? else {
        return Ok(None);
    };
    if !is_reason(&detail) {
        let message = format!(
            "`{}` is not a detail: use a CamelCase word such as NotFound",
            excerpt(&detail)
        );
        return Err(Cause::usage(message).into());
    }
    Ok(Some(detail.into()))
}

fn is_reason(text: &str) -> bool {
    text.len() <= MAX_REASON
        && text.starts_with(|c: char| c.is_ascii_uppercase())
        && text.chars().all(|c| c.is_ascii_alphanumeric())
}

pub(crate) fn declare(file: &File) -> Result<Value, Error> {
    try_with(|session| {
        session.check_quarantine(|quarantined| quarantined.file(&file.path, file.digest))?;
        session.records().add_file(file)?;
        if !session.in_unit() && session.frame().open_parts > 0 {
            session.records().optional_files.push(file.path.clone());
        }
        Ok(())
    })?;
    Ok(safe(file.path.as_str()))
}

/// Returns `directory/NAME`, with invalid path characters replaced by `_`. If the name is too long, its middle is
/// replaced by its digest.
pub(crate) fn path(directory: &str, name: &str) -> Result<FilePath, Cause> {
    let name = name
        .strip_prefix(directory)
        .and_then(|rest| rest.strip_prefix('/'))
        .unwrap_or(name);
    let mut clean: String = name
        .chars()
        .map(|c| {
            if c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-') {
                c
            } else {
                '_'
            }
        })
        .collect();
    if directory.len() + 1 + clean.len() > FilePath::MAX_BYTES {
        clean.replace_range(
            100..clean.len() - 20,
            &format!("_{}_", Digest::compute(name.as_bytes())),
        );
    }
    FilePath::new(&format!("{directory}/{clean}")).map_err(|error| Cause::unsafe_value(error.to_string()))
}

/// Converts a string, a number or a list of them into strings.
pub(crate) fn words(value: &Value) -> Result<Vec<String>, Error> {
    match value.kind() {
        ValueKind::String | ValueKind::Number => Ok(vec![value.to_string()]),
        ValueKind::Seq | ValueKind::Iterable => {
            let mut parts = Vec::new();
            for part in value.try_iter()? {
                if !matches!(part.kind(), ValueKind::String | ValueKind::Number) {
                    return Err(not_text(&part));
                }
                parts.push(part.to_string());
            }
            Ok(parts)
        }
        _ => Err(not_text(value)),
    }
}

fn not_text(value: &Value) -> Error {
    Cause::data(
        FindingCode::InvalidValue,
        format!("expected a string or a number, not {}", value.kind()),
    )
    .into()
}
