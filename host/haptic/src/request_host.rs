//! `haptic request-host`, which the agent starts.

use std::process::ExitCode;

use clap::Args;
use haptic_command::logging::{self, LogFormat};
use haptic_request_host::RequestHost;

#[derive(Args, Debug)]
pub(crate) struct RequestHostOptions {
    /// Log format
    #[arg(long, value_enum, default_value_t)]
    log_format: LogFormat,
    /// Memory limit [default: three quarters of what the cgroup has available, or else 2 GiB]
    #[arg(long, value_name = "BYTES")]
    memory_bytes: Option<u64>,
}

// === impl RequestHostOptions ===

impl RequestHostOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        // The sandbox covers only later threads, so it comes before those of the log.
        let host = RequestHost::confine(self.memory_bytes)?;
        logging::never_block()?;
        logging::start(self.log_format);
        host.run()?;
        Ok(ExitCode::SUCCESS)
    }
}
