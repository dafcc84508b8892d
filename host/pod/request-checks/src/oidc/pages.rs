//! The responses of a login that a browser shows or follows.

use haptic_request_api::{CheckRequest, Decision, Headers, Response};
use haptic_util::html_escape;
use url::Url;

use crate::response::{header, respond};

/// The size limit for the cookies and the location. A response can have 12 KiB of headers in total.
const MAX_REDIRECT_BYTES: usize = 11_900;
/// Servers limit the length of a URL.
const MAX_URL_BYTES: usize = 4096;

/// A message with links. Only a browser gets it as HTML.
pub(super) struct Page {
    status: u16,
    is_html: bool,
    text: String,
    links: Vec<(&'static str, String)>,
}

pub(super) fn accepts_html(request: &CheckRequest) -> bool {
    request
        .header_values("accept")
        .any(|value| value.windows(9).any(|part| part == b"text/html"))
}

pub(super) fn redirect(url: &str, mut cookies: Headers) -> Decision {
    if cookies
        .iter()
        .map(|(name, value)| name.len() + value.len() + 4)
        .sum::<usize>()
        + url.len()
        > MAX_REDIRECT_BYTES
    {
        let body = format!(r#"<meta http-equiv="refresh" content="0; url={}">"#, html_escape(url));
        return Decision::Respond(html(200, &body, cookies));
    }
    cookies.push(header("location", url));
    respond(303, "See other.", cookies)
}

/// Returns the URL with the parameters in its query, unless that is too long.
pub(super) fn with_query(mut url: Url, fields: &[(&str, String)]) -> Option<Url> {
    url.query_pairs_mut().extend_pairs(fields);
    (url.as_str().len() <= MAX_URL_BYTES).then_some(url)
}

/// Sends the browser to a URL with parameters. If they are too long for a query, it posts them.
pub(super) fn submit(url: Url, fields: &[(&str, String)], cookies: Headers) -> Decision {
    if let Some(url) = with_query(url.clone(), fields) {
        return redirect(url.as_str(), cookies);
    }
    let input = |(name, value): &(&str, String)| {
        format!(r#"<input type="hidden" name="{name}" value="{}">"#, html_escape(value))
    };
    let action = html_escape(&String::from(url));
    let inputs = fields.iter().map(input).collect::<String>();
    let form = format!(r#"<form method="post" action="{action}">{inputs}<button>Continue</button></form>"#);
    Decision::Respond(html(
        200,
        &(form + "<script>document.forms[0].submit()</script>"),
        cookies,
    ))
}

fn html(status: u16, body: &str, mut headers: Headers) -> Response {
    const HEAD: &str =
        r#"<!doctype html><html lang="en"><meta name="viewport" content="width=device-width"><title>Login</title>"#;
    headers.extend([
        header("content-type", "text/html; charset=utf-8"),
        header("cache-control", "no-store"),
    ]);
    Response {
        status,
        headers,
        body: format!("{HEAD}\n{body}\n").into(),
    }
}

// === impl Page ===

impl Page {
    pub(super) fn new(request: &CheckRequest, status: u16, text: &str) -> Self {
        Self {
            status,
            is_html: accepts_html(request),
            text: text.replace(char::is_control, " "),
            links: Vec::new(),
        }
    }

    pub(super) fn link(mut self, label: &'static str, target: String) -> Self {
        self.links.push((label, target));
        self
    }

    pub(super) fn respond(self, headers: Headers) -> Decision {
        Decision::Respond(self.response(headers))
    }

    pub(super) fn response(self, mut headers: Headers) -> Response {
        if self.is_html {
            let links = self
                .links
                .iter()
                .map(|(label, link)| format!(r#"<p><a href="{}">{label}</a>"#, html_escape(link)));
            return html(
                self.status,
                &format!("<p>{}{}", html_escape(&self.text), links.collect::<String>()),
                headers,
            );
        }
        let lines = [self.text]
            .into_iter()
            .chain(self.links.iter().map(|(label, target)| format!("{label}: {target}")));
        headers.extend([
            header("content-type", "text/plain; charset=utf-8"),
            header("cache-control", "no-store"),
        ]);
        Response {
            status: self.status,
            headers,
            body: lines.flat_map(|line| (line + "\n").into_bytes()).collect(),
        }
    }
}
