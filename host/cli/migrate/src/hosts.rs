//! Finds the differences that come from several Ingresses sharing a host.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{
    difference::{BehaviourDifference, DifferenceCatalog},
    pattern,
    served::{ExampleUrl, ServedIngress, path_text},
    vocabulary::{HAPROXY_INGRESS, NGINX},
};

/// The Ingresses that one controller serves under one host name.
struct SharedHost<'a> {
    name: &'a str,
    /// Oldest first, without the canaries.
    members: Vec<&'a ServedIngress<'a>>,
    canaries: Vec<&'a ServedIngress<'a>>,
    catalog: &'a DifferenceCatalog,
}

/// A difference, with the Ingress that it concerns.
pub(crate) type IngressDifference<'a> = (&'a ServedIngress<'a>, BehaviourDifference);

/// The directives with which a server snippet may restrict access.
const RESTRICTIONS: [&str; 7] = [
    "deny",
    "internal",
    "auth_",
    "ssl_verify_client",
    "access_by_lua",
    "limit_",
    "satisfy",
];

pub(crate) fn differences<'a>(
    all: &'a [ServedIngress<'a>],
    catalog: &'a DifferenceCatalog,
) -> Vec<IngressDifference<'a>> {
    let mut by_name: BTreeMap<&str, Vec<&ServedIngress<'_>>> = BTreeMap::new();
    for served in all {
        for host in served.ingress.hosts() {
            by_name.entry(host).or_default().push(served);
        }
    }
    let mut found = Vec::new();
    for (name, sharing) in &by_name {
        for group in by_controller(sharing) {
            let (canaries, members) = group.into_iter().partition(|served| served.is_canary());
            let host = SharedHost {
                name,
                members,
                canaries,
                catalog,
            };
            found.extend(host.differences());
            found.extend(host.aliases(|alias| by_name.contains_key(alias)));
        }
    }
    found
}

/// Groups Ingresses by their controller, in their order. One without a class is in every group of its library.
pub(crate) fn by_controller<'a>(sharing: &[&'a ServedIngress<'a>]) -> Vec<Vec<&'a ServedIngress<'a>>> {
    let mut leaders: Vec<&ServedIngress<'_>> = Vec::new();
    let (with_class, without): (Vec<_>, Vec<_>) = sharing
        .iter()
        .copied()
        .partition(|served| served.ingress.class.is_some());
    for served in with_class.into_iter().chain(without) {
        if !leaders.iter().any(|leader| leader.has_same_controller(served)) {
            leaders.push(served);
        }
    }
    leaders
        .iter()
        .map(|leader| {
            sharing
                .iter()
                .copied()
                .filter(|served| served.has_same_controller(leader))
                .collect()
        })
        .collect()
}

// === impl SharedHost ===

