//! Sets up the admission webhook for the example shop: its Secret, Service and ValidatingWebhookConfiguration.

use std::{fs, process::Command};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::{
    Subject, Validity, binary,
    cluster::{Objects, SECRET, VALIDATING_WEBHOOK_CONFIGURATION, stack::Stack},
    eventually,
};

const SECRET_NAME: &str = "haptic-webhook";
const MOUNT_PATH: &str = "/webhook";

/// The admission webhook that the example's controllers serve.
pub struct Webhook<'a> {
    stack: &'a Stack,
    /// The name of the ValidatingWebhookConfiguration.
    pub name: String,
}

/// The result of a write with kubectl.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteResult {
    pub accepted: bool,
    /// kubectl's output, including warnings and the reason for a denial.
    pub text: String,
}

/// Enables the webhook in the example's objects. Call it from the change passed to [`Stack::apply`].
pub fn enable_webhook(object: &mut Value) {
    if object["kind"] == "HAProxyTemplateConfig" {
        for resource in ["ingresses", "services", "secrets"] {
            object["spec"]["watchedResources"][resource]["enableValidationWebhook"] = true.into();
        }
    }
    if object["kind"] == "Deployment" && object["metadata"]["name"] == "haptic" {
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
        let token = Value::from(format!("--webhook-token-for=haptic-{namespace}"));
        let pod = &mut object["spec"]["template"]["spec"];
        let container = &mut pod["containers"][0];
        push(
            &mut container["args"],
            ["--webhook-listen=0.0.0.0:9443", "--webhook-tls=/webhook"].map(Value::from),
        );
        push(&mut container["args"], [token]);
        let metrics = Value::from("--metrics-listen=0.0.0.0:9090");
        if container["args"]
            .as_array()
            .is_some_and(|args| !args.contains(&metrics))
        {
            push(&mut container["args"], [metrics]);
        }
        push(
            &mut container["volumeMounts"],
            [json!({ "name": "webhook", "mountPath": MOUNT_PATH })],
        );
        push(
            &mut container["ports"],
            [json!({ "name": "webhook", "containerPort": 9443 })],
        );
        push(
            &mut pod["volumes"],
            [json!({ "name": "webhook", "secret": { "secretName": SECRET_NAME } })],
        );
    }
}

// === impl Webhook ===

