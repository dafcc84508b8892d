//! The owners and guests that the operator declares in the settings `host_owners` and `shared_hosts`.

use std::collections::{BTreeMap, BTreeSet};

use route_model::text;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{CERTIFICATE_PREFIX, CLAIMS, Claim, ClaimKind};
use crate::{
    isolation::SHARED_HOSTS,
    translation::{Collection, Result, Setting, Stop, Translation},
};

const HOST_OWNERS: &str = "host_owners";
const OWNERS_BY_HOST: Setting<BTreeMap<String, SettingEntry>> = Setting::new(HOST_OWNERS);
const SHARES_BY_HOST: Setting<BTreeMap<String, Namespaces>> = Setting::new(SHARED_HOSTS);

/// The entries of [`HOST_OWNERS`] whose key is a pattern, by the labels after its `*`.
const PATTERNS: Collection<(String,), PatternEntry> = Collection::new("_ingress-host-patterns");

/// Whether there is such an entry. It has no value if the setting could not be read.
const HAS_PATTERNS: Collection<(), bool> = Collection::new("_ingress-has-host-patterns");

/// The message and the hint for each entry that is not valid.
const ERRORS: Collection<(), [String; 2]> = Collection::new("_ingress-host-declaration-errors");

/// Names of namespaces. One that ends with `*` stands for all that start with the rest.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Vec<String>", into = "Vec<String>")]
pub(super) struct Namespaces {
    names: BTreeSet<String>,
    patterns: BTreeSet<String>,
}

/// All that the operator declares about one name.
#[derive(Default)]
pub(super) struct HostDeclaration {
    /// The only namespace that may own it, or a pattern for those.
    pub(super) owner: Option<String>,
    /// The namespaces that may use it, and never own it.
    pub(super) guests: Namespaces,
    /// The namespaces of `shared_hosts`, or `None` if that lacks the name. They may use it, and own it if they come first.
    pub(super) shared_with: Option<Namespaces>,
    /// Each path that a namespace may have on it, with that namespace.
    paths: Vec<(String, String)>,
}

/// An entry of [`HOST_OWNERS`].
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct SettingEntry {
    owner: Option<String>,
    guests: Namespaces,
    paths: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct PatternEntry {
    /// The text before and after the `*`.
    start: String,
    end: String,
    entry: SettingEntry,
}

/// Indexes the patterns, so that the cost of a host does not grow with the number of declarations.
pub(crate) fn publish(translation: &mut Translation, _: Value) -> Result<()> {
    let entries = OWNERS_BY_HOST.get(translation)?;
    HAS_PATTERNS.emit(translation, (), &entries.keys().any(|key| key.contains('*')));

    for (key, entry) in &*entries {
        if let Some(error) = validate(key, entry) {
            ERRORS.emit(translation, (), &error);
        }

        if let Some((start, end)) = key.split_once('*') {
            let labels = end.find('.').map_or("", |dot| &end[dot..]);
            let pattern = PatternEntry {
                start: start.to_owned(),
                end: end.to_owned(),
                entry: entry.clone(),
            };
            PATTERNS.emit(translation, (labels,), &pattern);
        } else if entry.owner.is_some() && !key.is_empty() {
            // The host must be kept from the wildcards of other namespaces even while its owner has no route.
            let claim = Claim {
                kind: ClaimKind::Declaration,
                ..Claim::default()
            };
            CLAIMS.emit(translation, (key,), &claim);
        }
    }
    Ok(())
}

/// Fails the render unless all declarations are in effect. Without one, a host could go to another namespace.
pub(crate) fn check(translation: &mut Translation) -> Result<()> {
    if let Some([message, hint]) = ERRORS.first(translation, ())? {
        return Err(Stop::invalid(message, &hint));
    }
    if !HAS_PATTERNS.contains(translation, ()) {
        return Err(Stop::invalid(
            format!("{HOST_OWNERS} cannot be read"),
            "replace some of its hosts with a pattern",
        ));
    }
    Ok(())
}

/// Returns the message and the hint for a key or a path that could match nothing. The setting's schema checks the rest.
fn validate(key: &str, entry: &SettingEntry) -> Option<[String; 2]> {
    let (first_label, labels) = key.split_at(key.find('.').unwrap_or(key.len()));
    let example = first_label.replacen('*', "x", 1) + labels;
    if !example.is_empty() && (example.contains('*') || !text::is_host(&example)) {
        let message = format!("{HOST_OWNERS} has the key `{key}`, which is no host");
        return Some([
            message,
            "write a lower-case host, with at most one `*` in its first label".to_owned(),
        ]);
    }

    let path = entry
        .paths
        .keys()
        .find(|path| !is_plain_path(path) || path.ends_with('/'))?;
    let message = format!("{HOST_OWNERS} has the path `{path}` for `{key}`, which is not valid");
    Some([
        message,
        "write a path such as /oauth2, without a final slash".to_owned(),
    ])
}

/// Returns the key of a name in the setting `shared_hosts`.
pub(super) fn shared_hosts_key(name: &str) -> &str {
    if name.is_empty() {
        "*"
    } else {
        name.trim_start_matches(CERTIFICATE_PREFIX)
    }
}

fn matches(pattern: &str, namespace: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(start) => namespace.starts_with(start),
        None => pattern == namespace,
    }
}

