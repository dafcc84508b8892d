//! The records that template functions collect during a render.

use std::{
    collections::HashSet,
    sync::{Arc, LazyLock},
};

use haptic_model::{
    BackendRecord, Digest, File, FilePath, Finding, FindingCode, Framer, ObjectRef, Origin, ProfileRecord, ServerLines,
};
use minijinja::Value;

use crate::{
    bind::BindLine, certificates::KeyAlgorithm, declare::Declared, failure::Cause, map_entry::MapClaim, strings,
    values::Emission,
};

/// The order in which units win a contested key: the older object first, then the lower namespace and name. An object
/// without a creation timestamp counts as the youngest.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Precedence {
    without_time: bool,
    created: Arc<str>,
    pub(crate) namespace: Arc<str>,
    name: Arc<str>,
}

/// The declarations of one unit, or of the templates outside of units.
#[derive(Clone, Debug, Default)]
pub(crate) struct Records {
    pub(crate) profiles: Vec<Arc<ProfileSection>>,
    pub(crate) backends: Vec<Arc<BackendSection>>,
    pub(crate) binds: Vec<BindLine>,
    pub(crate) maps: Vec<MapDeclaration>,
    pub(crate) map_entries: Vec<MapClaim>,
    pub(crate) crt_lists: Vec<FilePath>,
    pub(crate) crt_list_entries: Vec<CrtListClaim>,
    pub(crate) files: Vec<File>,
    /// The subset of `files` that a `try_part` block declared outside of units.
    pub(crate) optional_files: Vec<FilePath>,
    /// The entries of `on_failure` blocks. A failing `try_part` block does not discard them.
    pub(crate) fallback: Vec<MapClaim>,
    pub(crate) findings: Vec<Finding>,
    pub(crate) conditional_findings: Vec<ConditionalFinding>,
    pub(crate) emissions: Vec<Emission>,
    pub(crate) declared: Declared,
}

/// A finding that applies only while a map has an entry with one of the keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConditionalFinding {
    pub(crate) map: FilePath,
    pub(crate) keys: Vec<Arc<str>>,
    pub(crate) finding: Finding,
}

