//! Checks the syntax of sample expressions: `fetch(arguments),converter(arguments),…`.

use crate::model::Event;

/// The data that a sample fetch reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchInput {
    Nothing,
    Request,
    Response,
}

/// A syntax error in an expression, with its byte offset.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SyntaxError {
    pub(crate) offset: usize,
    pub(crate) message: &'static str,
}

/// Fetches that read the request. The flag says whether the name also covers longer names with this prefix.
const REQUEST: [(&str, bool); 14] = [
    ("base", true),
    ("cook", true),
    ("hdr", true),
    ("method", false),
    ("path", true),
    ("payload", false),
    ("query", false),
    ("req.", true),
    ("req_", true),
    ("url", true),
    ("urlp", true),
    ("http_auth", true),
    ("rdp_cookie", true),
    ("capture.req.", true),
];

const RESPONSE: [(&str, bool); 7] = [
    ("capture.res.", true),
    ("rep_ssl_hello_type", false),
    ("res.", true),
    ("scook", true),
    ("set-cookie", false),
    ("shdr", true),
    ("status", false),
];

/// Request fetches that remain available during the response.
const AVAILABLE_IN_RESPONSE: [&str; 9] = [
    "capture.req.hdr",
    "capture.req.method",
    "capture.req.uri",
    "capture.req.ver",
    "hdr",
    "method",
    "payload",
    "req.ver",
    "req_ver",
];

/// Returns the name of an expression's fetch, without its arguments.
pub(crate) fn fetch(expression: &str) -> &str {
    expression.split(['(', ',']).next().unwrap_or_default()
}

/// Checks the syntax of `expression`.
pub(crate) fn check(expression: &str) -> Result<(), SyntaxError> {
    let error = |offset, message| Err(SyntaxError { offset, message });
    let bytes = expression.as_bytes();
    let mut index = 0;
    loop {
        let name = bytes[index..]
            .iter()
            .take_while(|byte| !matches!(byte, b'(' | b')' | b','))
            .count();
        // HAProxy skips an empty converter, as in `src,,lower`.
        if name == 0 && index == 0 {
            return error(index, "expected a sample fetch, e.g. `src` or `req.hdr(host)`");
        }
        index += name;
        if bytes.get(index) == Some(&b'(') {
            let Some(length) = closing(&bytes[index..]) else {
                return error(index, "unclosed parenthesis");
            };
            index += length + 1;
        }
        match bytes.get(index) {
            None => return Ok(()),
            Some(b',') => index += 1,
            Some(_) => return error(index, "unexpected text; remove it, or add a comma if it is a converter"),
        }
    }
}

/// Returns the offset of the `)` that matches the `(` at the start of `bytes`, ignoring quoted ones.
fn closing(bytes: &[u8]) -> Option<usize> {
    let mut quote = None;
    let mut index = 1;
    while let Some(&byte) = bytes.get(index) {
        match (byte, quote) {
            (b'\\', None | Some(b'"')) => index += 1,
            (b'"' | b'\'', None) => quote = Some(byte),
            (byte, Some(open)) if byte == open => quote = None,
            (b')', None) => return Some(index),
            _ => {}
        }
        index += 1;
    }
    None
}

/// Checks that the fetch has a value at `event`. The error describes the unavailable data.
pub(crate) fn available(fetch: &str, event: Event) -> Result<(), &'static str> {
    match (needs(fetch), event) {
        (FetchInput::Request, Event::ClientSession) => Err("the request, which has not arrived yet"),
        (FetchInput::Request, Event::TcpResponse | Event::HttpResponse) if !AVAILABLE_IN_RESPONSE.contains(&fetch) => {
            Err("the request, which is no longer available")
        }
        (FetchInput::Response, Event::TcpResponse | Event::HttpResponse) => Ok(()),
        (FetchInput::Response, _) => Err("the response, which has not arrived yet"),
        _ => Ok(()),
    }
}

fn needs(fetch: &str) -> FetchInput {
    let any = |list: &[(&str, bool)]| {
        list.iter()
            .any(|(name, longer)| fetch == *name || (*longer && fetch.starts_with(name) && is_family(fetch, name)))
    };
    if any(&RESPONSE) {
        FetchInput::Response
    } else if any(&REQUEST) {
        FetchInput::Request
    } else {
        FetchInput::Nothing
    }
}

/// Returns whether `fetch` is a variant of the prefix `name`, like `path_beg`, `url32` or `req.hdr`.
fn is_family(fetch: &str, name: &str) -> bool {
    let rest = &fetch[name.len()..];
    name.ends_with(['.', '_']) || rest.starts_with(['_', '3']) || rest == "q"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offset(expression: &str) -> Option<usize> {
        check(expression).err().map(|error| error.offset)
    }

    #[test]
    fn checks_syntax_of_fetch_and_converters() {
        for valid in [
            "src",
            "req.hdr(host)",
            "req.hdr(host),lower,field(1,:)",
            "str(a)",
            r#"str("a)b")"#,
            "path,",
        ] {
            assert_eq!(offset(valid), None, "{valid}");
        }
        assert_eq!(offset(""), Some(0));
        assert_eq!(offset("src,,lower"), None);
        assert_eq!(offset("hdr(host"), Some(3));
        assert_eq!(offset("hdr(host))"), Some(9));
        assert_eq!(offset("hdr(host)x"), Some(9));
    }

    #[test]
    fn fetch_availability_depends_on_the_event() {
        assert!(available("src", Event::ClientSession).is_ok());
        assert!(available("path_beg", Event::ClientSession).is_err());
        assert!(available("req.hdr", Event::ServerSession).is_ok());
        assert!(available("path", Event::HttpResponse).is_err());
        assert!(available("method", Event::HttpResponse).is_ok());
        assert!(available("status", Event::FrontendHttpRequest).is_err());
        assert!(available("res.hdr", Event::HttpResponse).is_ok());
        assert!(available("basement", Event::ClientSession).is_ok());
        assert!(available("pathq", Event::ClientSession).is_err());
    }
}
