//! Measures the latency of API writes that pass through the admission webhook in a real cluster, with and without the
//! time spent in `haproxy -c`. Every route has its own TLS Secret.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Certificate, Scrape,
    cluster::{
        POD, PodState,
        stack::{HAPTIC, Stack, route},
        webhook::{Webhook, enable_webhook},
    },
};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::{
    kubernetes::scale_to_zero,
    stats::{self, Samples},
};

const SEQUENTIAL_WRITES: usize = 30;
const CONCURRENT_WRITES: usize = 50;
const METRICS: u16 = 9090;
const CHECK_SECONDS: &str = "haptic_admission_check_duration_seconds_sum";

/// The cluster under test and its routes.
struct AdmissionBench {
    stack: Stack,
    /// Address of the pod that backs every route.
    backend: String,
    config: Value,
    /// Number of routes created so far. Routes are numbered from zero.
    routes: Cell<usize>,
}

/// Runs the benchmark once for each route count.
pub(crate) fn measure(routes: &[usize]) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(run(routes))
}

async fn run(routes: &[usize]) -> Result<()> {
    let change = |object: &mut Value| {
        enable_webhook(object);
        scale_to_zero(object);
    };
    let stack = Stack::prepare("admission-bench").await?;
    Webhook::prepare(&stack).await?.renew().await?;
    stack.finish(&change).await?;
    let address = |pods: &[&Value]| pods.first()?["status"]["podIP"].as_str().map(str::to_owned);
    let backend = stack.env.objects.until_all((POD, stack.env.shop(), "app=web"), "a web pod", address).await?;
    let mut config = stack.env.example("cluster/config.yaml")?.remove(0);
    change(&mut config);
    config["spec"]["validators"] = json!([]);
    let bench = AdmissionBench { stack, backend, config, routes: Cell::new(0) };
    let mut medians = Vec::new();
    for route_count in routes {
        medians.push((route_count, bench.measure_with_routes(*route_count).await?));
    }
    if let [(few, small), .., (many, large)] = medians[..] {
        let ratio = format!("{:.2}×", large.div_duration_f64(small));
        stats::print(&format!("one create among {many} routes against {few}"), &ratio, "3×");
    }
    bench.stack.env.close().await
}

// === impl AdmissionBench ===

impl AdmissionBench {
    /// Returns the median latency of one validated write.
    async fn measure_with_routes(&self, route_count: usize) -> Result<Duration> {
        println!("-- {route_count} routes");
        let mut missing = Vec::new();
        for number in self.routes.get()..route_count {
            missing.extend(self.route(number)?);
        }
        self.stack.env.objects.create_all(missing).await?;
        self.routes.set(self.routes.get().max(route_count));
        self.stack.env.scale("haptic", 1).await?;
        let start = Instant::now();
        let controller = self.stack.env.ready_pods(HAPTIC, 1).await?.remove(0);
        stats::print("controller start until the webhook is ready", &stats::format_duration(start.elapsed()), "");

        let mut without = Samples::default();
        for _ in 0..SEQUENTIAL_WRITES {
            without.push(self.write().await?);
        }
        without.print("one create, without the webhook", "");
        let webhook = Webhook::prepare(&self.stack).await?;
        webhook.register(&self.config, "fail").await?;
        let [.., mut bad] = self.route(0)?;
        bad["metadata"] = json!({
            "name": "bad", "namespace": self.stack.env.shop(), "annotations": { "haptic.rs/timeout-server": "soon" },
        });
        webhook.wait_until_enforced(&bad).await?;
        let median = self.measure_sequential(&controller).await?;
        self.measure_concurrent().await?;
        webhook.unregister().await?;
        self.stack.env.scale("haptic", 0).await?;
        Ok(median)
    }

    /// Times sequential writes, both in total and without the `haproxy -c` time that the controller's metrics report.
    /// Returns the median of the totals.
    async fn measure_sequential(&self, controller: &PodState) -> Result<Duration> {
        let metrics = self.stack.env.tunnel(controller, METRICS).await?;
        let check_seconds = async || anyhow::Ok(Scrape::of(metrics.address()).await?.sum(CHECK_SECONDS, &[]));
        let (mut total, mut without_check) = (Samples::default(), Samples::default());
        let mut before = check_seconds().await?;
        for _ in 0..SEQUENTIAL_WRITES {
            let elapsed = self.write().await?;
            let now = check_seconds().await?;
            ensure!(now > before, "the write was admitted without running haproxy -c");
            total.push(elapsed);
            without_check.push(elapsed.saturating_sub(Duration::from_secs_f64(now - before)));
            before = now;
        }
        total.print("one create, validated with haproxy -c", "1 s (p99)");
        without_check.print("  excluding the time in haproxy -c", "200 ms (p99)");
        Ok(total.median())
    }

    async fn measure_concurrent(&self) -> Result<()> {
        let (samples, denied) = self.write_concurrently().await?;
        let mut latencies = Samples::default();
        for sample in samples {
            latencies.push(sample);
        }
        latencies
            .print(&format!("{CONCURRENT_WRITES} concurrent creates, each validated with haproxy -c"), "3 s (p99)");
        stats::print("  denied or timed out", &denied.to_string(), "0");
        Ok(())
    }

    /// Returns the Secret, Service, EndpointSlice and Ingress of a route.
    fn route(&self, number: usize) -> Result<[Value; 4]> {
        let (name, env) = (format!("route-{number}"), &self.stack.env);
        let host = format!("{name}.localhost");
        let mut secret: Value = serde_norway::from_str(&Certificate::issue(&host)?.manifest(&name))?;
        secret["metadata"]["namespace"] = json!(env.shop());
        let [service, slice, mut ingress] = route(&name, &host, env.shop(), env.ingress_class(), &self.backend);
        ingress["spec"]["tls"] = json!([{ "hosts": [host], "secretName": name }]);
        Ok([secret, service, slice, ingress])
    }

    /// Creates the Secret, Service and EndpointSlice of the next route, and returns its Ingress without creating it.
    async fn prepare_route(&self) -> Result<Value> {
        let [secret, service, slice, ingress] = self.route(self.routes.replace(self.routes.get() + 1))?;
        self.stack.env.objects.create_all(vec![secret, service, slice]).await?;
        Ok(ingress)
    }

    /// Times only the Ingress write, because that is what changes the configuration.
    async fn write(&self) -> Result<Duration> {
        let ingress = self.prepare_route().await?;
        let start = Instant::now();
        self.stack.env.objects.apply(&ingress).await?;
        Ok(start.elapsed())
    }

    /// Creates Ingresses concurrently. Returns the latency of each write and the number of rejected writes.
    async fn write_concurrently(&self) -> Result<(Vec<Duration>, usize)> {
        let mut ingresses = Vec::new();
        for _ in 0..CONCURRENT_WRITES {
            ingresses.push(self.prepare_route().await?);
        }
        let mut running = JoinSet::new();
        for ingress in ingresses {
            let objects = self.stack.env.objects.clone();
            running.spawn(async move {
                let start = Instant::now();
                let written = objects.apply(&ingress).await;
                (start.elapsed(), written.is_ok())
            });
        }
        let (mut samples, mut failed) = (Vec::new(), 0);
        while let Some(written) = running.join_next().await {
            let (duration, accepted) = written.context("write an Ingress")?;
            samples.push(duration);
            failed += usize::from(!accepted);
        }
        ensure!(samples.len() == CONCURRENT_WRITES, "some writes did not complete");
        Ok((samples, failed))
    }
}
