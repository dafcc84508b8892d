//! Resolves the claims of one map key into its line: the oldest claim wins, or the claims are joined.

use std::{cell::OnceCell, cmp::Ordering, collections::HashMap, sync::Arc};

use haptic_model::{BackendNames, Finding, FindingCode, Origin, SharedList};
use imbl::OrdMap;

use super::{MapLine, TopLevel, joined::JoinedLine};
use crate::{
    map_entry::{MapClaim, Overflow, backend_names},
    records::{Precedence, UnitOutput},
    sink,
};

/// The maximum length of a joined line. It leaves room for the rest of a runtime command.
const MAX_JOINED_LINE: usize = 15_000;

/// The keys of one map whose claims are stored so that the map can be patched. These are all keys of an ordered map,
/// and otherwise those that have several claims or for which [`is_simple`] is false.
pub(in crate::assemble) type ResolvedKeys = OrdMap<Arc<str>, Arc<ResolvedKey>>;

/// A claim and its claimant.
#[derive(Debug)]
pub(in crate::assemble) struct KeyClaim {
    pub(in crate::assemble) claim: MapClaim,
    pub(in crate::assemble) origin: Arc<Origin>,
    /// `None` for the templates outside of units, which come first.
    pub(super) precedence: Option<Precedence>,
    /// A number that orders one claimant's claims in the same map.
    pub(super) index: usize,
}

#[derive(Debug, Default)]
pub(in crate::assemble) struct ResolvedKey {
    /// All claims, oldest first.
    pub(super) claims: Vec<Arc<KeyClaim>>,
    /// The claims that make up the line, in line order.
    pub(in crate::assemble) accepted: Vec<Arc<KeyClaim>>,
    /// The claims that lost, each with the reason.
    pub(in crate::assemble) rejected: Vec<(Arc<KeyClaim>, Finding)>,
    /// The accepted claims whose requests go to another claim in the line, each with the reason.
    pub(super) shadowed: Vec<(Arc<KeyClaim>, Finding)>,
    line: JoinedLine,
    backends: Option<BackendNames>,
    guard: bool,
}

/// The order of a render's units, which decides between claims of equal precedence.
pub(super) struct UnitOrder<'a> {
    units: &'a SharedList<Arc<UnitOutput>>,
    /// Built on demand, because it touches every unit.
    positions: OnceCell<HashMap<&'a str, usize>>,
}

/// Returns true if the only claim of a key becomes its line unchanged.
pub(super) fn is_simple(claim: &MapClaim, top_level: &TopLevel) -> bool {
    claim.join.is_none() && !claim.yields && sink::map_line(&claim.key, &claim.value, top_level.map_line_limit).is_ok()
}

/// Returns the lines of an ordered map.
pub(super) fn ordered_lines<'a>(keys: &'a ResolvedKeys, units: &UnitOrder<'_>) -> Vec<MapLine<'a>> {
    let mut lines: Vec<_> = keys
        .values()
        .filter_map(|key| key.accepted.first().zip(key.line()))
        .collect();
    lines.sort_by(|(a, _), (b, _)| a.claim.order.cmp(&b.claim.order).then_with(|| units.compare(a, b)));
    lines
        .into_iter()
        .map(|(_, line)| line)
        .chain(keys.values().flat_map(|key| key.fragments()))
        .collect()
}

/// Sorts claims by their `order`. The input is sorted by age, which breaks ties.
fn in_line_order(claims: &[Arc<KeyClaim>]) -> Vec<Arc<KeyClaim>> {
    let mut claims = claims.to_vec();
    claims.sort_by(|a, b| a.claim.order.cmp(&b.claim.order));
    claims
}

// === impl ResolvedKey ===

impl ResolvedKey {
    /// Resolves claims that are sorted by [`UnitOrder::compare`].
    pub(super) fn new(claims: Vec<Arc<KeyClaim>>, top_level: &TopLevel) -> Self {
        let mut key = Self::default();
        let mut length = claims.first().map_or(0, |first| first.claim.key.len());
        let overflow = claims.iter().find_map(|candidate| candidate.claim.overflow.clone());
        let having = |yields: bool| claims.iter().filter(move |candidate| candidate.claim.yields == yields);
        for next in having(false).chain(having(true)) {
            let MapClaim {
                value, join, yields, ..
            } = &next.claim;
            if *yields && !key.accepted.is_empty() {
                break;
            }
            let joined_length =
                length + value.len() + join.filter(|_| !key.accepted.is_empty()).map_or(1, char::len_utf8);
            let limited_length = overflow.is_none().then_some(joined_length);
            match next.rejection(key.accepted.first().map(Arc::as_ref), limited_length, top_level) {
                Some(finding) => key.reject(next, finding),
                None => {
                    key.accepted.push(Arc::clone(next));
                    length = if join.is_some() { joined_length } else { length };
                }
            }
        }
        key.claims = claims;
        key.build_line(overflow.as_deref(), top_level);
        key
    }

