//! The declarations in an SPOE configuration, with source positions for findings.

use std::collections::{HashMap, HashSet};

use haptic_plugin_sdk::{File, Position, haproxy::Words};

/// A position in the file being checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SourceLocation {
    line: u32,
    column: u32,
}

/// A word and its position.
#[derive(Clone, Debug)]
pub(crate) struct Name {
    pub(crate) text: String,
    pub(crate) location: SourceLocation,
}

/// An insertion-ordered set of names.
#[derive(Debug, Default)]
pub(crate) struct NameSet {
    list: Vec<Name>,
    lines: HashMap<String, u32>,
}

/// All scopes of a file. The first is unnamed and may be empty.
pub(crate) struct Scopes {
    pub(crate) list: Vec<Scope>,
    index: HashMap<String, usize>,
}

/// The declarations of one engine: everything under a `[name]` line, or before the first such line.
#[derive(Debug, Default)]
pub(crate) struct Scope {
    /// The engine name, or `None` for the unnamed scope.
    pub(crate) name: Option<Name>,
    pub(crate) agent: Option<Agent>,
    pub(crate) groups: Vec<Group>,
    pub(crate) group_names: NameSet,
    pub(crate) messages: Vec<Message>,
    pub(crate) message_names: NameSet,
}

#[derive(Debug)]
pub(crate) struct Agent {
    pub(crate) name: Name,
    pub(crate) messages: NameSet,
    pub(crate) groups: NameSet,
    pub(crate) backend: Option<Name>,
    pub(crate) prefix: Option<Name>,
    /// The names of the timeouts that are set.
    pub(crate) timeouts: Vec<&'static str>,
}

#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) name: Name,
    pub(crate) messages: NameSet,
}

#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) name: Name,
    /// The fetch of each argument, e.g. `req.hdr`.
    pub(crate) fetches: Vec<Name>,
    pub(crate) argument_names: NameSet,
    pub(crate) event: Option<(Event, SourceLocation)>,
    pub(crate) acls: NameSet,
    /// The ACLs that the event's condition references.
    pub(crate) used_acls: HashSet<String>,
}

/// The event that triggers a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    ClientSession,
    ServerSession,
    FrontendTcpRequest,
    BackendTcpRequest,
    FrontendHttpRequest,
    BackendHttpRequest,
    TcpResponse,
    HttpResponse,
}

/// Returns whether HAProxy may expand an environment variable in `text`, so that its value is unknown.
pub(crate) fn has_variable(text: &str) -> bool {
    text.contains('$')
}

// === impl SourceLocation ===

impl SourceLocation {
    pub(crate) fn from_word(words: &Words, index: usize) -> Self {
        Self {
            line: words.line(),
            column: words.column(index),
        }
    }

    pub(crate) fn plus(self, bytes: usize) -> Self {
        Self {
            line: self.line,
            column: self.column + u32::try_from(bytes).unwrap_or(0),
        }
    }

    pub(crate) fn line(self) -> u32 {
        self.line
    }

    pub(crate) fn in_file(self, file: &File) -> Position {
        Position::at(file.path(), self.line, self.column)
    }
}

// === impl Name ===

impl Name {
    pub(crate) fn from_word(words: &Words, index: usize) -> Self {
        Self {
            text: words.text(index),
            location: SourceLocation::from_word(words, index),
        }
    }
}

// === impl NameSet ===

impl NameSet {
    /// Adds a name. A duplicate keeps its first position.
    pub(crate) fn add(&mut self, name: Name) {
        if !self.contains(&name.text) {
            self.lines.insert(name.text.clone(), name.location.line());
            self.list.push(name);
        }
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.lines.contains_key(name)
    }

    pub(crate) fn find_line(&self, name: &str) -> Option<u32> {
        self.lines.get(name).copied()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Name> {
        self.list.iter()
    }

    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        self.list.iter().map(|name| name.text.as_str())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }
}

// === impl Scopes ===

impl Default for Scopes {
    fn default() -> Self {
        Self {
            list: vec![Scope::default()],
            index: HashMap::new(),
        }
    }
}

impl Scopes {
    /// Returns the index of the scope with this name, creating it if needed.
    pub(crate) fn named(&mut self, name: Name) -> usize {
        if let Some(index) = self.index.get(&name.text) {
            return *index;
        }
        self.index.insert(name.text.clone(), self.list.len());
        self.list.push(Scope {
            name: Some(name),
            ..Scope::default()
        });
        self.list.len() - 1
    }
}

// === impl Scope ===

impl Scope {
    pub(crate) fn engine(&self) -> Option<&str> {
        self.name.as_ref().map(|name| name.text.as_str())
    }
}

// === impl Agent ===

impl Agent {
    pub(crate) fn new(name: Name) -> Self {
        Self {
            name,
            messages: NameSet::default(),
            groups: NameSet::default(),
            backend: None,
            prefix: None,
            timeouts: Vec::new(),
        }
    }
}

// === impl Message ===

impl Message {
    pub(crate) fn new(name: Name) -> Self {
        Self {
            name,
            fetches: Vec::new(),
            argument_names: NameSet::default(),
            event: None,
            acls: NameSet::default(),
            used_acls: HashSet::new(),
        }
    }
}

// === impl Event ===

impl Event {
    pub(crate) const ALL: [(&'static str, Self); 8] = [
        ("on-client-session", Self::ClientSession),
        ("on-server-session", Self::ServerSession),
        ("on-frontend-tcp-request", Self::FrontendTcpRequest),
        ("on-backend-tcp-request", Self::BackendTcpRequest),
        ("on-frontend-http-request", Self::FrontendHttpRequest),
        ("on-backend-http-request", Self::BackendHttpRequest),
        ("on-tcp-response", Self::TcpResponse),
        ("on-http-response", Self::HttpResponse),
    ];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, event)| *event)
    }

    pub(crate) fn name(self) -> &'static str {
        Self::ALL
            .iter()
            .find(|(_, event)| *event == self)
            .map_or("", |(name, _)| name)
    }
}
