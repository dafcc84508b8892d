//! Compares a cold render and a start with those of another binary. Each binary uses its own libraries.
//!
//! The time of a render is that of `haptic render`, minus that of the same command while no Ingress has haptic's class.

use std::{
    env,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::{
    Subject, cluster,
    stats::{self, Samples},
};

pub(crate) const ROUTES: usize = 20_000;
const ROUNDS: usize = 3;
const CONFIG: &str = "apiVersion: haptic.rs/v1alpha1\nkind: HAProxyTemplateConfig\nmetadata: {name: bench}\n\
    spec: {libraryRefs: [{name: base, bundled: true}, {name: ssl, bundled: true}, {name: ingress, bundled: true}, \
    {name: annotations, bundled: true}]}\n";
const ANNOTATIONS: &str = "annotations: {haptic.rs/max-body-size: 8m, haptic.rs/response-timeout: 120s, \
    haptic.rs/allow-list: '10.0.0.0/8,127.0.0.0/8', haptic.rs/https-redirect: 'false'}, labels:";

#[derive(Default)]
struct Timings {
    render: Samples,
    first_start: Samples,
    start: Samples,
}

pub(crate) fn measure(subject: &Subject) -> Result<()> {
    let baseline = env::var_os("HAPTIC_BASELINE_BIN").map(PathBuf::from).context("HAPTIC_BASELINE_BIN is not set")?;
    let served = manifests(subject.routes, "haptic.rs/ingress")?;
    let (unserved, small) = (manifests(subject.routes, "example.com/other")?, manifests(3, "haptic.rs/ingress")?);
    let mut timings = [Timings::default(), Timings::default()];
    for _ in 0..ROUNDS {
        for (binary, timings) in [&baseline, &subject.haptic].into_iter().zip(&mut timings) {
            let cache = tempfile::tempdir()?;
            let render = |manifests: &TempDir, routes| render(binary, subject, manifests.path(), cache.path(), routes);
            timings.first_start.push(render(&small, 3)?);
            timings.start.push(render(&small, 3)?);
            timings.render.push(render(&served, subject.routes)?.saturating_sub(render(&unserved, 0)?));
        }
    }
    let [old, new] = timings;
    for (label, old, new, target) in [
        ("cold render, a third annotated", old.render, new.render, "0.5×"),
        ("load and render of 3 routes, empty plugin cache", old.first_start, new.first_start, ""),
        ("load and render of 3 routes", old.start, new.start, ""),
    ] {
        old.print(&format!("{label}: baseline"), "");
        new.print(label, "");
        stats::print("  ratio", &format!("{:.2}×", new.median().div_duration_f64(old.median())), target);
    }
    Ok(())
}

fn manifests(routes: usize, controller: &str) -> Result<TempDir> {
    let directory = tempfile::tempdir()?;
    let class = "apiVersion: networking.k8s.io/v1\nkind: IngressClass\nmetadata: {name: haptic}";
    fs::write(
        directory.path().join("config.yaml"),
        format!("{CONFIG}---\n{class}\nspec: {{controller: {controller}}}\n"),
    )?;
    for (file, numbers) in (0..routes).collect::<Vec<_>>().chunks(1_000).enumerate() {
        let mut text = String::new();
        for &number in numbers {
            let ingress =
                cluster::ingress(number).replace("labels:", if number % 3 == 0 { ANNOTATIONS } else { "labels:" });
            write!(
                text,
                "---\n{ingress}---\n{}---\n{}",
                cluster::service(number),
                cluster::slice(number, "127.9.0.1", 8080)
            )?;
        }
        fs::write(directory.path().join(format!("objects-{file}.yaml")), text)?;
    }
    Ok(directory)
}

fn render(binary: &Path, subject: &Subject, manifests: &Path, cache: &Path, routes: usize) -> Result<Duration> {
    let mut command = Command::new(binary);
    command.args(["render", "--file", "maps/path-prefix.map", "--haproxy"]).arg(&subject.haproxy.path);
    command.arg("--standalone").arg(manifests).env("XDG_CACHE_HOME", cache);
    let start = Instant::now();
    let output = command.output().with_context(|| format!("running {}", binary.display()))?;
    let elapsed = start.elapsed();
    let map = String::from_utf8_lossy(&output.stdout);
    ensure!(
        output.status.success()
            && map.lines().count() == routes
            && map.matches("10.0.0.0/8").count() == routes.div_ceil(3),
        "{} has not rendered the routes: {}",
        binary.display(),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(elapsed)
}