/// The lengths of the append-only lists in [`Records`].
pub(crate) struct Checkpoint([usize; 10]);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProfileSection {
    pub(crate) record: ProfileRecord,
    /// The `defaults` section that the profile inherits from.
    pub(crate) from: Option<Arc<str>>,
    pub(crate) text: Arc<str>,
    /// The backends for which the profile is loaded in advance.
    pub(crate) purpose: Option<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BackendSection {
    pub(crate) record: Arc<BackendRecord>,
    pub(crate) text: Arc<str>,
    pub(crate) digest: Digest,
    /// The template that called `backend`.
    pub(crate) writer: Option<Arc<str>>,
    /// The template that declared the last server.
    pub(crate) server_writer: Option<Arc<str>>,
    /// Whether the call gave no mode.
    pub(crate) inherits_mode: bool,
    /// Whether the template has chosen the order of the servers. That of pods is arbitrary.
    pub(crate) is_ordered: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MapDeclaration {
    pub(crate) path: FilePath,
    pub(crate) ordered: bool,
    pub(crate) sensitive: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CrtListClaim {
    pub(crate) list: FilePath,
    pub(crate) certificate: FilePath,
    /// Known if the claimant itself declared the certificate.
    pub(crate) algorithm: Option<KeyAlgorithm>,
    pub(crate) options: Arc<str>,
    /// The server names. If empty, HAProxy uses the names in the certificate.
    pub(crate) sni: Vec<Arc<str>>,
    /// Negative filters, each with its `!`.
    pub(crate) exclusions: Vec<Arc<str>>,
    /// The template that called `crt_list_entry`.
    pub(crate) writer: Option<Arc<str>>,
}

/// The output of one unit. Parts that are unchanged since the last render keep their pointers, so that assembly can
/// detect them cheaply.
#[derive(Clone, Debug)]
pub(crate) struct UnitOutput {
    pub(crate) text: Arc<str>,
    pub(crate) origin: Arc<Origin>,
    pub(crate) precedence: Precedence,
    pub(crate) profiles: Arc<[Arc<ProfileSection>]>,
    pub(crate) backends: Arc<[Arc<BackendSection>]>,
    pub(crate) binds: Arc<[BindLine]>,
    pub(crate) claims: Arc<Claims>,
    /// The map entries that apply if the unit is excluded or loses its part of a joined line.
    pub(crate) fallback: Arc<[MapClaim]>,
    pub(crate) emissions: Arc<[Emission]>,
    pub(crate) findings: Arc<Vec<Finding>>,
    /// The statuses and owned objects. `None` if there are none and the unit is not skipped.
    pub(crate) declared: Option<Arc<Declared>>,
    /// Whether the unit failed, wholly or in part, because of its object. The findings give the reason.
    pub(crate) failed: bool,
}

/// A unit's contributions to files that several units share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Claims {
    pub(crate) maps: Vec<MapDeclaration>,
    pub(crate) map_entries: Vec<MapClaim>,
    pub(crate) crt_lists: Vec<FilePath>,
    pub(crate) crt_list_entries: Vec<CrtListClaim>,
    pub(crate) files: Vec<File>,
    pub(crate) conditional_findings: Vec<ConditionalFinding>,
}

// === impl Records ===

impl Records {
    /// Appends the declarations of `other`.
    pub(crate) fn append(&mut self, other: &Self) -> Result<(), Cause> {
        for profile in &other.profiles {
            self.add_profile(profile);
        }
        for backend in &other.backends {
            self.add_backend(backend)?;
        }
        for file in &other.files {
            self.add_file(file)?;
        }
        self.binds.extend_from_slice(&other.binds);
        self.emissions.extend_from_slice(&other.emissions);
        self.maps.extend(
            other
                .maps
                .iter()
                .filter(|map| !self.maps.contains(map))
                .cloned()
                .collect::<Vec<_>>(),
        );
        self.map_entries.extend_from_slice(&other.map_entries);
        let lists = other.crt_lists.iter().filter(|list| !self.crt_lists.contains(list));
        self.crt_lists.extend(lists.cloned().collect::<Vec<_>>());
        self.crt_list_entries.extend_from_slice(&other.crt_list_entries);
        self.optional_files.extend_from_slice(&other.optional_files);
        self.findings.extend_from_slice(&other.findings);
        self.conditional_findings.extend_from_slice(&other.conditional_findings);
        self.declared.append(&other.declared);
        Ok(())
    }

    pub(crate) fn checkpoint(&self) -> Checkpoint {
        Checkpoint([
            self.emissions.len(),
            self.profiles.len(),
            self.backends.len(),
            self.binds.len(),
            self.maps.len(),
            self.map_entries.len(),
            self.crt_lists.len(),
            self.crt_list_entries.len(),
            self.files.len(),
            self.optional_files.len(),
        ])
    }

    /// Discards the declarations made since the checkpoint. Findings are kept.
    pub(crate) fn roll_back(&mut self, checkpoint: &Checkpoint) {
        let [emissions, rest @ ..] = checkpoint.0;
        self.emissions.truncate(emissions);
        let [
            profiles,
            backends,
            binds,
            maps,
            map_entries,
            crt_lists,
            crt_list_entries,
            files,
            optional,
        ] = rest;
        self.profiles.truncate(profiles);
        self.backends.truncate(backends);
        self.binds.truncate(binds);
        self.maps.truncate(maps);
        self.map_entries.truncate(map_entries);
        self.crt_lists.truncate(crt_lists);
        self.crt_list_entries.truncate(crt_list_entries);
        self.files.truncate(files);
        self.optional_files.truncate(optional);
    }

    /// Returns true if both contribute the same to `haproxy.cfg`.
    pub(crate) fn same_configuration(&self, other: &Self) -> bool {
        self.profiles == other.profiles && self.backends == other.backends && self.binds == other.binds
    }

    pub(crate) fn add_profile(&mut self, section: &Arc<ProfileSection>) {
        if !self
            .profiles
            .iter()
            .any(|existing| existing.record.name == section.record.name)
        {
            self.profiles.push(Arc::clone(section));
        }
    }

    pub(crate) fn add_backend(&mut self, section: &Arc<BackendSection>) -> Result<(), Cause> {
        match self
            .backends
            .iter()
            .find(|existing| existing.record.name == section.record.name)
        {
            Some(existing) if existing.digest == section.digest => Ok(()),
            Some(_) => Err(declared_twice("backend", &section.record.name)),
            None => {
                self.backends.push(Arc::clone(section));
                Ok(())
            }
        }
    }

    pub(crate) fn add_file(&mut self, file: &File) -> Result<(), Cause> {
        match self.files.iter_mut().find(|existing| existing.path == file.path) {
            Some(existing) if existing.digest == file.digest => {
                existing.sensitive |= file.sensitive;
                Ok(())
            }
            Some(_) => Err(declared_twice("file", file.path.as_str())),
            None => {
                self.files.push(file.clone());
                Ok(())
            }
        }
    }
}

fn declared_twice(description: &str, name: &str) -> Cause {
    Cause::data(
        FindingCode::InvalidValue,
        format!("{description} `{name}` is declared twice with different content"),
    )
}

// === impl Precedence ===

impl Precedence {
    /// Returns the precedence of a unit's item.
    pub(crate) fn from_item(item: &Value, object: Option<&ObjectRef>) -> Self {
        let created = item
            .get_attr("metadata")
            .and_then(|metadata| metadata.get_attr("creationTimestamp"))
            .ok()
            .and_then(|value| value.as_str().map(strings::shared));
        Self {
            without_time: created.is_none(),
            created: created.unwrap_or_default(),
            namespace: object.map_or_default(|o| o.namespace.clone()),
            name: object.map_or_default(|o| o.name.clone()),
        }
    }
}

// === impl UnitOutput ===

impl UnitOutput {
    pub(crate) fn finish(text: String, origin: Arc<Origin>, precedence: Precedence, records: Records) -> Self {
        // The default does not allocate.
        fn shared<T>(items: Vec<T>) -> Arc<[T]> {
            if items.is_empty() { Arc::default() } else { items.into() }
        }
        fn shrunk<T>(mut items: Vec<T>) -> Vec<T> {
            items.shrink_to_fit();
            items
        }
        static NO_CLAIMS: LazyLock<Arc<Claims>> = LazyLock::new(Arc::default);
        static NO_FINDINGS: LazyLock<Arc<Vec<Finding>>> = LazyLock::new(Arc::default);
        let claims = Claims {
            maps: shrunk(records.maps),
            map_entries: shrunk(records.map_entries),
            crt_lists: shrunk(records.crt_lists),
            crt_list_entries: shrunk(records.crt_list_entries),
            files: shrunk(records.files),
            conditional_findings: shrunk(records.conditional_findings),
        };
        Self {
            text: if text.trim().is_empty() {
                strings::shared(&text)
            } else {
                text.into()
            },
            origin,
            precedence,
            profiles: shared(records.profiles),
            backends: shared(records.backends),
            binds: shared(records.binds),
            emissions: shared(records.emissions),
            fallback: shared(records.fallback),
            claims: if claims == **NO_CLAIMS {
                Arc::clone(&NO_CLAIMS)
            } else {
                Arc::new(claims)
            },
            findings: if records.findings.is_empty() {
                Arc::clone(&NO_FINDINGS)
            } else {
                Arc::new(records.findings)
            },
            declared: records.declared.shared(),
            failed: false,
        }
    }

    /// Returns true if the text is more than whitespace.
    pub(crate) fn prints(&self) -> bool {
        !self.text.trim().is_empty()
    }

    /// Returns true if both versions of a unit print the same.
    pub(crate) fn prints_like(&self, other: &Self) -> bool {
        self.text == other.text || !(self.prints() || other.prints())
    }

    /// Creates an empty output with a single finding, and those of the `declared` statuses that apply to a failure.
    pub(crate) fn excluded(
        origin: Arc<Origin>,
        precedence: Precedence,
        declared: Option<&Declared>,
        finding: Finding,
    ) -> Self {
        // Share the empty parts, so that assembly sees a unit that stays excluded as unchanged.
        static EMPTY: LazyLock<UnitOutput> = LazyLock::new(|| {
            let origin = Arc::new(Origin {
                template: "".into(),
                unit: None,
                object: None,
            });
            UnitOutput::finish(String::new(), origin, Precedence::default(), Records::default())
        });
        let declared = Some(Declared::for_skipped_unit(declared, &finding));
        Self {
            origin,
            precedence,
            declared,
            findings: Arc::new(vec![finding]),
            ..EMPTY.clone()
        }
    }

    /// Returns this output with `fallback` as its only map entries.
    pub(crate) fn falling_back_to(self, fallback: &[MapClaim]) -> Self {
        if fallback.is_empty() {
            return self;
        }
        Self {
            claims: Arc::new(Claims {
                map_entries: fallback.to_vec(),
                ..Claims::default()
            }),
            ..self
        }
    }

    /// Returns this output with the fallback entries for the keys that it does not claim itself.
    pub(crate) fn with_fallback(&self) -> Self {
        let own: HashSet<_> = self
            .claims
            .map_entries
            .iter()
            .map(|claim| (&claim.map, &claim.key))
            .collect();
        let mut claims = Claims::clone(&self.claims);
        claims.map_entries.extend(
            self.fallback
                .iter()
                .filter(|entry| !own.contains(&(&entry.map, &entry.key)))
                .cloned(),
        );
        Self {
            claims: Arc::new(claims),
            ..self.clone()
        }
    }

    /// Hashes everything that the unit contributes to haproxy.cfg, and the files that those lines may load.
    pub(crate) fn digest(&self, servers: ServerLines) -> Digest {
        let mut framer = Framer::default();
        framer.field(&*self.text);
        for profile in self.profiles.iter() {
            framer
                .field(&*profile.text)
                .field(profile.purpose.as_deref().unwrap_or_default());
        }
        for backend in self.backends.iter() {
            framer
                .field(&*backend.record.name)
                .field(&*backend.record.profile)
                .field(&*backend.record.body);
            if servers == ServerLines::Included {
                framer.field(backend.digest.as_bytes());
            }
        }
        for file in &self.claims.files {
            framer.field(file.path.as_str()).field(file.digest.as_bytes());
        }
        framer.finish()
    }

    /// Reuses the pointers of `earlier` where the content is equal.
    pub(crate) fn share_with(mut self, earlier: &Self) -> Self {
        fn keep<T: PartialEq + ?Sized>(new: &mut Arc<T>, old: &Arc<T>) {
            if **new == **old {
                *new = Arc::clone(old);
            }
        }
        keep(&mut self.origin, &earlier.origin);
        keep(&mut self.text, &earlier.text);
        keep(&mut self.profiles, &earlier.profiles);
        keep(&mut self.binds, &earlier.binds);
        keep(&mut self.emissions, &earlier.emissions);
        keep(&mut self.claims, &earlier.claims);
        if *self.backends == *earlier.backends {
            self.backends = Arc::clone(&earlier.backends);
        } else {
            let kept = |section: &Arc<BackendSection>| {
                earlier
                    .backends
                    .iter()
                    .find(|old| ***old == **section)
                    .unwrap_or(section)
                    .clone()
            };
            self.backends = self.backends.iter().map(kept).collect();
        }
        self
    }
}
