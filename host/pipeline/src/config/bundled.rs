//! The template libraries that are built into haptic: the files that the Helm chart installs, and their frozen copy.

use std::sync::{Arc, OnceLock};

use haptic_api::{HAProxyTemplateLibrary, HAProxyTemplateLibrarySpec};
use haptic_store::RawObject;

/// A library with the object that it was decoded from.
pub(super) type Library = (Arc<RawObject>, HAProxyTemplateLibrary);

pub struct BundledLibrary {
    pub name: &'static str,
    pub summary: &'static str,
    /// The library's name in findings, in place of a path.
    pub file: &'static str,
    /// The manifest.
    pub text: &'static str,
    decoded: OnceLock<Library>,
}

/// One of the two sets of bundled libraries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edition {
    Current,
    /// The libraries with all their logic in templates. They get only security fixes.
    Frozen,
}

macro_rules! libraries {
    ($($name:literal: $summary:literal,)*) => {
        /// The libraries in load order.
        pub static BUNDLED_LIBRARIES: [BundledLibrary; 17] =
            [$(libraries!($name, $summary, "<bundled>/", "../../../../charts/libraries/")),*];
        static FROZEN_LIBRARIES: [BundledLibrary; 17] = [$(libraries!($name, $summary, "<frozen>/", "../../editions/v1/")),*];
    };
    ($name:literal, $summary:literal, $shown:literal, $directory:literal) => {
        BundledLibrary {
            name: $name,
            summary: $summary,
            file: concat!($shown, $name, ".yaml"),
            text: include_str!(concat!($directory, $name, ".yaml")),
            decoded: OnceLock::new(),
        }
    };
}

libraries! {
    "base": "The main template, HTTP, routing and the access log",
    "ssl": "HTTPS, HTTP/3 and TLS passthrough",
    "ingress": "Ingress objects and their basic annotations",
    "tcp": "Services on TCP ports",
    "routing": "Route tables and filters",
    "route-policies": "The part of annotations with HAProxy's rules and Lua",
    "route-access": "The part of annotations that enforces access control",
    "route-rules": "The part of annotations for regex paths, rewrites and redirects",
    "annotation-routes": "The part of annotations that turns options into routes",
    "annotations": "All haptic.rs annotations",
    "ingress-nginx": "The annotations of ingress-nginx",
    "haproxytech": "The haproxy.org annotations",
    "haproxy-ingress": "The annotations of haproxy-ingress",
    "gateway-listeners": "The part of gateway for Gateways and ListenerSets",
    "gateway-routes": "The part of gateway for routes and their backends",
    "gateway": "Gateway API",
    "metrics": "HAProxy's Prometheus exporter",
}

// === impl Edition ===

impl Edition {
    fn libraries(self) -> &'static [BundledLibrary] {
        match self {
            Self::Current => &BUNDLED_LIBRARIES,
            Self::Frozen => &FROZEN_LIBRARIES,
        }
    }

    pub(super) fn find(self, name: &str) -> Option<&'static BundledLibrary> {
        self.libraries().iter().find(|library| library.name == name)
    }

    /// Returns the bundled library that has exactly these snippets. The object's name may have a prefix.
    pub(super) fn unchanged(self, (raw, library): &Library) -> Option<&'static BundledLibrary> {
        let mut named = self.libraries().iter().filter(|bundled| raw.name.ends_with(bundled.name));
        named.find(|bundled| {
            let (known, spec) = (bundled.spec(), &library.spec);
            known.template_snippets == spec.template_snippets
                && (!spec.template_snippets.is_empty() || known.requires == spec.requires)
        })
    }
}

// === impl BundledLibrary ===

impl BundledLibrary {
    pub fn find(name: &str) -> Option<&'static Self> {
        Edition::Current.find(name)
    }

    /// Returns the names of all bundled libraries, for a message.
    pub fn names() -> String {
        BUNDLED_LIBRARIES.each_ref().map(|library| library.name).join(", ")
    }

    pub fn object(&self) -> &Arc<RawObject> {
        &self.decoded().0
    }

    pub fn spec(&self) -> &HAProxyTemplateLibrarySpec {
        &self.decoded().1.spec
    }

    pub(super) fn library(&self) -> Library {
        self.decoded().clone()
    }

    pub(super) fn frozen(&self) -> &'static Self {
        Edition::Frozen.find(self.name).expect("both editions have the same libraries")
    }

    /// Returns the snippets that only the frozen copy has.
    pub(super) fn retired(&self) -> impl Iterator<Item = &'static str> {
        let frozen = self.frozen().spec().template_snippets.keys();
        frozen.filter(|name| !self.spec().template_snippets.contains_key(*name)).map(String::as_str)
    }

    /// Returns the macros that only the frozen copy of a snippet has, each as `NAME(`.
    pub(super) fn retired_macros(&'static self, snippet: &str) -> impl Iterator<Item = &'static str> + use<> {
        let macros = |library: &'static Self| -> Vec<_> {
            let text = library.spec().template_snippets.get(snippet).map_or("", |it| &it.template);
            text.split("{% macro ").skip(1).filter_map(|rest| rest.split_inclusive('(').next()).collect()
        };
        let is_public = self.spec().template_snippets.contains_key(snippet) && !snippet.starts_with('_');
        let (current, frozen) = (macros(self), if is_public { macros(self.frozen()) } else { Vec::new() });
        frozen.into_iter().filter(move |name| !current.contains(name))
    }

    /// Returns whether `other` is an exported copy of any release. It may have been edited or renamed.
    pub(super) fn is_original_of(&self, (raw, other): &Library) -> bool {
        if BUNDLED_LIBRARIES.iter().any(|bundled| *raw.source.file == *bundled.file) {
            return *raw.name == *self.name;
        }
        [self, self.frozen()].into_iter().any(|bundled| {
            // Searching the text avoids decoding the libraries that are not loaded.
            let snippets = other.spec.template_snippets.keys();
            let shared = snippets.filter(|name| bundled.text.contains(&format!("\n    {name}:"))).count();
            let has_watch = |name| bundled.spec().watched_resources.contains_key(name);
            shared > 0
                && (*raw.name == *self.name
                    || 2 * shared > bundled.spec().template_snippets.len()
                    || other.spec.watched_resources.keys().any(has_watch))
        })
    }

    fn decoded(&self) -> &Library {
        self.decoded.get_or_init(|| {
            let raw = haptic_store::parse_manifest(self.file, self.text).pop().expect("a bundled library is valid");
            let library = raw.decode().expect("a bundled library is valid");
            (Arc::new(raw), library)
        })
    }
}
