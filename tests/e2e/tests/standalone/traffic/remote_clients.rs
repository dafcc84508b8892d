//! HAProxy 3.5 treats a client differently if it is not local, so these requests come from another network namespace.

use std::process::Command;

use anyhow::{Result, ensure};
use haptic_e2e::{Haptic, Shop, builds};
use serde_json::json;

/// The variable that marks the test's process in its own network namespace.
const IN_NAMESPACE: &str = "HAPTIC_TEST_IN_NAMESPACE";
const SERVER: &str = "198.51.100.1";
/// Runs its arguments in a further namespace, which a pair of interfaces connects to this one.
const CLIENT: &str = r#"exec 3</proc/self/ns/net && exec unshare --net sh -c '
    ip link add client up type veth peer name server netns /proc/self/fd/3 &&
    ip address add 198.51.100.2/24 dev client &&
    nsenter --net=/proc/self/fd/3 sh -c "ip address add 198.51.100.1/24 dev server && ip link set server up" &&
    exec "$@"' sh "$@""#;

#[test]
#[ignore = "make test-proxy"]
fn a_remote_client_keeps_its_headers_with_underscores() -> Result<()> {
    if std::env::var_os(IN_NAMESPACE).is_some() {
        return tokio::runtime::Runtime::new()?.block_on(request_from_another_namespace());
    }

    let mut command = Command::new("unshare");
    command.args((!rustix::process::geteuid().is_root()).then_some("--map-root-user"));
    command.args(["--net", "sh", "-c", r#"ip link set lo up && exec "$@""#, "sh"]);
    command.arg(std::env::current_exe()?).env(IN_NAMESPACE, "1");
    command.args(["--ignored", "a_remote_client_keeps_its_headers_with_underscores"]);
    let output = command.output()?;

    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    ensure!(text.contains("ok. 1 passed"), "{text}");
    Ok(())
}

async fn request_from_another_namespace() -> Result<()> {
    let shop = Shop::open().await?;
    let rule =
        "http-request return status 200 content-type text/plain lf-string %[src],%[req.hdr(api_key)] if { path /key }";
    shop.configure(&json!({ "bind_address": "0.0.0.0" }))?;
    shop.edit(
        haptic_e2e::CONFIG,
        "  templateSnippets:\n",
        &format!("  templateSnippets:\n    frontend/01-key:\n      template: \"{rule}\"\n"),
    )?;
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;

    let url = format!("http://{SERVER}:{}/key", shop.http().port());
    let mut client = tokio::process::Command::new("sh");
    client.args(["-c", CLIENT, "sh", "curl", "--silent", "--show-error", "--noproxy", "*"]);
    let output = client.args(["--header", "api_key: 1", &url]).output().await?;

    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(String::from_utf8_lossy(&output.stdout), "198.51.100.2,1", "{errors}");
    Ok(())
}