    fn reject(&mut self, claim: &Arc<KeyClaim>, finding: Finding) {
        self.rejected
            .push((Arc::clone(claim), finding.about(claim.origin.object.clone())));
    }

    /// Builds the line from the accepted claims, which are still sorted by age.
    fn build_line(&mut self, overflow: Option<&Overflow>, top_level: &TopLevel) {
        let Some(oldest) = self.accepted.first().cloned() else {
            return;
        };
        let MapClaim {
            map, key, value, join, ..
        } = &oldest.claim;
        if let Some(separator) = *join {
            let limit = MAX_JOINED_LINE.min(top_level.map_line_limit);
            self.line = JoinedLine::new(&in_line_order(&self.accepted), separator, overflow, limit);
            let join = |claims: &[Arc<KeyClaim>]| JoinedLine::new(&in_line_order(claims), separator, overflow, limit);
            self.avoid_quarantine(join, |line| {
                let fragments = line.fragments.iter().map(|fragment| (&fragment.key, &fragment.value));
                fragments
                    .chain([(key, &line.value)])
                    .find_map(|(key, value)| top_level.quarantined.entry(map, key, value))
            });
        }
        let backends = self
            .accepted
            .iter()
            .flat_map(|accepted| accepted.claim.backends.iter().flat_map(|names| names.iter()));
        self.backends = backend_names(backends.cloned());
        self.guard = self.accepted.iter().any(|accepted| accepted.claim.guard);
        if join.is_none() {
            self.line.value = Arc::clone(value);
            return self.accepted.truncate(1);
        }
        self.accepted = in_line_order(&self.accepted);
        for skipped in self.accepted.split_off(self.line.count) {
            let message = format!(
                "its part of {} is skipped: the parts before it fill the line",
                skipped.entry_name()
            );
            let finding = Finding::error(FindingCode::UnsafeValue, message).at(map.as_str(), 0, 0);
            self.reject(
                &skipped,
                finding.hint("reduce the number of objects that share this key"),
            );
        }
        self.report_shadowed();
        self.report_repeated();
    }

    /// Warns about each claim that follows a different one with the same `condition`.
    fn report_repeated(&mut self) {
        let mut first_claims = HashMap::new();
        for next in &self.accepted {
            let Some(condition) = &next.claim.condition else {
                continue;
            };
            let first_claim = *first_claims.entry(condition).or_insert(next);
            if first_claim.claim.value != next.claim.value {
                let message = format!(
                    "its part of {} gets no requests, and its filters and policies have no effect there, because {} has \
                     the same match and comes first",
                    next.entry_name(),
                    first_claim.claimant()
                );
                let finding = Finding::warning(FindingCode::RouteConflict, message)
                    .about(next.origin.object.clone())
                    .hint("remove one of the two, or make their matches differ");
                self.shadowed.push((Arc::clone(next), finding));
            }
        }
    }

    /// Warns about each claim that sets `shadowed_by_guards` and sorts before a guard, which is a claim with access
    /// control.
    fn report_shadowed(&mut self) {
        let Some(guard) = self.accepted.iter().rfind(|accepted| accepted.claim.guard) else {
            return;
        };
        for next in self
            .accepted
            .iter()
            .filter(|accepted| accepted.claim.shadowed_by_guards && accepted.claim.order < guard.claim.order)
        {
            let message = format!(
                "its part of {} gets no requests that {} takes there with access control",
                next.entry_name(),
                guard.claimant()
            );
            let finding = Finding::warning(FindingCode::RouteConflict, message)
                .about(next.origin.object.clone())
                .hint("restrict its access too, or use an exact path or a longer prefix");
            self.shadowed.push((Arc::clone(next), finding));
        }
    }

    /// Skips claims until the line is not quarantined. A rejection does not identify the claim that caused it, so each
    /// further rejection of the line skips the next older claim instead.
    fn avoid_quarantine<'a>(
        &mut self,
        join: impl Fn(&[Arc<KeyClaim>]) -> JoinedLine,
        rejection: impl Fn(&JoinedLine) -> Option<&'a Finding>,
    ) {
        while let Some((youngest, finding)) = self.accepted.len().checked_sub(1).zip(rejection(&self.line)) {
            let without = |index: usize| {
                let mut others = self.accepted.clone();
                others.remove(index);
                join(&others)
            };
            let index = (0..=youngest)
                .rev()
                .find(|index| rejection(&without(*index)).is_none())
                .unwrap_or(youngest);
            let skipped = self.accepted.remove(index);
            self.line = join(&self.accepted);
            let message = format!("its part of {} is skipped: {}", skipped.entry_name(), finding.message);
            let hint = Some("fix the value that this object adds to the line".to_owned());
            self.reject(
                &skipped,
                Finding {
                    message,
                    hint,
                    ..finding.clone()
                },
            );
        }
    }

    /// Returns the line, unless every claim was rejected. A joined line belongs to the first unit in it.
    pub(super) fn line(&self) -> Option<MapLine<'_>> {
        // If no claim fits, the line still contains the overflow's `skipped` value.
        let first = self
            .accepted
            .first()
            .or(self.claims.first().filter(|_| !self.line.value.is_empty()))?;
        let owner = self
            .accepted
            .iter()
            .find(|accepted| first.claim.join.is_some() && accepted.origin.unit.is_some());
        let origin = &owner.unwrap_or(first).origin;
        Some(MapLine {
            key: &first.claim.key,
            value: &self.line.value,
            backends: self.backends.as_ref(),
            guard: self.guard,
            origin,
        })
    }

    /// Returns the additional map entries that hold the parts of an overflowing line.
    pub(super) fn fragments(&self) -> impl Iterator<Item = MapLine<'_>> {
        let fragments = self.line.fragments.iter();
        fragments.map(|fragment| MapLine {
            key: &fragment.key,
            value: &fragment.value,
            backends: None,
            guard: false,
            origin: &fragment.origin,
        })
    }

    pub(super) fn has_findings(&self) -> bool {
        !(self.rejected.is_empty() && self.shadowed.is_empty())
    }
}

