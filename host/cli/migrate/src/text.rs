//! Formats the report. No format passes control characters from the objects to the terminal.

use haptic_model::Severity;
use haptic_util::counted;

use super::{
    control_characters::printable,
    difference::{BehaviourDifference, Impact, MigrationVerdict},
    report::{AffectedIngresses, FindingReport, IngressReport, MigrationReport, MigrationSummary},
    vocabulary::{KeyReport, SupportClass},
};

/// The number of Ingresses that a line of the summary names.
const NAMED: usize = 3;

/// What the report has of the differences that every installation has.
#[derive(Clone, Copy)]
pub(crate) enum CommonDifferences {
    Printed,
    Counted,
}

pub(crate) fn report(report: &MigrationReport, detail: CommonDifferences) -> anyhow::Result<String> {
    let (common, of_settings): (Vec<_>, Vec<_>) = report.differences.iter().partition(|difference| difference.common);
    let mut lines = summary(report);
    lines.extend(section(
        "Differences that your settings cause",
        of_settings.into_iter().flat_map(difference),
    ));

    let mut ingresses: Vec<_> = report.ingresses.iter().collect();
    ingresses.sort_by_key(|ingress| {
        (
            ingress.verdict == MigrationVerdict::Works,
            ingress.differences.first().map(|first| first.harm),
        )
    });
    lines.extend(ingresses.into_iter().flat_map(ingress));
    let common = match detail {
        CommonDifferences::Printed => common.into_iter().flat_map(difference).collect(),
        CommonDifferences::Counted => count_by_harm(&common),
    };
    lines.extend(section(
        "Differences of every installation (--all-differences describes them)",
        common.into_iter(),
    ));
    if !report.settings.is_empty() {
        let config_map = report.config_map.as_ref().map(|name| format!("ConfigMap {name}"));
        let sources: Vec<_> = config_map.into_iter().chain(report.controller.clone()).collect();
        lines.extend(section(
            &format!("Settings of {}", sources.join(" and ")),
            report.settings.iter().flat_map(key),
        ));
    }
    lines.extend(section("Other findings", report.findings.iter().flat_map(finding)));
    lines.extend(section("Notes", report.notes.iter().map(|note| format!("  {note}"))));
    lines.extend(classes(&report.summary));
    lines.push("Chart values (--output values prints only these)".to_owned());
    lines.extend(
        haptic_api::yaml::write(&report.values)?
            .lines()
            .map(|line| format!("  {line}")),
    );
    Ok(joined(&lines))
}

/// Formats the chart values, below a comment that lists the settings that they lack.
pub(crate) fn values(report: &MigrationReport) -> anyhow::Result<String> {
    let unsupported = report
        .settings
        .iter()
        .filter(|setting| setting.class == SupportClass::Unsupported);
    let mut lines: Vec<_> = unsupported
        .map(|setting| {
            format!(
                "# Unsupported: {}. {}",
                setting.key,
                setting.detail.as_deref().unwrap_or_default()
            )
        })
        .chain(report.notes.iter().map(|note| format!("# {note}")))
        .collect();
    lines.extend(haptic_api::yaml::write(&report.values)?.lines().map(str::to_owned));
    Ok(joined(&lines))
}

pub(crate) fn json(report: &MigrationReport) -> anyhow::Result<String> {
    // JSON allows some control characters in strings, and the serializer does not escape those.
    Ok(serde_json::to_string_pretty(report)?
        .lines()
        .map(|line| printable(line) + "\n")
        .collect())
}

fn joined(lines: &[String]) -> String {
    lines.iter().map(|line| printable(line) + "\n").collect()
}

fn section(title: &str, body: impl Iterator<Item = String>) -> Vec<String> {
    let body: Vec<_> = body.collect();
    if body.is_empty() {
        body
    } else {
        [vec![title.to_owned()], body, vec![String::new()]].concat()
    }
}

fn ingress(ingress: &IngressReport) -> Vec<String> {
    let verdict = match ingress.verdict {
        MigrationVerdict::Works => "works",
        MigrationVerdict::Differs => "differs",
        MigrationVerdict::Unsupported if ingress.closed => "unsupported, closed with 403",
        MigrationVerdict::Unsupported => "unsupported",
    };
    let mut lines = vec![format!("Ingress {}/{}: {verdict}", ingress.namespace, ingress.name)];
    if !ingress.settings.is_empty() {
        lines.push(format!(
            "  {:<13} {}",
            "settings",
            haptic_util::join(&ingress.settings, ", ")
        ));
    }
    lines.extend(
        ingress
            .differences
            .iter()
            .flat_map(difference)
            .chain(ingress.keys.iter().flat_map(key)),
    );
    // A warning that repeats a difference adds nothing, but an error explains the verdict.
    let is_new = |finding: &&FindingReport| {
        let repeats = |other: &BehaviourDifference| {
            finding.message.starts_with(&other.request) || other.new.ends_with(&finding.message)
        };
        finding.severity == Severity::Error || !ingress.differences.iter().any(repeats)
    };
    lines.extend(ingress.findings.iter().filter(is_new).flat_map(finding));
    lines.push(String::new());
    lines
}

