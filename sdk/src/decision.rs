use crate::Headers;

/// What happens to a request.
///
/// haptic treats a decision as a failure of the plugin if it has an invalid header, more than 12 KiB of headers or a
/// body of more than 16 KiB. The headers `host`, `content-length`, `transfer-encoding`, `connection`, `upgrade`, `te`
/// and `x-haptic-*` are reserved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The request continues to the next check, or to the backend.
    Continue(Edits),
    /// The client gets this response. The backend does not see the request.
    Respond(Response),
}

/// The header edits for a request that continues. Each list is applied in its order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Edits {
    /// Edits of the request.
    pub request: Vec<HeaderEdit>,
    /// Edits of the response, also of one that a later check gives.
    pub response: Vec<HeaderEdit>,
}

/// A change to the header fields of a request or response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeaderEdit {
    /// Replaces all fields of the name, also those that spell `-` as `_`.
    Set(String, Vec<u8>),
    /// Adds a field, and keeps the others of the name.
    Add(String, Vec<u8>),
    /// Removes all fields of the name, also those that spell `-` as `_`.
    Remove(String),
}

/// A response for the client, or the response to an [`crate::HttpRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The status. For the client, it must be 200 to 599.
    pub status: u16,
    /// All header fields.
    pub headers: Headers,
    /// The whole body.
    pub body: Vec<u8>,
}

// === impl Decision ===

impl Decision {
    /// The request continues without edits.
    pub const UNCHANGED: Self = Self::Continue(Edits {
        request: Vec::new(),
        response: Vec::new(),
    });
}

impl From<Edits> for Decision {
    fn from(edits: Edits) -> Self {
        Self::Continue(edits)
    }
}

impl From<Response> for Decision {
    fn from(response: Response) -> Self {
        Self::Respond(response)
    }
}

// === impl HeaderEdit ===

impl HeaderEdit {
    /// Creates a [`HeaderEdit::Set`].
    pub fn set(name: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        Self::Set(name.into(), value.into())
    }

    /// Creates a [`HeaderEdit::Add`].
    pub fn add(name: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        Self::Add(name.into(), value.into())
    }

    /// Creates a [`HeaderEdit::Remove`].
    pub fn remove(name: impl Into<String>) -> Self {
        Self::Remove(name.into())
    }
}

// === impl Response ===

impl Response {
    /// Creates a response without headers or a body.
    pub fn new(status: u16) -> Self {
        Self {
            status,
            headers: Vec::new(),
            body: Vec::new(),
        }
    }

    /// Adds a header field.
    #[must_use]
    pub fn with_header(mut self, name: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }

    /// Replaces the body.
    #[must_use]
    pub fn with_body(self, body: impl Into<Vec<u8>>) -> Self {
        Self {
            body: body.into(),
            ..self
        }
    }
}
