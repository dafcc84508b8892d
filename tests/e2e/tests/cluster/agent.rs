//! An HAProxy pod and its agent, without a controller.

use anyhow::{Context as _, Result};
use haptic_e2e::{
    cluster::{Credentials, DEPLOYMENT, POD, TestEnv},
    eventually, get, tls,
};
use serde_json::Value;

const HAPROXY: &str = "app.kubernetes.io/name=haproxy";
const VERSIONS: [&str; 3] = ["3.0", "3.2", "3.4"];

/// Deploys the example's HAProxy pods with the image for `version`.
async fn run_haproxy(env: &TestEnv, version: &str, replicas: u32) -> Result<()> {
    let mut objects = env.example("cluster/haproxy.yaml")?;
    for object in &mut objects {
        if object["kind"] == "Deployment" {
            object["spec"]["replicas"] = replicas.into();
            object["spec"]["template"]["spec"]["containers"][0]["image"] = format!("haptic-haproxy:{version}").into();
        }
    }
    env.apply(&objects).await
}

fn running(pod: &Value) -> Option<()> {
    let container = &pod["status"]["containerStatuses"][0];
    (container["started"] == true && !container["state"]["running"].is_null()).then_some(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn pods_are_unready_before_first_apply_and_accept_only_the_controller_certificate() -> Result<()> {
    let env = TestEnv::open("agent").await?;
    env.apply(&env.example("cluster/namespaces.yaml")?).await?;
    let credentials = env.issue_credentials().await?;
    for version in VERSIONS {
        run_haproxy(&env, version, 1).await?;
        let one_running = |pods: &[&Value]| match pods {
            [pod] if pod["spec"]["containers"][0]["image"].as_str()?.ends_with(version) => running(pod),
            _ => None,
        };
        env.objects
            .until_all((POD, env.system(), HAPROXY), "one running HAProxy pod", one_running)
            .await?;
        let pods = env.pods(HAPROXY).await?;
        let pod = pods.first().context("no HAProxy pod found")?;

        let probes = env.tunnel(pod, 5557).await?;
        let probe = |path: &'static str| {
            let address = probes.address();
            async move { get(address, "probes", path).await }
        };
        let alive = eventually("a response from /healthz", async || probe("/healthz").await.ok()).await;
        assert_eq!(alive.status, 200, "{alive:?}");
        assert_eq!(
            probe("/readyz").await?.status,
            503,
            "the pod must not be ready before the first apply"
        );

        let agent = env.tunnel(pod, 5555).await?;
        let state = tls::get_as(agent.address(), &credentials.controller, "/v1/state").await?;
        let body: Value = serde_json::from_str(&state.body).with_context(|| format!("{state:?}"))?;
        assert_eq!((state.status, body["reloads"].as_u64()), (200, Some(0)), "{body}");
        assert!(body["applied_plan"].is_null() && body["haproxy"].is_null(), "{body}");
        let rejected = tls::get_as(agent.address(), &credentials.agent, "/v1/state").await;
        assert!(
            rejected.is_err(),
            "an agent certificate must be rejected as a client certificate: {rejected:?}"
        );
        let other_ca = Credentials::issue()?;
        let rejected = tls::get_as(agent.address(), &other_ca.controller, "/v1/state").await;
        assert!(
            rejected.is_err(),
            "a controller certificate from another CA must be rejected: {rejected:?}"
        );

        // Check again, to catch a pod that becomes ready late.
        let now = env.pods(HAPROXY).await?;
        assert!(now.iter().all(|pod| !pod.ready), "{now:?}");
        let deployment = env.objects.get(DEPLOYMENT, env.system(), "haproxy").await?;
        assert!(
            deployment["status"]["readyReplicas"].is_null(),
            "{}",
            deployment["status"]
        );
        let log = env.log(&pod.name, "haproxy");
        assert!(!log.contains("PRIVATE KEY") && log.contains(r#""level""#), "{log}");
        env.scale("haproxy", 0).await?;
        env.objects
            .until_all((POD, env.system(), HAPROXY), "the HAProxy pod to be deleted", |pods| {
                pods.is_empty().then_some(())
            })
            .await?;
    }
    env.close().await
}
