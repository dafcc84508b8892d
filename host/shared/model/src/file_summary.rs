//! The properties of a whole file set, which each render updates from its differences to the previous one.

use std::{ops::Bound, sync::Arc};

use imbl::{OrdMap, ordmap::DiffItem};

use crate::{FilePath, FileRecord, Framer, PLAN_SCHEMA_VERSION, PlanId, SetHash};

type Records = OrdMap<FilePath, Arc<FileRecord>>;

/// The identity and the totals of a plan's files.
#[derive(Clone, Debug, Default)]
pub struct FileSummary {
    files: Records,
    hash: SetHash,
    bytes: u64,
    has_nested_path: bool,
}

impl FileSummary {
    pub fn update(&mut self, files: &Records) {
        let earlier = std::mem::replace(&mut self.files, files.clone());
        self.has_nested_path = self.has_nested_path && files.keys().any(|path| is_nested(files, path.as_str()));
        for difference in earlier.diff(files) {
            let (path, old, new) = match difference {
                DiffItem::Add(path, file) => (path, None, Some(file)),
                DiffItem::Update {
                    old: (_, old),
                    new: (path, new),
                } => (path, Some(old), Some(new)),
                DiffItem::Remove(path, file) => (path, Some(file), None),
            };
            let member = |file: &FileRecord| {
                let mut framer = Framer::default();
                frame(&mut framer, path, file);
                framer.finish()
            };
            if let Some(old) = old {
                self.hash.remove(member(old));
                self.bytes -= old.size;
            }
            if let Some(new) = new {
                self.hash.insert(member(new));
                self.bytes += new.size;
            }
            self.has_nested_path |= old.is_none() && is_nested(files, path.as_str());
        }
    }

    /// Returns the plan ID. The sections are covered by the digest of `haproxy.cfg`.
    pub fn plan_id(&self) -> PlanId {
        let mut framer = Framer::default();
        framer.field(PLAN_SCHEMA_VERSION.to_be_bytes());
        if self.files.len() > SetHash::MAX_LISTED {
            framer.field(self.hash.digest().as_bytes());
        } else {
            self.files
                .iter()
                .for_each(|(path, file)| frame(&mut framer, path, file));
        }
        PlanId(framer.finish())
    }

    pub fn files(&self) -> &Records {
        &self.files
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns whether the path of one file is a directory in that of another.
    pub fn has_nested_path(&self) -> bool {
        self.has_nested_path
    }
}

fn frame(framer: &mut Framer, path: &FilePath, file: &FileRecord) {
    framer
        .field(path.as_str())
        .field([
            file.kind as u8,
            u8::from(file.reload_on_change) | (u8::from(file.sensitive) << 1),
        ])
        .field(file.size.to_be_bytes())
        .field(file.digest.as_bytes());
}

/// Returns whether a file is inside `path`, or `path` is inside a file.
fn is_nested(files: &Records, path: &str) -> bool {
    let directory = format!("{path}/");
    let next = files
        .range::<_, str>((Bound::Included(directory.as_str()), Bound::Unbounded))
        .next();
    next.is_some_and(|(next, _)| next.as_str().starts_with(&directory))
        || path.match_indices('/').any(|(end, _)| files.contains_key(&path[..end]))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{Digest, Entries, FileKind, Plan};

    fn put(files: &mut Records, path: &str, text: &str) {
        let digest = Digest::compute(text.as_bytes());
        let size = text.len() as u64;
        let kind = FileKind::General;
        let record = FileRecord {
            digest,
            size,
            kind,
            reload_on_change: false,
            sensitive: false,
            entries: Entries::Opaque,
        };
        files.insert(FilePath::new(path).unwrap(), Arc::new(record));
    }

    #[test]
    fn updated_summary_equals_a_new_one() {
        let mut files = Records::new();
        let mut summary = FileSummary::default();
        let mut ids = BTreeSet::new();
        (1..SetHash::MAX_LISTED).for_each(|number| put(&mut files, &format!("d/{number}"), "x"));
        for (path, text, is_nested) in [
            ("a", Some("1"), false),
            ("b", Some("2"), false),
            ("a", Some("2"), false),
            ("b", Some("1"), false),
            ("a/inner", Some(""), true),
            ("c", Some("3"), true),
            ("a", None, false),
            ("d", Some("44"), true),
        ] {
            match text {
                Some(text) => put(&mut files, path, text),
                None => drop(files.remove(path)),
            }
            summary.update(&files);
            let bytes: u64 = files.values().map(|file| file.size).sum();
            let found = (summary.plan_id(), summary.bytes(), summary.has_nested_path());
            assert_eq!(found, (Plan::identify(&files), bytes, is_nested), "{path}");
            assert!(ids.insert(summary.plan_id()), "{path}");
        }
    }
}
