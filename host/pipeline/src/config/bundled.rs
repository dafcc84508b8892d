//! The template libraries that are built into haptic. They are the files that the Helm chart installs.

use std::sync::{Arc, OnceLock};

use haptic_api::LibraryRef;
use haptic_store::RawObject;

pub struct BundledLibrary {
    pub name: &'static str,
    pub summary: &'static str,
    /// The library's name in findings, in place of a path.
    pub file: &'static str,
    /// The manifest.
    pub text: &'static str,
    /// The libraries that a bundled reference to this one also loads, each after its own parts.
    parts: &'static [&'static str],
    object: OnceLock<Arc<RawObject>>,
}

macro_rules! library {
    ($name:literal, $summary:literal $(, $part:literal)*) => {
        BundledLibrary {
            name: $name,
            summary: $summary,
            file: concat!("<bundled>/", $name, ".yaml"),
            text: include_str!(concat!("../../../../charts/libraries/", $name, ".yaml")),
            parts: &[$($part),*],
            object: OnceLock::new(),
        }
    };
}

/// The libraries in load order.
pub static BUNDLED_LIBRARIES: [BundledLibrary; 17] = [
    library!("base", "The main template, HTTP, routing and the access log"),
    library!("ssl", "HTTPS, HTTP/3 and TLS passthrough; needs base"),
    library!("ingress", "Ingress objects and their basic annotations; needs base"),
    library!("tcp", "Services on TCP ports; needs base and ingress"),
    library!("routing", "Route tables and filters; needs base"),
    library!("route-policies", "The part of annotations with HAProxy's rules and Lua"),
    library!("route-access", "The part of annotations that enforces access control"),
    library!("route-rules", "The part of annotations for regex paths, rewrites and redirects"),
    library!("annotation-routes", "The part of annotations that turns options into routes"),
    library!(
        "annotations",
        "All haptic.rs annotations; needs base and ingress",
        "routing",
        "route-policies",
        "route-access",
        "route-rules",
        "annotation-routes"
    ),
    library!("ingress-nginx", "The annotations of ingress-nginx; needs base and ingress", "annotations"),
    library!("haproxytech", "The haproxy.org annotations; needs base and ingress", "annotations"),
    library!("haproxy-ingress", "The annotations of haproxy-ingress; needs base and ingress", "annotations"),
    library!("gateway-listeners", "The part of gateway for Gateways and ListenerSets"),
    library!("gateway-routes", "The part of gateway for routes and their backends"),
    library!("gateway", "Gateway API; needs base, ssl and ingress", "routing", "gateway-listeners", "gateway-routes"),
    library!("metrics", "HAProxy's Prometheus exporter; needs base"),
];

/// Inserts the parts of each bundled library before it, unless the configuration lists them itself.
pub(super) fn with_parts(references: &[LibraryRef]) -> Vec<LibraryRef> {
    let mut all = Vec::new();
    for reference in references {
        push_with_parts(reference.clone(), references, &mut all);
    }
    all
}

fn push_with_parts(reference: LibraryRef, listed: &[LibraryRef], all: &mut Vec<LibraryRef>) {
    let library = BundledLibrary::find(&reference.name).filter(|_| reference.bundled);
    for part in library.map_or(&[][..], |library| library.parts) {
        if !listed.iter().chain(&*all).any(|other| other.name == *part) {
            push_with_parts(LibraryRef { name: (*part).to_owned(), revision: None, bundled: true }, listed, all);
        }
    }
    all.push(reference);
}

// === impl BundledLibrary ===

impl BundledLibrary {
    pub fn find(name: &str) -> Option<&'static Self> {
        BUNDLED_LIBRARIES.iter().find(|library| library.name == name)
    }

    /// Returns the names of all bundled libraries, for a message.
    pub fn names() -> String {
        BUNDLED_LIBRARIES.each_ref().map(|library| library.name).join(", ")
    }

    pub fn object(&self) -> &Arc<RawObject> {
        self.object.get_or_init(|| {
            Arc::new(haptic_store::parse_manifest(self.file, self.text).pop().expect("a bundled library is valid"))
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn every_library_of_the_chart_is_bundled() {
        let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../charts/libraries");
        assert_eq!(std::fs::read_dir(directory).unwrap().count(), BUNDLED_LIBRARIES.len());
        for library in &BUNDLED_LIBRARIES {
            assert_eq!(&*library.object().name, library.name);
        }
    }

    #[test]
    fn parts_load_once_and_before_their_library() {
        let parts = "routing route-policies route-access route-rules annotation-routes annotations";
        for (listed, loaded) in [
            ("base ingress", "base ingress".to_owned()),
            ("annotations", parts.to_owned()),
            ("ingress-nginx haproxytech", format!("{parts} ingress-nginx haproxytech")),
            ("annotations haproxy-ingress", format!("{parts} haproxy-ingress")),
            ("haproxytech gateway", format!("{parts} haproxytech gateway-listeners gateway-routes gateway")),
        ] {
            let bundled = |name: &str| LibraryRef { name: name.to_owned(), revision: None, bundled: true };
            let references: Vec<_> = listed.split(' ').map(bundled).collect();
            let names: Vec<_> = with_parts(&references).into_iter().map(|reference| reference.name).collect();
            assert_eq!(names.join(" "), loaded);
        }
    }
}
