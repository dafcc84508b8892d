//! Plants secrets wherever haptic reads them, and searches all of its output for leaks: logs, metrics, debug endpoints,
//! Events, statuses and published objects.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_e2e::{
    Connection, Scrape,
    cluster::{
        PodState,
        stack::{HAPROXY, HAPTIC, HOSTS, HTTP, Stack},
    },
    eventually, ingress,
};
use serde_json::json;
use tokio::process::Command;

use crate::metrics::enable_telemetry;

const PASSWORD: &str = "planted-password-7Qz";
const TOKEN: &str = "planted-token-4Xw";
/// All kinds that haptic writes, including those of which it writes only the status.
const WRITTEN: &str = "haproxytemplateconfigs.haptic.rs,haproxyplugins.haptic.rs,haproxycfgs.haptic.rs,\
                       haproxymapfiles.haptic.rs,haproxygeneralfiles.haptic.rs,haproxycrtlistfiles.haptic.rs,\
                       ingresses.networking.k8s.io,leases.coordination.k8s.io,events,events.events.k8s.io";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn no_output_contains_a_secret() -> Result<()> {
    let stack = Stack::start("secrets", &enable_telemetry).await?;
    plant(&stack).await?;
    // Provoke errors too, because error messages are the most likely place for a leak.
    let hostile = [("haptic.rs/timeout-server", "evil\n  http-request deny")];
    stack
        .env
        .apply_text(&ingress("hostile", "hostile.localhost", "/", &hostile, "web"))
        .await?;
    eventually("an Event about the Ingress", async || {
        stack.env.events("Ingress", "hostile").await.ok()?.into_iter().next()
    })
    .await;
    let broken = stack
        .configure(&json!({ "spec": { "haproxyConfig": { "template": "{{ broken" } } }))
        .await?;
    assert!(stack.wait_for_verdict(broken).await?.starts_with("False "));
    stack
        .wait_until_deployed(stack.configure(&json!({ "spec": { "haproxyConfig": null } })).await?)
        .await?;
    stack.add_route("after", "after.localhost").await?;

    for word in ["userlist staff", "HAProxyCfg", "Warning"] {
        eventually(&format!("an object that contains `{word}`"), async || {
            written_objects(&stack).await.ok()?.contains(word).then_some(())
        })
        .await;
    }
    let outputs = eventually("every source to respond", async || collect_outputs(&stack).await.ok()).await;
    assert!(
        outputs.values().all(|text| !text.is_empty()),
        "an output is empty: {:?}",
        outputs.keys()
    );
    for (description, secret) in planted(&stack)? {
        for (place, text) in &outputs {
            let found = text
                .find(&secret)
                .map(|at| &text[text.floor_char_boundary(at.saturating_sub(200))..at]);
            assert_eq!(found, None, "{description} leaked in {place}, after this text");
        }
    }
    stack.env.close().await
}

/// Configures a userlist password and a header token, both read from a Secret.
async fn plant(stack: &Stack) -> Result<()> {
    let shop = stack.env.shop();
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "planted", "namespace": shop },
        "stringData": { "password": PASSWORD, "token": TOKEN },
    });
    stack.env.objects.apply(&secret).await?;
    let read = |key: &str| {
        format!(
            "resources.secrets.get_single(\"{shop}\", \"planted\") | dig(\"data\", \"{key}\") | default(\"bm9uZQ==\", true) | b64decode"
        )
    };
    let users = format!(
        "userlist staff\n  user admin insecure-password {{{{ {} }}}}\n",
        read("password")
    );
    let guard = format!(
        "http-request auth realm staff if {{ path /staff }} !{{ http_auth(staff) }}\n\
         http-request set-header Authorization {{{{ {} }}}} if {{ path /staff }}\n",
        read("token")
    );
    let snippets = json!({ "sections/60-staff": { "template": users }, "frontend/45-staff": { "template": guard } });
    let generation = stack
        .configure(&json!({ "spec": { "templateSnippets": snippets } }))
        .await?;
    let verdict = stack.wait_for_verdict(generation).await?;
    ensure!(verdict.starts_with("True "), "{verdict}");
    // A successful login shows that the secrets reached HAProxy.
    for (pod, tunnel) in stack.tunnels(HTTP).await? {
        eventually(&format!("{} to authenticate the user", pod.name), async || {
            let credentials = STANDARD.encode(format!("admin:{PASSWORD}"));
            let request = |authorization: &str| {
                format!(
                    "GET /staff HTTP/1.1\r\nHost: {}\r\n{authorization}Connection: close\r\n\r\n",
                    HOSTS[0].0
                )
            };
            let mut anonymous = Connection::open(tunnel.address()).await.ok()?;
            let rejected = anonymous.request(&request("")).await.ok()?.status == 401;
            let mut user = Connection::open(tunnel.address()).await.ok()?;
            let with = request(&format!("Authorization: Basic {credentials}\r\n"));
            let accepted = user.request(&with).await.ok()?.status == 200;
            (rejected && accepted).then_some(())
        })
        .await;
    }
    Ok(())
}

