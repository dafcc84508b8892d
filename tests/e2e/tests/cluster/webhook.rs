//! The admission webhook, served by the example's controllers through a real ValidatingWebhookConfiguration.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Certificate,
    cluster::{
        CUSTOM_RESOURCE_DEFINITION, INGRESS, TestEnv, VALIDATING_WEBHOOK_CONFIGURATION, gadgets,
        stack::{Change, HAPTIC, Stack, one_controller, route},
        webhook::{Webhook, WriteResult, enable_webhook},
    },
    eventually, get, ingress,
};
use serde_json::{Value, json};
use tokio::task::JoinSet;

const GADGETS: &str = "gadgets.webhook.example.com";
const METRICS: u16 = 9090;
const WEBHOOK: u16 = 9443;

/// The permissions that `haptic rbac` would generate for `gadgets`.
const MAY_WATCH_GADGETS: &str = "
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: haptic}
rules:
- {apiGroups: [webhook.example.com], resources: [gadgets], verbs: [get, list, watch]}
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [gadgets.webhook.example.com]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: haptic}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: haptic}
subjects: [{kind: ServiceAccount, name: haptic, namespace: haptic}]
";

/// Enables the webhook and adds the resources, plugins and snippets that these tests need to the example.
fn configured(object: &mut Value) {
    enable_webhook(object);
    if object["kind"] == "HAProxyTemplateConfig" {
        let spec = &mut object["spec"];
        spec["templating"] = json!({ "rawText": "Allowed" });
        spec["watchedResources"]["gadgets"] = json!({
            "apiVersions": ["webhook.example.com/v1", "webhook.example.com/v1beta1"], "resources": "gadgets",
            "optional": true, "enableValidationWebhook": true,
        });
        spec["plugins"]
            .as_array_mut()
            .expect("the example has plugins")
            .push(json!({ "name": "certificates" }));
        spec["validators"]
            .as_array_mut()
            .expect("the example has validators")
            .push(json!({ "plugin": "certificates", "files": ["ssl/*.pem"] }));
        spec["templateSnippets"]["sections/90-gadgets"] =
            json!({ "template": "{{ render_each('gadget', resources.gadgets.list()) }}\n" });
        spec["templateSnippets"]["gadget"] = json!({ "template":
            "{% if item.spec.color == 'none' %}{{ fail('a gadget needs a color', hint='set spec.color') }}{% endif %}\n\
             # gadget {{ item.metadata.name }} of {{ item.apiVersion }}\n" });
    }
}

/// Starts the example with the webhook enabled, and waits until it is ready.
async fn start(name: &str) -> Result<Stack> {
    start_in(TestEnv::open(name).await?, &configured).await
}

async fn start_in(env: TestEnv, change: Change<'_>) -> Result<Stack> {
    let stack = Stack::prepare_in(env).await?;
    stack.env.apply_text(MAY_WATCH_GADGETS).await?;
    stack
        .env
        .apply_text(
            "apiVersion: haptic.rs/v1alpha1\nkind: HAProxyPlugin\nmetadata: {name: certificates, namespace: haptic}\n\
             spec: {module: {builtin: {name: certificates}}}\n",
        )
        .await?;
    Webhook::prepare(&stack).await?.renew().await?;
    stack.finish(change).await?;
    stack.ready().await?;
    Ok(stack)
}

/// Returns the applied configuration, as input for [`Webhook::register`].
fn config(stack: &Stack) -> Result<Value> {
    let mut config = stack.env.example("cluster/config.yaml")?.remove(0);
    configured(&mut config);
    // Plugins do not affect the webhook registration.
    config["spec"]["plugins"] = json!([]);
    config["spec"]["validators"] = json!([]);
    Ok(config)
}

/// Returns an Ingress in the test's namespace as JSON.
fn new_ingress(stack: &Stack, name: &str, annotations: &[(&str, &str)], service: &str) -> Result<Value> {
    let host = format!("{name}.localhost");
    Ok(stack
        .env
        .manifest(&ingress(name, &host, "/", annotations, service))?
        .remove(0))
}

fn accepted(written: &WriteResult) {
    assert!(written.accepted, "{}", written.text);
}

