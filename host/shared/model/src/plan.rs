use std::{collections::BTreeMap, fmt, net::IpAddr, sync::Arc};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::{Digest, FileKind, FilePath, FileSummary, PlanId, SharedList};

/// Incremented whenever a field of [`Plan`] changes its meaning. A plan of another version cannot be used as a
/// baseline.
pub const PLAN_SCHEMA_VERSION: u32 = 1;

/// The path of the HAProxy configuration in every file set.
pub const CONFIG_PATH: &str = "haproxy.cfg";
/// The path under which a validator gets the route list. No render has a file there.
pub const ROUTES_PATH: &str = "routes.v1.jsonl";
/// The lines of the route list that have changed since the validators' last run, each after its number.
pub const CHANGED_ROUTES_PATH: &str = "routes.v1.changed";

/// The structured description of a render. Diffs compare these records and never parse HAProxy text. A plan shares its
/// unchanged parts with the previous one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    pub schema_version: u32,
    pub id: PlanId,
    /// The sections in the order of the configuration text.
    pub sections: SharedList<SectionRecord>,
    pub profiles: BTreeMap<Arc<str>, ProfileRecord>,
    pub backends: OrdMap<Arc<str>, Arc<BackendRecord>>,
    pub binds: Vec<BindRecord>,
    /// Every file of the set, `haproxy.cfg` included.
    pub files: OrdMap<FilePath, Arc<FileRecord>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SectionKind {
    /// A section that has no more specific record: `global`, `defaults`, frontends, resolvers or free text.
    Core,
    /// The lines that `server()` has written into a core section. That section's digest excludes them.
    Servers,
    /// A named `defaults` section from which backends inherit their settings.
    Profile,
    Backend,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SectionRecord {
    pub kind: SectionKind,
    /// A display name such as `frontend http`, or the name of the profile or backend.
    pub name: Arc<str>,
    /// The digest of the section's exact text.
    pub text: Digest,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProfileRecord {
    pub name: Arc<str>,
    pub text: Digest,
    pub mode: ProxyMode,
    /// The lines that determine how its backends and their servers are added at run time: `balance`, `hash-type`,
    /// `default-server`, `option allbackups` and [load-only](crate::profile::is_load_only) lines. Lines of
    /// its parent sections come first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub server_lines: Vec<Arc<str>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProxyMode {
    Http,
    Tcp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackendRecord {
    pub name: Arc<str>,
    /// The `defaults` section that this backend inherits from. Empty for a [written](Self::is_written) one.
    pub profile: Arc<str>,
    pub mode: ProxyMode,
    /// The section's text without its header and servers. It is empty if the profile holds every setting, in which case
    /// HAProxy 3.4 can add the backend at run time.
    pub body: Arc<str>,
    /// The servers in the order of the configuration text.
    pub servers: Vec<ServerRecord>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerRecord {
    pub name: Arc<str>,
    pub address: ServerAddress,
    /// 1–65535.
    pub port: u16,
    /// 0–256.
    pub weight: u16,
    /// Whether the server has the `disabled` keyword and therefore accepts no new connections.
    pub disabled: bool,
    /// The remaining keywords of the line in order, e.g. `check`, `inter 5s`.
    pub keywords: Vec<Keyword>,
}

/// A keyword of a server line and its value, if it takes one. Values are unescaped; they are escaped when the text is
/// written.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Keyword {
    pub name: Arc<str>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ServerAddress {
    Ip(IpAddr),
    /// A hostname that HAProxy resolves. Such a server is never changed at run time.
    Host(Arc<str>),
}

/// An address that must be available before a reload. A `transparent` bind has no record, because its address need not
/// exist yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BindRecord {
    pub frontend: Arc<str>,
    /// `None` means all addresses.
    pub address: Option<IpAddr>,
    pub port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRecord {
    pub digest: Digest,
    pub size: u64,
    pub kind: FileKind,
    pub reload_on_change: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sensitive: bool,
    #[serde(default, skip_serializing_if = "Entries::is_opaque")]
    pub entries: Entries,
}

/// The records of a file that is generated from records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Entries {
    #[default]
    Opaque,
    Map {
        /// Whether the position of an entry matters (`map_reg`, `map_dom`, `map_sub` …).
        ordered: bool,
        /// Sorted by key, unless `ordered` is set.
        entries: SharedList<MapEntry>,
    },
    CrtList(SharedList<CrtListEntry>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MapEntry {
    pub key: Arc<str>,
    pub value: Arc<str>,
    /// The backends that the worker must have before the entry becomes active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backends: Option<BackendNames>,
    /// Whether the entry restricts access. A worker receives it before other entries and loses it after them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guard: bool,
}

impl MapEntry {
    /// The number of hexadecimal digits in the key of a fragment.
    pub const FRAGMENT_DIGITS: usize = 32;

    /// Returns whether the key is `@` and a digest. Such an entry holds text to which other entries of its map refer, so
    /// a worker receives it before all of them and loses it after them.
    pub fn is_fragment(key: &str) -> bool {
        let is_digest =
            |text: &str| text.len() == Self::FRAGMENT_DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        key.strip_prefix('@').is_some_and(is_digest)
    }
}

/// A sorted list of backend names.
pub type BackendNames = Arc<Vec<Arc<str>>>;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CrtListEntry {
    pub certificate: FilePath,
    /// The text between the brackets, e.g. `alpn h2,http/1.1`. Empty if there are no options.
    pub options: Arc<str>,
    pub sni: Vec<Arc<str>>,
}

// === impl Plan ===

impl Plan {
    /// Computes the plan ID from the files' digests. A [`FileSummary`] does so incrementally.
    pub fn identify(files: &OrdMap<FilePath, Arc<FileRecord>>) -> PlanId {
        let mut summary = FileSummary::default();
        summary.update(files);
        summary.plan_id()
    }

    /// Returns a copy that may be stored, in which sensitive maps are opaque.
    #[must_use]
    pub fn without_sensitive_entries(&self) -> Self {
        let mut plan = self.clone();
        for (path, file) in self.files.iter().filter(|(_, file)| file.sensitive) {
            plan.files.insert(
                path.clone(),
                Arc::new(FileRecord {
                    entries: Entries::Opaque,
                    ..(**file).clone()
                }),
            );
        }
        plan
    }
}

// === impl BackendRecord ===

impl BackendRecord {
    /// Returns whether this describes the servers in a core section. Its body then starts with the inherited server
    /// settings. The record exists only while there are servers, and the section also without them.
    pub fn is_written(&self) -> bool {
        self.profile.is_empty()
    }
}

// === impl Entries ===

impl Entries {
    pub fn is_opaque(&self) -> bool {
        matches!(self, Self::Opaque)
    }
}

// === impl ProxyMode ===

impl fmt::Display for ProxyMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Http => "http",
            Self::Tcp => "tcp",
        })
    }
}

// === impl ServerAddress ===

impl fmt::Display for ServerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Without brackets, HAProxy reads `2001:db8::1` as a hostname and a port.
            Self::Ip(IpAddr::V6(ip)) => write!(f, "[{ip}]"),
            Self::Ip(IpAddr::V4(ip)) => write!(f, "{ip}"),
            Self::Host(name) => f.write_str(name),
        }
    }
}

// === impl Keyword ===

impl Keyword {
    pub fn flag(name: &str) -> Self {
        Self {
            name: name.into(),
            value: None,
        }
    }

    pub fn with(name: &str, value: &str) -> Self {
        Self {
            name: name.into(),
            value: Some(value.into()),
        }
    }
}
