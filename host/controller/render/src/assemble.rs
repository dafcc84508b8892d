//! Assembles rendered text and records into the configuration, the files and the plan. Unchanged parts keep their
//! pointers and digests from the previous render.

mod conditional;
mod config;
mod cookies;
mod core;
mod fallbacks;
mod inheritance;
mod layout;
mod merge;
pub(crate) mod missing_pods;
mod owners;
mod ports;
mod selection;
mod written;

use std::sync::Arc;

use haptic_model::{
    BackendRecord, CONFIG_PATH, Digest, Entries, File, FileKind, FilePath, FileRecord, FileSummary, Finding,
    FindingCode, PLAN_SCHEMA_VERSION, Plan, ProfileRecord, Rendered, SectionKind, SectionRecord, SourceMap,
};

use crate::{
    Memo, Quarantined, RenderError,
    compile::Compiled,
    declare::{DeclarationIndex, LostMapParts},
    records::UnitOutput,
    sensitive::SensitivePaths,
    session::SessionOutput,
};

use conditional::ConditionalIndex;
use layout::{Backends, Layout, Profiles};

/// The result of the previous assembly, which is reused where the inputs are unchanged.
#[derive(Clone)]
pub(crate) struct Assembly {
    layout: Layout,
    shared: merge::SharedFiles,
    shortcuts: merge::Shortcuts,
    sensitive: SensitivePaths,
    config: File,
    config_record: Arc<FileRecord>,
    plan: Arc<Plan>,
    summary: FileSummary,
    declared: DeclarationIndex,
    conditional: ConditionalIndex,
    /// Whether the layout may lack servers that the templates have written.
    skips_servers: bool,
}

