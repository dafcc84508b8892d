//! Keeps a working request handler active while its new version fails in every namespace that uses it. If it works in
//! one, the policies of the others are at fault, and they must not hold back the version.

use std::collections::{BTreeMap, BTreeSet};

use haptic_config::Candidate;
use haptic_model::{FileSet, Finding, FindingCode, traits::RequestChecks};
use haptic_plugin_loader::request_checks::declared_checks;
use haptic_request_api::{CheckKind, CheckSpec};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Selection {
    plugin: String,
    tenant: String,
    owner: String,
}

/// How the plugins of a candidate take over the checks of the active configuration.
#[derive(Default)]
pub(super) struct Takeover {
    /// An error for each plugin that fails in each of its namespaces.
    pub(super) errors: Vec<Finding>,
    /// The namespaces in which a plugin fails.
    pub(super) failing_tenants: BTreeSet<String>,
}

pub(super) fn test_takeover(
    candidate: &Candidate,
    checks: &dyn RequestChecks,
    rendered: &FileSet,
    active: &FileSet,
) -> Takeover {
    let kept = plugin_checks(rendered);
    let mut errors = BTreeMap::new();
    let mut users = BTreeSet::new();
    let mut failing_users = BTreeSet::new();
    for (selection, specs) in plugin_checks(active) {
        let is_kept = kept.get(&selection).is_some_and(|kept| kept.len() >= specs.len());
        let Selection { plugin, tenant, owner } = selection;
        let user = (plugin.clone(), tenant.clone());
        users.insert(user.clone());
        if is_kept || failing_users.contains(&user) {
            continue;
        }
        let test = |spec: &CheckSpec| {
            checks
                .test_takeover(&plugin, &spec.settings.to_string(), &spec.secrets)
                .err()
        };
        if let Some(error) = specs.iter().find_map(test) {
            let message = format!(
                "the new version of the plugin `{plugin}` fails for {owner} in the namespace {tenant}: {error}"
            );
            errors.entry(plugin).or_insert(message);
            failing_users.insert(user);
        }
    }
    for (plugin, _) in users.difference(&failing_users) {
        errors.remove(plugin);
    }
    let findings = candidate.plugins.iter().filter_map(|named| {
        let finding = Finding::error(FindingCode::PluginFailed, errors.remove(&*named.raw.name)?);
        let source = &named.raw.source;
        let finding = finding
            .about(Some(named.raw.reference()))
            .at(source.file.clone(), source.line, 0);
        Some(finding.hint("fix the HAProxyPlugin, or change that object; the previous version stays active until then"))
    });
    Takeover {
        errors: findings.collect(),
        failing_tenants: failing_users.into_iter().map(|(_, tenant)| tenant).collect(),
    }
}

fn plugin_checks(files: &FileSet) -> BTreeMap<Selection, Vec<CheckSpec>> {
    let mut checks: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for spec in declared_checks(files) {
        let CheckKind::Plugin(plugin) = &spec.kind else {
            continue;
        };
        let selection = Selection {
            plugin: plugin.name.clone(),
            tenant: spec.tenant.clone(),
            owner: spec.owner.clone(),
        };
        checks.entry(selection).or_default().push(spec);
    }
    checks
}

#[cfg(test)]
mod tests;
