//! Builds small plans and their configuration text.
#![allow(clippy::unwrap_used, dead_code, reason = "tests; each test file uses a subset")]

use std::{
    collections::BTreeSet,
    fmt::Write as _,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use haptic_haproxy::plan::{Baseline, Diff, Inventory};
use haptic_model::{
    BackendRecord, CONFIG_PATH, CrtListEntry, Digest, Entries, File, FileKind, FilePath, FileRecord, FileSet, Keyword,
    MapEntry, MinorVersion, PLAN_SCHEMA_VERSION, Plan, ProfileRecord, ProxyMode, SectionKind, SectionRecord,
    ServerAddress, ServerRecord, profile::is_load_only,
};

pub(crate) const LIST: &str = "lists/l.list";

type KeyValue = (&'static str, &'static str);

#[derive(Clone, Default)]
pub(crate) struct Build {
    pub(crate) core: Vec<(String, String)>,
    pub(crate) profiles: Vec<(String, String)>,
    pub(crate) backends: Vec<BackendRecord>,
    /// The path, the `ordered` flag and the entries of each map. A value that starts with `deny` marks a guard.
    pub(crate) maps: Vec<(String, bool, Vec<KeyValue>)>,
    pub(crate) files: Vec<(String, String)>,
    /// The files with `reload_on_change`.
    pub(crate) reloading: Vec<&'static str>,
    pub(crate) list: Vec<CrtListEntry>,
    /// The name of a backend whose text gets a comment that no record explains.
    pub(crate) comment: &'static str,
    /// Text before the first section.
    pub(crate) preamble: &'static str,
}

impl Build {
    /// Builds a plan with the backends `b1` (three servers, the last one disabled), `b2` (one server) and `st` (a
    /// static algorithm). The name `b3` is unused.
    pub(crate) fn sample() -> Self {
        let mut disabled = server("s3", 3);
        disabled.disabled = true;
        disabled.keywords = vec![Keyword::flag("check")];
        let mut fixed = backend("st", "fast", vec![server("s1", 9)]);
        fixed.body = "  balance static-rr\n".into();
        let entries: Vec<KeyValue> = vec![("/a", "b1"), ("/b", "b2"), ("/c", "b1")];
        let text = |(path, content): (&str, &str)| (path.to_owned(), content.to_owned());
        Self {
            core: [("global", "g"), ("frontend http", "f"), ("frontend https", "f")]
                .map(text)
                .into(),
            profiles: vec![text(("fast", "p"))],
            backends: vec![
                backend("b1", "fast", vec![server("s1", 1), server("s2", 2), disabled]),
                backend("b2", "fast", vec![server("s1", 4)]),
                fixed,
            ],
            maps: vec![
                ("maps/path.map".to_owned(), false, entries.clone()),
                ("maps/regex.map".to_owned(), true, entries),
            ],
            files: [
                ("ssl/a.pem", "a"),
                ("ssl/b.pem", "b"),
                ("ssl/ca.pem", "ca"),
                ("general/x.lua", "x"),
                ("general/page.http", "page"),
            ]
            .map(text)
            .into(),
            reloading: vec!["general/x.lua"],
            list: vec![entry("ssl/a.pem", "", &["a.test"]), entry("ssl/b.pem", "", &["b.test"])],
            comment: "",
            preamble: "",
        }
    }

    pub(crate) fn core(&mut self, name: &str, text: &str) {
        put(&mut self.core, name, text);
    }

    pub(crate) fn profile(&mut self, name: &str, text: &str) {
        put(&mut self.profiles, name, text);
    }

    pub(crate) fn file(&mut self, path: &str, content: &str) {
        put(&mut self.files, path, content);
    }

    pub(crate) fn map(&mut self, path: &str) -> &mut Vec<KeyValue> {
        &mut self.maps.iter_mut().find(|map| map.0 == path).unwrap().2
    }

    pub(crate) fn keyword(&mut self, backend: usize, server: usize, name: &str, value: Option<&str>) {
        let keyword = Keyword {
            name: name.into(),
            value: value.map(Into::into),
        };
        self.backends[backend].servers[server].keywords.push(keyword);
    }

    pub(crate) fn add_server(&mut self, backend: usize, change: impl Fn(&mut ServerRecord)) {
        let mut new = server("new", 77);
        change(&mut new);
        self.backends[backend].servers.push(new);
    }

    pub(crate) fn add_server_with(&mut self, backend: usize, name: &str, value: Option<&str>) {
        self.add_server(backend, |_| {});
        let last = self.backends[backend].servers.len() - 1;
        self.keyword(backend, last, name, value);
    }

    pub(crate) fn plan(&self) -> Built {
        let mut sections = Vec::new();
        let mut config = self.preamble.to_owned();
        let mut add_section = |kind, name: &str, text: &str| {
            sections.push(section(kind, name, text));
            writeln!(config, "{text}").unwrap();
        };
        for (name, text) in &self.core {
            add_section(SectionKind::Core, name, text);
        }
        for (name, text) in &self.profiles {
            add_section(SectionKind::Profile, name, text);
        }
        for backend in &self.backends {
            let mut text = backend_text(backend);
            if &*backend.name == self.comment {
                text.push_str("  # said by nothing\n");
            }
            add_section(SectionKind::Backend, &backend.name, &text);
        }
        let mut records = imbl::OrdMap::new();
        let mut files = FileSet::new();
        let mut add_file = |name: &str, kind, text: &str, entries| {
            let mut file = File::new(path(name), kind, text.to_owned());
            file.reload_on_change = self.reloading.contains(&name);
            let File {
                digest,
                reload_on_change,
                ..
            } = file;
            let sensitive = name == "maps/secret.map";
            let record = FileRecord {
                digest,
                size: text.len() as u64,
                kind,
                reload_on_change,
                sensitive,
                entries,
            };
            records.insert(path(name), Arc::new(record));
            files.insert(path(name), file);
        };
        add_file(CONFIG_PATH, FileKind::Config, &config, Entries::Opaque);
        for (name, ordered, entries) in &self.maps {
            let text: String = entries.iter().map(|(key, value)| format!("{key} {value}\n")).collect();
            let entries = entries
                .iter()
                .map(|&(key, value)| MapEntry {
                    key: key.into(),
                    value: value.into(),
                    backends: None,
                    guard: value.starts_with("deny"),
                })
                .collect();
            add_file(
                name,
                FileKind::Map,
                &text,
                Entries::Map {
                    ordered: *ordered,
                    entries,
                },
            );
        }
        for (name, content) in &self.files {
            let kind = match name.as_str() {
                "ssl/ca.pem" => FileKind::Ca,
                name if name.starts_with("ssl/") => FileKind::Cert,
                _ => FileKind::General,
            };
            add_file(name, kind, content, Entries::Opaque);
        }
        if !self.list.is_empty() || config.contains(LIST) {
            let text: String = self.list.iter().map(crt_list_line).collect();
            add_file(
                LIST,
                FileKind::CrtList,
                &text,
                Entries::CrtList(self.list.clone().into()),
            );
        }
        let plan = Plan {
            schema_version: PLAN_SCHEMA_VERSION,
            id: Plan::identify(&records),
            sections: sections.into(),
            profiles: self
                .profiles
                .iter()
                .map(|(name, text)| (Arc::from(&**name), profile_record(name, text)))
                .collect(),
            backends: self
                .backends
                .iter()
                .map(|backend| (backend.name.clone(), Arc::new(backend.clone())))
                .collect(),
            binds: Vec::new(),
            files: records,
        };
        Built { plan, content: files }
    }
}

/// A plan with the content of its files.
#[derive(Clone)]
pub(crate) struct Built {
    pub(crate) plan: Plan,
    pub(crate) content: FileSet,
}

impl std::ops::Deref for Built {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        &self.plan
    }
}

