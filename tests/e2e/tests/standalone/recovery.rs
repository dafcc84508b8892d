//! Faults in the pod: a tampered, stopped or killed worker, and a port that another process holds.

use std::{
    net::{SocketAddr, TcpListener},
    time::Duration,
};

use anyhow::{Context, Result};
use haptic_agent_api::AgentClient;
use haptic_e2e::{
    CONFIG, HaproxyBuild, Haptic, Load, SLICES, Shop, eventually, get, ingress, is_alive, on_haproxy,
    tls::{self, Sni},
};
use rustix::process::{Pid, Signal, kill_process};

async fn shop_with_fast_drift_checks() -> Result<Shop> {
    let shop = Shop::open().await?;
    let deployment = "{driftPreventionInterval: 200ms, minDeploymentInterval: 100ms}";
    shop.edit(CONFIG, "\nspec:\n", &format!("\nspec:\n  deployment: {deployment}\n"))?;
    Ok(shop)
}

fn agent(shop: &Shop) -> AgentClient {
    AgentClient::unix(&shop.state().join("run/agent.sock"))
}

fn signal(pid: i32, signal: Signal) -> Result<()> {
    Ok(kill_process(Pid::from_raw(pid).context("invalid PID")?, signal)?)
}

/// Writes an Ingress for `HOST.localhost`. Changing the host of an existing Ingress needs no reload on any version.
fn set_host(shop: &Shop, name: &str, host: &str) -> Result<()> {
    shop.write(
        &format!("standalone/{name}.yaml"),
        &ingress(name, &format!("{host}.localhost"), "/", &[], "web"),
    )
}

fn add_host(shop: &Shop, name: &str) -> Result<()> {
    set_host(shop, name, name)
}

async fn host_status(shop: &Shop, name: &str) -> Option<u16> {
    Some(get(shop.http(), &format!("{name}.localhost"), "/").await.ok()?.status)
}

async fn wait_for_status(shop: &Shop, name: &str, status: u16) {
    eventually(&format!("status {status} for {name}"), async || {
        (host_status(shop, name).await? == status).then_some(())
    })
    .await;
}

/// Waits for two complete drift checks. Each ends with a new reconciliation in the status.
async fn wait_for_drift_checks(haptic: &Haptic) {
    for _ in 0..3 {
        let before = haptic.status_text("config");
        eventually("a drift check", async || {
            (haptic.status_text("config") != before).then_some(())
        })
        .await;
    }
}

async fn tampered_worker(haproxy: HaproxyBuild) -> Result<()> {
    let shop = shop_with_fast_drift_checks().await?;
    add_host(&shop, "moving")?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let before = haptic.processes()?;

    // Changes that the agent makes at run time are not drift.
    set_host(&shop, "moving", "added")?;
    shop.edit(SLICES, &shop.address(22), &shop.address(23))?;
    let rotated = shop.issue("shop-tls", "shop.localhost")?;
    wait_for_status(&shop, "added", 200).await;
    eventually("the rotated certificate", async || {
        let (_, leaf) = tls::get(shop.https(), Sni::Name("shop.localhost"), "shop.localhost")
            .await
            .ok()?;
        (leaf == rotated.der).then_some(())
    })
    .await;
    wait_for_drift_checks(&haptic).await;
    assert_eq!(haptic.processes()?, before, "{}", haptic.lines().join("\n"));

    let servers = haptic.worker("show servers state")?;
    let row = servers
        .lines()
        .find(|row| row.contains(" web-1 "))
        .context("server web-1 not found")?;
    let backend = row.split(' ').nth(1).context("the row has no backend")?;
    for (command, named, reloads) in [
        (
            "clear map maps/path-prefix.map".to_owned(),
            "maps/path-prefix.map",
            false,
        ),
        (
            "add ssl crt-list ssl/https.crtlist ssl/default.pem".to_owned(),
            "https.crtlist",
            true,
        ),
        (format!("set server {backend}/web-1 state maint"), "web-1", false),
        (
            format!("set server {backend}/web-1 addr {}", shop.address(31)),
            "web-1",
            false,
        ),
        (
            format!(
                "add server {backend}/stray {}:9003;enable server {backend}/stray",
                shop.address(31)
            ),
            "stray",
            true,
        ),
    ] {
        // The previous repair must be complete, or its reload could undo this change before a check sees it.
        wait_for_drift_checks(&haptic).await;
        let printed = haptic.lines().len();
        let worker = haptic.processes()?.worker;
        haptic.worker(&command)?;
        haptic
            .wait_for_message(printed, &["differs from its plan", named])
            .await;
        if reloads {
            eventually(&format!("the repair of `{command}`"), async || {
                (!is_alive(worker)).then_some(())
            })
            .await;
        } else {
            wait_for_drift_checks(&haptic).await;
            assert_eq!(haptic.processes()?.worker, worker, "{command}");
            assert!(!haptic.worker("show stat")?.contains(",MAINT,"), "{command}");
        }
        for _ in 0..4 {
            let response = get(shop.http(), "added.localhost", "/").await?;
            assert!(
                response.served_by().is_some_and(|name| name.starts_with("web-")),
                "{command}: {response:?}"
            );
        }
    }
    let repaired = haptic.processes()?;
    wait_for_drift_checks(&haptic).await;
    assert_eq!(
        haptic.processes()?,
        repaired,
        "a repaired worker must not be reloaded again"
    );
    Ok(())
}

