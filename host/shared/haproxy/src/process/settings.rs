//! Writes `agent.cfg`, the part of the configuration that belongs to the agent rather than to the file set.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use haptic_model::syntax;

use crate::{
    engine,
    process::{IpFamily, ports},
};

/// The process variable that exists while the pod drains.
pub const DRAINING_VARIABLE: &str = "proc.haptic_draining";
/// The environment variable with the address at which the agent verifies passwords.
pub const PASSWORD_SOCKET_VARIABLE: &str = "HAPTIC_PASSWORD_SOCKET";
/// The environment variable that is set if the agent formats raw records of the access log.
pub(crate) const RAW_RECORDS_VARIABLE: &str = "HAPTIC_RAW_RECORDS";
/// The environment variable with the address of the request host.
pub const REQUEST_SOCKET_VARIABLE: &str = "HAPTIC_REQUEST_SOCKET";
/// The environment variable with the address at which the agent receives large bodies for the request host.
const UPLOAD_SOCKET_VARIABLE: &str = "HAPTIC_UPLOAD_SOCKET";
/// The name of that socket, which is beside the request host's and has the same length.
pub const UPLOAD_SOCKET_NAME: &str = "upload.sock";
/// The environment variable with the TCP ports of HAProxy and of the agent's process, separated by `|`.
pub const OWN_PORTS_VARIABLE: &str = "HAPTIC_OWN_PORTS";
/// The environment variable that exists if HAProxy may switch to another user, which it cannot in a pod.
pub const USER_SWITCH_VARIABLE: &str = "HAPTIC_CAN_SWITCH_USER";

/// From 3.5 on, a worker without this line enters an empty directory, from which it cannot reach the agent's sockets.
const KEEP_ROOT: [&str; 3] = [".if version_atleast(3.5)", "chroot /", ".endif"];
/// Global keywords with which `haproxy.cfg` decides the number of connections itself.
const CONNECTION_KEYWORDS: [&str; 3] = ["maxconn", "fd-hard-limit", "ulimit-n"];
/// Global keywords with which `haproxy.cfg` decides the number of threads itself, or depends on HAProxy's choice.
const THREAD_KEYWORDS: [&str; 7] = [
    "nbthread",
    "thread-groups",
    "thread-group",
    "thread-hard-limit",
    "cpu-map",
    "cpu-policy",
    "cpu-set",
];

/// The facts about the pod that the next worker starts with.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct ProcessSettings {
    /// Whether standard output can take access log records.
    pub access_log: bool,
    /// Whether the kernel can bind `[::]`.
    pub ipv6: bool,
    /// The family to use for a name that has both.
    pub preferred_family: IpFamily,
    /// Whether `/etc/resolv.conf` can be opened. Otherwise HAProxy rejects `parse-resolv-conf`.
    pub has_resolv_conf: bool,
    pub draining: bool,
    pub can_switch_user: bool,
    /// Absolute path of the certificate for clients that no other certificate matches.
    pub fallback_certificate: PathBuf,
    /// The socket at which the agent verifies passwords. Without it, HAProxy has to compute the hashes.
    pub password_socket: Option<PathBuf>,
    /// The socket at which the request host listens while there are request checks.
    pub request_socket: PathBuf,
    /// Absolute path of the request engine's module, if HAProxy can load it.
    pub request_engine: Option<PathBuf>,
    /// The build of that module, by which a later agent recognizes an outdated worker.
    pub request_engine_build: Option<String>,
    /// The TCP ports on which the agent's process listens.
    pub agent_ports: BTreeSet<u16>,
    /// `maxconn`, unless `haproxy.cfg` decides it.
    pub max_connections: u64,
    /// `nbthread`, unless `haproxy.cfg` decides it.
    pub threads: u64,
}

// === impl ProcessSettings ===

