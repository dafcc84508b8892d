//! Makes backends from `backend()` inherit the same `defaults` settings as a `backend` section in the main template
//! would.
//!
//! A profile is itself a `defaults` section, so it can inherit only from a section that has a name and no rules.
//! Otherwise it inherits from a named copy without rules, and the rules are copied into the profile.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
};

use haptic_model::{BackendRecord, Digest, Keyword, ProfileRecord, ProxyMode, servers::ServerDefaults, syntax};

use super::{
    cookies::{CookieSettings, pod_cookie},
    core::{CoreSections, Line},
    layout::{Profiles, UsedProfile},
    selection::stable_keywords,
};
use crate::{
    blocks,
    records::{BackendSection, ProfileSection},
};

/// The settings from the main template's sections that affect declared backends.
#[derive(Clone, Default)]
pub(super) struct Inheritance {
    profiles: HashMap<Arc<str>, InheritedSettings>,
    /// By backend name, the replacement profile for a `backend()` call that follows a `defaults` section other than the
    /// last.
    variants: HashMap<Arc<str>, Arc<str>>,
    /// The backends that frontends refer to by name. The value is true if an HTTP frontend does.
    named: HashMap<String, bool>,
    /// Whether an HTTP frontend computes the name of its backend.
    has_computed_http: bool,
}

#[derive(Clone)]
struct InheritedSettings {
    server_lines: Vec<Arc<str>>,
    servers: ServerDefaults,
    cookies: CookieSettings,
    /// Whether the parent's mode is TCP, and no line of the profile needs HTTP.
    is_tcp: bool,
}

impl Inheritance {
    /// Completes the profiles, and adds the sections that they need. `backends` are those outside of units.
    pub(super) fn new(core: &mut CoreSections, profiles: &mut Profiles, backends: &[Arc<BackendSection>]) -> Self {
        let mut inheritance = Self::default();
        inheritance.read_frontends(core);
        let find_parent = |section: &ProfileSection| match &section.from {
            Some(name) => core.find_defaults(name),
            None => core.last_defaults,
        };
        let mut parents: BTreeMap<_, _> = profiles
            .iter()
            .map(|(name, used)| (Arc::clone(name), find_parent(&used.section)))
            .collect();
        for BackendRecord { name, profile, .. } in backends.iter().map(|backend| &*backend.record) {
            if let Some(&parent) = core
                .preceding_defaults
                .get(name)
                .filter(|defaults| Some(**defaults) != core.last_defaults)
            {
                let variant: Arc<str> = format!("{profile}-{parent}").into();
                profiles.insert(
                    Arc::clone(&variant),
                    UsedProfile::from_core_section(Arc::clone(&profiles[profile].section)),
                );
                parents.insert(Arc::clone(&variant), Some(parent));
                inheritance.variants.insert(Arc::clone(name), variant);
            }
        }
        let mut referenced = HashSet::new();
        for (name, parent) in parents {
            let mut section = ProfileSection::clone(&profiles[&name].section);
            let is_tcp =
                parent.is_some_and(|defaults| core.mode(defaults) == "tcp") && !section.text.lines().any(needs_http);
            let parent_lines = core.effective_lines(parent).map(|line| line.text.as_str());
            let cookies = CookieSettings::default()
                .with_lines(parent_lines)
                .with_lines(section.text.lines());
            section.record.name = Arc::clone(&name);
            let inherited = core
                .effective_lines(parent)
                .filter_map(|line| blocks::server_line(&line.text));
            section.record.server_lines.splice(..0, inherited);
            match parent {
                Some(parent) if section.from.is_none() || core.sections[parent].lines.iter().any(is_rule) => {
                    let copy = inherit_from_copy(core, parent, &mut section);
                    profiles.insert(
                        Arc::clone(&copy.record.name),
                        UsedProfile::from_core_section(Arc::new(copy)),
                    );
                }
                _ => referenced.extend(parent),
            }
            let server_lines = section.record.server_lines.clone();
            let servers = ServerDefaults::from_lines(server_lines.iter().map(|line| &**line));
            inheritance.profiles.insert(
                Arc::clone(&name),
                InheritedSettings {
                    server_lines,
                    servers,
                    cookies,
                    is_tcp,
                },
            );
            profiles.entry(name).and_modify(|used| used.section = Arc::new(section));
        }
        name_parents(core, referenced);
        inheritance
    }

