//! Controllers that issue their own certificates: bootstrapping from empty Secrets, and CA rotation.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_e2e::{
    Issued, Load, Scrape,
    artifacts::documented,
    cluster::{
        ENDPOINT_SLICE, SECRET, TEMPLATE_CONFIG, condition_summary,
        stack::{AGENT, HAPROXY, HAPTIC, HTTP, Stack, route},
    },
    eventually, get, is_long_run, tls,
};
use serde_json::{Value, json};

const AUTHORITY: &str = "issued-authority";
const AGENTS: &str = "issued-agent";
const CONTROLLERS: &str = "issued-controller";
const SECRETS: [&str; 3] = [AUTHORITY, AGENTS, CONTROLLERS];
const METRICS: u16 = 9090;

/// Returns the certificate options for `haptic run` and `haptic rbac`.
fn issuer_options() -> Vec<String> {
    let mut options = vec!["--issue-certificates".to_owned()];
    for (option, secret) in [
        ("authority-secret", AUTHORITY),
        ("agent-secret", AGENTS),
        ("controller-secret", CONTROLLERS),
    ] {
        options.push(format!("--{option}={secret}"));
    }
    options
}

/// Starts the example with two controllers that issue certificates. The empty Secrets are created last.
async fn start(name: &str, more: &[String]) -> Result<Stack> {
    let options: Vec<String> = issuer_options().into_iter().chain(more.iter().cloned()).collect();
    let issuing = |object: &mut Value| {
        if object["kind"] == "HAProxyTemplateConfig" {
            object["spec"]["credentialsSecretRef"]["name"] = CONTROLLERS.into();
        }
        if object["kind"] != "Deployment" {
            return;
        }
        let controllers = object["metadata"]["name"] == "haptic";
        let pod = &mut object["spec"]["template"]["spec"];
        for volume in pod["volumes"].as_array_mut().into_iter().flatten() {
            if volume["name"] == "tls" {
                volume["secret"]["secretName"] = AGENTS.into();
            }
        }
        if controllers && let Some(args) = pod["containers"][0]["args"].as_array_mut() {
            args.extend(options.iter().map(|option| json!(option)));
            args.push(format!("--metrics-listen=0.0.0.0:{METRICS}").into());
            object["spec"]["replicas"] = 0.into();
        }
    };
    let stack = Stack::apply(name, &issuing).await?;
    stack.permit_for(&issuer_options()).await?;
    stack.env.scale("haptic", 2).await?;
    eventually("an Event about the missing Secret", async || {
        let events = stack.env.events("Secret", AUTHORITY).await.ok()?;
        events
            .iter()
            .any(|event| event.contains("not found; it is needed to store"))
            .then_some(())
    })
    .await;
    for name in SECRETS {
        let metadata = json!({ "name": name, "namespace": stack.env.system() });
        stack
            .env
            .objects
            .apply(&json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata }))
            .await?;
    }
    stack.env.ready_pods(HAPTIC, 2).await?;
    stack.env.ready_pods(HAPROXY, 2).await?;
    stack.check_routes().await?;
    Ok(stack)
}

async fn entry(stack: &Stack, secret: &str, name: &str) -> Result<String> {
    let object = stack.env.objects.get(SECRET, stack.env.system(), secret).await?;
    let encoded = object["data"][name]
        .as_str()
        .with_context(|| format!("{secret} has no `{name}`"))?;
    String::from_utf8(BASE64_STANDARD.decode(encoded)?).context("the entry is not valid UTF-8")
}

async fn identity(stack: &Stack) -> Result<Issued> {
    let certificate = entry(stack, CONTROLLERS, "tls.crt").await?;
    Ok(Issued {
        certificate,
        key: entry(stack, CONTROLLERS, "tls.key").await?,
    })
}

/// Waits until every agent presents the certificate that is in the Secret, and returns it.
async fn wait_for_agent_certificates(stack: &Stack) -> Result<String> {
    let newest = async || -> Result<Option<String>> {
        let pem = entry(stack, AGENTS, "tls.crt").await?;
        let expected: String = pem.lines().filter(|line| !line.starts_with("-----")).collect();
        let identity = identity(stack).await?;
        for (_, tunnel) in stack.tunnels(AGENT).await? {
            let leaf = tls::server_certificate(tunnel.address(), &identity).await?;
            if BASE64_STANDARD.encode(&leaf) != expected {
                return Ok(None);
            }
        }
        Ok(Some(expected))
    };
    Ok(eventually("every agent to present the latest certificate", async || {
        newest().await.ok().flatten()
    })
    .await)
}