impl<'a> SharedHost<'a> {
    fn differences(&self) -> Vec<IngressDifference<'a>> {
        let mut found = self.passthrough();
        let library = self.members.first().map(|served| served.library);
        if matches!(library, Some(NGINX | HAPROXY_INGRESS)) {
            found.extend([self.client_certificates(), self.app_root(), self.https_redirect()].concat());
            found.extend(self.pattern_order());
        }
        if library == Some(NGINX) {
            found.extend(
                [
                    self.server_snippet(),
                    self.regex_mode(),
                    self.backend_tls(),
                    self.canaries(),
                ]
                .concat(),
            );
            found.extend(self.default_backend());
        }
        found.extend(self.contested_paths());
        found
    }

    fn client_certificates(&self) -> Vec<IngressDifference<'a>> {
        let verifies = |served: &ServedIngress<'_>| {
            served.get("auth-tls-secret").is_some() && served.get("auth-tls-verify-client") != Some("off")
        };
        let requires = |served: &ServedIngress<'_>| {
            !served
                .get("auth-tls-verify-client")
                .is_some_and(|mode| mode.starts_with("optional"))
        };
        let owners: Vec<_> = self.members.iter().filter(|member| verifies(member)).collect();
        let lost = |other: &&'a ServedIngress<'a>| {
            owners.iter().find_map(|owner| {
                let differs = |name: &&str| owner.get(name).is_some() && owner.get(name) != other.get(name);
                if !verifies(other) && owner.ingress.object.namespace == other.ingress.object.namespace {
                    return None;
                }
                let (id, key) = if !verifies(other) || (requires(owner) && !requires(other)) {
                    ("client-certificate-of-host", "auth-tls-secret")
                } else {
                    (
                        "client-ca-of-host",
                        ["auth-tls-secret", "auth-tls-match-cn"].into_iter().find(differs)?,
                    )
                };
                Some(self.report(id, other, &self.target(other), owner, key))
            })
        };
        self.members.iter().filter_map(lost).collect()
    }

    fn passthrough(&self) -> Vec<IngressDifference<'a>> {
        let passes = |served: &ServedIngress<'_>| {
            let is_on =
                served.is_on("ssl-passthrough") || matches!(served.get("ssl-passthrough"), Some("on" | "enabled"));
            is_on && served.switch("global:--enable-ssl-passthrough") != Some(false)
        };
        let Some(owner) = self.members.iter().find(|member| passes(member)) else {
            return Vec::new();
        };
        let others = self.members.iter().filter(|member| !passes(member));
        others
            .map(|other| {
                self.report(
                    "passthrough-of-host",
                    other,
                    &self.target(other),
                    owner,
                    "ssl-passthrough",
                )
            })
            .collect()
    }

    fn server_snippet(&self) -> Vec<IngressDifference<'a>> {
        let Some((owner, snippet)) = self.oldest_with("server-snippet", |_| true) else {
            return Vec::new();
        };
        let id = if restricts_access(snippet) {
            "restricting-snippet-of-host"
        } else {
            "snippet-of-host"
        };
        let affected_members = self.affected_members(owner, "server-snippet");
        affected_members
            .map(|other| self.report(id, other, &self.target(other), owner, "server-snippet"))
            .collect()
    }

    fn app_root(&self) -> Vec<IngressDifference<'a>> {
        let Some((owner, _)) = self.oldest_with("app-root", |_| true) else {
            return Vec::new();
        };
        let has_root = |member: &&&ServedIngress<'_>| self.paths(member).any(|path| path_text(path) == "/");
        let root = self.members.iter().find(has_root).or(self.members.first());
        let affected_members = self
            .affected_members(owner, "app-root")
            .filter(|member| root.is_some_and(|root| std::ptr::eq(*root, *member)));
        let target = owner.path_target(self.name, &Value::Null);
        let concerned = affected_members.flat_map(|root| [root, owner]);
        concerned
            .map(|member| self.report("app-root-of-host", member, &target, owner, "app-root"))
            .collect()
    }

    /// Reports a `spec.defaultBackend` that ingress-nginx ignores, because it reads only that of the oldest Ingress.
    fn default_backend(&self) -> Option<IngressDifference<'a>> {
        let oldest = self
            .members
            .first()
            .filter(|member| !member.ingress.has_default_backend())?;
        let newer = self
            .members
            .iter()
            .find(|member| member.ingress.has_default_backend())?;
        let mut paths = self.members.iter().flat_map(|member| self.paths(member));
        let is_reached = !paths.any(|path| path_text(path) == "/" && path["pathType"] != "Exact");
        let target = newer.path_target(self.name, &Value::Null);
        is_reached.then(|| self.report("default-backend-of-host", newer, &target, oldest, ""))
    }

    fn aliases(&self, is_host: impl Fn(&str) -> bool) -> Vec<IngressDifference<'a>> {
        let Some((owner, text)) = self.oldest_with("server-alias", |_| true) else {
            return Vec::new();
        };
        let aliases: Vec<_> = text
            .split([',', ' '])
            .filter(|alias| !alias.is_empty() && *alias != self.name)
            .collect();
        let report = |id, served: &'a ServedIngress<'a>, alias: &str| {
            let mut target = self.target(served);
            target.host = alias.replace('*', "any");
            self.report(id, served, &target, owner, "server-alias")
        };
        let mut found: Vec<_> = aliases
            .iter()
            .filter(|alias| is_host(alias))
            .take(1)
            .map(|alias| report("alias-is-host", owner, alias))
            .collect();
        if let Some(alias) = aliases.iter().find(|alias| !is_host(alias)) {
            found.extend(
                self.affected_members(owner, "server-alias")
                    .map(|other| report("alias-of-host", other, alias)),
            );
        }
        found
    }

    fn https_redirect(&self) -> Vec<IngressDifference<'a>> {
        let with_tls: Vec<_> = self.members.iter().filter(|member| member.has_tls()).collect();
        let Some(owner) = with_tls.first() else {
            return Vec::new();
        };
        let affected_members = self.members.iter().filter(|member| {
            !with_tls.iter().any(|other| other.has_same_namespace(member))
                && member.switch("ssl-redirect") != Some(false)
                && !member.is_on("force-ssl-redirect")
        });
        affected_members
            .map(|member| {
                self.report(
                    "https-redirect-of-host",
                    member,
                    &self.target(member),
                    owner,
                    "ssl-redirect",
                )
            })
            .collect()
    }

    fn backend_tls(&self) -> Vec<IngressDifference<'a>> {
        let Some((owner, _)) = self.oldest_with("proxy-ssl-secret", |_| true) else {
            return Vec::new();
        };
        let affected_members = self.members.iter().filter(|member| {
            member
                .get("backend-protocol")
                .is_some_and(|name| name.eq_ignore_ascii_case("https"))
                && member.get("proxy-ssl-secret").is_none()
                && !member.is_on("proxy-ssl-location-only")
        });
        affected_members
            .map(|member| {
                self.report(
                    "backend-tls-of-host",
                    member,
                    &self.target(member),
                    owner,
                    "proxy-ssl-secret",
                )
            })
            .collect()
    }

    /// Reports the paths that haptic matches literally, because only another namespace enables regular expressions.
    fn regex_mode(&self) -> Vec<IngressDifference<'a>> {
        let owners: Vec<_> = self
            .members
            .iter()
            .filter_map(|member| Some((*member, member.regex_key()?)))
            .collect();
        let Some((owner, key)) = owners.first() else {
            return Vec::new();
        };
        let plain = self
            .members
            .iter()
            .filter(|member| !owners.iter().any(|(owner, _)| owner.has_same_namespace(member)));
        let lost = |other: &&'a ServedIngress<'a>| {
            // As a regular expression, the prefix `/` matches the same requests.
            let path = self
                .paths(other)
                .find(|path| path_text(path) != "/" || path["pathType"] == "Exact")?;
            let mut target = other.path_target(self.name, path);
            let upper = pattern::example(&target.path).to_uppercase();
            target.path = if upper == target.path { upper + "x" } else { upper };
            let id = if other.is_protected() {
                "regex-mode-of-guard"
            } else {
                "regex-mode-of-host"
            };
            Some(self.report(id, other, &target, owner, key))
        };
        plain.filter_map(lost).collect()
    }

    /// Reports the overlapping paths that the current controller and haptic rank differently.
    fn pattern_order(&self) -> Vec<IngressDifference<'a>> {
        let is_pattern = |served: &ServedIngress<'_>, path: &Value| {
            let is_typed = served.library != NGINX && matches!(path["pathType"].as_str(), Some("Prefix" | "Exact"));
            served.regex_key().is_some() && !is_typed
        };
        let routes = self
            .members
            .iter()
            .flat_map(|member| self.paths(member).map(move |path| (*member, path)));
        let routes: Vec<_> = routes
            .map(|(served, path)| (served, path, is_pattern(served, path)))
            .collect();
        let mut found = Vec::new();
        for &(owner, own, _) in routes.iter().filter(|(.., is_pattern)| *is_pattern) {
            let text = path_text(own);
            let start = pattern::literal_start(path_text(own));
            for &(other, path, is_other_pattern) in &routes {
                let other_text = path_text(path);
                let other_start = if is_other_pattern {
                    pattern::literal_start(other_text)
                } else {
                    other_text
                };
                let is_below = other_start.starts_with(start) && text != start;
                let is_reordered = text.len() > other_text.len()
                    && if owner.library == NGINX {
                        // Between namespaces, haptic compares only the literal starts.
                        is_below && !owner.has_same_namespace(other)
                    } else {
                        // HAProxy Ingress tries patterns last.
                        !is_other_pattern
                            && path["pathType"] != "Exact"
                            && (start.starts_with(other_start) || (is_below && !other.is_protected()))
                    };
                if !is_reordered {
                    continue;
                }
                let is_deeper = other_start.len() > start.len();
                let target = if is_deeper {
                    other.path_target(self.name, path)
                } else {
                    owner.path_target(self.name, own)
                };
                if !(is_deeper && pattern::excludes(text, &target.path)) {
                    let (old, new) = if owner.library == NGINX {
                        (owner, other)
                    } else {
                        (other, owner)
                    };
                    let old = old.name();
                    let new = new.name();
                    let fields = [
                        ("old", &*old),
                        ("new", &*new),
                        ("key", owner.regex_key().unwrap_or_default()),
                    ];
                    found.extend(
                        [owner, other].map(|member| (member, self.catalog.named("pattern-order", &target, &fields))),
                    );
                }
            }
        }
        found
    }

    fn canaries(&self) -> Vec<IngressDifference<'a>> {
        let mut found = Vec::new();
        for canary in &self.canaries {
            for path in self.paths(canary) {
                let has_path =
                    |member: &&&ServedIngress<'_>| self.paths(member).any(|own| path_text(own) == path_text(path));
                let main = self
                    .members
                    .iter()
                    .find(has_path)
                    .filter(|main| !main.has_same_namespace(canary));
                let concerned = main.into_iter().flat_map(|main| [main, canary]);
                let target = canary.path_target(self.name, path);
                found.extend(
                    concerned.map(|member| self.report("canary-of-other-namespace", member, &target, canary, "canary")),
                );
            }
        }
        found
    }

    /// Reports the paths that two Ingresses of the same age have. haptic prefers the first name, and nginx the last.
    fn contested_paths(&self) -> Vec<IngressDifference<'a>> {
        let mut first_by_path = BTreeMap::new();
        let mut found = Vec::new();
        for served in self
            .members
            .iter()
            .filter(|member| member.library == NGINX && member.ingress.created.is_some())
        {
            for path in self.paths(served) {
                let first = *first_by_path
                    .entry((path_text(path), path["pathType"].as_str()))
                    .or_insert(*served);
                if first.ingress.created == served.ingress.created && !std::ptr::eq(first, *served) {
                    let old = served.name();
                    let new = first.name();
                    let target = served.path_target(self.name, path);
                    let difference = self.catalog.named("same-age", &target, &[("old", &old), ("new", &new)]);
                    found.extend([(first, difference.clone()), (*served, difference)]);
                }
            }
        }
        found
    }

    /// Returns the Ingresses for which haptic does not apply the owner's value of a key that covers the host.
    fn affected_members(
        &self,
        owner: &'a ServedIngress<'a>,
        key: &'static str,
    ) -> impl Iterator<Item = &'a ServedIngress<'a>> {
        self.members.iter().copied().filter(move |other| {
            let applied = match other.library {
                NGINX if other.has_same_namespace(owner) => return false,
                NGINX => self
                    .oldest_with(key, |member| member.has_same_namespace(other))
                    .map(|(_, text)| text),
                _ => other.own(key),
            };
            applied != owner.own(key)
        })
    }

    fn oldest_with(
        &self,
        key: &str,
        is_wanted: impl Fn(&ServedIngress<'_>) -> bool,
    ) -> Option<(&'a ServedIngress<'a>, &'a str)> {
        self.members
            .iter()
            .filter(|member| is_wanted(member))
            .find_map(|member| Some((*member, member.own(key)?)))
    }

    fn paths(&self, served: &ServedIngress<'a>) -> impl Iterator<Item = &'a Value> + use<'a> {
        let name = self.name;
        served
            .ingress
            .routes()
            .filter(move |(host, _)| *host == name)
            .map(|(_, path)| path)
    }

    fn target(&self, served: &ServedIngress<'a>) -> ExampleUrl {
        served.path_target(self.name, self.paths(served).next().unwrap_or(&Value::Null))
    }

    fn report(
        &self,
        id: &str,
        served: &'a ServedIngress<'a>,
        target: &ExampleUrl,
        owner: &ServedIngress<'_>,
        key: &str,
    ) -> IngressDifference<'a> {
        (
            served,
            self.catalog
                .named(id, target, &[("other", &owner.name()), ("key", key)]),
        )
    }
}

fn restricts_access(snippet: &str) -> bool {
    let code = snippet.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words: Vec<&str> = code
        .flat_map(|line| line.split([' ', '\t', ';', '{', '}']))
        .filter(|word| !word.is_empty())
        .collect();
    words
        .iter()
        .any(|word| RESTRICTIONS.iter().any(|start| word.starts_with(start)))
        || words
            .windows(2)
            .any(|pair| pair[0] == "return" && pair[1].starts_with(['4', '5']))
}
