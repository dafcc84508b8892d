//! Measures the memory that a render keeps per route. It runs in its own process, because it reads the resident size.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, fs, sync::Arc};

use haptic_api as api;
use haptic_model::{MinorVersion, SourceLocation, traits::NoPlugins};
use haptic_render::{Inputs, Memo, Quarantined, RawText, Renderer, Template, TemplateSet, UnitFailure, WriteAccess};
use haptic_store::{RawChange, RawObject, Store, WatchedResource};
use serde_json::{Value, json};

const ROUTES: usize = 4_000;

/// The object, two units and the output take 5.6 KB on x86-64 with glibc, including allocator overhead.
const MAX_BYTES: usize = 6_500;

/// Two units per route, which read, emit and declare about as much as those of an Ingress.
const SNIPPETS: [(&str, &str); 4] = [
    (
        "units/1",
        "{{ render_each('route', resources.routes.select('spec.class', ['haptic'])) }}",
    ),
    ("units/2", "{{ render_each('sharing', resources.routes.list()) }}"),
    (
        "route",
        "{% set namespace, name = item.metadata.namespace, item.metadata.name %}\
         {% set policy = collected('policies', namespace, 'route', name) | first | default('none') %}\
         {% call backend(namespace ~ '_' ~ name) %}\
           {% for address in resources.routes.get_single(namespace, name).spec.addresses %}\
             {{ server(name ~ '-' ~ loop.index, address, 80, check=true, inter='5s') }}\
           {% endfor %}\
         {% endcall %}\
         {{ map_entry('routes.map', key=item.spec.host, value=policy, backends=[namespace ~ '_' ~ name]) }}\
         {{ emit('paths', key=item.spec.host.split('.'), value={'namespace': namespace, 'name': name, 'paths': [['/']]}) }}",
    ),
    (
        "sharing",
        "{% if collected('paths', item.spec.host.split('.')) | length > 1 %}{{ warn('shared') }}{% endif %}",
    ),
];

#[test]
fn a_route_takes_a_few_kilobytes() {
    let renderer = renderer();
    let render = |routes: usize| {
        let resource = api::WatchedResource {
            api_version: Some("v1".to_owned()),
            resources: "routes".to_owned(),
            kind: Some("Route".to_owned()),
            ..api::WatchedResource::default()
        };
        let mut store = Store::new(vec![WatchedResource::new("routes", &resource, &[]).unwrap()]);
        for number in 0..routes {
            let namespace = format!("team-{}", number % 100);
            let source = SourceLocation {
                file: "".into(),
                line: 0,
                column: 0,
            };
            let object = RawObject::new(&route(&namespace, number), &namespace, source).unwrap();
            store.sync(&[RawChange::Upsert(Arc::new(object))]);
        }
        let snapshot = store.snapshot();
        let haproxy = MinorVersion::new(3, 4);
        let mut memo = Memo::default();
        let output = renderer
            .render(
                &Inputs {
                    snapshot,
                    quarantined: Quarantined::default(),
                    haproxy,
                },
                &mut memo,
            )
            .unwrap();
        assert_eq!(
            (output.plan.backends.len(), output.units, &*output.findings),
            (routes, 2 * routes, &[][..])
        );
        (store, memo, output)
    };
    let _warm = render(100);
    let before = resident_bytes();
    let _kept = render(ROUTES);
    let each = resident_bytes().saturating_sub(before) / ROUTES;
    assert!(each > 0 && each <= MAX_BYTES, "{each} bytes per route");
}

fn renderer() -> Renderer {
    let template = |name: &str, source: &str| Template {
        name: name.into(),
        source: source.into(),
    };
    let set = TemplateSet {
        config: template("main", "global\n{{ hook('units') }}"),
        snippets: SNIPPETS
            .into_iter()
            .map(|(name, source)| (name.to_owned(), template(name, source)))
            .collect(),
        maps: BTreeMap::new(),
        files: BTreeMap::new(),
        certificates: BTreeMap::new(),
        crt_lists: BTreeMap::new(),
        extra_context: json!({}),
        tracer: None,
        write_access: WriteAccess::default(),
        raw_text: RawText::Refused,
        unit_failure: UnitFailure::LeaveOut,
        line_breaks: haptic_render::LineBreaks::Kept,
    };
    Renderer::compile(set, Arc::new(NoPlugins)).unwrap()
}

fn route(namespace: &str, number: usize) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Route",
        "metadata": {
            "namespace": namespace, "name": format!("route-{number}"), "creationTimestamp": "2026-01-02T03:04:05Z",
            "uid": format!("6f1c54a8-0000-4000-9000-{number:012}"),
        },
        "spec": { "class": "haptic", "host": format!("route-{number}.example"), "addresses": ["10.0.0.1", "10.0.0.2", "10.0.0.3"] },
    })
}

fn resident_bytes() -> usize {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<usize>().unwrap() * 1024
}
