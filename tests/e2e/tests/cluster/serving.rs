//! The example's basic behavior: all pods become ready, the shop responds, new routes are deployed and invalid files
//! are rejected. The submodules continue with the same installation.

mod large_secrets;
mod terminating;
mod warnings;

use anyhow::Result;
use haptic_e2e::{
    cluster::{HAPROXY_PLUGIN, condition_summary},
    get,
    tls::{self, Sni},
};
use serde_json::{Value, json};

use haptic_e2e::cluster::stack::{HAPROXY, HAPTIC, HOSTS, HTTP, HTTPS, Stack};

use crate::leader::with_steady_leader;

/// The controllers' metrics port.
const METRICS: u16 = 9090;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn example_serves_traffic_deploys_new_routes_and_rejects_invalid_files() -> Result<()> {
    let change = with_steady_leader(|object: &mut Value| {
        large_secrets::fetch_on_demand(object);
        terminating::wait_for_the_test(object);
        if object["kind"] == "Deployment"
            && object["metadata"]["name"] == "haptic"
            && let Some(args) = object["spec"]["template"]["spec"]["containers"][0]["args"].as_array_mut()
        {
            args.push(format!("--metrics-listen=0.0.0.0:{METRICS}").into());
        }
    });
    let stack = Stack::apply("serving", &change).await?;
    stack.permit_changed(&change).await?;
    stack.ready().await?;
    stack.env.apply(&stack.env.example("common/libraries")?).await?;
    stack.check_routes().await?;
    for (pod, tunnel) in stack.tunnels(HTTPS).await? {
        let (host, served_by) = HOSTS[0];
        let (response, leaf) = tls::get(tunnel.address(), Sni::Name(host), host).await?;
        assert!(
            response.pod().is_some_and(|name| name.starts_with(served_by)),
            "{}: {response:?}",
            pod.name
        );
        assert_eq!(
            leaf, stack.certificate.der,
            "{} must present the Ingress's certificate",
            pod.name
        );
    }
    for number in 0..3 {
        stack
            .add_route(&format!("more-{number}"), &format!("more-{number}.localhost"))
            .await?;
    }

    // The plugin rejects an error file that is not an HTTP response, and the previous configuration stays active.
    let file = |text: &str| json!({ "spec": { "files": { "503.http": { "template": text } } } });
    let rejected = stack
        .wait_for_verdict(stack.configure(&file("The shop is closed.\n")).await?)
        .await?;
    assert!(
        rejected.starts_with("False ") && rejected.contains("error-file"),
        "{rejected}"
    );
    assert!(
        rejected.contains("general/503.http"),
        "the rejection must name the file: {rejected}"
    );
    stack.check_routes().await?;
    stack.add_route("meanwhile", "meanwhile.localhost").await?;
    let good = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 7\r\n\r\nclosed\n";
    stack.wait_until_deployed(stack.configure(&file(good)).await?).await?;
    stack.check_routes().await?;

    let plugin = stack
        .env
        .objects
        .get(HAPROXY_PLUGIN, stack.env.system(), "error-file")
        .await?;
    assert!(
        condition_summary(&plugin, "Ready").starts_with("True "),
        "{}",
        plugin["status"]
    );
    for pod in stack.env.pods(HAPTIC).await? {
        assert!(pod.ready, "{pod:?}");
        assert!(
            !stack.env.log(&pod.name, "haptic").contains("PRIVATE KEY"),
            "a private key was logged"
        );
    }
    assert_eq!(stack.env.pods(HAPROXY).await?.iter().filter(|pod| pod.ready).count(), 2);
    // Unknown hosts get a 404.
    for (_, tunnel) in stack.tunnels(HTTP).await? {
        assert_eq!(get(tunnel.address(), "unknown.localhost", "/").await?.status, 404);
    }
    large_secrets::take_no_memory_until_a_route_uses_them(&stack).await?;
    warnings::end_with_their_cause(&stack).await?;
    terminating::pod_gets_changes_until_it_stops_and_leaves_without_errors(&stack).await?;
    stack.env.close().await
}
