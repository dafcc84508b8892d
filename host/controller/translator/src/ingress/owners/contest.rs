//! Selects the namespaces that use one name.
//!
//! A declaration decides first, then the retained [`Tenure`], and then the manifests alone. With the same claims, a
//! result must lead to itself, because a unit does not run again when only its last decision has changed.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    CERTIFICATE_PREFIX, Claim, ClaimKind, SHARES,
    declared::{HostDeclaration, Namespaces},
    tenure::Tenure,
};
use crate::{
    isolation::Isolation,
    translation::{Result, Translation},
};

/// A name and its claims.
pub(super) struct Contest<'a> {
    pub(super) name: &'a str,
    /// The key of the decision.
    pub(super) key: String,
    pub(super) claims: Vec<Claim>,
    pub(super) declaration: HostDeclaration,
    pub(super) isolation: Isolation,
    /// The decision of the last render, unless the declaration contradicts it.
    pub(super) retained: Option<Tenure>,
    /// The namespaces that may use the name whoever owns it.
    pub(super) always_permitted: Namespaces,
}

/// The result of a contest.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) tenure: Tenure,
    /// The namespaces whose annotations count. They are the owners, unless the manifests alone select some of the
    /// co-owners, or select guests while the owners are absent.
    pub(super) leaders: BTreeSet<String>,
    /// The namespaces that may use the name, whether or not they claim it.
    pub(super) permitted: Namespaces,
    pub(super) state: TenureState,
}

#[derive(Default, PartialEq)]
pub(super) enum TenureState {
    /// An owner or a guest has a claim that counts.
    Held,
    /// None has, and the name is free after this time.
    Reserved(String),
    /// These namespaces claim it, and nothing decides between them.
    Contested(BTreeSet<String>),
    /// Its claims give no namespace a right to it later.
    #[default]
    Free,
}

/// The claims of one namespace.
struct Claimant<'a> {
    /// The age of its oldest object, unless one of them has none.
    created: Option<&'a str>,
    has_only_routes: bool,
    has_route: bool,
}

type Claimants<'a> = BTreeMap<&'a str, Claimant<'a>>;

impl<'a> Contest<'a> {
    pub(super) fn read(translation: &mut Translation, name: &'a str, key: String, claims: Vec<Claim>) -> Result<Self> {
        let declaration = HostDeclaration::read(translation, name)?;
        let mut always_permitted = declaration.permitted();
        always_permitted.extend([translation.own_namespace()?]);

        let retained = translation.recall(&key)?.map(|stored| Tenure::parse(&stored));
        let is_allowed = |tenure: &Tenure| tenure.owners.iter().all(|owner| declaration.may_own(owner));
        Ok(Self {
            name,
            key,
            claims,
            isolation: Isolation::read(translation)?,
            retained: retained.filter(is_allowed),
            declaration,
            always_permitted,
        })
    }

    /// Decides among the claims that no wildcard of another namespace excludes.
    pub(super) fn decide(&self, translation: &mut Translation, eligible: &[&Claim]) -> Result<Outcome> {
        let mut ordinary = eligible.to_vec();
        ordinary.retain(|claim| claim.competes());
        let accepted = claimants(ordinary.iter().copied().filter(|claim| !claim.is_rejected));

        if let Some(owner) = self.declaration.named_owner() {
            let is_present = accepted.contains_key(owner);
            return self.owned(translation, [owner.to_owned()].into(), is_present);
        }
        if let Some(outcome) = self.continue_tenure(translation, &accepted)? {
            return Ok(outcome);
        }
        if accepted.keys().any(|namespace| self.declaration.may_own(namespace)) {
            return self.first_owner(translation, &accepted);
        }

        // A rejected route is admitted, so that it is validated again. Neither it nor a default backend keeps the name.
        let mut others = claimants(ordinary.iter().copied());
        if others.is_empty() {
            others = claimants(
                eligible
                    .iter()
                    .copied()
                    .filter(|claim| claim.kind == ClaimKind::Fallback),
            );
        }
        let mut outcome = self.first_owner(translation, &others)?;
        if outcome.state == TenureState::Held {
            outcome.state = TenureState::Free;
        }
        Ok(outcome)
    }

    /// Returns whether a Gateway's `allowedRoutes` may give the name to the routes of several namespaces.
    pub(super) fn lets_gateways_decide(&self) -> bool {
        self.isolation == Isolation::Default && self.declaration.owner.is_none()
    }

    /// Returns the namespaces with which a namespace shares the name by its annotations.
    pub(super) fn shares(&self, translation: &mut Translation, namespace: &str) -> Result<Namespaces> {
        let mut shares = Namespaces::default();
        shares.extend(SHARES.all(translation, (self.name, namespace))?.into_iter().flatten());
        Ok(shares)
    }

