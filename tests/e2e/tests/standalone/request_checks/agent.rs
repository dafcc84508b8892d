//! The agent supervises the request host, and keeps its checks in step with the file set.

mod keys;

use std::{collections::BTreeMap, fs, io::Write as _, net::TcpStream, process::Command, sync::Arc, time::Duration};

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use haptic_agent_api::{ApplyManifest, ApplyMode, ApplyResult, ManifestFile};
use haptic_e2e::{
    CONFIG, CommandOutput, Haptic, RunOptions, Scrape, Shop, binary, builds, eventually, get, ingress, is_alive,
    request_plugin::RequestPlugin, within,
};
use haptic_model::{Digest, FileKind, FilePath, Mode, ModuleCode, PlanId, RequestModules};
use haptic_stages::{
    agent::{ApplyResponse, client::connect},
    checks,
    pod::Endpoint,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::agent_service::pod::{Pod, signal};

const MESSAGES: &str = "[checks]
spoe-agent checks
  groups check
  option var-prefix checks
  timeout processing 15s
  use-backend host
spoe-message check
  args checks=path,field(2,/) method=method scheme=str(http) target=pathq client=src route=str(test) headers=req.hdrs_bin
spoe-group check
  messages check
";
/// Time for a debug build to compile the guest on a busy machine, or for a hung host or a removed check to expire.
const SLOW: Duration = Duration::from_secs(90);

/// A pod whose HAProxy responds to `/ID` with the status that the check `ID` has chosen.
struct CheckedPod {
    pod: Pod,
    module: Digest,
    modules: RequestModules,
    /// The content of each check's file.
    checks: BTreeMap<&'static str, String>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn host_has_the_checks_of_every_set_that_a_worker_runs() -> Result<()> {
    let mut checked = CheckedPod::start().await?;
    checked.apply(ApplyMode::Reload, "").await?;
    assert_eq!(checked.host(), None);
    assert!(
        checked
            .pod
            .client()
            .put_module(checked.module, Bytes::from("other"))
            .await
            .is_err()
    );

    checked.checks.insert("a", checked.responding(201));
    let first = checked.apply(ApplyMode::Reload, "").await?;
    assert_eq!((first.failed_checks.len(), checked.status("a").await), (0, Some(201)));

    // Checks that cannot be loaded fail alone, and a change needs no reload.
    checked.checks.insert("a", checked.responding(202));
    checked.checks.insert(
        "invalid",
        r#"{"tenant": "shop", "owner": "Ingress/invalid", "secret": "hush"}"#.to_owned(),
    );
    checked
        .checks
        .insert("no-module", check(Digest::compute(b"unknown"), &json!({})));
    checked
        .checks
        .insert("rejected", check(checked.module, &json!({ "on_configure": "trap" })));
    let changed = checked.apply(ApplyMode::Auto, "").await?;
    let failed: Vec<_> = changed.failed_checks.iter().map(|check| check.id.as_str()).collect();
    assert_eq!(
        (changed.ok, changed.mode, failed),
        (true, Mode::FileOnly, vec!["invalid", "no-module", "rejected"])
    );
    assert_eq!(changed.failed_checks[0].owner, "Ingress/invalid");
    assert!(!format!("{changed:?} {:?}", checked.pod.log()).contains("hush"));
    for (id, status) in [("a", 202), ("invalid", 503), ("no-module", 503), ("rejected", 503)] {
        assert_eq!(checked.status(id).await, Some(status), "{id}");
    }

    checked.checks.insert("a", checked.responding(203));
    assert!(checked.apply(ApplyMode::Reload, "    bogus\n").await?.rolled_back);
    checked.wait_for("a", 202).await;

    signal(checked.host().context("no host runs")?, Signal::KILL)?;
    checked
        .pod
        .wait_for_metric("haptic_request_host_restarts_total", &[], 1)
        .await;
    checked.wait_for("a", 202).await;

    // An old worker may still use a removed check, even after the agent has restarted.
    let mut unfinished = TcpStream::connect(checked.pod.traffic())?;
    unfinished.write_all(b"GET /a HTTP/1.1\r\n")?;
    assert_eq!(checked.status("a").await, Some(202));
    checked.checks.clear();
    checked.modules = RequestModules::default();
    checked.apply(ApplyMode::Reload, "").await?;
    assert_eq!(checked.status("a").await, Some(202));
    let host = checked.host().context("no host runs")?;
    checked.pod.kill_agent().await?;
    eventually("the host to exit with its agent", async || {
        (!is_alive(host)).then_some(())
    })
    .await;
    checked.pod.restart(&[]).await?;
    checked.wait_for("a", 202).await;

    let hung = checked.host().context("no host runs")?;
    signal(hung, Signal::STOP)?;
    within(SLOW, "the hung host to be replaced", async || {
        checked.host().filter(|host| *host != hung)
    })
    .await;
    checked.wait_for("a", 202).await;
    drop(unfinished);
    let stored = checked.pod.path("data/state/modules").join(checked.module.to_string());
    let is_removed = async || (checked.host().is_none() && !stored.exists()).then_some(());
    within(SLOW, "the host and the module to be removed", is_removed).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn host_keeps_an_installed_module_and_tries_a_rejected_one_again() -> Result<()> {
    let mut checked = CheckedPod::start().await?;
    let broken = Digest::compute(b"broken");
    Arc::make_mut(&mut checked.modules).insert(broken, ModuleCode::uncompiled("broken"));
    checked.checks.insert("a", checked.responding(201));
    checked.apply(ApplyMode::Reload, "").await?;
    checked.checks.insert("a", check(broken, &json!({})));
    let failed = checked.apply(ApplyMode::Auto, "").await?.failed_checks;
    assert!(failed[0].error.contains("cannot compile"), "{failed:?}");

    // Without the files, every further compilation shows as a missing module.
    fs::remove_dir_all(checked.pod.path("data/state/modules"))?;
    let is_missing = async || {
        checked
            .pod
            .log()
            .iter()
            .any(|line| line.contains("missing or damaged"))
            .then_some(())
    };
    within(SLOW, "the rejected module to be read again", is_missing).await;
    Arc::make_mut(&mut checked.modules).remove(&broken);
    checked.checks.insert("a", checked.responding(202));
    let failed = checked.apply(ApplyMode::Auto, "").await?.failed_checks;
    assert_eq!((failed.len(), checked.status("a").await), (0, Some(202)));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn status_shows_the_decisions_of_checks_and_those_that_are_not_deployed() -> Result<()> {
    let shop = Shop::open().await?;
    let plugin = RequestPlugin::new("gate")?;
    plugin.install(&shop)?;
    shop.apply("checked", &[checked_ingress(&plugin, 418)])?;
    let run = RunOptions {
        debug: Some(shop.debug()),
        ..RunOptions::default()
    };
    let haptic = Haptic::start(&shop, &builds(&["3.4"])[0], run)?;
    within(SLOW, "the first render to be deployed", async || haptic.deployed_plan()).await;
    assert_eq!(shop.curl("checked.localhost", "/").send().await?.status, 418);

    let totals = eventually("the status to count the request", async || {
        let status: Value =
            serde_json::from_str(&get(shop.debug(), "localhost", "/debug/status").await.ok()?.body).ok()?;
        Some(status["requestChecks"]["shown"][0].clone()).filter(|totals| totals["outcomes"]["respond"] == 1)
    })
    .await;
    assert!(totals["namespace"] == "shop" && totals["check"] == "gate" && totals["seconds"].as_f64() > Some(0.0));
    assert!(
        get(shop.debug(), "localhost", "/")
            .await?
            .body
            .contains("<td>gate</td>")
    );
    let metrics = Scrape::parse(&get(shop.debug(), "localhost", "/metrics").await?.body)?;
    assert!(metrics.sum("haptic_request_checks_total", &[("check", "gate")]) > 0.0);

    // A new host cannot load the damaged module, so the controller sends it again.
    let module = shop
        .state()
        .join("agent/modules")
        .join(plugin.spec["sha256"].as_str().context("no digest")?);
    fs::write(&module, "damaged")?;
    signal(find_request_host(haptic.pid()).context("no host runs")?, Signal::KILL)?;
    eventually("the module to be replaced", async || {
        fs::read(&module).ok().filter(|bytes| bytes != b"damaged")
    })
    .await;
    shop.curl("checked.localhost", "/").until(418).await;

    // Both hosts have loaded the controller's machine code. A host compiles only if that is damaged.
    let compilations = || haptic.lines_with(0, &["compiling a request plugin"]).len();
    assert_eq!(compilations(), 0);
    fs::write(module.with_extension("image"), [0; 64])?;
    signal(find_request_host(haptic.pid()).context("no host runs")?, Signal::KILL)?;
    within(SLOW, "a compilation", async || (compilations() == 1).then_some(())).await;
    shop.curl("checked.localhost", "/").until(418).await;

    // While no host can start, the check is reported, and other changes are deployed.
    let socket = shop.state().join("run/checks.next");
    fs::create_dir(&socket)?;
    signal(find_request_host(haptic.pid()).context("no host runs")?, Signal::KILL)?;
    shop.apply(
        "checked",
        &[
            checked_ingress(&plugin, 419),
            ingress("plain", "plain.localhost", "/", &[], "web"),
        ],
    )?;
    shop.curl("plain.localhost", "/").until(200).await;
    let is_reported = async || {
        let is_failed = haptic.status_text("config").contains("DeploymentFailed");
        (is_failed && haptic.status_text("objects").contains("PluginFailed")).then_some(())
    };
    eventually("the status to report the check", is_reported).await;
    assert_eq!(shop.curl("checked.localhost", "/").send().await?.status, 503);
    fs::remove_dir(&socket)?;
    let is_deployed = async || haptic.status_text("config").contains("AllPodsServe").then_some(());
    within(SLOW, "the check to be deployed", is_deployed).await;
    assert_eq!(shop.curl("checked.localhost", "/").send().await?.status, 419);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn request_assertions_run_checks_without_a_network() -> Result<()> {
    let shop = Shop::open().await?;
    let plugin = RequestPlugin::new("gate")?;
    plugin.install(&shop)?;
    let trapping = plugin.select(&json!({ "fault": "trap" })).to_string();
    let trapping = ingress(
        "trapping",
        "trapping.localhost",
        "/",
        &[("haptic.rs/plugins", &trapping)],
        "web",
    );
    let ingresses: Result<Vec<Value>, _> = [checked_ingress(&plugin, 418), trapping]
        .iter()
        .map(|text| serde_json::from_str(text))
        .collect();
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "web", "namespace": "shop" },
        "spec": { "ports": [{ "name": "http", "port": 80 }] },
    });
    let assertions = ["checked.localhost", "trapping.localhost"]
        .map(|host| json!({ "type": "request", "request": { "host": host }, "expect": { "status": 418 } }));
    let class = json!({ "metadata": { "name": "haptic" }, "spec": { "controller": "haptic.rs/ingress" } });
    let fixtures = json!({ "ingressclasses": [class], "ingresses": ingresses?, "services": [service] });
    let test = json!({ "fixtures": fixtures, "assertions": assertions });
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    config["spec"]["validationTests"]["checks"] = test;
    shop.write(CONFIG, &serde_norway::to_string(&config)?)?;

    let mut validate = Command::new(binary());
    validate.args([
        "validate",
        "--requests",
        "always",
        "--test",
        "checks",
        "--output",
        "json",
        "--standalone",
    ]);
    let output = CommandOutput::capture(
        validate
            .arg(shop.manifests())
            .arg("--haproxy")
            .arg(&builds(&["3.4"])[0].path),
    )?;
    let report: Value = serde_json::from_str(&output.out).context(output.err)?;
    let assertions = &report["tests"][0]["assertions"];
    assert_eq!(assertions[0]["passed"], true, "{report:#}");
    assert!(
        assertions[1]["error"]
            .as_str()
            .is_some_and(|error| error.contains("no network")),
        "{report:#}"
    );
    Ok(())
}

fn checked_ingress(plugin: &RequestPlugin, status: u16) -> String {
    let plugins = plugin.select(&json!({ "respond": { "status": status } })).to_string();
    ingress(
        "checked",
        "checked.localhost",
        "/",
        &[("haptic.rs/plugins", &plugins)],
        "web",
    )
}

fn check(module: Digest, settings: &Value) -> String {
    let plugin = json!({
        "name": "guest", "module": module, "config": "{}", "memory_bytes": 64 << 20, "body_bytes": 0,
        "grants": { "clock": false, "random": false, "urls": [] }, "accepts_partial_body": false,
    });
    let check = json!({
        "tenant": "shop", "owner": "Ingress/web", "kind": { "plugin": plugin }, "settings": settings, "secrets": {},
        "timeout_ms": 5000, "on_failure": "deny",
    });
    check.to_string()
}

/// Finds the request host among the children of a process.
pub(super) fn find_request_host(parent: i32) -> Option<i32> {
    let mut pids = fs::read_dir("/proc")
        .ok()?
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.find(|pid| {
        let read = |name| fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default();
        read("status").contains(&format!("PPid:\t{parent}\n")) && read("cmdline").contains("\0request-host\0")
    })
}

// === impl CheckedPod ===

impl CheckedPod {
    async fn start() -> Result<Self> {
        let plugin = RequestPlugin::new("guest")?;
        let bytes = fs::read(
            plugin.spec["module"]["file"]["path"]
                .as_str()
                .context("the guest has no path")?,
        )?;
        let module = Digest::compute(&bytes);
        let pod = Pod::start_with(builds(&["3.4"]).remove(0), &[]).await?;
        Ok(Self {
            pod,
            module,
            modules: Arc::new([(module, ModuleCode::uncompiled(bytes))].into()),
            checks: BTreeMap::new(),
        })
    }

    fn responding(&self, status: u16) -> String {
        check(self.module, &json!({ "respond": { "status": status } }))
    }

    fn host(&self) -> Option<i32> {
        find_request_host(self.pod.pid())
    }

    async fn status(&self, id: &str) -> Option<u16> {
        get(self.pod.traffic(), "pod", &format!("/{id}"))
            .await
            .ok()?
            .body
            .parse()
            .ok()
    }

    async fn wait_for(&self, id: &str, status: u16) {
        let responds = async || self.status(id).await.filter(|found| *found == status);
        within(SLOW, &format!("the check {id} to respond with {status}"), responds).await;
    }

    /// Applies the checks as the deployer does, with `extra` at the end of the configuration.
    async fn apply(&mut self, mode: ApplyMode, extra: &str) -> Result<ApplyResult> {
        let config = format!(
            "defaults\n    timeout connect 2s\n    timeout client 10m\n    timeout server 1m\n\
             frontend http\n    mode http\n    bind {}\n    filter spoe engine checks config general/checks.conf\n    \
             http-request send-spoe-group checks check\n    \
             http-request return content-type text/plain lf-string %[var(txn.checks.status)]\n\
             backend host\n    mode spop\n    server host \"$HAPTIC_REQUEST_SOCKET\"\n{extra}",
            self.pod.traffic()
        );
        let (mut manifest, mut parts) = self.pod.manifest(&config, 1);
        let checks = self
            .checks
            .iter()
            .map(|(id, text)| (format!("general/request-checks/{id}.json"), text.clone()));
        for (path, text) in checks.chain([("general/checks.conf".to_owned(), MESSAGES.to_owned())]) {
            let path = FilePath::new(&path)?;
            let digest = Digest::compute(text.as_bytes());
            let size = text.len() as u64;
            manifest.parts.push(path.clone());
            manifest.files.push(ManifestFile {
                path,
                digest,
                size,
                kind: FileKind::General,
                sensitive: true,
                patch: None,
                further_ranges: Vec::new(),
            });
            parts.push(text.into());
        }
        let serving = self.pod.client().serving().await?;
        let plan_id = PlanId(Digest::compute(&parts.concat()));
        let expected_plan = serving.applied_plan;
        let expected_worker = serving.worker;
        let manifest = ApplyManifest {
            plan_id,
            expected_plan,
            expected_worker,
            mode,
            ..manifest
        };
        let agent = connect(Some(self.pod.identity.clone()))(&Endpoint::Tls(self.pod.api()));
        match checks::apply(&*agent, manifest, parts, &self.modules).await? {
            ApplyResponse::Processed(result) => Ok(*result),
            ApplyResponse::Conflict(conflict) => bail!("{}", conflict.message),
        }
    }
}
