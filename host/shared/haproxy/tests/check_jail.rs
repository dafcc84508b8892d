//! Tests the check jail with real HAProxy binaries and hostile file sets, both in-process and through the helper
//! process.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::{fmt, fs, net::TcpListener, sync::LazyLock, thread, time::Duration};

use haptic_haproxy::config_check::{
    Cancellation, ConfigCheckError, ConfigCheckLimits, ConfigCheckSeverity, ConfigCheckVerdict, ConfigChecker,
    Enforcement, Starter, TimeoutCause,
};
use haptic_haproxy::{engine::EngineModule, engine_probe::check_failure};
use haptic_model::{File, FileKind, FilePath, FileSet};
use haptic_test_support::{binary, modules, tools};

const NEWEST: &str = "3.4";
const VERSIONS: [&str; 3] = ["3.0", "3.2", NEWEST];

struct Case {
    version: &'static str,
    starter: Starter,
}

/// Returns a starter that uses the `haptic` binary of the same build as its helper process.
fn starter() -> Starter {
    Starter::Process {
        program: binary(),
        arguments: vec!["check-jail".to_owned()],
    }
}

fn version_cases(version: &'static str) -> [Case; 2] {
    [Starter::InProcess, starter()].map(|starter| Case { version, starter })
}

fn cases() -> Vec<Case> {
    VERSIONS.into_iter().flat_map(version_cases).collect()
}

fn set(files: &[(&str, FileKind, &str)]) -> FileSet {
    files
        .iter()
        .map(|&(path, kind, content)| {
            let path = FilePath::new(path).unwrap();
            (path.clone(), File::new(path, kind, content.to_owned()))
        })
        .collect()
}

/// Builds a valid configuration around the given lines.
fn config(global: &str, frontend: &str) -> String {
    format!(
        "global\n  default-path config\n{global}defaults\n  mode http\n  timeout connect 1s\n  timeout client 1s\n  \
         timeout server 1s\nfrontend http\n  bind :8080\n{frontend}  default_backend app\nbackend app\n  server s1 \
         127.0.0.1:80 check\n"
    )
}

fn lua(script: &str) -> FileSet {
    let text = config(
        "  tune.lua.bool-sample-conversion normal\n  lua-load general/probe.lua\n",
        "",
    );
    // HAProxy 3.2 warns if this setting is missing, but 3.0 does not support it.
    let text =
        format!(".if !version_atleast(3.1)\n.endif\n{text}").replace("  tune.lua.bool-sample-conversion normal\n", "");
    set(&[
        ("haproxy.cfg", FileKind::Config, &text),
        ("general/probe.lua", FileKind::General, script),
    ])
}

impl Case {
    fn checker(&self, limits: ConfigCheckLimits) -> ConfigChecker {
        ConfigChecker::new(tools::haproxy(self.version), limits)
            .unwrap()
            .with_starter(self.starter.clone())
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let by = match self.starter {
            Starter::InProcess => "this process",
            Starter::Process { .. } => "a helper process",
        };
        write!(f, "HAProxy {} started by {by}", self.version)
    }
}

fn check(case: &Case, files: &FileSet) -> ConfigCheckVerdict {
    case.checker(ConfigCheckLimits::STANDARD)
        .check(files, &Cancellation::new())
        .unwrap()
}

fn texts(verdict: &ConfigCheckVerdict) -> String {
    verdict
        .messages
        .iter()
        .map(|message| message.text.as_str())
        .collect::<Vec<_>>()
        .join("\n")
}

/// Runs a Lua script at load time and returns the output that it reports through an error.
fn probe(case: &Case, script: &str) -> String {
    let verdict = check(
        case,
        &lua(&format!(
            "local out = {{}}\nlocal function say(...) out[#out+1] = table.concat({{...}}, ' ') end\n{script}\nerror('SAID ' .. table.concat(out, ' | '))\n"
        )),
    );
    assert!(!verdict.passed);
    let text = texts(&verdict);
    assert!(text.contains("SAID"), "{text}");
    text
}