/// Asserts that the write was denied and that kubectl's output contains all the given strings.
fn assert_denied(written: &WriteResult, expected: &[&str]) {
    assert!(!written.accepted, "{}", written.text);
    for word in expected {
        assert!(
            written.text.contains(word),
            "`{word}` is missing from: {}",
            written.text
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn denies_breaking_write_and_reports_the_reason() -> Result<()> {
    let stack = start("admission").await?;
    let webhook = Webhook::prepare(&stack).await?;
    let mut config = config(&stack)?;
    // Watch the controller's own namespace too, to check that it is exempt from admission.
    let namespaces = config["spec"]["watchedResources"]["ingresses"]["namespaces"].as_array_mut();
    namespaces
        .context("the example does not restrict its namespaces")?
        .push(stack.env.system().into());
    webhook.register(&config, "fail").await?;
    let shop = stack.env.shop().to_owned();
    webhook
        .wait_until_enforced(&new_ingress(
            &stack,
            "asked",
            &[("haptic.rs/timeout-server", "soon")],
            "web",
        )?)
        .await?;

    // A value that the template rejects, and one that only HAProxy rejects.
    let bad = new_ingress(&stack, "bad", &[("haptic.rs/timeout-server", "soon")], "web")?;
    let name = format!("Ingress {shop}/bad");
    assert_denied(
        &webhook.kubectl(&["create"], std::slice::from_ref(&bad)).await?,
        &[
            &name,
            "timeout-server has the invalid value",
            "next step: fix or remove the annotation",
        ],
    );
    let hostile = new_ingress(
        &stack,
        "hostile",
        &[("haptic.rs/backend-snippet", "http-request nonsense")],
        "web",
    )?;
    assert_denied(
        &webhook.kubectl(&["create"], &[hostile]).await?,
        &[&format!("Ingress {shop}/hostile"), "HAProxy:", "nonsense", "next step"],
    );
    // This value matches the template's pattern and ends up in a section that several objects share.
    let overflow = new_ingress(&stack, "overflow", &[("haptic.rs/timeout-server", "999999999d")], "web")?;
    assert_denied(
        &webhook.kubectl(&["create"], &[overflow]).await?,
        &[&format!("Ingress {shop}/overflow"), "timer overflow", "next step"],
    );
    let injected = new_ingress(
        &stack,
        "inject",
        &[("haptic.rs/timeout-server", "1s\n  http-request deny")],
        "web",
    )?;
    assert_denied(
        &webhook.kubectl(&["create", "--dry-run=server"], &[injected]).await?,
        &["inject"],
    );
    assert!(stack.env.objects.get(INGRESS, &shop, "bad").await?.is_null());

    // A valid Ingress is stored and served. An invalid update to it is denied.
    let good = new_ingress(&stack, "good", &[], "web")?;
    let written = webhook.kubectl(&["create"], std::slice::from_ref(&good)).await?;
    accepted(&written);
    assert!(!written.text.contains("Warning"), "{}", written.text);
    let worse = new_ingress(&stack, "good", &[("haptic.rs/timeout-server", "soon")], "web")?;
    assert_denied(
        &webhook.kubectl(&["replace"], &[worse]).await?,
        &[&format!("Ingress {shop}/good")],
    );
    let (_, tunnel) = stack.tunnels(haptic_e2e::cluster::stack::HTTP).await?.remove(0);
    eventually("the valid Ingress to be served", async || {
        get(tunnel.address(), "good.localhost", "/").await.ok()?.pod()
    })
    .await;

    check_missing_references(&stack, &webhook, &shop).await?;
    warned(&stack, &webhook, &shop).await?;
    check_own_namespace(&stack, &webhook).await?;
    check_metrics(&stack).await?;
    check_token(&stack, &webhook, &config).await?;
    check_unregistered_kind(&stack, &webhook, config).await?;
    webhook.unregister().await?;
    stack.env.close().await
}

/// Checks that a missing Service or Secret causes a warning instead of a denial, because the route fails closed.
async fn check_missing_references(stack: &Stack, webhook: &Webhook<'_>, shop: &str) -> Result<()> {
    let mut secret = new_ingress(stack, "early", &[], "nowhere")?;
    secret["spec"]["tls"] = json!([{ "hosts": ["early.localhost"], "secretName": "later" }]);
    let written = webhook.kubectl(&["create"], &[secret]).await?;
    accepted(&written);
    for expected in [
        format!("Service {shop}/nowhere does not exist"),
        format!("Secret {shop}/later does not exist"),
    ] {
        assert!(
            written.text.contains(&expected),
            "`{expected}` is missing from: {}",
            written.text
        );
    }
    // With both in one file, the store has not seen the Service yet when the Ingress is reviewed.
    let [service, slice, route] = route("both", "both.localhost", shop, stack.env.ingress_class(), "10.0.0.1");
    let written = webhook.kubectl(&["create"], &[service.clone(), slice, route]).await?;
    accepted(&written);
    assert!(!written.text.contains("does not exist"), "{}", written.text);
    let written = webhook.kubectl(&["delete"], &[service]).await?;
    accepted(&written);
    let expected = format!("Service {shop}/both does not exist");
    assert!(
        written.text.contains(&expected),
        "`{expected}` is missing from: {}",
        written.text
    );
    Ok(())
}

/// Checks that kubectl shows a plugin's warnings.
async fn warned(stack: &Stack, webhook: &Webhook<'_>, shop: &str) -> Result<()> {
    let secret = stack
        .env
        .manifest(&Certificate::issue("warned.localhost")?.manifest("warned-tls"))?;
    let written = webhook.kubectl(&["create"], &secret).await?;
    accepted(&written);
    assert!(
        !written.text.contains("Warning"),
        "an unused Secret must cause no warning: {}",
        written.text
    );
    let mut warned = new_ingress(stack, "warned", &[], "web")?;
    warned["spec"]["tls"] = json!([{ "hosts": ["warned.localhost"], "secretName": "warned-tls" }]);
    // The Secret must be found even if the store lags behind the API server.
    let written = webhook.kubectl(&["create"], &[warned]).await?;
    accepted(&written);
    for expected in ["Warning: ", "plugin `certificates`", "self-signed"] {
        assert!(
            written.text.contains(expected),
            "`{expected}` is missing from: {}",
            written.text
        );
    }
    let mut broken = secret.into_iter().next().context("the manifest is empty")?;
    broken["data"]["tls.crt"] = "bm8gY2VydGlmaWNhdGU=".into();
    let written = webhook.kubectl(&["replace"], &[broken]).await?;
    assert_denied(&written, &[&format!("Ingress {shop}/warned"), "warned-tls"]);
    assert!(
        !written.text.contains("PRIVATE KEY"),
        "the output contains a private key"
    );
    Ok(())
}

/// Checks that the controller's own namespace is exempt from admission.
async fn check_own_namespace(stack: &Stack, webhook: &Webhook<'_>) -> Result<()> {
    let mut own = new_ingress(stack, "own", &[("haptic.rs/timeout-server", "soon")], "web")?;
    own["metadata"]["namespace"] = stack.env.system().into();
    accepted(&webhook.kubectl(&["create"], &[own]).await?);
    Ok(())
}

/// Checks that only the path with the token returns findings, and that writes are reviewed without the copy too.
async fn check_token(stack: &Stack, webhook: &Webhook<'_>, config: &Value) -> Result<()> {
    let bad = new_ingress(stack, "unseen", &[("haptic.rs/timeout-server", "soon")], "web")?;
    let review = json!({
        "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "request": {
            "uid": "u", "operation": "CREATE", "dryRun": true, "namespace": stack.env.shop(), "object": bad,
            "kind": { "group": "networking.k8s.io", "version": "v1", "kind": "Ingress" },
            "resource": { "group": "networking.k8s.io", "version": "v1", "resource": "ingresses" },
        },
    });
    let copy = stack
        .env
        .objects
        .get(VALIDATING_WEBHOOK_CONFIGURATION, "", &webhook.copy_name())
        .await?;
    let path = copy["webhooks"][0]["clientConfig"]["service"]["path"]
        .as_str()
        .context("the copy is empty")?;
    let token = path.strip_prefix("/validate/").context("the path has no token")?;

    for pod in stack.env.pods(HAPTIC).await? {
        let tunnel = stack.env.tunnel(&pod, WEBHOOK).await?;
        assert!(post(tunnel.address(), path, &review).await?.contains("timeout-server"));
        assert_eq!(post(tunnel.address(), &format!("{path}0"), &review).await?, "404");
        let response = eventually("the copy to have propagated", async || {
            post(tunnel.address(), "/validate", &review)
                .await
                .ok()
                .filter(|text| text.contains(r#""allowed":true"#))
        })
        .await;
        assert!(!response.contains("warnings"), "{response}");
        assert!(!stack.env.log(&pod.name, "haptic").contains(token));
    }

    // A rollback deletes the copy.
    stack
        .env
        .objects
        .delete(VALIDATING_WEBHOOK_CONFIGURATION, "", &webhook.copy_name())
        .await?;
    eventually("a denial without findings", async || {
        let written = webhook
            .kubectl(&["create", "--dry-run=server"], std::slice::from_ref(&bad))
            .await
            .ok()?;
        assert_denied(&written, &["denied the request"]);
        (!written.text.contains("timeout-server")).then_some(())
    })
    .await;
    webhook.register(config, "fail").await?;
    webhook.wait_until_enforced(&bad).await
}

/// Calls the webhook without credentials, and returns the body followed by the status.
async fn post(address: SocketAddr, path: &str, review: &Value) -> Result<String> {
    let mut curl = tokio::process::Command::new("curl");
    curl.args([
        "--silent",
        "--insecure",
        "--max-time",
        "20",
        "--write-out",
        "%{http_code}",
        "--data-binary",
    ]);
    let output = curl
        .arg(review.to_string())
        .arg(format!("https://{address}{path}"))
        .output()
        .await?;
    Ok(String::from_utf8(output.stdout)?)
}

/// Checks that the failure policy applies to a kind without `enableValidationWebhook`, and that the error explains the
/// fix.
async fn check_unregistered_kind(stack: &Stack, webhook: &Webhook<'_>, mut config: Value) -> Result<()> {
    config["spec"]["watchedResources"]["maps"] = json!({
        "apiVersion": "v1", "resources": "configmaps", "namespaces": [stack.env.shop()],
        "enableValidationWebhook": true,
    });
    webhook.register(&config, "fail").await?;
    let map = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "map", "namespace": stack.env.shop() },
    });
    let written = eventually("the API server to call the webhook for ConfigMaps", async || {
        let written = webhook
            .kubectl(&["create", "--dry-run=server"], std::slice::from_ref(&map))
            .await
            .ok()?;
        (!written.accepted).then_some(written)
    })
    .await;
    assert_denied(
        &written,
        &[
            "failed calling webhook",
            "admission is not enabled for /configmaps",
            "enableValidationWebhook",
        ],
    );
    Ok(())
}

/// Checks that the replicas count admission requests, labelled with an enabled kind.
async fn check_metrics(stack: &Stack) -> Result<()> {
    let mut all = String::new();
    for pod in stack.env.pods(HAPTIC).await? {
        let tunnel = stack.env.tunnel(&pod, METRICS).await?;
        all.push_str(&get(tunnel.address(), "metrics", "/metrics").await?.body);
    }
    for sample in [
        r#"haptic_webhook_requests_total{gvk="networking.k8s.io/v1/Ingress",result="denied"}"#,
        r#"haptic_webhook_requests_total{gvk="networking.k8s.io/v1/Ingress",result="allowed"}"#,
        r#"haptic_webhook_validation_total{gvk="networking.k8s.io/v1/Ingress",result="denied"}"#,
        "haptic_admission_render_slot_wait_seconds_count",
        "haptic_admission_queue_depth 0",
    ] {
        assert!(all.contains(sample), "{sample} is missing from:\n{all}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn reviews_every_served_version_of_a_kind() -> Result<()> {
    // The controllers of the other webhook tests would react to the CRD that this test creates.
    let env = TestEnv::open_isolated("admission-versions").await?;
    let stack = start_in(env, &|object| {
        configured(object);
        one_controller(object);
    })
    .await?;
    let webhook = Webhook::prepare(&stack).await?;
    stack.env.objects.apply(&gadgets("webhook.example.com")).await?;
    let shop = stack.env.shop();
    let gadget = |version: &str, name: &str, color: &str| {
        json!({
            "apiVersion": format!("webhook.example.com/{version}"), "kind": "Gadget",
            "metadata": { "name": name, "namespace": shop }, "spec": { "color": color },
        })
    };
    eventually("the kind to be served", async || {
        let probe = webhook
            .kubectl(&["create"], &[gadget("v1", "probe", "red")])
            .await
            .ok()?;
        probe.accepted.then_some(())
    })
    .await;
    // First the webhook receives both versions as written. Then it registers only `v1`, and the API server converts.
    let mut config = config(&stack)?;
    for versions in [
        json!(["webhook.example.com/v1", "webhook.example.com/v1beta1"]),
        json!(["webhook.example.com/v1"]),
    ] {
        let number = versions.as_array().map_or(0, Vec::len);
        config["spec"]["watchedResources"]["gadgets"]["apiVersions"] = versions;
        webhook.register(&config, "fail").await?;
        webhook.wait_until_enforced(&gadget("v1", "asked", "none")).await?;
        for version in ["v1", "v1beta1"] {
            let name = |color: &str| format!("{color}-{version}-{number}");
            let bad = gadget(version, &name("bad"), "none");
            let expected = ["a gadget needs a color", "next step: set spec.color", &name("bad")];
            assert_denied(&webhook.kubectl(&["create"], &[bad]).await?, &expected);
            accepted(
                &webhook
                    .kubectl(&["create"], &[gadget(version, &name("good"), "red")])
                    .await?,
            );
        }
    }
    webhook.unregister().await?;
    stack
        .env
        .objects
        .delete(CUSTOM_RESOURCE_DEFINITION, "", GADGETS)
        .await?;
    stack.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn valid_writes_succeed_during_rotation_reconfiguration_and_restarts() -> Result<()> {
    let stack = Stack::prepare("admission-life").await?;
    stack.env.apply_text(MAY_WATCH_GADGETS).await?;
    let webhook = Webhook::prepare(&stack).await?;
    stack.finish(&enable_webhook).await?;

    // Until the certificate exists, the controller is not ready and reports why.
    let reason = eventually("the probe to report the missing certificate", async || {
        let pod = stack.env.pods(HAPTIC).await.ok()?.into_iter().next()?;
        let response = stack.probe(&pod, "/readyz").await.ok()?;
        response.body.contains("webhook certificate").then_some(response)
    });
    let response = reason.await;
    assert!(
        response.status == 503 && response.body.contains("tls.crt"),
        "{response:?}"
    );
    webhook.renew().await?;
    stack.ready().await?;
    let mut config = stack.env.example("cluster/config.yaml")?.remove(0);
    enable_webhook(&mut config);
    webhook.register(&config, "fail").await?;
    webhook
        .wait_until_enforced(&new_ingress(
            &stack,
            "asked",
            &[("haptic.rs/timeout-server", "soon")],
            "web",
        )?)
        .await?;

    let stop = AtomicBool::new(false);
    let writes = AtomicUsize::new(0);
    let load = async {
        while !stop.load(Ordering::Relaxed) {
            let number = writes.fetch_add(1, Ordering::Relaxed);
            let ingress = new_ingress(&stack, &format!("load-{number}"), &[], "web")?;
            stack
                .env
                .objects
                .apply(&ingress)
                .await
                .context("a valid write was denied")?;
        }
        anyhow::Ok(())
    };
    let disruption = async {
        let result = disturb(&stack, &webhook, &writes).await;
        stop.store(true, Ordering::Relaxed);
        result
    };
    tokio::try_join!(load, disruption)?;

    // Without controllers, the failure policy decides.
    stack.env.scale("haptic", 0).await?;
    stack.env.ready_pods(HAPTIC, 0).await?;
    let good = new_ingress(&stack, "nobody", &[], "web")?;
    let written = webhook.kubectl(&["create"], std::slice::from_ref(&good)).await?;
    assert_denied(&written, &["failed calling webhook"]);
    // No controller updates the copy, so it must go.
    webhook.unregister().await?;
    webhook.register(&config, "ignore").await?;
    eventually("the failure policy to take effect", async || {
        webhook
            .kubectl(&["create"], std::slice::from_ref(&good))
            .await
            .ok()?
            .accepted
            .then_some(())
    })
    .await;
    // Deleting the registration recovers from a lockout.
    webhook.register(&config, "fail").await?;
    webhook.unregister().await?;
    let gone = stack
        .env
        .objects
        .get(VALIDATING_WEBHOOK_CONFIGURATION, "", &webhook.name)
        .await?;
    assert!(gone.is_null());
    stack.env.close().await
}

/// Rotates the certificate, changes the configuration and replaces every replica.
async fn disturb(stack: &Stack, webhook: &Webhook<'_>, writes: &AtomicUsize) -> Result<()> {
    let more_writes = async || {
        let until = writes.load(Ordering::Relaxed) + 10;
        eventually("more writes", async || {
            (writes.load(Ordering::Relaxed) >= until).then_some(())
        })
        .await;
    };
    for round in 2..=3 {
        webhook.renew().await?;
        eventually("both controllers to load the new certificate", async || {
            let pods = stack.env.pods(HAPTIC).await.ok()?;
            let has_loaded = |pod: &str| {
                let log = stack.env.log(pod, "haptic");
                log.matches("loaded the webhook certificate").count() >= round
            };
            (pods.len() == 2 && pods.iter().all(|pod| has_loaded(&pod.name))).then_some(())
        })
        .await;
        more_writes().await;
    }
    let snippet = json!({ "spec": { "templateSnippets": { "frontend/90-life": { "template": "# life\n" } } } });
    let verdict = stack.wait_for_verdict(stack.configure(&snippet).await?).await?;
    ensure!(verdict.starts_with("True "), "{verdict}");
    more_writes().await;
    for pod in stack.env.pods(HAPTIC).await? {
        stack
            .env
            .objects
            .delete(haptic_e2e::cluster::POD, stack.env.system(), &pod.name)
            .await?;
        stack.env.ready_pods(HAPTIC, 2).await?;
        more_writes().await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, alone"]
async fn fifty_concurrent_writes_each_get_the_correct_decision() -> Result<()> {
    const WRITES: usize = 50;
    let stack = start("admission-fifty").await?;
    let webhook = Webhook::prepare(&stack).await?;
    webhook.register(&config(&stack)?, "fail").await?;
    webhook
        .wait_until_enforced(&new_ingress(
            &stack,
            "asked",
            &[("haptic.rs/timeout-server", "soon")],
            "web",
        )?)
        .await?;
    let mut running: JoinSet<(usize, std::result::Result<(), String>)> = JoinSet::new();
    for number in 0..WRITES {
        let annotations: &[(&str, &str)] = match number % 10 {
            3 if number % 20 == 3 => &[("haptic.rs/timeout-server", "soon")],
            3 => &[("haptic.rs/backend-snippet", "http-request nonsense")],
            _ => &[],
        };
        let object = new_ingress(&stack, &format!("write-{number}"), annotations, "web")?;
        let objects = stack.env.objects.clone();
        running.spawn(async move {
            let written = objects.apply(&object).await;
            (number, written.map(|_| ()).map_err(|error| format!("{error:#}")))
        });
    }
    let mut completed = 0;
    while let Some(written) = running.join_next().await {
        let (number, written) = written.context("write an Ingress")?;
        completed += 1;
        match written {
            Ok(()) => assert_ne!(number % 10, 3, "invalid write {number} was accepted"),
            Err(reason) => {
                assert_eq!(number % 10, 3, "valid write {number} was denied: {reason}");
                assert!(
                    reason.contains(&format!("/write-{number}:")),
                    "the denial must name its own Ingress: {reason}"
                );
            }
        }
    }
    assert_eq!(completed, WRITES);
    webhook.unregister().await?;
    stack.env.close().await
}
