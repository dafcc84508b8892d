//! Selects the sets of deleted Ingresses to check.
//!
//! Ingresses without a common host do not affect each other, so one render checks one set for every group.

use std::collections::{BTreeMap, BTreeSet};

/// The size up to which every subset of a group is checked.
const MAX_EXHAUSTIVE: usize = 5;
/// The size up to which each Ingress is checked as the first and as the last to be deleted.
const MAX_SINGLED_OUT: usize = 15;

pub(super) struct DeletionGroups {
    /// The position of each Ingress's group.
    positions: BTreeMap<usize, usize>,
    /// The members of each group, and the deleted ones in each of its stages.
    groups: Vec<(Vec<usize>, Vec<Vec<usize>>)>,
}

/// Joins the sets of Ingresses that overlap.
pub(super) fn groups(sets: impl Iterator<Item = Vec<usize>>) -> DeletionGroups {
    let mut joined: Vec<BTreeSet<usize>> = Vec::new();
    for set in sets.collect::<BTreeSet<_>>() {
        let mut group = BTreeSet::from_iter(set.clone());
        group.extend(
            joined
                .extract_if(.., |other| set.iter().any(|member| other.contains(member)))
                .flatten(),
        );
        joined.push(group);
    }
    let positions = joined
        .iter()
        .enumerate()
        .flat_map(|(at, group)| group.iter().map(move |member| (*member, at)));
    let with_stages = |group: &BTreeSet<usize>| {
        let members: Vec<_> = group.iter().copied().collect();
        let stages = stages(&members);
        (members, stages)
    };
    DeletionGroups {
        positions: positions.collect(),
        groups: joined.iter().map(with_stages).collect(),
    }
}

/// Returns the empty set, and then proper subsets.
fn stages(members: &[usize]) -> Vec<Vec<usize>> {
    let count = members.len();
    let select =
        |is_deleted: &dyn Fn(usize) -> bool| (0..count).filter(|at| is_deleted(*at)).map(|at| members[at]).collect();
    if count <= MAX_EXHAUSTIVE {
        return (0..(1_usize << count) - 1)
            .map(|bits| select(&|at| bits >> at & 1 == 1))
            .collect();
    }
    let mut stages = vec![Vec::new()];
    if count <= MAX_SINGLED_OUT {
        for single in 0..count {
            stages.extend([select(&|at| at == single), select(&|at| at != single)]);
        }
    } else {
        // For any two Ingresses, one of these sets has the first but not the second.
        for bit in 0..=(count - 1).ilog2() {
            stages.extend([select(&|at| at >> bit & 1 == 0), select(&|at| at >> bit & 1 == 1)]);
        }
    }
    stages
}

impl DeletionGroups {
    pub(super) fn find_group(&self, member: usize) -> usize {
        self.positions[&member]
    }

    pub(super) fn stage_count(&self) -> usize {
        self.groups
            .iter()
            .map(|(_, stages)| stages.len())
            .max()
            .unwrap_or_default()
    }

    pub(super) fn has_stage(&self, group: usize, stage: usize) -> bool {
        stage < self.groups[group].1.len()
    }

    pub(super) fn deleted(&self, stage: usize) -> BTreeSet<usize> {
        self.groups
            .iter()
            .filter_map(|(_, stages)| stages.get(stage))
            .flatten()
            .copied()
            .collect()
    }

    /// Returns the members of the groups whose subsets are not all checked.
    pub(super) fn sampled(&self) -> impl Iterator<Item = usize> {
        self.groups
            .iter()
            .filter(|(members, _)| members.len() > MAX_EXHAUSTIVE)
            .flat_map(|(members, _)| members.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_ingress_is_deleted_once_while_each_other_one_stays() {
        for count in [2, MAX_EXHAUSTIVE, MAX_SINGLED_OUT, 16, 17, 100] {
            let stages = stages(&(0..count).collect::<Vec<_>>());
            assert!(stages.len() <= 31 && stages[0].is_empty(), "{count}: {stages:?}");
            for (deleted, staying) in (0..count)
                .flat_map(|a| (0..count).map(move |b| (a, b)))
                .filter(|(a, b)| a != b)
            {
                assert!(
                    stages
                        .iter()
                        .any(|stage| stage.contains(&deleted) && !stage.contains(&staying)),
                    "{count}"
                );
            }
        }
    }

    #[test]
    fn a_chain_of_common_hosts_is_one_group() {
        let groups = groups([vec![0, 1], vec![2, 3], vec![1, 2], vec![4, 5]].into_iter());
        assert_eq!(groups.find_group(0), groups.find_group(3));
        assert_ne!(groups.find_group(0), groups.find_group(4));
        assert_eq!(groups.stage_count(), 15);
    }
}
