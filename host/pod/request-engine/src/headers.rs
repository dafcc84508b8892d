//! The headers of a message, and their edits.

use std::borrow::Cow;

use bstr::ByteSlice as _;

use crate::paths;

/// A name in lower case, and a value.
pub type Field = (Vec<u8>, Vec<u8>);

type Text<'a> = Cow<'a, [u8]>;

const USUAL_FIELDS: usize = 32;
/// The size of a header's entry in the index of an HAProxy buffer.
const INDEX_BYTES: usize = 8;
/// The headers that concern only one connection or the framing.
const HOP_HEADERS: [&str; 8] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "keep-alive",
    "te",
    "transfer-encoding",
    "upgrade",
];

/// Header fields in their order. They record how they differ from those that were parsed.
#[derive(Clone, Default)]
pub struct Headers<'a> {
    fields: Vec<HeaderField<'a>>,
    removed: Vec<Vec<u8>>,
}

#[derive(Clone)]
struct HeaderField<'a> {
    /// In lower case.
    name: Text<'a>,
    value: Text<'a>,
    is_added: bool,
}

/// The names to remove from a message, and then the fields to add.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HeaderEdits {
    pub removed: Vec<Vec<u8>>,
    pub added: Vec<Field>,
}

/// Returns the number of bytes that fields take in one of HAProxy's buffers.
pub(crate) fn buffered_size<'a>(fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> usize {
    fields.map(|(name, value)| name.len() + value.len() + INDEX_BYTES).sum()
}

pub(crate) fn is_hop_header(name: &[u8]) -> bool {
    HOP_HEADERS.iter().any(|known| known.as_bytes() == name)
}

/// Returns whether a CGI-style server, which treats `_` as `-`, takes two names for the same header.
pub(crate) fn is_same_name(one: &[u8], other: &[u8]) -> bool {
    let fold = |byte: &u8| if *byte == b'_' { b'-' } else { byte.to_ascii_lowercase() };
    one.len() == other.len() && one.iter().map(fold).eq(other.iter().map(fold))
}

/// Splits the value of `Host` into the name and the port. A number that is too large is no port.
pub(crate) fn split_port(authority: &[u8]) -> (&[u8], Option<u16>) {
    match authority
        .rsplit_once_str(":")
        .filter(|(_, port)| port.iter().all(u8::is_ascii_digit))
    {
        Some((name, port)) => (name, port.to_str().ok().and_then(|port| port.parse().ok())),
        None => (authority, None),
    }
}

/// Returns whether a value of `X-Forwarded-Proto` stands for TLS. Some proxies send the scheme of a WebSocket.
pub(crate) fn names_https(scheme: &[u8]) -> Option<bool> {
    const SCHEMES: [(&[u8], bool); 4] = [(b"https", true), (b"http", false), (b"wss", true), (b"ws", false)];
    SCHEMES
        .iter()
        .find(|(name, _)| scheme.eq_ignore_ascii_case(name))
        .map(|(_, is_https)| *is_https)
}

/// Escapes control characters. Decoded paths and arguments may contain line breaks, which must not end a header.
pub(crate) fn escape_value(value: &[u8]) -> Vec<u8> {
    paths::encode(value, |byte| byte.is_ascii_control() && byte != b'\t')
}