// === impl KeyClaim ===

impl KeyClaim {
    pub(super) fn new(claim: MapClaim, claimant: Option<&UnitOutput>, index: usize) -> Self {
        let origin = claimant.map_or_else(|| super::top_level_origin(&claim.map), |unit| Arc::clone(&unit.origin));
        Self {
            claim,
            origin,
            precedence: claimant.map(|unit| unit.precedence.clone()),
            index,
        }
    }

    /// Returns the reason to reject this claim. `first_claim` is the oldest accepted claim. `joined_length` is the
    /// length of the joined line with this claim added, or `None` if the line can overflow into fragments.
    fn rejection(
        &self,
        first_claim: Option<&Self>,
        joined_length: Option<usize>,
        top_level: &TopLevel,
    ) -> Option<Finding> {
        let MapClaim {
            map, key, value, join, ..
        } = &self.claim;
        let too_long = |message| Finding::error(FindingCode::UnsafeValue, message).at(map.as_str(), 0, 0);
        if let Err(message) = sink::map_line(key, value, top_level.map_line_limit)
            && (join.is_none() || joined_length.is_some())
        {
            return Some(too_long(format!("{message}; it is skipped")).hint("shorten it"));
        }
        let limit = MAX_JOINED_LINE.min(top_level.map_line_limit);
        match first_claim {
            Some(first_claim) if first_claim.claim.join != *join => {
                let message = format!(
                    "{} is already claimed by {} with a different join",
                    self.entry_name(),
                    first_claim.claimant()
                );
                Some(
                    Finding::error(FindingCode::RouteConflict, message)
                        .referring_to(first_claim.origin.object.clone())
                        .hint("use the same `join` in all claims of a key"),
                )
            }
            Some(first_claim) if join.is_none() && first_claim.claim.value != *value => {
                let message = format!("{} is already taken by {}", self.entry_name(), first_claim.claimant());
                Some(crate::assemble::conflict(None, message).referring_to(first_claim.origin.object.clone()))
            }
            _ if join.is_some() && joined_length.is_some_and(|length| length > limit) => {
                let message = format!(
                    "its part of {} is skipped: the line would exceed {limit} bytes",
                    self.entry_name()
                );
                Some(too_long(message).hint("shorten the value, or reduce the number of objects that share this key"))
            }
            _ => None,
        }
    }

    fn entry_name(&self) -> String {
        format!("{} of {}", sink::quoted(&self.claim.key), self.claim.map)
    }

    fn claimant(&self) -> String {
        self.origin
            .object
            .as_ref()
            .map_or_else(|| crate::assemble::describe_owner(None), ToString::to_string)
    }
}

// === impl UnitOrder ===

impl<'a> UnitOrder<'a> {
    pub(super) fn new(units: &'a SharedList<Arc<UnitOutput>>) -> Self {
        Self {
            units,
            positions: OnceCell::new(),
        }
    }

    /// Orders claims by precedence, and then as they were declared.
    pub(super) fn compare(&self, a: &KeyClaim, b: &KeyClaim) -> Ordering {
        a.precedence.cmp(&b.precedence).then_with(|| {
            if a.origin.unit == b.origin.unit {
                a.index.cmp(&b.index)
            } else {
                self.position(&a.origin).cmp(&self.position(&b.origin))
            }
        })
    }

    /// Returns the unit of an origin, or `None` for the templates outside of units.
    pub(super) fn unit(&self, origin: &Origin) -> Option<&'a UnitOutput> {
        origin.unit.as_ref()?;
        self.units
            .iter()
            .map(Arc::as_ref)
            .find(|unit| unit.origin.unit == origin.unit)
    }

    fn position(&self, origin: &Origin) -> Option<usize> {
        let keys = || {
            self.units
                .iter()
                .map(|unit| unit.origin.unit.as_deref().unwrap_or_default())
        };
        self.positions
            .get_or_init(|| keys().zip(0..).collect())
            .get(origin.unit.as_deref()?)
            .copied()
    }
}
