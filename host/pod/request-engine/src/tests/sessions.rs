use route_model::{Check, OuterPolicy};
use serde_json::json;

use super::*;

const OWN: &str = "__Host-haptic-0123abcd-0=own";
const OTHER: &str = "__Secure-haptic-456789ef-0=other";

fn login(id: &str) -> Vec<Check> {
    vec![Check {
        id: id.repeat(16),
        name: "oidc".to_owned(),
        ..Check::default()
    }]
}

/// Returns the result of a login that admits the request.
fn admission(response: Vec<Field>) -> CheckResult {
    let request = HeaderEdits {
        removed: vec![b"x-haptic-sessions".to_vec()],
        added: Vec::new(),
    };
    let response = HeaderEdits {
        removed: Vec::new(),
        added: response,
    };
    CheckResult::Continue {
        request,
        response,
        target: TargetEdit::default(),
    }
}

fn request_edits(world: &mut TestEnvironment, target: &Target) -> HeaderEdits {
    let request = format!("GET /\ncookie: cart=7; {OWN}\ncookie: {OTHER};haptic-theme=dark\n");
    match world.decide(target, &request).unwrap().action {
        Action::Forward(forward) => forward.headers,
        _ => panic!("the request was not forwarded"),
    }
}

#[test]
fn each_login_gets_all_sessions_and_the_backend_none() {
    let mut target = Target {
        checks: login("a"),
        ..Target::new("web")
    };
    target.enclose(&[OuterPolicy {
        checks: login("b"),
        ..OuterPolicy::default()
    }]);
    let results = [admission(Vec::new()), admission(Vec::new())];
    let mut world = TestEnvironment {
        check_results: results.into(),
        ..TestEnvironment::default()
    };
    assert_eq!(
        request_edits(&mut world, &target).added,
        [field("cookie", "cart=7; haptic-theme=dark")]
    );
    let sessions = field("x-haptic-sessions", &format!("{OWN}; {OTHER}"));
    assert!(world.check_headers.len() == 2 && world.check_headers.iter().all(|headers| headers.contains(&sessions)));
}

#[test]
fn a_route_without_a_login_loses_sessions_only_with_a_cookie_domain() {
    let world = &mut TestEnvironment::default();
    let target = Target::new("web");
    assert!(request_edits(world, &target).is_empty());

    world.hides_sessions = true;
    let edits = request_edits(world, &target);
    assert_eq!(edits.added, [field("cookie", "cart=7; haptic-theme=dark")]);
    assert_eq!(edits.removed, [&b"cookie"[..]]);
}

#[test]
fn no_edit_of_the_response_removes_the_cookies_of_a_login() {
    let cookie = field("set-cookie", OWN);
    let block = json!({ "response": [["set", "Set-Cookie", "region=eu"], ["set", "Cache-Control", "public"]] });
    let target: Target = serde_json::from_value(json!({ "backend": "web", "policy": { "server": block } })).unwrap();
    let target = Target {
        checks: login("a"),
        ..target
    };
    let redirect = CheckResult::Respond {
        status: 303,
        headers: vec![cookie.clone()],
        body: Vec::new(),
        has_failed: false,
    };
    for result in [redirect, admission(vec![cookie.clone()])] {
        let mut world = TestEnvironment {
            check_results: [result].into(),
            ..TestEnvironment::default()
        };
        let decision = world.decide(&target, "GET /").unwrap();
        let edits = match &decision.action {
            Action::Reply(reply) => decision.response.edits_of_reply(reply),
            _ => decision.response.fixed_edits().unwrap(),
        };
        assert_eq!(
            edits.added,
            [
                field("set-cookie", "region=eu"),
                cookie.clone(),
                field("cache-control", "no-store")
            ]
        );
    }
}
