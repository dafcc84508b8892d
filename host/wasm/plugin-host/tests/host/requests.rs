//! Tests request handlers with the `request` guest.

use std::{
    sync::{
        Arc, LazyLock,
        atomic::{AtomicU64, Ordering::SeqCst},
        mpsc,
    },
    thread,
    time::{Instant, SystemTime},
};

use haptic_model::{Digest, traits::Contract};
use haptic_plugin_host::{
    LoadErrorReason, PluginSettings,
    request::{
        HttpCaller, InstanceOptions, MemoryBudget, PluginFailureKind, RequestEngine, RequestInstance, RequestModule,
        StartError, TrialError, TrialLimits,
    },
};
use haptic_request_api::{CheckError, CheckRequest, Decision, Grants, HeaderEdit, Headers, Response};
use serde_json::{Value, json};

use crate::{
    built::{self, LIMITS, SHORT_TIMEOUT, guest, shared_host, unique},
    wat,
};

const TRIAL: TrialLimits = TrialLimits {
    start: LIMITS.timeout,
    call: LIMITS.timeout,
    body_bytes: 0,
};

static ENGINE: LazyLock<RequestEngine> = LazyLock::new(|| RequestEngine::new().unwrap());
static MODULE: LazyLock<RequestModule> = LazyLock::new(|| ENGINE.compile(&guest("request")).unwrap());

/// Responds with the method and URL, or fails at the deadline if the URL ends in `/slow`.
struct Server;

/// The bytes that all instances together may still reserve.
struct Budget(AtomicU64);

impl HttpCaller for Server {
    fn call(&self, method: &str, url: &str, _: &Headers, _: Vec<u8>, end: Instant) -> Result<Response, CheckError> {
        if url.ends_with("/slow") {
            let (_sender, receiver) = mpsc::sync_channel::<()>(0);
            let error = receiver
                .recv_timeout(end.saturating_duration_since(Instant::now()))
                .unwrap_err();
            return Err(CheckError::Unavailable(error.to_string()));
        }
        Ok(Response {
            status: 404,
            headers: vec![("a".to_owned(), b"b".into())],
            body: [method, url].join(" ").into(),
        })
    }
}

impl MemoryBudget for Budget {
    fn reserve(&self, bytes: u64) -> bool {
        self.0
            .try_update(SeqCst, SeqCst, |left| left.checked_sub(bytes))
            .is_ok()
    }

    fn release(&self, bytes: u64) {
        self.0.fetch_add(bytes, SeqCst);
    }
}

fn options(settings: Value) -> InstanceOptions {
    let settings = settings.to_string();
    InstanceOptions {
        settings,
        memory_bytes: LIMITS.memory_bytes,
        ..InstanceOptions::new(unique("request"))
    }
}

fn granted(settings: Value) -> InstanceOptions {
    InstanceOptions {
        secrets: Arc::new([("api/token".to_owned(), "abc".to_owned())].into()),
        grants: Grants {
            clock: true,
            random: true,
            urls: vec!["https://api.example/".to_owned()],
            ..Grants::default()
        },
        http: Arc::new(Server),
        ..options(settings)
    }
}

fn far() -> Instant {
    Instant::now() + LIMITS.timeout
}

fn soon() -> Instant {
    Instant::now() + SHORT_TIMEOUT.timeout
}

fn start(options: InstanceOptions) -> RequestInstance {
    MODULE.instantiate(options, far()).unwrap()
}

fn get(target: &str) -> CheckRequest {
    CheckRequest {
        method: "GET".to_owned(),
        scheme: "https".to_owned(),
        authority: "shop.example:8443".to_owned(),
        target: target.to_owned(),
        headers: vec![
            ("accept".to_owned(), b"a".into()),
            ("accept".to_owned(), b"\xff".into()),
        ],
        client: "2001:db8::1".parse().unwrap(),
        route: "shop/web".to_owned(),
        body: Vec::new(),
        is_body_complete: true,
        claims: None,
        response: None,
    }
}

/// Handles a request, and returns the values of the headers that the guest sets on it.
fn observe(instance: &mut RequestInstance) -> Vec<String> {
    let Ok(Decision::Continue { request_edits, .. }) = instance.handle(&get("/"), far()) else {
        panic!("the request should continue");
    };
    let value = |edit| match edit {
        HeaderEdit::Set(_, value) => String::from_utf8(value).unwrap(),
        other => panic!("{other:?}"),
    };
    request_edits.into_iter().map(value).collect()
}

