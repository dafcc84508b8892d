//! Merges the files that templates declare whole, such as certificates. Several units may declare the same file.

use std::{collections::HashMap, sync::Arc};

use haptic_model::{Entries, File, FileKind, FilePath, SharedList, SourceSpans};
use imbl::OrdMap;

use super::{ClaimantRank, SharedFiles, TopLevel, wins};
use crate::{assemble::conflict, records::UnitOutput};

/// The declarations of units by path, oldest first.
pub(super) type FileClaims = OrdMap<(FilePath, ClaimantRank), File>;

pub(super) fn merge(top_level: &TopLevel, units: &SharedList<Arc<UnitOutput>>, merged: &mut SharedFiles) {
    for ((path, text), (kind, reload_on_change, _)) in top_level.texts.iter().zip(&top_level.kinds) {
        if *kind != FileKind::Map {
            let mut file = File::new(path.clone(), *kind, text.clone());
            file.reload_on_change = *reload_on_change;
            merged.add(file, Entries::Opaque);
        }
    }
    for file in &top_level.files {
        merged.add(file.clone(), Entries::Opaque);
    }
    let mut owners: HashMap<&FilePath, &Arc<UnitOutput>> = HashMap::new();
    for unit in units {
        for file in &unit.claims.files {
            let rank = ClaimantRank::from_unit(Some(unit));
            merged
                .file_claims
                .insert((file.path.clone(), rank.clone()), file.clone());
            let owner = owners.get(&file.path).copied();
            if merged
                .files
                .get(&file.path)
                .is_some_and(|existing| existing.digest != file.digest)
            {
                let newcomer_wins = wins(Some(unit), owner);
                let loser = if newcomer_wins { owner } else { Some(unit) };
                let message = format!(
                    "`{}` is also declared by another object, with different content",
                    file.path
                );
                merged.findings.push(conflict(loser, message));
                if !newcomer_wins {
                    continue;
                }
            } else if merged.files.contains_key(&file.path)
                && owner.is_none_or(|owner| ClaimantRank::from_unit(Some(owner)) < rank)
            {
                // An equal declaration does not take the file from an older unit or from the configuration itself.
                continue;
            }
            owners.insert(&file.path, unit);
            merged.add_claimed(file, &rank);
        }
    }
}

fn file_claims<'a>(claims: &'a FileClaims, path: &'a FilePath) -> impl Iterator<Item = (&'a ClaimantRank, &'a File)> {
    let claims = claims.range((path.clone(), ClaimantRank::default())..);
    claims
        .take_while(move |((claimed, _), _)| claimed == path)
        .map(|((_, rank), file)| (rank, file))
}

/// Returns whether the declarations of a path agree. Sensitive files never count as agreeing, because they also affect
/// findings.
fn is_uncontested(claims: &FileClaims, path: &FilePath) -> bool {
    let mut files = file_claims(claims, path).map(|(_, file)| file).peekable();
    let digest = files.peek().map(|first| first.digest);
    files.all(|file| Some(file.digest) == digest && !file.sensitive)
}

// === impl SharedFiles ===

impl SharedFiles {
    /// Updates the file at `path` after its declarations changed. Returns `None` if a full merge is needed.
    pub(super) fn patch_file(&mut self, path: &FilePath, earlier: &Self) -> Option<()> {
        let top_level = &self.top_level;
        let mut outside = top_level
            .texts
            .iter()
            .map(|(path, _)| path)
            .chain(top_level.files.iter().map(|file| &file.path));
        let is_generated = self.records.get(path).is_some_and(|record| !record.entries.is_opaque());
        if is_generated
            || outside.any(|other| other == path)
            || !is_uncontested(&earlier.file_claims, path)
            || !is_uncontested(&self.file_claims, path)
        {
            return None;
        }
        let oldest = file_claims(&self.file_claims, path)
            .next()
            .map(|(rank, file)| (rank.clone(), file.clone()));
        match oldest {
            Some((rank, file)) => self.add_claimed(&file, &rank),
            None => self.remove(path),
        }
        Some(())
    }

    fn add_claimed(&mut self, file: &File, rank: &ClaimantRank) {
        let mut spans = SourceSpans::default();
        spans.push(1, rank.origin(&file.path));
        self.sources.insert(file.path.clone(), Arc::new(spans));
        self.add(file.clone(), Entries::Opaque);
    }
}
