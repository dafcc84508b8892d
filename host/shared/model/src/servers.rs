//! The settings of a backend that determine how HAProxy selects its servers, and what they inherit.

use crate::{BackendRecord, Keyword, Plan, ServerRecord, syntax};

/// `default-server` keywords that do not affect a server with an IP address, or that are fields of its record.
const IGNORED_KEYWORDS: &[&str] = &[
    "init-addr",
    "resolve-net",
    "resolve-opts",
    "resolve-prefer",
    "resolvers",
    "weight",
];

/// The server keywords that take no value, besides those that start with `no-`, `force-` or `send-proxy`.
const FLAGS: &[&str] = &[
    "agent-check",
    "allow-0rtt",
    "backup",
    "check",
    "check-reuse-pool",
    "check-send-proxy",
    "check-sni-auto",
    "check-ssl",
    "check-via-socks4",
    "disabled",
    "enabled",
    "non-stick",
    "renegotiate",
    "sni-auto",
    "ssl",
    "ssl-reuse",
    "stick",
    "strict-maxconn",
    "tfo",
    "tls-tickets",
];

/// The sample fetches whose argument is a server, without the prefix `srv_`.
const SERVER_FETCHES: &[&str] = &[
    "conn",
    "conn_free",
    "is_up",
    "iweight",
    "queue",
    "sess_rate",
    "uweight",
    "weight",
];

/// The server settings of a backend and of the sections that it inherits from.
#[derive(Clone, Debug)]
pub struct ServerDefaults {
    pub selection: Selection,
    /// Whether all backup servers share the load. Otherwise the first one gets it.
    pub uses_all_backups: bool,
    /// The keywords of `default-server`. HAProxy applies them only to servers in the configuration file, so they must
    /// be repeated for a server that is added at run time.
    pub keywords: Vec<Keyword>,
}

/// A class of load-balancing algorithms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The choice depends on weights and load alone.
    ByLoad,
    /// The server with the lowest ID that has a free connection.
    First,
    /// A ring on which a server's `hash-key` determines its places.
    ConsistentHash,
    /// A table that HAProxy builds when it starts.
    Static,
}

/// A server that a line names. HAProxy rejects the line unless the server exists.
#[derive(Debug, PartialEq, Eq)]
pub struct ServerReference {
    /// `None` stands for the line's own section.
    pub backend: Option<String>,
    pub server: String,
}

/// Returns the servers that a line names in `use-server`, in `track`, or as the argument of a fetch such as `srv_is_up`.
pub fn server_references(line: &str) -> Vec<ServerReference> {
    if !["use-server", "track", "srv_"].iter().any(|text| line.contains(text)) {
        return Vec::new();
    }
    let words = syntax::words(line);
    let words = syntax::texts(&words);
    let mut names = Vec::new();
    match words[..] {
        ["use-server", name, ..] => names.push(name),
        ["server" | "default-server", ..] => {
            names.extend(
                words
                    .windows(2)
                    .skip(1)
                    .filter(|pair| pair[0] == "track")
                    .map(|pair| pair[1]),
            );
        }
        _ => {}
    }
    for fetch in words.iter().flat_map(|word| word.split("srv_").skip(1)) {
        let call = fetch.split_once('(').filter(|(name, _)| SERVER_FETCHES.contains(name));
        names.extend(call.and_then(|(_, arguments)| arguments.split(')').next()));
    }
    let is_constant = |name: &&str| !name.is_empty() && !name.contains(['%', '$', ' ']);
    let reference = |name: &str| match name.split_once('/') {
        Some((backend, server)) => ServerReference {
            backend: Some(backend.to_owned()),
            server: server.to_owned(),
        },
        None => ServerReference {
            backend: None,
            server: name.to_owned(),
        },
    };
    names.into_iter().filter(is_constant).map(reference).collect()
}

