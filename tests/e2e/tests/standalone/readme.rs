//! The example on the README's first screen.

use std::{fs, path::Path};

use anyhow::{Context as _, Result};
use haptic_e2e::Guide;

use crate::first_use::Directory;

const README: &str = include_str!("../../../../README.md");

fn block(language: &str) -> Result<&'static str> {
    let (_, rest) = README.split_once(&format!("```{language}\n")).context("the block is missing")?;
    Ok(rest.split_once("```").context("the block does not end")?.0)
}

#[test]
#[ignore = "make test"]
fn library_routes_a_custom_resource_without_a_reload() -> Result<()> {
    let directory = Directory::new()?;
    fs::write(directory.0.path().join("sites.yaml"), block("yaml")?)?;
    let (commands, output): (Vec<_>, Vec<_>) = block("console")?.lines().partition(|line| line.starts_with("$ "));
    let commands: Vec<_> = commands.iter().map(|line| &line[2..]).collect();
    let steps = format!("```sh\n{}\n```\n```text\n{}\n```\n", commands.join("\n"), output.join("\n"));
    let shell = directory.shell("")?;
    Guide::parse(Path::new("README.md"), &steps)?.run(|guide| {
        guide.current_dir(&directory.0).envs(shell.get_envs().filter_map(|(name, value)| Some((name, value?))));
    })
}