#[test]
#[ignore = "make test"]
fn passes_a_valid_set_and_enforces_the_baseline_isolation() {
    let text = config(
        "  maxconn 100000\n  user 1234\n".replace("  user 1234\n", "").as_str(),
        "  bind :::8081 v6only\n  http-request set-header x %[path,map(maps/a.map)]\n",
    );
    let files = set(&[
        ("haproxy.cfg", FileKind::Config, &text),
        ("maps/a.map", FileKind::Map, "/a b\n"),
    ]);
    for case in &cases() {
        let verdict = check(case, &files);
        assert!(verdict.passed, "{case}: {:?}", verdict.messages);
        assert!(verdict.messages.is_empty(), "{case}: {:?}", verdict.messages);
        assert!(verdict.haproxy_version.starts_with(case.version));
        assert_eq!(verdict.jail.landlock, Enforcement::Enforced);
        assert_eq!(verdict.jail.seccomp, Enforcement::Enforced);
        assert_eq!(verdict.jail.rlimits, Enforcement::Enforced);
        if rustix::process::getuid().is_root() {
            assert_eq!(verdict.jail.namespaces, Enforcement::Enforced);
        }
    }
}

#[test]
#[ignore = "make test"]
fn reports_file_and_line_of_errors() {
    let files = set(&[("haproxy.cfg", FileKind::Config, &config("", "  bogus\n"))]);
    for case in &cases() {
        let verdict = check(case, &files);
        assert!(!verdict.passed);
        let [message] = verdict.messages.as_slice() else {
            panic!("{case}: {:?}", verdict.messages)
        };
        assert_eq!(message.severity, ConfigCheckSeverity::Error);
        assert_eq!(message.file.as_deref(), Some("haproxy.cfg"));
        assert_eq!(message.line, 10);
        assert_eq!(message.text, "unknown keyword 'bogus' in 'frontend' section");
    }
}

#[test]
#[ignore = "make test"]
fn loads_only_the_ca_files_that_the_configuration_names() {
    // With these settings, HAProxy 3.4 prints an error if it loads the system's CAs.
    let global =
        "  default-path origin /usr/lib\n  setenv SSL_CERT_DIR /nonexistent\n  httpclient.ssl.verify required\n";
    for version in VERSIONS {
        let case = Case {
            version,
            starter: Starter::InProcess,
        };
        for line in ["", "  httpclient.ssl.ca-file missing.pem\n"] {
            let verdict = check(
                &case,
                &set(&[("haproxy.cfg", FileKind::Config, &config(&format!("{global}{line}"), ""))]),
            );
            assert_eq!(
                verdict.messages.is_empty(),
                line.is_empty(),
                "{case}: {line}: {}",
                texts(&verdict)
            );
        }
    }
}

#[test]
#[ignore = "make test"]
fn lua_cannot_read_or_write_outside_of_the_set() {
    let outside = tempfile::tempdir().unwrap();
    fs::write(outside.path().join("token"), "secret-token").unwrap();
    let outside = outside.path().display();
    let script = format!(
        "for _, path in ipairs{{'/etc/passwd', '/proc/self/environ', '/proc/1/cmdline', '{outside}/token'}} do\n local f = io.open(path)\n say(path, f and 'READ ' .. tostring(f:read('a')) or 'refused')\nend\nfor _, path in ipairs{{'{outside}/new', 'general/new', '/dev/shm/hxnew', 'haproxy.cfg'}} do\n say(path, io.open(path, 'w') and 'WROTE' or 'refused')\nend\nsay(io.open('general/probe.lua') and 'own file read' or 'own file refused')"
    );
    for case in &cases() {
        let output = probe(case, &script);
        assert!(
            !output.contains("READ") && !output.contains("WROTE"),
            "{case}: {output}"
        );
        assert!(output.contains("own file read"), "{case}: {output}");
    }
}