    /// Applies the retained tenure. Returns `None` if there is none, or if it has ended.
    fn continue_tenure(&self, translation: &mut Translation, accepted: &Claimants<'_>) -> Result<Option<Outcome>> {
        let Some(retained) = self.retained.as_ref().filter(|tenure| !tenure.owners.is_empty()) else {
            return Ok(None);
        };
        let present = |namespaces: &BTreeSet<String>| -> BTreeSet<String> {
            let present = namespaces.iter().filter(|name| accepted.contains_key(name.as_str()));
            present.cloned().collect()
        };

        let owners = present(&retained.owners);
        if !owners.is_empty() {
            return self.still_owned(translation, owners, accepted).map(Some);
        }

        // Many namespaces have a copy of a wildcard's certificate, and it gives none of them a host.
        if self.name.starts_with(CERTIFICATE_PREFIX) {
            return Ok(None);
        }

        // While the owners are absent, their guests keep the name for them. Those of a declaration are on every host.
        let mut guests = present(&retained.guests);
        guests.retain(|guest| !self.declaration.guests.includes(guest));
        if !guests.is_empty() {
            return self.kept_by_guests(translation, retained, &guests).map(Some);
        }

        let successor = self.successor(retained, accepted);
        match translation.reservation_end(&self.key)? {
            Some(end) => {
                let serving = successor.iter().cloned().collect();
                Ok(Some(Outcome {
                    permitted: self.permitted_in_absence(translation, retained, &serving)?,
                    leaders: retained.owners.union(&serving).cloned().collect(),
                    tenure: Tenure {
                        successor,
                        ..retained.clone()
                    },
                    state: TenureState::Reserved(end),
                }))
            }
            None => successor
                .map(|successor| self.owned(translation, [successor].into(), true))
                .transpose(),
        }
    }

    /// Returns the outcome for retained owners that are present. No edit of one takes the name from another for good.
    fn still_owned(
        &self,
        translation: &mut Translation,
        owners: BTreeSet<String>,
        accepted: &Claimants<'_>,
    ) -> Result<Outcome> {
        let mut leaders = BTreeSet::new();
        if owners.len() > 1 {
            leaders = self.sharing_with_all(translation, owners.iter().map(String::as_str), accepted)?;
        }
        if leaders.is_empty() {
            return self.owned(translation, owners, true);
        }

        let mut outcome = self.owned(translation, leaders, true)?;
        outcome.tenure.guests.retain(|guest| !owners.contains(guest));
        outcome.tenure.owners = owners;
        Ok(outcome)
    }

    /// Returns the outcome while only guests are present. They decide on further guests in the owners' place.
    fn kept_by_guests(
        &self,
        translation: &mut Translation,
        retained: &Tenure,
        guests: &BTreeSet<String>,
    ) -> Result<Outcome> {
        let permitted = self.permitted_in_absence(translation, retained, guests)?;
        let mut tenure = retained.clone();
        self.add_guests(&mut tenure, &permitted);

        let served = self
            .claims
            .iter()
            .filter(|claim| claim.competes() && !claim.is_rejected);
        let served = claimants(served.filter(|claim| tenure.guests.contains(&claim.namespace)));
        Ok(Outcome {
            leaders: self.first_owner(translation, &served)?.leaders,
            tenure,
            permitted,
            state: TenureState::Held,
        })
    }

    /// Returns the namespace that has announced a move from an owner, unless several have.
    fn successor(&self, retained: &Tenure, accepted: &Claimants<'_>) -> Option<String> {
        let is_from_owner = |claim: &&Claim| {
            claim
                .moves_from
                .as_ref()
                .is_some_and(|from| retained.owners.contains(from))
        };
        let mut moving: BTreeSet<_> = self
            .claims
            .iter()
            .filter(is_from_owner)
            .map(|claim| &claim.namespace)
            .collect();
        moving.retain(|namespace| accepted.contains_key(namespace.as_str()) && self.declaration.may_own(namespace));

        let known = retained
            .successor
            .as_ref()
            .filter(|successor| accepted.contains_key(successor.as_str()));
        let only = moving.first().copied().filter(|_| moving.len() == 1);
        known.or(only).cloned()
    }

    /// Selects the owner by the manifests alone: by their ages, and by whom they share the name with.
    fn first_owner(&self, translation: &mut Translation, claimants: &Claimants<'_>) -> Result<Outcome> {
        let mut candidates: Vec<&str> = claimants.keys().copied().collect();
        candidates.retain(|namespace| self.declaration.may_own(namespace));
        if candidates.len() <= 1 {
            let owners: BTreeSet<_> = candidates.into_iter().map(str::to_owned).collect();
            let is_present = !owners.is_empty();
            return self.owned(translation, owners, is_present);
        }

        let owners = match oldest(&candidates, claimants) {
            Some(oldest) if !self.is_named_as_guest(translation, oldest, &candidates)? => [oldest.to_owned()].into(),
            Some(_) => BTreeSet::new(),
            None => self.sharing_with_all(translation, candidates.iter().copied(), claimants)?,
        };
        if !owners.is_empty() {
            return self.owned(translation, owners, true);
        }

        Ok(Outcome {
            permitted: self.always_permitted.clone(),
            state: TenureState::Contested(candidates.into_iter().map(str::to_owned).collect()),
            ..Outcome::default()
        })
    }