/// Returns whether a path has the same meaning as a prefix and as a pattern, before and after normalisation.
fn is_plain_path(path: &str) -> bool {
    let has_dot_segment = path.split('/').any(|segment| segment == "." || segment == "..");
    path.starts_with('/') && text::is_word(path, 2..=1024, "/._~-") && !has_dot_segment
}

// === impl Namespaces ===

impl Namespaces {
    pub(super) fn includes(&self, namespace: &str) -> bool {
        self.names.contains(namespace) || self.patterns.iter().any(|pattern| matches(pattern, namespace))
    }

    pub(super) fn extend(&mut self, items: impl IntoIterator<Item = String>) {
        for item in items {
            if item.ends_with('*') {
                self.patterns.insert(item);
            } else {
                self.names.insert(item);
            }
        }
    }

    pub(super) fn add_all(&mut self, other: &Self) {
        self.names.extend(other.names.iter().cloned());
        self.patterns.extend(other.patterns.iter().cloned());
    }
}

impl From<Vec<String>> for Namespaces {
    fn from(items: Vec<String>) -> Self {
        let mut namespaces = Self::default();
        namespaces.extend(items);
        namespaces
    }
}

impl From<Namespaces> for Vec<String> {
    fn from(namespaces: Namespaces) -> Self {
        namespaces.names.into_iter().chain(namespaces.patterns).collect()
    }
}

// === impl HostDeclaration ===

impl HostDeclaration {
    pub(super) fn read(translation: &mut Translation, name: &str) -> Result<Self> {
        let mut declaration = Self {
            shared_with: SHARES_BY_HOST.get(translation)?.get(shared_hosts_key(name)).cloned(),
            ..Self::default()
        };

        // The most specific entry comes first, because the first owner counts.
        let host = name.trim_start_matches(CERTIFICATE_PREFIX);
        if !host.contains('*') {
            let exact = OWNERS_BY_HOST.get(translation)?.get(host).cloned();
            declaration.add(exact.unwrap_or_default());
        }
        if host.len() > 253 || HAS_PATTERNS.first(translation, ())? != Some(true) {
            return Ok(declaration);
        }

        let parents = host.match_indices('.').map(|(dot, _)| &host[dot..]);
        for labels in parents.chain([""]) {
            let mut patterns = PATTERNS.all(translation, (labels,))?;
            patterns.retain(|pattern| pattern.matches(host));
            patterns.sort_by_key(|pattern| (pattern.end.len(), pattern.start.len()));
            for pattern in patterns.into_iter().rev() {
                declaration.add(pattern.entry);
            }
        }
        Ok(declaration)
    }

    /// Returns the owner, unless a pattern leaves the choice among several namespaces.
    pub(super) fn named_owner(&self) -> Option<&str> {
        self.owner.as_deref().filter(|owner| !owner.ends_with('*'))
    }

    pub(super) fn may_own(&self, namespace: &str) -> bool {
        match &self.owner {
            Some(owner) => matches(owner, namespace),
            None => !self.guests.includes(namespace),
        }
    }

    /// Returns whether the operator gives a namespace this name, whoever has a wildcard for it.
    pub(super) fn mentions(&self, namespace: &str) -> bool {
        self.owner.is_some() || self.permitted().includes(namespace)
    }

    /// Returns the namespaces that may use the name whoever owns it.
    pub(super) fn permitted(&self) -> Namespaces {
        let mut permitted = self.shared_with.clone().unwrap_or_default();
        permitted.add_all(&self.guests);
        permitted
    }

    pub(super) fn grants_path(&self, namespace: &str, path: &str) -> bool {
        let is_below = |granted: &str| {
            path.strip_prefix(granted)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let mut grants = self.paths.iter();
        is_plain_path(path) && grants.any(|(granted, guest)| is_below(granted) && matches(guest, namespace))
    }

    fn add(&mut self, entry: SettingEntry) {
        self.owner = self.owner.take().or(entry.owner);
        self.guests.add_all(&entry.guests);
        self.paths.extend(entry.paths);
    }
}

// === impl PatternEntry ===

impl PatternEntry {
    fn matches(&self, host: &str) -> bool {
        host.strip_prefix(&self.start)
            .is_some_and(|rest| rest.ends_with(&self.end))
    }
}