    /// Applies the inherited mode, profile and server keywords to a backend. Most backends need no change.
    pub(super) fn complete(&self, section: &Arc<BackendSection>) -> Arc<BackendSection> {
        let declared = &*section.record;
        let profile = self.variants.get(&declared.name).unwrap_or(&declared.profile);
        let inherited = &self.profiles[profile];
        let own = (!declared.body.is_empty()).then(|| {
            ServerDefaults::from_lines(
                inherited
                    .server_lines
                    .iter()
                    .map(|line| &**line)
                    .chain(declared.body.lines()),
            )
        });
        let mut keywords = stable_keywords(
            own.as_ref().unwrap_or(&inherited.servers),
            &declared.servers,
            section.is_ordered,
        );
        let is_tcp = section.inherits_mode && inherited.is_tcp && !self.is_used_for_http(declared);
        let has_http_pods = !section.is_ordered && !is_tcp && declared.mode == ProxyMode::Http;
        if has_http_pods && inherited.cookies.with_lines(declared.body.lines()).needs_values() {
            for (index, pod) in declared.servers.iter().enumerate() {
                let cookie = pod_cookie(&pod.name, &pod.keywords);
                keywords.extend(cookie.map(|value| (index, Keyword::with("cookie", &value))));
            }
        }
        if keywords.is_empty() && !is_tcp && *profile == declared.profile {
            return Arc::clone(section);
        }
        let mut record = BackendRecord {
            profile: Arc::clone(profile),
            ..declared.clone()
        };
        for (index, keyword) in keywords {
            record.servers[index].keywords.push(keyword);
        }
        let mut text = blocks::backend_text(&record).expect("the declared values were written before");
        if is_tcp {
            // This is not part of the body, because `add backend` takes a mode.
            record.mode = ProxyMode::Tcp;
            text = text.replacen('\n', "\n  mode tcp\n", 1);
        }
        let digest = Digest::compute(text.as_bytes());
        Arc::new(BackendSection {
            record: Arc::new(record),
            text: text.into(),
            digest,
            ..BackendSection::clone(section)
        })
    }

    /// Returns whether a backend would not work in TCP mode.
    fn is_used_for_http(&self, backend: &BackendRecord) -> bool {
        let mut keywords = backend.servers.iter().flat_map(|server| &server.keywords);
        self.named
            .get(&*backend.name)
            .copied()
            .unwrap_or(self.has_computed_http)
            || backend.body.lines().any(needs_http)
            || keywords.any(|keyword| matches!(&*keyword.name, "cookie" | "proto" | "redir" | "ws"))
    }

    fn read_frontends(&mut self, core: &CoreSections) {
        for (index, section) in core.sections.iter().enumerate() {
            if !matches!(section.keyword.as_str(), "frontend" | "listen") {
                continue;
            }
            let lines = || core.effective_lines(Some(index));
            let is_http = core.mode(index) == "http" || lines().any(|line| line.text.contains("switch-mode http"));
            let switches = lines().filter(|line| matches!(line.keyword(), "use_backend" | "default_backend"));
            for name in switches.filter_map(Line::argument) {
                self.has_computed_http |= is_http && name.contains(['%', '$']);
                *self.named.entry(name).or_default() |= is_http;
            }
        }
    }
}

