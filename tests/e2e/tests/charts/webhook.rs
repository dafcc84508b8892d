//! The Ingresses that the webhook blocks while no controller is available.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    cluster::{INGRESS, NAMESPACE, TestEnv},
    within,
};
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart},
    release::shared_env,
};

/// The `spec.ingressClassName` and the class annotation of an Ingress.
#[derive(Clone, Copy, Debug)]
struct Class(Option<&'static str>, Option<&'static str>);

const OURS: Class = Class(Some("ours"), None);
const OURS_BY_ANNOTATION: Class = Class(None, Some("ours"));
const EXTRA: Class = Class(Some("extra"), None);
const FOREIGN: Class = Class(Some("foreign"), None);
const FOREIGN_BY_ANNOTATION: Class = Class(None, Some("foreign"));
const NONE: Class = Class(None, None);
const EMPTY_ANNOTATION: Class = Class(None, Some(""));
/// The API server accepts a field and an annotation that differ only in an update.
const OURS_OVERRIDDEN: Class = Class(Some("foreign"), Some("ours"));

/// The Ingresses that exist before the webhook, by name.
const EXISTING: [(&str, Class); 5] = [
    ("ours", OURS),
    ("annotated", OURS_BY_ANNOTATION),
    ("foreign", FOREIGN),
    ("classless", NONE),
    ("overridden", FOREIGN),
];

#[derive(Clone, Copy, Debug)]
enum Write {
    Create(Class),
    Update(&'static str, Class),
    Delete(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Admission {
    Admitted,
    Blocked,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, core"]
async fn blocks_only_ingresses_of_its_own_classes_while_haptic_is_down() -> Result<()> {
    use Admission::{Admitted, Blocked};
    use Write::{Create, Delete, Update};

    let env = shared_env("classes").await?;
    let helm = Helm::four()?.with_cluster(env.cluster().kubeconfig());
    for (name, class) in EXISTING {
        env.objects.apply(&ingress(&env, name, class)).await?;
    }
    env.objects.apply(&ingress(&env, "overridden", OURS_OVERRIDDEN)).await?;
    env.objects
        .merge(INGRESS, env.shop(), "ours", &finalizers(&["example.com/cleanup"]))
        .await?;
    // Without this, the webhook would block the Ingresses of other tests.
    let only = json!([{ "key": "kubernetes.io/metadata.name", "operator": "In", "values": [env.shop()] }]);
    let only = format!("--set-json=webhook.namespaceExpressions={only}");
    let deploy = |values: &str| {
        let down = "--set=controller.replicas=0,haproxy.replicas=0,ingressClass.name=ours";
        let arguments = [
            "upgrade",
            "--install",
            "haptic",
            &chart("haptic"),
            "--namespace",
            env.system(),
            down,
            &only,
            values,
        ];
        tokio::task::block_in_place(|| helm.run(&arguments))
    };

    deploy("--set=webhook.extraIngressClasses={extra}")?;
    let expected = [
        (Create(OURS), Blocked),
        (Create(OURS_BY_ANNOTATION), Blocked),
        (Create(EXTRA), Blocked),
        (Create(FOREIGN), Admitted),
        (Create(FOREIGN_BY_ANNOTATION), Admitted),
        (Create(NONE), Admitted),
        (Update("ours", OURS), Blocked),
        (Update("ours", FOREIGN), Blocked),
        (Update("foreign", OURS), Blocked),
        (Update("foreign", FOREIGN), Admitted),
        (Update("annotated", FOREIGN_BY_ANNOTATION), Blocked),
        (Update("classless", OURS_BY_ANNOTATION), Blocked),
        (Update("classless", NONE), Admitted),
        (Update("overridden", OURS_OVERRIDDEN), Admitted),
        (Delete("ours"), Admitted),
        (Delete("annotated"), Admitted),
        (Delete("foreign"), Admitted),
        (Delete("classless"), Admitted),
    ];
    check(&env, &expected).await?;

    deploy("--set=ingressClass.default=true")?;
    let expected = [
        (Update("classless", NONE), Blocked),
        (Delete("classless"), Admitted),
        (Create(NONE), Blocked),
        (Create(EMPTY_ANNOTATION), Blocked),
        (Create(FOREIGN), Admitted),
        (Create(FOREIGN_BY_ANNOTATION), Admitted),
    ];
    check(&env, &expected).await?;

    deploy("--set=webhook.matchIngressClass=false")?;
    check(&env, &[(Create(FOREIGN), Blocked), (Delete("foreign"), Admitted)]).await?;
    check_namespace_deletion(&env).await?;

    tokio::task::block_in_place(|| helm.run(&["uninstall", "haptic", "--namespace", env.system()]))?;
    env.close().await
}

/// Deletes the namespace with its Ingresses, one of which waits for another controller to remove its finalizer.
async fn check_namespace_deletion(env: &TestEnv) -> Result<()> {
    env.objects.delete(NAMESPACE, "", env.shop()).await?;
    let is_terminating = |ingress: &Value| ingress["metadata"]["deletionTimestamp"].is_string().then_some(());
    env.objects
        .until(
            (INGRESS, env.shop(), "ours"),
            "the Ingress to be terminating",
            is_terminating,
        )
        .await?;
    env.objects.merge(INGRESS, env.shop(), "ours", &finalizers(&[])).await?;
    let is_gone = |namespace: &Value| namespace.is_null().then_some(());
    env.objects
        .until((NAMESPACE, "", env.shop()), "the namespace to be deleted", is_gone)
        .await
}

fn finalizers(names: &[&str]) -> Value {
    json!({ "metadata": { "finalizers": names } })
}

/// Checks the outcome of each write. The first one must show that the API server has loaded the webhook configuration.
async fn check(env: &TestEnv, expected: &[(Write, Admission)]) -> Result<()> {
    let &(first, outcome) = expected.first().context("no writes")?;
    within(
        Duration::from_mins(2),
        &format!("{first:?} to be {outcome:?}"),
        async || attempt(env, first).await.ok().filter(|found| *found == outcome),
    )
    .await;
    for &(write, outcome) in expected {
        assert_eq!(attempt(env, write).await?, outcome, "{write:?}");
    }
    Ok(())
}

/// Submits a write as a dry run.
async fn attempt(env: &TestEnv, write: Write) -> Result<Admission> {
    let result = match write {
        Write::Create(class) => env.objects.dry_run(&ingress(env, "new", class)).await.map(drop),
        Write::Update(name, class) => {
            let mut changed = ingress(env, name, class);
            changed["metadata"]["labels"] = json!({ "changed": "true" });
            env.objects.dry_run(&changed).await.map(drop)
        }
        Write::Delete(name) => {
            let arguments = ["delete", "ingress", name, "--namespace", env.shop(), "--dry-run=server"];
            env.cluster().kubectl(&arguments).await.map(drop)
        }
    };
    let Err(error) = result else {
        return Ok(Admission::Admitted);
    };
    // An expression that fails to evaluate also denies the write, with a different message.
    ensure!(
        format!("{error:#}").contains("failed calling webhook"),
        "{write:?}: {error:#}"
    );
    Ok(Admission::Blocked)
}

fn ingress(env: &TestEnv, name: &str, Class(field, annotation): Class) -> Value {
    let mut ingress = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "name": name, "namespace": env.shop() },
        "spec": { "defaultBackend": { "service": { "name": "web", "port": { "number": 80 } } } } });
    if let Some(class) = field {
        ingress["spec"]["ingressClassName"] = class.into();
    }
    if let Some(class) = annotation {
        ingress["metadata"]["annotations"] = json!({ "kubernetes.io/ingress.class": class });
    }
    ingress
}
