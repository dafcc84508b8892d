//! `haptic crds`.

pub(crate) mod route_policy;

use std::{fs, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Args;

use crate::output;

#[derive(Args, Debug)]
pub(crate) struct CrdsOptions {
    /// Write one file per kind to this directory instead of printing
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

// === impl CrdsOptions ===

impl CrdsOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let route_policy = haptic_api::manifest(route_policy::definition(), "the library annotations");
        for (name, text) in haptic_api::manifests().into_iter().chain([route_policy]) {
            match &self.out {
                None => output::print(&format!("---\n{text}")),
                Some(dir) => {
                    fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
                    let path = dir.join(name);
                    fs::write(&path, text).with_context(|| format!("writing {}", path.display()))?;
                }
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
