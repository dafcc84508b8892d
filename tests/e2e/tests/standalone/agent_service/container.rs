//! Runs the agent as in a container: PID 1, non-root, no capabilities, a read-only root file system and one writable
//! directory.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Echo, binary, eventually, get};
use rustix::process::Signal;

use super::pod::{Pod, signal};

/// A script that sets up the container inside new namespaces and becomes its PID 1. `$1` is the pod's directory, `$2`
/// is haptic, `$3` is haproxy, and the rest are haptic's arguments.
///
/// When run as root, it switches to an unprivileged user. It makes the HAProxy build readable for that user at its
/// original path, because the build refers to its loader by absolute path. Any other user is already unprivileged and
/// is root only inside the namespace.
const CONTAINER: &str = r#"
set -e
pod=$1 haptic=$2 haproxy=$3
shift 3
touch "$pod/haptic"
mount --bind "$haptic" "$pod/haptic"
mkdir "$pod/data"
mount -t tmpfs -o mode=0700 tmpfs "$pod/data"
become=""
if [ "$ORDINARY" = yes ]; then
    # The links to the declared programs may be in the directory that a mount below hides.
    cp -RP "${PATH%%:*}" "$pod/programs"
    PATH=$pod/programs:$PATH
    chown 65534:65534 "$pod/data"
    become="setpriv --reuid 65534 --regid 65534 --clear-groups --inh-caps=-all --bounding-set=-all"
    if ! $become test -x "$haproxy"; then
        build=${haproxy%/*}
        mkdir "$pod/build"
        mount --bind "$build" "$pod/build"
        top=${build#/}
        mount -t tmpfs -o mode=0755 tmpfs "/${top%%/*}"
        mkdir -p "$build"
        mount --bind "$pod/build" "$build"
    fi
fi
mount -o remount,bind,ro /
exec $become "$pod/haptic" "$@"
"#;

fn container(pod: &Pod) -> Result<Command> {
    // The unprivileged user reads the binaries and certificates from this directory.
    fs::set_permissions(pod.directory(), fs::Permissions::from_mode(0o755))
        .context("make the pod's directory readable")?;
    let root = rustix::process::geteuid().is_root();
    let mut command = Command::new("unshare");
    if !root {
        command.args(["--user", "--map-root-user"]);
    }
    // Killing this command kills PID 1, and with it every process in the namespace.
    command.args([
        "--mount",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
        "--",
        "sh",
        "-c",
        CONTAINER,
        "sh",
    ]);
    command.env("ORDINARY", if root { "yes" } else { "no" });
    let haproxy = fs::canonicalize(&pod.haproxy.path).context("find HAProxy")?;
    command
        .arg(pod.directory())
        .arg(binary())
        .arg(&haproxy)
        .args(pod.arguments(&haproxy));
    Ok(command)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn runs_as_pid_1_in_a_read_only_container_and_reaps_orphans() -> Result<()> {
    let mut pod = Pod::prepare()?;
    pod.run(container(&pod)?)?;
    pod.wait_until_alive().await;
    let _echo = Echo::start("web-1", pod.backend()).await?;
    let applied = pod.apply(&pod.config(pod.backend())).await?;
    ensure!(applied.ok, "the apply failed: {applied:?}");
    ensure!(
        get(pod.traffic(), "shop", "/").await?.served_by() == Some("web-1"),
        "the request did not reach the backend"
    );

    // The process tree: unshare → PID 1 → agent → HAProxy master → worker.
    let first = only_child(pod.pid())?;
    let agent = only_child(first)?;
    let master = only_child(agent)?;
    let worker = only_child(master)?;
    ensure!(inner_pid(first)? == Some(1), "haptic must be PID 1 in the container");
    if rustix::process::geteuid().is_root() {
        let status = fs::read_to_string(format!("/proc/{agent}/status"))?;
        ensure!(
            status.contains("Uid:\t65534\t65534\t65534\t65534"),
            "the agent must run as an unprivileged user: {status}"
        );
        ensure!(
            status.contains("CapEff:\t0000000000000000"),
            "the agent must have no capabilities: {status}"
        );
    }
    let mounts = fs::read_to_string(format!("/proc/{agent}/mountinfo"))?;
    let root = mounts
        .lines()
        .find(|line| line.split(' ').nth(4) == Some("/"))
        .context("no root mount found")?;
    ensure!(
        root.split(' ')
            .nth(5)
            .is_some_and(|options| options.split(',').any(|word| word == "ro")),
        "{root}"
    );

    let killed = pod.client().serving().await?.worker;
    signal(master, Signal::KILL)?;
    eventually("the master and worker to be reaped", async || {
        let gone = |pid: i32| !Path::new(&format!("/proc/{pid}")).exists();
        (gone(master) && gone(worker)).then_some(())
    })
    .await;
    eventually("HAProxy to serve again", async || {
        get(pod.traffic(), "shop", "/").await.ok()?.served_by().map(|_| ())
    })
    .await;
    ensure!(only_child(first)? == agent, "the agent must keep running");
    // The next agent would reload a worker that is not in the record, which closes idle connections.
    eventually("the agent to record the new worker", async || {
        let worker = pod.client().serving().await.ok()?.worker;
        (worker.is_some() && worker != killed).then_some(())
    })
    .await;

    let mut kept = haptic_e2e::Connection::open(pod.traffic()).await?;
    let request = "GET / HTTP/1.1\r\nHost: shop\r\n\r\n";
    kept.request(request).await?;
    signal(agent, Signal::KILL)?;
    eventually("a new agent", async || {
        pod.log().into_iter().find(|line| line.contains("adopted a running"))
    })
    .await;
    pod.wait_until_alive().await;
    ensure!(
        kept.request(request).await?.status == 200,
        "a crash of the agent must not end connections"
    );
    drop(kept);

    // The stop signal of the official HAProxy image. PID 1 ignores a signal that it does not handle.
    signal(first, Signal::USR1)?;
    let status = pod.wait_for_exit().await;
    ensure!(
        status.code() == Some(0),
        "PID 1 must exit with the agent's exit code: {status}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn pid_1_exits_with_the_status_of_the_agent() -> Result<()> {
    let mut pod = Pod::prepare()?;
    pod.run(container(&pod)?)?;
    pod.wait_until_alive().await;
    let first = only_child(pod.pid())?;
    let mut agent = 0;
    // A crash loop must reach Kubernetes.
    for _ in 0..4 {
        agent = eventually("the next agent", async || {
            only_child(first).ok().filter(|next| *next != agent)
        })
        .await;
        signal(agent, Signal::KILL)?;
    }
    let status = pod.wait_for_exit().await;
    ensure!(
        status.code() == Some(128 + 9),
        "PID 1 must report that the agent was killed: {status}"
    );

    let mut wrong = Pod::prepare()?;
    fs::write(wrong.volume.path("tls.key"), "no key")?;
    wrong.run(container(&wrong)?)?;
    let status = wrong.wait_for_exit().await;
    ensure!(status.code() == Some(2), "{status}");
    ensure!(
        wrong.log().iter().any(|line| line.contains("tls.key")),
        "{:?}",
        wrong.log()
    );
    Ok(())
}

/// Returns the only child of `parent`. Zombies count as children.
fn only_child(parent: i32) -> Result<i32> {
    let mut children = Vec::new();
    for entry in fs::read_dir("/proc").context("list processes")? {
        let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse::<i32>().ok()) else {
            continue;
        };
        // The process may have exited since it was listed.
        let Ok(stat) = fs::read_to_string(format!("/proc/{pid}/stat")) else {
            continue;
        };
        let ppid = stat
            .rsplit_once(") ")
            .and_then(|(_, rest)| rest.split(' ').nth(1)?.parse::<i32>().ok());
        if ppid == Some(parent) {
            children.push(pid);
        }
    }
    ensure!(
        children.len() == 1,
        "expected one child of process {parent}, found {children:?}"
    );
    Ok(children[0])
}

/// Returns the PID of a process inside its own namespace.
fn inner_pid(pid: i32) -> Result<Option<u32>> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).context("read a process's status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
    Ok(line.and_then(|pids| pids.split_whitespace().last()?.parse().ok()))
}