fn difference(difference: &BehaviourDifference) -> Vec<String> {
    let BehaviourDifference {
        id,
        harm,
        request,
        old,
        new,
        hint,
        ..
    } = difference;
    let details = [Some(format!("before: {old}")), Some(format!("haptic: {new}"))].into_iter();
    let details = details
        .chain([hint.as_ref().map(|hint| format!("next step: {hint}"))])
        .flatten();
    [format!("  {:<13} {id}: {request}", harm.label())]
        .into_iter()
        .chain(details.map(|detail| continuation(&detail)))
        .collect()
}

/// Names the differences, except for the details. The list is ordered by impact.
fn count_by_harm(differences: &[&BehaviourDifference]) -> Vec<String> {
    let line = |group: &[&BehaviourDifference]| {
        let text = match group[0].harm {
            Impact::Detail => group.len().to_string(),
            _ => haptic_util::join(group.iter().map(|difference| &difference.id), ", "),
        };
        format!("  {:<13} {text}", group[0].harm.label())
    };
    differences
        .chunk_by(|one, other| one.harm == other.harm)
        .map(line)
        .collect()
}

fn key(key: &KeyReport) -> Vec<String> {
    let values = if key.values.is_empty() {
        String::new()
    } else {
        format!(" -> {}", key.values.join(", "))
    };
    let first = format!("  {:<13} {}{values}", key.class, key.key);
    [first]
        .into_iter()
        .chain(key.detail.as_deref().map(continuation))
        .collect()
}

fn finding(finding: &FindingReport) -> Vec<String> {
    let severity = if finding.severity == Severity::Error {
        "error"
    } else {
        "warning"
    };
    let first = format!("  {severity:<13} {}: {}", finding.reason, finding.message);
    let hint = finding
        .hint
        .as_ref()
        .map(|hint| continuation(&format!("next step: {hint}")));
    [first].into_iter().chain(hint).collect()
}

fn continuation(text: &str) -> String {
    format!("{:18}{text}", "")
}

fn summary(report: &MigrationReport) -> Vec<String> {
    let summary = &report.summary;
    let mut lines = vec![format!(
        "Summary of {}",
        counted(summary.ingresses, "Ingress", "Ingresses")
    )];
    for (label, count) in [
        ("works", summary.works),
        ("differs", summary.differs),
        ("unsupported", summary.unsupported),
    ] {
        lines.push(format!("  {label:<13}{}", share(count, summary.ingresses)));
    }
    lines.push(format!("    closed     {}", share(summary.closed, summary.ingresses)));
    lines.push(String::new());
    lines.extend(section("Differences by harm", summary.differences.iter().map(affected)));
    let unsupported = report
        .settings
        .iter()
        .filter(|setting| setting.class == SupportClass::Unsupported);
    lines.extend(section(
        "Unsupported settings",
        unsupported.map(|setting| format!("  {}", setting.key)),
    ));
    lines
}

fn affected(AffectedIngresses { harm, id, ingresses }: &AffectedIngresses) -> String {
    let (named, others) = ingresses.split_at(ingresses.len().min(NAMED));
    let more = if others.is_empty() {
        String::new()
    } else {
        format!(" and {} more", others.len())
    };
    format!("  {:<13} {id}: {}{more}", harm.label(), named.join(", "))
}

fn classes(summary: &MigrationSummary) -> Vec<String> {
    let mut lines = Vec::new();
    if summary.keys > 0 {
        lines.push(format!(
            "Classes of {}, each by its worst key, and of {}",
            counted(summary.annotated, "annotated Ingress", "annotated Ingresses"),
            counted(summary.keys, "key", "keys")
        ));
        lines.push(format!("{:15}{:>15}{:>15}", "", "Ingresses", "keys"));
        for count in &summary.classes {
            let ingresses = share(count.ingresses, summary.annotated);
            let keys = share(count.keys, summary.keys);
            lines.push(format!("  {:<13}{ingresses}{keys}", count.class));
        }
        lines.push(String::new());
    }
    lines
}

/// Formats a count with its percentage, in 15 columns.
fn share(count: usize, total: usize) -> String {
    let permille = (count * 1000 + total / 2).checked_div(total).unwrap_or_default();
    format!("{count:>7} {:>3}.{} %", permille / 10, permille % 10)
}
