//! Gives each host name on the ports of the Ingresses to one namespace. The empty name stands for rules without a host.
//!
//! Each Ingress [claims](claim) its names, a [`contest`] selects their owners, [`decision`] publishes them, and
//! [`foreign`] removes the names of other namespaces from the Ingress.

mod contest;
pub(crate) mod decision;
pub(crate) mod declared;
pub(crate) mod foreign;
mod tenure;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use route_model::text;
use serde::{Deserialize, Serialize};

use self::declared::HostDeclaration;
use super::{Ingress, Spec, parent_wildcard, redirects::www_counterpart, summary::SUMMARIES};
use crate::{
    isolation::Isolation,
    options::{Options, is_on},
    translation::{Collection, FIX_ANNOTATION, Finding, Metadata, Reason, Result, Translation, to_text},
};

/// The annotation with the namespaces that may use the hosts of an Ingress too.
pub(crate) const SHARE_ANNOTATION: &str = "haptic.rs/share-hosts-with";
/// The annotation with the namespace that is about to give up the hosts of an Ingress.
pub(crate) const MOVE_ANNOTATION: &str = "haptic.rs/move-hosts-from";

/// The claims of Ingresses and of routes on the shared ports, by name.
pub(crate) const CLAIMS: Collection<(String,), Claim> = Collection::new("ingress-host-claims");

/// The set of the claimed names that stand for several hosts.
pub(crate) const WIDE_NAMES: Collection<(String,), bool> = Collection::new("_ingress-wide-names");

/// The values of [`SHARE_ANNOTATION`], by name and by the namespace that has the annotation.
const SHARES: Collection<(String, String), Vec<String>> = Collection::new("_ingress-host-shares");

/// The sorted names that each Ingress claims, by its namespace and name.
pub(crate) const CLAIMED_HOSTS: Collection<(String, String), Vec<String>> = Collection::new("ingress-claimed-hosts");

/// The hosts on which an Ingress has only paths that the operator grants its namespace, by its namespace and name.
const GRANTED_HOSTS: Collection<(String, String), BTreeSet<String>> = Collection::new("_ingress-granted-hosts");

/// The owner of each claimed name, by that name.
pub(crate) const OWNERS: Collection<(String,), HostOwner> = Collection::new("ingress-host-owners");

/// The start of the name for a wildcard's certificate. Many namespaces have a copy of one, so it claims no host.
const CERTIFICATE_PREFIX: &str = "tls:";
const MAX_SHARES: usize = 256;

/// The claim of an object to a name.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Claim {
    namespace: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    created: Option<String>,
    kind: ClaimKind,
    /// Whether the Ingress has a certificate for the name.
    has_certificate: bool,
    /// The value of [`MOVE_ANNOTATION`].
    #[serde(skip_serializing_if = "Option::is_none")]
    moves_from: Option<String>,
    /// Whether validators have rejected the Ingress on this host, so that any other claim precedes this one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_rejected: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ClaimKind {
    /// An Ingress has paths or a certificate for the name.
    #[default]
    Paths,
    /// It also handles the requests that no path matches.
    Whole,
    /// Its default backend gets unknown hosts, unless another namespace has rules without a host.
    Fallback,
    Route,
    /// It has only paths that the operator grants its namespace on any owner's host.
    GrantedPaths,
    /// The operator has named its owner. No object has this claim.
    Declaration,
}

/// The namespaces that use a name.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct HostOwner {
    owners: BTreeSet<String>,
    /// The namespaces that claim the name and may use it.
    users: BTreeSet<String>,
    /// The namespaces that claim granted paths on it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    path_guests: BTreeSet<String>,
    /// Whether a Gateway's `allowedRoutes` decide which routes have the name.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) admits_routes: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_certificate: bool,
    #[serde(skip_serializing_if = "crate::is_default")]
    state: HostState,
}

/// Why other namespaces cannot use a name.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum HostState {
    #[default]
    Served,
    Declared,
    /// Its owner may return until this time.
    Reserved(String),
    /// Nothing decides between these namespaces.
    Contested(Vec<String>),
}

pub(crate) fn claim(translation: &mut Translation, Ingress { metadata, spec }: Ingress) -> Result<()> {
    // The Ingress's own unit reports the error.
    let Ok(spec) = Spec::read(spec) else {
        return Ok(());
    };
    let key = (&metadata.namespace, &metadata.name);
    let summary = SUMMARIES.first_shared(translation, key)?;
    let options = summary.as_ref().and_then(|summary| summary.options.as_ref());
    let no_options = Options::default();
    let options = options.unwrap_or(&no_options);
    let isolation = Isolation::read(translation)?;
    translation.spend_names(spec.count_certificate_hosts())?;

    let changes_handshakes = options.client_ca().is_some();
    let mut claims = list_claims(&Claim::new(&metadata), &spec, options, isolation);
    if !changes_handshakes && !spec.has_default_backend() {
        let granted = granted_hosts(translation, &metadata.namespace, &spec)?;
        for (_, claim) in claims.iter_mut().filter(|(name, _)| granted.contains(*name)) {
            claim.kind = ClaimKind::GrantedPaths;
        }
        if !granted.is_empty() {
            GRANTED_HOSTS.emit(translation, key, &granted);
        }
    }

    if let Some(accepted) = translation.host.remaining_hosts()? {
        let accepted = BTreeSet::from_iter(accepted);
        for (name, claim) in &mut claims {
            claim.is_rejected = !accepted.contains(name) && !name.starts_with(CERTIFICATE_PREFIX);
        }
    }

    let shares = read_shares(translation, &metadata);
    for (name, claim) in &claims {
        claim.emit(translation, name);
        if !shares.is_empty() {
            SHARES.emit(translation, (name, &metadata.namespace), &shares);
        }
    }

    let names = claims
        .into_iter()
        .filter(|(_, claim)| claim.kind != ClaimKind::Fallback)
        .map(|(name, _)| name);
    CLAIMED_HOSTS.emit(translation, key, &names.collect::<Vec<_>>());
    Ok(())
}