impl ProcessSettings {
    /// Returns the content of `agent.cfg` for use with `config`, the content of `haproxy.cfg`.
    pub(crate) fn render(&self, socket: &Path, config: &str) -> String {
        let keywords = global_keywords(config);
        let password_socket = self.password_socket.as_ref().filter(|_| !is_confined(config));
        let mut ports = ports::listening(config, |name| std::env::var(name).ok());
        ports.extend(&self.agent_ports);
        let ports: Vec<_> = ports.iter().map(u16::to_string).collect();
        let upload_socket = self.request_socket.with_file_name(UPLOAD_SOCKET_NAME);
        let mut lines = vec![
            format!("stats socket {} mode 600 level admin", socket.display()),
            "stats maxconn 50".to_owned(),
            "stats timeout 1m".to_owned(),
            format!(
                "setenv HAPTIC_FALLBACK_TLS 'crt {}'",
                self.fallback_certificate.display()
            ),
            // HAProxy inherits the agent's environment, which must not decide these.
            if self.access_log {
                "setenv HAPTIC_ACCESS_LOG stdout"
            } else {
                "unsetenv HAPTIC_ACCESS_LOG"
            }
            .to_owned(),
            format!("setenv {RAW_RECORDS_VARIABLE} 1"),
            if self.ipv6 {
                "setenv HAPTIC_IPV6 1"
            } else {
                "unsetenv HAPTIC_IPV6"
            }
            .to_owned(),
            format!("setenv HAPTIC_IP_FAMILY {}", self.preferred_family.keyword()),
            assign("HAPTIC_NO_RESOLV_CONF", (!self.has_resolv_conf).then(|| "1".to_owned())),
            assign(USER_SWITCH_VARIABLE, self.can_switch_user.then(|| "1".to_owned())),
            assign(
                PASSWORD_SOCKET_VARIABLE,
                password_socket.map(|path| format!("unix@{}", path.display())),
            ),
            assign(
                REQUEST_SOCKET_VARIABLE,
                Some(format!("unix@{}", self.request_socket.display())),
            ),
            assign(
                UPLOAD_SOCKET_VARIABLE,
                Some(format!("unix@{}", upload_socket.display())),
            ),
            assign(
                engine::PATH_VARIABLE,
                self.request_engine.as_ref().map(|path| path.display().to_string()),
            ),
            assign(engine::BUILD_VARIABLE, self.request_engine_build.clone()),
            "unsetenv HAPTIC_RATE_LIMIT_STORE HAPTIC_RATE_LIMIT_STORE_PASSWORD HAPTIC_REQUEST_PROXY".to_owned(),
            assign(OWN_PORTS_VARIABLE, (!ports.is_empty()).then(|| ports.join("|"))),
        ];
        if self.draining {
            lines.push(format!("set-var {DRAINING_VARIABLE} bool(true)"));
        }
        if !keywords.contains(&"chroot") {
            lines.extend(KEEP_ROOT.map(str::to_owned));
        }
        // HAProxy keeps the first `maxconn` and reports the second in an alert, so a default cannot be overridden.
        if !keywords.iter().any(|keyword| CONNECTION_KEYWORDS.contains(keyword)) {
            lines.push(format!("maxconn {}", self.max_connections));
        }
        if !keywords.iter().any(|keyword| THREAD_KEYWORDS.contains(keyword)) {
            lines.push(format!("nbthread {}", self.threads));
        }
        let lines = lines.join("\n    ");
        format!(
            "# Written by haptic agent before every start and reload; not part of the file set.\nglobal\n    {lines}\n"
        )
    }
}

/// Returns the configuration that loads `script` after `config`, the content of `haproxy.cfg`.
pub(super) fn load_script(script: &Path, config: &str) -> String {
    const CONVERSION: &str = "tune.lua.bool-sample-conversion";
    // From 3.1 on, HAProxy warns unless this setting precedes the first script.
    let is_decided = global_keywords(config)
        .iter()
        .any(|word| word.starts_with("lua-load") || *word == CONVERSION);
    let setting = if is_decided {
        String::new()
    } else {
        format!(".if version_atleast(3.1)\n    {CONVERSION} normal\n.endif\n")
    };
    format!(
        "global\n.if feature(LUA)\n{setting}    lua-load '{}'\n.endif\n",
        script.display()
    )
}

/// Returns the line that sets or removes an environment variable.
fn assign(name: &str, value: Option<String>) -> String {
    value.map_or_else(
        || format!("unsetenv {name}"),
        |value| format!("setenv {name} '{value}'"),
    )
}

/// Returns whether the worker may lose access to the agent's sockets.
fn is_confined(config: &str) -> bool {
    let mut lines = syntax::lines_in_sections(config).filter(|(section, _)| *section == "global");
    lines.any(|(_, line)| match syntax::texts(&syntax::words(line))[..] {
        ["chroot", directory] => directory != "/",
        ["uid" | "user", ..] => true,
        _ => false,
    })
}

/// Returns the first word of each line in the `global` sections.
fn global_keywords(config: &str) -> Vec<&str> {
    let lines = syntax::lines_in_sections(config).filter(|(section, _)| *section == "global");
    lines
        .map(|(_, line)| syntax::keyword(line))
        .filter(|keyword| !matches!(*keyword, "" | "global"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_root_or_user_confines() {
        for (line, expected) in [("chroot /", false), ("chroot auto", true), ("user haproxy", true)] {
            assert_eq!(is_confined(&format!("global\n  {line}\n")), expected, "{line}");
        }
    }

    #[test]
    fn finds_keywords_in_every_global_section_and_nowhere_else() {
        let config = "global # first\n  # maxconn 1\n\tnbthread\t2\ndefaults\n  maxconn 5\n global\ncpu-map 1 1\n";
        assert_eq!(global_keywords(config), ["nbthread", "cpu-map"]);
    }
}
