//! The directives that change request and response headers.

use crate::{
    model::printable,
    syntax::Directive,
    variables::{ExtraVariables, Variables, is_listed},
};

/// The hop-by-hop and framing headers, which HAProxy manages.
const MANAGED: &str = "connection content-length keep-alive proxy-connection te trailer transfer-encoding upgrade";
const MAX_HEADERS: usize = 64;
const DAY_SECONDS: u32 = 86_400;
const YEAR_SECONDS: u32 = 365 * DAY_SECONDS;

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

/// Translates `expires`. The entry has the value of `Cache-Control`, which is empty for `off`.
pub(crate) fn expires(words: &[&str]) -> Result<[String; 3], String> {
    const EXPECTED: &str = "expected a time such as `1h`, or `off`, `epoch` or `max`";
    let cache_control = match words {
        ["off"] => String::new(),
        ["epoch"] => "no-cache".to_owned(),
        ["max"] => format!("max-age={}", 10 * YEAR_SECONDS),
        [time] => match seconds(time.trim_start_matches(['+', '-'])).ok_or(EXPECTED)? {
            1.. if time.starts_with('-') => "no-cache".to_owned(),
            seconds => format!("max-age={seconds}"),
        },
        _ => return Err(EXPECTED.into()),
    };
    Ok(["expires".to_owned(), "Cache-Control".to_owned(), cache_control])
}

/// Parses a time of nginx, such as `1h 30m`.
fn seconds(time: &str) -> Option<u32> {
    let mut total = None;
    for part in time.split_inclusive(char::is_alphabetic) {
        let number = part.trim_end_matches(char::is_alphabetic);
        let unit = match &part[number.len()..] {
            "" | "s" => 1,
            "m" => 60,
            "h" => 3600,
            "d" => DAY_SECONDS,
            "w" => 7 * DAY_SECONDS,
            "M" => 30 * DAY_SECONDS,
            "y" => YEAR_SECONDS,
            _ => return None,
        };
        let seconds = number.trim_start().parse::<u32>().ok()?.checked_mul(unit)?;
        total = Some(seconds.checked_add(total.unwrap_or_default())?);
    }
    total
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expires_reads_the_times_of_nginx() {
        for (time, expected) in [
            ("1h", Some("max-age=3600")),
            ("+1h 30m", Some("max-age=5400")),
            ("1M", Some("max-age=2592000")),
            ("90", Some("max-age=90")),
            ("0", Some("max-age=0")),
            ("max", Some("max-age=315360000")),
            ("-1", Some("no-cache")),
            ("epoch", Some("no-cache")),
            ("off", Some("")),
            ("", None),
            ("1ms", None),
            ("999y", None),
            ("@15h", None),
            ("$time", None),
        ] {
            let translated = expires(&[time]).ok().map(|[.., value]| value);
            assert_eq!(translated.as_deref(), expected, "{time}");
        }
    }
}