/// Returns the hosts on which the operator grants a namespace all paths of an Ingress.
fn granted_hosts(translation: &mut Translation, namespace: &str, spec: &Spec) -> Result<BTreeSet<String>> {
    let mut paths = BTreeMap::<_, Vec<_>>::new();
    for (host, path) in spec.host_paths() {
        paths.entry(host).or_default().push(path.text());
    }

    let mut granted = BTreeSet::new();
    for (host, paths) in paths {
        // No declaration can grant the root, which most Ingresses have.
        if paths.contains(&"/") {
            continue;
        }
        let declaration = HostDeclaration::read(translation, host)?;
        if paths.iter().all(|path| declaration.grants_path(namespace, path)) {
            granted.insert(host.to_owned());
        }
    }
    Ok(granted)
}

fn list_claims(plain: &Claim, spec: &Spec, options: &Options, isolation: Isolation) -> BTreeMap<String, Claim> {
    let with_kind = |kind| Claim { kind, ..plain.clone() };
    let hosts = spec.served_hosts();
    let mut claims = BTreeMap::new();
    if is_on(options.default_backend_for_all) && spec.has_default_backend() && isolation == Isolation::Default {
        claims.insert(String::new(), with_kind(ClaimKind::Fallback));
    }

    for alias in options.host_aliases.iter().flatten() {
        claims.insert(alias.clone(), plain.clone());
    }
    let serves_whole_hosts = spec.default_backend.is_some() || is_on(options.like_nginx);
    for host in &hosts {
        let kind = if serves_whole_hosts {
            ClaimKind::Whole
        } else {
            ClaimKind::Paths
        };
        claims.insert(host.clone(), with_kind(kind));
    }

    let mut redirected = options.redirect_from.clone().unwrap_or_default();
    if is_on(options.www_redirect) {
        redirected.extend(
            hosts
                .iter()
                .filter(|host| !host.is_empty())
                .map(|host| www_counterpart(host)),
        );
    }
    for name in redirected {
        claims.entry(name).or_insert_with(|| with_kind(ClaimKind::Whole));
    }

    for host in spec.certificates().flat_map(|(_, hosts)| hosts) {
        let claim = claims
            .entry(certificate_name(host, isolation))
            .or_insert_with(|| plain.clone());
        claim.has_certificate = true;
    }
    claims
}

/// Returns the name that a certificate for a host claims.
fn certificate_name(host: &str, isolation: Isolation) -> String {
    if host.starts_with('*') && isolation == Isolation::Default {
        return [CERTIFICATE_PREFIX, host].concat();
    }
    host.to_owned()
}

fn read_shares(translation: &mut Translation, metadata: &Metadata) -> Vec<String> {
    let text = metadata.annotation(SHARE_ANNOTATION).map_or_default(to_text);
    let names = text
        .split(|c: char| c == ',' || c.is_whitespace())
        .filter(|name| !name.is_empty());
    let names: Vec<String> = names.map(str::to_owned).collect();
    if names.len() <= MAX_SHARES && names.iter().all(|name| text::is_lower_word(name, 1..=63, "-")) {
        return names;
    }

    let message = format!(
        "annotation {SHARE_ANNOTATION} must have the names of up to {MAX_SHARES} namespaces, separated by commas"
    );
    translation.warn(&Finding::invalid(message, FIX_ANNOTATION).at_annotation(SHARE_ANNOTATION));
    Vec::new()
}

/// Returns whether the operator grants a namespace a path on a host.
pub(crate) fn is_granted(translation: &mut Translation, namespace: &str, host: &str, path: &str) -> bool {
    HostDeclaration::read(translation, host).is_ok_and(|declaration| declaration.grants_path(namespace, path))
}

/// Returns whether a namespace may use a host that it has not claimed.
pub(super) fn may_use(translation: &mut Translation, namespace: &str, host: &str) -> Result<bool> {
    let owner = match OWNERS.first_shared(translation, (host,))? {
        None if !host.is_empty() => OWNERS.first_shared(translation, (parent_wildcard(host),))?,
        owner => owner,
    };
    Ok(owner.is_none_or(|owner| owner.admits(namespace)))
}

