//! Selects the owner of a name. A namespace keeps a name while it claims it, so ages decide only for a new name.
//!
//! The render keeps each decision, also across restarts. With the same claims, a decision must lead to itself, because
//! a unit does not run again when only its last decision has changed.

use std::collections::BTreeSet;

use route_model::text;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{CERTIFICATE_PREFIX, CLAIMS, Claim, ClaimKind, HostOwner, OWNERS, SHARES};
use crate::{
    ingress::parent_wildcard,
    isolation::{Isolation, SHARED_HOSTS, record_missing},
    translation::{Collection, Query, Result, Translation, parse},
};

/// The users of each wildcard and of the empty name, before any wider name is considered.
const WIDE_USES: Collection<(String,), WideUse> = Collection::new("_ingress-wide-uses");

/// The mark of a waiting namespace in a decision.
const WAITING: char = '!';

/// The use of a name that stands for several hosts.
#[derive(Serialize, Deserialize)]
struct WideUse {
    name: String,
    owner: String,
    /// The age of the owner's oldest claim.
    age: String,
    /// The namespaces that may use the name, whether or not they claim it.
    permitted: Permitted,
    /// The namespaces whose Ingresses use it.
    ingresses: BTreeSet<String>,
    has_routes: bool,
}

/// The namespaces with which a name is shared. `*` stands for all.
#[derive(Default, Serialize, Deserialize)]
struct Permitted(BTreeSet<String>);

/// A name and its claims, the oldest first.
struct Contest<'a> {
    name: &'a str,
    claims: Vec<Claim>,
    isolation: Isolation,
    /// The key of the decision. Its value has the owner, its guests and then the waiting namespaces.
    key: String,
    previous_users: Vec<String>,
    /// The namespaces whose Ingresses were skipped. They do not inherit the name, because its owner may only be
    /// replacing an object.
    waiting: BTreeSet<String>,
}

/// Emits the users of a wide name, from which the owners of its hosts are selected.
pub(crate) fn publish_wide_use(translation: &mut Translation, key: Value) -> Result<()> {
    let (name,): (String,) = parse(&key)?;
    let contest = Contest::read(translation, &name, wide_key(&name))?;
    let Some(owner) = contest.select_owner(contest.claims.iter()) else {
        return Ok(());
    };

    let permitted = contest.permitted(translation, &owner)?;
    let served: Vec<_> = contest
        .claims
        .iter()
        .filter(|claim| permitted.includes(&claim.namespace))
        .collect();
    contest.record(translation, &owner, &served);

    let (routes, ingresses): (Vec<&Claim>, _) = served.iter().partition(|claim| claim.kind == ClaimKind::Route);
    let age = served
        .iter()
        .find(|claim| claim.namespace == owner)
        .map(|claim| claim.age.clone());
    let wide = WideUse {
        name: name.clone(),
        age: age.unwrap_or_default(),
        permitted,
        ingresses: ingresses.iter().map(|claim| claim.namespace.clone()).collect(),
        has_routes: routes.iter().any(|claim| claim.namespace == owner),
        owner,
    };
    WIDE_USES.emit(translation, (&name,), &wide);
    Ok(())
}

/// Emits the owner of a name, and keeps its unmatched requests from the wider names of other namespaces.
pub(crate) fn publish_owner(translation: &mut Translation, key: Value) -> Result<()> {
    let (name,): (String,) = parse(&key)?;
    let mut contest = Contest::read(translation, &name, format!("host {name}"))?;
    let covers = contest.covering_wildcards(translation)?;

    // Whether a wildcard's owner still has the name depends only on whom it permits.
    contest.waiting.retain(|namespace| {
        !covers
            .iter()
            .any(|cover| contest.previous_users.first() == Some(&cover.owner) && cover.permitted.includes(namespace))
    });

    let mut eligible: Vec<&Claim> = contest.claims.iter().collect();
    for cover in &covers {
        contest.remove_covered(translation, cover, &mut eligible)?;
    }
    let widest_owner = covers.last().map(|cover| cover.owner.clone());
    let Some(owner) = contest.select_owner(eligible.into_iter()).or(widest_owner) else {
        return Ok(());
    };

    let served = if contest.claims.iter().all(|claim| claim.namespace == owner) {
        contest.claims.iter().collect()
    } else {
        contest.admit_guests(translation, &owner)?
    };
    let guests = contest.record(translation, &owner, &served);
    contest.guard_unmatched(translation, &owner, &served)?;

    let has_routes = served.iter().any(|claim| claim.kind == ClaimKind::Route);
    let host_owner = HostOwner {
        namespace: owner,
        guests,
        admits_routes: has_routes && contest.isolation == Isolation::Default,
        has_certificate: served.iter().any(|claim| claim.has_certificate),
    };
    OWNERS.emit(translation, (&name,), &host_owner);
    Ok(())
}

