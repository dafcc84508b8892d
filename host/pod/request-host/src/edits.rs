//! Reduces a sequence of header edits to what HAProxy can apply: removals, followed by additions.

use haptic_request_api::{HeaderEdit, Headers};

#[derive(Debug, Default)]
pub(crate) struct NetEdits {
    pub(crate) removed: Vec<String>,
    pub(crate) added: Headers,
    /// Whether `removed` also names the headers that a request lacks. HAProxy keeps inner objects from editing them.
    pub(crate) lists_absent: bool,
}

// === impl NetEdits ===

impl NetEdits {
    /// Reduces the edits of a response to removals and additions. The response has at least the fields `headers`.
    pub(crate) fn for_response(headers: Headers, edits: Vec<HeaderEdit>) -> Self {
        let mut net = Self::default();
        let own = headers.into_iter().map(|(name, value)| HeaderEdit::Add(name, value));
        for (name, removes, value) in own.chain(edits).map(split) {
            if removes {
                net.remove(&name, [name.replace('_', "-"), name.replace('-', "_"), name.clone()]);
            }
            net.added.extend(value.map(|value| (name, value)));
        }
        net
    }

    /// Records an edit of the request, and applies it to `headers` for the later checks.
    pub(crate) fn edit_request(&mut self, headers: &mut Headers, edit: HeaderEdit) {
        let (name, removes, value) = split(edit);
        // A client could otherwise make the next proxy drop the field.
        if let Some(options) = connection_without(headers, &name) {
            self.apply(
                headers,
                "connection".to_owned(),
                true,
                Some(options).filter(|options| !options.is_empty()),
            );
        }
        self.apply(headers, name, removes, value);
    }

    fn apply(&mut self, headers: &mut Headers, name: String, removes: bool, value: Option<Vec<u8>>) {
        if removes {
            let fields = headers.extract_if(.., |(header, _)| is_same_name(header.as_bytes(), &name));
            self.remove(
                &name,
                fields
                    .map(|(spelling, _)| spelling)
                    .chain(self.lists_absent.then(|| name.clone())),
            );
        }
        if let Some(value) = value {
            headers.push((name.clone(), value.clone()));
            self.added.push((name, value));
        }
    }

    fn remove(&mut self, name: &str, spellings: impl IntoIterator<Item = String>) {
        self.added.retain(|(added, _)| !is_same_name(added.as_bytes(), name));
        for spelling in spellings {
            if !self.removed.contains(&spelling) {
                self.removed.push(spelling);
            }
        }
    }
}

/// Returns the name in lower case, whether the edit removes its fields, and the value that it adds.
fn split(edit: HeaderEdit) -> (String, bool, Option<Vec<u8>>) {
    let (mut name, removes, value) = match edit {
        HeaderEdit::Set(name, value) => (name, true, Some(value)),
        HeaderEdit::Add(name, value) => (name, false, Some(value)),
        HeaderEdit::Remove(name) => (name, true, None),
    };
    name.make_ascii_lowercase();
    // Surrounding white space is not part of a value, and HTTP/2 forbids it.
    (name, removes, value.map(|value| value.trim_ascii().to_vec()))
}

/// Returns the other options of the `connection` header, if it lists `name`.
fn connection_without(headers: &Headers, name: &str) -> Option<Vec<u8>> {
    let values = headers.iter().filter(|(header, _)| header == "connection");
    let options = values
        .flat_map(|(_, value)| value.split(|byte| *byte == b','))
        .map(<[u8]>::trim_ascii);
    options.clone().find(|option| is_same_name(option, name))?;
    Some(
        options
            .filter(|option| !option.is_empty() && !is_same_name(option, name))
            .collect::<Vec<_>>()
            .join(&b','),
    )
}

/// Compares names as CGI does, which does not distinguish `-` from `_`.
fn is_same_name(one: &[u8], other: &str) -> bool {
    let fold = |byte: &u8| if *byte == b'_' { b'-' } else { byte.to_ascii_lowercase() };
    one.len() == other.len() && one.iter().map(fold).eq(other.as_bytes().iter().map(fold))
}
