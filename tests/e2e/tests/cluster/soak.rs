//! Steady changes of every kind under load, with a leader failover and the replacement of an HAProxy pod.
//!
//! The test takes 20 seconds, or 30 minutes in `make test-soak`. `HAPTIC_SOAK_SECONDS` sets another length.

use std::{cell::Cell, collections::BTreeMap, env, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Certificate, HttpResponse, Load, Target,
    cluster::{
        DEPLOYMENT, ENDPOINT_SLICE, INGRESS, POD, SECRET, SERVICE, TestEnv, Tunnel,
        stack::{HAPROXY, HAPTIC, HTTP, LEASE_NAME, Stack, route},
    },
    get,
    tls::{self, Sni},
    usage, within,
};
use serde_json::{Value, json};
use tokio::time::{MissedTickBehavior, interval};

const ANNOTATION_LIBRARIES: [&str; 6] = [
    "routing",
    "route-policies",
    "route-access",
    "route-rules",
    "annotation-routes",
    "annotations",
];
/// The route that changes while it is under load.
const STEADY: &str = "steady";
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
const CHANGE_TIMEOUT: Duration = Duration::from_mins(1);
const SAMPLES_PER_THIRD: u32 = 10;
/// In a shorter run, caches and bounded histories are still filling up.
const MIN_LENGTH_FOR_MEMORY: Duration = Duration::from_mins(5);
/// Memory may grow by this share and this amount between the middle and the last third.
const GROWTH_PERCENT: u32 = 5;
const GROWTH_KIB: u32 = 2_048;

/// The resident set sizes in KiB during the last two thirds, by process.
type MemorySamples = BTreeMap<String, Vec<u32>>;

/// Changes routes and waits for each change through the HAProxy Service.
struct Changer<'a> {
    env: &'a TestEnv,
    http: Tunnel,
    https: Tunnel,
    backends: [Backend; 2],
}

