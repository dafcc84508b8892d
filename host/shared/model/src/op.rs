use std::{fmt, net::IpAddr, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{CrtListEntry, FilePath, Keyword, ProxyMode};

/// The decision of a diff for one pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Nothing differs.
    Noop,
    /// Files change, but no command has to run.
    FileOnly,
    /// Every change can be applied through the runtime API.
    Runtime,
    /// HAProxy must reload. The accompanying [`Reason`]s explain why.
    Reload,
}

/// The outcome of an apply, as the agent reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    Noop,
    FileOnly,
    Runtime,
    Reload,
    /// The files were written and the in-place operations ran. The reload follows once the minimum reload interval has
    /// passed.
    Scheduled,
    Rejected,
}

/// The reason why a change needs a reload, or a note about a change that takes effect only at the next reload.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reason {
    pub code: ReasonCode,
    /// A human-readable explanation that names the section, server or file.
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReasonCode {
    NoBaseline,
    SectionChanged,
    SectionAdded,
    SectionRemoved,
    ProfileAdded,
    ProfileChanged,
    BackendNeedsNewerHAProxy,
    BackendStructural,
    ServerStructural,
    ServerNotDynamic,
    MapNotLoaded,
    CrtListNotLoaded,
    FileReloadsOnChange,
    FileRemoved,
    UnsafeToken,
    UnexplainedText,
    TooManyOperations,
    /// A reload is already scheduled and will include this change.
    ReloadPending,
    /// The agent fell back to a reload because a runtime command failed or returned an unrecognised response.
    RuntimeRefused,
    /// An informational note, which never causes a reload.
    Note,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ServerState {
    Ready,
    Drain,
    Maint,
}

/// The way in which a server fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerFault {
    /// A health check or an ejection has taken it out of service.
    Down,
    /// Most of its latest attempts got no response.
    Unreachable,
    /// Most of its latest responses have a status of 500 to 599.
    Errors,
}

/// A typed runtime operation for a worker. Operations must run in the given order. They do not carry the content of
/// certificates or whole maps, which the agent reads from the files that the same apply wrote.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "snake_case")]
pub enum Op {
    /// `add backend N from PROFILE mode M` (HAProxy ≥ 3.4).
    BackendAdd {
        name: Arc<str>,
        profile: Arc<str>,
        mode: ProxyMode,
    },
    BackendPublish {
        name: Arc<str>,
    },
    BackendUnpublish {
        name: Arc<str>,
    },
    /// Deletes the backend once it is removable. The apply does not wait for that.
    BackendDel {
        name: Arc<str>,
        /// The backend's profile. While the deletion is pending, a [`Self::BackendAdd`] with the same name and profile
        /// keeps the backend. `None` prevents such reuse.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        profile: Option<Arc<str>>,
    },
    /// `add server`. The address is always a literal IP, the weight is always set, and `keywords` are raw values.
    ServerAdd {
        backend: Arc<str>,
        server: Arc<str>,
        address: IpAddr,
        port: u16,
        weight: u16,
        keywords: Vec<Keyword>,
    },
    /// `enable server`, preceded by `enable health` if the server has health checks.
    ServerEnable {
        backend: Arc<str>,
        server: Arc<str>,
        health: bool,
    },
    ServerSetAddr {
        backend: Arc<str>,
        server: Arc<str>,
        address: IpAddr,
        port: u16,
    },
    ServerSetWeight {
        backend: Arc<str>,
        server: Arc<str>,
        weight: u16,
    },
    ServerSetState {
        backend: Arc<str>,
        server: Arc<str>,
        state: ServerState,
    },
    /// Puts the server into maintenance immediately, and deletes it once it is removable. The apply does not wait for
    /// that.
    ServerDel {
        backend: Arc<str>,
        server: Arc<str>,
        /// All of the server's keywords. While the deletion is pending, a [`Self::ServerAdd`] with the same name and
        /// keywords returns the server to service. `None` prevents such reuse.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        keywords: Option<Vec<Keyword>>,
    },
    MapAdd {
        map: FilePath,
        key: Arc<str>,
        value: Arc<str>,
    },
    MapSet {
        map: FilePath,
        key: Arc<str>,
        value: Arc<str>,
    },
    MapDel {
        map: FilePath,
        key: Arc<str>,
    },
    /// Atomically replaces the map's entries with those of its file: `prepare map`, `add map @v`, `commit map`.
    MapReplace {
        map: FilePath,
    },
    /// Atomically deletes the map's entries that its file lacks or has with another value. Sent only to agents that
    /// advertise support for it.
    MapRetain {
        map: FilePath,
    },
    /// Atomically replaces the patterns of a `-f` file: `prepare acl`, `add acl @v`, `commit acl`. Sent only for files
    /// that the agent lists as pattern files.
    PatternReplace {
        file: FilePath,
    },
    CertNew {
        certificate: FilePath,
    },
    CertSet {
        certificate: FilePath,
    },
    /// Deletes a certificate. Its crt-list entries must have been deleted first.
    CertDel {
        certificate: FilePath,
    },
    CaSet {
        file: FilePath,
    },
    CrlSet {
        file: FilePath,
    },
    CrtListAdd {
        list: FilePath,
        entry: CrtListEntry,
    },
    /// Deletes every entry of a certificate.
    CrtListDel {
        list: FilePath,
        certificate: FilePath,
    },
    /// Deletes the oldest entry with this certificate and these names. Sent only to agents that advertise support for
    /// it.
    CrtListDelEntry {
        list: FilePath,
        entry: CrtListEntry,
    },
    /// Waits until the earlier operations have succeeded and every thread has finished the lookups that it began before
    /// them. Sent only to agents that advertise support for it.
    Barrier,
}

