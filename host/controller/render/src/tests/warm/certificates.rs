//! Tests that patched certificates and crt-lists match a cold render, and that a change leaves the rest shared.

use std::sync::{Arc, LazyLock};

use haptic_model::{MinorVersion, Rendered, count_hashed_bytes};
use haptic_store::Store;
use proptest::{collection::vec, option, prelude::*};
use serde_json::{Value, json};

use super::{both, put};
use crate::{
    Inputs, Memo, Quarantined,
    tests::{fixture::Fixture, tls::pair},
};

static PAIRS: LazyLock<[(String, String); 2]> = LazyLock::new(|| [pair("a.example"), pair("b.example")]);

const SITE: &str =
    "{{ crt_list_entry('list', certificate(item.file, item.crt, item.key), sni=item.hosts, options=item.options) }}";

fn fixture() -> Fixture {
    Fixture::new(
        "global\n{{ hook('units') }}",
        &[
            ("units/10", "{{ render_each('site', resources.things.list()) }}"),
            ("site", SITE),
        ],
    )
}

fn site(number: usize, file: usize, version: usize, hosts: &[usize], options: &str) -> Value {
    let (crt, key) = &PAIRS[version];
    let hosts: Vec<_> = hosts.iter().map(|host| format!("h{host}.example")).collect();
    json!({
        "apiVersion": "v1", "kind": "Thing",
        "metadata": { "name": format!("s{number}"), "namespace": "n", "creationTimestamp": format!("202{}-01-01T00:00:00Z", 9 - number % 3) },
        "file": format!("f{file}.pem"), "crt": crt, "key": key, "hosts": hosts, "options": options,
    })
}

fn inputs(store: &Store) -> Inputs {
    Inputs {
        snapshot: store.snapshot(),
        quarantined: Quarantined::default(),
        haproxy: MinorVersion::new(3, 4),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: proptest::test_runner::RngSeed::Fixed(24), ..ProptestConfig::default() })]

    #[test]
    fn patched_certificates_match_a_cold_render(
        steps in vec(vec((0..5_usize, option::weighted(0.8, (0..7_usize, 0..8_usize, vec(0..24_usize, 1..3), 0..5_usize))), 1..3), 4..14),
    ) {
        let fixture = fixture();
        let renderer = fixture.renderer();
        let mut store = Store::new(fixture.resources.clone());
        let mut memo = Memo::default();
        let mut sites = vec![None; 5];
        for edits in steps {
            for (number, edit) in edits {
                sites[number] = edit.map(|(file, version, hosts, options)| {
                    site(number, file, usize::from(version == 0), &hosts, if options == 0 { "alpn h2" } else { "" })
                });
            }
            put(&mut store, "things", &sites.iter().flatten().cloned().collect::<Vec<_>>());
            both(&renderer, &inputs(&store), &mut memo);
        }
    }
}

/// Returns the number of file records that a render did not take over from the previous one.
fn rebuilt(before: &Rendered, after: &Rendered) -> usize {
    let is_shared = |path, record| {
        before
            .plan
            .files
            .get(path)
            .is_some_and(|earlier| Arc::ptr_eq(earlier, record))
    };
    after
        .plan
        .files
        .iter()
        .filter(|(path, record)| !is_shared(*path, *record))
        .count()
}

