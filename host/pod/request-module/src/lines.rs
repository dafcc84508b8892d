//! Reads the facts that a rule has formatted, one on each line, with the request's headers at the end.
//!
//! HAProxy cuts a text that exceeds its buffer. The short facts therefore come first, and an action can fetch the others.

use bstr::ByteSlice as _;
use request_engine::Headers;

use crate::Txn;

pub(crate) struct FactLines<'a>(pub(crate) &'a [u8]);

/// Returns the first `short_count` lines of a text that HAProxy has cut, followed by the `long` facts and the headers.
pub(crate) fn complete(txn: &Txn, cut: &[u8], short_count: usize, long: &[Vec<u8>]) -> mlua::Result<Vec<u8>> {
    let end = cut.find_iter("\n").nth(short_count - 1).ok_or_else(incomplete)?;
    let headers = txn.fetch("req_hdrs", ())?;
    Ok(bstr::join(
        "\n",
        [&cut[..end]]
            .into_iter()
            .chain(long.iter().map(Vec::as_slice))
            .chain([&headers[..]]),
    ))
}

pub(crate) fn incomplete() -> mlua::Error {
    mlua::Error::runtime("the facts of a request are incomplete")
}

/// Returns the line for [`FactLines::counted`].
pub(crate) fn counted(text: Vec<u8>) -> Vec<u8> {
    [format!("{}:", text.len()).as_bytes(), &text].concat()
}

impl<'a> FactLines<'a> {
    pub(crate) fn next(&mut self) -> Option<&'a [u8]> {
        // Most lines are too short for a vector search to pay off.
        let end = self.0.iter().position(|byte| *byte == b'\n')?;
        self.0.split_off(..=end)?.strip_suffix(b"\n")
    }

    pub(crate) fn text(&mut self) -> Option<&'a str> {
        str::from_utf8(self.next()?).ok()
    }

    pub(crate) fn flag(&mut self) -> Option<bool> {
        Some(self.next()? == b"1")
    }

    #[expect(clippy::option_option, reason = "the line may be missing or empty")]
    pub(crate) fn number<T: std::str::FromStr>(&mut self) -> Option<Option<T>> {
        Some(self.text()?.parse().ok())
    }

    /// Reads `LENGTH:TEXT`, which is the form of a text that may contain a line break.
    pub(crate) fn counted(&mut self) -> Option<&'a [u8]> {
        let (length, rest) = self.0.split_at(self.0.iter().position(|byte| *byte == b':')?);
        let length = if length.is_empty() {
            0
        } else {
            str::from_utf8(length).ok()?.parse().ok()?
        };
        let (text, rest) = rest[1..].split_at_checked(length)?;
        self.0 = rest.strip_prefix(b"\n")?;
        Some(text)
    }

    /// Returns `None` unless the empty line after the headers is there.
    pub(crate) fn headers(self) -> Option<Headers<'a>> {
        (self.0 == b"\r\n" || self.0.ends_with(b"\r\n\r\n")).then(|| Headers::parse(self.0))
    }
}