on_haproxy!(tampered_worker:
    #[ignore = "make test-proxy, long"]
    drift_prevention_repairs_a_tampered_worker_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    drift_prevention_repairs_a_tampered_worker_on_3_4 = "3.4",
);

async fn stopped_worker(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let agent = agent(&shop);
    let worker = haptic.processes()?.worker;
    let outcome = async |wanted: &str| {
        let wanted = format!("outcome: {wanted}");
        eventually(&wanted, async || {
            haptic.status_text("pods").contains(&wanted).then_some(())
        })
        .await;
    };
    outcome("serving").await;
    signal(worker, Signal::STOP)?;
    eventually("readiness to fail", async || (!agent.ready().await.ok()?).then_some(())).await;
    outcome("failed").await;
    add_host(&shop, "meanwhile")?;
    eventually("the worker to be killed", async || (!is_alive(worker)).then_some(())).await;
    wait_for_status(&shop, "meanwhile", 200).await;
    outcome("serving").await;
    assert!(agent.ready().await?);
    add_host(&shop, "later")?;
    wait_for_status(&shop, "later", 200).await;
    Ok(())
}

on_haproxy!(stopped_worker:
    #[ignore = "make test-proxy, long"]
    a_stopped_worker_is_reported_and_replaced_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    a_stopped_worker_is_reported_and_replaced_on_3_4 = "3.4",
);

/// A worker that gets no CPU time for several seconds looks the same to the agent.
async fn paused_worker(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let plan = haptic.wait_until_deployed(None).await;
    let before = haptic.processes()?;
    signal(before.worker, Signal::STOP)?;
    haptic.wait_for_message(0, &["the pod's worker changed"]).await;
    add_host(&shop, "meanwhile")?;
    // If the worker responded before the controller has read the agent's state, that state would be known again.
    let agent = agent(&shop);
    let is_busy = async || {
        tokio::time::timeout(Duration::from_millis(500), agent.state(false))
            .await
            .err()
    };
    eventually("the reload to wait for the worker", is_busy).await;
    signal(before.worker, Signal::CONT)?;
    haptic.wait_until_deployed(Some(&plan)).await;
    wait_for_status(&shop, "meanwhile", 200).await;
    haptic
        .wait_for_message(0, &["the running configuration is unknown"])
        .await;
    let reloaded = async || haptic.processes().ok().filter(|after| after.reloads > before.reloads);
    assert_eq!(eventually("a reload", reloaded).await.master, before.master);
    Ok(())
}

on_haproxy!(paused_worker:
    #[ignore = "make test-proxy"]
    a_worker_that_missed_its_probes_is_reloaded_on_3_4 = "3.4",
);