    /// Returns whether a namespace that the oldest one does not permit has it as its guest. Anyone can write that, so it
    /// gives no right to the name, but the oldest may really be a guest.
    fn is_named_as_guest(&self, translation: &mut Translation, oldest: &str, candidates: &[&str]) -> Result<bool> {
        let own_shares = self.shares(translation, oldest)?;
        for rival in candidates {
            let is_permitted = *rival == oldest || own_shares.includes(rival) || self.always_permitted.includes(rival);
            if !is_permitted && self.shares(translation, rival)?.includes(oldest) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the candidates under which the claims of all other candidates would be served.
    fn sharing_with_all<'n>(
        &self,
        translation: &mut Translation,
        candidates: impl Iterator<Item = &'n str>,
        claimants: &Claimants<'_>,
    ) -> Result<BTreeSet<String>> {
        let mut needing_consent: Vec<_> = claimants.iter().collect();
        needing_consent
            .retain(|(namespace, _)| self.declaration.may_own(namespace) && !self.always_permitted.includes(namespace));
        let needing_more_than_a_route: Vec<_> = needing_consent
            .iter()
            .copied()
            .filter(|(_, claimant)| !claimant.has_only_routes)
            .collect();

        let mut sharing = BTreeSet::new();
        for candidate in candidates {
            let shares = self.shares(translation, candidate)?;
            let admits_routes = self.lets_gateways_decide() && claimants[candidate].has_route;
            let others = if admits_routes {
                &needing_more_than_a_route
            } else {
                &needing_consent
            };
            if others
                .iter()
                .all(|(other, _)| **other == candidate || shares.includes(other))
            {
                sharing.insert(candidate.to_owned());
            }
        }
        Ok(sharing)
    }

    fn owned(&self, translation: &mut Translation, owners: BTreeSet<String>, is_present: bool) -> Result<Outcome> {
        let permitted = self.permitted_by(translation, &owners)?;
        let mut tenure = Tenure::owned_by(owners.clone());
        self.add_guests(&mut tenure, &permitted);
        Ok(Outcome {
            tenure,
            leaders: owners,
            permitted,
            state: if is_present {
                TenureState::Held
            } else {
                TenureState::Free
            },
        })
    }

    fn permitted_in_absence(
        &self,
        translation: &mut Translation,
        retained: &Tenure,
        serving: &BTreeSet<String>,
    ) -> Result<Namespaces> {
        let mut permitted = self.permitted_by(translation, serving)?;
        permitted.extend(retained.owners.iter().chain(&retained.guests).cloned());
        Ok(permitted)
    }

    fn permitted_by(&self, translation: &mut Translation, namespaces: &BTreeSet<String>) -> Result<Namespaces> {
        let mut permitted = self.always_permitted.clone();
        permitted.extend(namespaces.iter().cloned());

        // Most names have one namespace, and only a wildcard's guests need not claim it.
        let has_others = self.claims.iter().any(|claim| !namespaces.contains(&claim.namespace));
        if has_others || self.name.starts_with('*') {
            for namespace in namespaces {
                permitted.add_all(&self.shares(translation, namespace)?);
            }
        }
        Ok(permitted)
    }

    fn add_guests(&self, tenure: &mut Tenure, permitted: &Namespaces) {
        let is_permitted = |claim: &Claim| claim.competes() && permitted.includes(&claim.namespace);
        let is_route = |claim: &Claim| claim.kind == ClaimKind::Route;
        tenure.admits_routes =
            self.lets_gateways_decide() && self.claims.iter().any(|claim| is_route(claim) && is_permitted(claim));

        for claim in &self.claims {
            let is_served = is_permitted(claim) || (tenure.admits_routes && is_route(claim));
            if is_served && !tenure.owners.contains(&claim.namespace) {
                tenure.guests.insert(claim.namespace.clone());
            }
        }
    }
}

fn claimants<'a>(claims: impl Iterator<Item = &'a Claim>) -> Claimants<'a> {
    let mut claimants = Claimants::new();
    for claim in claims {
        let is_route = claim.kind == ClaimKind::Route;
        let created = claim.created.as_deref();
        let claimant = claimants.entry(&claim.namespace).or_insert(Claimant {
            created,
            has_only_routes: true,
            has_route: false,
        });

        // `None` is the smallest value.
        claimant.created = claimant.created.min(created);
        claimant.has_only_routes &= is_route;
        claimant.has_route |= is_route;
    }
    claimants
}

/// Returns the candidate that is older than all others. An object without an age may be of any age.
fn oldest<'a>(candidates: &[&'a str], claimants: &Claimants<'_>) -> Option<&'a str> {
    let mut by_age = Vec::new();
    for candidate in candidates {
        by_age.push((claimants[candidate].created?, *candidate));
    }

    by_age.sort_unstable();
    match by_age[..] {
        [(first_age, first), (second_age, _), ..] if first_age < second_age => Some(first),
        _ => None,
    }
}
