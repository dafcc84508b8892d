//! `haptic plugin capture`, which saves the input of a failed call as a test case.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use haptic_command::{
    failure::NegativeResult,
    offline::{self, CapturedCase, Manifests},
    output::OutputOption,
};
use haptic_model::FilePath;
use haptic_plugin_testing::{
    CheckInput, TestRunOptions,
    manifest::{MANIFEST, Manifest, check_name},
};
use serde_json::json;

use crate::test::PluginLocation;

const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Args, Debug)]
pub struct CaptureOptions {
    /// Name of the new directory in cases/
    case: String,
    #[command(flatten)]
    source: FailureSource,
    /// Name of the HAProxyPlugin [default: the project's name]
    #[arg(long, value_name = "NAME", conflicts_with = "check")]
    plugin: Option<String>,
    /// Directory that gets the case; only --check needs a project there
    #[arg(long, value_name = "DIR", default_value = ".")]
    project: PathBuf,
    #[command(flatten)]
    output: OutputOption,
}

#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
struct FailureSource {
    /// Render this file or directory of manifests, whose configuration uses the plugin; can be repeated
    #[arg(long, value_name = "PATH")]
    manifests: Vec<PathBuf>,
    /// Read the last failure from a controller's debug address, such as 127.0.0.1:8081 after `kubectl port-forward`
    #[arg(long, value_name = "ADDRESS:PORT")]
    controller: Option<SocketAddr>,
    /// Run this conformance check
    #[arg(long, value_name = "NAME")]
    check: Option<String>,
}

impl CaptureOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        ensure!(
            check_name(&self.case).is_ok(),
            "`{}` is not a name for a case; use lower-case letters, digits and `-`",
            self.case
        );
        let directory = self.project.join("cases").join(&self.case);
        ensure!(
            !directory.exists(),
            "{} exists; choose another name",
            directory.display()
        );

        let case = match (&self.source.check, self.source.controller) {
            (Some(check), _) => self.run_check(check)?,
            (None, Some(address)) => haptic_command::blocking(ask_controller(address, &self.plugin_name()?))?,
            (None, None) => self.render()?,
        };
        write(&case, &directory)?;

        let result = json!({ "directory": directory.display().to_string() });
        self.output.print(&result, || self.next_steps(&directory))?;
        Ok(ExitCode::SUCCESS)
    }

    fn plugin_name(&self) -> anyhow::Result<String> {
        if let Some(name) = &self.plugin {
            return Ok(name.clone());
        }

        let manifest = Manifest::read(&self.project)?;
        let missing = || {
            format!(
                "{} has no {MANIFEST}; name the plugin with --plugin",
                self.project.display()
            )
        };
        Ok(manifest.with_context(missing)?.name)
    }

    fn render(&self) -> anyhow::Result<CapturedCase> {
        let plugin = self.plugin_name()?;
        let manifests = Manifests::new(self.source.manifests.clone());
        let case = offline::failed_call(&manifests, &plugin)?.map_err(NegativeResult::from)?;
        case.ok_or_else(|| {
            NegativeResult::new(format!("the plugin `{plugin}` does not fail on these manifests")).into()
        })
    }

    fn run_check(&self, check: &str) -> anyhow::Result<CapturedCase> {
        let (project, cache_dir) = PluginLocation::project(&self.project).open()?;
        let options = TestRunOptions {
            filter: Some(check.to_owned()),
            cache_dir,
            ..TestRunOptions::default()
        };

        match haptic_plugin_testing::run(&project, &options)?.failed_input {
            Some(CheckInput::Call(call)) => Ok(CapturedCase::unmasked(&call)),
            Some(CheckInput::Request(document)) => Ok(CapturedCase {
                document,
                files: std::collections::BTreeMap::new(),
            }),
            None => bail!(NegativeResult::new(format!(
                "no input of the check `{check}` stops the plugin; `haptic plugin test` shows its result"
            ))),
        }
    }

    fn next_steps(&self, directory: &Path) -> String {
        let mut text = format!("wrote {}\n", directory.display());
        if self.source.check.is_none() {
            text += "Credentials are masked, which can change the result. Review the files before you share them.\n";
        }

        let has_project = self.project.join(MANIFEST).is_file();
        let module = if has_project { "" } else { " --module FILE" };
        let project = self.project.display();
        text + &format!("next:\n  haptic plugin test {project}{module} --filter {}\n", self.case)
    }
}

async fn ask_controller(address: SocketAddr, plugin: &str) -> anyhow::Result<CapturedCase> {
    ensure!(
        plugin
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte)),
        "`{plugin}` is not the name of an HAProxyPlugin"
    );
    let client = haptic_http::client_builder()
        .no_proxy()
        .timeout(CONTROLLER_TIMEOUT)
        .build()?;
    let url = format!("http://{address}/debug/plugin-failure?plugin={plugin}");
    let unreachable = || format!("requesting {url}; forward the debug port of the leader, or set --debug-listen");

    let response = client.get(&url).send().await.with_context(unreachable)?;
    if response.status() == 404 {
        bail!(NegativeResult::new(format!(
            "no call of the plugin `{plugin}` has failed in the controller at {address}; check that it is the leader"
        )));
    }
    let body = response.error_for_status()?.bytes().await.with_context(unreachable)?;
    serde_json::from_slice(&body).with_context(|| format!("{address} is not the debug address of a controller"))
}

fn write(case: &CapturedCase, directory: &Path) -> anyhow::Result<()> {
    let document = format!("{:#}\n", case.document);
    let mut files = vec![(directory.join("case.json"), document.into_bytes())];
    for (path, content) in case.contents() {
        // The path comes from another process, and must stay inside the case.
        let path = FilePath::new(path)?;
        files.push((directory.join("files").join(path.as_str()), content?));
    }

    for (path, content) in files {
        let parent = path.parent().expect("the file is inside the case");
        fs::create_dir_all(parent).with_context(|| format!("creating {}", parent.display()))?;
        fs::write(&path, content).with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(())
}
