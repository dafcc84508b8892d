//! `haptic migrate` reads a cluster, and its chart values run haptic beside ingress-nginx.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Certificate, binary, builds,
    cluster::{INGRESS, TEMPLATE_CONFIG, TestEnv, VALIDATING_WEBHOOK_CONFIGURATION, condition_summary, tool},
    eventually, get, ingress,
};
use haptic_test_support::repository_path;
use serde_json::{Value, json};
use tokio::task::block_in_place;

/// The address that ingress-nginx has published.
const OLD_ADDRESS: &str = "192.0.2.1";

/// Runs a command that must succeed and returns its stdout.
fn run(command: &mut Command) -> Result<String> {
    let output = block_in_place(|| command.output()).with_context(|| format!("run {command:?}"))?;
    let text = String::from_utf8(output.stdout)?;
    ensure!(
        output.status.success(),
        "{command:?}: {text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(text)
}

fn chart() -> PathBuf {
    repository_path("charts/haptic")
}

/// Returns the objects of an ingress-nginx that has no pods.
fn ingress_nginx(namespace: &str, class: &str) -> Vec<Value> {
    let controller = format!("k8s.io/{class}");
    let config_map = |name: &str, data: Value| {
        let metadata = json!({ "name": name, "namespace": namespace });
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data })
    };
    let flags = json!([
        "/nginx-ingress-controller",
        "--configmap=$(POD_NAMESPACE)/nginx",
        "--tcp-services-configmap=$(POD_NAMESPACE)/tcp",
        "--default-ssl-certificate=$(POD_NAMESPACE)/default-tls",
        "--enable-ssl-passthrough",
        format!("--controller-class={controller}"),
    ]);
    let labels = json!({ "app": "nginx" });
    let containers = json!([{ "name": "controller", "image": "nginx", "args": flags }]);
    vec![
        json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
            "metadata": { "name": class }, "spec": { "controller": controller },
        }),
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "nginx", "namespace": namespace },
            "spec": { "replicas": 0, "selector": { "matchLabels": labels },
                "template": { "metadata": { "labels": labels }, "spec": { "containers": containers } } },
        }),
        config_map(
            "nginx",
            json!({
                "add-headers": format!("{namespace}/headers"), "hide-headers": "X-Powered-By", "proxy-body-size": "8m",
                "hsts-max-age": "600", "ssl-redirect": "false", "block-cidrs": "198.51.100.0/24", "use-gzip": "true",
                "gzip-types": "text/css application/json", "use-forwarded-headers": "true", "use-http2": "false",
                "proxy-real-ip-cidr": "203.0.113.0/24", "forwarded-for-header": "CF-Connecting-IP", "keep-alive": "90",
                "proxy-read-timeout": "120", "proxy-connect-timeout": "10", "large-client-header-buffers": "4 16k",
                "ssl-protocols": "TLSv1.2", "ssl-ciphers": "ECDHE-RSA-AES128-GCM-SHA256:!aNULL", "worker-processes": "1",
                "worker-shutdown-timeout": "240s", "limit-req-status-code": "429", "disable-access-log": "true",
            }),
        ),
        config_map("headers", json!({ "X-Migrated": "yes" })),
        config_map("tcp", json!({ "22": format!("{namespace}/web:80") })),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn printed_values_pass_helm_and_the_load_gate() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let [dump, values, release] = ["dump.yaml", "values.yaml", "release.yaml"].map(|name| directory.path().join(name));
    let mut objects = ingress_nginx("shop", "haptic");
    for (key, text) in [
        ("global-auth-url", "https://login.example/check"),
        ("whitelist-source-range", "10.0.0.0/8"),
        ("enable-modsecurity", "true"),
        ("enable-ocsp", "true"),
        ("enable-opentelemetry", "true"),
        ("otlp-collector-host", "collector.example"),
        ("block-user-agents", "~*bot,{{ text }}"),
        ("log-format-upstream", "$remote_addr \"$request\" $request_time"),
        ("disable-access-log", "false"),
    ] {
        objects[2]["data"][key] = text.into();
    }
    let flags = objects[1]["spec"]["template"]["spec"]["containers"][0]["args"].as_array_mut();
    flags
        .context("the flags are missing")?
        .extend(["--default-backend-service=shop/pages", "--watch-namespace=shop"].map(Value::from));
    objects.push(serde_json::from_str(&ingress("web", "web.example", "/", &[], "web"))?);
    fs::write(
        &dump,
        json!({ "apiVersion": "v1", "kind": "List", "items": objects }).to_string(),
    )?;

    fs::write(
        &values,
        run(Command::new(binary())
            .args([
                "migrate",
                "--output=values",
                "--firewall-agent=192.0.2.1:9000",
                "--resources",
            ])
            .arg(&dump))?,
    )?;
    let manifests = run(Command::new(tool("helm4"))
        .args(["template", "haptic"])
        .arg(chart())
        .arg("-f")
        .arg(&values))?;
    assert!(manifests.contains("https://login.example/check"));
    fs::write(&release, manifests)?;
    let mut validate = Command::new(binary());
    validate
        .args(["validate", "--standalone"])
        .arg(&release)
        .arg("--standalone")
        .arg(&dump);
    run(validate.arg("--haproxy").arg(builds(&["3.4"]).remove(0).path)).map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, long"]
