//! Publishes the owner of each name. The hosts below a wildcard belong to the wildcard's owner, unless another namespace
//! had them first.

use std::collections::BTreeSet;

use haptic_model::HOST_OWNERS_MAP;
use route_model::text;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    CERTIFICATE_PREFIX, CLAIMS, Claim, ClaimKind, HostOwner, HostState, OWNERS,
    contest::{Contest, Outcome, TenureState},
    declared::{HostDeclaration, Namespaces, shared_hosts_key},
    tenure::Tenure,
};
use crate::{
    ingress::parent_wildcard,
    isolation::{Isolation, SHARED_HOSTS, record_missing},
    listed,
    translation::{Collection, Result, Translation, parse},
};

/// The users of each wildcard and of the empty name, before any wider name is considered.
const WIDE_USES: Collection<(String,), WideUse> = Collection::new("_ingress-wide-uses");

/// The number of rivals that a finding names.
const MAX_NAMED: usize = 5;

/// The use of a name that stands for several hosts.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct WideUse {
    name: String,
    owners: BTreeSet<String>,
    /// The age of the owners' oldest claim, unless one of them has none.
    created: Option<String>,
    /// The namespaces that may use the name, whether or not they claim it.
    permitted: Namespaces,
    /// The namespaces whose Ingresses use it, or contest it.
    ingresses: BTreeSet<String>,
    has_routes: bool,
}

/// Whether a claim to a host has precedence over a wildcard of another namespace.
enum Precedence {
    Host,
    Wildcard,
    Unknown,
}

/// Emits the users of a wide name, from which the owners of its hosts are selected.
pub(crate) fn publish_wide_use(translation: &mut Translation, key: Value) -> Result<()> {
    let (name,): (String,) = parse(&key)?;
    let claims = CLAIMS.all(translation, (&name,))?;
    let contest = Contest::read(translation, &name, wide_key(&name), claims)?;
    let outcome = contest.decide(translation, &Vec::from_iter(&contest.claims))?;
    record(translation, &contest.key, &outcome);

    // A wildcard that is closed still keeps its hosts from newcomers.
    let mut users = served_claims(&contest, &outcome);
    let is_contested = matches!(outcome.state, TenureState::Contested(_));
    if is_contested {
        users = contest.claims.iter().filter(|claim| claim.competes()).collect();
    }

    let mut leading = users.clone();
    leading.retain(|claim| outcome.tenure.owners.contains(&claim.namespace));
    if leading.is_empty() {
        leading.clone_from(&users);
    }
    let ingresses = users.iter().filter(|claim| claim.kind != ClaimKind::Route);
    let wide = WideUse {
        name: name.clone(),
        created: leading.iter().map(|claim| claim.created.clone()).min().flatten(),
        ingresses: ingresses.map(|claim| claim.namespace.clone()).collect(),
        has_routes: leading.iter().any(|claim| claim.kind == ClaimKind::Route),
        owners: outcome.tenure.owners,
        permitted: outcome.permitted,
    };
    WIDE_USES.emit(translation, (&name,), &wide);
    Ok(())
}

/// Emits the owner of a name, and keeps its unmatched requests from the wider names of other namespaces.
pub(crate) fn publish_owner(translation: &mut Translation, key: Value) -> Result<()> {
    let (name,): (String,) = parse(&key)?;
    let claims = CLAIMS.all(translation, (&name,))?;
    let mut contest = Contest::read(translation, &name, format!("host {name}"), claims)?;
    let covers = covering_wildcards(translation, &contest)?;
    if covers.is_empty() && contest.retained.is_none() {
        contest.retained = tenure_of_absent_wildcard(translation, &contest)?;
    }

    let outcome = decide_below(translation, &contest, &covers)?;
    record(translation, &contest.key, &outcome);

    let served = served_claims(&contest, &outcome);
    record_skipped(translation, &contest, &outcome, &served)?;
    guard_unmatched(translation, &contest, &outcome, &served)?;

    list_owner(translation, &contest, &outcome, &served)?;
    OWNERS.emit(translation, (&name,), &describe(&contest, outcome, &served));
    Ok(())
}