#[test]
#[ignore = "make test"]
fn lua_cannot_start_programs_or_see_the_environment() {
    let script = "say('execute', tostring(os.execute('true')))\nlocal ok, pipe = pcall(io.popen, 'id')\nlocal read = ok and pipe and pipe:read('a')\nsay('popen', read and #read > 0 and 'RAN' or 'refused')\nsay('home', tostring(os.getenv('HOME')), 'path', tostring(os.getenv('PATH')))";
    for case in &cases() {
        let output = probe(case, script);
        assert!(!output.contains("execute true"), "{case}: {output}");
        assert!(
            output.contains("popen refused") && output.contains("home nil path nil"),
            "{case}: {output}"
        );
    }
}

#[test]
#[ignore = "make test"]
fn configuration_sees_no_environment_variable() {
    let home = std::env::var("HOME").unwrap();
    let files = set(&[(
        "haproxy.cfg",
        FileKind::Config,
        &config("  .notice \"${HOME}\"\n".trim_start(), "  errorfile 503 \"$HOME/x\"\n"),
    )]);
    for case in &cases() {
        let verdict = check(case, &files);
        assert!(!verdict.passed);
        assert!(!texts(&verdict).contains(&home), "{case}: {}", texts(&verdict));
    }
}

#[test]
#[ignore = "make test"]
fn check_cannot_connect_to_a_local_listener() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let port = listener.local_addr().unwrap().port();
    let script = format!(
        "local ok, err = pcall(function()\n local tcp = core.tcp()\n tcp:settimeout(1)\n return tcp:connect('127.0.0.1', {port})\nend)\nsay('connect', tostring(ok), tostring(err))"
    );
    for case in &cases() {
        probe(case, &script);
        assert_eq!(
            listener.accept().unwrap_err().kind(),
            std::io::ErrorKind::WouldBlock,
            "{case} connected"
        );
    }
}

#[test]
#[ignore = "make test"]
fn a_name_need_not_resolve_but_an_address_must_be_valid() {
    let text = config("", "").replace("127.0.0.1:80", "name.invalid:80");
    let files = set(&[("haproxy.cfg", FileKind::Config, &text)]);
    for case in &cases() {
        let verdict = check(case, &files);
        assert!(verdict.passed, "{case}: {:?}", verdict.messages);
        assert!(
            verdict.elapsed < Duration::from_secs(3),
            "{case}: {:?}",
            verdict.elapsed
        );
        let mistyped = text.replace("name.invalid", "10.0.0.256");
        let verdict = check(case, &set(&[("haproxy.cfg", FileKind::Config, &mistyped)]));
        assert!(!verdict.passed);
        let error = verdict
            .messages
            .iter()
            .find(|message| message.severity == ConfigCheckSeverity::Error)
            .unwrap();
        assert_eq!((error.file.as_deref(), error.line), (Some("haproxy.cfg"), 12));
    }
}

#[test]
#[ignore = "make test"]
fn output_quotes_neither_outside_files_nor_private_keys() {
    let key = "MIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEAAoIBAQDJ0";
    let pem = format!("{key}\n-----BEGIN PRIVATE KEY-----\n{key}\n-----END PRIVATE KEY-----\n");
    for (path, secret) in [("/etc/passwd", "root:"), ("ssl/site.pem", key)] {
        let text = config("", &format!("  http-request deny if {{ src -f {path} }}\n"));
        let files = set(&[
            ("haproxy.cfg", FileKind::Config, &text),
            ("ssl/site.pem", FileKind::Cert, &pem),
        ]);
        for case in &cases() {
            let verdict = check(case, &files);
            assert!(!verdict.passed);
            assert!(!texts(&verdict).contains(secret), "{case}: {}", texts(&verdict));
            assert!(
                !texts(&verdict).contains("haptic-check-"),
                "{case}: {}",
                texts(&verdict)
            );
        }
    }
}