struct Backend {
    pod: String,
    address: String,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn steady_changes_and_restarts_lose_no_request_and_leak_no_memory() -> Result<()> {
    let length = match env::var("HAPTIC_SOAK_SECONDS") {
        Ok(seconds) => Duration::from_secs(seconds.parse().context("HAPTIC_SOAK_SECONDS must be a number")?),
        Err(_) => Duration::from_secs(20),
    };
    let stack = Stack::apply("soak", &with_annotations).await?;
    stack.permit_changed(&with_annotations).await?;
    stack.ready().await?;
    let changer = Changer::open(&stack.env).await?;
    changer.create(STEADY).await?;
    let mut targets = Stack::targets().to_vec();
    targets.push(Target {
        host: host(STEADY),
        served_by: "web-".to_owned(),
    });
    for (_, tunnel) in stack.tunnels(HTTP).await? {
        for target in &targets {
            let served = async || get(tunnel.address(), &target.host, "/").await.ok()?.pod();
            within(CHANGE_TIMEOUT, &format!("{} through every pod", target.host), served).await;
        }
    }

    let load = Load::start(changer.http.address(), &targets);
    let is_over = Cell::new(false);
    let observe = async {
        let samples = disrupt_and_sample(&stack.env, length).await;
        is_over.set(true);
        samples
    };
    let (samples, rounds) = tokio::try_join!(observe, changer.run(&is_over))?;
    let report = load.finish().await;
    assert_eq!(
        report.failed, 0,
        "{} of {} requests failed: {:#?}",
        report.failed, report.requests, report.samples
    );
    assert!(
        rounds >= 2 && report.requests > 0,
        "only {rounds} rounds and {} requests",
        report.requests
    );
    assert_eq!(
        samples.len(),
        6,
        "two controllers, agents and HAProxies must run until the end: {samples:?}"
    );
    if length >= MIN_LENGTH_FOR_MEMORY {
        assert_flat(&samples);
    }
    drop(changer);
    stack.env.close().await
}

fn with_annotations(object: &mut Value) {
    if object["kind"] == "HAProxyTemplateConfig"
        && let Some(libraries) = object["spec"]["libraryRefs"].as_array_mut()
    {
        libraries.extend(ANNOTATION_LIBRARIES.map(|name| json!({ "name": name, "revision": "1" })));
    }
}

/// Restarts the leader and an HAProxy pod in the first third, so that the other two thirds sample the same processes.
async fn disrupt_and_sample(env: &TestEnv, length: Duration) -> Result<MemorySamples> {
    let lease = env.watch_lease(LEASE_NAME);
    let mut samples = MemorySamples::new();
    let mut ticks = interval(length / (3 * SAMPLES_PER_THIRD));
    ticks.tick().await;
    for step in 0..3 * SAMPLES_PER_THIRD {
        ticks.tick().await;
        match step {
            1 => {
                let (leader, epoch) = lease
                    .until("a leader", |state| Some((state.holder.clone()?, state.epoch)))
                    .await?;
                env.objects.delete(POD, env.system(), &leader).await?;
                lease
                    .until("another leader", |state| (state.epoch > epoch).then_some(()))
                    .await?;
                env.ready_pods(HAPTIC, 2).await?;
            }
            3 => {
                let pods = env.ready_pods(HAPROXY, 2).await?;
                env.objects.delete(POD, env.system(), &pods[0].name).await?;
                env.ready_pods(HAPROXY, 2).await?;
            }
            SAMPLES_PER_THIRD.. => sample_memory(env, &mut samples).await?,
            _ => {}
        }
    }
    lease.check_epochs()?;
    Ok(samples)
}

async fn sample_memory(env: &TestEnv, samples: &mut MemorySamples) -> Result<()> {
    for (labels, container) in [(HAPTIC, "haptic"), (HAPROXY, "haproxy")] {
        for pod in env.pods(labels).await? {
            let processes = env.cluster().processes(env.system(), &pod.name).await?;
            let pid = *processes
                .get(container)
                .with_context(|| format!("{} is not running", pod.name))?;
            // The PID is part of the key, so that a crash shows as a further process.
            let mut record = |role: &str, kib: u32| {
                samples
                    .entry(format!("{role} in {} (PID {pid})", pod.name))
                    .or_default()
                    .push(kib);
            };
            if labels == HAPTIC {
                record("controller", usage::memory_kib(pid)?);
            } else {
                record("agent", usage::memory_kib(pid)?);
                record("HAProxy", usage::haproxy_memory_kib(pid)?);
            }
        }
    }
    Ok(())
}

/// Compares the median of the last third with that of the middle third.
fn assert_flat(samples: &MemorySamples) {
    let median = |sizes: &[u32]| {
        let mut sorted = sizes.to_vec();
        sorted.sort_unstable();
        sorted[sorted.len() / 2]
    };
    for (process, sizes) in samples {
        let (middle, last) = sizes.split_at(sizes.len() / 2);
        let middle = median(middle);
        let last = median(last);
        let limit = middle + middle * GROWTH_PERCENT / 100 + GROWTH_KIB;
        assert!(
            last <= limit,
            "{process} grew from {middle} KiB to {last} KiB: {samples:?}"
        );
    }
}

fn host(name: &str) -> String {
    format!("{name}.localhost")
}

// === impl Changer ===

impl<'a> Changer<'a> {
    async fn open(env: &'a TestEnv) -> Result<Self> {
        let is_ready = |deployment: &Value| (deployment["status"]["readyReplicas"] == 2).then_some(());
        for name in ["web", "api"] {
            env.objects
                .until((DEPLOYMENT, env.shop(), name), "the backend pods to be ready", is_ready)
                .await?;
        }
        let pods = env.objects.list(POD, env.shop(), "app=web").await?;
        let backend = |index: usize| {
            let pod = pods.get(index)?;
            let address = pod["status"]["podIP"].as_str()?.to_owned();
            Some(Backend {
                pod: pod["metadata"]["name"].as_str()?.to_owned(),
                address,
            })
        };
        let (first, second) = backend(0)
            .zip(backend(1))
            .context("the Deployment `web` has fewer than two pods")?;
        let http = env.service("haproxy", 80).await?;
        let https = env.service("haproxy", 443).await?;
        Ok(Self {
            env,
            http,
            https,
            backends: [first, second],
        })
    }

