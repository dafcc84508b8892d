//! Tests how the host handles a misbehaving compiler process, simulated by a shell script. The binary's tests cover the
//! real compiler.

use std::time::Duration;

use haptic_plugin_host::{CompileFailure, CompileLimits, Compiler, CompilerProcess, LoadErrorReason, PluginHost};
use serde_json::Value;

use crate::built::{plugin, settings};

const LIMITS: CompileLimits = CompileLimits {
    memory_bytes: 64 << 20,
    processor_time: Duration::from_secs(20),
    time: Duration::from_mins(1),
};

fn host(script: &str, limits: CompileLimits) -> PluginHost {
    let arguments = vec!["-c".into(), script.into()];
    let process = CompilerProcess::new("/bin/sh".into(), arguments, limits);
    PluginHost::with_compiler(None, Compiler::Process(process)).unwrap()
}

/// Returns the load error that results from using `script` as the compiler.
fn load_error(script: &str, limits: CompileLimits) -> LoadErrorReason {
    let error = host(script, limits)
        .load("network", &plugin("network"), None, &settings(Value::Null))
        .err()
        .unwrap();
    assert_eq!(&*error.plugin, "network");
    error.reason
}

fn failure(script: &str, limits: CompileLimits) -> CompileFailure {
    match load_error(script, limits) {
        LoadErrorReason::Compile(failure) => failure,
        other => panic!("{script}: {other:?}"),
    }
}

/// Returns the description of how the compiler process died.
fn crash_description(script: &str) -> String {
    match failure(script, LIMITS) {
        CompileFailure::Died { how } => how,
        other => panic!("{script}: {other:?}"),
    }
}

#[test]
fn reports_compiler_crash_with_its_stderr() {
    let how = crash_description("cat > /dev/null; echo out of ideas >&2; kill -SEGV $$");
    assert!(how.contains("signal: 11") && how.contains("out of ideas"), "{how}");
    assert!(
        crash_description("exit 3").contains("exit status: 3"),
        "exit before reading any input"
    );
    assert!(
        crash_description("cat > /dev/null").contains("exit status: 0"),
        "exit without output"
    );
    assert!(
        crash_description("cat > /dev/null; printf ?what").contains("exit status: 0"),
        "output with an unknown tag"
    );
}

#[test]
fn reports_allocation_failure_as_memory_limit() {
    let error = failure(
        "cat > /dev/null; echo memory allocation of 8 bytes failed >&2; kill -ABRT $$",
        LIMITS,
    );
    assert!(matches!(error, CompileFailure::Memory { limit_bytes } if limit_bytes <= LIMITS.memory_bytes));
}

#[test]
fn cpu_limit_stops_spinning_compiler() {
    let limits = CompileLimits {
        processor_time: Duration::from_secs(1),
        ..LIMITS
    };
    let error = failure("cat > /dev/null; while :; do :; done", limits);
    assert!(
        matches!(error, CompileFailure::ProcessorTime { limit_ms: 1000 }),
        "{error:?}"
    );
}

#[test]
fn timeout_stops_blocked_compiler() {
    let limits = CompileLimits {
        time: Duration::from_millis(100),
        ..LIMITS
    };
    for script in ["exec tail -f /dev/null", "exec >&- 2>&- <&-; kill -STOP $$"] {
        let error = failure(script, limits);
        assert!(
            matches!(error, CompileFailure::Time { limit_ms: 100 }),
            "{script}: {error:?}"
        );
    }
}

#[test]
fn rejects_endless_compiler_output() {
    let error = failure("cat > /dev/null; exec yes I", LIMITS);
    assert!(matches!(error, CompileFailure::Pipe(_)), "{error:?}");
}

#[test]
fn rejects_invalid_image() {
    for script in [
        "cat > /dev/null; printf I",
        "cat > /dev/null; printf Imachine-code",
        "printf I; cat",
    ] {
        let error = load_error(script, LIMITS);
        assert!(
            matches!(error, LoadErrorReason::NotAComponent(_)),
            "{script}: {error:?}"
        );
    }
}

#[test]
fn load_error_includes_the_compiler_message() {
    let error = load_error("cat > /dev/null; printf 'Rit has no head'", LIMITS).to_string();
    assert!(error.contains("it has no head"), "{error}");
}

#[test]
fn compiler_runs_with_limits_and_an_empty_environment() {
    let how = crash_description(
        "cat > /dev/null; echo data $(ulimit -d) time $(ulimit -t) >&2; tr '\\0' ' ' < /proc/$$/environ >&2; exit 1",
    );
    assert!(how.contains("time 20") && how.contains("RAYON_NUM_THREADS="), "{how}");
    let data: u64 = how
        .split(' ')
        .skip_while(|word| *word != "data")
        .nth(1)
        .unwrap()
        .parse()
        .unwrap();
    assert!(data << 10 <= LIMITS.memory_bytes, "{how}");
    assert!(!how.contains("HOME="), "{how}");
}

#[test]
fn error_names_the_missing_compiler() {
    let process = CompilerProcess::new("/no/such/haptic".into(), Vec::new(), LIMITS);
    let host = PluginHost::with_compiler(None, Compiler::Process(process)).unwrap();
    let error = host
        .load("network", &plugin("network"), None, &settings(Value::Null))
        .err()
        .unwrap();
    assert!(
        matches!(error.reason, LoadErrorReason::Compile(CompileFailure::Start { .. })),
        "{error}"
    );
    assert!(error.to_string().contains("/no/such/haptic"), "{error}");
}

#[test]
fn compiler_result_is_read_without_pidfd_open() {
    use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};
    let rules = [(libc::SYS_pidfd_open, Vec::new())].into();
    let missing = SeccompAction::Errno(libc::ENOSYS.cast_unsigned());
    let arch = std::env::consts::ARCH.try_into().unwrap();
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, missing, arch).unwrap();
    // The filter stays on its thread until that exits.
    let confined = std::thread::spawn(|| {
        seccompiler::apply_filter(&BpfProgram::try_from(filter).unwrap()).unwrap();
        load_error("cat > /dev/null; printf 'Rit has no head'", LIMITS).to_string()
    });
    let error = confined.join().unwrap();
    assert!(error.contains("it has no head"), "{error}");
}