/// Returns whether [`ServerDefaults`] depends on a line.
pub fn is_server_setting(line: &str) -> bool {
    match syntax::keyword(line) {
        "balance" | "default-server" | "hash-type" => true,
        "option" | "no" | "default" => line.contains("allbackups"),
        _ => false,
    }
}

/// Parses the words of a server line that follow its address. An unknown keyword is assumed to have a value.
pub fn parse_keywords(words: &[&str]) -> Vec<Keyword> {
    let mut words = words.iter().copied();
    let mut keywords = Vec::new();
    while let Some(name) = words.next() {
        let is_flag = FLAGS.contains(&name)
            || ["no-", "force-", "send-proxy"]
                .iter()
                .any(|prefix| name.starts_with(prefix));
        let value = if is_flag { None } else { words.next() };
        keywords.push(Keyword {
            name: name.into(),
            value: value.map(Into::into),
        });
    }
    keywords
}

// === impl ServerDefaults ===

impl ServerDefaults {
    pub fn new(plan: &Plan, backend: &BackendRecord) -> Self {
        let inherited = plan
            .profiles
            .get(&backend.profile)
            .into_iter()
            .flat_map(|profile| &profile.server_lines);
        Self::from_lines(inherited.map(|line| &**line).chain(backend.body.lines()))
    }

    /// Reads the inherited lines of a backend, followed by its own. The last value of a setting wins.
    pub fn from_lines<'a>(lines: impl IntoIterator<Item = &'a str>) -> Self {
        // The class of a hash depends on `hash-type`.
        let mut unhashed = Some(Selection::ByLoad);
        let mut hashed = Selection::Static;
        let mut uses_all_backups = false;
        let mut keywords = Vec::<Keyword>::new();
        for line in lines.into_iter().filter(|line| is_server_setting(line)) {
            match syntax::texts(&syntax::words(line)).as_slice() {
                ["balance"] => unhashed = Some(Selection::ByLoad),
                ["balance", algorithm, ..] => {
                    unhashed = match algorithm.split('(').next().unwrap_or_default() {
                        "roundrobin" | "leastconn" | "random" => Some(Selection::ByLoad),
                        "first" => Some(Selection::First),
                        "source" | "uri" | "url_param" | "hdr" | "hash" | "rdp-cookie" | "log-hash" => None,
                        _ => Some(Selection::Static),
                    };
                }
                ["hash-type", "consistent", ..] => hashed = Selection::ConsistentHash,
                ["hash-type", ..] => hashed = Selection::Static,
                [first, .., "allbackups"] => uses_all_backups = *first == "option",
                ["default-server", words @ ..] => {
                    for keyword in parse_keywords(words) {
                        keywords.retain(|known| known.name != keyword.name);
                        keywords.push(keyword);
                    }
                }
                _ => {}
            }
        }
        Self {
            selection: unhashed.unwrap_or(hashed),
            uses_all_backups,
            keywords,
        }
    }

    /// Returns whether servers can be added and removed at run time.
    pub fn is_dynamic(&self) -> bool {
        self.selection != Selection::Static
    }

    /// Returns a server's own keywords together with the inherited ones.
    pub fn effective_keywords(&self, server: &ServerRecord) -> Vec<Keyword> {
        let is_inherited = |keyword: &&Keyword| server.keywords.iter().all(|own| own.name != keyword.name);
        let all = self.keywords.iter().filter(is_inherited).chain(&server.keywords);
        all.filter(|keyword| !IGNORED_KEYWORDS.contains(&&*keyword.name))
            .cloned()
            .collect()
    }

    /// Returns the keyword that applies to a server with the keywords `own`, unless a later `no-NAME` cancels it.
    pub fn find<'a>(&'a self, own: &'a [Keyword], name: &str) -> Option<&'a Keyword> {
        let last = self
            .keywords
            .iter()
            .chain(own)
            .rfind(|keyword| keyword.name.trim_start_matches("no-") == name);
        last.filter(|keyword| *keyword.name == *name)
    }
}
