//! The template libraries that are built into haptic.

use std::sync::{Arc, OnceLock};

use haptic_api::{HAProxyTemplateLibrary, HAProxyTemplateLibrarySpec};
use haptic_store::RawObject;

/// A library with the object that it was decoded from.
pub type Library = (Arc<RawObject>, HAProxyTemplateLibrary);

pub struct BundledLibrary {
    pub name: &'static str,
    pub summary: &'static str,
    /// The library's name in findings, in place of a path.
    pub file: &'static str,
    decoded: OnceLock<Library>,
}

/// The name and the manifest of each library.
type Manifests = &'static [(&'static str, &'static str)];

/// The binary's crate embeds the manifests, so that a template edit recompiles no other crate.
static MANIFESTS: OnceLock<Manifests> = OnceLock::new();

macro_rules! libraries {
    ($($name:literal: $summary:literal,)*) => {
        [$(BundledLibrary {
            name: $name,
            summary: $summary,
            file: concat!("<bundled>/", $name, ".yaml"),
            decoded: OnceLock::new(),
        },)*]
    };
}

/// The libraries in load order.
pub static BUNDLED_LIBRARIES: [BundledLibrary; 18] = libraries! {
    "base": "The main template, HTTP and the access log",
    "ssl": "HTTPS, HTTP/3 and TLS passthrough",
    "ingress": "Ingress objects",
    "tcp": "Services on TCP ports",
    "routing": "The request engine, route tables and filters",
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
    "service-servers": "The endpoints of a Service as servers of your own sections",
};

impl BundledLibrary {
    /// Sets the manifests. Only the first call has an effect.
    pub fn register(manifests: Manifests) {
        MANIFESTS.get_or_init(|| manifests);
    }

    /// Returns the manifest.
    pub fn text(&self) -> &'static str {
        #[cfg(any(test, feature = "testing"))]
        MANIFESTS.get_or_init(read_checkout);

        let manifests = MANIFESTS.get().expect("the libraries are registered at start-up");
        let (_, text) = manifests
            .iter()
            .find(|(name, _)| *name == self.name)
            .expect("every library is registered");
        text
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

    /// Returns the text of a snippet.
    pub fn snippet(&self, name: &str) -> Option<&str> {
        self.spec()
            .template_snippets
            .get(name)
            .map(|snippet| snippet.template.as_str())
    }

    fn decoded(&self) -> &Library {
        self.decoded.get_or_init(|| {
            let raw = haptic_store::parse_manifest(self.file, self.text())
                .pop()
                .expect("a bundled library is valid");
            let library = raw.decode().expect("a bundled library is valid");
            (Arc::new(raw), library)
        })
    }
}

/// Reads the manifests for a test, whose binary does not embed them.
#[cfg(any(test, feature = "testing"))]
fn read_checkout() -> Manifests {
    let read = |library: &BundledLibrary| {
        let path = haptic_test_support::repository_path(format!("charts/libraries/{}.yaml", library.name));
        (
            library.name,
            &*std::fs::read_to_string(path)
                .expect("the checkout has every library")
                .leak(),
        )
    };
    BUNDLED_LIBRARIES.iter().map(read).collect::<Vec<_>>().leak()
}
