//! Checks the inheritance in the view of haproxy.cfg against HAProxy's own tables of keywords.

use std::{fs, process::Command};

use haptic_plugin_sdk::{File, HaproxyConfig, RenderedOutput};
use haptic_test_support::tools;

/// Valid lines of `defaults`. HAProxy warns about each in a section that lacks its capability.
const LINES: &str = "backlog 5
    balance leastconn
    clitcpka-cnt 1
    cookie id
    default-server check
    default_backend other
    errorloc 503 /down
    fullconn 5
    hash-type consistent
    http-check disable-on-404
    http-reuse safe
    log-tag a
    max-keep-alive-queue 1
    maxconn 5
    monitor-uri /health
    rate-limit sessions 5
    retries 1
    retry-on conn-failure
    source 127.0.0.1
    srvtcpka-cnt 1
    stats enable
    timeout check 1s
    timeout client 1s
    timeout client-fin 1s
    timeout client-hs 1s
    timeout connect 1s
    timeout http-keep-alive 1s
    timeout http-request 1s
    timeout queue 1s
    timeout server 1s
    timeout server-fin 1s
    timeout tarpit 1s
    timeout tunnel 1s";

const OPTIONS: &str = "abortonclose accept-unsafe-violations-in-http-request accept-unsafe-violations-in-http-response
    allbackups checkcache contstats disable-h2-upgrade dontlog-normal dontlognull forwardfor
    h1-case-adjust-bogus-client h1-case-adjust-bogus-server http-buffer-request http-ignore-probes http-keep-alive
    http-no-delay http-pretend-keepalive http-server-close http-use-proxy-header httpchk httpclose
    idle-close-on-response independent-streams ldap-check log-health-checks log-separate-errors logasap mysql-check
    nolinger originalto persist prefer-last-server redis-check smtpchk socket-stats splice-auto splice-request
    splice-response ssl-hello-chk tcp-check tcp-smart-accept tcp-smart-connect";

fn is_inherited(line: &str, section: &str) -> bool {
    let request = RenderedOutput {
        config: File::in_memory("haproxy.cfg", format!("defaults\n {line}\n{section} a")),
        files: Vec::new(),
        now: 0,
    };
    let config = HaproxyConfig::of(&request);
    let variants = config.sections().last().unwrap().effective().unwrap();
    variants[0].lines().next().is_some()
}

/// Returns what HAProxy says about a section that has all lines, the first one in line 3.
fn haproxy_output(section: &str, lines: &[String]) -> String {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("haproxy.cfg");
    fs::write(&path, format!("{section} a\n mode http\n{}\n", lines.join("\n"))).unwrap();

    let output = Command::new(tools::haproxy("3.4"))
        .args(["-c", "-f"])
        .arg(path)
        .output();
    String::from_utf8_lossy(&output.unwrap().stderr).into_owned()
}

#[test]
#[ignore = "make test-proxy"]
fn a_section_inherits_exactly_the_lines_for_which_it_has_the_capability() {
    let options = OPTIONS.split_whitespace().map(|name| format!("option {name}"));
    let lines: Vec<_> = LINES
        .lines()
        .map(|line| line.trim().to_owned())
        .chain(options)
        .collect();

    // A line that HAProxy does not know at all would count as ignored on both sides.
    let output = haproxy_output("listen", &lines);
    assert!(!output.contains("unknown"), "{output}");

    let mut differences = Vec::new();
    for section in ["frontend", "backend"] {
        let output = haproxy_output(section, &lines);
        for (number, line) in (3..).zip(&lines) {
            let is_ignored = output.contains(&format!("haproxy.cfg:{number}]"));
            if is_inherited(line, section) == is_ignored {
                differences.push(format!("{section}: {line}"));
            }
        }
    }
    assert_eq!(differences, [""; 0]);
}
