//! Tests for splitting a batch into individual decisions.

use std::{cell::RefCell, collections::BTreeSet};

use haptic_model::FindingCode;

use super::*;
use crate::verdict::{ReviewOutcome, decide};

fn proposals(count: usize) -> Vec<Proposal> {
    (0..count)
        .map(|number| Proposal {
            object: object(number),
            changes: Vec::new(),
            lenient: None,
        })
        .collect()
}

fn object(number: usize) -> ObjectRef {
    ObjectRef::new("Service", "shop", &number.to_string())
}

fn error(about: Option<usize>) -> Finding {
    Finding::error(FindingCode::TemplateFailed, "wrong").about(about.map(object))
}

fn is_denied(decisions: &[AdmissionDecision]) -> Vec<usize> {
    let denied = decisions
        .iter()
        .enumerate()
        .filter(|(_, decision)| matches!(decision, AdmissionDecision::Denied { .. }));
    denied.map(|(index, _)| index).collect()
}

#[test]
fn reviews_named_proposals_alone_and_others_as_batch() {
    let bad = BTreeSet::from([3, 7]);
    let attempts = RefCell::new(0);
    let decisions = decide(&proposals(40), |batch| {
        *attempts.borrow_mut() += 1;
        let caused: Vec<_> = batch
            .iter()
            .filter(|name| bad.contains(*name))
            .map(|name| error(Some(*name)))
            .collect();
        if caused.is_empty() {
            ReviewOutcome::Accepted { warnings: Vec::new() }
        } else {
            ReviewOutcome::Rejected { errors: caused }
        }
    });
    assert_eq!(is_denied(&decisions), [3, 7]);
    assert_eq!(
        attempts.into_inner(),
        4,
        "the whole batch, the two suspects, and the rest"
    );
}

#[test]
fn bisects_batch_when_no_proposal_is_named() {
    for bad in 0..33 {
        let decisions = decide(&proposals(33), |batch| {
            if batch.contains(&bad) {
                ReviewOutcome::Rejected {
                    errors: vec![error(None)],
                }
            } else {
                ReviewOutcome::Accepted { warnings: Vec::new() }
            }
        });
        assert_eq!(is_denied(&decisions), [bad]);
    }
}

#[test]
fn allows_proposal_named_for_error_of_another() {
    // Proposal 0 breaks proposal 1 when both are in the batch.
    let decisions = decide(&proposals(3), |batch| {
        if batch.contains(&0) && batch.contains(&1) {
            ReviewOutcome::Rejected {
                errors: vec![error(Some(1))],
            }
        } else {
            ReviewOutcome::Accepted { warnings: Vec::new() }
        }
    });
    assert!(
        is_denied(&decisions).is_empty(),
        "each proposal is valid on its own: {decisions:?}"
    );
}

#[test]
fn does_not_leak_warnings_between_proposals() {
    let warning = Finding::warning(FindingCode::TemplateWarning, "of 2").about(Some(object(99)));
    let decisions = decide(&proposals(4), |batch| {
        let warnings = if batch.contains(&2) {
            vec![warning.clone()]
        } else {
            Vec::new()
        };
        ReviewOutcome::Accepted { warnings }
    });
    let warning_counts: Vec<usize> = decisions.iter().map(|decision| allowed(decision).len()).collect();
    assert_eq!(warning_counts, [0, 0, 1, 0]);
}

#[test]
fn undetermined_batch_allows_no_proposal() {
    let decisions = decide(&proposals(2), |_| ReviewOutcome::Undetermined(error(None)));
    assert!(
        decisions
            .iter()
            .all(|decision| matches!(decision, AdmissionDecision::Undetermined(_)))
    );
}
