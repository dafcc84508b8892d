//! Finds the sections of the configuration text that changed, and checks whether a record explains each change.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{CONFIG_PATH, Digest, ReasonCode, SectionKind, SectionRecord};

use crate::plan::{DiffInput, align, script::Script};

/// Backends that were changed, added or removed.
#[derive(Default)]
pub(super) struct ChangedBackends(pub(super) BTreeSet<Arc<str>>);

type Texts<'a> = BTreeMap<&'a str, Vec<Digest>>;

pub(super) fn compare(input: DiffInput<'_>, script: &mut Script) -> ChangedBackends {
    let (old, next) = align::middles(&input.old.sections, &input.next.sections);
    if old.is_empty() && next.is_empty() {
        let digest = |plan: &haptic_model::Plan| plan.files.get(CONFIG_PATH).map(|file| file.digest);
        // A plan that an earlier release stored has the SHA-256 of a large file.
        let sha256 = || input.files.get(CONFIG_PATH).map(haptic_model::File::sha256);
        if digest(input.old) != digest(input.next) && digest(input.old) != sha256() {
            let message = "the configuration text changed outside of its sections";
            script.reload(ReasonCode::UnexplainedText, message);
        }
        return ChangedBackends::default();
    }
    compare_core(&old, &next, script);
    compare_profiles(&old, &next, script);
    let mut changed = changed_backends(&old, &next);
    let before = texts(&old, SectionKind::Servers);
    let after = texts(&next, SectionKind::Servers);
    let written = before
        .keys()
        .chain(after.keys())
        .filter(|name| before.get(*name) != after.get(*name));
    changed.0.extend(written.map(|name| Arc::from(*name)));
    changed
}

fn sections_by_kind<'a>(sections: &[&'a SectionRecord], kind: SectionKind) -> impl Iterator<Item = &'a SectionRecord> {
    sections.iter().copied().filter(move |section| section.kind == kind)
}

fn texts<'a>(sections: &[&'a SectionRecord], kind: SectionKind) -> Texts<'a> {
    let mut texts = Texts::new();
    for section in sections_by_kind(sections, kind) {
        texts.entry(&section.name).or_default().push(section.text);
    }
    texts
}

fn compare_core(old: &[&SectionRecord], next: &[&SectionRecord], script: &mut Script) {
    if sections_by_kind(old, SectionKind::Core).eq(sections_by_kind(next, SectionKind::Core)) {
        return;
    }
    script.core_changed = true;
    let before = texts(old, SectionKind::Core);
    let after = texts(next, SectionKind::Core);
    let reasons = script.reasons.len();
    for (name, text) in &after {
        match before.get(name) {
            None => script.reload(ReasonCode::SectionAdded, format!("{name} is new")),
            Some(known) if known != text => script.reload(ReasonCode::SectionChanged, format!("{name} changed")),
            Some(_) => {}
        }
    }
    for name in before.keys().filter(|name| !after.contains_key(*name)) {
        script.reload(ReasonCode::SectionRemoved, format!("{name} was removed"));
    }
    if script.reasons.len() == reasons {
        script.reload(
            ReasonCode::SectionChanged,
            "sections other than backends were reordered",
        );
    }
}

/// Diffs the profiles. Removing a profile needs no reload by itself: each backend that used it was either removed or
/// moved to another profile, and the backend diff handles both.
fn compare_profiles(old: &[&SectionRecord], next: &[&SectionRecord], script: &mut Script) {
    let before = texts(old, SectionKind::Profile);
    let after = texts(next, SectionKind::Profile);
    for (name, text) in &after {
        match before.get(name) {
            None => {
                let message = format!("profile {name} is new, and HAProxy reads profiles only on a reload");
                script.reload(ReasonCode::ProfileAdded, message);
            }
            Some(known) if known != text => {
                script.core_changed = true;
                script.reload(ReasonCode::ProfileChanged, format!("profile {name} changed"));
            }
            Some(_) => {}
        }
    }
    for name in before.keys().filter(|name| !after.contains_key(*name)) {
        script.note(
            ReasonCode::Note,
            format!("profile {name} is no longer used and stays loaded until the next reload"),
        );
    }
}

fn changed_backends(old: &[&SectionRecord], next: &[&SectionRecord]) -> ChangedBackends {
    let (old, next) = align::changed_items(old, next, |section| &*section.name);
    let before = texts(&old, SectionKind::Backend);
    let after = texts(&next, SectionKind::Backend);
    let differing = |sections: &[&SectionRecord], other: &Texts<'_>, own: &Texts<'_>| {
        sections_by_kind(sections, SectionKind::Backend)
            .filter(|section| other.get(&*section.name) != own.get(&*section.name))
            .map(|section| section.name.clone())
            .collect::<Vec<_>>()
    };
    let mut changed = BTreeSet::from_iter(differing(&next, &before, &after));
    changed.extend(differing(&old, &after, &before));
    ChangedBackends(changed)
}