/// Returns whether HAProxy rejects or ignores a line in a TCP backend.
fn needs_http(line: &str) -> bool {
    let argument = line.split_whitespace().nth(1).unwrap_or_default();
    match syntax::keyword(line) {
        "http-check" => false,
        "balance" => ["uri", "url_param", "hdr"]
            .iter()
            .any(|start| argument.starts_with(start)),
        "option" => {
            argument.starts_with("http-") || matches!(argument, "forwardfor" | "forwarded" | "originalto" | "httpclose")
        }
        "cookie" | "compression" | "redirect" | "stats" | "use-fcgi-app" => true,
        keyword => keyword.starts_with("http-") || keyword.starts_with("error"),
    }
}

fn is_rule(line: &Line) -> bool {
    let is_action = matches!(
        line.keyword(),
        "http-request" | "http-response" | "http-after-response" | "tcp-request" | "tcp-response"
    );
    is_action && !line.text.contains("inspect-delay")
}

/// Makes a profile inherit from a copy of the section `parent`, and returns the copy.
fn inherit_from_copy(core: &CoreSections, parent: usize, profile: &mut ProfileSection) -> ProfileSection {
    let original = &core.sections[parent];
    let mut settings = String::new();
    let mut rules = String::new();
    for line in with_closed_conditions(&original.lines[1..])
        .iter()
        .filter(|line| !line.keyword().is_empty())
    {
        let belongs_to_rules = is_rule(line) || line.keyword() == "acl";
        if belongs_to_rules || line.keyword().starts_with('.') {
            rules.push_str(&line.printed());
        }
        if !belongs_to_rules {
            settings.push_str(&line.printed());
        }
    }
    // Rules belong either to frontends or to backends.
    if core
        .sections
        .iter()
        .any(|section| section.keyword == "frontend" && section.parent == Some(parent))
    {
        rules.clear();
    }
    // The name sorts before those of the profiles.
    let name = format!("inherited-{parent}");
    let (_, content) = profile.text.split_once('\n').unwrap_or_default();
    profile.text = format!("defaults {} from {name}\n{rules}{content}", profile.record.name).into();
    profile.record.text = Digest::compute(profile.text.as_bytes());

    let from = original
        .parent
        .map_or_default(|index| format!(" from {}", core.sections[index].name));
    let text = format!(
        "defaults {name}{from}\n  # A copy of `{}` for profiles.\n{settings}",
        original.lines[0].text.trim()
    );
    let digest = Digest::compute(text.as_bytes());
    let record = ProfileRecord {
        name: name.into(),
        text: digest,
        mode: profile.record.mode,
        server_lines: Vec::new(),
    };
    ProfileSection {
        record,
        from: None,
        text: text.into(),
        purpose: None,
    }
}

/// Returns the lines before the first directive of an `.if` block that extends beyond them.
fn with_closed_conditions(lines: &[Line]) -> &[Line] {
    let mut open = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        match line.keyword() {
            ".if" => open.push(index),
            ".elif" | ".else" | ".endif" if open.is_empty() => return &lines[..index],
            ".endif" => _ = open.pop(),
            _ => {}
        }
    }
    &lines[..open.first().copied().unwrap_or(lines.len())]
}

/// Adds an explicit `from` to each section that implicitly inherits from a `defaults` section that is also referenced
/// by name. The meaning is the same, but HAProxy warns about implicit use of such a section.
fn name_parents(core: &mut CoreSections, mut referenced: HashSet<usize>) {
    referenced.extend(
        core.sections
            .iter()
            .filter(|section| section.names_parent)
            .filter_map(|section| section.parent),
    );
    referenced.retain(|parent| !core.sections[*parent].lines[0].is_conditional);
    for index in 0..core.sections.len() {
        let section = &core.sections[index];
        if let Some(parent) = section
            .parent
            .filter(|parent| !section.names_parent && referenced.contains(parent))
        {
            let from = format!(" from {}", core.sections[parent].name);
            core.sections[index].lines[0].insert_after(1, &from);
        }
    }
}