#[test]
#[ignore = "make test"]
fn identifies_the_files_a_line_loads_even_if_output_is_redacted() {
    let pem = "-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n";
    let list = "ssl/one.pem a.example\nssl/two.pem b.example\n";
    let bind = "  bind :8443 ssl crt-list ssl/all.crtlist\n";
    // HAProxy quotes a rejected entry in full, including any file name in it.
    let map = "10.0.0.1 a\n'ssl/one.pem' b\n";
    let rule = "  http-request set-header x %[src,map_ip(maps/a.map)]\n";
    for (line, expected) in [
        (bind, &[("ssl/one.pem", 0), ("ssl/two.pem", 0)][..]),
        (rule, &[("maps/a.map", 2)]),
    ] {
        let files = set(&[
            ("haproxy.cfg", FileKind::Config, &config("", line)),
            ("ssl/all.crtlist", FileKind::CrtList, list),
            ("ssl/one.pem", FileKind::Cert, pem),
            ("ssl/two.pem", FileKind::Cert, pem),
            ("maps/a.map", FileKind::Map, map),
        ]);
        for case in &cases() {
            let verdict = check(case, &files);
            let rejected = verdict.messages.iter().find(|message| message.line > 0).unwrap();
            let named: Vec<_> = rejected
                .named
                .iter()
                .map(|named| (named.path.as_str(), named.line))
                .collect();
            assert_eq!(named, expected, "{case}: {}", texts(&verdict));
        }
    }
}

#[test]
#[ignore = "make test"]
fn endless_script_hits_the_timeout() {
    let limits = ConfigCheckLimits {
        wall: Duration::from_millis(700),
        ..ConfigCheckLimits::STANDARD
    };
    for case in &cases() {
        let checker = case.checker(limits);
        let error = checker
            .check(&lua("while true do end"), &Cancellation::new())
            .unwrap_err();
        assert!(
            matches!(
                error,
                ConfigCheckError::TimedOut {
                    cause: TimeoutCause::Lua,
                    ..
                }
            ),
            "{case}: {error}"
        );
    }
}

/// The script takes 0.4 s of CPU time and shares one core with five busy threads, so it outlasts the limit of 1.5 s.
#[test]
#[ignore = "make test"]
fn waiting_for_a_busy_cpu_does_not_count_against_the_time_limit() {
    let mut core = rustix::thread::CpuSet::new();
    core.set(rustix::thread::sched_getcpu());
    // Child threads and processes inherit this CPU affinity.
    rustix::thread::sched_setaffinity(None, &core).unwrap();
    let limits = ConfigCheckLimits {
        wall: Duration::from_millis(1_500),
        ..ConfigCheckLimits::STANDARD
    };
    let files = lua("while os.clock() < 0.4 do end");
    let done = Cancellation::new();
    let outcomes = thread::scope(|scope| {
        for _ in 0..5 {
            scope.spawn(|| {
                while !done.is_cancelled() {
                    std::hint::spin_loop();
                }
            });
        }
        let outcomes = std::panic::catch_unwind(|| {
            version_cases(NEWEST).map(|case| case.checker(limits).check(&files, &Cancellation::new()))
        });
        done.cancel();
        outcomes
    });
    for outcome in outcomes.unwrap() {
        assert!(outcome.as_ref().is_ok_and(|verdict| verdict.passed), "{outcome:?}");
    }
}

#[test]
#[ignore = "make test"]
fn a_check_without_lua_that_runs_out_of_time_does_not_blame_lua() {
    let map: String = (0..300_000).map(|number| format!("^host{number}$ app\n")).collect();
    let text = config("", "  use_backend %[req.hdr(host),map_reg(maps/large.map)]\n");
    let files = set(&[
        ("haproxy.cfg", FileKind::Config, &text),
        ("maps/large.map", FileKind::Map, &map),
    ]);
    let limits = ConfigCheckLimits {
        wall: Duration::from_millis(50),
        ..ConfigCheckLimits::STANDARD
    };
    let error = version_cases(NEWEST)[0]
        .checker(limits)
        .check(&files, &Cancellation::new())
        .unwrap_err();
    assert!(
        matches!(
            error,
            ConfigCheckError::TimedOut {
                cause: TimeoutCause::Size,
                ..
            } | ConfigCheckError::Starved { .. }
        ),
        "{error}"
    );
    assert!(!error.to_string().contains("Lua"), "{error}");
}