async fn crash_under_steady_change(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    add_host(&shop, "deleted")?;
    add_host(&shop, "churn")?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let agent = agent(&shop);
    let before = haptic.processes()?;
    wait_for_status(&shop, "deleted", 200).await;
    let changes = async {
        let mut ticks = tokio::time::interval(Duration::from_millis(100));
        for number in 0..u32::MAX {
            ticks.tick().await;
            set_host(&shop, "churn", &format!("churn-{number}"))?;
        }
        Ok(())
    };
    let scenario = async {
        set_host(&shop, "deleted", "live")?;
        wait_for_status(&shop, "deleted", 404).await;
        wait_for_status(&shop, "live", 200).await;
        // The first promotion may be of a check that began before these changes.
        for _ in 0..3 {
            let promoted = agent.state(false).await?.lkg_plan;
            eventually("a promotion", async || {
                (agent.state(false).await.ok()?.lkg_plan != promoted).then_some(())
            })
            .await;
        }
        assert_eq!(
            haptic.processes()?,
            before,
            "the promotions must not come from a reload"
        );

        signal(before.worker, Signal::KILL)?;
        add_host(&shop, "newest")?;
        eventually("the newest route in a new worker", async || {
            assert_ne!(
                host_status(&shop, "deleted").await,
                Some(200),
                "a deleted route is back"
            );
            assert_ne!(host_status(&shop, "live").await, Some(404), "a live route is lost");
            (host_status(&shop, "newest").await? == 200).then_some(())
        })
        .await;
        Ok(())
    };
    tokio::select! {
        result = changes => result,
        result = scenario => result,
    }
}

on_haproxy!(crash_under_steady_change:
    #[ignore = "make test-proxy, long"]
    a_crash_under_steady_change_restarts_from_a_recent_plan_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    a_crash_under_steady_change_restarts_from_a_recent_plan_on_3_4 = "3.4",
);

/// Gives each Service with the annotation `port` a frontend on that port.
const PORT_SNIPPETS: &str = r#"  templateSnippets:
    frontends/60-ports:
      template: |
        {{ render_each("port", resources.services.list()) }}
    port:
      template: |
        {% set port = item | dig("metadata", "annotations", "port") %}
        {% if port %}
        frontend {{ item.metadata.name }} from haptic
          {{ bind(item.metadata.name, port | int, address=bind_address) }}
          http-request return status 204
        {% endif %}
"#;

/// Holds a port, and adds a Service that requests it.
fn request_busy_port(shop: &Shop, name: &str) -> Result<(TcpListener, SocketAddr)> {
    let holder = TcpListener::bind((shop.http().ip(), 0))?;
    let address = holder.local_addr()?;
    let metadata = format!(
        "{{name: {name}, namespace: shop, annotations: {{port: \"{}\"}}}}",
        address.port()
    );
    let service = format!("apiVersion: v1\nkind: Service\nmetadata: {metadata}\nspec: {{ports: [{{port: 80}}]}}\n");
    shop.write(&format!("standalone/{name}.yaml"), &service)?;
    Ok((holder, address))
}

async fn busy_port(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.edit(CONFIG, "  templateSnippets:\n", PORT_SNIPPETS)?;
    let (first_holder, first) = request_busy_port(&shop, "first")?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let load = Load::start(shop.http(), &Shop::targets());
    let (_second_holder, second) = request_busy_port(&shop, "second")?;
    for (name, address) in [("first", first), ("second", second)] {
        eventually(&format!("a finding for {name}"), async || {
            let status = haptic.status_text("objects");
            (status.contains(&format!("shop/{name}")) && status.contains(&address.to_string())).then_some(())
        })
        .await;
        add_host(&shop, &format!("after-{name}"))?;
        wait_for_status(&shop, &format!("after-{name}"), 200).await;
    }

    drop(first_holder);
    eventually("the freed port", async || {
        (get(first, "any", "/").await.ok()?.status == 204).then_some(())
    })
    .await;
    eventually("only the second finding", async || {
        let status = haptic.status_text("objects");
        (!status.contains("shop/first") && status.contains("shop/second")).then_some(())
    })
    .await;
    add_host(&shop, "last")?;
    wait_for_status(&shop, "last", 200).await;
    load.finish().await.assert_clean();
    Ok(())
}

on_haproxy!(busy_port:
    #[ignore = "make test-proxy, long"]
    a_busy_port_excludes_only_its_object_until_it_is_free_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    a_busy_port_excludes_only_its_object_until_it_is_free_on_3_4 = "3.4",
);
