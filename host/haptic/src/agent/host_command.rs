//! The command with which the agent starts the request host.

use std::{env, ffi::OsString};

use haptic_agent::HostCommand;
use haptic_command::logging::LogFormat;

/// The only variables that the host inherits.
const INHERITED: [&str; 8] = [
    "HAPTIC_LOG",
    "HAPTIC_RATE_LIMIT_STORE",
    "HAPTIC_RATE_LIMIT_STORE_PASSWORD",
    "HAPTIC_RATE_LIMIT_STORE_TLS_DIR",
    "HAPTIC_REQUEST_NO_PROXY",
    "HAPTIC_REQUEST_PROXY",
    "SSL_CERT_DIR",
    "SSL_CERT_FILE",
];

pub(crate) fn host_command(log_format: LogFormat) -> HostCommand {
    let log_format = match log_format {
        LogFormat::Text => "text",
        LogFormat::Json => "json",
    };
    HostCommand {
        // The link leads to this binary even after an upgrade has replaced its file.
        program: "/proc/self/exe".into(),
        arguments: ["request-host", "--log-format", log_format].map(OsString::from).into(),
        environment: INHERITED
            .into_iter()
            .filter_map(|name| Some((name.into(), env::var_os(name)?)))
            .collect(),
    }
}
