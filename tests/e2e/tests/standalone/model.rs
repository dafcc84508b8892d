//! A seeded model test of `haptic run --standalone`: random changes mixed with faults, under load.
//!
//! Changes come in rounds. Whenever the status reports a plan as deployed, the worker must equal a fresh HAProxy on the
//! same files. A round ends when that state also matches the model, which shows that healthy tenants' changes arrive.
//! From then on, no fault may undo the round's protection and deletion (`ratchet`).
//!
//! `HAPTIC_MODEL_STEPS` sets the number of changes and `HAPTIC_SEED` the seed. The seed fixes the changes and the
//! faults, but not their timing.
//!
//! One run has the example's libraries and plain Ingresses. Another has the chart's default libraries and `gateway`,
//! and also changes annotations and HTTPRoutes. A third adds 260 TLS routes, so that the render gate pauses.
//!
//! Every other round has a fault: a stopped worker, a killed worker, master or agent, a clean restart, a rejected
//! render, a tampered map, or connections that are kept through a reload. Permissions exist only in a cluster, so
//! `tests/e2e/tests/charts/tolerance.rs` covers their loss.

mod deployed;
mod faults;
mod policies;
mod ratchet;
mod restart;
mod traffic;
mod verdicts;
mod view;
mod world;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use haptic_e2e::{HaproxyBuild, Haptic, Shop, on_haproxy};

use self::{
    faults::{Fault, Schedule},
    ratchet::KeptConnections,
    traffic::Traffic,
    world::{Changes, Libraries, World},
};

/// Enough rounds for every kind of fault.
const DEFAULT_STEPS: u64 = 500;
const STEPS_PER_ROUND: std::ops::RangeInclusive<u64> = 1..=70;
/// Spreads the changes of a round over several renders.
const STEP_INTERVAL: Duration = Duration::from_millis(8);
/// Part of the log line with which drift prevention reports a difference in the worker.
const DRIFT: &str = "differs from its plan";

/// The system under test and its model.
struct Run {
    /// Declared before `shop`, so that it stops before its directory is removed. `None` only during a restart.
    haptic: Option<Haptic>,
    traffic: Traffic,
    kept: Option<KeptConnections>,
    world: World,
    shop: Shop,
    haproxy: HaproxyBuild,
    random: Rng,
    comparisons: u64,
}

// === impl Run ===

impl Run {
    fn haptic(&self) -> &Haptic {
        self.haptic.as_ref().expect("haptic is running")
    }

    async fn round(&mut self, steps: u64, fault: Option<Fault>) -> Result<()> {
        // A reload would hide a wrong runtime command, so many rounds have only changes that must not reload.
        let changes = if self.random.u8(..3) == 0 {
            Changes::Any
        } else {
            Changes::RuntimeOnly
        };
        let before = self.haptic().processes()?;
        let printed = self.haptic().lines().len();
        let fault_at = if fault.is_some_and(Fault::comes_first) {
            0
        } else {
            self.random.u64(..steps)
        };
        let mut ticks = tokio::time::interval(STEP_INTERVAL);
        for step in 0..steps {
            ticks.tick().await;
            if let Some(fault) = fault.filter(|_| step == fault_at) {
                fault.inject(self, before.worker).await?;
            }
            self.world.change(&self.shop, &mut self.random, changes)?;
        }
        self.world.end_round(&self.shop)?;
        if let Some(fault) = fault {
            fault.recover(self, before.worker).await?;
        }
        deployed::converge(self).await?;
        self.traffic.check()?;
        if fault.is_none() && changes == Changes::RuntimeOnly {
            ensure!(
                self.haptic().processes()? == before,
                "changes that HAProxy takes at run time caused a reload"
            );
        }
        let printed = if fault.is_some_and(Fault::restarts_haptic) {
            0
        } else {
            printed
        };
        let drift = self.haptic().lines_with(printed, &[DRIFT]);
        ensure!(
            fault == Some(Fault::TamperWithMap) || drift.is_empty(),
            "haptic itself caused drift: {drift:#?}"
        );
        Ok(())
    }
}

fn setting(name: &str, default: u64) -> Result<u64> {
    std::env::var(name).map_or(Ok(default), |text| {
        text.parse().with_context(|| format!("{name} must be a number"))
    })
}

async fn with_ingresses(haproxy: HaproxyBuild) -> Result<()> {
    worker_equals_a_fresh_haproxy(haproxy, Libraries::Shop).await
}

async fn with_annotations_and_gateway_routes(haproxy: HaproxyBuild) -> Result<()> {
    worker_equals_a_fresh_haproxy(haproxy, Libraries::ChartWithGateway).await
}

async fn with_paused_gate(haproxy: HaproxyBuild) -> Result<()> {
    worker_equals_a_fresh_haproxy(haproxy, Libraries::Large).await
}

#[allow(clippy::print_stdout, reason = "the summary is the result of a long run")]
async fn worker_equals_a_fresh_haproxy(haproxy: HaproxyBuild, libraries: Libraries) -> Result<()> {
    let steps = setting("HAPTIC_MODEL_STEPS", DEFAULT_STEPS)?;
    let seed = haptic_e2e::seed()?;
    let shop = Shop::open().await?;
    let mut random = Rng::with_seed(seed);
    let world = World::create(&shop, &mut random, libraries).await?;
    restart::add_plugin(&shop)?;
    let haptic = Some(Haptic::serve(&shop, &haproxy).await?);
    let mut run = Run {
        haptic,
        traffic: Traffic::start(shop.http()),
        kept: None,
        world,
        shop,
        haproxy,
        random,
        comparisons: 0,
    };
    deployed::converge(&mut run).await?;

    let started = Instant::now();
    let mut schedule = Schedule::default();
    let mut done = 0;
    let mut rounds = 0;
    while done < steps || !schedule.has_covered_every_fault() {
        let count = run.random.u64(STEPS_PER_ROUND);
        let fault = schedule.next(&mut run.random);
        let printed = run.haptic().lines().len();
        if let Err(error) = run.round(count, fault).await {
            let lines = run.haptic().lines();
            let log = lines[printed
                .min(lines.len().saturating_sub(20))
                .max(lines.len().saturating_sub(80))..]
                .join("\n");
            return Err(error.context(format!(
                "{log}\nseed {seed}, round {rounds} after step {done}, fault {fault:?}"
            )));
        }
        done += count;
        rounds += 1;
    }
    println!(
        "HAProxy {}, {libraries:?}, seed {seed}: {done} steps in {rounds} rounds and {:.0?}; {} comparisons; {} requests; faults {:?}",
        run.haproxy.version,
        started.elapsed(),
        run.comparisons,
        run.traffic.succeeded(),
        schedule.counts(),
    );
    ensure!(run.traffic.succeeded() > done / 10, "the run had no load");
    Ok(())
}

on_haproxy!(with_annotations_and_gateway_routes:
    #[ignore = "make test-proxy, long"]
    annotations_and_gateway_routes_equal_a_fresh_haproxy_on_3_2 = "3.2",
    #[ignore = "make test-proxy, long"]
    annotations_and_gateway_routes_equal_a_fresh_haproxy_on_3_4 = "3.4",
);
on_haproxy!(with_paused_gate:
    #[ignore = "make test-proxy, long"]
    large_installation_equals_a_fresh_haproxy_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    large_installation_equals_a_fresh_haproxy_on_3_4 = "3.4",
);
on_haproxy!(with_ingresses:
    #[ignore = "make test-proxy"]
    a_deployed_worker_equals_a_fresh_haproxy_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    a_deployed_worker_equals_a_fresh_haproxy_on_3_4 = "3.4",
);
