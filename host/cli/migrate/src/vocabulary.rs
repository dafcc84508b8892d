//! Classes annotation keys by the tables of the bundled libraries. The translator decides which row reads a key.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use haptic_command::markdown::without_links;
use haptic_config::BUNDLED_LIBRARIES;
use haptic_translator::{KeyResolution, Table, resolve_keys};
use route_options::Key;
use serde::{Deserialize, Serialize};

use super::{
    controller::NginxInstallation, ingress::ParsedIngress, input::MigrationInput, objects::texts,
    selection::IngressSelection,
};

/// The annotation tables that the objects need. A vocabulary is the table of one controller's keys.
pub(crate) struct Vocabularies {
    /// By rank.
    used: Vec<Vocabulary>,
}

/// An entry of the setting `annotation_vocabularies`.
#[derive(Deserialize)]
struct Vocabulary {
    #[serde(skip)]
    library: &'static str,
    rank: i64,
    prefixes: Vec<String>,
    #[serde(default)]
    fallback_prefixes: Vec<String>,
    keys: BTreeMap<String, Key>,
}

/// The support for a key, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SupportClass {
    #[default]
    Supported,
    /// Another key of the Ingress takes precedence.
    Skipped,
    /// The original controller ignores the key too.
    Unknown,
    NoEffect,
    Approximated,
    Unsupported,
}

/// The class of an annotation or a global setting.
#[derive(Clone, Serialize)]
pub(crate) struct KeyReport {
    pub(crate) key: String,
    pub(crate) class: SupportClass,
    /// The difference, or the reason for the class.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) detail: Option<String>,
    /// The chart values that replace a global setting.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) values: Vec<String>,
    #[serde(skip)]
    pub(crate) affects: AffectedObjects,
}

/// The Ingresses on which a global setting acts.
#[derive(Clone, Copy, Default, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum AffectedObjects {
    #[default]
    All,
    /// It concerns logs, traces or other ports.
    NoIngress,
    DefaultBackends,
    ExternalNames,
    Tls,
    /// Those with a path that starts with an item of the setting.
    ListedPaths,
    /// Those with an annotation that contains an item of the setting.
    ListedWords,
}

pub(crate) const NGINX: &str = "ingress-nginx";
pub(crate) const HAPROXYTECH: &str = "haproxytech";
pub(crate) const HAPROXY_INGRESS: &str = "haproxy-ingress";
const NATIVE: &str = "annotations";
/// The fallback prefix that stands for keys without one.
const NO_PREFIX: &str = "/";
/// The suffixes of the annotation prefixes of ingress controllers, for keys that no loaded library reads.
const CONTROLLER_DOMAINS: [&str; 6] = [
    "ingress.kubernetes.io",
    "haproxy.com",
    "nginx.org",
    "nginx.com",
    "konghq.com",
    "projectcontour.io",
];

// === impl Vocabularies ===

impl Vocabularies {
    /// Selects the vocabularies of the controllers. `known` has the library for each Ingress whose controller is known.
    /// For the others, their keys decide.
    pub(crate) fn used_by(
        input: &MigrationInput,
        selection: &IngressSelection,
        controller: &NginxInstallation,
        known: &[Option<&str>],
    ) -> Self {
        let unknown = || {
            selection
                .ingresses
                .iter()
                .zip(known)
                .filter(|(_, vocabulary)| vocabulary.is_none())
                .map(|(ingress, _)| ingress)
        };
        let mut keys: Vec<String> = unknown()
            .flat_map(|ingress| ingress.annotations.keys().cloned())
            .collect();
        let backends: BTreeSet<_> = unknown().flat_map(ParsedIngress::services).collect();
        let may_be_nginx = unknown().next().is_some() && (controller.is_found() || selection.has_nginx_class());
        for service in input
            .objects_by_kind("Service")
            .filter(|service| backends.contains(&(&*service.namespace, &*service.name)))
        {
            keys.extend(texts(&service.value()["metadata"]["annotations"]).into_keys());
        }
        let is_used = |prefixes: &[String]| keys.iter().any(|key| strip(prefixes, key).is_some());
        let (used, unused): (Vec<_>, Vec<_>) = bundled(controller).into_iter().partition(|vocabulary| {
            vocabulary.library == NATIVE
                || known.contains(&Some(vocabulary.library))
                || is_used(&vocabulary.prefixes)
                || (!selection.has_nginx_class()
                    && keys
                        .iter()
                        .any(|key| vocabulary.unprefixed(key).is_some_and(|entry| entry.access)))
                || (vocabulary.library == NGINX && may_be_nginx)
        });
        let mut this = Self { used };
        // Several controllers share the fallback prefix, so it selects a vocabulary only if nothing else does.
        if this.used.iter().all(|vocabulary| vocabulary.library == NATIVE) {
            let prefixed = keys
                .iter()
                .filter(|key| key.contains('/'))
                .map(|key| (key.clone(), String::new()));
            let rank = Self::resolve(&unused, &prefixed.collect())
                .into_values()
                .find_map(|entry| entry.rank);
            this.used
                .extend(unused.into_iter().filter(|vocabulary| Some(vocabulary.rank) == rank));
        }
        this
    }

