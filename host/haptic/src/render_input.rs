//! The input of `haptic routes` and `haptic explain`: manifests, or the objects of a cluster.

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Context as _, bail};
use clap::Args;
use haptic_command::{
    failure::NegativeResult,
    offline::{self, HaproxyChoice, Loaded, Manifests, Prepared},
    output,
};
use haptic_config::ConfigObjects;
use haptic_haproxy::version::DYNAMIC_BACKENDS;
use haptic_kubernetes::{
    Api, ClusterAccess, Limits, ListContent, Objects, connect,
    kinds::{CONFIG, LIBRARY, PLUGIN},
};
use haptic_model::{Rendered, SourceLocation};
use haptic_render::LastGood;
use haptic_store::RawObject;
use haptic_util::json::text;
use serde_json::Value;

use crate::{doctor::default_kubeconfigs, preflight::live::ClusterReader};

const API_VERSION: &str = "haptic.rs/v1alpha1";

#[derive(Args, Debug)]
pub(crate) struct RenderInput {
    /// Directory or file of manifests, or `-` for standard input. With --cluster, they replace the installed configuration
    #[arg(
        required_unless_present_any = ["standalone", "cluster", "kubeconfig"],
        conflicts_with = "standalone",
        value_name = "PATH"
    )]
    paths: Vec<PathBuf>,
    /// Same as PATH; can be repeated
    #[arg(long, value_name = "PATH")]
    standalone: Vec<PathBuf>,
    /// Read the installed configuration and its objects from the cluster, which needs read access to its Secrets too
    #[arg(long)]
    cluster: bool,
    /// Kubeconfig file, which implies --cluster [default: KUBECONFIG, or ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// The configuration, as NAMESPACE or NAMESPACE/NAME [default: the only one in the cluster]
    #[arg(long, value_name = "NAMESPACE[/NAME]")]
    installation: Option<String>,
    /// Timeout for reading the objects from the cluster, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    patience: u64,
    #[command(flatten)]
    haproxy: HaproxyChoice,
}

/// A render with its inputs.
pub(crate) struct InputRender {
    pub(crate) loaded: Loaded,
    pub(crate) prepared: Prepared,
    pub(crate) rendered: Rendered,
}

/// Creates an object that comes from no file.
pub(crate) fn raw_object(value: &Value) -> Option<Arc<RawObject>> {
    let source = SourceLocation {
        file: "".into(),
        line: 0,
        column: 0,
    };
    RawObject::new(value, text(&value["metadata"]["namespace"]), source).map(Arc::new)
}

/// Lists objects. The items of a list may lack their type.
async fn list(objects: Objects, api_version: &str, kind: &str) -> anyhow::Result<Vec<Arc<RawObject>>> {
    let listed = objects.list("", ListContent::Whole).await;

    let mut found = Vec::new();
    for mut object in listed.with_context(|| format!("listing the objects of the kind {kind}"))? {
        object["apiVersion"] = api_version.into();
        object["kind"] = kind.into();
        found.extend(raw_object(&object));
    }
    Ok(found)
}

// === impl RenderInput ===

impl RenderInput {
    /// Renders with every validator, after `adjust` has changed the input.
    pub(crate) fn render(&self, adjust: impl FnOnce(&mut Loaded)) -> anyhow::Result<InputRender> {
        let access = self.cluster_access()?;
        let paths = [&self.paths[..], &self.standalone].concat();
        let mut loaded = match &access {
            Some(access) if paths.is_empty() => self.load_installed(access)?,
            _ => Manifests::new(paths).load()?.map_err(NegativeResult::from)?,
        };
        adjust(&mut loaded);

        let result = match access {
            Some(access) => self.render_cluster(&mut loaded, access)?,
            None => loaded
                .render(self.haproxy.find()?.minor)?
                .map_err(NegativeResult::from)?,
        };
        let (rendered, prepared) = result;
        Ok(InputRender {
            loaded,
            prepared,
            rendered,
        })
    }