// === impl Verdict ===

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Noop => "noop",
            Self::FileOnly => "file_only",
            Self::Runtime => "runtime",
            Self::Reload => "reload",
        })
    }
}

// === impl Mode ===

impl Mode {
    pub const ALL: [Self; 6] = [
        Self::Noop,
        Self::FileOnly,
        Self::Runtime,
        Self::Reload,
        Self::Scheduled,
        Self::Rejected,
    ];
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Noop => "noop",
            Self::FileOnly => "file_only",
            Self::Runtime => "runtime",
            Self::Reload => "reload",
            Self::Scheduled => "scheduled",
            Self::Rejected => "rejected",
        })
    }
}

// === impl ReasonCode ===

impl ReasonCode {
    pub const ALL: [Self; 20] = [
        Self::NoBaseline,
        Self::SectionChanged,
        Self::SectionAdded,
        Self::SectionRemoved,
        Self::ProfileAdded,
        Self::ProfileChanged,
        Self::BackendNeedsNewerHAProxy,
        Self::BackendStructural,
        Self::ServerStructural,
        Self::ServerNotDynamic,
        Self::MapNotLoaded,
        Self::CrtListNotLoaded,
        Self::FileReloadsOnChange,
        Self::FileRemoved,
        Self::UnsafeToken,
        Self::UnexplainedText,
        Self::TooManyOperations,
        Self::ReloadPending,
        Self::RuntimeRefused,
        Self::Note,
    ];

    /// Returns the code as a metric label value.
    pub fn label(self) -> &'static str {
        match self {
            Self::NoBaseline => "no_baseline",
            Self::SectionChanged => "section_changed",
            Self::SectionAdded => "section_added",
            Self::SectionRemoved => "section_removed",
            Self::ProfileAdded => "profile_added",
            Self::ProfileChanged => "profile_changed",
            Self::BackendNeedsNewerHAProxy => "backend_needs_newer_haproxy",
            Self::BackendStructural => "backend_structural",
            Self::ServerStructural => "server_structural",
            Self::ServerNotDynamic => "server_not_dynamic",
            Self::MapNotLoaded => "map_not_loaded",
            Self::CrtListNotLoaded => "crt_list_not_loaded",
            Self::FileReloadsOnChange => "file_reloads_on_change",
            Self::FileRemoved => "file_removed",
            Self::UnsafeToken => "unsafe_token",
            Self::UnexplainedText => "unexplained_text",
            Self::TooManyOperations => "too_many_operations",
            Self::ReloadPending => "reload_pending",
            Self::RuntimeRefused => "runtime_refused",
            Self::Note => "note",
        }
    }
}

// === impl Reason ===

impl Reason {
    pub fn new(code: ReasonCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

// === impl Op ===

impl Op {
    /// Every value that [`Self::kind`] returns.
    pub const KINDS: [&'static str; 25] = [
        "backend_add",
        "backend_publish",
        "backend_unpublish",
        "backend_del",
        "server_add",
        "server_enable",
        "server_set_addr",
        "server_set_weight",
        "server_set_state",
        "server_del",
        "map_add",
        "map_set",
        "map_del",
        "map_replace",
        "map_retain",
        "pattern_replace",
        "cert_new",
        "cert_set",
        "cert_del",
        "ca_set",
        "crl_set",
        "crt_list_add",
        "crt_list_del",
        "crt_list_del_entry",
        "barrier",
    ];

    /// Returns the operation's kind as a metric label value, which matches its [`serde`] tag.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::BackendAdd { .. } => "backend_add",
            Self::BackendPublish { .. } => "backend_publish",
            Self::BackendUnpublish { .. } => "backend_unpublish",
            Self::BackendDel { .. } => "backend_del",
            Self::ServerAdd { .. } => "server_add",
            Self::ServerEnable { .. } => "server_enable",
            Self::ServerSetAddr { .. } => "server_set_addr",
            Self::ServerSetWeight { .. } => "server_set_weight",
            Self::ServerSetState { .. } => "server_set_state",
            Self::ServerDel { .. } => "server_del",
            Self::MapAdd { .. } => "map_add",
            Self::MapSet { .. } => "map_set",
            Self::MapDel { .. } => "map_del",
            Self::MapReplace { .. } => "map_replace",
            Self::MapRetain { .. } => "map_retain",
            Self::PatternReplace { .. } => "pattern_replace",
            Self::CertNew { .. } => "cert_new",
            Self::CertSet { .. } => "cert_set",
            Self::CertDel { .. } => "cert_del",
            Self::CaSet { .. } => "ca_set",
            Self::CrlSet { .. } => "crl_set",
            Self::CrtListAdd { .. } => "crt_list_add",
            Self::CrtListDel { .. } => "crt_list_del",
            Self::CrtListDelEntry { .. } => "crt_list_del_entry",
            Self::Barrier => "barrier",
        }
    }
}

// === impl ServerState ===

impl fmt::Display for ServerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ready => "ready",
            Self::Drain => "drain",
            Self::Maint => "maint",
        })
    }
}

#[cfg(test)]
mod tests;
