//! `haptic crds`.

use std::{fs, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Args;
use haptic_command::{
    output::{self, OutputOption},
    route_policy,
};
use serde_json::json;

#[derive(Args, Debug)]
pub(crate) struct CrdsOptions {
    /// Write one file per kind to this directory instead of printing
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    output: OutputOption,
}

// === impl CrdsOptions ===

impl CrdsOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let route_policy = haptic_api::manifest(route_policy::definition(), "the library annotations");
        let manifests = haptic_api::manifests().into_iter().chain([route_policy]);
        let Some(dir) = &self.out else {
            let text: String = manifests.flat_map(|(_, text)| ["---\n".to_owned(), text]).collect();
            let items: Vec<_> = haptic_api::yaml::read(&text)?
                .iter()
                .map(haptic_api::yaml::Document::to_value)
                .collect();
            self.output.print(&output::to_json_list(&items), || text)?;
            return Ok(ExitCode::SUCCESS);
        };
        fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
        let mut written = Vec::new();
        for (name, text) in manifests {
            let path = dir.join(name);
            fs::write(&path, text).with_context(|| format!("writing {}", path.display()))?;
            written.push(path.display().to_string());
        }
        self.output.print(&json!({ "written": written }), String::new)?;
        Ok(ExitCode::SUCCESS)
    }
}