pub(crate) fn assemble(
    compiled: &Compiled,
    mut outcome: SessionOutput,
    quarantined: &Quarantined,
    memo: &mut Memo,
) -> Result<Rendered, RenderError> {
    outcome
        .records
        .binds
        .extend(compiled.constant_binds.sockets(&outcome.core));
    ports::reject_shared(compiled, &outcome)?;
    ports::exclude_conflicts(&mut outcome);
    let top_level = merge::TopLevel::new(&outcome, quarantined);
    let mut earlier = memo.assembled.take();
    let steps = earlier
        .as_ref()
        .and_then(|earlier| earlier.layout.steps(&outcome.units));
    let patched = match (&earlier, &steps) {
        (Some(earlier), Some(steps)) => earlier
            .shared
            .patch(&top_level, earlier.layout.units(), &outcome.units, steps),
        _ => None,
    };
    // A patch succeeds only if no declaration of a map or of a sensitive file has changed.
    let sensitive = match (&earlier, &patched) {
        (Some(earlier), Some(_)) => earlier.sensitive.clone(),
        _ => compiled.sensitive.paths(&outcome),
    };
    let claimed = match patched {
        Some(shared) => shared,
        None => merge::shared_files(
            top_level,
            &outcome.units,
            earlier.as_ref().map(|earlier| &earlier.shared),
        )?,
    };
    // The next render patches `claimed`, which has no fallback entries. They therefore disappear once their cause is
    // fixed.
    let mut completed = fallbacks::add(&claimed, &outcome.units)?;
    let reports = crate::translate::reports(&memo.values);
    let mut shortcuts = earlier
        .as_mut()
        .map_or_default(|earlier| std::mem::take(&mut earlier.shortcuts));
    if let Some(rules) = compiled
        .filters
        .translator()
        .and_then(|translator| translator.shortcut_rules(&reports))
    {
        shortcuts.update(&*rules, completed.get_or_insert_with(|| claimed.clone()), &sensitive);
    }
    let shared = completed.as_ref().unwrap_or(&claimed);
    memo.history.record_certificates(&shared.files);
    let owners = owners::Owners {
        units: outcome.units.clone(),
        optional_files: outcome.records.optional_files.clone(),
        resolved_keys: shared.resolved_keys.clone(),
        keys_with_findings: shared.keys_with_findings.clone(),
    };
    let declared = earlier
        .as_mut()
        .map_or_default(|earlier| std::mem::take(&mut earlier.declared));
    let dropped = shared
        .rejected_claims()
        .filter(|(rejected, _)| rejected.claim.join.is_some());
    let dropped = dropped.filter_map(|(rejected, finding)| Some((rejected.origin.unit.as_ref()?, finding)));
    let shadowed = shared
        .shadowed_claims()
        .filter_map(|(claim, finding)| Some((claim.origin.unit.as_ref()?, finding)));
    let conditional = match (&mut earlier, &steps) {
        (Some(earlier), Some(steps)) => {
            std::mem::take(&mut earlier.conditional).update(earlier.layout.units(), &outcome.units, steps)
        }
        _ => ConditionalIndex::from_units(&outcome.units),
    };
    let active = conditional.findings(shared);
    let has_quarantine = !shared.top_level.quarantined.is_empty();
    let shadowed = active
        .iter()
        .map(|(unit, finding)| (unit, finding))
        .chain(shadowed)
        .chain(rejected_parts(&outcome.units, has_quarantine));
    let losses = LostMapParts {
        dropped: dropped.collect(),
        shadowed: shadowed.collect(),
    };
    let declared = declared.update(&outcome, steps.as_deref(), &losses, &sensitive);
    let mut summary = earlier
        .as_mut()
        .map_or_default(|earlier| std::mem::take(&mut earlier.summary));
    let skips_servers = quarantined.has_servers();
    let is_patchable = !skips_servers && earlier.as_ref().is_some_and(|earlier| !earlier.skips_servers);
    let (layout, earlier) = match earlier {
        Some(Assembly {
            layout,
            config,
            config_record,
            plan,
            ..
        }) => (Some(layout), Some((config, config_record, plan))),
        None => (None, None),
    };
    let units = outcome.units.len();
    let mut findings = outcome.records.findings.clone();
    let patched = match (layout, steps) {
        (Some(layout), Some(steps)) if is_patchable => layout.patch(outcome, &steps),
        _ => Err(Box::new(outcome)),
    };
    let (layout, changed) = match patched {
        Ok((layout, changed)) => (layout, Some(changed)),
        Err(outcome) => (Layout::new(compiled, *outcome, quarantined)?, None),
    };
    findings.extend(
        layout
            .with_findings
            .values()
            .flat_map(|unit| unit.findings.iter().cloned()),
    );
    let failed = layout.with_findings.iter().filter(|(_, unit)| unit.failed);
    let failed_units = failed.map(|(key, _)| Arc::clone(key)).collect();
    findings.extend(layout.findings.iter().chain(&shared.findings).cloned());
    findings.extend(
        shared
            .rejected_claims()
            .chain(shared.shadowed_claims())
            .map(|(_, finding)| finding.clone()),
    );
    findings.extend(
        declared
            .findings()
            .chain(active.iter().map(|(_, finding)| finding))
            .cloned(),
    );
    sensitive.mask(&mut findings);
    findings.sort();
    findings.dedup();

    let digest = layout.config_text.text.digest();
    let (config, config_record) = match &earlier {
        Some((config, config_record, _)) if config.digest == digest => (config.clone(), Arc::clone(config_record)),
        _ => {
            let path = FilePath::new(CONFIG_PATH).expect("CONFIG_PATH is a valid path");
            let content = layout.config_text.text.clone();
            let file = File {
                path,
                kind: FileKind::Config,
                content,
                digest,
                reload_on_change: false,
                sensitive: false,
                secret_texts: Arc::default(),
            };
            let record = Arc::new(record(&file, Entries::Opaque));
            (file, record)
        }
    };
    let mut files = shared.files.clone();
    let mut records = shared.records.clone();
    files.insert(config.path.clone(), config.clone());
    records.insert(config.path.clone(), Arc::clone(&config_record));
    sensitive.mark(&mut files, &mut records);
    crate::secret_texts::attach(&memo.values, &mut files);
    let mut sources = SourceMap {
        files: shared.sources.clone(),
    };
    sources
        .files
        .insert(config.path.clone(), Arc::clone(&layout.config_text.spans));
    let backends = match (&earlier, changed) {
        (Some((.., plan)), Some(changed)) => {
            let mut backends = plan.backends.clone();
            for record in changed.now {
                backends.insert(Arc::clone(&record.name), record);
            }
            for removed in &changed.removed {
                backends.remove(removed);
            }
            backends
        }
        _ => layout.backend_records(),
    };
    summary.update(&records);
    let plan = Arc::new(Plan {
        schema_version: PLAN_SCHEMA_VERSION,
        id: summary.plan_id(),
        sections: layout.config_text.sections.clone(),
        profiles: layout.profile_records(),
        backends,
        binds: layout.binds.clone(),
        files: records,
    });
    let declarations = declared.declarations();
    memo.assembled = Some(Assembly {
        layout,
        shared: claimed,
        shortcuts,
        sensitive,
        config,
        config_record,
        plan: Arc::clone(&plan),
        summary,
        declared,
        conditional,
        skips_servers,
    });
    Ok(Rendered {
        plan,
        files: Arc::new(files),
        sources: Arc::new(sources),
        declarations,
        findings,
        units,
        failed_units,
        owners: Some(Arc::new(owners)),
        modules: compiled
            .filters
            .request_checks()
            .map_or_default(|checks| checks.modules()),
        reports,
    })
}