pub(crate) fn diff(next: &Built, baseline: &Baseline<'_>) -> Diff {
    haptic_haproxy::plan::diff(&next.plan, &next.content, baseline)
}

/// Returns the baseline of a worker that runs `plan` and has nothing pending.
pub(crate) fn settled<'a>(plan: &'a Plan, haproxy: MinorVersion, inventory: &'a Inventory) -> Baseline<'a> {
    static NONE: BTreeSet<String> = BTreeSet::new();
    Baseline {
        plan: Some(plan),
        haproxy,
        inventory,
        pending_deletes: &NONE,
        reload_pending: false,
        pending: None,
    }
}

fn crt_list_line(entry: &CrtListEntry) -> String {
    let options = if entry.options.is_empty() {
        String::new()
    } else {
        format!(" [{}]", entry.options)
    };
    format!("{}{options} {}\n", entry.certificate, entry.sni.join(" "))
}

fn put(list: &mut Vec<(String, String)>, name: &str, text: &str) {
    match list.iter_mut().find(|(known, _)| known == name) {
        Some((_, known)) => text.clone_into(known),
        None => list.push((name.to_owned(), text.to_owned())),
    }
}

fn section(kind: SectionKind, name: &str, text: &str) -> SectionRecord {
    SectionRecord {
        kind,
        name: name.into(),
        text: Digest::compute(text.as_bytes()),
    }
}