fn wide_key(name: &str) -> String {
    format!("wide {name}")
}

fn is_host(name: &str) -> bool {
    !name.is_empty() && !name.starts_with(CERTIFICATE_PREFIX)
}

fn record(translation: &mut Translation, key: &str, outcome: &Outcome) {
    let tenure = outcome.tenure.to_string();
    match outcome.state {
        TenureState::Held | TenureState::Contested(_) => translation.decide(key, &tenure),
        TenureState::Reserved(_) => translation.reserve(key, &tenure),
        TenureState::Free => {}
    }
}

/// Returns the claims to the whole name that are served.
fn served_claims<'a>(contest: &'a Contest<'_>, outcome: &Outcome) -> Vec<&'a Claim> {
    let claims = contest.claims.iter();
    claims
        .filter(|claim| claim.competes() || claim.kind == ClaimKind::Fallback)
        .filter(|claim| outcome.permitted.includes(&claim.namespace))
        .collect()
}

/// Returns the wildcards that stand for the name, the narrowest first. That of an Ingress stands for one label.
/// With strict isolation, that of a route counts too, and stands for any number of labels.
fn covering_wildcards(translation: &mut Translation, contest: &Contest<'_>) -> Result<Vec<WideUse>> {
    let name = contest.name;
    let mut covers = Vec::new();
    if !is_host(name) || name.len() > 253 {
        return Ok(covers);
    }

    let is_strict = contest.isolation == Isolation::Strict;
    let depth = if is_strict { usize::MAX } else { 1 };
    for (index, (dot, _)) in name.match_indices('.').take(depth).enumerate() {
        let wildcard = format!("*{}", &name[dot..]);
        if wildcard != name
            && let Some(wide) = WIDE_USES.first(translation, (wildcard,))?
            && ((index == 0 && !wide.ingresses.is_empty()) || (is_strict && wide.has_routes))
        {
            covers.push(wide);
        }
    }
    Ok(covers)
}

/// Returns the tenure of the host's wildcard while that is reserved, unless it has only that wildcard's users.
fn tenure_of_absent_wildcard(translation: &mut Translation, contest: &Contest<'_>) -> Result<Option<Tenure>> {
    let wildcard = parent_wildcard(contest.name);
    if !is_host(contest.name) || wildcard == contest.name {
        return Ok(None);
    }

    let key = wide_key(&wildcard);
    let Some(tenure) = translation.recall(&key)?.map(|stored| Tenure::parse(&stored)) else {
        return Ok(None);
    };
    if tenure.admits_routes || translation.reservation_end(&key)?.is_none() {
        return Ok(None);
    }

    let listed = HostDeclaration::read(translation, &wildcard)?.permitted();
    let is_user = |claim: &Claim| {
        let namespace = &claim.namespace;
        tenure.includes(namespace) || listed.includes(namespace) || contest.declaration.mentions(namespace)
    };
    let has_user = contest.claims.iter().any(|claim| claim.competes() && is_user(claim));
    Ok((!has_user).then(|| Tenure::owned_by(tenure.owners)))
}

/// Decides on a name without the claims that would take it from a wildcard of another namespace.
fn decide_below(translation: &mut Translation, contest: &Contest<'_>, covers: &[WideUse]) -> Result<Outcome> {
    let mut eligible: Vec<&Claim> = contest.claims.iter().collect();
    let mut undecided = BTreeSet::new();
    for cover in covers {
        let mut losers = Vec::new();
        for claim in std::mem::take(&mut eligible) {
            match precedence(translation, contest, claim, cover)? {
                Precedence::Host => eligible.push(claim),
                Precedence::Wildcard => losers.push(&claim.namespace),
                Precedence::Unknown => {
                    undecided.extend(cover.owners.iter().chain([&claim.namespace]).cloned());
                    losers.push(&claim.namespace);
                }
            }
        }
        if !losers.is_empty() {
            record_losers(translation, &cover.name, losers.into_iter().chain(&cover.ingresses))?;
        }
    }

    let mut outcome = contest.decide(translation, &eligible)?;
    let has_no_owner = outcome.state == TenureState::Free && outcome.tenure.owners.is_empty();
    if has_no_owner && !undecided.is_empty() {
        outcome.state = TenureState::Contested(undecided);
    } else if has_no_owner
        && contest.declaration.owner.is_none()
        && let Some(widest) = covers.last()
    {
        outcome.tenure.owners.clone_from(&widest.owners);
        outcome.leaders.clone_from(&widest.owners);
        outcome.permitted.extend(widest.owners.iter().cloned());
    }
    Ok(outcome)
}

