//! Detects frontends that bind the same port. HAProxy binds with `SO_REUSEPORT`, so it would accept them and divide the
//! connections between them.

use std::{collections::BTreeMap, fmt::Write as _, sync::Arc};

use haptic_model::{Finding, FindingCode};

use super::describe_owner;
use crate::{RenderError, bind::BindLine, compile::Compiled, records::UnitOutput, session::SessionOutput, sink::MARK};

/// The bind lines for each claimed port. Each has its unit, or `None` for the configuration itself.
type BindsByClaim<'a> = BTreeMap<String, Vec<(&'a BindLine, Option<&'a Arc<UnitOutput>>)>>;

/// Fails if two frontends outside of units share a socket. One frontend may bind a port several times, for example once
/// for each thread group. Two constant `bind` lines may also share one, as in a hand-written configuration.
pub(super) fn reject_shared(compiled: &Compiled, outcome: &SessionOutput) -> Result<(), RenderError> {
    let binds = &outcome.records.binds;
    // A template may call `bind` without printing the result.
    let is_open = |bind: &BindLine| {
        !bind.is_confined() && (bind.is_testable || !bind.is_constant) && outcome.core.contains(&bind.text)
    };
    let mut claimed = BindsByClaim::new();
    for (index, bind) in binds.iter().enumerate() {
        for claim in bind.socket.claims() {
            let mut others = claimed.get(&claim).into_iter().flatten().map(|(other, _)| *other);
            let is_conflicting = |other: &&BindLine| {
                other.frontend != bind.frontend
                    && !(other.is_constant && bind.is_constant)
                    && bind.socket.overlaps(&other.socket)
                    && is_open(other)
                    && is_open(bind)
            };
            if let Some(other) = others.find(is_conflicting) {
                return Err(RenderError {
                    findings: vec![shared_socket(compiled, &claim, other, bind)],
                });
            }
        }
        add_claims(&mut claimed, &binds[index..=index], None);
    }
    Ok(())
}

/// Builds the error for a shared socket. If an `extraContext` setting has that port, the error points to it.
fn shared_socket(compiled: &Compiled, claim: &str, first: &BindLine, second: &BindLine) -> Finding {
    let port = claim.rsplit(' ').next().unwrap_or_default();
    let settings = compiled
        .env
        .globals()
        .filter(|(name, value)| name.ends_with("port") && value.to_string() == port);
    let settings: Vec<_> = settings.map(|(name, _)| format!("extraContext.{name}")).collect();
    let message = format!(
        "the frontends `{}` and `{}` both listen on {claim}",
        first.frontend, second.frontend
    );
    let finding = Finding::error(FindingCode::ConfigInvalid, message);
    match settings.get(1).or(settings.first()) {
        Some(setting) => finding
            .at(setting.as_str(), 0, 0)
            .hint(format!("change {}", settings.join(" or "))),
        None => finding.hint("give one of them another port or address"),
    }
}

/// Excludes every unit that binds a port already used by the configuration itself or by an older object.
pub(super) fn exclude_conflicts(outcome: &mut SessionOutput) {
    // A bind line is text, so only the few units that print text need to be checked.
    let printing = pieces(&outcome.core).filter_map(|(_, unit)| unit);
    let mut binding: Vec<(usize, Arc<UnitOutput>)> = printing
        .filter_map(|(index, _)| Some((index, Arc::clone(outcome.units.get(index)?))))
        .filter(|(_, unit)| !unit.binds.is_empty())
        .collect();
    binding.sort_by(|(_, a), (_, b)| (&a.precedence, &a.origin).cmp(&(&b.precedence, &b.origin)));
    binding.dedup_by_key(|(index, _)| *index);
    let mut claimed = BindsByClaim::new();
    add_claims(&mut claimed, &outcome.records.binds, None);
    let mut losers = BTreeMap::new();
    for (index, unit) in &binding {
        let mut claims = unit
            .binds
            .iter()
            .flat_map(|bind| bind.socket.claims().into_iter().map(move |claim| (bind, claim)));
        let taken = claims.find_map(|(bind, claim)| {
            let (_, owner) = claimed
                .get(&claim)?
                .iter()
                .find(|(other, _)| bind.socket.overlaps(&other.socket))?;
            Some((claim, *owner))
        });
        if let Some((claim, owner)) = taken {
            let message = format!("{claim} is already taken by {}", describe_owner(owner));
            let finding = Finding::error(FindingCode::RouteConflict, message)
                .about(unit.origin.object.clone())
                .hint("choose another port; this object is skipped until then");
            losers.insert(
                *index,
                UnitOutput::excluded(
                    Arc::clone(&unit.origin),
                    unit.precedence.clone(),
                    unit.declared.as_deref(),
                    finding,
                )
                .falling_back_to(&unit.fallback),
            );
        } else {
            add_claims(&mut claimed, &unit.binds, Some(unit));
        }
    }
    if losers.is_empty() {
        return;
    }
    let mut core = String::with_capacity(outcome.core.len());
    for (before, unit) in pieces(&outcome.core) {
        core.push_str(before);
        if let Some((index, text)) = unit.filter(|(index, _)| !losers.contains_key(index)) {
            let _ = write!(core, "{MARK}{index}{MARK}{text}{MARK}{MARK}");
        }
    }
    outcome.core = core;
    for (index, excluded) in losers {
        outcome.units[index] = Arc::new(excluded);
    }
}

fn add_claims<'a>(claimed: &mut BindsByClaim<'a>, binds: &'a [BindLine], unit: Option<&'a Arc<UnitOutput>>) {
    for bind in binds {
        for claim in bind.socket.claims() {
            claimed.entry(claim).or_default().push((bind, unit));
        }
    }
}

/// Splits the main template's text into the text before each unit and that unit's index and text.
fn pieces(core: &str) -> impl Iterator<Item = (&str, Option<(usize, &str)>)> {
    // MARK index MARK text MARK MARK
    let mut parts = core.split(MARK);
    std::iter::from_fn(move || {
        let before = parts.next()?;
        let unit = parts.next().and_then(|index| index.parse().ok()).zip(parts.next());
        parts.next();
        Some((before, unit))
    })
}
