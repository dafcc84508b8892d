//! Checks the identity providers of JWT and OIDC policies.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use haptic_command::{
    failure::NegativeResult,
    offline::{HaproxyChoice, Manifests},
};
use haptic_request_api::{CHECKS_DIRECTORY, CheckKind, CheckSpec};
use haptic_request_checks::diagnosis::{Observation, diagnose};

use crate::doctor::Report;

const TOPIC: &str = "provider";
const MAPS_DIRECTORY: &str = "maps/";

/// The texts of the checks and the maps, by their paths in HAProxy's directory.
type Files = BTreeMap<String, String>;

/// `policy` selects the checks of one object, as `NAMESPACE/NAME`.
pub(super) fn check(
    paths: Vec<PathBuf>,
    policy: Option<&str>,
    haproxy: &HaproxyChoice,
    report: &mut Report,
) -> anyhow::Result<()> {
    let roots = paths.iter().flat_map(|path| [path.clone(), path.join("haproxy")]);
    let files = match roots.into_iter().find(|root| root.join(CHECKS_DIRECTORY).is_dir()) {
        Some(root) => read_state(&root)?,
        None => render(paths, haproxy, report)?,
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    for (path, text) in &files {
        let Some(id) = path
            .strip_prefix(CHECKS_DIRECTORY)
            .and_then(|name| name.strip_suffix(".json"))
        else {
            continue;
        };
        // The parser's message could quote a Secret.
        let spec: CheckSpec = serde_json::from_str(text)
            .ok()
            .with_context(|| format!("{path} is not a valid check"))?;
        let (kind, name) = spec.owner.split_once('/').unwrap_or_default();
        let name = format!("{}/{name}", spec.tenant);
        if !matches!(spec.kind, CheckKind::Jwt { .. } | CheckKind::Oidc { .. })
            || policy.is_some_and(|other| other != name)
        {
            continue;
        }
        let about = |text: String| format!("{kind} {name}: {text}");
        for observation in runtime.block_on(diagnose(&spec, &check_origins(id, &files)))? {
            match observation {
                Observation::Works(text) => report.ok(TOPIC, about(text)),
                Observation::Warning(text, remedy) => report.warn(TOPIC, about(text), remedy),
                Observation::Failure(text, remedy) => report.fail(TOPIC, about(text), remedy),
            }
        }
    }
    if report.checks.is_empty() {
        let message = format!(
            "found no valid JWT or OIDC policy{}",
            policy.map_or_default(|policy| format!(" {policy}"))
        );
        report.fail(
            TOPIC,
            message,
            "check the path and the name; `haptic validate` reports invalid policies",
        );
    }
    Ok(())
}

fn render(paths: Vec<PathBuf>, haproxy: &HaproxyChoice, report: &mut Report) -> anyhow::Result<Files> {
    let rendered = Manifests::new(paths)
        .render(haproxy.find()?.minor)?
        .map_err(NegativeResult::from)?;
    let is_relevant = |text: &str| ["JWT check", "OIDC login"].iter().any(|label| text.contains(label));
    for finding in rendered.findings.iter().filter(|finding| is_relevant(&finding.message)) {
        report.warn(
            TOPIC,
            finding.message.clone(),
            "run `haptic validate` for the object and the remedy",
        );
    }
    let is_used = |path: &str| path.starts_with(CHECKS_DIRECTORY) || path.starts_with(MAPS_DIRECTORY);
    let used = rendered.files.values().filter(|file| is_used(file.path.as_str()));
    Ok(used
        .map(|file| {
            (
                file.path.to_string(),
                String::from_utf8_lossy(file.content.bytes()).into_owned(),
            )
        })
        .collect())
}

fn read_state(root: &Path) -> anyhow::Result<Files> {
    let mut files = Files::new();
    for directory in [CHECKS_DIRECTORY, MAPS_DIRECTORY]
        .into_iter()
        .filter(|directory| root.join(directory).is_dir())
    {
        for entry in fs::read_dir(root.join(directory)).with_context(|| format!("reading {}", root.display()))? {
            let (entry, path) = entry.map(|entry| (entry.file_name(), entry.path()))?;
            let text = fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
            files.insert(format!("{directory}{}", entry.display()), text);
        }
    }
    Ok(files)
}

/// Returns the origins of the routes with a check. A map's key is `HOST/PATH` or `LISTENER|HOST|PATH`.
fn check_origins(id: &str, files: &Files) -> BTreeSet<String> {
    let maps = files.iter().filter(|(path, _)| path.starts_with(MAPS_DIRECTORY));
    let keys = maps
        .flat_map(|(_, text)| text.lines())
        .filter(|line| line.contains(id))
        .filter_map(|line| line.split(' ').next());
    let hosts = keys
        .filter(|key| !key.starts_with('@'))
        .filter_map(|key| key.split('|').nth(1).or(key.split('/').next()));
    let origins: BTreeSet<_> = hosts
        .map(|host| format!("https://{}", if host.is_empty() { "HOST" } else { host }))
        .collect();
    if origins.is_empty() {
        ["https://HOST".to_owned()].into()
    } else {
        origins
    }
}
