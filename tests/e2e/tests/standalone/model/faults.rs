//! The faults that a round can inject, and their schedule.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use haptic_e2e::{Haptic, eventually, is_alive, within};
use rustix::process::{Pid, Signal, kill_process};

use super::{
    Run,
    deployed::{converge, is_deployed, live_instance},
    ratchet::{self, KeptConnections},
    restart,
    view::loaded_files,
    world::GateUnit,
};

const STRAY_KEY: &str = "tampered.test/";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    TamperWithMap,
    KillWorker,
    KillMaster,
    /// Stops haptic and HAProxy cleanly, and starts them again.
    Restart,
    /// Restarts with a rejected configuration, a bad renewal and a plugin whose source is gone.
    RestartWithBadInput,
    /// Keeps connections open through a reload.
    KeepConnections,
    /// Kills and restarts the haptic process, which contains both the agent and the controller.
    KillAgent,
    /// A file that reaches the pod without a reload and that the render gate then rejects.
    RejectFile,
    /// A directive that HAProxy rejects when it reloads.
    RejectDirective,
    /// Stops the worker until haptic reports it, then lets it continue.
    StallWorker,
    /// Stops the worker until haptic replaces it.
    StopWorker,
}

const QUICK: [Fault; 9] = [
    Fault::TamperWithMap,
    Fault::KillWorker,
    Fault::KillMaster,
    Fault::Restart,
    Fault::RestartWithBadInput,
    Fault::KeepConnections,
    Fault::KillAgent,
    Fault::RejectFile,
    Fault::RejectDirective,
];
/// These wait for health probes to time out, so they are in every fourth cycle only.
const SLOW: [Fault; 2] = [Fault::StallWorker, Fault::StopWorker];

/// Gives every other round a fault, in shuffled cycles.
#[derive(Default)]
pub(crate) struct Schedule {
    rounds: u64,
    cycles: u64,
    remaining: Vec<Fault>,
    counts: BTreeMap<Fault, u64>,
}

// === impl Fault ===

impl Fault {
    /// Returns whether the fault is injected before the round's first change, while the current worker is known.
    pub(crate) fn comes_first(self) -> bool {
        SLOW.contains(&self) || matches!(self, Self::KeepConnections | Self::RestartWithBadInput)
    }

    pub(crate) fn restarts_haptic(self) -> bool {
        matches!(self, Self::KillAgent | Self::Restart | Self::RestartWithBadInput)
    }

    /// Injects the fault. `worker` is the PID of the worker at the start of the round.
    pub(crate) async fn inject(self, run: &mut Run, worker: i32) -> Result<()> {
        match self {
            Self::TamperWithMap => {
                let live = live_instance(&run.shop);
                eventually("a map to tamper with", async || {
                    let map = loaded_files(&live, "map")
                        .await
                        .ok()?
                        .into_iter()
                        .find(|map| map.contains("path"))?;
                    let response = live
                        .command(&format!("add map {map} {STRAY_KEY} haptic-default"))
                        .await
                        .ok()?;
                    (response == "\n").then_some(())
                })
                .await;
            }
            Self::KillWorker | Self::KillMaster => {
                run.traffic.allow_outage();
                let current = eventually("the worker", async || run.haptic().processes().ok()).await;
                signal(
                    if self == Self::KillWorker {
                        current.worker
                    } else {
                        current.master
                    },
                    Signal::KILL,
                );
                eventually("the worker's exit", async || (!is_alive(current.worker)).then_some(())).await;
            }
            Self::Restart => {
                run.traffic.allow_outage();
                ensure!(
                    run.haptic.take().context("haptic is running")?.stop().await.success(),
                    "the stop failed"
                );
                run.haptic = Some(Haptic::start(
                    &run.shop,
                    &run.haproxy,
                    haptic_e2e::RunOptions::default(),
                )?);
            }
            Self::KeepConnections => {
                run.kept = Some(KeptConnections::open(&run.shop).await?);
                run.world.change_page(&run.shop)?;
                eventually("a reload", async || {
                    (run.haptic().processes().ok()?.worker != worker).then_some(())
                })
                .await;
            }
            Self::RestartWithBadInput => restart::with_bad_input(run).await?,
            Self::KillAgent => {
                run.haptic.take().context("haptic is running")?.kill().await;
                run.haptic = Some(Haptic::start(
                    &run.shop,
                    &run.haproxy,
                    haptic_e2e::RunOptions::default(),
                )?);
            }
            Self::RejectFile => run.world.set_gate_unit(&run.shop, GateUnit::BrokenFile)?,
            Self::RejectDirective => run.world.set_gate_unit(&run.shop, GateUnit::BrokenDirective)?,
            Self::StallWorker | Self::StopWorker => {
                run.traffic.allow_outage();
                signal(worker, Signal::STOP);
            }
        }
        Ok(())
    }

