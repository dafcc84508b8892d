//! Formats the result of `haptic diff`.

use std::fmt::Write as _;

use haptic_haproxy::{plan::Diff, runtime::describe};
use haptic_model::Finding;

use super::changes::{ChangeKind, RouteChange};
use crate::routes::table::{Table, printable};

/// A comment on a pull request can have 65,536 characters.
const MAX_MARKDOWN_BYTES: usize = 60_000;

/// Formats the routes, and then the verdict with its reasons, commands and files.
pub(super) fn text(changes: &[RouteChange], difference: &Diff) -> String {
    let mut text = String::new();
    for change in changes {
        let mark = match change.change {
            ChangeKind::Added => '+',
            ChangeKind::Removed => '-',
            ChangeKind::Changed => '~',
        };
        let line = format!("{mark} {}: {}", change.route, change.details.join("; "));
        let _ = writeln!(text, "{}", printable(&line));
        if !change.lost_protection.is_empty() {
            let _ = writeln!(
                text,
                "  loses protection: {}",
                printable(&change.lost_protection.join(", "))
            );
        }
    }
    if !changes.is_empty() {
        text.push('\n');
    }

    let _ = writeln!(text, "{}", difference.verdict);
    for reason in difference.reasons.iter().chain(&difference.notes) {
        let _ = writeln!(text, "  because {reason}");
    }
    for command in difference.ops.iter().flat_map(describe) {
        let _ = writeln!(text, "  run {command}");
    }
    for path in &difference.changed_files {
        let _ = writeln!(text, "  write {path}");
    }
    for path in &difference.removed_files {
        let _ = writeln!(text, "  remove {path}");
    }
    text
}

/// Formats the routes for a pull request. Those that lose protection are first, so that they are never cut.
pub(super) fn markdown(changes: &[RouteChange], difference: &Diff) -> String {
    let (exposed, others): (Vec<_>, Vec<_>) = changes.iter().partition(|change| !change.lost_protection.is_empty());
    let mut text = format!(
        "Routes that change: {}. Routes that lose protection: **{}**. Verdict: `{}`.\n",
        changes.len(),
        exposed.len(),
        difference.verdict
    );
    if changes.is_empty() {
        return text;
    }

    let mut table = Table::new(&["Change", "Route", "Owner", "Details", "Loses"]);
    for change in exposed.into_iter().chain(others) {
        let kind = match change.change {
            ChangeKind::Added => "added",
            ChangeKind::Removed => "removed",
            ChangeKind::Changed => "changed",
        };
        table.add(vec![
            kind.to_owned(),
            change.route.clone(),
            change.owner.clone(),
            change.details.join("; "),
            change.lost_protection.join(", "),
        ]);
    }

    text.push('\n');
    for line in table.to_markdown().split_inclusive('\n') {
        if text.len() + line.len() > MAX_MARKDOWN_BYTES {
            text.push_str("\nThe table is cut. `haptic diff` without `--output markdown` prints all routes.\n");
            break;
        }
        text.push_str(line);
    }
    text
}

/// `changes` is `None` if the earlier routes are unknown.
pub(super) fn json(changes: Option<&[RouteChange]>, difference: &Diff, findings: &[Finding]) -> serde_json::Value {
    serde_json::json!({
        "routes": changes,
        "verdict": difference.verdict,
        "reasons": difference.reasons,
        "notes": difference.notes,
        "ops": difference.ops,
        "changedFiles": difference.changed_files,
        "removedFiles": difference.removed_files,
        "findings": findings,
    })
}
