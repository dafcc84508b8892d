//! The flags that name the objects to migrate, which `haptic migrate` and `haptic migrate convert` share.

use std::{path::PathBuf, time::Duration};

use clap::{ArgGroup, Args};
use haptic_command::output;
use haptic_kubernetes::ClusterAccess;

use super::{
    controller::NginxInstallation, gateways::GatewaySelection, haproxy::HaproxyInstallations, input::MigrationInput,
    migration::Migration, objects::split_name, selection::IngressSelection,
};

#[derive(Args, Debug)]
#[command(group = ArgGroup::new("objects").required(true).args(["paths", "resources", "kubeconfig"]))]
pub(crate) struct ObjectSource {
    /// Directory or file of dumped objects, or `-` for standard input
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Same as PATH
    #[arg(long, value_name = "PATH", num_args = 1..)]
    resources: Vec<PathBuf>,
    /// Read the objects from the cluster in this kubeconfig
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, requires = "kubeconfig", value_name = "NAME")]
    context: Option<String>,
    /// Check only the Ingresses and Gateways of this class; can be repeated [default: every class]
    #[arg(long = "class", value_name = "NAME")]
    pub(crate) classes: Vec<String>,
    /// ConfigMap of the controller [default: found by the controller's flags, or by its labels or name]
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = namespaced_name)]
    configmap: Option<String>,
    /// Address of the SPOE agent that replaces ModSecurity, such as coraza-spoa
    #[arg(long, value_name = "HOST:PORT")]
    firewall_agent: Option<String>,
}

/// The objects to read from a cluster.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ReadScope {
    Ingresses,
    /// Also the configuration of haptic.
    WithConfiguration,
}

const CONNECT_TIMEOUT: Duration = Duration::from_mins(1);

// === impl ObjectSource ===

impl ObjectSource {
    pub(crate) fn read(&self, scope: ReadScope) -> anyhow::Result<MigrationInput> {
        let _progress = output::progress("reading the objects");
        let Some(path) = self.kubeconfig.clone() else {
            return MigrationInput::from_dump(&[&self.paths[..], &self.resources].concat());
        };
        let access = ClusterAccess::Kubeconfig {
            path,
            context: self.context.clone(),
        };
        let namespace = self.configmap.as_deref().and_then(|name| name.split('/').next());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut input = runtime.block_on(MigrationInput::from_cluster(&access, CONNECT_TIMEOUT, namespace))?;
        runtime.block_on(input.list_custom(&access, CONNECT_TIMEOUT))?;
        if scope == ReadScope::WithConfiguration {
            runtime.block_on(input.list_configuration(&access, CONNECT_TIMEOUT))?;
        }
        Ok(input)
    }

    pub(crate) fn select<'a>(&self, input: &'a MigrationInput) -> anyhow::Result<Migration<'a>> {
        let installations = HaproxyInstallations::find(input, &self.classes, self.configmap.as_deref());
        let config_map = self
            .configmap
            .as_deref()
            .filter(|name| !installations.has_config_map(name));
        let controller = NginxInstallation::find(input, &self.classes, config_map)?;
        let gateways = GatewaySelection::select(input, &self.classes);
        let selection = IngressSelection::new(input, &self.classes, &controller, &gateways)?;
        Ok(Migration {
            input,
            installations,
            controller,
            gateways,
            selection,
            firewall_agent: self.firewall_agent.clone(),
        })
    }
}

pub(crate) fn namespaced_name(text: &str) -> Result<String, &'static str> {
    split_name(text)
        .map(|_| text.to_owned())
        .ok_or("expected NAMESPACE/NAME")
}