#[test]
fn passes_the_whole_request_and_the_config() {
    let mut instance = start(InstanceOptions {
        config: r#"{"a":1}"#.to_owned(),
        ..options(json!({ "echo": true }))
    });
    let claims = json!({ "sub": "ann" }).as_object().cloned().map(Arc::new);
    let request = CheckRequest {
        body: b"start".into(),
        is_body_complete: false,
        claims,
        ..get("/a%20b?c")
    };
    let Ok(Decision::Respond(response)) = instance.handle(&request, far()) else {
        panic!("the guest should respond")
    };
    let expected = json!({
        "method": "GET", "scheme": "https", "authority": "shop.example:8443", "target": "/a%20b?c",
        "headers": [["accept", "a"], ["accept", "\u{fffd}"]], "client": "2001:db8::1", "route": "shop/web",
        "body": "start", "body_bytes": 5, "body_complete": false, "claims": { "sub": "ann" }, "config": { "a": 1 },
    });
    assert_eq!(serde_json::from_slice::<Value>(&response.body).unwrap(), expected);
}

#[test]
fn returns_decisions_with_names_in_lower_case() {
    let decide = |settings| start(options(settings)).handle(&get("/"), far()).unwrap();
    assert_eq!(decide(Value::Null), Decision::UNCHANGED);
    assert_eq!(
        decide(
            json!({ "request": [{ "set": ["X-A", "1"] }, { "remove": "X-B" }], "response": [{ "add": ["X-C", ""] }] })
        ),
        Decision::Continue {
            request_edits: vec![
                HeaderEdit::Set("x-a".to_owned(), b"1".into()),
                HeaderEdit::Remove("x-b".to_owned())
            ],
            response_edits: vec![HeaderEdit::Add("x-c".to_owned(), Vec::new())],
            claims: None,
        }
    );
    assert_eq!(
        decide(json!({ "respond": { "status": 418, "headers": [["X-A", "1"]], "body": "tea" } })),
        Decision::Respond(Response {
            status: 418,
            headers: vec![("x-a".to_owned(), b"1".into())],
            body: b"tea".into()
        })
    );
}

#[test]
fn instance_keeps_its_own_state_across_calls_and_threads() {
    let mut first = start(options(json!({ "count": true })));
    let mut second = start(options(json!({ "count": true })));
    assert_eq!(observe(&mut first), ["1"]);
    assert_eq!(thread::spawn(move || observe(&mut first)).join().unwrap(), ["2"]);
    assert_eq!(observe(&mut second), ["1"]);
}

#[test]
fn instance_survives_errors_that_do_not_stop_it() {
    let fail = |options: InstanceOptions, deadline: fn() -> Instant| {
        let mut instance = start(options);
        let failure = instance.handle(&get("/fail"), deadline()).unwrap_err();
        assert!(instance.is_usable(), "{failure}");
        assert_eq!(instance.handle(&get("/"), far()), Ok(Decision::UNCHANGED));
        failure.reason()
    };
    assert_eq!(
        fail(options(json!({ "when": "/fail", "fault": "error" })), far),
        "reported"
    );
    assert_eq!(
        fail(
            options(json!({ "when": "/fail", "request": [{ "remove": "host" }] })),
            far
        ),
        "contract"
    );
    assert_eq!(
        fail(options(json!({ "when": "/fail", "respond": { "status": 101 } })), far),
        "contract"
    );
    assert_eq!(fail(options(json!({})), Instant::now), "timeout");
    assert_eq!(
        fail(
            granted(json!({ "when": "/fail", "fetch": "https://api.example/slow" })),
            soon
        ),
        "timeout"
    );
}

#[test]
fn stopped_instance_is_not_called_again() {
    let fail = |mut settings: Value, deadline: fn() -> Instant| {
        settings["when"] = "/fail".into();
        let mut instance = start(options(settings));
        let failure = instance.handle(&get("/fail"), deadline()).unwrap_err();
        assert!(!instance.is_usable(), "{failure}");
        assert!(instance.handle(&get("/"), far()).is_err());
        failure
    };
    assert_eq!(fail(json!({ "fault": "loop" }), soon).reason(), "timeout");
    assert_eq!(fail(json!({ "leak": 32 << 20 }), far).reason(), "memory_limit");
    assert!(matches!(
        fail(json!({ "fault": "recurse" }), far).reason(),
        "stack_limit" | "trap"
    ));
    // The panic is reported even after the plugin has used up its log messages.
    let trap = fail(json!({ "fault": "trap", "log": 200 }), far);
    assert!(
        matches!(&trap, PluginFailureKind::Trap { message } if message.contains("ask for a trap")),
        "{trap}"
    );
}

#[test]
fn memory_limit_covers_all_calls_of_an_instance() {
    let mut instance = start(options(json!({ "leak": 1 << 20 })));
    let results: Vec<_> = (0..16).map(|_| instance.handle(&get("/"), far())).collect();
    assert!(results[..8].iter().all(Result::is_ok));
    let failure = results.into_iter().find_map(Result::err);
    assert_eq!(
        failure,
        Some(PluginFailureKind::MemoryLimit {
            limit_bytes: LIMITS.memory_bytes
        })
    );
}