    /// Returns the chart value `libraries`.
    pub(crate) fn libraries(&self) -> Vec<&'static str> {
        // Every other vocabulary loads the native one.
        let needed = self
            .used
            .iter()
            .map(|vocabulary| vocabulary.library)
            .filter(|library| *library != NATIVE || self.used.len() == 1);
        ["base", "ssl", "ingress"].into_iter().chain(needed).collect()
    }

    /// Returns the libraries whose keys an Ingress has, or else the one whose defaults it gets.
    pub(crate) fn used_libraries(&self, ingress: &ParsedIngress) -> Vec<&'static str> {
        let foreign = || self.used.iter().filter(|vocabulary| vocabulary.library != NATIVE);
        let is_used = |vocabulary: &&Vocabulary| {
            ingress
                .annotations
                .keys()
                .any(|key| strip(&vocabulary.prefixes, key).is_some())
        };
        let used: Vec<_> = foreign().filter(is_used).map(|vocabulary| vocabulary.library).collect();
        if used.is_empty() {
            vec![foreign().next().map_or(NATIVE, |vocabulary| vocabulary.library)]
        } else {
            used
        }
    }

    /// Returns the prefix of ingress-nginx's keys, if its vocabulary is used.
    pub(crate) fn nginx_prefix(&self) -> Option<&str> {
        self.used
            .iter()
            .find(|vocabulary| vocabulary.library == NGINX)?
            .prefixes
            .first()
            .map(String::as_str)
    }

    /// Returns a name under the main prefix of a library.
    pub(crate) fn annotation_key(&self, library: &str, name: &str) -> String {
        let prefix = self
            .used
            .iter()
            .find(|vocabulary| vocabulary.library == library)
            .and_then(|vocabulary| vocabulary.prefixes.first());
        format!("{}{name}", prefix.map_or("", String::as_str))
    }

    /// Returns the text of a name under any prefix of a library, unless it is empty.
    pub(crate) fn annotation_text<'a>(
        &self,
        library: &str,
        name: &str,
        annotations: &'a BTreeMap<String, String>,
    ) -> Option<&'a str> {
        let vocabulary = self.used.iter().find(|vocabulary| vocabulary.library == library)?;
        let prefixes = vocabulary.prefixes.iter().chain(&vocabulary.fallback_prefixes);
        let mut texts =
            prefixes.filter_map(|prefix| annotations.get(&format!("{}{name}", prefix.trim_start_matches(NO_PREFIX))));
        texts.next().map(|text| text.trim()).filter(|text| !text.is_empty())
    }

    /// Classifies one of `annotations` by the tables alone. Returns `None` if it is not meant for an ingress
    /// controller.
    pub(crate) fn classify(&self, key: &str, annotations: &BTreeMap<String, String>) -> Option<KeyReport> {
        // These keys set no option, so no table has them.
        if ["haptic.rs/share-hosts-with", "haptic.rs/move-hosts-from"].contains(&key) {
            return None;
        }

        let report = |class, detail: &str| Some(KeyReport::new(key, class, Some(detail.to_owned())));
        let prefixes = || self.used.iter().flat_map(|vocabulary| &vocabulary.prefixes);
        let resolution = Self::resolve(&self.used, annotations).remove(key).unwrap_or_default();
        if let Some(winner) = &resolution.winner {
            return report(SupportClass::Skipped, &format!("{winner} applies instead."));
        }
        let Some(entry) = self.row(key, &resolution) else {
            let domain = key.split_once('/')?.0;
            return if prefixes().any(|prefix| key.starts_with(prefix)) {
                report(
                    SupportClass::Unknown,
                    "The controller of this prefix does not know the key either.",
                )
            } else if CONTROLLER_DOMAINS.iter().any(|end| domain.ends_with(end)) {
                report(SupportClass::Unknown, "No loaded library reads this key.")
            } else {
                None
            };
        };
        let text = annotations.get(key).map_or_default(|text| text.trim().to_lowercase());
        match SupportClass::from(entry.class) {
            class if entry.harmless.contains(&text) || (text.is_empty() && class == SupportClass::Unsupported) => {
                report(SupportClass::NoEffect, "This value leaves the feature off.")
            }
            SupportClass::Supported => Some(KeyReport::new(key, SupportClass::Supported, None)),
            class => report(class, &without_links(entry.difference.as_ref().unwrap_or(&entry.text))),
        }
    }

    /// Returns the option that one of `annotations` sets.
    pub(crate) fn option<'a>(&'a self, key: &'a str, annotations: &BTreeMap<String, String>) -> Option<&'a str> {
        self.row(key, Self::resolve(&self.used, annotations).get(key)?)?
            .option
            .as_deref()
            .or(key.rsplit('/').next())
    }

    pub(crate) fn restricts_access(&self, key: &str) -> bool {
        let resolution = Self::resolve(&self.used, &[(key.to_owned(), String::new())].into()).remove(key);
        self.row(key, &resolution.unwrap_or_default())
            .is_some_and(|entry| entry.access)
    }

    fn row(&self, key: &str, resolution: &KeyResolution) -> Option<&Key> {
        self.used
            .iter()
            .find(|vocabulary| Some(vocabulary.rank) == resolution.rank)?
            .keys
            .get(strip_key_prefix(key))
    }

    fn resolve(tables: &[Vocabulary], annotations: &BTreeMap<String, String>) -> BTreeMap<String, KeyResolution> {
        let tables: Vec<_> = tables
            .iter()
            .map(|vocabulary| vocabulary.table_for(annotations))
            .collect();
        resolve_keys(annotations.keys(), &tables)
    }
}

