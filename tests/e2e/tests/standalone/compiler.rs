//! Tests `haptic compile-plugin`, the subprocess that compiles plugins for the controller: its sandbox and its resource
//! limits.

use std::{
    fs,
    io::Write as _,
    path::PathBuf,
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{binary, modules};
use haptic_model::traits::{FilterCall, TemplateFilters as _};
use haptic_plugin_host::{
    CompileFailure, CompileLimits, Compiler, CompilerProcess, LoadErrorReason, LoadedPlugin, PluginHost, PluginSet,
    PluginSettings, PluginUse,
};

fn host(limits: CompileLimits) -> Result<PluginHost> {
    let process = CompilerProcess::new(binary(), vec!["compile-plugin".into()], limits);
    Ok(PluginHost::with_compiler(None, Compiler::Process(process))?)
}

fn plugin(name: &str) -> Result<Vec<u8>> {
    Ok(fs::read(modules::plugin(name))?)
}

fn load(host: &PluginHost, name: &str, module: &[u8]) -> Result<Arc<LoadedPlugin>, LoadErrorReason> {
    host.load(name, module, None, &PluginSettings::default())
        .map_err(|error| error.reason)
}

/// Checks that the host can still load a plugin and call its filter.
fn assert_usable(host: &PluginHost) -> Result<()> {
    let plugin = load(host, "network", &plugin("network")?)?;
    let set = PluginSet::new(vec![PluginUse {
        plugin,
        validators: Vec::new(),
    }])?;
    let call = FilterCall {
        filter: "ip_version",
        value: "\"::1\"",
        positional: &[],
        named: &[],
    };
    ensure!(set.session().call(call)? == "6");
    Ok(())
}

/// Builds a component with enough functions to compile slowly, but not enough to be rejected before compilation.
fn slow_module() -> Result<Vec<u8>> {
    let body = "local.get 0 i64.const 3 i64.mul local.tee 0 i64.popcnt local.set 0 ".repeat(60);
    let function = format!("(func (param i64) {body})");
    Ok(wat::parse_str(format!(
        "(component (core module {}))",
        function.repeat(60_000)
    ))?)
}

#[test]
#[ignore = "make test-proxy"]
fn compiled_plugin_runs() -> Result<()> {
    let host = host(CompileLimits::default())?;
    assert_usable(&host)?;
    ensure!(matches!(
        load(&host, "empty", b""),
        Err(LoadErrorReason::NotAComponent(_))
    ));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn reports_memory_limit_and_keeps_the_host_usable() -> Result<()> {
    let host = host(CompileLimits {
        memory_bytes: 48 << 20,
        ..CompileLimits::default()
    })?;
    match load(&host, "bomb", &slow_module()?) {
        Err(LoadErrorReason::Compile(CompileFailure::Memory { limit_bytes })) => ensure!(limit_bytes == 48 << 20),
        other => ensure!(false, "{other:?}"),
    }
    assert_usable(&host)
}

#[test]
#[ignore = "make test-proxy"]
fn reports_cpu_time_limit_and_keeps_the_host_usable() -> Result<()> {
    // The limit also applies to the real plugin below, which takes up to a second to compile.
    let host = host(CompileLimits {
        processor_time: Duration::from_secs(3),
        ..CompileLimits::default()
    })?;
    match load(&host, "slow", &slow_module()?) {
        Err(LoadErrorReason::Compile(CompileFailure::ProcessorTime { limit_ms: 3000 })) => {}
        other => ensure!(false, "{other:?}"),
    }
    assert_usable(&host)
}

#[test]
#[ignore = "make test-proxy"]
fn drops_file_access_and_privileges_before_reading_input() -> Result<()> {
    let mut command = Command::new(binary());
    command
        .arg("compile-plugin")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = command.spawn()?;
    let mut input = child.stdin.take().context("stdin is not piped")?;
    // This exceeds the pipe buffer, so the child has started reading when the write returns.
    input.write_all(&vec![0; 1 << 20])?;
    let proc = PathBuf::from(format!("/proc/{}", child.id()));
    let limits = fs::read_to_string(proc.join("limits"))?;
    let status = fs::read_to_string(proc.join("status"))?;
    drop(input);
    let output = child.wait_with_output()?;
    for limit in [
        "Max open files            3 ",
        "Max file size             0 ",
        "Max core file size        0 ",
    ] {
        ensure!(limits.contains(limit), "{limits}");
    }
    // Landlock, where available, requires `no_new_privs`.
    ensure!(
        !fs::exists("/sys/kernel/security/landlock")? || status.contains("NoNewPrivs:\t1"),
        "{status}"
    );
    ensure!(
        output.status.success() && output.stdout.starts_with(b"R"),
        "zeros must be rejected: {output:?}"
    );
    Ok(())
}
