//! `haptic plugin push`, which uploads a component or a data file to an OCI registry.

use std::{
    collections::BTreeMap,
    env, fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use haptic_api::{OciModule, PluginModule};
use haptic_command::{
    failure::NegativeResult,
    output::{self, OutputOption},
};
use haptic_plugin_fetch::{
    ComponentNames, Credentials, FetchError, ImageReference, Limits, Transport, push, push_data,
};
use haptic_plugin_metadata::Metadata;
use haptic_plugin_testing::manifest::{MANIFEST, check_name};
use serde_json::json;

use crate::{describe, login, module, project::ProjectDirectory, report::ModuleReport, snippet::PluginManifestSnippet};

/// The environment variable with the password for `--username`.
const PASSWORD: &str = "HAPTIC_REGISTRY_PASSWORD";

#[derive(Args, Debug)]
#[command(allow_missing_positional = true, after_help = login::HELP)]
pub struct PushOptions {
    /// Project directory or component file
    #[arg(default_value = ".", value_name = "DIR|FILE")]
    plugin: PathBuf,
    /// Registry, repository and tag, e.g. ghcr.io/acme/my-check:1.0.0
    image: ImageReference,
    /// Push FILE as a data file, and print its entry for `spec.request.data`
    #[arg(long)]
    data: bool,
    /// Registry user, instead of the saved credentials; the password is read from HAPTIC_REGISTRY_PASSWORD or with --password-stdin
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    /// Read the password from standard input
    #[arg(long, requires = "username")]
    password_stdin: bool,
    #[command(flatten)]
    output: OutputOption,
}

/// The module to push.
struct Component {
    name: String,
    path: PathBuf,
    bytes: Vec<u8>,
}

// === impl PushOptions ===

impl PushOptions {
    pub(crate) async fn run(self) -> anyhow::Result<ExitCode> {
        if self.data {
            return self.push_data_file().await;
        }
        let Component { name, path, bytes } = Component::read(&self.plugin)?;
        let path = path.display().to_string();
        if !bytes.starts_with(b"\0asm") {
            bail!(NegativeResult::new(format!(
                "{path} is not a plugin; to push it as a data file, add --data"
            )));
        }
        let report = ModuleReport::new(&path, &bytes)?;
        let inspection = &report.inspection;
        if inspection.contracts.is_empty() || !inspection.refused_imports.is_empty() {
            bail!(NegativeResult::new(format!(
                "{path} would fail to load; run `haptic plugin inspect {path}` for details"
            )));
        }
        let credentials = self.credentials().await?;
        let exports = inspection.exports.clone();
        let imports = inspection.imports.clone();
        let names = ComponentNames {
            exports,
            imports,
            annotations: annotations(&name, &report.metadata),
        };
        let transport = Transport::new(Limits::default())?;
        output::print_error(&format!("pushing {path} ({} bytes) to {}", bytes.len(), self.image));
        let image = match push(&transport, &self.image, bytes.into(), &names, credentials.as_ref()).await {
            Ok(pushed) => pushed.image.to_string(),
            Err(FetchError { message, next_step, .. }) => bail!("pushing to {}: {message}; {next_step}", self.image),
        };
        let heading = format!(
            "# pushed {image}\n# To sign it: cosign sign --key cosign.key {image}\n#   and set `cosignKey` below to the \
             contents of cosign.pub\n"
        );
        let oci = OciModule {
            image: image.clone(),
            pull_secret: None,
        };
        let module = PluginModule {
            oci: Some(oci),
            ..PluginModule::default()
        };
        let snippet = PluginManifestSnippet {
            name: &name,
            report: &report,
            module,
            cosign_key: None,
        };
        snippet.print(self.output, &heading, json!({ "image": image }))?;
        Ok(ExitCode::SUCCESS)
    }

    async fn push_data_file(&self) -> anyhow::Result<ExitCode> {
        let path = self.plugin.display();
        ensure!(
            !self.plugin.is_dir(),
            "{path} is a directory; specify a file with --data"
        );
        let content = fs::read(&self.plugin).with_context(|| format!("reading {path}"))?;
        let name = self.plugin.file_name().unwrap_or_default().to_string_lossy();
        let credentials = self.credentials().await?;
        let transport = Transport::new(Limits::default())?;
        output::print_error(&format!("pushing {path} ({} bytes) to {}", content.len(), self.image));
        let pushed = match push_data(&transport, &self.image, &name, content.into(), credentials.as_ref()).await {
            Ok(pushed) => pushed,
            Err(FetchError { message, next_step, .. }) => bail!("pushing to {}: {message}; {next_step}", self.image),
        };
        let oci = json!({ "image": self.image.to_string() });
        let mut entry = json!({ "name": name, "oci": oci, "sha256": pushed.module.to_string() });
        let formats = [(".tar.gz", "TarGzip"), (".tgz", "TarGzip"), (".gz", "Gzip")];
        let packed = formats
            .into_iter()
            .find_map(|(suffix, format)| Some((name.strip_suffix(suffix)?, format)));
        if let Some((unpacked, format)) = packed {
            entry["name"] = json!(unpacked);
            entry["unpack"] = json!(format);
        }
        if self.output.is_json() {
            output::print_json(&json!({ "image": pushed.image.to_string(), "data": entry }))?;
        } else {
            let entry = haptic_api::yaml::write(&json!([entry])).context("writing the entry")?;
            let heading = "# In spec.request.data of the HAProxyPlugin, with the name that the plugin reads:";
            output::print(&format!("# pushed {}\n{heading}\n{}\n", pushed.image, entry.trim_end()));
        }
        Ok(ExitCode::SUCCESS)
    }

    async fn credentials(&self) -> anyhow::Result<Option<Credentials>> {
        let Some(username) = &self.username else {
            return Ok(login::saved_credentials(&self.image).await?.into_iter().next());
        };
        let password = if self.password_stdin {
            let mut text = String::new();
            io::stdin()
                .read_to_string(&mut text)
                .context("reading the password from standard input")?;
            text.trim_end_matches(['\r', '\n']).to_owned()
        } else {
            let Ok(password) = env::var(PASSWORD) else {
                bail!("no password for `{username}`; set {PASSWORD}, or use --password-stdin");
            };
            password
        };
        Ok(Some(Credentials::new(username, password)))
    }
}

/// Returns the standard annotations, which registries display.
fn annotations(name: &str, metadata: &Metadata) -> BTreeMap<String, String> {
    let fields = [
        ("title", Some(name)),
        ("description", metadata.description.as_deref()),
        ("version", metadata.version.as_deref()),
        ("licenses", metadata.license.as_deref()),
        ("source", metadata.source.as_deref()),
    ];
    fields
        .into_iter()
        .filter_map(|(field, text)| Some((format!("org.opencontainers.image.{field}"), text?.to_owned())))
        .collect()
}

// === impl Component ===

impl Component {
    /// Reads a component file, or a project's module with its current description.
    fn read(plugin: &Path) -> anyhow::Result<Self> {
        if plugin.is_dir() {
            return Self::read_project(&ProjectDirectory::open(plugin)?);
        }

        let name = plugin.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        check_name(&name).with_context(|| {
            format!(
                "the file name `{name}` is not a valid plugin name; push the project directory with its {MANIFEST} \
                 instead, or add --data if it is a data file"
            )
        })?;
        Ok(Self {
            name,
            path: plugin.to_owned(),
            bytes: module::read(plugin)?,
        })
    }

    fn read_project(project: &ProjectDirectory) -> anyhow::Result<Self> {
        let path = project.module();
        let built = module::read(&path)?;
        let bytes = describe::embed(project, &built)?;

        // The file keeps the digest that is published.
        if bytes != built && built.starts_with(b"\0asm") {
            module::write(&path, &bytes)?;
            output::print_error(&format!("updated the description in {}", path.display()));
        }
        Ok(Self {
            name: project.manifest.name.clone(),
            path,
            bytes,
        })
    }
}