#[test]
fn instances_share_a_memory_budget_and_release_it() {
    let budget = Arc::new(Budget(AtomicU64::new(12 << 20)));
    let options = InstanceOptions {
        memory_budget: Some(budget.clone()),
        ..options(json!({ "leak": 6 << 20 }))
    };
    let mut first = start(options.clone());
    let mut second = start(options);
    assert!(first.handle(&get("/"), far()).is_ok());
    assert_eq!(second.handle(&get("/"), far()).unwrap_err().reason(), "memory_limit");
    assert_eq!(
        budget.0.load(SeqCst) + first.memory_bytes() + second.memory_bytes(),
        12 << 20
    );
    drop((first, second));
    assert_eq!(budget.0.load(SeqCst), 12 << 20);
}

#[test]
fn memory_is_flat_over_many_calls() {
    let mut instance = start(granted(
        json!({ "count": true, "clock": true, "secret": "api/token", "fault": "sleep" }),
    ));
    observe(&mut instance);
    let before = instance.memory_bytes();
    // More calls than an instance has handles.
    for _ in 0..10_000 {
        observe(&mut instance);
    }
    assert_eq!(instance.memory_bytes(), before);
}

#[test]
fn runs_a_thousand_instances() {
    let mut instances: Vec<_> = (0..1000).map(|_| start(options(json!({ "count": true })))).collect();
    assert!(instances.iter_mut().all(|instance| observe(instance) == ["1"]));
}

#[test]
fn the_clock_is_real_only_if_granted_and_random_numbers_always_are() {
    let twice = |clock| {
        let grants = Grants {
            clock,
            ..Grants::default()
        };
        let options = InstanceOptions {
            grants,
            ..options(json!({ "clock": true, "random": true }))
        };
        [options.clone(), options].map(|options| observe(&mut start(options)))
    };
    let before = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let [first, _] = twice(true);
    assert!(first[0].parse::<u64>().unwrap() >= before, "{first:?}");
    let [first, second] = twice(false);
    assert!(first[0] == "0" && first[1] != second[1], "{first:?} {second:?}");
}

#[test]
fn secrets_and_http_work_only_if_granted_and_only_for_a_request() {
    let settings = json!({ "secret": "api/token", "fetch": "https://api.example/a", "grants_at_start": true });
    let seen = observe(&mut start(granted(settings.clone())));
    assert_eq!(seen[..3], ["abc", "404 GET https://api.example/a", "none"]);
    assert!(seen[3].starts_with("error:"), "{seen:?}");

    let seen = observe(&mut start(InstanceOptions {
        http: Arc::new(Server),
        ..options(settings)
    }));
    assert!(
        seen[0] == "none" && seen[1].contains("spec.request.grants.urls"),
        "{seen:?}"
    );

    let settings =
        json!({ "secret": "api/other", "fetch": "https://api.example/", "fetch_headers": [["Host", "b.example"]] });
    let seen = observe(&mut start(granted(settings)));
    assert!(seen[0] == "none" && seen[1].contains("`host` is reserved"), "{seen:?}");
}

#[test]
fn start_reports_rejected_settings_and_failures() {
    LazyLock::force(&MODULE);
    let error = |options, deadline| MODULE.instantiate(options, deadline).err().unwrap();
    let rejected = error(options(json!({ "typo": 1 })), far());
    assert!(
        matches!(&rejected, StartError::Settings(message) if message.contains("`typo`")),
        "{rejected}"
    );
    let looping = error(options(json!({ "on_configure": "loop" })), soon());
    assert!(
        matches!(looping, StartError::Failed(PluginFailureKind::Timeout { .. }, _)),
        "{looping}"
    );
    let small = error(
        InstanceOptions {
            memory_bytes: 1 << 16,
            ..options(json!({}))
        },
        far(),
    );
    assert!(
        matches!(small, StartError::Failed(PluginFailureKind::MemoryLimit { .. }, _)),
        "{small}"
    );
}

