//! Kills each process with SIGKILL at every step of an apply. A restart must converge and leave no partially written
//! file.

use std::os::unix::process::ExitStatusExt;

use anyhow::{Result, ensure};
use haptic_e2e::{
    CONFIG, HaproxyBuild, Haptic, RunOptions, SLICES, STEPS, Shop, Victim, eventually, get, is_alive, is_long_run,
    on_haproxy,
};

/// The change to apply. On every HAProxy version, each step is reached by at least one of these.
#[derive(Clone, Copy, Debug)]
enum Change {
    Route,
    Endpoint,
    Global,
}

/// A short run tries each pair of victim and step on one of the two HAProxy versions, a long run on both.
async fn killed_at_every_step(haproxy: HaproxyBuild) -> Result<()> {
    let share = usize::from(haproxy.version == "3.4");
    for (row, victim) in Victim::ALL.into_iter().enumerate() {
        for (column, step) in STEPS.into_iter().enumerate() {
            if (row + column) % 2 != share && !is_long_run() {
                continue;
            }
            let change = match step {
                "ops_running" | "ops_ran" => Change::Endpoint,
                "reloading" => Change::Global,
                _ => Change::Route,
            };
            killed_at(&haproxy, victim, step, change).await?;
        }
    }
    Ok(())
}

/// Writes the change while haptic is stopped, so that the fault hits the first apply of the next process.
async fn killed_at(haproxy: &HaproxyBuild, victim: Victim, step: &str, change: Change) -> Result<()> {
    let scenario = format!(
        "{victim:?} killed at {step} of a {change:?} change on {}",
        haproxy.version
    );
    let shop = Shop::open().await?;
    let first = Haptic::serve(&shop, haproxy).await?;
    // The next process diffs against the agent's stored plan. Without that plan, the change would not reach the step
    // under test.
    eventually("the stored plan", async || {
        shop.state()
            .join(format!("agent/plans/{}.json", first.deployed_plan()?))
            .exists()
            .then_some(())
    })
    .await;
    let before = first.processes()?;
    first.kill().await;
    change.write(&shop)?;

    let run = RunOptions {
        environment: vec![victim.killed_at(step)],
        ..RunOptions::default()
    };
    let mut haptic = Haptic::start(&shop, haproxy, run)?;
    match victim {
        Victim::Haptic => {
            let status = haptic.wait_for_exit().await;
            ensure!(
                status.signal() == Some(9),
                "{scenario}: haptic exited with {status} instead"
            );
            haptic.kill().await;
            haptic = Haptic::start(&shop, haproxy, RunOptions::default())?;
        }
        Victim::Worker => wait_for_exit(&scenario, before.worker).await,
        Victim::Master => wait_for_exit(&scenario, before.master).await,
    }
    haptic.wait_until_served(&shop).await;
    eventually(&format!("the change after {scenario}"), async || {
        change.is_live(&shop, &haptic).await.then_some(())
    })
    .await;

    // The next change is applied normally.
    shop.write("standalone/next.yaml", &shop.route("next", "next.shop.localhost"))?;
    eventually(&format!("the next change after {scenario}"), async || {
        get(shop.http(), "next.shop.localhost", "/")
            .await
            .ok()?
            .served_by()
            .map(|_| ())
    })
    .await;
    ensure!(change.is_live(&shop, &haptic).await, "{scenario}: the change was lost");
    stop(&scenario, &mut haptic).await?;
    let left = haptic.file_set()?;

    // The files on disk must equal those of a fresh start.
    std::fs::remove_dir_all(shop.state())?;
    let mut fresh = Haptic::serve(&shop, haproxy).await?;
    ensure!(
        fresh.file_set()? == left,
        "{scenario}: the files differ from those of a fresh start"
    );
    stop(&scenario, &mut fresh).await
}

async fn stop(scenario: &str, haptic: &mut Haptic) -> Result<()> {
    let status = haptic.stop().await;
    ensure!(
        status.success(),
        "{scenario}: haptic exited with {status} on shutdown:\n{}",
        haptic.lines().join("\n")
    );
    Ok(())
}

async fn wait_for_exit(scenario: &str, pid: i32) {
    eventually(&format!("process {pid} to exit: {scenario}"), async || {
        (!is_alive(pid)).then_some(())
    })
    .await;
}

// === impl Change ===

impl Change {
    fn write(self, shop: &Shop) -> Result<()> {
        match self {
            Self::Route => shop.write("standalone/new.yaml", &shop.route("new", "new.shop.localhost")),
            Self::Endpoint => shop.edit(SLICES, &shop.address(22), &shop.address(23)),
            Self::Global => shop.edit(
                CONFIG,
                "  extraContext:\n",
                "  extraContext:\n    max_connections: 1234\n",
            ),
        }
    }

    async fn is_live(self, shop: &Shop, haptic: &Haptic) -> bool {
        let host = match self {
            Self::Route => "new.shop.localhost",
            Self::Endpoint => "api.shop.localhost",
            Self::Global => {
                return haptic
                    .worker("show info")
                    .is_ok_and(|info| info.contains("\nMaxconn: 1234\n"));
            }
        };
        let wanted = if matches!(self, Self::Endpoint) {
            "api-3"
        } else {
            "new-"
        };
        // Requests are balanced round-robin across the Service's endpoints.
        for _ in 0..4 {
            let response = get(shop.http(), host, "/").await.ok();
            if response.is_some_and(|response| response.served_by().is_some_and(|name| name.starts_with(wanted))) {
                return true;
            }
        }
        false
    }
}

on_haproxy!(killed_at_every_step:
    #[ignore = "make test-proxy"]
    converges_after_kill_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    converges_after_kill_on_3_4 = "3.4",
);