/// Returns the number of failed applies, summed over all controllers.
async fn failed_applies(stack: &Stack) -> Result<f64> {
    let mut failed = 0.0;
    for pod in stack.env.pods(HAPTIC).await? {
        let tunnel = stack.env.tunnel(&pod, METRICS).await?;
        let response = get(tunnel.address(), "metrics", "/metrics").await?;
        ensure!(
            response.status == 200 && response.body.contains("haptic_certificate_expiry_timestamp_seconds"),
            "{response:?}"
        );
        let is_expiry = |line: &&str| line.starts_with("haptic_certificate_expiry_timestamp_seconds{");
        ensure!(
            response.body.lines().filter(is_expiry).count() == SECRETS.len(),
            "{response:?}"
        );
        ensure!(
            response.body.contains("haptic_certificate_renewals_total{"),
            "{response:?}"
        );
        let scrape = Scrape::parse(&response.body)?;
        for (name, row) in documented("Metrics of certificates")? {
            let labels = scrape
                .families
                .get(&name)
                .with_context(|| format!("{name} is not exported"))?
                .labels();
            ensure!(labels == row.labels, "{name} has the labels {labels:?}");
        }
        let errors = response
            .body
            .lines()
            .filter(|line| line.starts_with("haptic_deployment_errors_total"));
        failed += errors
            .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
            .sum::<f64>();
    }
    Ok(failed)
}

fn assert_no_key_logged(stack: &Stack, pods: &[String]) {
    for pod in pods {
        let log = stack.env.log(pod, "haptic");
        assert!(!log.contains("PRIVATE KEY") && !log.contains("BEGIN CERT"), "{pod}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn fills_empty_secrets_and_becomes_ready() -> Result<()> {
    let stack = start("issuing", &[]).await?;
    wait_for_agent_certificates(&stack).await?;
    let pods: Vec<_> = stack.env.pods(HAPTIC).await?.into_iter().map(|pod| pod.name).collect();
    assert_no_key_logged(&stack, &pods);
    let logs: String = pods.iter().map(|pod| stack.env.log(pod, "haptic")).collect();
    assert_eq!(
        logs.matches("certificate issued").count(),
        SECRETS.len(),
        "each certificate must be issued exactly once: {logs}"
    );

    // The first attempt may have failed while the Secrets were still empty.
    let accepted = |config: &Value| condition_summary(config, "Accepted").starts_with("True ").then_some(());
    let config = (TEMPLATE_CONFIG, stack.env.system(), "shop");
    stack
        .env
        .objects
        .until(config, "the configuration to be accepted", accepted)
        .await?;

    // A lost certificate is reissued, and the pods keep working.
    let emptied = json!({ "data": null });
    stack
        .env
        .objects
        .merge(SECRET, stack.env.system(), AGENTS, &emptied)
        .await?;
    wait_for_agent_certificates(&stack).await?;
    stack.add_route("after", "after.localhost").await?;
    stack.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn ca_and_certificate_rotation_fails_no_apply_or_request() -> Result<()> {
    let lifetimes = ["--certificate-lifetime=48s", "--authority-lifetime=144s"].map(str::to_owned);
    let stack = start("rotation", &lifetimes).await?;
    let env = &stack.env;
    let before = failed_applies(&stack).await?;
    let objects = route(
        "moving",
        "moving.localhost",
        env.shop(),
        env.ingress_class(),
        "10.99.0.1",
    );
    env.apply(&objects).await?;
    let service = env.service("haproxy", 80).await?;
    let load = Load::start(service.address(), &Stack::targets());
    load.wait_for_requests(100).await;

    let mut authorities = BTreeSet::new();
    let mut agents = BTreeSet::new();
    let mut changes = 0_u32;
    let pods: Vec<_> = env.pods(HAPTIC).await?.into_iter().map(|pod| pod.name).collect();
    let count_in_logs = |needles: &str| {
        pods.iter()
            .map(|pod| env.log(pod, "haptic").matches(needles).count())
            .sum::<usize>()
    };
    let (rotations, agent_certificates) = if is_long_run() { (2, 5) } else { (1, 3) };
    while count_in_logs("the new CA is signing") < rotations || agents.len() < agent_certificates {
        let bundle = entry(&stack, AGENTS, "ca.crt").await?;
        authorities.extend(bundle.split_inclusive("-----END CERTIFICATE-----\n").map(str::to_owned));
        agents.insert(wait_for_agent_certificates(&stack).await?);
        changes += 1;
        let address = format!("10.99.{}.{}", changes / 250 % 250, changes % 250 + 1);
        let endpoints = json!({ "endpoints": [{ "addresses": [address], "conditions": { "ready": true } }] });
        env.objects
            .merge(ENDPOINT_SLICE, env.shop(), "moving", &endpoints)
            .await?;
        load.wait_for_requests(200).await;
    }
    // Changes are still deployed after the rotations.
    stack.add_route("last", "last.localhost").await?;
    load.finish().await.assert_clean();
    let failed = failed_applies(&stack).await?;
    assert_eq!((before, failed), (0.0, 0.0), "applies failed");
    let applied: BTreeMap<_, _> = stack
        .tunnels(HTTP)
        .await?
        .into_iter()
        .map(|(pod, _)| (pod.name, pod.ready))
        .collect();
    assert!(
        applied.len() == 2 && applied.values().all(|ready| *ready),
        "{applied:?}"
    );
    assert_no_key_logged(&stack, &pods);
    assert!(
        count_in_logs("the new CA is in every trust bundle") >= rotations && authorities.len() > rotations,
        "{}",
        authorities.len()
    );
    stack.env.close().await
}
