//! A violation that comes from an endpoint costs no other server.

use super::*;

const FORBIDDEN_ADDRESS: Rule = Rule {
    path: CONFIG_PATH,
    find: |line| Vec::from_iter(line.find("203.0.113.")),
};

fn slice(service: &str, addresses: &[&str]) -> Value {
    let endpoints: Vec<_> = addresses
        .iter()
        .map(|address| json!({ "addresses": [address] }))
        .collect();
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": { "name": service, "namespace": "shop", "labels": { "kubernetes.io/service-name": service } },
        "ports": [{ "name": "http", "port": 80 }], "endpoints": endpoints,
    })
}

fn own_configuration() -> Installation {
    let template = "{% from \"service-servers\" import service_servers %}\ndefaults\n  mode http\n\
        backend web\n  {{ service_servers(\"shop/web\", 80) }}\nbackend api\n  {{ service_servers(\"shop/api\", 80) }}\n";
    let libraries = [json!({ "name": "service-servers", "bundled": true })];
    let fixture = Fixture(json!({ "libraryRefs": libraries, "haproxyConfig": { "template": template } }));
    Installation::with_rule(&fixture, FORBIDDEN_ADDRESS)
}

fn one_ingress() -> Installation {
    let installation = Installation::new(FORBIDDEN_ADDRESS);
    let mut object = ingress("shop", "/", &[]);
    let mut api = object["spec"]["rules"][0].clone();
    api["host"] = "api.test".into();
    api["http"]["paths"][0]["backend"]["service"]["name"] = "api".into();
    object["spec"]["rules"].as_array_mut().unwrap().push(api);
    installation.apply([object]);
    installation
}

#[test]
fn a_rejected_endpoint_is_skipped_while_the_others_keep_changing() {
    for installation in [own_configuration(), one_ingress()] {
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": { "name": "api", "namespace": "shop" },
            "spec": { "ports": [{ "name": "http", "port": 80 }] },
        });
        installation.apply([service, slice("web", &["10.0.0.1"])]);

        for (api, web) in [
            (&["10.0.1.1"][..], "10.0.0.1"),
            (&["10.0.1.1", "203.0.113.1"], "10.0.0.2"),
            (&["203.0.113.1"], "10.0.0.3"),
            (&["10.0.1.2"], "10.0.0.4"),
        ] {
            installation.apply([slice("api", api), slice("web", &[web])]);
            let output = installation.execute();
            let config = text(&output.rendered, CONFIG_PATH);
            for address in api.iter().chain([&web]) {
                assert_eq!(
                    config.contains(&format!(" {address}:80")),
                    address.starts_with("10."),
                    "{address}"
                );
            }

            let errors = output.findings_with_rejections();
            let errors = errors.iter().filter(|finding| finding.severity == Severity::Error);
            assert_eq!(
                errors.count(),
                usize::from(api.contains(&"203.0.113.1")),
                "{:#?}",
                output.findings
            );
        }
    }
}
