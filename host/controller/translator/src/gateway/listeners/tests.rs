use crate::{
    gateway::{claims, class, ports, services, tests},
    stages::UnitItem,
    translation::{Result, Translation, testing::Translated},
};
use serde_json::{Value, json};

/// Runs a stage, and adds what it has emitted to the results of later lookups.
fn run<I: UnitItem>(world: &mut Value, function: fn(&mut Translation, I) -> Result<()>, item: &Value) -> Translated {
    let translated = tests::run(function, item, world);
    translated.publish(world);
    translated
}

fn object(name: &str, spec: &Value) -> Value {
    json!({ "metadata": { "namespace": "edge", "name": name }, "spec": spec })
}

/// Returns a world with the Gateway `edge/main`, which has port 80 and admits ListenerSets.
fn with_gateway(addresses: &[&str]) -> Value {
    let mut world = json!({});
    let addresses: Vec<_> = addresses.iter().map(|value| json!({ "value": value })).collect();
    let spec = json!({
        "gatewayClassName": "haptic", "addresses": addresses, "allowedListeners": { "namespaces": { "from": "All" } },
        "listeners": [{ "name": "http", "protocol": "HTTP", "port": 80 }],
    });
    run(&mut world, class::accept, &object("haptic", &json!({})));
    run(&mut world, claims::claim_for_gateway, &object("main", &spec));
    world
}

#[test]
fn assigning_ports_reads_as_much_for_any_number_of_listener_sets() {
    let lookups = |sets: usize| {
        let mut world = with_gateway(&[]);
        for number in 0..sets {
            let listener =
                json!({ "name": "http", "protocol": "HTTP", "port": 81, "hostname": format!("{number}.test") });
            let spec = json!({ "parentRef": { "name": "main" }, "listeners": [listener] });
            run(&mut world, claims::claim_for_set, &object(&number.to_string(), &spec));
        }
        // A render returns each key once.
        world["keys _gateway-set-port-requests"]
            .as_array_mut()
            .expect("the sets have emitted keys")
            .dedup();

        // Reading any request but the oldest fails the unit.
        for prefix in ["", " edge/main", " edge/main 81"] {
            let requests = world[format!("collected _gateway-set-port-requests{prefix}")].as_array_mut();
            requests.expect("the sets have emitted requests")[1..].fill(json!("unreadable"));
        }

        let ports = run(&mut world, ports::bind_own, &Value::Null);
        assert_eq!(ports.emitted("gateway-bindings").len(), 2);
        ports.lookups
    };
    assert_eq!(lookups(1), lookups(50));
}

#[test]
fn assigning_pod_ports_reads_only_the_services_of_gateways() {
    let mut world = with_gateway(&[]);
    world["setting gateway_ports"] = json!({ "first": 9000, "count": 2 });
    for (name, target) in [("gw-deleted", 9000), ("web", 9001)] {
        let service = object(name, &json!({ "ports": [{ "port": 80, "targetPort": target }] }));
        run(&mut world, services::publish_existing, &service);
    }

    let ports = run(&mut world, ports::bind_pod, &Value::Null);

    assert_eq!(ports.emitted("gateway-bindings")[0]["bind_port"], 9001);
    assert!(!ports.lookups.iter().any(|lookup| lookup.starts_with("object")));
}

#[test]
fn a_port_is_bound_on_one_address_of_each_family() {
    for (second, expected) in [("2001:db8::1", json!("2001:db8::1")), ("192.0.2.2", Value::Null)] {
        let ports = run(&mut with_gateway(&["192.0.2.1", second]), ports::bind_own, &Value::Null);
        assert_eq!(ports.emitted("gateway-bindings")[0]["second_address"], expected);
    }
}

#[test]
fn a_class_reports_a_supported_version_only_from_the_crds() {
    for (version, expected) in [
        (None, "Unknown"),
        (Some("v1.6.3"), "True"),
        (Some("v1.7.0"), "True"),
        (Some("v1.60.0"), "False"),
    ] {
        let mut world = json!({});
        if let Some(version) = version {
            world["object customresourcedefinitions gateways.gateway.networking.k8s.io metadata"] =
                json!({ "annotations": { "gateway.networking.k8s.io/bundle-version": version } });
        }

        let class = run(&mut world, class::accept, &object("haptic", &json!({})));
        assert_eq!(class.status("rendered")["conditions"][1]["status"], expected);
    }
}