fn wide_key(name: &str) -> String {
    format!("wide {name}")
}

/// Returns the key of a name in the setting `shared_hosts`.
fn setting_key(name: &str) -> &str {
    if name.is_empty() {
        "*"
    } else {
        name.trim_start_matches(CERTIFICATE_PREFIX)
    }
}

/// Returns the namespaces that the operator lists for a name, or `None` if the setting lacks it.
fn listed(translation: &mut Translation, name: &str) -> Result<Option<Permitted>> {
    translation.get(Query::setting(SHARED_HOSTS).field(&[setting_key(name)]))
}

/// Records that namespaces lose requests, unless the operator has decided on the name.
fn record_losers<'a>(
    translation: &mut Translation,
    name: &str,
    namespaces: impl IntoIterator<Item = &'a String>,
) -> Result<()> {
    if listed(translation, name)?.is_none() {
        for namespace in namespaces.into_iter().collect::<BTreeSet<_>>() {
            record_missing(translation, SHARED_HOSTS, setting_key(name), namespace);
        }
    }
    Ok(())
}

// === impl Permitted ===

impl Permitted {
    fn includes(&self, namespace: &str) -> bool {
        self.0.contains(namespace) || self.0.contains("*")
    }
}

// === impl Contest ===

impl<'a> Contest<'a> {
    fn read(translation: &mut Translation, name: &'a str, key: String) -> Result<Self> {
        let mut claims = CLAIMS.all(translation, (name,))?;
        claims.sort_by(|one, other| one.age.cmp(&other.age));

        let previous = translation.recall(&key)?.unwrap_or_default();
        let users = previous.split_whitespace().filter(|word| !word.starts_with(WAITING));
        let waiting = previous
            .split_whitespace()
            .filter_map(|word| word.strip_prefix(WAITING));
        Ok(Self {
            name,
            claims,
            isolation: Isolation::read(translation)?,
            key,
            previous_users: users.map(str::to_owned).collect(),
            waiting: waiting.map(str::to_owned).collect(),
        })
    }

    /// Records the decision, and returns the guests.
    fn record(&self, translation: &mut Translation, owner: &str, served: &[&Claim]) -> Vec<String> {
        let mut guests: BTreeSet<&str> = served.iter().map(|claim| claim.namespace.as_str()).collect();
        guests.remove(owner);

        let mut words: Vec<String> = [&owner].into_iter().chain(&guests).map(ToString::to_string).collect();
        if !self.name.starts_with(CERTIFICATE_PREFIX) {
            let skipped = self.claims.iter().filter(|claim| {
                claim.has_rules() && claim.namespace != owner && !guests.contains(claim.namespace.as_str())
            });
            let waiting: BTreeSet<_> = skipped.map(|claim| format!("{WAITING}{}", claim.namespace)).collect();
            words.extend(waiting);
        }
        translation.decide(&self.key, &words.join(" "));
        guests.into_iter().map(str::to_owned).collect()
    }