#[test]
#[ignore = "make test"]
fn cpu_time_is_bounded() {
    let limits = ConfigCheckLimits {
        wall: Duration::from_secs(30),
        cpu: Duration::from_secs(1),
        ..ConfigCheckLimits::STANDARD
    };
    for case in &version_cases(NEWEST) {
        let checker = case.checker(limits);
        let error = checker
            .check(&lua("while true do end"), &Cancellation::new())
            .unwrap_err();
        assert!(matches!(error, ConfigCheckError::Killed { signal: 9, .. }), "{error}");
    }
}

#[test]
#[ignore = "make test-proxy"]
fn memory_is_bounded() {
    let limits = ConfigCheckLimits {
        memory_bytes: 512 << 20,
        ..ConfigCheckLimits::STANDARD
    };
    for case in &cases() {
        let checker = case.checker(limits);
        let script = "local t = {}\nfor i = 1, 100 do t[i] = string.rep(tostring(i), 32 * 1024 * 1024) end";
        let outcome = checker.check(&lua(script), &Cancellation::new());
        assert!(
            !outcome.as_ref().is_ok_and(|verdict| verdict.passed),
            "{case}: {outcome:?}"
        );
        assert!(
            !matches!(outcome, Err(ConfigCheckError::TimedOut { .. })),
            "{case}: {outcome:?}"
        );
    }
}

#[test]
#[ignore = "make test"]
fn output_is_bounded() {
    let limits = ConfigCheckLimits {
        output_bytes: 4096,
        ..ConfigCheckLimits::STANDARD
    };
    for case in &version_cases(NEWEST) {
        let checker = case.checker(limits);
        let script = "for i = 1, 20000 do io.stderr:write(string.rep('x', 100), '\\n') end";
        let verdict = checker.check(&lua(script), &Cancellation::new()).unwrap();
        assert!(verdict.passed);
        assert!(texts(&verdict).len() <= 4096);
    }
}

#[test]
#[ignore = "make test"]
fn cancelled_check_is_killed_and_never_passes() {
    for case in &version_cases(NEWEST) {
        // No limit ends the script within the runner's timeout, so only the cancellation can.
        let hours = Duration::from_hours(2);
        let checker = case.checker(ConfigCheckLimits {
            wall: hours,
            cpu: hours,
            ..ConfigCheckLimits::STANDARD
        });
        let cancellation = Cancellation::new();
        let canceller = cancellation.clone();
        let error = thread::scope(|scope| {
            let running = scope.spawn(|| checker.check(&lua("while true do end"), &cancellation));
            canceller.cancel();
            running.join().unwrap().unwrap_err()
        });
        assert!(matches!(error, ConfigCheckError::Cancelled), "{error}");

        let good = set(&[("haproxy.cfg", FileKind::Config, &config("", ""))]);
        let error = checker.check(&good, &cancellation).unwrap_err();
        assert!(matches!(error, ConfigCheckError::Cancelled), "{error}");
    }
}

#[test]
#[ignore = "make test"]
fn set_without_listener_or_configuration_does_not_pass() {
    let files = set(&[("haproxy.cfg", FileKind::Config, "global\n  default-path config\n")]);
    for case in &cases() {
        let verdict = check(case, &files);
        assert!(!verdict.passed);
        assert!(
            texts(&verdict).contains("no listener"),
            "{case}: {:?}",
            verdict.messages
        );
    }
    let error = version_cases(NEWEST)[0]
        .checker(ConfigCheckLimits::STANDARD)
        .check(&set(&[]), &Cancellation::new())
        .unwrap_err();
    assert!(matches!(error, ConfigCheckError::NoConfig));
}

