//! Selects files by glob, without visiting the paths that a glob's literal prefix rules out.

use std::{ops::Bound, sync::Arc};

use globset::{GlobBuilder, GlobSet, GlobSetBuilder};
use haptic_model::{File, FileSet};

use crate::set::InvalidPluginSet;

pub(crate) struct Globs {
    set: GlobSet,
    /// The literal prefixes of the globs. They are sorted, and none starts with another.
    prefixes: Vec<String>,
}

// === impl Globs ===

impl Globs {
    pub(crate) fn new(plugin: &Arc<str>, patterns: &[String]) -> Result<Self, InvalidPluginSet> {
        let invalid = |glob: &str, source| InvalidPluginSet::Glob {
            plugin: Arc::clone(plugin),
            glob: glob.to_owned(),
            source,
        };
        let mut set = GlobSetBuilder::new();
        let mut prefixes = Vec::new();
        for pattern in patterns {
            let glob = GlobBuilder::new(pattern).literal_separator(true).build();
            set.add(glob.map_err(|error| invalid(pattern, error))?);
            prefixes.extend(pattern.split(['*', '?', '[', '{', '}', '\\']).next().map(str::to_owned));
        }
        prefixes.sort_unstable();
        prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter.as_str()));
        Ok(Self {
            set: set.build().map_err(|error| invalid(&patterns.join(", "), error))?,
            prefixes,
        })
    }

    pub(crate) fn matches(&self, file: &File) -> bool {
        self.set.is_match(file.path.as_str())
    }

    /// Returns the matching files in the order of their paths.
    pub(crate) fn select<'a>(&self, files: &'a FileSet) -> Vec<&'a File> {
        self.candidates(files).filter(|file| self.matches(file)).collect()
    }

    fn candidates<'a>(&self, files: &'a FileSet) -> impl Iterator<Item = &'a File> {
        self.prefixes.iter().flat_map(move |prefix| {
            let following = files.range::<_, str>((Bound::Included(prefix.as_str()), Bound::Unbounded));
            following
                .map(|(_, file)| file)
                .take_while(move |file| file.path.as_str().starts_with(prefix.as_str()))
        })
    }
}

#[cfg(test)]
mod tests {
    use haptic_model::{FileKind, FilePath};

    use super::*;

    fn files(certificates: usize) -> FileSet {
        let fixed = [
            "a",
            "general/a.http",
            "general/b/c.http",
            "general/spoe-a.conf",
            "haproxy.cfg",
        ];
        let paths = (0..certificates)
            .map(|number| format!("ssl/{number}.pem"))
            .chain(fixed.map(str::to_owned));
        let paths = paths.map(|path| FilePath::new(&path).expect("the path is valid"));
        paths
            .map(|path| (path.clone(), File::new(path, FileKind::General, "")))
            .collect()
    }

    fn globs(patterns: &[&str]) -> Globs {
        let patterns: Vec<_> = patterns.iter().map(|&pattern| pattern.to_owned()).collect();
        Globs::new(&"test".into(), &patterns).expect("the globs are valid")
    }

    #[test]
    fn selects_the_same_files_as_matching_every_path() {
        let files = files(200);
        let patterns = [
            "**",
            "**/*.http",
            "general/**",
            "general/**/a.http",
            "{a,ssl/1.pem}",
            "ssl/[12]?.pem",
            "\\a",
            "a",
            "z*",
        ];
        for first in patterns {
            for second in patterns {
                let globs = globs(&[first, second]);
                let expected: Vec<_> = files.values().filter(|file| globs.matches(file)).collect();
                assert_eq!(globs.select(&files), expected, "{first} {second}");
            }
        }
    }

    #[test]
    fn visits_only_paths_with_a_literal_prefix() {
        let globs = globs(&["haproxy.cfg", "general/spoe-*.conf", "general/*.http"]);
        for certificates in [10, 5_000] {
            assert_eq!(globs.candidates(&files(certificates)).count(), 4);
        }
    }
}
