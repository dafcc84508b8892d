//! Measures rendering in isolation, in this process.

use std::{collections::BTreeMap, fs, path::Path, sync::Arc, time::Instant};

use anyhow::{Context as _, Result, anyhow};
use haptic_api as api;
use haptic_plugin_host::{PluginHost, PluginSet, PluginUse};
use haptic_render::{Inputs, Memo, Quarantined, RawText, Renderer, Template, TemplateSet};
use haptic_store::{DirectorySource, Store, WatchedResource};

use crate::{Subject, cluster, plugins::plugin, stats::Samples};

const COLD: usize = 9;
const WARM: usize = 40;

pub(crate) fn measure(subject: &Subject) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let root = directory.path();
    cluster::write(root, subject.routes, 8080, &cluster::config(8080, false))?;
    let (set, resources) = libraries(&root.join("libraries"))?;
    let plugin = plugin(subject, &PluginHost::new(None)?, "routes", serde_json::json!({}))?;
    let plugins = PluginSet::new(vec![PluginUse { plugin, validators: Vec::new() }])?;
    let renderer = Renderer::compile(set, Arc::new(plugins)).map_err(|findings| anyhow!("{findings:?}"))?;
    let mut source = DirectorySource::open([root.to_owned()])?;
    let mut store = Store::new(resources);
    store.sync(&source.scan().changes);
    let inputs = |store: &Store| Inputs {
        snapshot: store.snapshot(),
        quarantined: Quarantined::default(),
        haproxy: subject.haproxy.minor,
    };

    let mut cold = Samples::default();
    for _ in 0..COLD {
        let start = Instant::now();
        let rendered = renderer.render(&inputs(&store), &mut Memo::default())?;
        cold.push(start.elapsed());
        anyhow::ensure!(rendered.plan.backends.len() == subject.routes, "expected one backend per Ingress");
    }
    cold.print("cold render, all Ingresses", "");
    let each = cold.median() / u32::try_from(subject.routes.max(1))?;
    crate::stats::print("cold render, per Ingress", &crate::stats::format_duration(each), "40 µs");

    let mut memo = Memo::default();
    renderer.render(&inputs(&store), &mut memo)?;
    let mut warm = Samples::default();
    for round in 0..WARM {
        let number = round % cluster::SEPARATE_SLICES.min(subject.routes);
        let changed = cluster::slice(number, &format!("127.9.1.{}", round + 1), 8080);
        fs::write(cluster::slice_file(root, number), changed)?;
        store.sync(&source.scan().changes);
        let now = inputs(&store);
        let start = Instant::now();
        renderer.render(&now, &mut memo)?;
        warm.push(start.elapsed());
        let (_, rendered) = memo.hits_and_misses();
        anyhow::ensure!(rendered == 1, "expected one unit to be rendered again, got {rendered}");
    }
    warm.print("render after one endpoint changed", "1 ms");

    let mut added = Samples::default();
    for number in subject.routes..subject.routes + WARM {
        let (service, slice) = (cluster::service(number), cluster::slice(number, "127.9.0.1", 8080));
        fs::write(root.join(format!("added-{number}.yaml")), format!("{service}---\n{slice}"))?;
        store.sync(&source.scan().changes);
        renderer.render(&inputs(&store), &mut memo)?;
        fs::write(root.join(format!("route-{number}.yaml")), cluster::ingress(number))?;
        store.sync(&source.scan().changes);
        let now = inputs(&store);
        let start = Instant::now();
        let rendered = renderer.render(&now, &mut memo)?;
        added.push(start.elapsed());
        anyhow::ensure!(rendered.plan.backends.len() == number + 1, "the new Ingress has no backend");
        let (_, rendered) = memo.hits_and_misses();
        anyhow::ensure!(rendered == 2, "expected the Ingress and its check for shared hosts, got {rendered}");
    }
    added.print("render after an Ingress was added", "");
    Ok(())
}

fn libraries(directory: &Path) -> Result<(TemplateSet, Vec<WatchedResource>)> {
    let mut snippets = BTreeMap::new();
    let mut resources = Vec::new();
    let mut extra = serde_json::Map::new();
    let mut config = None;
    let template = |name: String, text: &str| Template { name: name.into(), source: text.into() };
    for name in ["base", "ssl", "ingress"] {
        let path = directory.join(format!("{name}.yaml"));
        let text = fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
        let library: api::HAProxyTemplateLibrary = serde_norway::from_str(&text)?;
        let spec = library.spec;
        config = spec.haproxy_config.map(|main| template(name.to_owned(), &main.template)).or(config);
        for (snippet, text) in spec.template_snippets {
            snippets.insert(snippet.clone(), template(snippet, &text.template));
        }
        for (resource, watched) in spec.watched_resources {
            let resource = WatchedResource::new(&resource, &watched, &[]);
            resources.push(resource.map_err(|findings| anyhow!("{findings:?}"))?);
        }
        extra.extend(spec.extra_context);
    }
    let set = TemplateSet {
        config: config.context("no library defines the main template")?,
        snippets,
        maps: BTreeMap::new(),
        files: BTreeMap::new(),
        certificates: BTreeMap::new(),
        crt_lists: BTreeMap::new(),
        extra_context: serde_json::Value::Object(extra),
        tracer: None,
        write_access: haptic_render::WriteAccess::default(),
        raw_text: RawText::Refused,
        unit_failure: haptic_render::UnitFailure::LeaveOut,
    };
    Ok((set, resources))
}
