//! Kinds with `lenientAdmission`.

use super::*;

/// The unit of `web` fails once a Service `rival` exists.
const UNIT: &str = "{% if item.spec.reason %}{{ warn('bad', reason=item.spec.reason, severity='error') }}{% endif %}
{% if item.metadata.name == 'web' and resources.services.get_single('shop', 'rival') %}{{ fail('lost') }}{% endif %}
{% if item.metadata.name == 'first' %}{{ warn('new', reason='AdmittedWithErrors') }}{% endif %}
listen {{ item.metadata.name }}
  http-request {{ item.spec.action }}
";

fn fixture() -> Fixture {
    Fixture::from_config(
        compiled_from(TEMPLATE, UNIT, &[service("web", "deny")]),
        FakeApiServer::default(),
        &[],
    )
}

fn lenient(object: &Value) -> Proposal {
    let lenient = LenientAdmission {
        warn_reasons: vec!["NoParent".to_owned()],
    };
    Proposal {
        lenient: Some(lenient),
        ..write(object)
    }
}

fn reporting(name: &str, reason: &str) -> Value {
    with(service(name, "deny"), "/spec/reason", reason)
}

#[test]
#[ignore = "make test"]
fn only_errors_of_the_object_itself_deny_it() {
    let fixture = fixture();
    let early = fixture.review_one(lenient(&reporting("early", "NoParent")));
    assert_eq!(
        allowed(&early).iter().map(Finding::reason).collect::<Vec<_>>(),
        ["NoParent"]
    );
    let rival = fixture.review_one(lenient(&service("rival", "deny")));
    assert_eq!(
        allowed(&rival)[0].object,
        Some(ObjectRef::new("Service", "shop", "web"))
    );
    denied(&fixture.review_one(lenient(&reporting("bad", "InvalidValue"))));
    denied(&fixture.review_one(lenient(&service("bad", "nonsense"))));
}

#[test]
#[ignore = "make test"]
fn leniency_does_not_extend_to_the_other_writes_of_a_batch() {
    let decisions = fixture().review(&[
        lenient(&reporting("early", "NoParent")),
        lenient(&reporting("bad", "InvalidValue")),
        write(&reporting("strict", "NoParent")),
        write(&service("rival", "deny")),
    ]);
    assert_eq!(allowed(&decisions[0]).len(), 1);
    for decision in &decisions[1..] {
        denied(decision);
    }
}

#[test]
#[ignore = "make test"]
fn templates_can_have_an_object_admitted_with_its_errors() {
    let first = reporting("first", "InvalidValue");
    let fixture = fixture();
    let decisions = fixture.review(&[lenient(&first), lenient(&reporting("bad", "InvalidValue"))]);
    assert!(
        allowed(&decisions[0])
            .iter()
            .any(|warning| warning.reason() == "InvalidValue")
    );
    denied(&decisions[1]);
    denied(&fixture.review_one(write(&first)));
}