#[test]
fn a_change_rebuilds_the_same_files_at_any_size() {
    for size in [10, 100] {
        let fixture = fixture();
        let renderer = fixture.renderer();
        let mut store = Store::new(fixture.resources.clone());
        let mut memo = Memo::default();
        let mut sites: Vec<_> = (0..size).map(|number| site(number, number, 0, &[number], "")).collect();
        let mut render = |sites: &[Value]| {
            put(&mut store, "things", sites);
            (
                renderer.render(&inputs(&store), &mut memo).unwrap(),
                memo.hits_and_misses().1,
            )
        };
        let (first, _) = render(&sites);
        sites.push(site(size, size, 0, &[size], ""));
        let (added, units) = render(&sites);
        assert_eq!(
            (rebuilt(&first, &added), units),
            (2, 1),
            "the certificate and the list, among {size}"
        );
        sites[3] = site(3, 3, 1, &[3], "");
        let (renewed, units) = render(&sites);
        assert_eq!(
            (rebuilt(&added, &renewed), units),
            (1, 1),
            "the certificate, among {size}"
        );
        sites.remove(5);
        let (removed, units) = render(&sites);
        assert_eq!((rebuilt(&renewed, &removed), units), (1, 0), "the list, among {size}");
    }
}

#[test]
fn a_renewal_hashes_nothing_of_other_certificates() {
    let hashed = |size: usize| {
        let fixture = fixture();
        let renderer = fixture.renderer();
        let mut store = Store::new(fixture.resources.clone());
        let mut memo = Memo::default();
        let mut sites: Vec<_> = (0..size).map(|number| site(number, number, 0, &[number], "")).collect();
        let mut render = |sites: &[Value]| {
            put(&mut store, "things", sites);
            count_hashed_bytes(|| renderer.render(&inputs(&store), &mut memo).unwrap()).1
        };
        render(&sites);
        let unchanged = render(&sites);
        sites[3] = site(3, 3, 1, &[3], "");
        (unchanged, render(&sites))
    };
    assert_eq!(hashed(110), hashed(220));
}

#[test]
fn a_change_to_large_files_matches_a_cold_render_and_hashes_little_of_them() {
    const UNIT: &str = "{% set name = item.metadata.name %}{% for number in range(100) %}\
        {{ map_entry('m.map', key=name ~ '-' ~ number, value='v' * 200) }}{% endfor %}\
        {% call backend(name) %}{{ server('s', '10.0.0.1', (item.options | length) + 1) }}{% endcall %}";
    let core: String = (0..20_000)
        .map(|number| format!("# comment number {number} of a long configuration\n"))
        .collect();
    let main = format!("global\n{core}{{{{ render_each('site', resources.things.list()) }}}}");
    let fixture = Fixture::new(&main, &[("site", UNIT)]);
    let renderer = fixture.renderer();
    let mut store = Store::new(fixture.resources.clone());
    let mut memo = Memo::default();
    let mut sites: Vec<_> = (0..60).map(|number| site(number, 0, 0, &[], "")).collect();
    put(&mut store, "things", &sites);
    renderer.render(&inputs(&store), &mut memo).unwrap();
    sites.push(site(100, 0, 0, &[], ""));
    sites[50] = site(50, 0, 0, &[], "another port");
    sites.remove(30);
    put(&mut store, "things", &sites);
    let (rendered, hashed) = count_hashed_bytes(|| renderer.render(&inputs(&store), &mut memo).unwrap());
    let smaller = rendered.files.values().map(|file| file.content.len()).min().unwrap();
    assert!(smaller > 800_000 && hashed < smaller / 2, "{hashed} of {smaller} bytes");
    both(&renderer, &inputs(&store), &mut memo);
}

#[test]
fn units_cannot_take_a_file_from_the_configuration() {
    let fixture = Fixture::new(
        "global\n# {{ file('page', 'own') }}\n{{ render_each('site', resources.things.list()) }}",
        &[("site", "{% set _ = file('page', item.options) %}")],
    );
    let mut store = Store::new(fixture.resources.clone());
    // The second site is the older one.
    put(
        &mut store,
        "things",
        &[site(0, 0, 0, &[], "own"), site(1, 0, 0, &[], "theirs")],
    );
    let rendered = fixture
        .renderer()
        .render(&inputs(&store), &mut Memo::default())
        .unwrap();
    assert_eq!(rendered.files["general/page"].content, "own");
    assert_eq!(rendered.findings.len(), 1, "{:?}", rendered.findings);
}
