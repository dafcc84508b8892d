//! The template libraries that are built into haptic: the files that the Helm chart installs, and older editions.

use std::{
    collections::HashSet,
    sync::{Arc, OnceLock},
};

use haptic_api::{HAProxyTemplateLibrary, HAProxyTemplateLibrarySpec, LibraryEdition};
use haptic_haproxy::engine::{INTERFACE, NEWEST_INTERFACE};
use haptic_store::RawObject;

/// A library with the object that it was decoded from.
pub type Library = (Arc<RawObject>, HAProxyTemplateLibrary);

pub struct BundledLibrary {
    pub name: &'static str,
    pub summary: &'static str,
    /// The library's name in findings, in place of a path.
    pub file: &'static str,
    /// The manifest of older templates. The current ones are in [`CURRENT_MANIFESTS`].
    frozen_text: Option<&'static str>,
    decoded: OnceLock<Library>,
    /// The keys of the maps in `spec`.
    keys: OnceLock<HashSet<&'static str>>,
}

/// The name and the manifest of each library.
type Manifests = &'static [(&'static str, &'static str)];

/// The binary's crate embeds the current edition, so that a template edit recompiles no other crate.
static CURRENT_MANIFESTS: OnceLock<Manifests> = OnceLock::new();

macro_rules! libraries {
    ($($name:literal: $summary:literal,)*) => {
        /// The libraries in load order.
        pub static BUNDLED_LIBRARIES: [BundledLibrary; 18] =
            [$(libraries!($name, $summary, "<bundled>/", None),)* libraries!(@without_editions)];
        static V2: [BundledLibrary; 18] = [$(libraries!(
            $name, $summary, "<bundled-v2>/", Some(include_str!(concat!("../libraries/v2/", $name, ".yaml")))
        ),)* libraries!(@without_editions)];
        static V1: [BundledLibrary; 18] = [$(libraries!(
            $name, $summary, "<bundled-v1>/", Some(include_str!(concat!("../libraries/v1/", $name, ".yaml")))
        ),)* libraries!(@without_editions)];
    };
    (@frozen $name:literal, $file:literal) => {
        BundledLibrary {
            name: $name,
            summary: "",
            file: concat!("<bundled>/", $file),
            frozen_text: Some(include_str!(concat!("../libraries/", $file))),
            decoded: OnceLock::new(),
            keys: OnceLock::new(),
        }
    };
    (@without_editions) => {
        libraries!("service-servers", "The endpoints of a Service as servers of your own sections", "<bundled>/", None)
    };
    ($name:literal, $summary:literal, $shown:literal, $text:expr) => {
        BundledLibrary {
            name: $name,
            summary: $summary,
            file: concat!($shown, $name, ".yaml"),
            frozen_text: $text,
            decoded: OnceLock::new(),
            keys: OnceLock::new(),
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

/// The templates of the current edition for interface 2 of the request engine. Its other libraries work with all interfaces.
static SECOND_INTERFACE: [BundledLibrary; 8] = [
    libraries!(@frozen "base", "interface-2/base.yaml"),
    libraries!(@frozen "ingress", "interface-2/ingress.yaml"),
    libraries!(@frozen "routing", "interface-2/routing.yaml"),
    libraries!(@frozen "route-policies", "interface-2/route-policies.yaml"),
    libraries!(@frozen "route-access", "interface-2/route-access.yaml"),
    libraries!(@frozen "ingress-nginx", "interface-2/ingress-nginx.yaml"),
    libraries!(@frozen "haproxy-ingress", "interface-2/haproxy-ingress.yaml"),
    libraries!(@frozen "gateway", "interface-2/gateway.yaml"),
];
/// Those that differ from them for interface 1.
static FIRST_INTERFACE: [BundledLibrary; 2] = [
    libraries!(@frozen "routing", "interface-1/routing.yaml"),
    libraries!(@frozen "route-policies", "interface-1/route-policies.yaml"),
];
/// The snippets that `routing` of the first two editions lacks to enforce access control beside a user's `allow` rule.
pub(crate) static SCRIPTS_GUARD: BundledLibrary = libraries!(@frozen "routing", "guards/scripts.yaml");
/// The same for `routing` of 0.3.0.
pub(crate) static ENGINE_GUARD: BundledLibrary = libraries!(@frozen "routing", "guards/engine.yaml");
/// The snippet that keeps HAProxy 3.0 from reusing a connection after an incomplete body, for libraries before 0.5.0.
pub(crate) static SHORT_BODIES_GUARD: BundledLibrary = libraries!(@frozen "base", "guards/short-bodies.yaml");

/// Returns whether haptic has added this library as a security fix for older ones.
pub fn is_guard(raw: &RawObject) -> bool {
    [&SCRIPTS_GUARD, &ENGINE_GUARD, &SHORT_BODIES_GUARD].iter().any(|guard| *raw.source.file == *guard.file)
}

pub(crate) fn edition_libraries(edition: LibraryEdition) -> &'static [BundledLibrary] {
    match edition {
        LibraryEdition::V1 => &V1,
        LibraryEdition::V2 => &V2,
        LibraryEdition::V3 => &BUNDLED_LIBRARIES,
    }
}

/// Returns the library of an edition that has exactly these snippets. The object's name may have a prefix.
pub(crate) fn unchanged(edition: LibraryEdition, (raw, library): &Library) -> Option<&'static BundledLibrary> {
    let mut named = edition_libraries(edition).iter().filter(|bundled| raw.name.ends_with(bundled.name));
    named.find(|bundled| {
        let known = bundled.spec();
        let spec = &library.spec;
        known.template_snippets == spec.template_snippets
            && (!spec.template_snippets.is_empty() || known.requires == spec.requires)
    })
}

/// Reads the manifests for a test, whose binary does not embed them.
#[cfg(any(test, feature = "testing"))]
fn read_checkout() -> Manifests {
    let read = |library: &BundledLibrary| {
        let path = haptic_test_support::repository_path(format!("charts/libraries/{}.yaml", library.name));
        (library.name, &*std::fs::read_to_string(path).expect("the checkout has every library").leak())
    };
    BUNDLED_LIBRARIES.iter().map(read).collect::<Vec<_>>().leak()
}

// === impl BundledLibrary ===

impl BundledLibrary {
    /// Sets the manifests of the current edition. Only the first call has an effect.
    pub fn register(manifests: Manifests) {
        CURRENT_MANIFESTS.get_or_init(|| manifests);
    }

    /// Returns the manifest.
    pub fn text(&self) -> &'static str {
        self.frozen_text.unwrap_or_else(|| {
            #[cfg(any(test, feature = "testing"))]
            CURRENT_MANIFESTS.get_or_init(read_checkout);
            let manifests = CURRENT_MANIFESTS.get().expect("the libraries are registered at start-up");
            let (_, text) = manifests.iter().find(|(name, _)| *name == self.name).expect("every library is registered");
            text
        })
    }

    pub fn find(name: &str) -> Option<&'static Self> {
        BUNDLED_LIBRARIES.iter().find(|library| library.name == name)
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

    pub fn library(&self) -> Library {
        self.decoded().clone()
    }

    pub fn in_edition(&self, edition: LibraryEdition) -> &'static Self {
        edition_libraries(edition)
            .iter()
            .find(|library| library.name == self.name)
            .expect("all editions have the same libraries")
    }

    /// Returns whether the editions differ in this library. Otherwise it works beside each, and selects none.
    pub fn has_editions(&self) -> bool {
        self.in_edition(LibraryEdition::V2).frozen_text.is_some()
    }

    /// Returns this library in each edition, the newest first.
    pub fn editions(&self) -> [&'static Self; 3] {
        [LibraryEdition::V3, LibraryEdition::V2, LibraryEdition::V1].map(|edition| self.in_edition(edition))
    }

    /// Returns this library's templates for an interface of the request engine, if they are not the current ones.
    pub fn for_interface(&self, interface: u32) -> Option<&'static Self> {
        let frozen: &[&'static [Self]] = match interface {
            1 => &[&FIRST_INTERFACE, &SECOND_INTERFACE],
            2 => &[&SECOND_INTERFACE],
            _ => &[],
        };
        frozen.iter().copied().flatten().find(|library| library.name == self.name)
    }

    /// Returns this library in the current edition for each interface, the oldest first.
    pub(crate) fn interfaces(&self) -> impl Iterator<Item = &'static Self> {
        let current = self.in_edition(LibraryEdition::CURRENT);
        (INTERFACE..=NEWEST_INTERFACE).map(move |interface| current.for_interface(interface).unwrap_or(current))
    }

    /// Returns this library in each edition, and for each older interface.
    pub fn versions(&self) -> Vec<&'static Self> {
        let older_interfaces = (INTERFACE..NEWEST_INTERFACE).filter_map(|interface| self.for_interface(interface));
        self.editions().into_iter().chain(older_interfaces).collect()
    }

    /// Returns the text of a snippet.
    pub fn snippet(&self, name: &str) -> Option<&str> {
        self.may_have(name)
            .then(|| self.spec().template_snippets.get(name))
            .flatten()
            .map(|snippet| snippet.template.as_str())
    }

    pub(crate) fn has_file(&self, name: &str) -> bool {
        self.may_have(name) && self.spec().files.contains_key(name)
    }

    /// Searches the manifest for a name, which avoids decoding the libraries that are not in use.
    fn may_have(&self, name: &str) -> bool {
        let parse_key =
            |line: &'static str| line.strip_prefix("    ").filter(|key| !key.starts_with(' '))?.split(':').next();
        self.keys.get_or_init(|| self.text().lines().filter_map(parse_key).collect()).contains(name)
    }

    /// Returns whether `other` is an exported copy of any release. It may have been edited or renamed.
    pub fn is_original_of(&self, (raw, other): &Library) -> bool {
        if BUNDLED_LIBRARIES.iter().flat_map(Self::editions).any(|bundled| *raw.source.file == *bundled.file) {
            return *raw.name == *self.name;
        }
        self.versions().into_iter().any(|bundled| {
            let shared = other.spec.template_snippets.keys().filter(|name| bundled.snippet(name).is_some()).count();
            let has_watch = |name| bundled.spec().watched_resources.contains_key(name);
            shared > 0
                && (*raw.name == *self.name
                    || 2 * shared > bundled.spec().template_snippets.len()
                    || other.spec.watched_resources.keys().any(has_watch))
        })
    }

    fn decoded(&self) -> &Library {
        self.decoded.get_or_init(|| {
            let raw = haptic_store::parse_manifest(self.file, self.text()).pop().expect("a bundled library is valid");
            let library = raw.decode().expect("a bundled library is valid");
            (Arc::new(raw), library)
        })
    }
}
