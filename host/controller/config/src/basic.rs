//! The Basic validator of the load gate: validations that need no compilation or execution.

use haptic_model::{FilePath, Finding, FindingCode};

use crate::Candidate;

pub(crate) fn check(candidate: &Candidate) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut report = |message: String, hint: &str| {
        findings.push(Finding::error(FindingCode::ConfigInvalid, format!("{}: {message}", candidate.name)).hint(hint));
    };
    let templates = &candidate.templates;
    let names = [
        ("maps", templates.maps.keys().collect::<Vec<_>>()),
        ("general", templates.files.keys().collect()),
        (
            "ssl",
            templates
                .certificates
                .keys()
                .chain(templates.crt_lists.keys())
                .collect(),
        ),
    ];
    for (directory, names) in names {
        for name in names {
            if let Err(error) = FilePath::new(&format!("{directory}/{name}")) {
                report(error.to_string(), "rename the file");
            }
        }
    }
    for name in templates
        .certificates
        .keys()
        .filter(|name| templates.crt_lists.contains_key(*name))
    {
        report(
            format!("`ssl/{name}` is both a certificate and a crt-list"),
            "rename one of them",
        );
    }
    let mut listed = Vec::new();
    for plugin in &candidate.plugins {
        if listed.contains(&&plugin.raw.name) {
            report(
                format!("plugins lists `{}` twice", plugin.raw.name),
                "remove the duplicate",
            );
        }
        listed.push(&plugin.raw.name);
    }
    for validator in &candidate.validators {
        if listed.iter().all(|name| ***name != *validator.plugin) {
            let message = format!(
                "validators references the plugin `{}`, which is not listed in plugins",
                validator.plugin
            );
            report(message, "add it to plugins, or fix the name");
        }
    }

    findings.extend(crate::exceptions::check(candidate));
    findings
}