// === impl Vocabulary ===

impl Vocabulary {
    /// Returns the translator's table, with only the rows of these annotations.
    fn table_for(&self, annotations: &BTreeMap<String, String>) -> Table {
        let rows = annotations
            .keys()
            .filter_map(|key| self.keys.get_key_value(strip_key_prefix(key)));
        let rows = rows.map(|(name, row)| (name.clone(), row.clone())).collect();
        Table::new(self.rank, self.prefixes.clone(), self.fallback_prefixes.clone(), rows)
    }

    /// Returns the entry for a key without a prefix, if the vocabulary reads those.
    fn unprefixed(&self, key: &str) -> Option<&Key> {
        self.keys
            .get(key)
            .filter(|_| self.fallback_prefixes.iter().any(|prefix| prefix == NO_PREFIX))
    }
}

pub(crate) fn strip_key_prefix(key: &str) -> &str {
    key.rsplit('/').next().unwrap_or(key)
}

fn bundled(controller: &NginxInstallation) -> Vec<Vocabulary> {
    let mut all = Vec::new();
    for library in BUNDLED_LIBRARIES
        .iter()
        .filter(|library| library.text().contains("annotation_vocabularies:"))
    {
        let manifest = library.object().value();
        let tables = manifest["spec"]["extraContext"]["annotation_vocabularies"].as_object();
        for table in tables.into_iter().flat_map(serde_json::Map::values) {
            let mut vocabulary = Vocabulary::deserialize(table).expect("a bundled table is valid");
            vocabulary.library = library.name;
            if let Some(prefix) = controller.get("--annotations-prefix").filter(|_| library.name == NGINX) {
                vocabulary.prefixes = vec![format!("{prefix}/")];
            }
            all.push(vocabulary);
        }
    }
    all.sort_by_key(|vocabulary| vocabulary.rank);
    all
}

fn strip<'a>(prefixes: &[String], key: &'a str) -> Option<&'a str> {
    prefixes.iter().find_map(|prefix| key.strip_prefix(prefix.as_str()))
}

// === impl KeyReport ===

impl KeyReport {
    pub(crate) fn new(key: &str, class: SupportClass, detail: Option<String>) -> Self {
        Self {
            key: key.to_owned(),
            class,
            detail,
            values: Vec::new(),
            affects: AffectedObjects::All,
        }
    }
}

// === impl SupportClass ===

impl SupportClass {
    /// The classes in the order of the summary.
    pub(crate) const ALL: [Self; 6] = [
        Self::Supported,
        Self::Approximated,
        Self::NoEffect,
        Self::Unknown,
        Self::Skipped,
        Self::Unsupported,
    ];
}

impl From<route_options::Class> for SupportClass {
    fn from(class: route_options::Class) -> Self {
        match class {
            route_options::Class::Supported => Self::Supported,
            route_options::Class::Approximated => Self::Approximated,
            route_options::Class::NoEffect => Self::NoEffect,
            route_options::Class::Unsupported => Self::Unsupported,
        }
    }
}

impl fmt::Display for SupportClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Supported => "supported",
            Self::Skipped => "skipped",
            Self::Unknown => "unknown",
            Self::NoEffect => "no effect",
            Self::Approximated => "approximated",
            Self::Unsupported => "unsupported",
        })
    }
}