/// Returns the strings that must not leak, by description.
fn planted(stack: &Stack) -> Result<BTreeMap<&'static str, String>> {
    // The longest line of a key cannot occur in other text by chance.
    let key = |pem: &str| {
        pem.lines()
            .max_by_key(|line| line.len())
            .map(str::to_owned)
            .context("the key is empty")
    };
    Ok(BTreeMap::from([
        ("the password", PASSWORD.to_owned()),
        ("the password in Base64", STANDARD.encode(PASSWORD)),
        ("the token", TOKEN.to_owned()),
        ("the token in Base64", STANDARD.encode(TOKEN)),
        ("a private key", "PRIVATE KEY".to_owned()),
        ("the shop's TLS key", key(stack.certificate.key())?),
        ("the controller's key", key(&stack.credentials.controller.key)?),
        ("the agents' key", key(&stack.credentials.agent.key)?),
    ]))
}

/// Collects all of haptic's output, by source.
async fn collect_outputs(stack: &Stack) -> Result<BTreeMap<String, String>> {
    let env = &stack.env;
    let mut all = BTreeMap::new();
    for pod in env.pods(HAPTIC).await? {
        all.insert(format!("the log of {}", pod.name), env.log(&pod.name, "haptic"));
        for path in [
            "/debug/vars",
            "/debug/events",
            "/metrics",
            "/",
            "/debug/status",
            "/debug/explain?line=staff",
        ] {
            all.insert(format!("{path} of {}", pod.name), debug_get(stack, &pod, path).await?);
        }
        let health = stack.probe(&pod, "/healthz").await?;
        all.insert(format!("/healthz of {}", pod.name), health.body);
    }
    for pod in env.pods(HAPROXY).await? {
        all.insert(format!("the log of {}", pod.name), env.log(&pod.name, "haproxy"));
        for port in [5557, 8404] {
            let tunnel = env.tunnel(&pod, port).await?;
            all.insert(
                format!("/metrics of {} at {port}", pod.name),
                Scrape::text(tunnel.address()).await?,
            );
        }
    }
    all.insert("objects".to_owned(), written_objects(stack).await?);
    Ok(all)
}

async fn written_objects(stack: &Stack) -> Result<String> {
    let env = &stack.env;
    let mut objects = String::new();
    for namespace in [env.system(), env.shop()] {
        objects += &env
            .cluster()
            .kubectl(&["get", WRITTEN, "-n", namespace, "-o", "yaml"])
            .await?;
    }
    Ok(objects)
}

/// Fetches `path` from the debug server, which listens only on the pod's loopback interface.
async fn debug_get(stack: &Stack, pod: &PodState, path: &str) -> Result<String> {
    let processes = stack.env.cluster().processes(stack.env.system(), &pod.name).await?;
    let pid = processes
        .get("haptic")
        .with_context(|| format!("haptic is not running in {}", pod.name))?;
    let script = format!(
        "exec 3<>/dev/tcp/127.0.0.1/8081; printf 'GET {path} HTTP/1.0\\r\\nHost: 127.0.0.1:8081\\r\\n\\r\\n' >&3; cat <&3"
    );
    let mut command = Command::new("nsenter");
    command
        .args(["--net", "--target", &pid.to_string(), "bash", "-c", &script])
        .kill_on_drop(true);
    let output = command.output().await.context("run nsenter")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(text.starts_with("HTTP/1.0 200"), "{path}: {text}");
    Ok(text)
}