#[test]
#[ignore = "make test"]
fn missing_or_broken_helper_is_an_error() {
    let good = set(&[("haproxy.cfg", FileKind::Config, &config("", ""))]);
    let checker = ConfigChecker::new(tools::haproxy(NEWEST), ConfigCheckLimits::STANDARD).unwrap();
    for (program, expected) in [
        ("/nowhere/haptic", "No such file"),
        ("/bin/true", "unexpected output from the check helper process: ``"),
    ] {
        let starter = Starter::Process {
            program: program.into(),
            arguments: Vec::new(),
        };
        let error = checker
            .clone()
            .with_starter(starter)
            .check(&good, &Cancellation::new())
            .unwrap_err();
        assert!(
            matches!(error, ConfigCheckError::Spawn { .. }) && error.to_string().contains(expected),
            "{error}"
        );
    }
}

#[test]
#[ignore = "make test"]
fn resolvers_sections_pass_without_a_warning_or_access_to_resolv_conf() {
    let resolvers = |lines: &str| {
        let text = config("", "").replace("127.0.0.1:80", "name.invalid:80 resolvers pod init-addr none");
        set(&[(
            "haproxy.cfg",
            FileKind::Config,
            &format!("{text}resolvers pod\n{lines}"),
        )])
    };
    for case in &cases() {
        for lines in [
            "  parse-resolv-conf\n",
            "\tparse-resolv-conf # pod\n  nameserver a 127.0.0.1:5353\n",
        ] {
            let verdict = check(case, &resolvers(lines));
            assert!(
                verdict.passed && verdict.messages.is_empty(),
                "{case}: {:?}",
                verdict.messages
            );
        }
        let verdict = check(case, &resolvers("  parse-resolv-conf\n  bogus\n"));
        assert_eq!(
            (verdict.passed, verdict.messages[0].line),
            (false, 15),
            "{case}: {:?}",
            verdict.messages
        );
        let verdict = check(case, &resolvers(""));
        assert!(
            texts(&verdict).contains("no nameservers"),
            "{case}: {:?}",
            verdict.messages
        );
        let output = probe(case, "say(io.open('/etc/resolv.conf') and 'READ' or 'refused')");
        assert!(output.contains("SAID refused"), "{case}: {output}");
    }
}

#[test]
#[ignore = "make test"]
fn a_bind_with_an_empty_crt_list_gets_the_fallback_certificate() {
    let bind = "  bind :8443 ssl \"${HAPTIC_FALLBACK_TLS[*]}\" crt-list ssl/https.crtlist\n";
    // The second default is not a keyword, so that case passes only if the check sets the variable.
    for default in ["strict-sni", "bogus"] {
        let text = config(&format!("  presetenv HAPTIC_FALLBACK_TLS {default}\n"), bind);
        let files = set(&[
            ("haproxy.cfg", FileKind::Config, &text),
            ("ssl/https.crtlist", FileKind::CrtList, ""),
        ]);
        for case in &cases() {
            let verdict = check(case, &files);
            assert!(
                verdict.passed && verdict.messages.is_empty(),
                "{case}: {:?}",
                verdict.messages
            );
        }
    }
}

#[test]
#[ignore = "make test"]
fn skips_the_users_whose_passwords_the_agent_verifies() {
    let users = "userlist people\n.if !defined(HAPTIC_PASSWORD_SOCKET)\n  user ann bogus\n.endif\n";
    for case in &cases() {
        let check_with = |users: &str| {
            check(
                case,
                &set(&[("haproxy.cfg", FileKind::Config, &(config("", "") + users))]),
            )
        };
        let verdict = check_with(users);
        assert!(
            verdict.passed && verdict.messages.is_empty(),
            "{case}: {:?}",
            verdict.messages
        );
        assert!(!check_with(&users.replace('!', "")).passed, "{case}");
    }
}

