//! Reduces a large output to the part that a change affects, so that `haproxy -c` is cheap enough to run for each
//! write in the webhook and each second in the render gate.
//!
//! A scope has the core sections, the profiles, everything that differs from the other state, and whatever those refer
//! to. Its size follows the change. Only the search for the users of a replaced part reads all backends.

mod change;
mod config;
mod lists;
mod messages;
mod references;

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet, HashSet},
    ops::Range,
    time::Duration,
};

use haptic_haproxy::config_check::PodContents;
use haptic_model::{BackendRecord, CONFIG_PATH, File, FileKind, FileSet, Rendered, SectionKind, SectionRecord};
use imbl::ordmap::DiffItem;
use memchr::memchr_iter;

pub use change::check_change;
use config::{ConfigText, Position};
use references::{Reference, references};

/// The longest estimated duration of a full check. It leaves 50 ms of 300 ms for the start of HAProxy.
pub const FULL_CHECK_LIMIT: Duration = Duration::from_millis(250);

/// The estimated duration of a full check below which a scope saves less than it costs. The core sections count too.
pub(crate) const SCOPE_BREAK_EVEN: Duration = Duration::from_millis(10);
/// The keywords whose values must differ among all backends, which only a full check can verify.
const UNIQUE_KEYWORDS: [&str; 2] = ["id", "guid"];

/// Estimates of the time that `haproxy -c` needs, including the time to write the files.
const TIME_PER_CERTIFICATE: Duration = Duration::from_millis(1);
const TIME_PER_FILE: Duration = Duration::from_micros(50);
const TIME_PER_BACKEND: Duration = Duration::from_micros(100);
const TIME_PER_BYTE: Duration = Duration::from_nanos(50);

/// Maximum number of replaced or removed parts in a scope. Each costs a search for its users.
const MAX_SEARCHES: usize = 512;

/// A file set that HAProxy can check in place of a whole render.
pub(crate) struct CheckScope<'a> {
    pub(crate) files: FileSet,
    rendered: &'a Rendered,
    backends: BTreeMap<&'a str, &'a BackendRecord>,
    changed_files: BTreeSet<&'a str>,
    /// The lines of each map and crt-list that was reduced.
    lines: BTreeMap<&'a str, Vec<KeptLine>>,
    config: ConfigText<'a>,
    sections: Vec<KeptSection>,
    /// The lines of `sections`. Numbering them reads the whole text, so it is done only for a message.
    config_lines: OnceCell<Vec<KeptLine>>,
}

struct KeptSection {
    range: Range<Position>,
    is_context: bool,
}

#[derive(Clone, Copy)]
struct KeptLine {
    /// The 1-based number of the line in the whole render.
    number: u32,
    /// Whether the line is in an unchanged backend or entry, which the other state's scope may lack.
    is_context: bool,
}

/// The difference of a render from the other state.
#[derive(Default)]
struct Changes<'a> {
    /// Backends that are new or changed.
    backends: BTreeSet<&'a str>,
    /// Files that are new or changed.
    files: BTreeSet<&'a str>,
    /// The names of replaced or removed files, backends and core sections. Unchanged text that uses them may break.
    replaced: Vec<&'a str>,
}

/// Returns whether the estimated duration of a full check exceeds `limit`.
pub fn exceeds(rendered: &Rendered, limit: Duration) -> bool {
    let mut time = TIME_PER_BACKEND * saturated(rendered.plan.backends.len());
    rendered.files.values().any(|file| {
        time += if file.kind == FileKind::Cert {
            TIME_PER_CERTIFICATE
        } else {
            TIME_PER_FILE
        };
        time += TIME_PER_BYTE * saturated(file.content.len());
        time > limit
    })
}

/// Returns whether a change gets a scoped check, if a full one would take longer than `limit`. A change that may conflict
/// with an unchanged backend gets the full check for as long as that is affordable.
pub(crate) fn is_preferable(before: &Rendered, after: &Rendered, limit: Duration) -> bool {
    let has_unique_value = |backend: &BackendRecord| {
        let keywords = backend
            .servers
            .iter()
            .flat_map(|server| &server.keywords)
            .map(|keyword| &*keyword.name);
        backend
            .body
            .split_whitespace()
            .chain(keywords)
            .any(|word| UNIQUE_KEYWORDS.contains(&word))
    };
    let may_conflict = before.plan.backends.diff(&after.plan.backends).any(|item| match item {
        DiffItem::Add(_, backend) | DiffItem::Update { new: (_, backend), .. } => has_unique_value(backend),
        DiffItem::Remove(..) => false,
    });
    let may_conflict = may_conflict || core_sections(before).ne(core_sections(after));
    exceeds(
        after,
        if may_conflict && !limit.is_zero() {
            limit.max(FULL_CHECK_LIMIT)
        } else {
            limit
        },
    )
}