    fn cluster_access(&self) -> anyhow::Result<Option<ClusterAccess>> {
        let paths = match &self.kubeconfig {
            Some(path) => vec![path.clone()],
            None if self.cluster => default_kubeconfigs().context("found no kubeconfig; use --kubeconfig")?,
            None if self.context.is_some() || self.installation.is_some() => {
                bail!("--context and --installation select a cluster's objects; add --cluster")
            }
            None => return Ok(None),
        };

        let context = self.context.clone();
        Ok(Some(ClusterAccess::KubeconfigList { paths, context }))
    }

    fn render_cluster(&self, loaded: &mut Loaded, access: ClusterAccess) -> anyhow::Result<(Rendered, Prepared)> {
        loaded.candidate.templates.write_access.installation.standalone = false;
        let mut prepared = loaded
            .prepare(&offline::plugin_loader()?)
            .map_err(NegativeResult::from)?;

        let progress = output::progress("reading the cluster's objects");
        let timeout = Duration::from_secs(self.patience);
        let inventory = ClusterReader { access, timeout }.read(&mut prepared, &loaded.candidate)?;
        drop(progress);
        if !inventory.unreadable.is_empty() {
            return Err(NegativeResult::from(inventory.unreadable).into());
        }
        offline::print_findings(&inventory.installation.unreadable);

        // The routes are the same for every version, and a workstation may have no HAProxy.
        let haproxy = self.haproxy.find().map_or(DYNAMIC_BACKENDS, |binary| binary.minor);
        Ok(loaded
            .render_prepared(prepared, haproxy)
            .map_err(NegativeResult::from)?)
    }

    fn load_installed(&self, access: &ClusterAccess) -> anyhow::Result<Loaded> {
        let _progress = output::progress("reading the installed configuration");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let objects = runtime.block_on(self.read_configuration(access))?;

        Ok(Loaded {
            objects: Vec::new(),
            candidate: ConfigObjects::select(objects)
                .candidate()
                .map_err(NegativeResult::from)?,
            findings: Vec::new(),
            decisions: LastGood::default(),
        })
    }

    /// Returns the configuration, and the objects of its namespace that it may refer to.
    async fn read_configuration(&self, access: &ClusterAccess) -> anyhow::Result<Vec<Arc<RawObject>>> {
        let client = connect(access, Duration::from_secs(self.patience)).await;
        let api = Api::new(client.context("connecting to the API server")?, Limits::for_command());

        let config = self.find_configuration(&api).await?;
        let namespace = config.namespace.clone();
        let kinds = [
            (API_VERSION, "haproxytemplatelibraries", LIBRARY.name),
            (API_VERSION, "haproxyplugins", PLUGIN.name),
            ("v1", "configmaps", "ConfigMap"),
            ("v1", "secrets", "Secret"),
        ];

        let mut objects = vec![config];
        for (api_version, resources, kind) in kinds {
            let listed = Objects::in_namespace(&api, api_version, resources, &namespace);
            objects.extend(list(listed, api_version, kind).await?);
        }
        Ok(objects)
    }

    async fn find_configuration(&self, api: &Api) -> anyhow::Result<Arc<RawObject>> {
        let wanted = self.installation.as_deref().unwrap_or_default();
        let (namespace, name) = wanted.split_once('/').unwrap_or((wanted, ""));

        let listed = Objects::in_scope(api, API_VERSION, "haproxytemplateconfigs", namespace);
        let mut configs = list(listed, API_VERSION, CONFIG.name).await?;
        configs.retain(|config| name.is_empty() || *config.name == *name);

        match &configs[..] {
            [only] => Ok(Arc::clone(only)),
            [] if wanted.is_empty() => bail!("the cluster has no HAProxyTemplateConfig; install the chart haptic"),
            [] => bail!("found no HAProxyTemplateConfig for `{wanted}`; correct --installation"),
            several => {
                let names = several
                    .iter()
                    .map(|config| format!("{}/{}", config.namespace, config.name));
                let names = names.collect::<Vec<_>>().join(", ");
                bail!("the cluster has several configurations; select one of {names} with --installation")
            }
        }
    }
}