fn precedence(
    translation: &mut Translation,
    contest: &Contest<'_>,
    claim: &Claim,
    cover: &WideUse,
) -> Result<Precedence> {
    let namespace = &claim.namespace;
    let retained = contest.retained.as_ref();
    if !claim.competes()
        || cover.permitted.includes(namespace)
        || contest.declaration.mentions(namespace)
        || retained.is_some_and(|tenure| tenure.includes(namespace))
    {
        return Ok(Precedence::Host);
    }

    let is_undecided = retained.is_some_and(|tenure| tenure.owners.is_empty());
    if !is_undecided && translation.recall(&wide_key(&cover.name))?.is_some() {
        return Ok(Precedence::Wildcard);
    }

    // Neither is known to have come first.
    Ok(match claim.created.as_ref().zip(cover.created.as_ref()) {
        Some((host, wildcard)) if host < wildcard => Precedence::Host,
        Some((host, wildcard)) if host > wildcard => Precedence::Wildcard,
        _ => Precedence::Unknown,
    })
}

/// Records that namespaces lose requests, unless the operator has decided on the name.
fn record_losers<'a>(
    translation: &mut Translation,
    name: &str,
    namespaces: impl IntoIterator<Item = &'a String>,
) -> Result<()> {
    let declaration = HostDeclaration::read(translation, name)?;
    if declaration.shared_with.is_none() && declaration.owner.is_none() {
        for namespace in namespaces.into_iter().collect::<BTreeSet<_>>() {
            record_missing(translation, SHARED_HOSTS, shared_hosts_key(name), namespace);
        }
    }
    Ok(())
}

/// Records the namespaces of a name if one of them is skipped.
fn record_skipped(
    translation: &mut Translation,
    contest: &Contest<'_>,
    outcome: &Outcome,
    served: &[&Claim],
) -> Result<()> {
    // Routes may share a name through their Gateway, and only one default backend gets requests anyway.
    let has_served_route = served.iter().any(|claim| claim.kind == ClaimKind::Route);
    let has_only_fallbacks = contest.claims.iter().all(|claim| !claim.competes());
    let loses_requests = |claim: &Claim| match claim.kind {
        ClaimKind::Paths | ClaimKind::Whole => true,
        ClaimKind::Route => !has_served_route,
        ClaimKind::Fallback => !has_only_fallbacks && served.iter().all(|other| other.kind != ClaimKind::Fallback),
        ClaimKind::GrantedPaths | ClaimKind::Declaration => false,
    };

    let mut skipped = contest
        .claims
        .iter()
        .filter(|claim| !outcome.permitted.includes(&claim.namespace));
    if skipped.any(loses_requests) && !contest.name.starts_with(CERTIFICATE_PREFIX) {
        let claims = contest
            .claims
            .iter()
            .filter(|claim| claim.competes() || claim.kind == ClaimKind::Fallback);
        record_losers(translation, contest.name, claims.map(|claim| &claim.namespace))?;
    }
    Ok(())
}

