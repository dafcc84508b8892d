//! Reaches a pod's loopback ports through `kubectl port-forward`, as an operator would.

use std::{
    io::{BufRead as _, BufReader},
    net::SocketAddr,
    process::{Child, Stdio},
    thread,
};

use anyhow::{Context as _, Result};

use crate::cluster::Cluster;

/// A running `kubectl port-forward`. It stops on drop.
pub struct PortForward {
    kubectl: Child,
    address: SocketAddr,
}

// === impl PortForward ===

impl PortForward {
    pub(super) async fn open(cluster: &Cluster, namespace: &str, pod: &str, port: u16) -> Result<Self> {
        let mut command = cluster.kubectl_command();
        command.args([
            "port-forward",
            "--namespace",
            namespace,
            &format!("pod/{pod}"),
            &format!(":{port}"),
        ]);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut kubectl = command.spawn().context("start kubectl port-forward")?;
        let mut lines = BufReader::new(kubectl.stdout.take().context("kubectl has no stdout")?).lines();
        let reader = tokio::task::spawn_blocking(move || {
            let address = lines
                .by_ref()
                .map_while(Result::ok)
                .find_map(|line| line.strip_prefix("Forwarding from ")?.split(' ').next()?.parse().ok());
            // Drain the remaining output.
            thread::spawn(move || lines.for_each(drop));
            address
        });
        let address = reader.await.context("read kubectl's output")?;
        let Some(address) = address else {
            let _ = kubectl.kill();
            let _ = kubectl.wait();
            anyhow::bail!("kubectl port-forward to pod {pod} did not start");
        };
        Ok(Self { kubectl, address })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for PortForward {
    fn drop(&mut self) {
        let _ = self.kubectl.kill();
        let _ = self.kubectl.wait();
    }
}