    /// Waits for haptic's reaction to the fault, and removes the cause if haptic cannot.
    pub(crate) async fn recover(self, run: &mut Run, worker: i32) -> Result<()> {
        let is_replaced = |run: &Run| run.haptic().processes().is_ok_and(|now| now.worker != worker);
        match self {
            // Until the next drift check, haptic cannot know about the entry.
            Self::TamperWithMap => {
                let live = live_instance(&run.shop);
                eventually("drift prevention to remove the stray entry", async || {
                    let mut entries = String::new();
                    for map in loaded_files(&live, "map").await.ok()? {
                        entries.push_str(&live.command(&format!("show map {map}")).await.ok()?);
                    }
                    (!entries.is_empty() && !entries.contains(STRAY_KEY)).then_some(())
                })
                .await;
            }
            Self::KillWorker | Self::KillMaster | Self::KillAgent | Self::Restart => {}
            Self::RestartWithBadInput => {
                converge(run)
                    .await
                    .context("follow endpoints and routes with the restored configuration")?;
                restart::repair(run).await?;
            }
            Self::KeepConnections => {
                let round = run.world.round();
                let has_arrived = async || ratchet::has_arrived(&run.shop, round).await && is_deployed(run).await;
                eventually("the round's changes", async || has_arrived().await.then_some(())).await;
                run.kept.take().context("no connections are kept")?.check(round).await?;
            }
            Self::RejectFile | Self::RejectDirective => {
                let is_blamed = |run: &Run| run.haptic().status_text("objects").contains("shop/gate");
                eventually("a finding on the rejected unit", async || is_blamed(run).then_some(())).await;
                eventually("the quarantine of the rejected unit", async || {
                    let is_excluded = !run.haptic().config().ok()?.contains("backend model-gate");
                    let is_kept = run.haptic().status("config").ok()?["validated"]["status"] == "True";
                    (is_excluded || is_kept).then_some(())
                })
                .await;
                converge(run)
                    .await
                    .context("deploy the other tenants' changes beside a rejected unit")?;
                run.world.set_gate_unit(&run.shop, GateUnit::Valid)?;
                run.world.end_round(&run.shop)?;
                eventually("the finding to clear", async || (!is_blamed(run)).then_some(())).await;
            }
            Self::StallWorker => {
                eventually("the status to report the stalled worker", async || {
                    let failed = run.haptic().status("pods").ok()?["local"]["outcome"] == "failed";
                    ((failed && run.haptic().deployed_plan().is_none()) || is_replaced(run)).then_some(())
                })
                .await;
                signal(worker, Signal::CONT);
            }
            Self::StopWorker => {
                let replaced = async || (!is_alive(worker) || is_replaced(run)).then_some(());
                within(Duration::from_mins(1), "the stopped worker to be replaced", replaced).await;
                // A reload can replace it too; it then has to run in order to exit.
                signal(worker, Signal::CONT);
            }
        }
        Ok(())
    }
}

// === impl Schedule ===

impl Schedule {
    pub(crate) fn next(&mut self, random: &mut Rng) -> Option<Fault> {
        self.rounds += 1;
        if self.rounds % 2 == 1 {
            return None;
        }
        if self.remaining.is_empty() {
            self.remaining.extend(QUICK);
            self.remaining
                .extend(SLOW.into_iter().filter(|_| self.cycles.is_multiple_of(4)));
            random.shuffle(&mut self.remaining);
            self.cycles += 1;
        }
        let fault = self.remaining.pop()?;
        *self.counts.entry(fault).or_default() += 1;
        Some(fault)
    }

    pub(crate) fn has_covered_every_fault(&self) -> bool {
        self.counts.len() == QUICK.len() + SLOW.len()
    }

    pub(crate) fn counts(&self) -> &BTreeMap<Fault, u64> {
        &self.counts
    }
}

/// Signals a worker of this test's HAProxy, unless it has exited.
fn signal(pid: i32, signal: Signal) {
    if let Some(pid) = Pid::from_raw(pid).filter(|_| is_alive(pid)) {
        let _ = kill_process(pid, signal);
    }
}
