#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;

use tokio::sync::Notify;

use super::*;
use crate::{Limits, Source, Transport};

fn modules() -> Arc<Modules> {
    Modules::new(
        Fetcher::new(Transport::new(Limits::default()).unwrap(), None),
        FetchBackoff::default(),
    )
}

fn wanted(source: Source) -> ModuleRequest {
    ModuleRequest {
        name: "guard".to_owned(),
        source,
        pin: Some(Digest::compute(b"module")),
        cosign_key: None,
        kind: crate::ContentKind::Module,
    }
}

#[tokio::test(start_paused = true)]
async fn restarts_task_that_exits_without_the_module() {
    let wanted = wanted(Source::File {
        path: "/nonexistent/m.wasm".into(),
    });
    let modules = modules();
    let key = wanted.key();
    modules.want([wanted]);
    let mut attempts = Attempts::default();
    let gate = Arc::new(Notify::new());
    let opened = gate.clone();
    let task = attempts.tasks.spawn(async move { opened.notified().await });
    let generation = modules.wanted.borrow()[&key].generation;
    attempts.running.insert(key, Attempt { generation, task });
    attempts.reconcile(&modules);
    assert_eq!(attempts.tasks.len(), 1, "one task per module");
    gate.notify_one();
    attempts.next_exit().await;
    attempts.reconcile(&modules);
    assert_eq!(attempts.tasks.len(), 1, "a new task replaced the finished one");
    assert!(!attempts.running[&key].task.is_finished());
}

/// The runtime has no I/O driver, so every connection attempt panics.
#[test]
fn reports_panic_and_keeps_retrying() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(async {
        let wanted = wanted(Source::Http {
            url: "http://127.0.0.1:1/m.wasm?token=hunter2".to_owned(),
            authorization: None,
        });
        let modules = modules();
        modules.want([wanted.clone()]);
        let mut attempts = Attempts::default();
        attempts.reconcile(&modules);
        modules
            .settled(std::slice::from_ref(&wanted), Instant::now() + Duration::from_secs(1))
            .await;
        let ModuleState::Failed(error) = modules.state(&wanted) else {
            panic!("{:?}", modules.state(&wanted))
        };
        assert_eq!(error.reason, Reason::ServerError);
        assert!(
            error.message.contains("panicked") && !error.message.contains("hunter2"),
            "{error}"
        );
        let task = &attempts.running[&wanted.key()].task;
        assert!(!task.is_finished(), "the task waits to retry");
    });
}
