//! Compares route changes of HTTPRoutes on one Gateway with those of Ingresses, and counts the work of each change.

use std::{
    collections::BTreeSet,
    fmt::Write as _,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use anyhow::{Context as _, Result, ensure};

use super::{HTTP, HapticProcess, backend, is_served};
use crate::{
    Subject, cluster,
    stats::{self, Samples},
};

const CHANGES: usize = 30;
/// Longer than the debounce interval, so that each change is processed at once.
const CHANGE_GAP: Duration = Duration::from_millis(250);
const GATEWAY_PORT: u16 = HTTP + 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Ingress,
    HttpRoute,
}

/// The samples of one kind of change, and the most work that one of them took.
#[derive(Default)]
struct Changes {
    latency: Samples,
    units: u64,
    statuses: usize,
}

pub(crate) fn measure(subject: &Subject) -> Result<()> {
    let port = backend()?.port();
    let ingresses = run(subject, Kind::Ingress, subject.routes, port)?;
    run(subject, Kind::HttpRoute, subject.routes / 10, port)?;
    let routes = run(subject, Kind::HttpRoute, subject.routes, port)?;
    for ((name, ingress), route) in ["new", "changed"].into_iter().zip(ingresses).zip(routes) {
        let ratio = route.latency.median().div_duration_f64(ingress.latency.median());
        stats::print(&format!("{name} HTTPRoute against {name} Ingress"), &format!("{ratio:.2}×"), "2×");
    }
    Ok(())
}

/// Adds routes to Services that had none, and changes the host name of each.
fn run(subject: &Subject, kind: Kind, count: usize, backend_port: u16) -> Result<[Changes; 2]> {
    let directory = tempfile::Builder::new().prefix("hb").tempdir_in("/tmp")?;
    let (root, state) = (directory.path().join("m"), directory.path().join("s"));
    write_manifests(&root, kind, count, backend_port)?;
    let haptic = HapticProcess::start(subject, &root, &state)?;
    haptic.wait_for_reconciliation("reload")?;
    let statuses = state.join("status/statuses");
    while kind == Kind::HttpRoute && status_files(&statuses).len() < count {
        wait_until_quiet(&haptic);
    }
    let frontend = SocketAddr::from(([127, 9, 0, 9], if kind == Kind::Ingress { HTTP } else { GATEWAY_PORT }));
    let mut results = [Changes::default(), Changes::default()];
    for number in count..count + CHANGES {
        for (changes, prefix) in results.iter_mut().zip(["app", "moved"]) {
            let (host, before) = (format!("{prefix}-{number}.example"), status_files(&statuses));
            wait_until_quiet(&haptic);
            fs::write(root.join(format!("route-{number}.yaml")), manifest(kind, number, &host))?;
            let line = haptic.wait_for_reconciliation("runtime")?;
            ensure!(is_served(frontend, &host), "{host} is acknowledged but not served");
            let total = line["total_ms"].as_f64().context("the log line has no total_ms")?;
            changes.latency.push(Duration::from_secs_f64(total / 1e3));
            changes.units = changes.units.max(line["units_rendered"].as_u64().context("no units_rendered")?);
            wait_until_quiet(&haptic);
            changes.statuses = changes.statuses.max(status_files(&statuses).difference(&before).count());
        }
    }
    haptic.stop()?;
    for (name, changes) in ["new", "changed"].into_iter().zip(&results) {
        changes.latency.print(&format!("{name} {kind:?} among {count}: store event to acknowledged"), "");
        stats::print(
            "  most units rendered / statuses written",
            &format!("{} / {}", changes.units, changes.statuses),
            "",
        );
    }
    Ok(results)
}

/// Waits until haptic has logged nothing for [`CHANGE_GAP`].
fn wait_until_quiet(haptic: &HapticProcess) {
    while haptic.lines.recv_timeout(CHANGE_GAP).is_ok() {}
}

fn write_manifests(root: &Path, kind: Kind, count: usize, backend_port: u16) -> Result<()> {
    fs::create_dir(root)?;
    let mut config = cluster::config(HTTP, false);
    if kind == Kind::HttpRoute {
        config = config.replace("}]\n  extraContext", "}, {name: gateway, bundled: true}]\n  extraContext");
        let _ = write!(
            config,
            "---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {{name: haptic}}
spec: {{controllerName: haptic.rs/gateway}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: edge, namespace: bench}}
spec: {{gatewayClassName: haptic, listeners: [{{name: http, protocol: HTTP, port: {GATEWAY_PORT}}}]}}
"
        );
    }
    cluster::write(root, 0, backend_port, &config)?;
    for numbers in (0..count + CHANGES).collect::<Vec<_>>().chunks(1_000) {
        let mut text = String::new();
        for &number in numbers {
            let _ = write!(
                text,
                "---\n{}---\n{}",
                cluster::service(number),
                cluster::slice(number, "127.9.0.1", backend_port)
            );
            if number < count {
                let _ = write!(text, "---\n{}", manifest(kind, number, &format!("app-{number}.example")));
            }
        }
        fs::write(root.join(format!("objects-{}.yaml", numbers[0])), text)?;
    }
    Ok(())
}

fn manifest(kind: Kind, number: usize, host: &str) -> String {
    if kind == Kind::Ingress {
        return cluster::ingress(number).replace(&format!("app-{number}.example"), host);
    }
    // As in a cluster, a change of the specification changes the generation and with it the status.
    let generation = host.len();
    format!(
        "apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: app-{number}, namespace: bench, generation: {generation}, labels: {{app: app-{number}, tier: front}}}}
spec:
  parentRefs: [{{name: edge}}]
  hostnames: [{host}]
  rules: [{{matches: [{{path: {{type: PathPrefix, value: /}}}}], backendRefs: [{{name: app-{number}, port: 80}}]}}]
"
    )
}

/// Lists the files below a directory with their modification times.
fn status_files(directory: &Path) -> BTreeSet<(PathBuf, SystemTime)> {
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => files.append(&mut status_files(&entry.path())),
            metadata => {
                files.extend(metadata.and_then(|metadata| metadata.modified()).map(|time| (entry.path(), time)));
            }
        }
    }
    files
}
