//! The password socket and the list of own ports, as HAProxy's Lua sees them.

use std::{fs, os::unix::fs::PermissionsExt as _, time::Duration};

use haptic_haproxy::process::MAX_SOCKET_PATH;
use haptic_model::FileKind;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
};

use crate::common::{Pod, Set, VERSIONS, until};

/// The hash of `secret`.
const BCRYPT: &str = "$2y$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";

/// Responds to the host `ports` with the ports, and takes any other host as a password.
const LUA: &str = r#"
local address, ports = os.getenv("HAPTIC_PASSWORD_SOCKET"), os.getenv("HAPTIC_OWN_PORTS")
local function verify(txn, password)
  if not address then return "unset" end
  local socket = core.tcp()
  if not socket:connect(address) then return "unreachable" end
  socket:send("shop " .. txn.sc:hex("HASH") .. " " .. txn.sc:hex(password) .. "\n")
  local line = socket:receive("*l")
  socket:close()
  return line or "unreachable"
end
core.register_action("respond", { "http-req" }, function(txn)
  local host = txn.sf:req_hdr("host")
  txn:set_var("txn.response", host == "ports" and ports or verify(txn, host))
end)
"#;

fn set(pod: &Pod, global: &str, frontend: &str) -> Set {
    let config = format!(
        "global\n  default-path config\n.if version_atleast(3.1)\n  tune.lua.bool-sample-conversion normal\n.endif\n  \
         lua-load-per-thread respond.lua\n{global}\n\
         userlist people\n.if !defined(HAPTIC_PASSWORD_SOCKET)\n  user ann password '{BCRYPT}'\n.endif\n\
         frontend http\n  mode http\n  timeout client 10s\n  bind 127.0.0.1:{}\n{frontend}\n  http-request lua.respond\n  \
         http-request return status 200 content-type text/plain lf-string %[var(txn.response)]\n",
        pod.http_port
    );
    let files = Set { files: Vec::new() }.with("haproxy.cfg", FileKind::Config, config);
    files.with("respond.lua", FileKind::General, LUA.replace("HASH", BCRYPT))
}

/// Waits for a response, because the old worker may still accept a connection just after a reload.
async fn expect(pod: &Pod, host: &str, response: &str) {
    until(&format!("`{response}` for {host}"), async || {
        pod.get(host).await == response
    })
    .await;
}

#[tokio::test]
#[ignore = "make test"]
async fn lua_verifies_passwords_at_the_longest_path_and_after_an_agent_restart() {
    for version in VERSIONS {
        let prefix = "h".repeat(MAX_SOCKET_PATH - "/tmp/123456/r/worker.sock".len());
        let directory = tempfile::Builder::new()
            .prefix(&prefix)
            .rand_bytes(6)
            .tempdir_in("/tmp")
            .unwrap();
        let mut pod = Pod::stopped_in(version, Duration::ZERO, directory);
        pod.open(None).await;
        pod.reload(&set(&pod, "", "")).await;
        assert_eq!(
            [pod.get("secret").await, pod.get("wrong").await],
            ["valid", "invalid"],
            "{version}"
        );
        let socket = pod.path("r/verify.sock");
        assert_eq!(fs::metadata(&socket).unwrap().permissions().mode() & 0o777, 0o600);

        let worker = pod.state().await.haproxy.unwrap().worker;
        pod.close().await;
        expect(&pod, "secret", "unreachable").await;
        pod.open(None).await;
        assert_eq!(pod.get("secret").await, "valid", "{version}");
        assert_eq!(
            pod.state().await.haproxy.unwrap().worker,
            worker,
            "{version}: adoption needs no reload"
        );

        fs::remove_file(&socket).unwrap();
        pod.reload(&set(&pod, "# changed", "")).await;
        assert_eq!(
            pod.get("secret").await,
            "valid",
            "{version}: a reload restores the socket"
        );
    }
}