async fn serves_the_ingresses_of_ingress_nginx_beside_it() -> Result<()> {
    let env = TestEnv::open("migrate").await?;
    env.apply(&ingress_nginx(env.shop(), env.ingress_class())).await?;
    env.apply_text(&Certificate::issue("default.localhost")?.manifest("default-tls"))
        .await?;
    for part in ["common/services.yaml", "cluster/backends.yaml"] {
        env.apply(&env.example(part)?).await?;
    }
    let annotations = [("nginx.ingress.kubernetes.io/app-root", "/start")];
    env.apply_text(&ingress("web", "web.localhost", "/", &annotations, "web"))
        .await?;
    let publish = async |addresses: Value| {
        let patch = format!(
            "--patch={}",
            json!({ "status": { "loadBalancer": { "ingress": addresses } } })
        );
        let arguments = [
            "patch",
            "ingress/web",
            "-n",
            env.shop(),
            "--subresource=status",
            "--type=merge",
            &patch,
        ];
        env.cluster().kubectl(&arguments).await
    };
    publish(json!([{ "ip": OLD_ADDRESS }])).await?;
    let before = env.objects.get(INGRESS, env.shop(), "web").await?;

    let directory = tempfile::tempdir()?;
    let migrate = |kubeconfig: &Path, arguments: &[&str]| -> Result<Value> {
        let mut command = Command::new(binary());
        command
            .args(["migrate", "--output=json", "--class", env.ingress_class()])
            .args(arguments);
        Ok(serde_json::from_str(&run(command
            .arg("--kubeconfig")
            .arg(kubeconfig))?)?)
    };
    let report = migrate(env.cluster().kubeconfig(), &[])?;
    assert_eq!(report["controller"], format!("Deployment {}/nginx", env.shop()));
    assert_eq!(
        (&report["summary"]["works"], &report["notes"]),
        (&json!(1), &json!([])),
        "{report:#}"
    );

    let kinds = "ingresses,ingressclasses,namespaces,services,secrets,configmaps,deployments,daemonsets";
    let dump = directory.path().join("dump.yaml");
    fs::write(
        &dump,
        env.cluster()
            .kubectl(&["get", kinds, "-n", env.shop(), "-o=yaml"])
            .await?,
    )?;
    let mut command = Command::new(binary());
    let dumped = run(command
        .args(["migrate", "--output=json", "--resources=-"])
        .stdin(fs::File::open(&dump)?))?;
    assert_eq!(serde_json::from_str::<Value>(&dumped)?, report);

    // A user who may read only Ingresses, and the ConfigMaps of one namespace.
    let user = env.system();
    let shop = env.shop();
    for command in [
        format!("create clusterrole {user} --verb=list --resource=ingresses"),
        format!("create clusterrolebinding {user} --clusterrole={user} --user={user}"),
        format!("create role reader -n {shop} --verb=list --resource=configmaps"),
        format!("create rolebinding reader -n {shop} --role=reader --user={user}"),
    ] {
        env.cluster().kubectl(&command.split(' ').collect::<Vec<_>>()).await?;
    }
    let mut kubeconfig: Value = serde_norway::from_str(&fs::read_to_string(env.cluster().kubeconfig())?)?;
    kubeconfig["users"][0]["user"]["as"] = user.into();
    let restricted = directory.path().join("kubeconfig");
    fs::write(&restricted, kubeconfig.to_string())?;
    let limited = migrate(&restricted, &["--configmap", &format!("{shop}/nginx")])?;
    assert_eq!(
        (&limited["summary"]["works"], &limited["controller"]),
        (&json!(1), &Value::Null),
        "{limited:#}"
    );
    assert!(
        limited["notes"][0].to_string().contains("Services and Secrets"),
        "{limited:#}"
    );

    let values = directory.path().join("values.yaml");
    fs::write(&values, report["values"].to_string())?;
    let helm = |arguments: &[&str]| {
        let mut command = Command::new(tool("helm4"));
        command
            .env("KUBECONFIG", env.cluster().kubeconfig())
            .args(["--namespace", env.system()]);
        run(command.args(arguments))
    };
    let chart = chart().display().to_string();
    let values = values.display().to_string();
    let small = "--set=controller.replicas=1,haproxy.replicas=1,haproxy.service.type=ClusterIP";
    let install = [
        "upgrade",
        "--install",
        "haptic",
        &chart,
        "-f",
        &values,
        small,
        "--set-string=haproxy.image.tag=3.4",
    ];
    helm(&install)?;
    let config = (TEMPLATE_CONFIG, env.system(), "haptic");
    let is_deployed = |config: &Value| condition_summary(config, "Deployed").starts_with("True").then_some(());
    env.objects
        .until(config, "the configuration to be deployed", is_deployed)
        .await?;
    let pod = env
        .ready_pods("app.kubernetes.io/component=haproxy", 1)
        .await?
        .remove(0);
    let tunnel = env.tunnel(&pod, 8080).await?;
    let response = eventually("a backend's response", async || {
        get(tunnel.address(), "web.localhost", "/start")
            .await
            .ok()
            .filter(|response| response.pod().is_some())
    })
    .await;
    assert_eq!(response.header("x-migrated"), Some("yes"));
    let redirect = get(tunnel.address(), "web.localhost", "/").await?;
    assert!(
        redirect.header("location").is_some_and(|url| url.ends_with("/start")),
        "{redirect:?}"
    );

    // The Ingress and its admission still belong to ingress-nginx.
    assert_eq!(env.objects.get(INGRESS, env.shop(), "web").await?, before);
    let webhooks = env.objects.list(VALIDATING_WEBHOOK_CONFIGURATION, "", "").await?;
    assert!(
        webhooks
            .iter()
            .all(|webhook| !webhook.to_string().contains(&format!("\"{}\"", env.system())))
    );

    // After the switch, haptic publishes its own address.
    helm(&[&install[..], &["--set=ingressStatus.fromService=true"]].concat())?;
    let address = env
        .cluster()
        .kubectl(&["get", "svc/haptic-haproxy", "-n", user, "-o=jsonpath={.spec.clusterIP}"])
        .await?;
    let wait_for_status = async |expected: Value| {
        let is_published = |ingress: &Value| (ingress["status"]["loadBalancer"]["ingress"] == expected).then_some(());
        env.objects
            .until(
                (INGRESS, env.shop(), "web"),
                &format!("the addresses {expected}"),
                is_published,
            )
            .await
    };
    wait_for_status(json!([{ "ip": OLD_ADDRESS }, { "ip": address }])).await?;
    publish(Value::Null).await?;
    wait_for_status(json!([{ "ip": address }])).await?;

    // The way back leaves the class and the Ingress to ingress-nginx.
    helm(&["uninstall", "haptic"])?;
    env.cluster()
        .kubectl(&["get", "ingressclass", env.ingress_class()])
        .await?;
    env.close().await
}
