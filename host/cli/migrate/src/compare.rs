//! `haptic migrate compare`.

use std::{num::NonZeroU32, path::PathBuf, process::ExitCode, time::Duration};

use anyhow::ensure;
use clap::{ArgGroup, Args, value_parser};
use haptic_command::{
    exit,
    failure::{self, UnusableInput},
    offline,
    output::{self, OutputOption},
};
use haptic_compare::{Address, Aspect, ComparisonSettings, RequestPlan, compare};
use haptic_kubernetes::ClusterAccess;
use serde_json::Value;

use super::input::MigrationInput;

#[derive(Args, Debug)]
#[command(
    group = ArgGroup::new("objects").required(true).args(["paths", "resources", "kubeconfig"]),
    after_help = "ADDRESS is a host name or an IP address, with the ports 80 and 443. Set other ports as in \
         `127.0.0.1,http=8080,https=8443`, and skip a scheme with `http=off` or `https=off`.\nThe requests are GET and \
         HEAD without credentials, and they reach the backends.\nExit codes: 0 = no difference, 1 = the responses \
         differ, 2 = the command could not run or compared nothing."
)]
pub struct CompareOptions {
    /// Address of the current controller, as `HOST[,http=PORT][,https=PORT]`
    #[arg(long, value_name = "ADDRESS")]
    old: Address,
    /// Address of the controller that replaces it
    #[arg(long, value_name = "ADDRESS")]
    new: Address,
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
    /// Compare only the Ingresses of this class; can be repeated [default: every class]
    #[arg(long = "class", value_name = "NAME")]
    classes: Vec<String>,
    /// Maximum number of requests per second to each controller
    #[arg(long, value_name = "NUMBER", default_value = "10")]
    rate: NonZeroU32,
    /// Seconds to wait for a connection, and for a response
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = value_parser!(u64).range(1..=3600))]
    timeout: u64,
    /// Also compare this response header; can be repeated
    #[arg(long = "compare-header", value_name = "NAME")]
    headers: Vec<Aspect>,
    /// Accept differences in `certificate`, `protocol` or this response header; can be repeated
    #[arg(long = "ignore", value_name = "NAME")]
    ignored: Vec<Aspect>,
    #[command(flatten)]
    output: OutputOption,
}

const API_TIMEOUT: Duration = Duration::from_mins(1);

// === impl CompareOptions ===

impl CompareOptions {
    pub async fn run(self) -> anyhow::Result<ExitCode> {
        let (plan, note) = self.plan(&self.read().await?)?;
        let Self {
            old,
            new,
            rate,
            headers,
            ignored,
            ..
        } = self;
        let settings = ComparisonSettings {
            old,
            new,
            rate,
            timeout: Duration::from_secs(self.timeout),
            headers,
            ignored,
        };
        let progress = output::progress("comparing");
        let show = |finished, total| progress.set_message(format!("compared {finished} of {total} requests"));
        let mut report = compare(&plan, &settings, show).await?;
        drop(progress);
        if let Some(note) = note {
            report.add_note(note);
        }
        output::print(&if self.output.is_json() {
            report.json()?
        } else {
            report.text()
        });
        Ok(if report.has_differences() {
            ExitCode::from(exit::NEGATIVE_RESULT)
        } else {
            ExitCode::SUCCESS
        })
    }

    async fn read(&self) -> anyhow::Result<MigrationInput> {
        let _progress = output::progress("reading the objects");
        let input = match self.kubeconfig.clone() {
            Some(path) => {
                let access = ClusterAccess::Kubeconfig {
                    path,
                    context: self.context.clone(),
                };
                MigrationInput::from_cluster(&access, API_TIMEOUT, None).await?
            }
            None => MigrationInput::from_dump(&[&self.paths[..], &self.resources].concat())?,
        };
        // An Ingress that could not be read would pass without a request.
        ensure!(!failure::has_errors(&input.findings), UnusableInput(input.findings));
        offline::print_findings(&input.findings);
        Ok(input)
    }

    /// Derives the requests for the selected Ingresses, and a note if that excludes some without a class.
    fn plan(&self, input: &MigrationInput) -> anyhow::Result<(RequestPlan, Option<String>)> {
        ensure!(
            input.objects_by_kind("Ingress").next().is_some(),
            "found no Ingress; check the path or --context"
        );
        let is_wanted = |class: &str| self.classes.iter().any(|wanted| wanted == class);
        let classes = || {
            input
                .objects_by_kind("IngressClass")
                .filter(|class| is_wanted(&class.name))
        };
        let takes_classless = classes().any(|class| {
            class.value()["metadata"]["annotations"]["ingressclass.kubernetes.io/is-default-class"] == "true"
        });
        let mut unknown: Vec<_> = self
            .classes
            .iter()
            .filter(|name| classes().all(|class| *class.name != ***name))
            .collect();
        let mut plan = RequestPlan::default();
        let mut classless = 0;
        for object in input.objects_by_kind("Ingress") {
            let ingress = object.value();
            let class = ingress_class(&ingress);
            unknown.retain(|name| Some(name.as_str()) != class);
            if self.classes.is_empty() || class.map_or(takes_classless, is_wanted) {
                plan.add(&object.namespace, &ingress);
            } else if class.is_none() {
                classless += 1;
            }
        }
        ensure!(unknown.is_empty(), "nothing has the class {unknown:?}; correct --class");
        let note =
            format!("Ingresses without a class ({classless} here) were not compared. Omit --class to include them.");
        Ok((plan, (classless > 0).then_some(note)))
    }
}

fn ingress_class(ingress: &Value) -> Option<&str> {
    let names = [
        &ingress["spec"]["ingressClassName"],
        &ingress["metadata"]["annotations"]["kubernetes.io/ingress.class"],
    ];
    names
        .into_iter()
        .filter_map(Value::as_str)
        .find(|name| !name.is_empty())
}