    /// Runs rounds of changes until the test is over, and returns their number.
    async fn run(&self, is_over: &Cell<bool>) -> Result<usize> {
        let mut ticks = interval(ROUND_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut rounds = 0;
        while !is_over.get() {
            ticks.tick().await;
            rounds += 1;
            // Each round uses a new name, so that state that outlives its route adds up.
            let name = format!("round-{rounds}");
            self.create(&name).await?;
            self.annotate(STEADY, "max-body-size", &format!("{}k", 1_000 + rounds))
                .await?;
            // The requests under load get a new policy, which needs both the engine's converter and its action.
            self.annotate(STEADY, "hash-by", &format!("{rounds}$request_uri"))
                .await?;
            self.move_endpoint(STEADY, &self.backends[rounds % 2]).await?;
            self.issue_certificate(STEADY).await?;
            self.annotate(&name, "allow-list", "192.0.2.0/24").await?;
            self.wait_for(&name, "to be forbidden", |response| response.status == 403)
                .await;
            for kind in [INGRESS, ENDPOINT_SLICE, SERVICE, SECRET] {
                self.env.objects.delete(kind, self.env.shop(), &name).await?;
            }
            self.wait_for(&name, "to be removed", |response| response.status == 404)
                .await;
        }
        Ok(rounds)
    }

    /// Creates a route to the first backend, with its own certificate.
    async fn create(&self, name: &str) -> Result<()> {
        let env = self.env;
        let host = host(name);
        let [service, slice, mut ingress] =
            route(name, &host, env.shop(), env.ingress_class(), &self.backends[0].address);
        ingress["spec"]["tls"] = json!([{ "hosts": [host], "secretName": name }]);
        env.apply(&[service, slice, ingress]).await?;
        self.issue_certificate(name).await
    }

    async fn issue_certificate(&self, name: &str) -> Result<()> {
        let host = host(name);
        let certificate = Certificate::issue(&host)?;
        self.env.apply_text(&certificate.manifest(name)).await?;
        within(CHANGE_TIMEOUT, &format!("the new certificate of {host}"), async || {
            let (response, leaf) = tls::get(self.https.address(), Sni::Name(&host), &host).await.ok()?;
            response.pod().filter(|_| leaf == certificate.der)
        })
        .await;
        Ok(())
    }

    async fn move_endpoint(&self, name: &str, backend: &Backend) -> Result<()> {
        let patch = json!({ "endpoints": [{ "addresses": [backend.address], "conditions": { "ready": true } }] });
        self.env
            .objects
            .merge(ENDPOINT_SLICE, self.env.shop(), name, &patch)
            .await?;
        self.wait_for(name, "to reach its new endpoint", |response| {
            response.pod().as_ref() == Some(&backend.pod)
        })
        .await;
        Ok(())
    }

    async fn annotate(&self, name: &str, key: &str, value: &str) -> Result<()> {
        let mut patch = json!({ "metadata": { "annotations": {} } });
        patch["metadata"]["annotations"][format!("haptic.rs/{key}")] = value.into();
        self.env
            .objects
            .merge(INGRESS, self.env.shop(), name, &patch)
            .await
            .map(|_| ())
    }

    async fn wait_for(&self, name: &str, description: &str, is_expected: impl Fn(&HttpResponse) -> bool) {
        let host = host(name);
        within(CHANGE_TIMEOUT, &format!("{host} {description}"), async || {
            is_expected(&get(self.http.address(), &host, "/").await.ok()?).then_some(())
        })
        .await;
    }
}
