//! Compares the worker with a fresh HAProxy whenever the status reports a plan as deployed.

use std::{
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use haptic_agent_api::{AgentClient, ApplyResult, WorkerIdentity};
use haptic_e2e::{Shop, eventually};
use haptic_test_support::modules;

use super::{
    Run,
    view::{Instance, Probes, View, send},
};

/// Limits the wait for the changes of one round.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_mins(1);

type Files = BTreeMap<PathBuf, Vec<u8>>;

/// Identifies a period in which nothing was applied to the pod.
#[derive(PartialEq)]
struct Deployment {
    plan: String,
    worker: WorkerIdentity,
    last_apply: Option<ApplyResult>,
}

/// Waits until the deployed state matches the model. Fails at once if a deployed state differs from a fresh HAProxy.
pub(crate) async fn converge(run: &mut Run) -> Result<()> {
    let started = Instant::now();
    let probes = run.world.probes();
    let mut ticks = tokio::time::interval(Duration::from_millis(20));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut compared = None;
    let mut missing = Vec::new();
    let mut skipped = None;
    while started.elapsed() < CONVERGENCE_TIMEOUT {
        ticks.tick().await;
        let (deployment, files, view) = match snapshot(run, &probes, compared.as_ref()).await {
            Ok(snapshot) => snapshot,
            Err(reason) => {
                skipped = Some(reason);
                continue;
            }
        };
        let fresh = FreshHaproxy::start(run, &files)
            .await
            .context("load the deployed files into a fresh HAProxy")?;
        let differences = view.differences(&View::observe(&fresh.instance, &probes).await?);
        ensure!(
            differences.is_empty(),
            "plan {} is reported as deployed, but: {differences:#?}",
            deployment.plan
        );
        run.comparisons += 1;
        missing = run.world.differences(&run.shop, &view);
        if missing.is_empty() {
            run.traffic.acknowledge(run.world.round());
            return Ok(());
        }
        compared = Some(deployment);
    }
    let status = ["config", "pods", "objects"]
        .map(|name| run.haptic().status_text(name))
        .join("---\n");
    bail!("changes did not arrive: {missing:#?}\nlast skipped comparison: {skipped:?}\n{status}")
}

pub(crate) fn live_instance(shop: &Shop) -> Instance {
    Instance {
        http: shop.http(),
        https: shop.https(),
        socket: shop.state().join("run/worker.sock"),
    }
}

/// Returns whether the status reports the running plan as deployed.
pub(crate) async fn is_deployed(run: &Run) -> bool {
    deployment(run).await.is_ok()
}

/// Reads the files and the worker of one deployment. An error explains why there is none to compare right now.
async fn snapshot(run: &Run, probes: &Probes, compared: Option<&Deployment>) -> Result<(Deployment, Files, View)> {
    let before = deployment(run).await?;
    ensure!(
        compared.is_none_or(|compared| (&compared.plan, compared.worker) != (&before.plan, before.worker)),
        "no newer deployment"
    );
    let processes = send(&run.shop.state().join("run/master.sock"), "show proc").await?;
    let workers = processes
        .lines()
        .filter(|line| line.split_whitespace().nth(1) == Some("worker"))
        .count();
    ensure!(workers == 1, "an old worker can still take requests:\n{processes}");
    let files = run.haptic().file_set()?;
    let view = View::observe(&live_instance(&run.shop), probes).await?;
    ensure!(
        deployment(run).await? == before,
        "another apply ran during the snapshot"
    );
    Ok((before, files, view))
}

/// The status files lag by 100 ms, so the agent has to confirm that no newer apply has begun.
async fn deployment(run: &Run) -> Result<Deployment> {
    let plan = run
        .haptic()
        .deployed_plan()
        .context("the status does not report a deployed plan")?;
    let state = AgentClient::unix(&run.shop.state().join("run/agent.sock"))
        .state(false)
        .await?;
    let has_plan = [state.applied_plan, state.running_plan]
        .iter()
        .all(|id| id.is_some_and(|id| id.to_string() == plan));
    ensure!(
        has_plan && !state.reload_pending,
        "the pod has moved on from the reported plan {plan}"
    );
    Ok(Deployment {
        plan,
        worker: state.haproxy.context("no worker")?.worker,
        last_apply: state.last_apply,
    })
}

/// An HAProxy process that runs a copy of the files on another loopback address.
struct FreshHaproxy {
    instance: Instance,
    child: Child,
    directory: tempfile::TempDir,
}

// === impl FreshHaproxy ===

impl FreshHaproxy {
    async fn start(run: &Run, files: &Files) -> Result<Self> {
        let directory = tempfile::Builder::new().prefix("h").tempdir_in("/tmp")?;
        let root = directory.path();
        for (path, content) in files {
            fs::create_dir_all(root.join(path).parent().context("the file has no parent directory")?)?;
            fs::write(root.join(path), content)?;
        }
        let live = run.shop.address(1);
        let address = run.shop.address(2);
        let config = fs::read_to_string(root.join("haproxy.cfg"))?;
        let moved = config.replace(&format!("bind {live}:"), &format!("bind {address}:"));
        ensure!(moved != config, "the configuration does not bind {live}");
        // The internal sockets belong to the network namespace, which the live worker shares.
        fs::write(root.join("haproxy.cfg"), moved.replace("abns@haptic-", "abns@fresh-"))?;
        let socket = root.join("worker.sock");
        fs::write(
            root.join("socket.cfg"),
            format!("global\n  stats socket {} level admin\n", socket.display()),
        )?;
        let child = Command::new(&run.haproxy.path)
            .args(["-db", "-n", "100", "-f", "socket.cfg", "-f", "haproxy.cfg"])
            .current_dir(root)
            .env("HAPTIC_REQUEST_ENGINE", modules::request_engine())
            .stdout(Stdio::null())
            .stderr(fs::File::create(root.join("log"))?)
            .spawn()?;
        let address = address.parse()?;
        let [http, https] = [run.shop.http(), run.shop.https()].map(|live| SocketAddr::new(address, live.port()));
        let mut fresh = Self {
            instance: Instance { http, https, socket },
            child,
            directory,
        };
        let started = eventually("a fresh HAProxy", async || match fresh.child.try_wait() {
            Ok(None) => fresh.instance.command("show version").await.ok().map(|_| true),
            _ => Some(false),
        });
        ensure!(
            started.await,
            "{}",
            fs::read_to_string(fresh.directory.path().join("log"))?
        );
        Ok(fresh)
    }
}

impl Drop for FreshHaproxy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