/// Runs `test` on a thread for which the kernel appears not to implement the system call, as for its child processes.
fn without_system_call(call: i64, test: impl FnOnce() + Send) {
    use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};
    let missing = SeccompAction::Errno(libc::ENOSYS.cast_unsigned());
    let arch = std::env::consts::ARCH.try_into().unwrap();
    let filter = SeccompFilter::new([(call, Vec::new())].into(), SeccompAction::Allow, missing, arch).unwrap();
    thread::scope(|scope| {
        scope.spawn(|| {
            seccompiler::apply_filter(&BpfProgram::try_from(filter).unwrap()).unwrap();
            test();
        });
    });
}

#[test]
#[ignore = "make test"]
fn checks_work_without_pidfd_open() {
    without_system_call(libc::SYS_pidfd_open, || {
        for case in &version_cases(NEWEST) {
            assert!(
                check(case, &set(&[("haproxy.cfg", FileKind::Config, &config("", ""))])).passed,
                "{case}"
            );
            let rejected = check(
                case,
                &set(&[("haproxy.cfg", FileKind::Config, &config("", "  bogus\n"))]),
            );
            assert!(
                !rejected.passed && texts(&rejected).contains("bogus"),
                "{case}: {:?}",
                rejected.messages
            );
            let checker = case.checker(ConfigCheckLimits {
                wall: Duration::from_millis(100),
                ..ConfigCheckLimits::STANDARD
            });
            let error = checker
                .check(&lua("while true do end"), &Cancellation::new())
                .unwrap_err();
            assert!(
                matches!(
                    error,
                    ConfigCheckError::TimedOut { .. } | ConfigCheckError::Starved { .. }
                ),
                "{case}: {error}"
            );
        }
    });
}

#[test]
#[ignore = "make test"]
fn without_landlock_only_errors_are_reported_as_a_rejection() {
    without_system_call(libc::SYS_landlock_create_ruleset, || {
        for case in &version_cases(NEWEST) {
            for (line, passes) in [(".warning private-text\n", true), ("  private-text\n", false)] {
                let verdict = check(case, &set(&[("haproxy.cfg", FileKind::Config, &config("", line))]));
                assert!(!verdict.jail.landlock.is_enforced());
                let text = texts(&verdict);
                assert_eq!(
                    (verdict.passed, text.contains("rejected")),
                    (passes, !passes),
                    "{case}: {text}"
                );
                assert!(
                    text.contains("withheld") && !text.contains("private-text"),
                    "{case}: {text}"
                );
            }
        }
    });
}

static ENGINE: LazyLock<EngineModule> =
    LazyLock::new(|| EngineModule::new(fs::read(modules::request_engine()).unwrap().leak()));

#[test]
#[ignore = "make test"]
fn loads_the_request_engine_and_cannot_change_it() {
    let overwrite = lua("local file = io.open(os.getenv('HAPTIC_REQUEST_ENGINE'), 'r+')\n\
         assert(not (file and file:write('broken') and file:flush()), 'the module was changed')\n");
    for case in &cases() {
        let checker = case.checker(ConfigCheckLimits::STANDARD).with_engine(&ENGINE);
        let verdict = checker.check(&overwrite, &Cancellation::new()).unwrap();
        assert!(
            verdict.passed && verdict.jail.landlock.is_enforced(),
            "{case}: {verdict:?}"
        );
        assert_eq!(check_failure(&checker).unwrap(), None, "{case}");
    }
}

#[test]
#[ignore = "make test"]
fn reports_why_a_corrupt_request_engine_does_not_load() {
    static CORRUPT: EngineModule = EngineModule::new(&[0; 4096]);
    for case in &cases() {
        let failure = check_failure(&case.checker(ConfigCheckLimits::STANDARD).with_engine(&CORRUPT)).unwrap();
        assert!(
            failure
                .as_ref()
                .is_some_and(|message| message.contains("invalid ELF header")),
            "{case}: {failure:?}"
        );
    }
}
