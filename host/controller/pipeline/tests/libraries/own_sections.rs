//! Main templates with ordinary HAProxy sections.

use std::collections::BTreeSet;

use haptic_haproxy::plan::{Baseline, Inventory, diff, server_changes};
use haptic_model::{MinorVersion, ProxyMode, Rendered, Verdict};
use haptic_render::{Memo, Renderer};
use serde_json::json;

use super::{Fixture, LOADER, findings, text};

const PODS: &str = r#"{{ service_servers("shop/web", 80) }}"#;

fn own(template: &str) -> Fixture {
    let mut fixture = Fixture::with_library("service-servers");
    let import = r#"{% from "service-servers" import service_servers +%}"#;
    fixture.0["haproxyConfig"]["template"] = format!("{import}{template}\n").into();
    fixture
}

/// Returns a Service with these pods. Pod 9 is terminating.
fn pods(numbers: &[u8]) -> String {
    let endpoint = |number: &u8| {
        let conditions = json!({ "ready": *number != 9, "terminating": *number == 9 });
        json!({ "addresses": [format!("10.0.0.{number}")], "conditions": conditions, "targetRef": { "name": format!("p{number}") } })
    };
    let metadata = json!({ "namespace": "shop", "name": "web", "labels": { "kubernetes.io/service-name": "web" } });
    let endpoints: Vec<_> = numbers.iter().map(endpoint).collect();
    let slice =
        json!({ "metadata": metadata, "addressType": "IPv4", "ports": [{ "port": 8080 }], "endpoints": endpoints });
    json!({ "services": [{ "metadata": metadata, "spec": { "ports": [{ "port": 80 }] } }], "endpointslices": [slice] })
        .to_string()
}

fn verdict(old: &Rendered, next: &Rendered) -> Verdict {
    let baseline = Baseline {
        plan: Some(&old.plan),
        haproxy: MinorVersion::new(3, 4),
        inventory: &Inventory::default(),
        pending_deletes: &BTreeSet::new(),
        reload_pending: false,
        pending: None,
    };
    diff(&next.plan, &next.files, &baseline).verdict
}

fn failure(fixture: &Fixture) -> String {
    fixture
        .renderer()
        .render(&fixture.inputs(&pods(&[1])), &mut Memo::default())
        .unwrap_err()
        .to_string()
}

#[test]
fn endpoints_change_at_run_time_unless_their_order_matters() {
    for (lines, expected) in [
        (
            "balance leastconn # note\ndefault-server check # note",
            Verdict::Runtime,
        ),
        ("balance first", Verdict::Runtime),
        (
            "balance uri\nhash-type consistent\nserver sorry 10.0.1.1:80 backup",
            Verdict::Runtime,
        ),
        ("default-server backup\noption allbackups", Verdict::Runtime),
        (
            "default-server send-proxy-v2 set-proxy-v2-tlv-fmt(0xE1) blue",
            Verdict::Runtime,
        ),
        ("default-server backup", Verdict::Reload),
        ("default-server maxconn \"${LIMIT}\"", Verdict::Reload),
        ("balance uri", Verdict::Reload),
        (
            "balance uri\nhash-type consistent\ndefault-server hash-key id",
            Verdict::Reload,
        ),
        (
            "balance uri\nhash-type consistent\nserver plain 10.0.1.1:80",
            Verdict::Reload,
        ),
        (".if defined(A)\nbalance uri\n.endif", Verdict::Reload),
    ] {
        let fixture = own(&format!("listen app\n{lines}\n{PODS}\nbackend other"));
        assert_eq!(
            verdict(&fixture.render(&pods(&[2, 3])), &fixture.render(&pods(&[1, 3]))),
            expected,
            "{lines}"
        );
    }
}

#[test]
fn the_first_and_the_last_server_need_no_reload() {
    let fixture = own(&format!(
        "backend app\n{PODS}\n\nbackend other\n{{{{ backend('declared') }}}}"
    ));
    let renderer = fixture.renderer();
    let mut memo = Memo::default();
    let mut previous = fixture.render(&pods(&[]));
    for numbers in [&[1][..], &[1, 2], &[]] {
        let next = renderer.render(&fixture.inputs(&pods(numbers)), &mut memo).unwrap();
        assert_eq!(next.plan, fixture.render(&pods(numbers)).plan);
        assert_eq!(verdict(&previous, &next), Verdict::Runtime, "{numbers:?}");
        assert_eq!(
            server_changes(Some(&previous.plan), &next.plan)["app"].len(),
            numbers.len()
        );
        previous = next;
    }
}

