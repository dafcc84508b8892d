//! The content that templates read with `http.fetch`.
//!
//! It is part of a [`Snapshot`], so a render does no I/O and tracks these reads like those of objects.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Instant};

use haptic_model::Framer;

use crate::{
    Read, Snapshot,
    snapshot::{Key, MAX_CHANGED_KEYS},
    store::next,
};

/// The resource name of reads of fetched content.
pub(crate) const RESOURCE: &str = "@http";

/// The operator's list of allowed URLs.
pub trait UrlPolicy: Send + Sync {
    /// Returns the reason if `url` may not be fetched. The reason contains no credentials.
    fn check(&self, url: &str) -> Result<(), String>;
}

/// The origin of the content in a snapshot.
#[derive(Clone, Default)]
pub enum HttpAccess {
    /// No URL is allowed.
    #[default]
    Denied,
    Network(Arc<dyn UrlPolicy>),
    /// The fixtures of a template test, by URL.
    Fixtures(Arc<BTreeMap<String, Arc<str>>>),
}

/// A URL and the headers to send. It is displayed without its credentials and its query.
#[derive(PartialEq, Eq)]
pub struct HttpRequest {
    key: Arc<str>,
    url: String,
    headers: BTreeMap<String, String>,
}

/// The state of one request.
#[derive(Clone)]
pub struct HttpEntry {
    pub request: Arc<HttpRequest>,
    /// The last content that passed validation.
    pub content: Option<HttpContent>,
    /// The reason why the last attempt failed or its content was rejected.
    pub error: Option<Arc<str>>,
    /// When the last attempt finished.
    pub attempted: Option<Instant>,
    /// The number of consecutive attempts with an error.
    pub failures: u32,
}

/// A response body, and the headers for a conditional request.
#[derive(Clone, Default)]
pub struct HttpContent {
    pub text: Arc<str>,
    pub etag: Option<String>,
    pub last_modified: Option<String>,
}

/// The state of all requests. Cheap to clone.
#[derive(Clone, Default)]
pub struct HttpContents {
    access: HttpAccess,
    /// Each entry by its request's key, with a serial that changes when templates would see a difference.
    entries: Arc<BTreeMap<Arc<str>, (u64, HttpEntry)>>,
    /// A number that changes with any serial, and when an entry is removed.
    revision: u64,
}

// === impl HttpRequest ===

impl HttpRequest {
    pub fn new(url: String, headers: BTreeMap<String, String>) -> Self {
        let mut framer = Framer::default();
        framer.field(&url);
        for (name, value) in &headers {
            framer.field(name).field(value);
        }
        Self {
            key: framer.finish().to_string().into(),
            url,
            headers,
        }
    }

    /// Returns the identity of the request. It covers the headers, so other credentials never reuse a response.
    pub fn key(&self) -> &Arc<str> {
        &self.key
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    pub fn headers(&self) -> &BTreeMap<String, String> {
        &self.headers
    }

    /// Returns the read that depends on this request's entry.
    pub fn read(&self) -> Read {
        Read::Fetch {
            resource: RESOURCE.into(),
            keys: [Arc::clone(&self.key)].into(),
        }
    }
}

impl fmt::Display for HttpRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The URL may be invalid, so everything before an `@` counts as credentials, even if it is in the query.
        let query = self.url.find(['?', '#']).unwrap_or(self.url.len());
        let start = self.url.rfind('@').unwrap_or(0);
        let prefix = if start > 0 { "…" } else { "" };
        let suffix = if query < self.url.len() { "?…" } else { "" };
        write!(f, "{prefix}{}{suffix}", self.url.get(start..query).unwrap_or_default())
    }
}

impl fmt::Debug for HttpRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

// === impl HttpEntry ===

impl HttpEntry {
    /// Creates the entry of a request that has not been attempted.
    pub fn pending(request: Arc<HttpRequest>) -> Self {
        Self {
            request,
            content: None,
            error: None,
            attempted: None,
            failures: 0,
        }
    }

    pub fn is_pending(&self) -> bool {
        self.content.is_none() && self.error.is_none()
    }

    pub fn text(&self) -> Option<&Arc<str>> {
        self.content.as_ref().map(|content| &content.text)
    }
}

// === impl HttpContents ===

impl HttpContents {
    pub fn new(access: HttpAccess) -> Self {
        Self {
            access,
            entries: Arc::default(),
            revision: next(),
        }
    }

    pub fn access(&self) -> &HttpAccess {
        &self.access
    }

    pub fn get(&self, key: &str) -> Option<&HttpEntry> {
        self.entries.get(key).map(|(_, entry)| entry)
    }

    pub fn entries(&self) -> impl Iterator<Item = &HttpEntry> {
        self.entries.values().map(|(_, entry)| entry)
    }

    /// Returns true if templates would see no difference between the two.
    pub fn is_same(&self, other: &Self) -> bool {
        self.revision == other.revision
    }

    /// Adds or replaces an entry.
    pub fn insert(&mut self, entry: HttpEntry) {
        let key = Arc::clone(entry.request.key());
        let serial = match self.entries.get(&key) {
            Some((serial, known)) if known.text() == entry.text() && known.error == entry.error => *serial,
            _ => {
                self.revision = next();
                self.revision
            }
        };
        Arc::make_mut(&mut self.entries).insert(key, (serial, entry));
    }

    pub fn remove(&mut self, key: &str) {
        if Arc::make_mut(&mut self.entries).remove(key).is_some() {
            self.revision = next();
        }
    }

    pub(crate) fn serial(&self, key: &str) -> Option<u64> {
        self.entries.get(key).map(|(serial, _)| *serial)
    }

    /// Returns the keys of the entries that differ, or `None` if there are too many to track.
    pub(crate) fn keys_changed_since(&self, earlier: &Self) -> Option<Vec<Key>> {
        let added = self.entries.keys().filter(|key| earlier.serial(key).is_none());
        let changed = earlier
            .entries
            .keys()
            .filter(|key| earlier.serial(key) != self.serial(key));
        let key = |key: &Arc<str>| Key::new([Arc::clone(key)], "".into(), "".into());
        let mut keys: Vec<_> = added.chain(changed).take(MAX_CHANGED_KEYS + 1).map(key).collect();
        keys.sort();
        (keys.len() <= MAX_CHANGED_KEYS).then_some(keys)
    }
}

impl fmt::Debug for HttpContents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.entries().map(|entry| &entry.request))
            .finish()
    }
}

// === impl Read ===

impl Read {
    /// Returns the request's key if this is a read of fetched content.
    pub fn http_key(&self) -> Option<&Arc<str>> {
        match self {
            Self::Fetch { resource, keys } if &**resource == RESOURCE => keys.first(),
            _ => None,
        }
    }
}

// === impl Snapshot ===

impl Snapshot {
    pub fn http(&self) -> &HttpContents {
        &self.http
    }

    /// Returns a snapshot with the same objects and other fetched content.
    #[must_use]
    pub fn with_http(&self, http: HttpContents) -> Self {
        Self { http, ..self.clone() }
    }
}
