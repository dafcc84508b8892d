//! Argo CD's servers as local processes, beside a repository of the charts.

use std::{
    fs::{self, File},
    os::unix::fs::symlink,
    path::Path,
};

use anyhow::Result;
use haptic_e2e::{Network, cluster::tool};
use haptic_test_support::tools;
use tokio::{
    process::{Child, Command},
    task::block_in_place,
};

use crate::helm::{Helm, chart};

pub(super) struct Servers {
    pub(super) charts_url: String,
    _processes: Vec<Child>,
    _network: Network,
}

fn spawn(command: &mut Command, log: &Path) -> Result<Child> {
    let log = File::create(log)?;
    Ok(command
        .stdout(log.try_clone()?)
        .stderr(log)
        .kill_on_drop(true)
        .spawn()?)
}

fn argocd(component: &str, directory: &Path, kubeconfig: &Path) -> Command {
    let mut command = Command::new(tools::program("argocd", "argocd"));
    command
        .env("ARGOCD_BINARY_NAME", component)
        .env("ARGOCD_FAKE_IN_CLUSTER", "true")
        .env("ARGOCD_GPG_ENABLED", "false")
        .env("ARGOCD_ASK_PASS_SOCK", directory.join("ask-pass.sock"))
        .env("KUBECONFIG", kubeconfig)
        .env("PATH", format!("{}:{}", directory.display(), tools::search_path()));
    for name in ["HOME", "TMPDIR", "ARGOCD_PLUGINSOCKFILEPATH", "ARGOCD_TLS_DATA_PATH"] {
        command.env(name, directory);
    }
    command
}

fn package_charts(directory: &Path) -> Result<()> {
    let helm = Helm::three()?;
    let directory = directory.to_string_lossy();
    for name in ["haptic-crds", "haptic"] {
        helm.run(&["package", &chart(name), "--destination", &directory])?;
    }
    helm.run(&["repo", "index", &directory])?;
    Ok(())
}

impl Servers {
    /// Each writes its log into `directory`.
    pub(super) fn start(directory: &Path, kubeconfig: &Path) -> Result<Self> {
        let network = Network::claim()?;
        let ip = network.address(1).to_string();
        let charts = directory.join("charts");
        fs::create_dir(&charts)?;
        block_in_place(|| package_charts(&charts))?;
        symlink(tool("helm3"), directory.join("helm"))?;
        let log = |name: &str| directory.join(format!("{name}.log"));

        let mut files = Command::new("python3");
        files
            .args(["-m", "http.server", "--bind", &ip, "8000"])
            .current_dir(charts);
        let store = |program: &str| {
            spawn(
                Command::new(program).args(["--bind", &ip, "--protected-mode", "no", "--save", ""]),
                &log("store"),
            )
        };

        let redis = format!("--redis={ip}:6379");
        let mut repositories = argocd("argocd-repo-server", directory, kubeconfig);
        repositories.args([&redis, "--address", &ip, "--metrics-address", &ip, "--disable-tls"]);
        let mut controller = argocd("argocd-application-controller", directory, kubeconfig);
        controller.args([&redis, "--namespace=argocd", "--metrics-port=0", "--app-resync=5"]);
        controller.args(["--repo-server", &format!("{ip}:8081"), "--repo-server-plaintext"]);

        let processes = vec![
            spawn(&mut files, &log("charts"))?,
            store("valkey-server").or_else(|_| store("redis-server"))?,
            spawn(&mut repositories, &log("repositories"))?,
            spawn(&mut controller, &log("controller"))?,
        ];
        Ok(Self {
            charts_url: format!("http://{ip}:8000"),
            _processes: processes,
            _network: network,
        })
    }
}