impl Memo {
    /// Returns the summary of the files of `plan`, if that is the latest render.
    pub fn file_summary(&self, plan: &Plan) -> Option<&FileSummary> {
        self.assembled
            .as_ref()
            .filter(|latest| latest.plan.id == plan.id)
            .map(|latest| &latest.summary)
    }
}

/// Returns each unit from which a validator rejected a part, with the finding.
fn rejected_parts(
    units: &haptic_model::SharedList<Arc<UnitOutput>>,
    has_quarantine: bool,
) -> impl Iterator<Item = (&Arc<str>, &Finding)> {
    let units = has_quarantine
        .then_some(units)
        .into_iter()
        .flat_map(haptic_model::SharedList::iter);
    units.filter_map(|unit| {
        let finding = unit
            .findings
            .iter()
            .find(|finding| finding.code == FindingCode::RefusedByValidator)?;
        Some((unit.origin.unit.as_ref()?, finding))
    })
}

fn conflict(loser: Option<&Arc<UnitOutput>>, message: String) -> Finding {
    Finding::warning(FindingCode::RouteConflict, message)
        .about(loser.and_then(|unit| unit.origin.object.clone()))
        .hint("remove one of the conflicting declarations; until then the older object wins")
}

/// Describes the owner of a claim for a message: the unit's object, or else the configuration itself.
fn describe_owner(owner: Option<&Arc<UnitOutput>>) -> String {
    let object = owner.and_then(|unit| unit.origin.object.as_ref());
    object.map_or_else(|| "the configuration itself".to_owned(), ToString::to_string)
}

fn record(file: &File, entries: Entries) -> FileRecord {
    FileRecord {
        digest: file.digest,
        size: file.content.len() as u64,
        kind: file.kind,
        reload_on_change: file.reload_on_change,
        sensitive: file.sensitive,
        entries,
    }
}

/// Builds a section record for the plan.
fn section(kind: SectionKind, name: &Arc<str>, text: Digest) -> SectionRecord {
    SectionRecord {
        kind,
        name: Arc::clone(name),
        text,
    }
}

fn profile_section(profile: &ProfileRecord) -> SectionRecord {
    section(SectionKind::Profile, &profile.name, profile.text)
}

fn backend_section(record: &BackendRecord, digest: Digest) -> SectionRecord {
    section(SectionKind::Backend, &record.name, digest)
}
