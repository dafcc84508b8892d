//! Diffs general files, and dispatches every other file to the module for its kind.

use haptic_model::{CONFIG_PATH, FileKind, FilePath, FileRecord, Op, ReasonCode};
use imbl::ordmap::DiffItem;

use crate::plan::{
    DiffInput, backends::ServerCertificates, certificates::Certificates, crt_lists, guards::MapGuards, maps,
    references::References, script::Script, sni,
};

#[derive(Clone, Copy)]
enum Change<'a> {
    Added,
    Edited { old: &'a FileRecord },
    Removed,
}

/// A file that differs between the plans. `file` is its record in the next plan, or in the old one if it was removed.
struct Difference<'a> {
    path: &'a FilePath,
    file: &'a FileRecord,
    change: Change<'a>,
}

pub(super) fn compare(input: DiffInput<'_>, servers: &ServerCertificates, script: &mut Script) {
    let mut differences = differences(input, script);
    differences.retain(|difference| !difference.reloads_by_kind(script));
    let references = References::new(input, differences.iter().map(|difference| difference.path).collect());
    for difference in &differences {
        let Difference { path, file, change } = *difference;
        match (file.kind, change) {
            (FileKind::Map, _) => map(input, difference, &references, script),
            (FileKind::General | FileKind::Config, _) => general(difference, &references, script),
            (FileKind::CrtList, Change::Edited { old }) => {
                crt_lists::change(input, path, (old, file), &references, script);
            }
            (FileKind::CrtList, Change::Added) => {
                let message = format!("crt-list {path} is new, and HAProxy reads a new crt-list only on a reload");
                script.reload(ReasonCode::CrtListNotLoaded, message);
            }
            (FileKind::CrtList, Change::Removed) => difference.reload(script),
            (FileKind::Cert | FileKind::Ca | FileKind::Crl, _) => {}
        }
    }
    let certificates = Certificates::new(input, &references, servers, script);
    for Difference { path, file, change } in differences {
        if matches!(file.kind, FileKind::Cert | FileKind::Ca | FileKind::Crl) {
            match change {
                Change::Added => certificates.added(path, file.kind, script),
                Change::Edited { .. } => certificates.changed(path, file.kind, script),
                Change::Removed => certificates.removed(path, file.kind, script),
            }
        }
    }
    certificates.finish(script);
    if script.reasons.is_empty() {
        sni::check(input, &references, script);
    }
}

/// Records the changed and removed files in `script`, and returns the differences that the sections do not cover.
fn differences<'a>(input: DiffInput<'a>, script: &mut Script) -> Vec<Difference<'a>> {
    let mut differences = Vec::new();
    let mut removed = Vec::new();
    for item in input.old.files.diff(&input.next.files) {
        let (path, old, file) = match item {
            DiffItem::Add(path, file) => (path, None, file),
            DiffItem::Update {
                old: (_, old),
                new: (path, file),
            } => (path, Some(old), file),
            DiffItem::Remove(path, file) => {
                script.removed_files.push(path.clone());
                removed.push(Difference {
                    path,
                    file,
                    change: Change::Removed,
                });
                continue;
            }
        };
        let changed = old.is_none_or(|old| old.digest != file.digest || old.kind != file.kind);
        if changed {
            script.changed_files.push(path.clone());
        }
        // The worker may have missed edits that were made while `reload_on_change` was off.
        let may_be_stale = file.reload_on_change && old.is_some_and(|old| !old.reload_on_change);
        if (changed || may_be_stale) && path.as_str() != CONFIG_PATH {
            differences.push(Difference {
                path,
                file,
                change: old.map_or(Change::Added, |old| Change::Edited { old }),
            });
        }
    }
    differences.extend(removed);
    differences
}

fn map(input: DiffInput<'_>, difference: &Difference<'_>, references: &References<'_>, script: &mut Script) {
    let Difference { path, file, change } = *difference;
    let loaded = input.baseline.inventory.maps.contains(path);
    match change {
        Change::Edited { old } if loaded => maps::change(path, old, file, script),
        Change::Edited { old } if references.is_only_patterns(path, file.kind) => {
            maps::replace(path, Op::PatternReplace { file: path.clone() }, (old, file), script);
        }
        _ => map_without_commands(difference, loaded, references, script),
    }
}

fn map_without_commands(difference: &Difference<'_>, loaded: bool, references: &References<'_>, script: &mut Script) {
    let Difference { path, file, change } = *difference;
    script.maps.has_unreachable_guard |= difference.sets_guard();
    match change {
        // A new map usually comes with the section that uses it, which has already caused a reload.
        Change::Added if !script.reasons.is_empty() => {}
        _ if loaded || !references.usages(path, file.kind).is_empty() => difference.reload(script),
        Change::Removed => script.note(ReasonCode::Note, format!("map {path} was removed")),
        Change::Added | Change::Edited { .. } => {
            let message = format!("the configuration does not refer to map {path}, so only its file is written");
            script.note(ReasonCode::MapNotLoaded, message);
        }
    }
}

fn general(difference: &Difference<'_>, references: &References<'_>, script: &mut Script) {
    let Difference { path, file, change } = *difference;
    match change {
        Change::Added if !file.reload_on_change => {}
        Change::Edited { .. } if !file.reload_on_change => {
            let message = format!("file {path} has `reloadOnChange: false`, so HAProxy reads it at its next reload");
            script.note(ReasonCode::Note, message);
        }
        Change::Removed if !file.reload_on_change => script.note(ReasonCode::Note, format!("file {path} was removed")),
        Change::Edited { .. } if references.is_only_patterns(path, file.kind) => replace_patterns(path, script),
        _ => difference.reload(script),
    }
}

fn replace_patterns(path: &FilePath, script: &mut Script) {
    script.maps.upserts.push(Op::PatternReplace { file: path.clone() });
}

// === impl Difference ===

impl Difference<'_> {
    /// Adds a reload reason and returns `true` if the file's kind changed, or if the file is marked `reload_on_change`
    /// although its kind normally changes at run time.
    fn reloads_by_kind(&self, script: &mut Script) -> bool {
        let Self { path, file, change } = *self;
        match change {
            Change::Edited { old } if old.kind != file.kind => {
                let message = format!("the kind of {path} changed from {} to {}", old.kind, file.kind);
                script.reload(ReasonCode::FileReloadsOnChange, message);
            }
            _ if file.reload_on_change && file.kind != FileKind::General => self.reload(script),
            _ => return false,
        }
        script.maps.has_unreachable_guard |= self.sets_guard();
        true
    }

    fn sets_guard(&self) -> bool {
        match self.change {
            Change::Added => !MapGuards::between(None, self.file).set.is_empty(),
            Change::Edited { old } => !MapGuards::between(Some(old), self.file).set.is_empty(),
            Change::Removed => false,
        }
    }

    fn reload(&self, script: &mut Script) {
        let (code, description) = match self.change {
            Change::Added => (ReasonCode::FileReloadsOnChange, "is new"),
            Change::Edited { .. } => (ReasonCode::FileReloadsOnChange, "changed"),
            Change::Removed => (ReasonCode::FileRemoved, "was removed"),
        };
        script.reload(
            code,
            format!(
                "{} {} {description}, and HAProxy reads it only on a reload",
                self.file.kind, self.path
            ),
        );
    }
}
