#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use haptic_config::ConfigObjects;
use haptic_pipeline::{
    load_gate::ConfigValidator,
    testing::{passing_gate, raw},
};
use haptic_plugin_host::PluginSet;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{scatter::scatter, *};
use crate::{
    bus::EventBus,
    events::{Event, EventKind},
};

fn request(spec: Value) -> Arc<ConfigValidationRequest> {
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "default", "name": "test" }, "spec": spec,
    });
    let candidate = ConfigObjects::select([raw(&config)]).candidate().unwrap();
    let plugins = Arc::new(PluginSet::new(Vec::new()).unwrap());
    ConfigValidationRequest::new(&passing_gate(), candidate, plugins, Cancellation::new())
}

/// Returns a valid configuration with one test, which expects `pattern` in haproxy.cfg.
fn expecting(pattern: &str) -> Value {
    let assertion = json!({ "type": "contains", "target": "haproxy.cfg", "pattern": pattern });
    json!({
        "watchedResources": { "services": { "apiVersion": "v1", "resources": "services" } },
        "haproxyConfig": { "template": "global\n" },
        "validationTests": { "first": { "assertions": [assertion] } },
    })
}

/// Returns a bus that has not started, as in Stage 2, with these validators.
fn bus_with(validators: impl IntoIterator<Item = ConfigValidator>) -> Arc<EventBus> {
    let bus = EventBus::new();
    for validator in validators {
        tokio::spawn(validators::subscribe(validator, &bus));
    }
    bus
}

#[tokio::test]
async fn all_four_validators_respond_to_one_request_before_the_bus_starts() {
    let bus = bus_with(ConfigValidator::ALL);
    let mut events = bus.observe("test", &EventKind::ALL);
    bus.publish(Event::IndexSynchronized {
        correlation: bus.correlate(),
    });
    assert!(scatter(&request(expecting("global")), &bus).await.is_ok());

    let Some(Event::ConfigValidationRequest { correlation: own, .. }) = events.try_next() else {
        panic!("no request")
    };
    let mut responded = Vec::new();
    while let Some(event) = events.try_next() {
        let Event::ConfigValidationResponse {
            correlation,
            validator,
            findings,
        } = event
        else {
            panic!("other events must stay buffered until the start: {event:?}")
        };
        assert_eq!((correlation, findings.len()), (own, 0));
        responded.push(validator);
    }
    responded.sort();
    assert_eq!(responded, ConfigValidator::ALL);
    assert!(!bus.depths().contains_key("LoadGate"), "the requester has unsubscribed");
}

#[tokio::test]
async fn one_attempt_reports_the_findings_of_several_validators() {
    let mut spec = expecting("global");
    spec["haproxyConfig"]["template"] = "{{ broken".into();
    spec["watchedResources"] =
        json!({ "services": { "apiVersion": "v1", "resources": "services", "indexBy": ["a["] } });
    let rejection = scatter(&request(spec), &bus_with(ConfigValidator::ALL))
        .await
        .err()
        .unwrap();
    let [template, jsonpath] = &rejection.findings[..] else {
        panic!("{rejection:?}")
    };
    assert!(template.to_string().contains("haproxyConfig"), "{template}");
    assert!(jsonpath.to_string().contains("a["), "{jsonpath}");
    assert!(!rejection.may_pass_later);
}

#[tokio::test]
async fn concurrent_requests_get_their_own_responses() {
    let bus = bus_with(ConfigValidator::ALL);
    let good = request(expecting("global"));
    let bad = request(expecting("absent"));
    let (good, bad) = tokio::join!(scatter(&good, &bus), scatter(&bad, &bus));
    assert!(good.is_ok());
    let findings = bad.err().unwrap().findings;
    assert!(
        findings.len() == 1 && findings[0].message.contains("first"),
        "{findings:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn timeout_names_the_unresponsive_validator() {
    for silent in ConfigValidator::ALL {
        let bus = bus_with(
            ConfigValidator::ALL
                .into_iter()
                .filter(|validator| *validator != silent),
        );
        let request = request(expecting("global"));
        let started = Instant::now();
        let rejection = scatter(&request, &bus).await.err().unwrap();

        let mut limit = Duration::from_mins(1);
        if silent == ConfigValidator::ValidationTests {
            limit += request.candidate.settings.check_budget.time;
        }
        assert_eq!(started.elapsed().as_secs(), limit.as_secs());
        let [finding] = &rejection.findings[..] else {
            panic!("{rejection:?}")
        };
        let expected = format!(
            "the validator {} did not respond within {} s",
            silent.name(),
            limit.as_secs()
        );
        assert!(
            finding.message.contains(&expected) && finding.hint.is_some(),
            "{finding}"
        );
        assert!(rejection.may_pass_later && request.is_cancelled());
    }
}

#[tokio::test]
async fn closed_bus_rejects_candidate() {
    let bus = bus_with(ConfigValidator::ALL);
    bus.close();
    let rejection = scatter(&request(expecting("global")), &bus).await.err().unwrap();
    assert!(
        rejection.may_pass_later && rejection.findings.len() == 4,
        "{rejection:?}"
    );
}
