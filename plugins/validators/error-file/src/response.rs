//! Parses an HTTP response and reports errors with their positions.

use common::{Findings, cut, cut_bytes};
use haptic_plugin_sdk::{File, Position};

/// A status or header line, without its line ending.
struct Line<'a> {
    offset: usize,
    text: &'a [u8],
}

/// Checks that `content` is one complete response, and returns the bytes that it occupies in HAProxy's buffer. Like
/// HAProxy, it accepts both CRLF and LF.
pub(crate) fn check(file: &File, content: &[u8], findings: &mut Findings) -> Option<usize> {
    let mut checker = Checker {
        file,
        content,
        findings,
        located: 0,
    };
    let mut lines = Lines { content, offset: 0 };
    let Some(first) = lines.find(|line| !line.text.is_empty()) else {
        // An empty page for these statuses is the documented way to close idle pre-connections without a response.
        if !(content.is_empty() && matches!(named_status(file), Some(400 | 408))) {
            let message = "the file is empty; write a complete HTTP response: status line, headers, empty line, body";
            checker.error(0, message.to_owned());
        }
        return None;
    };
    if !matches!(
        first.text,
        [
            b'H',
            b'T',
            b'T',
            b'P',
            b'/',
            b'1'..=b'9',
            b'.',
            b'0'..=b'9',
            b' ' | b'\t',
            ..
        ]
    ) {
        let text = cut_bytes(first.text);
        let example = "HTTP/1.0 503 Service Unavailable";
        let message = format!("`{text}` is not a status line; start the file with e.g. `{example}`");
        checker.error(first.offset, message);
        // The file is probably a body without headers, so one finding is enough.
        return None;
    }
    let status = checker.status(&first);
    let blanks = first.text.iter().filter(|byte| is_blank(**byte)).take(2).count();
    let mut head = Head {
        buffered: BUFFERED_FIXED + first.text.len() - blanks,
        ..Head::default()
    };
    while let Some(line) = lines.next() {
        if line.text.is_empty() {
            checker.body(status, &head, line.offset, lines.offset);
            return Some(head.buffered + content.len() - lines.offset);
        }
        if head.has_header && is_blank(line.text[0]) {
            // HAProxy appends an indented line to the value of the previous header.
            head.buffered += line.text.len();
        } else {
            checker.header(&line, &mut head);
        }
    }
    checker.error(
        content.len(),
        "the file ends inside the headers; add an empty line after the last header, followed by the body".to_owned(),
    );
    None
}

struct Checker<'a> {
    file: &'a File,
    content: &'a [u8],
    findings: &'a mut Findings,
    /// The number of findings so far.
    located: usize,
}

/// Information about the body, collected from the headers.
#[derive(Default)]
struct Head {
    /// The `Content-Length` value and its offset.
    content_length: Option<(u64, usize)>,
    has_content_type: bool,
    has_header: bool,
    /// The bytes that the status line and headers occupy in HAProxy's buffer.
    buffered: usize,
}

/// The measured buffer overhead of a parsed response: a fixed part (93 bytes in HAProxy 3.0 and 3.2, 85 in 3.4) and a
/// part per header.
const BUFFERED_FIXED: usize = 93;
const BUFFERED_PER_HEADER: usize = 8;

/// The number of findings that get a line and a column. Computing them takes linear time.
const MAX_LOCATED: usize = 500;

/// The length of `HTTP/1.1`.
const VERSION_BYTES: usize = 8;

struct Lines<'a> {
    content: &'a [u8],
    /// The offset of the next line.
    offset: usize,
}