/// Ends the requests that no path of the host matches, if they would reach a namespace that may not have them.
fn guard_unmatched(
    translation: &mut Translation,
    contest: &Contest<'_>,
    outcome: &Outcome,
    served: &[&Claim],
) -> Result<()> {
    let name = contest.name;
    let leaders = &outcome.leaders;
    let is_only_wildcards = served.is_empty() && contest.declaration.named_owner().is_none();
    let is_unowned = outcome.state == TenureState::Free && (leaders.is_empty() || is_only_wildcards);
    let is_gateways = |claim: &&Claim| claim.kind == ClaimKind::Route && contest.isolation == Isolation::Default;
    if !is_host(name)
        || is_unowned
        || (!served.is_empty() && served.iter().all(is_gateways))
        || served.iter().any(|claim| claim.kind == ClaimKind::Whole)
    {
        return Ok(());
    }

    // A wildcard that gets the requests keeps them from the rules without a host itself.
    let wildcard = parent_wildcard(name);
    let mut next = None;
    if wildcard != name {
        next = WIDE_USES
            .first(translation, (wildcard,))?
            .filter(|wide| !wide.ingresses.is_empty());
    }
    if next.is_none() {
        next = WIDE_USES.first(translation, ("",))?;
    }
    let Some(next) = next.filter(|wide| !wide.ingresses.is_subset(leaders)) else {
        return Ok(());
    };

    let mut permitted = contest.always_permitted.clone();
    permitted.extend(
        leaders
            .iter()
            .chain(served.iter().map(|claim| &claim.namespace))
            .cloned(),
    );
    for leader in leaders {
        permitted.add_all(&contest.shares(translation, leader)?);
    }
    permitted.add_all(
        &HostDeclaration::read(translation, &next.name)?
            .shared_with
            .unwrap_or_default(),
    );
    let is_exposed = !next.ingresses.iter().all(|namespace| permitted.includes(namespace));
    if is_exposed && text::is_lower_word(name, 1..=253, "*.-") {
        translation.guard_entry("host-default.map", name, "haptic-default");
        record_losers(translation, &next.name, &next.ingresses)?;
    }
    Ok(())
}

fn describe(contest: &Contest<'_>, outcome: Outcome, served: &[&Claim]) -> HostOwner {
    let granted = contest
        .claims
        .iter()
        .filter(|claim| claim.kind == ClaimKind::GrantedPaths);
    let is_unclaimed = outcome.state == TenureState::Free && outcome.tenure.owners.is_empty();
    let is_declared =
        contest.declaration.named_owner().is_some() || (contest.declaration.owner.is_some() && is_unclaimed);
    let state = match outcome.state {
        _ if is_declared => HostState::Declared,
        TenureState::Reserved(end) => HostState::Reserved(end),
        TenureState::Contested(namespaces) => HostState::Contested(namespaces.into_iter().take(MAX_NAMED).collect()),
        TenureState::Held | TenureState::Free => HostState::Served,
    };

    let mut owners = outcome.tenure.owners;
    if is_declared {
        owners.extend(contest.declaration.owner.clone());
    }
    HostOwner {
        owners,
        users: served.iter().map(|claim| claim.namespace.clone()).collect(),
        path_guests: granted.map(|claim| claim.namespace.clone()).collect(),
        admits_routes: outcome.tenure.admits_routes && contest.lets_gateways_decide(),
        has_certificate: served.iter().any(|claim| claim.has_certificate),
        state,
    }
}

/// Declares the owner of a host with guests for the route list. Only a declaration names one that has no route.
fn list_owner(
    translation: &mut Translation,
    contest: &Contest<'_>,
    outcome: &Outcome,
    served: &[&Claim],
) -> Result<()> {
    let mut owners = outcome.leaders.intersection(&outcome.tenure.owners);
    let (Some(owner), None) = (owners.next(), owners.next()) else {
        return Ok(());
    };

    let is_known = contest.declaration.named_owner().is_some() || served.iter().any(|claim| claim.namespace == *owner);
    let has_guests = contest
        .claims
        .iter()
        .any(|claim| claim.kind != ClaimKind::Declaration && claim.namespace != *owner);
    let is_listable = text::is_lower_word(contest.name, 0..=253, "*.-");
    if is_known && has_guests && is_listable && listed::is_requested(translation)? {
        translation.map_entry(HOST_OWNERS_MAP, shared_hosts_key(contest.name), owner);
    }
    Ok(())
}