/// Returns whether the default backend of a namespace may get the requests for unknown hosts.
pub(super) fn may_serve_unknown_hosts(translation: &mut Translation, namespace: &str) -> Result<bool> {
    let Some(owner) = OWNERS.first_shared(translation, ("",))? else {
        return Ok(true);
    };

    let is_admitted = owner.admits(namespace);
    if !is_admitted && matches!(owner.state, HostState::Contested(_)) {
        let message = format!("the default backend gets no unknown hosts, because {}", owner.reason());
        let finding = Finding::warning(Reason::RouteConflict, message, &owner.remedy(""));
        translation.warn(&finding.at("spec.defaultBackend"));
    }
    Ok(is_admitted)
}

/// Returns whether a namespace may present a certificate for a name that it has not claimed.
pub(super) fn may_certify(translation: &mut Translation, namespace: &str, name: &str) -> Result<bool> {
    let claimed = certificate_name(name, Isolation::read(translation)?);
    let owner = OWNERS.first_shared(translation, (claimed,))?;
    Ok(owner.is_none_or(|owner| owner.admits(namespace)) && may_use(translation, namespace, name)?)
}

/// Returns whether an Ingress that may use a host has a certificate for it or for its wildcard.
pub(super) fn has_certificate(translation: &mut Translation, namespace: &str, host: &str) -> Result<bool> {
    let wildcard = certificate_name(&parent_wildcard(host), Isolation::read(translation)?);
    for name in [host, &wildcard] {
        let owner = OWNERS.first_shared(translation, (name,))?;
        if owner.is_some_and(|owner| owner.has_certificate && owner.admits_paths(namespace)) {
            return Ok(true);
        }
    }
    Ok(false)
}

// === impl Claim ===

impl Claim {
    fn new(metadata: &Metadata) -> Self {
        Self {
            namespace: metadata.namespace.clone(),
            created: metadata.creation_time().map(str::to_owned),
            moves_from: metadata.annotation(MOVE_ANNOTATION).map(to_text),
            ..Self::default()
        }
    }

    /// Returns the claim of a route to a host, or only to one path of it.
    pub(crate) fn for_route(translation: &mut Translation, metadata: &Metadata, host: &str, path: &str) -> Self {
        let kind = if !path.is_empty() && is_granted(translation, &metadata.namespace, host, path) {
            ClaimKind::GrantedPaths
        } else {
            ClaimKind::Route
        };
        Self {
            kind,
            ..Self::new(metadata)
        }
    }

    /// Returns whether it can make its namespace the owner or a guest of the name.
    fn competes(&self) -> bool {
        matches!(self.kind, ClaimKind::Paths | ClaimKind::Whole | ClaimKind::Route)
    }

    pub(crate) fn emit(&self, translation: &mut Translation, name: &str) {
        CLAIMS.emit(translation, (name,), self);
        if name.is_empty() || name.starts_with('*') {
            WIDE_NAMES.insert(translation, (name,));
        }
    }
}

// === impl HostOwner ===

impl HostOwner {
    pub(crate) fn admits(&self, namespace: &str) -> bool {
        self.owners.contains(namespace) || self.users.contains(namespace)
    }

    /// Returns whether a namespace may use the name, or at least the paths that the operator grants it.
    pub(crate) fn admits_paths(&self, namespace: &str) -> bool {
        self.admits(namespace) || self.path_guests.contains(namespace)
    }

    /// Returns an owner, or an empty name if there is none.
    pub(crate) fn namespace(&self) -> String {
        self.owners.first().cloned().unwrap_or_default()
    }

    /// Returns why another namespace cannot use the name, as a clause.
    pub(crate) fn reason(&self) -> String {
        let owners = Vec::from_iter(self.owners.iter().take(2).map(String::as_str)).join(" and ");
        match &self.state {
            HostState::Served if owners.is_empty() => "its wildcard has no owner".to_owned(),
            HostState::Served => format!("that name belongs to the namespace {owners}"),
            HostState::Declared => format!("that name belongs to the namespace {owners} by the setting host_owners"),
            HostState::Reserved(end) => format!("that name is reserved for the namespace {owners} until {end}"),
            HostState::Contested(rivals) => {
                format!(
                    "the namespaces {} claim that name, and nothing decides who owns it",
                    rivals.join(", ")
                )
            }
        }
    }

    /// Returns what another namespace can do to get a host.
    pub(crate) fn remedy(&self, host: &str) -> String {
        let owner = self.owners.first().map_or("NAMESPACE", String::as_str);
        match &self.state {
            HostState::Contested(_) => {
                format!("declare its owner in the settings, as in `host_owners: {{\"{host}\": {{owner: NAMESPACE}}}}`")
            }
            HostState::Declared => {
                "use another host, or have this namespace added to its guests in host_owners".to_owned()
            }
            HostState::Reserved(_) => {
                format!(
                    "wait until then, add `{MOVE_ANNOTATION}: {owner}`, or declare the owner in the setting host_owners"
                )
            }
            HostState::Served => format!(
                "use another host, or have it shared by {SHARE_ANNOTATION} or the setting host_owners; to move it, add \
                 `{MOVE_ANNOTATION}: {owner}`"
            ),
        }
    }
}
