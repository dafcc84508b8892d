//! The directives that change request and response headers.

use crate::{
    model::printable,
    syntax::Directive,
    variables::{ExtraVariables, Variables, is_listed},
};

/// The hop-by-hop and framing headers, which HAProxy manages.
const MANAGED: &str = "connection content-length keep-alive proxy-connection te trailer transfer-encoding upgrade";
const MAX_HEADERS: usize = 64;

/// Translates `proxy_set_header`, `grpc_set_header`, `more_set_input_headers` or `more_clear_input_headers`.
pub(crate) fn request(directive: &Directive, variables: &Variables) -> Result<Vec<[String; 2]>, String> {
    match directive.words().as_slice() {
        _ if directive.name.starts_with("more_") => more(directive, variables),
        [name, value] => Ok(vec![header(name, value, variables)?]),
        _ => Err("expected a header name and one value".into()),
    }
}

/// Translates `add_header`, `proxy_hide_header`, `more_set_headers` or `more_clear_headers`.
pub(crate) fn response(directive: &Directive, variables: &Variables) -> Result<Vec<[String; 3]>, String> {
    let (operation, headers) = match (directive.name.as_str(), directive.words().as_slice()) {
        ("add_header", [name, value]) => ("add", vec![header(name, value, variables)?]),
        ("add_header", [name, value, "always"]) => ("always", vec![header(name, value, variables)?]),
        ("add_header", _) => return Err("expected a header name, one value and optionally `always`".into()),
        ("proxy_hide_header", [name]) => ("hide", vec![header(name, "", variables)?]),
        ("proxy_hide_header", _) => return Err("expected one header name".into()),
        _ => ("set", more(directive, variables)?),
    };
    Ok(headers
        .into_iter()
        .map(|[name, value]| [operation.to_owned(), name, value])
        .collect())
}

/// Returns whether the directive only sets up WebSocket or keep-alive connections, which HAProxy does by itself.
pub(crate) fn manages_connection(directive: &Directive) -> bool {
    let ("proxy_set_header", [name, value]) = (directive.name.as_str(), directive.arguments.as_slice()) else {
        return false;
    };
    matches!(
        (name.to_ascii_lowercase().as_str(), value.to_ascii_lowercase().as_str()),
        ("upgrade", "$http_upgrade")
            | (
                "connection",
                "" | "upgrade" | "keep-alive" | "$connection_upgrade" | "$http_connection"
            )
    )
}

/// Returns whether the directive adds `Content-Length: 0` to a response, as CORS preflight snippets do.
pub(crate) fn declares_empty_body(directive: &Directive) -> bool {
    match (directive.name.as_str(), directive.words().as_slice()) {
        ("add_header", [name, "0"] | [name, "0", "always"]) => name.eq_ignore_ascii_case("content-length"),
        ("more_set_headers", [header]) => header.eq_ignore_ascii_case("content-length: 0"),
        _ => false,
    }
}

/// Translates a directive of the headers-more module, whose arguments have the form `Name: value`.
fn more(directive: &Directive, variables: &Variables) -> Result<Vec<[String; 2]>, String> {
    if !(1..=MAX_HEADERS).contains(&directive.arguments.len()) {
        return Err("expected 1 to 64 headers".into());
    }
    let translate = |argument: &String| {
        if argument.starts_with('-') {
            return Err(format!(
                "the option `{}` is not supported; remove it",
                printable(argument)
            ));
        }
        let (name, value) = argument.split_once(':').unwrap_or((argument, ""));
        if name.contains('*') {
            return Err("wildcards are not supported; list the headers".to_owned());
        }
        let value = if directive.name.starts_with("more_clear") {
            ""
        } else {
            value
        };
        header(name.trim_matches(' '), value.trim_matches(' '), variables)
    };
    directive.arguments.iter().map(translate).collect()
}

fn header(name: &str, value: &str, variables: &Variables) -> Result<[String; 2], String> {
    if name.is_empty()
        || !name
            .chars()
            .all(|char| char.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(char))
    {
        // Without its colon, the name includes the value, which may be a credential.
        let shown = name
            .split_once(' ')
            .map_or_else(|| name.to_owned(), |(first, _)| format!("{first} ***"));
        return Err(format!("`{}` is not a valid header name", printable(&shown)));
    }
    if is_listed(MANAGED, &name.to_ascii_lowercase()) {
        return Err(format!("HAProxy manages the header `{name}`; remove the directive"));
    }
    Ok([name.to_owned(), variables.line(value, ExtraVariables::None)?])
}