impl Checker<'_> {
    fn error(&mut self, offset: usize, message: String) {
        let position = self.position(offset);
        self.findings.error(position, message);
    }

    fn warn(&mut self, offset: usize, message: String) {
        let position = self.position(offset);
        self.findings.warn(position, message);
    }

    fn position(&mut self, offset: usize) -> Position {
        self.located += 1;
        if self.located > MAX_LOCATED {
            self.file.whole()
        } else {
            self.file.position(self.content, offset)
        }
    }

    fn status(&mut self, line: &Line<'_>) -> Option<u16> {
        let start = VERSION_BYTES
            + line.text[VERSION_BYTES..]
                .iter()
                .take_while(|byte| is_blank(**byte))
                .count();
        let offset = line.offset + start;
        let code = cut_bytes(
            line.text[start..]
                .split(|byte| is_blank(*byte))
                .next()
                .unwrap_or_default(),
        );
        let Some(status @ 200..) = (code.len() == 3).then(|| code.parse::<u16>().ok()).flatten() else {
            let message = format!("`{code}` is not a final status code; use a code from 200 to 599 after the version");
            self.error(offset, message);
            return None;
        };
        if status > 599 {
            self.warn(
                offset,
                format!("HTTP does not define the status {status}; use a code from 200 to 599"),
            );
        }
        self.check_file_name(status, offset);
        Some(status)
    }

    /// Warns if the status differs from the file name. HAProxy sends the status in the file, whichever error the file
    /// is configured for.
    fn check_file_name(&mut self, status: u16, offset: usize) {
        if let Some(named) = named_status(self.file).filter(|named| *named != status) {
            let message = format!("the file is named for status {named} but contains status {status}; make them match");
            self.warn(offset, message);
        }
    }

    fn header(&mut self, line: &Line<'_>, head: &mut Head) {
        let Some(colon) = line.text.iter().position(|byte| *byte == b':') else {
            let text = cut_bytes(line.text);
            let message = format!("`{text}` is not a header; use `Name: value`, or add an empty line before the body");
            return self.error(line.offset, message);
        };
        let name = &line.text[..colon];
        let value = &line.text[colon + 1..];
        if let Some(bad) = name
            .iter()
            .position(|byte| !is_token(*byte))
            .or(name.is_empty().then_some(0))
        {
            let message =
                "a header name may contain only letters, digits and `-`, with no space before the colon".to_owned();
            return self.error(line.offset + bad, message);
        }
        head.has_header = true;
        if let Some(bad) = value.iter().position(|byte| matches!(byte, 0 | b'\r')) {
            return self.error(
                line.offset + colon + 1 + bad,
                "remove this control character".to_owned(),
            );
        }
        if let Some(bad) = value.iter().position(|byte| byte.is_ascii_control() && *byte != b'\t') {
            let message = "some clients reject this control character; remove it".to_owned();
            self.warn(line.offset + colon + 1 + bad, message);
        }
        let leading = value.iter().take_while(|byte| matches!(byte, b' ' | b'\t')).count();
        let offset = line.offset + colon + 1 + leading;
        head.buffered += name.len() + value.trim_ascii().len() + BUFFERED_PER_HEADER;
        if name.eq_ignore_ascii_case(b"transfer-encoding") {
            let message = "remove `Transfer-Encoding`; HAProxy frames the body itself".to_owned();
            // HAProxy rejects `chunked`, and drops the header otherwise.
            if value.trim_ascii().to_ascii_lowercase().ends_with(b"chunked") {
                return self.error(line.offset, message);
            }
            return self.warn(line.offset, message);
        }
        if name.eq_ignore_ascii_case(b"content-type") {
            if head.has_content_type {
                self.warn(
                    line.offset,
                    "duplicate `Content-Type` header; remove one of them".to_owned(),
                );
            }
            head.has_content_type = true;
        }
        if !name.eq_ignore_ascii_case(b"content-length") {
            return;
        }
        let value = String::from_utf8_lossy(value);
        // HAProxy merges repeated equal values.
        for value in value.split(',').map(str::trim) {
            let length = value
                .bytes()
                .all(|byte| byte.is_ascii_digit())
                .then(|| value.parse().ok())
                .flatten();
            match (length, head.content_length) {
                (None, _) => {
                    let message = format!("`{}` is not a valid length; specify the body size in bytes", cut(value));
                    return self.error(offset, message);
                }
                (Some(length), Some((first, _))) if length != first => {
                    return self.error(
                        line.offset,
                        "duplicate `Content-Length` header; remove one of them".to_owned(),
                    );
                }
                (Some(_), Some(_)) => {}
                (Some(length), None) => head.content_length = Some((length, offset)),
            }
        }
    }

    /// Checks the body, which begins at offset `start`, after the empty line at offset `empty`.
    fn body(&mut self, status: Option<u16>, head: &Head, empty: usize, start: usize) {
        let length = self.content.len() - start;
        if matches!(status, Some(204 | 304)) && length > 0 {
            let status = status.unwrap_or_default();
            self.error(
                start,
                format!("a response with status {status} must not have a body; remove its {length} bytes"),
            );
        }
        let body = &self.content[start..];
        if !head.has_content_type && body.trim_ascii_start().starts_with(b"<") {
            let message = "the response has no content type, so browsers may display the HTML tags; add `Content-Type: \
                 text/html`";
            self.warn(empty, message.to_owned());
        }
        if let Some((declared, offset)) = head.content_length
            && declared != length as u64
            && !matches!(status, Some(204 | 304))
        {
            let message = format!(
                "`Content-Length` is {declared}, but the body has {length} bytes; set it to {length}, or remove the \
                 header"
            );
            self.error(offset, message);
        }
    }
}

impl<'a> Iterator for Lines<'a> {
    type Item = Line<'a>;

    fn next(&mut self) -> Option<Line<'a>> {
        let rest = &self.content[self.offset..];
        if rest.is_empty() {
            return None;
        }
        let offset = self.offset;
        let end = rest.iter().position(|byte| *byte == b'\n');
        self.offset += end.map_or(rest.len(), |end| end + 1);
        let text = &rest[..end.unwrap_or(rest.len())];
        Some(Line {
            offset,
            text: text.strip_suffix(b"\r").unwrap_or(text),
        })
    }
}

/// Returns the status in a file name such as `503.http`.
fn named_status(file: &File) -> Option<u16> {
    let stem = file.path().rsplit('/').next()?.split('.').next()?;
    stem.parse()
        .ok()
        .filter(|status| stem.len() == 3 && (200..600).contains(status))
}

fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

fn is_token(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte)
}
