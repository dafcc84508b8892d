//! Diffs the entries of a crt-list.
//!
//! HAProxy can only append entries. An entry's position matters in two ways: the first entry can be the default
//! certificate, which this module checks, and the earlier of two entries wins a shared name, which [`super::sni`]
//! checks. New entries are added before old ones are deleted, so a remaining host never loses its certificate.

use std::collections::{HashMap, HashSet};

use haptic_model::{CrtListEntry, Entries, FileKind, FilePath, FileRecord, Op, ReasonCode, SharedList};

use crate::plan::{DiffInput, align, references::References, script::Script};

/// Plans the operations for a crt-list whose content changed.
pub(super) fn change(
    input: DiffInput<'_>,
    path: &FilePath,
    (old, next): (&FileRecord, &FileRecord),
    references: &References<'_>,
    script: &mut Script,
) {
    if !input.baseline.inventory.crt_lists.contains(path) {
        let message = format!("crt-list {path} is not loaded by the running HAProxy");
        return script.reload(ReasonCode::CrtListNotLoaded, message);
    }
    let (Entries::CrtList(before), Entries::CrtList(after)) = (&old.entries, &next.entries) else {
        let message = format!("crt-list {path} changed, and its entries are not declared");
        return script.reload(ReasonCode::CrtListNotLoaded, message);
    };
    let planned = check_default(path, before, after, references).and_then(|()| operations(input, path, before, after));
    match planned {
        Ok(Operations { adds, deletes }) => {
            script.crt_list_adds.extend(adds);
            script.crt_list_deletes.extend(deletes);
        }
        Err(message) => script.reload(ReasonCode::CrtListNotLoaded, format!("crt-list {path}: {message}")),
    }
}

struct Operations {
    adds: Vec<Op>,
    deletes: Vec<Op>,
}

fn check_default(
    path: &FilePath,
    before: &SharedList<CrtListEntry>,
    after: &SharedList<CrtListEntry>,
    references: &References<'_>,
) -> Result<(), String> {
    if before.front() == after.front() {
        return Ok(());
    }
    let mut binds = references.binds().iter().filter(|bind| bind.loads(path)).peekable();
    if binds.peek().is_none() || binds.any(|bind| bind.takes_default_from(path)) {
        return Err(
            "its first entry changed, which is the default certificate until a reload; put `crt` before \
                    `crt-list` on the bind, or set `strict-sni`"
                .to_owned(),
        );
    }
    Ok(())
}

fn operations(
    input: DiffInput<'_>,
    list: &FilePath,
    before: &SharedList<CrtListEntry>,
    after: &SharedList<CrtListEntry>,
) -> Result<Operations, String> {
    let (old_middle, next_middle) = align::middles(before, after);
    let certificates = align::changed_keys(&old_middle, &next_middle, |entry| entry.certificate.as_str());
    // The entries of every other certificate are in both lists.
    let is_affected = |entry: &CrtListEntry| certificates.contains(entry.certificate.as_str());
    let before: Vec<_> = before.iter().filter(|entry| is_affected(entry)).collect();
    let after: Vec<_> = after.iter().filter(|entry| is_affected(entry)).collect();
    let old: HashSet<_> = before.iter().copied().collect();
    let next: HashSet<_> = after.iter().copied().collect();
    let kept = old_middle
        .into_iter()
        .filter(|entry| !is_affected(entry) || next.contains(entry));
    if !kept.eq(next_middle
        .into_iter()
        .filter(|entry| !is_affected(entry) || old.contains(entry)))
    {
        return Err("its entries were reordered, and HAProxy can only append entries at run time".to_owned());
    }
    let mut adds = Vec::new();
    for entry in after.iter().copied().filter(|entry| !old.contains(entry)) {
        check_files(input, entry)?;
        adds.push(Op::CrtListAdd {
            list: list.clone(),
            entry: entry.clone(),
        });
    }
    let remaining: HashSet<_> = after.iter().map(|entry| &entry.certificate).collect();
    let mut lines = HashMap::<_, usize>::new();
    for &entry in &before {
        *lines.entry((&entry.certificate, &entry.sni)).or_default() += 1;
    }
    let mut deletes = Vec::new();
    let mut released = HashSet::new();
    for entry in before.iter().copied().filter(|entry| !next.contains(entry)) {
        let certificate = &entry.certificate;
        if !remaining.contains(certificate) {
            if released.insert(certificate) {
                deletes.push(Op::CrtListDel {
                    list: list.clone(),
                    certificate: certificate.clone(),
                });
            }
        } else if lines[&(certificate, &entry.sni)] > 1 {
            return Err(format!(
                "two entries of {certificate} have the same names, so neither can be selected"
            ));
        } else {
            deletes.push(Op::CrtListDelEntry {
                list: list.clone(),
                entry: entry.clone(),
            });
        }
    }
    Ok(Operations { adds, deletes })
}

/// Checks that every file that a new entry references is loaded or can be loaded at run time.
fn check_files(input: DiffInput<'_>, entry: &CrtListEntry) -> Result<(), String> {
    let inventory = input.baseline.inventory;
    let in_set = input
        .next
        .files
        .get(&entry.certificate)
        .is_some_and(|file| file.kind == FileKind::Cert);
    if !in_set && !inventory.certificates.contains(&entry.certificate) {
        return Err(format!("{} is not loaded and not in the file set", entry.certificate));
    }
    let words = entry.options.split_whitespace();
    for (keyword, file) in words.clone().zip(words.skip(1)) {
        let loaded = match keyword {
            "ca-file" | "ca-verify-file" => &inventory.ca_files,
            "crl-file" => &inventory.crl_files,
            _ => continue,
        };
        if !loaded.contains(file) {
            return Err(format!("`{keyword} {file}` of {} is not loaded", entry.certificate));
        }
    }
    Ok(())
}
