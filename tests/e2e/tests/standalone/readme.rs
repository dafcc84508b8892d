//! The README's examples.

use std::path::Path;

use anyhow::{Context as _, Result};
use haptic_e2e::Guide;

use crate::first_use::Directory;

const README: &str = include_str!("../../../../README.md");

/// Runs the commands of one section in an empty directory.
fn follow(title: &str) -> Result<()> {
    let section = README.split("\n## ").find(|section| section.starts_with(title));
    let directory = Directory::new()?;
    let shell = directory.shell("")?;
    Guide::parse(Path::new("README.md"), section.context("the section is missing")?)?.run(|guide| {
        guide
            .current_dir(&directory.0)
            .envs(shell.get_envs().filter_map(|(name, value)| Some((name, value?))));
    })
}

#[test]
#[ignore = "make test"]
fn migrate_reports_what_differs() -> Result<()> {
    follow("Leave ingress-nginx")
}

#[test]
#[ignore = "make test"]
fn own_configuration_follows_a_service_without_a_reload() -> Result<()> {
    follow("Keep your haproxy.cfg")
}

#[test]
#[ignore = "make test"]
fn a_rule_rejects_an_open_route() -> Result<()> {
    follow("Enforce your rules")
}