#[tokio::test]
#[ignore = "make test"]
async fn the_password_socket_is_unset_where_haproxy_cannot_rely_on_it() {
    for version in VERSIONS {
        let mut pod = Pod::new(version).await;
        pod.reload(&set(&pod, "", "")).await;
        pod.reload(&set(&pod, &format!("  uid {}", rustix::process::getuid().as_raw()), ""))
            .await;
        expect(&pod, "secret", "unset").await;
        pod.reload(&set(&pod, "", "")).await;
        expect(&pod, "secret", "valid").await;

        pod.close().await;
        pod.configure = |config| config.verify_passwords = false;
        pod.open(None).await;
        expect(&pod, "secret", "unset").await;
    }
}

#[tokio::test]
#[ignore = "make test"]
async fn own_ports_follow_the_binds_and_the_agent() {
    for version in VERSIONS {
        let mut pod = Pod::stopped(version, Duration::ZERO);
        pod.configure = |config| config.own_ports = [1, 2].into();
        pod.open(None).await;
        let http = pod.http_port;
        let other = pod.https_port;
        pod.reload(&set(&pod, "", &format!("  bind ipv4@127.0.0.1:{other}")))
            .await;
        assert_eq!(
            pod.get("ports").await,
            format!("1|2|{}|{}", http.min(other), http.max(other)),
            "{version}"
        );
        pod.reload(&set(&pod, "", "")).await;
        expect(&pod, "ports", &format!("1|2|{http}")).await;

        pod.close().await;
        pod.configure = |config| config.own_ports = [3].into();
        pod.open(None).await;
        expect(&pod, "ports", &format!("3|{http}")).await;
    }
}

async fn connect(pod: &Pod) -> UnixStream {
    UnixStream::connect(pod.path("r/verify.sock")).await.unwrap()
}

async fn exchange(pod: &Pod, request: &str) -> String {
    let mut stream = connect(pod).await;
    let mut response = [0; 16];
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.shutdown().await.unwrap();
    let length = stream.read(&mut response).await.unwrap();
    String::from_utf8(response[..length].to_vec()).unwrap()
}

#[tokio::test]
#[ignore = "make test"]
async fn malformed_requests_are_invalid_and_idle_clients_lock_nobody_out() {
    let mut pod = Pod::new("3.4").await;
    pod.reload(&set(&pod, "", "")).await;
    let line = |hash: &str, password: &str| format!("shop {} {}\n", hex::encode(hash), hex::encode(password));
    let good = line(BCRYPT, "secret");
    for request in [
        line("$5$rounds=1000$salt$oacEarljCLl1hnwSHaKByNaFLSC8faCZtGSPISXgwZ.", ""),
        line(
            "$5$rounds=1000$salt$q99pH5uojcmjkTFrfVhD5joFA78htSZnARnT9278mG1",
            &"a".repeat(256),
        ),
        good.to_uppercase(),
    ] {
        assert_eq!(exchange(&pod, &request).await, "valid\n", "{request}");
    }
    for request in [
        // The password matches, but is too long.
        line(
            "$5$rounds=1000$salt$7aIG0vExupb671VI7Yz/1WZLgyd3f8fW2ApnfIz5Lk9",
            &"a".repeat(257),
        ),
        // bcrypt repeats its key, so it would accept this password.
        line(BCRYPT, "secret\0secret"),
        line(&BCRYPT.replace("$04$", "$31$"), "secret"),
        line("", ""),
        good.replace("shop", ""),
        good.replace('\n', ""),
        good.replace('\n', "0\n"),
        good.replace('\n', " 00\n"),
        "a".repeat(5000),
    ] {
        assert_eq!(exchange(&pod, &request).await, "invalid\n", "{request}");
    }

    let mut idle = Vec::new();
    for _ in 0..256 {
        idle.push(connect(&pod).await);
        // The server runs on this thread, and its backlog may be shorter.
        tokio::task::yield_now().await;
    }
    assert_eq!(exchange(&pod, &good).await, "valid\n");
    let mut response = String::new();
    idle[0].read_to_string(&mut response).await.unwrap();
    assert_eq!(response, "busy\n");
}
