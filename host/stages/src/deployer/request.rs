//! Builds apply requests: a manifest of all files by path and digest, and the content that the agent lacks.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use haptic_haproxy::plan::Diff;
use haptic_model::{CONFIG_PATH, Digest, File, FilePath, Plan, PlanId, Verdict};
use haptic_wire::{API_VERSION, ApplyManifest, ApplyMode, BindAddress, FilePatch, ManifestFile, Token};

use crate::{
    deployer::{baseline::PodBaseline, patch::patch},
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
    manifest.reload_interval_ms = Some(u64::try_from(render.pacing.reload_interval.as_millis()).unwrap_or(u64::MAX));
    manifest.correlation = Some(render.correlation.to_string());
    if diff.verdict == Verdict::Reload {
        manifest.mode = ApplyMode::Reload;
    }
    manifest.ops = diff.ops;
    manifest.in_place_ops = diff.in_place_ops;
    manifest.reasons = diff.reasons;
    manifest.parts = parts(plan, &baseline.files, inputs.missing);
    let mut content = Vec::with_capacity(manifest.parts.len());
    for path in &manifest.parts {
        let Some(file) = render.output.rendered.files.get(path) else { continue };
        let Some((patch, part)) = inputs.file_patch(file, baseline) else {
            content.push(file.content.clone());
            continue;
        };
        if let Ok(position) = manifest.files.binary_search_by(|named| named.path.cmp(path)) {
            manifest.files[position].patch = Some(patch);
        }
        content.push(part);
    }
    (manifest, content)
}

/// Builds a no-op request that makes the agent promote `validated`.
pub(super) fn promotion(plan: &Plan, baseline: &PodBaseline, token: Token, validated: PlanId) -> ApplyManifest {
    base_manifest(plan, baseline, token, Some(validated))
}

/// Builds a request that promotes `validated_plan` and then reverts to the last known good set. `rejected` is the
/// applied plan.
pub(super) fn revert(
    rejected: PlanId,
    baseline: &PodBaseline,
    token: Token,
    validated_plan: Option<PlanId>,
) -> ApplyManifest {
    ApplyManifest {
        api_version: API_VERSION,
        plan_id: rejected,
        token,
        expected_plan: Some(rejected),
        expected_worker: baseline.worker,
        validated_plan,
        mode: ApplyMode::RevertLkg,
        files: Vec::new(),
        parts: Vec::new(),
        binds: Vec::new(),
        ops: Vec::new(),
        in_place_ops: Vec::new(),
        reasons: Vec::new(),
        reload_interval_ms: None,
        correlation: None,
    }
}

fn base_manifest(plan: &Plan, baseline: &PodBaseline, token: Token, validated_plan: Option<PlanId>) -> ApplyManifest {
    let files = plan.files.iter().map(|(path, file)| ManifestFile {
        path: path.clone(),
        digest: file.digest,
        size: file.size,
        kind: file.kind,
        sensitive: file.sensitive,
        patch: None,
    });
    let mut binds: Vec<_> =
        plan.binds.iter().map(|bind| BindAddress { address: bind.address, port: bind.port }).collect();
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
        files: files.collect(),
        parts: Vec::new(),
        binds,
        ops: Vec::new(),
        in_place_ops: Vec::new(),
        reasons: Vec::new(),
        reload_interval_ms: None,
        correlation: None,
    }
}

impl ApplyInputs<'_> {
    /// Returns a patch against the agent's copy of the file, if that is smaller than the file.
    fn file_patch(&self, file: &File, baseline: &PodBaseline) -> Option<(FilePatch, Bytes)> {
        let on_disk = baseline
            .files
            .get(&file.path)
            .filter(|_| baseline.accepts_patches && !self.missing.contains(&file.path))?;
        let old = self.previous?.output.rendered.files.get(&file.path).filter(|old| old.digest == *on_disk)?;
        patch(old, file)
    }
}

/// Returns the files that the agent lacks. The configuration comes last, because it references the others.
fn parts(plan: &Plan, on_disk: &BTreeMap<FilePath, Digest>, missing: &BTreeSet<FilePath>) -> Vec<FilePath> {
    let absent = |path: &FilePath, digest: Digest| on_disk.get(path) != Some(&digest) || missing.contains(path);
    let mut parts: Vec<_> =
        plan.files.iter().filter(|(path, file)| absent(path, file.digest)).map(|(path, _)| path.clone()).collect();
    parts.sort_by_key(|path| path.as_str() == CONFIG_PATH);
    parts
}