    fn select_owner<'c>(&self, eligible: impl Iterator<Item = &'c Claim>) -> Option<String> {
        let (fallbacks, mut candidates): (Vec<_>, Vec<_>) =
            eligible.partition(|claim| claim.kind == ClaimKind::Fallback);
        if candidates.is_empty() {
            candidates = fallbacks;
        }
        if candidates.iter().any(|claim| !claim.is_rejected) {
            candidates.retain(|claim| !claim.is_rejected);
        }

        let namespaces: BTreeSet<&String> = candidates.iter().map(|claim| &claim.namespace).collect();
        if let Some(user) = self.previous_users.iter().find(|user| namespaces.contains(user)) {
            return Some(user.clone());
        }

        let oldest = candidates.first()?;
        let Some(former) = self
            .previous_users
            .first()
            .filter(|_| candidates.iter().any(|claim| claim.has_rules()))
        else {
            return Some(oldest.namespace.clone());
        };

        // The name stays reserved unless exactly one namespace is its heir.
        let heirs = candidates
            .iter()
            .filter(|claim| !self.waiting.contains(&claim.namespace) || claim.moves_from.as_ref() == Some(former));
        let mut heirs: BTreeSet<&String> = heirs.map(|claim| &claim.namespace).collect();
        heirs.pop_first().filter(|_| heirs.is_empty()).or(Some(former)).cloned()
    }

    /// Returns the owner, the operator's namespace, and the namespaces with which either of them shares the name.
    fn permitted(&self, translation: &mut Translation, owner: &str) -> Result<Permitted> {
        let mut permitted = listed(translation, self.name)?.unwrap_or_default();
        permitted
            .0
            .extend(SHARES.all(translation, (self.name, owner))?.into_iter().flatten());
        permitted.0.extend([owner.to_owned(), translation.own_namespace()?]);
        Ok(permitted)
    }

    /// Returns the claims that are served when several namespaces have some.
    fn admit_guests(&self, translation: &mut Translation, owner: &str) -> Result<Vec<&Claim>> {
        let permitted = self.permitted(translation, owner)?;
        let (served, skipped): (Vec<_>, Vec<_>) = self
            .claims
            .iter()
            .partition(|claim| permitted.includes(&claim.namespace));

        // Routes may share a name through their Gateway, and only the oldest fallback gets requests anyway.
        let has_kind = |claims: &[&Claim], kind| claims.iter().any(|claim| claim.kind == kind);
        let is_harmless = |claim: &&Claim| {
            matches!(claim.kind, ClaimKind::Route | ClaimKind::Fallback) && has_kind(&served, claim.kind)
        };
        translation.spend_comparisons(served.len(), skipped.len())?;
        if !skipped.iter().all(is_harmless) && !self.name.starts_with(CERTIFICATE_PREFIX) {
            record_losers(translation, self.name, self.claims.iter().map(|claim| &claim.namespace))?;
        }
        Ok(served)
    }

    fn is_host(&self) -> bool {
        !self.name.is_empty() && !self.name.starts_with(CERTIFICATE_PREFIX)
    }

    /// Returns the wildcards that stand for the name, the narrowest first. That of an Ingress stands for one label.
    /// With strict isolation, that of a route counts too, and stands for any number of labels.
    fn covering_wildcards(&self, translation: &mut Translation) -> Result<Vec<WideUse>> {
        let mut covers = Vec::new();
        if !self.is_host() || self.name.len() > 253 {
            return Ok(covers);
        }

        let is_strict = self.isolation == Isolation::Strict;
        let depth = if is_strict { usize::MAX } else { 1 };
        for (index, (dot, _)) in self.name.match_indices('.').take(depth).enumerate() {
            let wildcard = format!("*{}", &self.name[dot..]);
            if wildcard != self.name
                && let Some(wide) = WIDE_USES.first(translation, (wildcard,))?
                && ((index == 0 && !wide.ingresses.is_empty()) || (is_strict && wide.has_routes))
            {
                covers.push(wide);
            }
        }
        Ok(covers)
    }

    /// Removes the claims that would take the name from a wildcard of another namespace.
    fn remove_covered(&self, translation: &mut Translation, cover: &WideUse, eligible: &mut Vec<&Claim>) -> Result<()> {
        let is_new = translation.recall(&wide_key(&cover.name))?.is_none();
        let listed = listed(translation, self.name)?.unwrap_or_default();
        let is_covered = |claim: &mut &Claim| {
            let is_older = is_new && claim.age < cover.age && !self.waiting.contains(&claim.namespace);
            let was_first = is_older || self.previous_users.contains(&claim.namespace);
            !was_first && !cover.permitted.includes(&claim.namespace) && !listed.includes(&claim.namespace)
        };

        let covered: Vec<_> = eligible
            .extract_if(.., is_covered)
            .map(|claim| &claim.namespace)
            .collect();
        if !covered.is_empty() {
            record_losers(translation, &cover.name, covered.into_iter().chain(&cover.ingresses))?;
        }
        Ok(())
    }

    /// Ends the requests that no path of the host matches, if they would reach a namespace that may not have them.
    fn guard_unmatched(&self, translation: &mut Translation, owner: &str, served: &[&Claim]) -> Result<()> {
        let is_gateways = |claim: &&Claim| claim.kind == ClaimKind::Route && self.isolation == Isolation::Default;
        if !self.is_host()
            || served.iter().all(is_gateways)
            || served.iter().any(|claim| claim.kind == ClaimKind::Whole)
        {
            return Ok(());
        }

        // A wildcard that gets the requests keeps them from the rules without a host itself.
        let wildcard = parent_wildcard(self.name);
        let mut next = None;
        if wildcard != self.name {
            next = WIDE_USES
                .first(translation, (wildcard,))?
                .filter(|wide| !wide.ingresses.is_empty());
        }
        if next.is_none() {
            next = WIDE_USES.first(translation, ("",))?;
        }
        let Some(next) = next.filter(|wide| wide.ingresses.iter().any(|namespace| namespace != owner)) else {
            return Ok(());
        };

        let mut permitted = self.permitted(translation, owner)?;
        permitted
            .0
            .extend(listed(translation, &next.name)?.unwrap_or_default().0);
        let is_exposed = !next.ingresses.iter().all(|namespace| permitted.includes(namespace));
        if is_exposed && text::is_lower_word(self.name, 1..=253, "*.-") {
            translation.guard_entry("host-default.map", self.name, "haptic-default");
            record_losers(translation, &next.name, &next.ingresses)?;
        }
        Ok(())
    }
}