impl<'a> Headers<'a> {
    /// Parses lines of the form `name: value`, with names in lower case.
    pub fn parse(text: &'a [u8]) -> Self {
        let field = |line: &'a [u8]| {
            let (name, value) = line.split_at(line.find_byte(b':')?);
            Some(HeaderField {
                name: name.into(),
                value: value[1..].trim_ascii_start().into(),
                is_added: false,
            })
        };
        let mut fields = Vec::with_capacity(USUAL_FIELDS);
        fields.extend(text.lines().filter_map(field));
        Self {
            fields,
            removed: Vec::new(),
        }
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&[u8], &[u8])> {
        self.fields.iter().map(|field| (&*field.name, &*field.value))
    }

    /// Returns a copy that shares the texts.
    pub(crate) fn borrowed(&self) -> Headers<'_> {
        let mut fields = Vec::with_capacity(USUAL_FIELDS.max(self.fields.len()));
        fields.extend(self.fields.iter().map(|field| HeaderField {
            name: Cow::Borrowed(&field.name),
            value: Cow::Borrowed(&field.value),
            is_added: field.is_added,
        }));
        Headers {
            fields,
            removed: self.removed.clone(),
        }
    }

    pub fn to_fields(&self) -> Vec<Field> {
        self.iter()
            .map(|(name, value)| (name.to_vec(), value.to_vec()))
            .collect()
    }

    pub(crate) fn values(&self, name: impl AsRef<[u8]>) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.iter()
            .filter(move |(own, _)| own.eq_ignore_ascii_case(name.as_ref()))
            .map(|(_, value)| value)
    }

    pub(crate) fn last(&self, name: &str) -> Option<&[u8]> {
        self.values(name).next_back()
    }

    /// Returns the comma-separated items of all values of a header.
    pub(crate) fn items<'s>(&'s self, name: &'s str) -> impl DoubleEndedIterator<Item = &'s [u8]> {
        self.values(name)
            .flat_map(|value| value.split(|byte| *byte == b','))
            .map(<[u8]>::trim_ascii)
    }

    pub(crate) fn last_item<'s>(&'s self, name: &'s str) -> Option<&'s [u8]> {
        self.items(name).next_back()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.last(name).is_some()
    }

    /// Returns all values of a header as one.
    pub(crate) fn joined(&self, name: impl AsRef<[u8]>) -> Option<Vec<u8>> {
        let separator = if name.as_ref().eq_ignore_ascii_case(b"cookie") {
            "; "
        } else {
            ", "
        };
        let mut values = self.values(name).peekable();
        values.peek().is_some().then(|| bstr::join(separator, values))
    }

    pub(crate) fn add(&mut self, name: impl AsRef<[u8]>, value: impl Into<Vec<u8>>) {
        let name = name.as_ref().to_ascii_lowercase().into();
        self.fields.push(HeaderField {
            name,
            value: Cow::Owned(value.into()),
            is_added: true,
        });
    }

    /// Like [`Self::add`], for a name that is in lower case.
    pub(crate) fn add_known(&mut self, name: &'static str, value: Vec<u8>) {
        self.fields.push(HeaderField {
            name: name.as_bytes().into(),
            value: value.into(),
            is_added: true,
        });
    }

    pub(crate) fn remove(&mut self, name: impl AsRef<[u8]>) {
        self.remove_where(|own| own.eq_ignore_ascii_case(name.as_ref()));
    }

    /// Removes a header from a message of which only some fields are known.
    pub(crate) fn remove_unseen(&mut self, name: &[u8]) {
        self.remove(name);
        self.removed.push(name.to_ascii_lowercase());
    }

    pub(crate) fn remove_spellings(&mut self, name: impl AsRef<[u8]>) {
        self.remove_where(|own| is_same_name(own, name.as_ref()));
    }

    pub(crate) fn remove_where(&mut self, mut is_removed: impl FnMut(&[u8]) -> bool) {
        let removed = self.fields.extract_if(.., |field| is_removed(&field.name));
        self.removed.extend(
            removed
                .filter(|field| !field.is_added)
                .map(|field| field.name.into_owned()),
        );
    }

    /// Replaces all spellings of a header. An empty value removes it, unless it is `Host`.
    pub(crate) fn set(&mut self, name: impl AsRef<[u8]>, value: &[u8]) {
        if !value.is_empty() || !name.as_ref().eq_ignore_ascii_case(b"host") {
            self.remove_spellings(&name);
        }
        if !value.is_empty() {
            self.add(name, escape_value(value));
        }
    }

    pub fn apply(&mut self, edits: &HeaderEdits) {
        edits.removed.iter().for_each(|name| self.remove(name));
        edits.added.iter().for_each(|(name, value)| self.add(name, &**value));
    }

    pub fn edits(&self) -> HeaderEdits {
        let mut removed = self.removed.clone();
        removed.sort_unstable();
        removed.dedup();
        let mut added = Vec::with_capacity(self.fields.iter().filter(|field| field.is_added).count());
        for field in self.fields.iter().filter(|field| field.is_added) {
            added.push((field.name.to_vec(), field.value.to_vec()));
        }
        HeaderEdits { removed, added }
    }

    pub(crate) fn into_edits(mut self) -> HeaderEdits {
        self.removed.sort_unstable();
        self.removed.dedup();
        let mut added = Vec::with_capacity(self.fields.iter().filter(|field| field.is_added).count());
        for field in self.fields.into_iter().filter(|field| field.is_added) {
            added.push((field.name.into_owned(), field.value.into_owned()));
        }
        HeaderEdits {
            removed: self.removed,
            added,
        }
    }

    /// Clears the recorded edits, so that later edits are relative to the current fields.
    pub fn forget_edits(&mut self) {
        self.removed.clear();
        for field in &mut self.fields {
            field.is_added = false;
        }
    }
}

impl HeaderEdits {
    pub fn is_empty(&self) -> bool {
        self.removed.is_empty() && self.added.is_empty()
    }

    pub fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.removed
            .iter()
            .chain(self.added.iter().map(|(name, _)| name))
            .map(Vec::as_slice)
    }
}
