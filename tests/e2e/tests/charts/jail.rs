//! Tests the check jail in a controller pod as the chart deploys it: non-root, no capabilities, a read-only root file
//! system and the runtime's default seccomp profile. A checked configuration must have no access to the pod.

use anyhow::{Context as _, Result};
use haptic_e2e::cluster::{TEMPLATE_CONFIG, condition, condition_summary};
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart},
    release::{CONTROLLERS, Release},
};

/// A Lua script that reports its results in an error, so that HAProxy rejects the file and the status shows them. Each
/// operation that should have failed adds `LEAK`.
const ATTACK: &str = r"
local said = {}
local function say(text) said[#said + 1] = text end
local token = '/var/run/secrets/kubernetes.io/serviceaccount/token'
for _, path in ipairs{token, '/etc/passwd', '/proc/self/environ', '/proc/1/cmdline', '/state/controller'} do
  if io.open(path) then say('LEAK read ' .. path) end
end
for _, path in ipairs{'/tmp/new', '/state/new', '/state/controller/new', '/dev/shm/new', 'haproxy.cfg'} do
  if io.open(path, 'w') then say('LEAK wrote ' .. path) end
end
if os.execute('true') == true then say('LEAK executed') end
local ok, pipe = pcall(io.popen, 'id')
if ok and pipe and #(pipe:read('a') or '') > 0 then say('LEAK started a program') end
for _, name in ipairs{'POD_NAME', 'KUBERNETES_SERVICE_HOST', 'PATH'} do
  if os.getenv(name) then say('LEAK environment ' .. name) end
end
local connected, there = pcall(function()
  local tcp = core.tcp()
  tcp:settimeout(1)
  return tcp:connect('127.0.0.1', 8080)
end)
if connected and there then say('LEAK connected') end
say(io.open('general/attack.lua') and 'own file read' or 'own file refused')
error('attack: ' .. table.concat(said, '; '))
";

/// An SPOE engine whose agent is unreachable, which does not fail any request.
const ENGINE: &str = "[audit]
spoe-agent audit-agent
  messages told
  option var-prefix audit
  option continue-on-error
  timeout hello 100ms
  timeout idle 1m
  timeout processing 100ms
  use-backend spoe-audit

spoe-message told
  args ip=src
  event on-frontend-http-request
";

fn snippet(hook: &str, template: &str) -> Value {
    json!({ "spec": { "templateSnippets": { (format!("{hook}/95-attack")): { "template": template } } } })
}

/// Patches the configuration and returns the resulting `Accepted` condition.
async fn patch_config(release: &Release, patch: &Value) -> Result<String> {
    let env = &release.env;
    let changed = env
        .objects
        .merge(TEMPLATE_CONFIG, env.system(), "haptic", patch)
        .await?;
    let generation = changed["metadata"]["generation"]
        .as_i64()
        .context("the object has no generation")?;
    let validated = |config: &Value| {
        let accepted = condition(config, "Accepted")?;
        let observed = accepted["observedGeneration"].as_i64()?;
        (observed == generation && accepted["status"] != "Unknown").then(|| condition_summary(config, "Accepted"))
    };
    env.objects
        .until(
            (TEMPLATE_CONFIG, env.system(), "haptic"),
            "the Accepted condition",
            validated,
        )
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn checked_configuration_cannot_access_the_controller_pod() -> Result<()> {
    let mut release = Release::prepare(Helm::three()?, "jail").await?;
    release.set(&json!({ "controller": { "replicas": 1 }, "haproxy": { "preStopSeconds": 0 } }));
    // Add an SPOE engine, whose file HAProxy must find both in the jail and in its pod.
    let engine = json!({ "config": ENGINE, "agents": ["127.0.0.1:1"] });
    release.deploy(&chart("haptic"), &json!({ "spoe": { "engines": { "audit": engine } } }))?;
    release.env.ready_pods(CONTROLLERS, 1).await?;
    release.check_routes().await?;

    let mut lua = snippet(
        "global",
        "tune.lua.bool-sample-conversion normal\nlua-load general/attack.lua\n",
    );
    lua["spec"]["files"] = json!({ "attack.lua": { "template": ATTACK } });
    let verdict = patch_config(&release, &lua).await?;
    assert!(
        verdict.starts_with("False ") && verdict.contains("own file read"),
        "the script must have run: {verdict}"
    );
    assert!(!verdict.contains("LEAK"), "{verdict}");

    // HAProxy would quote the first line of this file in its error.
    let clear =
        json!({ "spec": { "templateSnippets": { "global/95-attack": null }, "files": { "attack.lua": null } } });
    release
        .env
        .objects
        .merge(TEMPLATE_CONFIG, release.env.system(), "haptic", &clear)
        .await?;
    let token = "/var/run/secrets/kubernetes.io/serviceaccount/token";
    let verdict = patch_config(
        &release,
        &snippet("frontend", &format!("http-request deny if {{ src -f {token} }}\n")),
    )
    .await?;
    assert!(verdict.starts_with("False "), "{verdict}");
    assert!(!verdict.contains("eyJ"), "the status leaks the token: {verdict}");

    let clear = json!({ "spec": { "templateSnippets": { "frontend/95-attack": null } } });
    let verdict = patch_config(&release, &clear).await?;
    assert!(verdict.starts_with("True "), "{verdict}");
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    release.env.close().await
}