#[test]
fn compiles_only_request_handlers() {
    assert_eq!(MODULE.digest(), Digest::compute(&guest("request")));
    let error = |bytes: &[u8]| ENGINE.compile(bytes).err().unwrap();
    assert!(matches!(error(b"text"), LoadErrorReason::NotAComponent(_)));
    assert!(matches!(error(b"\0asm\x01\0\0\0"), LoadErrorReason::CoreModule));
    assert!(matches!(error(&wat::component("honest")), LoadErrorReason::Type(_)));
    let foreign = wat::parse(r#"(component (import "acme:sockets/tcp@0.2.6" (instance (export "open" (func)))))"#);
    assert!(matches!(error(&foreign), LoadErrorReason::ForeignImports(_)));
    let costly = wat::parse(&format!(
        "(component (core module (type (func (result {})))))",
        "i32 ".repeat(17)
    ));
    assert!(matches!(error(&costly), LoadErrorReason::TooCostly(_)));
}

#[test]
fn load_rejects_a_handler_with_the_wrong_types() {
    let component = wat::parse(
        r#"(component
            (core module $m (func (export "f")))
            (core instance $i (instantiate $m))
            (func $f (canon lift (core func $i "f")))
            (instance $handler (export "configure" (func $f)) (export "handle" (func $f)))
            (export "haptic:plugin/request-handler@1.1.0" (instance $handler)))"#,
    );
    let error = shared_host()
        .load(&unique("mistyped"), &component, None, &PluginSettings::default())
        .unwrap_err();
    assert!(
        matches!(
            error.reason,
            LoadErrorReason::Start(PluginFailureKind::Contract { .. }, _)
        ),
        "{error}"
    );
}

#[test]
fn loaded_plugin_has_the_contract_and_limits_its_log() {
    let bytes = guest("request");
    let plugin = shared_host()
        .load(&unique("request"), &bytes, None, &built::settings(json!({ "a": 1 })))
        .unwrap();
    assert_eq!(
        (plugin.contracts(), plugin.generation()),
        (vec![Contract::Request], "1.2.0")
    );
    let inspection = shared_host().inspect(&bytes).unwrap();
    assert_eq!(
        (inspection.contracts, inspection.refused_imports),
        (vec![Contract::Request], Vec::new())
    );

    // Log messages are limited for each request, and for all requests of a name together.
    let options = InstanceOptions {
        name: plugin.name().clone(),
        ..options(json!({ "log": 25 }))
    };
    let dropped = plugin.counter().dropped_notes;
    let started = Instant::now();
    let mut instance = plugin.request_module().unwrap().instantiate(options, far()).unwrap();
    let mut written_after = |calls, sent: u64| {
        (0..calls).for_each(|_| assert_eq!(observe(&mut instance), [] as [String; 0]));
        sent - (plugin.counter().dropped_notes - dropped)
    };
    assert_eq!(written_after(2, 50), 40);
    assert!(u128::from(written_after(38, 1000)) <= 101 + started.elapsed().as_millis() / 200);
}

#[test]
fn trial_reports_errors_of_the_start_and_the_response_phase() {
    let trial = |options| MODULE.trial(options, TRIAL);
    assert_eq!(trial(options(json!({ "echo": true }))), Ok(false));
    let responds = options(json!({ "on_response": {} }));
    assert_eq!(
        trial(responds.clone()),
        Err(TrialError::Start(StartError::ResponsesNotGranted))
    );
    let grants = Grants {
        responses: true,
        ..Grants::default()
    };
    assert_eq!(trial(InstanceOptions { grants, ..responds }), Ok(true));
    assert!(matches!(
        trial(options(json!({ "echo": 1 }))),
        Err(TrialError::Start(StartError::Settings(_)))
    ));
    let traps = options(json!({ "on_configure": "trap" }));
    assert!(matches!(trial(traps), Err(TrialError::Start(StartError::Failed(..)))));
}

#[test]
fn trial_passes_a_failure_that_the_request_may_have_caused() {
    for fault in ["error", "trap"] {
        assert_eq!(
            MODULE.trial(options(json!({ "fault": fault })), TRIAL),
            Ok(false),
            "{fault}"
        );
    }
}

#[test]
fn trial_passes_a_handler_that_works_without_what_it_lacks() {
    let settings = json!({ "secret": "api/token", "steps": [{ "get": "a" }, { "size": "a" }] });
    assert_eq!(MODULE.trial(options(settings), TRIAL), Ok(false));
}

#[test]
fn trial_names_the_missing_secret_or_grant_but_not_an_unavailable_service() {
    let module = ENGINE.compile(&guest("fallible-request")).unwrap();
    let trial = |secrets, urls| {
        let grants = Grants {
            responses: true,
            urls,
            ..Grants::default()
        };
        module.trial(
            InstanceOptions {
                secrets,
                grants,
                ..granted(json!({}))
            },
            TRIAL,
        )
    };
    let InstanceOptions { secrets, grants, .. } = granted(json!({}));
    assert_eq!(
        trial(Arc::default(), Vec::new()),
        Err(TrialError::MissingSecret("api/token".to_owned()))
    );
    let error = trial(Arc::clone(&secrets), Vec::new()).unwrap_err();
    assert!(error.to_string().contains("spec.request.grants.urls"), "{error}");
    // The guest fails without its service, which says nothing about the handler.
    assert_eq!(trial(secrets, grants.urls), Ok(true));
}