// === impl CheckScope ===

impl<'a> CheckScope<'a> {
    /// Reduces `after` to its difference from `before`. Returns `None` if only a full check can cover the change.
    pub(crate) fn from_change(before: &'a Rendered, after: &'a Rendered) -> Option<Self> {
        Self::new(after, before, &[])
    }

    /// Returns the same scope of the state before the change.
    pub(crate) fn before(&self, before: &'a Rendered) -> Option<Self> {
        Self::new(
            before,
            self.rendered,
            &self.backends.keys().copied().collect::<Vec<_>>(),
        )
    }

    fn new(rendered: &'a Rendered, other: &'a Rendered, backends: &[&'a str]) -> Option<Self> {
        let changes = Changes::between(rendered, other);
        if changes.replaced.len() > MAX_SEARCHES {
            return None;
        }
        let config = rendered.files.get(CONFIG_PATH)?;
        let first = rendered.plan.backends.values().find(|backend| !backend.is_written());
        let text = ConfigText::new(&config.content, first.map(AsRef::as_ref))?;
        let core = String::from_utf8(text.read(text.core()).collect::<Vec<_>>().concat()).ok()?;
        let users = changes.replaced.iter().flat_map(|name| text.backends_using(name));
        let names = changes.backends.iter().chain(backends).copied().chain(users);
        let records = names.filter_map(|name| rendered.plan.backends.get(name));
        let mut pending: Vec<_> = records.map(|record| Reference::Backend(record.as_ref())).collect();
        pending.extend(references(&core, rendered));
        pending.extend(rendered.files.get(PodContents::PATH).map(Reference::File));

        let mut scope = Self {
            files: FileSet::new(),
            rendered,
            backends: BTreeMap::new(),
            changed_files: changes.files.clone(),
            lines: BTreeMap::new(),
            sections: vec![KeptSection {
                range: text.core(),
                is_context: false,
            }],
            config: text,
            config_lines: OnceCell::new(),
        };
        while let Some(reference) = pending.pop() {
            if scope.contains(reference) {
                continue;
            }
            pending.extend(match reference {
                Reference::Backend(backend) => scope.add_backend(backend),
                Reference::File(file) => scope.add_file(file, other, &changes),
            });
        }
        scope.add_config(config, core, &changes)?;
        Some(scope)
    }

    fn contains(&self, reference: Reference<'_>) -> bool {
        match reference {
            Reference::Backend(backend) => backend.is_written() || self.backends.contains_key(&*backend.name),
            Reference::File(file) => file.kind == FileKind::Config || self.files.contains_key(&file.path),
        }
    }

    /// Adds a backend and returns its references.
    fn add_backend(&mut self, backend: &'a BackendRecord) -> Vec<Reference<'a>> {
        self.backends.insert(&backend.name, backend);
        let mut text = backend.body.to_string();
        for keyword in backend.servers.iter().flat_map(|server| &server.keywords) {
            text.extend([" ", &*keyword.name, " ", keyword.value.as_deref().unwrap_or_default()]);
        }
        references(&text, self.rendered)
    }

    /// Adds a file, reduced if it consists of entries, and returns its references.
    fn add_file(&mut self, file: &'a File, other: &Rendered, changes: &Changes<'_>) -> Vec<Reference<'a>> {
        let kept = match lists::reduce(file, self.rendered, other, &changes.replaced) {
            Some((text, lines)) => {
                self.lines.insert(file.path.as_str(), lines);
                with_content(file, text)
            }
            None => file.clone(),
        };
        // A general file may be a Lua script that loads other files.
        let found = match (file.kind, std::str::from_utf8(&kept.content)) {
            (FileKind::CrtList | FileKind::General, Ok(text)) => references(text, self.rendered),
            _ => Vec::new(),
        };
        self.files.insert(file.path.clone(), kept);
        found
    }

    /// Adds `haproxy.cfg` with the scope's backends.
    fn add_config(&mut self, config: &File, core: String, changes: &Changes<'_>) -> Option<()> {
        let mut text = core.into_bytes();
        for (name, backend) in &self.backends {
            let range = self.config.find(backend)?;
            self.config
                .read(range.clone())
                .for_each(|piece| text.extend_from_slice(piece));
            self.sections.push(KeptSection {
                range,
                is_context: !changes.backends.contains(name),
            });
        }
        self.files
            .insert(config.path.clone(), with_content(config, String::from_utf8(text).ok()?));
        Some(())
    }

    /// Returns the lines of a file that was reduced.
    fn kept_lines(&self, path: &str) -> Option<&Vec<KeptLine>> {
        if path != CONFIG_PATH {
            return self.lines.get(path);
        }
        Some(self.config_lines.get_or_init(|| {
            let mut lines = Vec::new();
            let mut position = self.config.core().start;
            let mut next = 1;
            for KeptSection { range, is_context } in &self.sections {
                let first = next + self.config.count_lines(position..range.start);
                position = range.end;
                next = first + self.config.count_lines(range.clone());
                lines.extend((first..next).map(|number| KeptLine {
                    number,
                    is_context: *is_context,
                }));
            }
            lines
        }))
    }
}

// === impl Changes ===

impl<'a> Changes<'a> {
    fn between(rendered: &'a Rendered, other: &'a Rendered) -> Self {
        let mut changes = Self::default();
        for item in other.plan.backends.diff(&rendered.plan.backends) {
            match item {
                DiffItem::Add(name, _) => {
                    changes.backends.insert(name);
                }
                DiffItem::Update {
                    old: (_, old),
                    new: (name, new),
                } => {
                    changes.backends.insert(name);
                    changes.replaced.extend(may_break_users(old, new).then_some(&**name));
                }
                DiffItem::Remove(name, _) => changes.replaced.push(name),
            }
        }
        let kept: HashSet<_> = core_sections(rendered).map(|section| section.text).collect();
        let replaced = core_sections(other).filter(|section| !kept.contains(&section.text));
        changes
            .replaced
            .extend(replaced.filter_map(|section| Some(section.name.split_once(' ')?.1)));
        for item in other.plan.files.diff(&rendered.plan.files) {
            let (old, new) = match item {
                DiffItem::Add(path, _) => (None, Some(path.as_str())),
                DiffItem::Update { new: (path, _), .. } => (Some(path.as_str()), Some(path.as_str())),
                DiffItem::Remove(path, _) => (Some(path.as_str()), None),
            };
            changes.files.extend(new);
            // HAProxy loads `site.pem.key` together with `site.pem`, so no line names it.
            let stem = old.or(new).and_then(|path| Some(path.rsplit_once('.')?.0));
            let stem = stem.filter(|stem| rendered.files.contains_key(*stem));
            let paths = old.filter(|path| *path != CONFIG_PATH).into_iter().chain(stem);
            changes
                .replaced
                .extend(paths.filter_map(|path| path.rsplit('/').next()));
        }
        changes
    }
}

fn core_sections(rendered: &Rendered) -> impl Iterator<Item = &SectionRecord> {
    rendered
        .plan
        .sections
        .iter()
        .take_while(|section| section.kind == SectionKind::Core)
}

/// Returns whether a backend may have lost something that others use, such as a stick table or a tracked server.
fn may_break_users(old: &BackendRecord, new: &BackendRecord) -> bool {
    let kept: HashSet<_> = new
        .servers
        .iter()
        .map(|server| (&server.name, &server.keywords))
        .collect();
    (&old.body, &old.profile) != (&new.body, &new.profile)
        || old
            .servers
            .iter()
            .any(|server| !kept.contains(&(&server.name, &server.keywords)))
}

fn with_content(file: &File, content: String) -> File {
    let reduced = File::new(file.path.clone(), file.kind, content);
    File {
        reload_on_change: file.reload_on_change,
        sensitive: file.sensitive,
        ..reduced
    }
}

fn count_lines(text: &[u8]) -> u32 {
    saturated(memchr_iter(b'\n', text).count())
}

fn saturated(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