fn profile_record(name: &str, text: &str) -> ProfileRecord {
    // Settings are indented; the header and placeholder texts are not.
    let recorded = |line: &&str| line.starts_with("default-server") || (line.starts_with(' ') && is_load_only(line));
    let server_lines = text.lines().filter(recorded).map(Into::into).collect();
    ProfileRecord {
        name: name.into(),
        text: Digest::compute(text.as_bytes()),
        mode: ProxyMode::Http,
        server_lines,
    }
}

pub(crate) fn path(path: &str) -> FilePath {
    FilePath::new(path).unwrap()
}

pub(crate) fn host(name: &str) -> ServerAddress {
    ServerAddress::Host(name.into())
}

pub(crate) fn entry(certificate: &str, options: &str, sni: &[&str]) -> CrtListEntry {
    let sni = sni.iter().map(|&name| name.into()).collect();
    CrtListEntry {
        certificate: path(certificate),
        options: options.into(),
        sni,
    }
}

pub(crate) fn server(name: &str, last: u8) -> ServerRecord {
    ServerRecord {
        name: name.into(),
        address: ServerAddress::Ip(IpAddr::V4(Ipv4Addr::new(10, 0, 0, last))),
        port: 80,
        weight: 100,
        disabled: false,
        keywords: Vec::new(),
    }
}

pub(crate) fn numbered(number: u16) -> ServerRecord {
    server(&format!("n{number}"), 1)
}

pub(crate) fn backend(name: &str, profile: &str, servers: Vec<ServerRecord>) -> BackendRecord {
    BackendRecord {
        name: name.into(),
        profile: profile.into(),
        mode: ProxyMode::Http,
        body: "".into(),
        servers,
    }
}

/// Renders the backend's section of `haproxy.cfg`.
pub(crate) fn backend_text(backend: &BackendRecord) -> String {
    let mut text = format!("backend {} from {}\n{}", backend.name, backend.profile, backend.body);
    for server in &backend.servers {
        let ServerRecord {
            name,
            address,
            port,
            weight,
            ..
        } = server;
        write!(text, "  server {name} {address}:{port} weight {weight}").unwrap();
        if server.disabled {
            text.push_str(" disabled");
        }
        for keyword in &server.keywords {
            write!(text, " {}", keyword.name).unwrap();
            if let Some(value) = &keyword.value {
                write!(text, " {value}").unwrap();
            }
        }
        text.push('\n');
    }
    text
}

/// Returns an inventory in which every file of the plan is loaded.
pub(crate) fn inventory(plan: &Plan) -> Inventory {
    let mut loaded = Inventory::default();
    for (path, file) in &plan.files {
        let set = match file.kind {
            FileKind::Map => &mut loaded.maps,
            FileKind::Cert => &mut loaded.certificates,
            FileKind::Ca => &mut loaded.ca_files,
            FileKind::Crl => &mut loaded.crl_files,
            FileKind::CrtList => &mut loaded.crt_lists,
            FileKind::General => &mut loaded.patterns,
            FileKind::Config => continue,
        };
        set.insert(path.clone());
    }
    loaded
}
