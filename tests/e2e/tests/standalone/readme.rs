//! The README's example of one's own HAProxy configuration. Its validator needs a toolchain, so `tools/authors.rs` runs that.

use std::path::Path;

use anyhow::{Context as _, Result};
use haptic_e2e::Guide;

use crate::first_use::Directory;

const README: &str = include_str!("../../../../README.md");

#[test]
#[ignore = "make test"]
fn own_configuration_follows_a_service_without_a_reload() -> Result<()> {
    let section = README
        .split("\n## ")
        .find(|section| section.starts_with("Your own HAProxy configuration follows a Service"));
    let directory = Directory::new()?;
    let shell = directory.shell("")?;
    Guide::parse(Path::new("README.md"), section.context("the section is missing")?)?.run(|guide| {
        guide
            .current_dir(&directory.0)
            .envs(shell.get_envs().filter_map(|(name, value)| Some((name, value?))));
    })
}
