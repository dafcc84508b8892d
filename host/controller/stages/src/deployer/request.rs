//! Builds apply requests: a manifest of the files by path and digest, and the content that the agent lacks. The
//! manifest lists only the changes if the agent acknowledged the previous one.

use std::collections::BTreeSet;

use bytes::Bytes;
use haptic_agent_api::{API_VERSION, ApplyManifest, ApplyMode, BindAddress, FileDelta, ManifestFile, Token};
use haptic_haproxy::plan::{Diff, guard_changes, server_changes};
use haptic_model::{CONFIG_PATH, File, FilePath, FileRecord, GuardChanges, Plan, PlanId, Verdict};
use imbl::ordmap::DiffItem;

use crate::{
    deployer::{
        baseline::PodBaseline,
        patch::{Patch, patch},
    },
    events::Render,
};

/// The inputs to an apply request other than the diff.
pub(super) struct ApplyInputs<'a> {
    pub(super) render: &'a Render,
    /// The previous render sent to the pod.
    pub(super) previous: Option<&'a Render>,
    pub(super) token: Token,
    pub(super) validated: Option<PlanId>,
    /// Files that the agent reported as missing.
    pub(super) missing: &'a BTreeSet<FilePath>,
}

/// Builds the request that applies the render according to `diff`.
pub(super) fn apply(inputs: &ApplyInputs<'_>, diff: Diff, baseline: &PodBaseline) -> (ApplyManifest, Vec<Bytes>) {
    let render = inputs.render;
    let plan = &render.output.rendered.plan;
    let mut manifest = base_manifest(plan, baseline, inputs.token, inputs.validated);
    match baseline.delta_base().filter(|_| inputs.missing.is_empty()) {
        Some(base) => manifest.delta = Some(delta(base, plan)),
        None => manifest.files = all_files(plan),
    }
    manifest.reload_interval_ms = Some(u64::try_from(render.pacing.reload_interval.as_millis()).unwrap_or(u64::MAX));
    manifest.correlation = Some(render.correlation.to_string());
    if diff.verdict == Verdict::Reload {
        manifest.mode = ApplyMode::Reload;
    }
    manifest.ops = diff.ops;
    manifest.in_place_ops = diff.in_place_ops;
    manifest.guards = guard_changes(baseline.applied_document.as_deref(), plan);
    if baseline.worker.is_some() {
        manifest.guards.servers = server_changes(baseline.applied_document.as_deref(), plan);
    }
    manifest.reasons = diff.reasons;

    let listed = manifest
        .delta
        .as_mut()
        .map_or(&mut manifest.files, |delta| &mut delta.changed);
    let mut absent: Vec<_> = listed
        .iter_mut()
        .filter(|file| baseline.files.get(&file.path) != Some(&file.digest) || inputs.missing.contains(&file.path))
        .collect();
    // The configuration comes last, because it references the other files.
    absent.sort_by_key(|file| file.path.as_str() == CONFIG_PATH);
    let mut content = Vec::with_capacity(absent.len());
    for entry in absent {
        manifest.parts.push(entry.path.clone());
        let Some(file) = render.output.rendered.files.get(&entry.path) else {
            continue;
        };
        if let Some(Patch {
            first,
            further_ranges,
            part,
        }) = inputs.file_patch(file, baseline)
        {
            entry.patch = Some(first);
            entry.further_ranges = further_ranges;
            content.push(part);
        } else {
            content.push(file.content.bytes().clone());
        }
    }
    (manifest, content)
}

/// Builds a request that changes no file, and makes the agent promote `validated`. `plan` is the applied plan.
pub(super) fn unchanged(plan: &Plan, baseline: &PodBaseline, token: Token, validated: Option<PlanId>) -> ApplyManifest {
    let mut manifest = base_manifest(plan, baseline, token, validated);
    match baseline.delta_base() {
        Some(_) => manifest.delta = Some(FileDelta::default()),
        None => manifest.files = all_files(plan),
    }
    // The agent may identify a large file by another digest than the plan does.
    for file in &mut manifest.files {
        file.digest = baseline.files.get(&file.path).copied().unwrap_or(file.digest);
    }
    manifest
}

fn base_manifest(plan: &Plan, baseline: &PodBaseline, token: Token, validated_plan: Option<PlanId>) -> ApplyManifest {
    let mut binds: Vec<_> = plan
        .binds
        .iter()
        .map(|bind| BindAddress {
            address: bind.address,
            port: bind.port,
        })
        .collect();
    binds.sort();
    binds.dedup();
    ApplyManifest {
        api_version: API_VERSION,
        plan_id: plan.id,
        token,
        expected_plan: baseline.applied,
        expected_worker: baseline.worker,
        validated_plan,
        mode: ApplyMode::Auto,
        files: Vec::new(),
        delta: None,
        parts: Vec::new(),
        binds,
        ops: Vec::new(),
        in_place_ops: Vec::new(),
        guards: GuardChanges::default(),
        modules: Vec::new(),
        reasons: Vec::new(),
        reload_interval_ms: None,
        correlation: None,
    }
}

impl ApplyInputs<'_> {
    /// Returns a patch against the agent's copy of the file, if that is smaller than the file.
    fn file_patch(&self, file: &File, baseline: &PodBaseline) -> Option<Patch> {
        let on_disk = baseline
            .files
            .get(&file.path)
            .filter(|_| !self.missing.contains(&file.path))?;
        let earlier = &self.previous?.output.rendered.files;
        let old = earlier.get(&file.path).filter(|old| old.digest == *on_disk)?;
        patch(*on_disk, &old.content, &file.content)
    }
}

fn all_files(plan: &Plan) -> Vec<ManifestFile> {
    plan.files
        .iter()
        .map(|(path, file)| manifest_file(path, file))
        .collect()
}

fn delta(base: &Plan, plan: &Plan) -> FileDelta {
    let mut delta = FileDelta::default();
    for difference in base.files.diff(&plan.files) {
        match difference {
            DiffItem::Add(path, file) | DiffItem::Update { new: (path, file), .. } => {
                delta.changed.push(manifest_file(path, file));
            }
            DiffItem::Remove(path, _) => delta.removed.push(path.clone()),
        }
    }
    delta
}

fn manifest_file(path: &FilePath, file: &FileRecord) -> ManifestFile {
    let FileRecord {
        digest,
        size,
        kind,
        sensitive,
        ..
    } = *file;
    ManifestFile {
        path: path.clone(),
        digest,
        size,
        kind,
        sensitive,
        patch: None,
        further_ranges: Vec::new(),
    }
}