impl<'a> Webhook<'a> {
    /// Creates the Service, the permissions and, as the chart does, an empty Secret.
    pub async fn prepare(stack: &'a Stack) -> Result<Self> {
        let system = stack.env.system();
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": { "name": "haptic-webhook", "namespace": system },
            "spec": {
                "selector": { "app.kubernetes.io/name": "haptic" },
                "ports": [{ "name": "webhook", "port": 443, "targetPort": 9443 }],
            },
        });
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": SECRET_NAME, "namespace": system },
        });
        stack.env.objects.apply(&service).await?;
        stack.env.objects.apply(&secret).await?;
        let webhook = Self {
            stack,
            name: format!("haptic-{system}"),
        };
        webhook.permit().await?;
        Ok(webhook)
    }

    /// Returns the name of the ValidatingWebhookConfiguration that has the token.
    pub fn copy_name(&self) -> String {
        format!("{}-token", self.name)
    }

    async fn permit(&self) -> Result<()> {
        let name = self.copy_name();
        let role = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": { "name": name },
            "rules": [{
                "apiGroups": ["admissionregistration.k8s.io"], "resources": ["validatingwebhookconfigurations"],
                "resourceNames": [self.name, name], "verbs": ["get", "patch"],
            }],
        });
        let binding = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": { "name": name },
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name },
            "subjects": [{ "kind": "ServiceAccount", "name": "haptic", "namespace": self.stack.env.system() }],
        });
        self.objects().apply(&role).await?;
        self.objects().apply(&binding).await.map(|_| ())
    }

    /// Issues a new certificate for the Service from the test's CA and stores it in the Secret.
    pub async fn renew(&self) -> Result<()> {
        let system = self.stack.env.system();
        let subject = Subject {
            // The leak is harmless in a short-lived test binary.
            name: format!("haptic-webhook.{system}.svc").leak(),
            usages: Subject::agent().usages,
            validity: Validity::Valid,
        };
        let pair = self
            .stack
            .credentials
            .authority
            .issue(&subject)
            .context("issue the webhook certificate")?;
        let entries = json!({ "stringData": { "tls.crt": pair.certificate, "tls.key": pair.key } });
        self.stack
            .env
            .objects
            .merge(SECRET, system, SECRET_NAME, &entries)
            .await
            .map(|_| ())
    }

    /// Registers the webhook by applying the output of `haptic webhook-configuration` for `config`.
    pub async fn register(&self, config: &Value, failure_policy: &str) -> Result<()> {
        let directory = tempfile::tempdir().context("create a temporary directory")?;
        let ca = directory.path().join("ca.crt");
        let file = directory.path().join("config.yaml");
        fs::write(&ca, self.stack.credentials.authority.pem()).context("write the CA")?;
        fs::write(&file, config.to_string()).context("write the configuration")?;
        let mut command = Command::new(binary());
        command
            .args(["webhook-configuration", "--failure-policy", failure_policy, "--ca-file"])
            .arg(&ca);
        command.arg("--config-file").arg(&file);
        for library in self.libraries(directory.path())? {
            command.arg("--config-file").arg(library);
        }
        let output = command.output().context("run haptic webhook-configuration")?;
        ensure!(
            output.status.success(),
            "haptic: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        let documents = serde_norway::Deserializer::from_slice(&output.stdout).map(Value::deserialize);
        let manifests: Vec<Value> = documents
            .collect::<Result<_, _>>()
            .context("parse the output of haptic webhook-configuration")?;
        ensure!(
            manifests.len() == 2 && manifests[0]["metadata"]["name"] == *self.name,
            "{manifests:?}"
        );
        for manifest in manifests.iter().rev() {
            self.objects().apply(manifest).await?;
        }
        Ok(())
    }

    /// Waits until the registration takes effect: `bad` is denied by the webhook, not by the API server itself.
    pub async fn wait_until_enforced(&self, bad: &Value) -> Result<()> {
        let bad = std::slice::from_ref(bad);
        eventually("the API server to call the webhook", async || {
            let written = self.kubectl(&["create", "--dry-run=server"], bad).await.ok()?;
            (!written.accepted && written.text.contains("would break")).then_some(())
        })
        .await;
        Ok(())
    }

    /// Deletes the ValidatingWebhookConfiguration and its copy.
    pub async fn unregister(&self) -> Result<()> {
        self.objects()
            .delete(VALIDATING_WEBHOOK_CONFIGURATION, "", &self.name)
            .await?;
        self.objects()
            .delete(VALIDATING_WEBHOOK_CONFIGURATION, "", &self.copy_name())
            .await
    }

    /// Runs kubectl on `objects` with arguments such as `["create"]` or `["delete"]`.
    pub async fn kubectl(&self, args: &[&str], objects: &[Value]) -> Result<WriteResult> {
        let directory = tempfile::tempdir().context("create a temporary directory")?;
        let file = directory.path().join("objects.json");
        // To validate a `List`, kubectl downloads /openapi/v2, which the API server rebuilds after each change of a CRD.
        let documents: Vec<_> = objects.iter().map(Value::to_string).collect();
        fs::write(&file, documents.join("\n")).context("write objects")?;
        let mut command = tokio::process::Command::from(self.stack.env.cluster().kubectl_command());
        command.args(args).arg("-f").arg(&file).kill_on_drop(true);
        let output = command.output().await.context("run kubectl")?;
        let text = [&output.stdout[..], &output.stderr[..]].concat();
        Ok(WriteResult {
            accepted: output.status.success(),
            text: String::from_utf8_lossy(&text).into_owned(),
        })
    }

    fn objects(&self) -> &Objects {
        &self.stack.env.objects
    }

    fn libraries(&self, directory: &std::path::Path) -> Result<Vec<std::path::PathBuf>> {
        let mut files = Vec::new();
        for part in ["common/libraries", "common/plugins.yaml"] {
            for object in self.stack.env.example(part)? {
                let file = directory.join(format!("{}.yaml", files.len()));
                fs::write(&file, object.to_string()).context("write a library")?;
                files.push(file);
            }
        }
        Ok(files)
    }
}

fn push<const N: usize>(list: &mut Value, more: [Value; N]) {
    if let Some(list) = list.as_array_mut() {
        list.extend(more);
    }
}
