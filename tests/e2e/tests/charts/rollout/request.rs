//! A request that can be sent over either protocol.

/// A GET, or a POST if it has a body.
#[derive(Clone)]
pub(super) struct Request {
    pub(super) host: String,
    pub(super) path: &'static str,
    /// A further header, with its name in lower case.
    pub(super) header: Option<(&'static str, &'static str)>,
    pub(super) body: Body,
    /// A text that the body of a correct response contains.
    pub(super) expected: String,
}

/// A request body with its length in bytes.
#[derive(Clone, Copy)]
pub(super) enum Body {
    Empty,
    Sized(usize),
    /// Without `Content-Length`, and so chunked in HTTP/1.1.
    Streamed(usize),
}

// === impl Request ===

impl Request {
    pub(super) fn method(&self) -> &'static str {
        if matches!(self.body, Body::Empty) {
            "GET"
        } else {
            "POST"
        }
    }

    /// Returns the headers that both protocols share.
    pub(super) fn headers(&self) -> Vec<(&'static str, String)> {
        let mut headers: Vec<_> = self
            .header
            .into_iter()
            .map(|(name, value)| (name, value.to_owned()))
            .collect();
        if let Body::Sized(length) = self.body {
            headers.push(("content-length", length.to_string()));
        }
        headers
    }

    pub(super) fn http1_text(&self) -> String {
        let headers: String = self
            .headers()
            .iter()
            .map(|(name, value)| format!("{name}: {value}\r\n"))
            .collect();
        let head = format!(
            "{} {} HTTP/1.1\r\nhost: {}\r\n{headers}",
            self.method(),
            self.path,
            self.host
        );
        let content = self.body.content();
        match self.body {
            Body::Empty | Body::Sized(_) => format!("{head}\r\n{content}"),
            Body::Streamed(length) => {
                format!("{head}transfer-encoding: chunked\r\n\r\n{length:x}\r\n{content}\r\n0\r\n\r\n")
            }
        }
    }
}

// === impl Body ===

impl Body {
    pub(super) fn content(self) -> String {
        match self {
            Self::Empty => String::new(),
            Self::Sized(length) | Self::Streamed(length) => "x".repeat(length),
        }
    }
}