#[test]
fn a_written_server_inherits_and_drains() {
    let extra = "{{ server('x', '::1', 80) }} weight 3 # note";
    let rendered = own(&format!(
        "defaults\ndefault-server weight 7\nbackend app\n{PODS}\n{extra}\nbackend off\n# {PODS}"
    ))
    .render(&pods(&[1, 1, 9]));
    let servers: Vec<_> = rendered.plan.backends["app"]
        .servers
        .iter()
        .map(|server| (&*server.name, server.weight, server.disabled))
        .collect();
    assert_eq!(servers, [("p1", 7, false), ("p9", 7, true), ("x", 3, false)]);
    assert_eq!(text(&rendered, "haproxy.cfg").matches("server p1 ").count(), 1);
}

#[test]
fn a_backend_inherits_tcp_unless_it_needs_http() {
    for (frontend, call, mode) in [
        ("default_backend app", "{{ backend('app') }}", ProxyMode::Tcp),
        (
            "use_backend %[dst_port]",
            "{{ backend('app', from='d') }}",
            ProxyMode::Tcp,
        ),
        (
            "default_backend app",
            "{{ backend('app', mode='http') }}",
            ProxyMode::Http,
        ),
        (
            "default_backend app",
            "{% call backend('app') %}http-request deny{% endcall %}",
            ProxyMode::Http,
        ),
        (
            "mode http\ndefault_backend app",
            "{{ backend('app', from='d') }}",
            ProxyMode::Http,
        ),
        (
            "mode http\nuse_backend %[path]",
            "{{ backend('app') }}",
            ProxyMode::Http,
        ),
    ] {
        let rendered = own(&format!(
            "defaults d\nfrontend f\n{frontend}\n{call}\n\ndefaults\nmode http"
        ))
        .render("{}");
        assert_eq!(rendered.plan.backends["app"].mode, mode, "{frontend} {call}");
    }
}

#[test]
fn only_a_constant_address_is_bound_without_a_call() {
    let units = "{{ render_each('unit', resources.services.list()) }}";
    let fixture = own(&format!(
        "frontend f\nbind *:80,[::1]:81 name a\nbind \":${{PORT-82}}\"\n{units}"
    ));
    let fixture = fixture.snippet(
        "unit",
        "frontend tenant\n{{ bind('tenant', item.spec.ports[0].port) }}\n",
    );
    let rendered = fixture.render(&pods(&[]));
    assert_eq!(
        rendered
            .plan
            .binds
            .iter()
            .map(|bind| (&*bind.frontend, bind.port))
            .collect::<Vec<_>>(),
        [("f", 80), ("f", 81)]
    );
    assert!(findings(&rendered)[0].contains("port 80 is already taken"));
    for fixture in [
        own("frontend f\nbind :{{ resources.services.list()[0].spec.ports[0].port }}"),
        own(units).snippet("unit", "frontend tenant\nbind :80\n"),
    ] {
        assert!(failure(&fixture).contains("must be written with bind("));
    }
}

#[test]
fn a_cycle_of_hooks_is_named() {
    let fixture = own("{{ hook('a') }}")
        .snippet("a/1", "{{ hook('b') }}")
        .snippet("b/1", "{{ hook('a', variables={}) }}");
    assert!(failure(&fixture).contains(": a/1 → b/1 → a/1"), "{}", failure(&fixture));
}

#[test]
fn long_chains_compile_or_get_an_error() {
    for (start, link, end) in [
        ("{% if a %}", "{% elif a %}", "{% endif %}"),
        ("{{ a", " ~ a", " }}"),
        ("{{ a", ".a", " }}"),
        ("{{ a", "|d(1, 2)", " }}"),
        ("{{ a", "[0]", " }}"),
        ("{{ ", "not ", "a }}"),
        ("{{ ", "a if a else ", "a }}"),
    ] {
        for (count, is_valid) in [(2_000, true), (100_000, false)] {
            let candidate = own(&[start, &link.repeat(count), end].concat()).candidate();
            let compiled = Renderer::compile(candidate.templates.clone(), LOADER.load(&candidate).set.unwrap());
            assert_eq!(compiled.is_ok(), is_valid, "{count} times {link}");
        }
    }
}
