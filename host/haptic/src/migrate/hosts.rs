//! Finds the Ingresses that their controller affected through an annotation of another Ingress with the same host.

use std::collections::{BTreeMap, BTreeSet};

use haptic_model::{Finding, Severity};

use super::{
    input::{boolean, qualified_name},
    report::{LESS_PROTECTED, finding},
    selection::{Ingress, Selection},
    vocabulary::Vocabularies,
};

/// The annotations of one Ingress, by their names in one library.
struct Annotated<'a> {
    ingress: &'a Ingress,
    library: &'static str,
    vocabularies: &'a Vocabularies,
}

const NGINX: &str = "ingress-nginx";

/// The directives with which a server snippet may restrict access.
const RESTRICTIONS: [&str; 7] =
    ["deny", "internal", "auth_", "ssl_verify_client", "access_by_lua", "limit_", "satisfy"];

pub(super) fn findings(selection: &Selection, vocabularies: &Vocabularies) -> Vec<Finding> {
    [NGINX, "haproxy-ingress"].into_iter().flat_map(|library| findings_of(library, selection, vocabularies)).collect()
}

fn findings_of(library: &'static str, selection: &Selection, vocabularies: &Vocabularies) -> Vec<Finding> {
    let mut hosts: BTreeMap<&str, Vec<Annotated<'_>>> = BTreeMap::new();
    for ingress in &selection.ingresses {
        // ingress-nginx ignores these keys on a canary, which shares the settings of its main Ingress.
        if !(Annotated { ingress, library, vocabularies }).is_on("canary") {
            for host in ingress.routes().map(|(host, _)| host).collect::<BTreeSet<_>>() {
                hosts.entry(host).or_default().push(Annotated { ingress, library, vocabularies });
            }
        }
    }
    let mut findings = Vec::new();
    for (host, sharing) in &hosts {
        for other in sharing {
            let mut reported = BTreeSet::new();
            for owner in sharing.iter().filter(|owner| owner.has_controller_of(other)) {
                let lost = owner.lost_by(other, host).into_iter().filter(|lost| reported.insert(*lost));
                findings.extend(lost.map(|(name, severity)| owner.finding(other, host, name, severity)));
            }
        }
    }
    findings
}

// === impl Annotated ===

impl Annotated<'_> {
    /// Returns the keys of this Ingress that no longer apply to `other`. Losing a protection is an error.
    fn lost_by(&self, other: &Self, host: &str) -> Vec<(&'static str, Severity)> {
        let mut lost = Vec::new();
        let differs = |name: &str| self.get(name).is_some() && self.get(name) != other.get(name);
        if self.verifies_clients() {
            let keys = ["auth-tls-secret", "auth-tls-match-cn"];
            let is_weaker = !other.verifies_clients() || (self.requires_certificate() && !other.requires_certificate());
            let key = if is_weaker { Some(keys[0]) } else { keys.into_iter().find(|name| differs(name)) };
            lost.extend(key.map(|name| (name, Severity::Error)));
        }
        if self.library != NGINX {
            return lost;
        }
        if differs("server-snippet") {
            let restricts = self.get("server-snippet").is_some_and(restricts_access);
            lost.push(("server-snippet", if restricts { Severity::Error } else { Severity::Warning }));
        }
        let paths = || other.ingress.routes().filter(|route| route.0 == host).map(|(_, path)| path);
        let is_root = |path: &serde_json::Value| path["path"].as_str().is_none_or(|text| text == "/");
        // As a regular expression, the prefix `/` matches the same requests.
        if other.regex_key().is_none() && paths().any(|path| !is_root(path) || path["pathType"] == "Exact") {
            lost.extend(self.regex_key().map(|name| (name, Severity::Warning)));
        }
        if differs("app-root") && paths().any(is_root) {
            lost.push(("app-root", Severity::Warning));
        }
        if self.is_on("ssl-passthrough") && !other.is_on("ssl-passthrough") {
            lost.push(("ssl-passthrough", Severity::Warning));
        }
        lost
    }

    fn finding(&self, other: &Self, host: &str, name: &str, severity: Severity) -> Finding {
        let (reason, effect) = match (severity, name) {
            (Severity::Error, _) => (LESS_PROTECTED, "With haptic it does not protect this Ingress"),
            (_, "ssl-passthrough") => ("SharedHost", "With haptic the older Ingress decides whether TLS is terminated"),
            _ => ("SharedHost", "With haptic it does not apply to this Ingress"),
        };
        let message = format!(
            "{} applies {} of Ingress {} to all of the host {}. {effect}",
            self.library,
            self.vocabularies.key_of(self.library, name),
            qualified_name(&self.ingress.object),
            if host.is_empty() { "*" } else { host },
        );
        finding(other.ingress, severity, reason, message).hint("if this Ingress relies on it, copy the annotation here")
    }

    fn has_controller_of(&self, other: &Self) -> bool {
        self.ingress.class.as_ref().zip(other.ingress.class.as_ref()).is_none_or(|(own, other)| own == other)
    }

    fn verifies_clients(&self) -> bool {
        self.get("auth-tls-secret").is_some() && self.get("auth-tls-verify-client") != Some("off")
    }

    fn requires_certificate(&self) -> bool {
        !self.get("auth-tls-verify-client").is_some_and(|mode| mode.starts_with("optional"))
    }

    /// Returns the key that turns the paths into regular expressions.
    fn regex_key(&self) -> Option<&'static str> {
        if self.is_on("use-regex") { Some("use-regex") } else { self.get("rewrite-target").map(|_| "rewrite-target") }
    }

    fn is_on(&self, name: &str) -> bool {
        self.get(name).and_then(boolean) == Some(true)
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.vocabularies.text_of(self.library, name, &self.ingress.annotations)
    }
}

fn restricts_access(snippet: &str) -> bool {
    let code = snippet.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words: Vec<&str> =
        code.flat_map(|line| line.split([' ', '\t', ';', '{', '}'])).filter(|it| !it.is_empty()).collect();
    words.iter().any(|word| RESTRICTIONS.iter().any(|start| word.starts_with(start)))
        || words.windows(2).any(|pair| pair[0] == "return" && pair[1].starts_with(['4', '5']))
}
