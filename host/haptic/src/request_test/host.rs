//! The request host of a test. It runs beside the sandbox, in a network namespace of its own that has no interfaces.

use std::{io, os::unix::process::CommandExt as _, path::Path, process::Command};

use haptic_agent::{FixedHost, HostCommand};
use haptic_model::Rendered;
use haptic_stages::checks::has_checks;
use rustix::thread::UnshareFlags;

const NO_NETWORK: &str = "the request host of a test has no network, so a check that requests a URL fails";

/// Runs `test` while a host with the render's checks listens at `socket`. Also returns the possible reasons why a check
/// fails.
pub(super) fn with_host<T>(
    rendered: &Rendered,
    socket: &Path,
    test: impl FnOnce() -> T,
) -> io::Result<(T, Vec<String>)> {
    if !has_checks(&rendered.files) {
        return Ok((test(), Vec::new()));
    }
    let command = HostCommand {
        program: "/proc/self/exe".into(),
        arguments: vec!["test-sandbox".into(), "request-host".into()],
        environment: Vec::new(),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let host = runtime.block_on(FixedHost::start(&command, socket, &rendered.files, &rendered.modules));
    let output = test();
    let notes = match host {
        Ok(mut host) => {
            let mut notes = std::mem::take(&mut host.rejections);
            notes.push(NO_NETWORK.to_owned());
            runtime.block_on(host.stop());
            notes
        }
        Err(failure) => vec![failure.to_string()],
    };
    Ok((output, notes))
}

/// Leaves the network, and replaces this process with the request host. Returns only on failure.
pub(super) fn exec() -> io::Error {
    #[expect(deprecated, reason = "unsafe only for file tables, which these flags do not affect")]
    let isolated = rustix::thread::unshare(UnshareFlags::NEWUSER | UnshareFlags::NEWNET);
    match isolated {
        Ok(()) => Command::new("/proc/self/exe")
            .args(["request-host", "--log-format", "text"])
            .exec(),
        Err(error) => error.into(),
    }
}
