//! Turns the outcome of a batch of proposals into one decision per proposal.

use haptic_model::{Finding, FindingCode, ObjectRef};

use crate::{AdmissionDecision, Proposal};

/// The result of reviewing a batch of proposals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReviewOutcome {
    Accepted { warnings: Vec<Finding> },
    Rejected { errors: Vec<Finding> },
    Undetermined(Finding),
}

/// Reviews all proposals as one batch, then splits rejected batches until each proposal has its own decision. `attempt`
/// receives indices into `proposals`.
pub(crate) fn decide(
    proposals: &[Proposal],
    mut attempt: impl FnMut(&[usize]) -> ReviewOutcome,
) -> Vec<AdmissionDecision> {
    let mut decisions: Vec<Option<AdmissionDecision>> = proposals.iter().map(|_| None).collect();
    let mut pending: Vec<Vec<usize>> = vec![(0..proposals.len()).collect()];
    while let Some(batch) = pending.pop() {
        let [first, others @ ..] = &*batch else { continue };
        let outcome = attempt(&batch);
        if others.is_empty() {
            decisions[*first] = Some(outcome.into());
            continue;
        }
        match outcome {
            ReviewOutcome::Accepted { warnings }
                if warnings
                    .iter()
                    .all(|warning| is_about_batch(warning, &batch, proposals)) =>
            {
                for index in batch {
                    let own = |warning: &&Finding| warning.object.as_ref() == Some(&proposals[index].object);
                    let warnings = warnings.iter().filter(own).cloned().collect();
                    decisions[index] = Some(AdmissionDecision::Allowed { warnings });
                }
            }
            // Split the batch, so that a client never sees warnings caused by another client's proposal.
            ReviewOutcome::Accepted { .. } => pending.extend(bisect(&batch)),
            ReviewOutcome::Rejected { errors } => pending.extend(split_by_suspects(&batch, &errors, proposals)),
            ReviewOutcome::Undetermined(finding) => {
                let (deletions, writes): (Vec<_>, Vec<_>) =
                    batch.iter().partition(|index| proposals[**index].is_deletion());
                let spares_deletions = matches!(finding.code, FindingCode::ReadFailed | FindingCode::PluginFailed);
                if spares_deletions && !deletions.is_empty() && !writes.is_empty() {
                    pending.extend([writes, deletions]);
                    continue;
                }
                for index in batch {
                    decisions[index] = Some(AdmissionDecision::Undetermined(finding.clone()));
                }
            }
        }
    }
    decisions
        .into_iter()
        .map(|decision| decision.expect("splitting ends with a decision for every proposal"))
        .collect()
}

// === impl AdmissionDecision ===

impl From<ReviewOutcome> for AdmissionDecision {
    fn from(outcome: ReviewOutcome) -> Self {
        match outcome {
            ReviewOutcome::Accepted { warnings } => Self::Allowed { warnings },
            ReviewOutcome::Rejected { errors } => Self::Denied { causes: errors },
            ReviewOutcome::Undetermined(finding) => Self::Undetermined(finding),
        }
    }
}

/// Splits a batch into one batch per proposal named in `caused` and one for the rest. Bisects it if none is named.
fn split_by_suspects(batch: &[usize], errors: &[Finding], proposals: &[Proposal]) -> Vec<Vec<usize>> {
    let named = |object: &ObjectRef| errors.iter().any(|finding| finding.object.as_ref() == Some(object));
    let (suspects, others): (Vec<usize>, Vec<usize>) = batch
        .iter()
        .copied()
        .partition(|index| named(&proposals[*index].object));
    if suspects.is_empty() {
        return bisect(batch);
    }
    suspects
        .into_iter()
        .map(|suspect| vec![suspect])
        .chain([others])
        .collect()
}

fn bisect(batch: &[usize]) -> Vec<Vec<usize>> {
    let (left, right) = batch.split_at(batch.len() / 2);
    vec![right.to_vec(), left.to_vec()]
}

/// Returns whether the finding is about one of the chosen proposals.
fn is_about_batch(finding: &Finding, batch: &[usize], proposals: &[Proposal]) -> bool {
    batch
        .iter()
        .any(|index| finding.object.as_ref() == Some(&proposals[*index].object))
}
