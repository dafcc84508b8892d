//! Checks that this machine can run standalone mode and the offline commands.

use haptic_command::{
    builtin,
    offline::{self, HaproxyChoice},
    plugin_host,
};
use haptic_haproxy::{
    config_check::{Cancellation, ConfigCheckVerdict, Enforcement},
    engine, engine_probe,
    version::{DYNAMIC_BACKENDS, HaproxyBinary, NEWEST_TESTED, PREFERRED},
};
use haptic_model::{CONFIG_PATH, File, FileKind, FilePath, FileSet};
use haptic_plugin_host::PluginSettings;

use crate::doctor::Report;

/// HAProxy's optional features, and what needs each.
const FEATURES: [(&str, &str); 6] = [
    ("OPENSSL", "the library ssl"),
    ("PROMEX", "the library metrics"),
    ("QUIC", "HTTP/3"),
    ("LUA", "annotations, RoutePolicies and Gateway API"),
    ("PCRE2", "annotations, RoutePolicies and Gateway API"),
    ("LIBCRYPT", "hashed passwords"),
];
const MINIMAL_CONFIG: &str = "frontend test\n  timeout client 1s\n  bind 127.0.0.1:8080\n";
/// A small built-in plugin that needs no configuration.
const TEST_PLUGIN: &str = "error-file";

pub(super) fn check(haproxy: &HaproxyChoice, report: &mut Report) {
    match haproxy.find() {
        Ok(binary) => {
            check_haproxy(&binary, report);
            check_sandbox(&binary, report);
            check_engine(&binary, report);
        }
        Err(error) => {
            let text = error.to_string();
            let (message, next_step) = text
                .split_once("; ")
                .unwrap_or((&text, "specify HAProxy with --haproxy"));
            report.fail("HAProxy", message, next_step);
        }
    }
    check_plugins(report);
}

fn check_haproxy(binary: &HaproxyBinary, report: &mut Report) {
    let found = format!("version {} at {}", binary.version, binary.path.display());
    if binary.minor > NEWEST_TESTED {
        let next_step = format!("use HAProxy {NEWEST_TESTED} or older in production, or upgrade haptic");
        report.warn(
            "HAProxy",
            format!("{found} is newer than any that haptic is tested with"),
            next_step,
        );
    } else if binary.minor >= DYNAMIC_BACKENDS {
        report.ok("HAProxy", found);
    } else if binary.minor < PREFERRED {
        let next_step = format!("install HAProxy {PREFERRED} or newer, unless you have your own haproxy.cfg");
        report.warn(
            "HAProxy",
            format!("{found} cannot run the bundled libraries"),
            next_step,
        );
    } else {
        let next_step = format!("install HAProxy {DYNAMIC_BACKENDS} or newer to add backends without a reload");
        report.warn("HAProxy", format!("{found} reloads for every new backend"), next_step);
    }
    if let Some(release) = binary.missing_security_release() {
        let message = format!(
            "HAProxy {} lacks fixes for request smuggling and for bypasses of rules",
            binary.version
        );
        let next_step = format!("install HAProxy {release} or newer, unless your distribution has backported them");
        report.warn("security", message, next_step);
    }

    let features = match binary.features() {
        Ok(features) => features,
        Err(error) => return report.fail("features", error.to_string(), "reinstall HAProxy"),
    };
    let (present, absent): (Vec<_>, Vec<_>) = FEATURES
        .iter()
        .partition(|(name, _)| features.iter().any(|feature| feature == name));
    if !present.is_empty() {
        report.ok(
            "features",
            present.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", "),
        );
    }
    for (name, purpose) in absent {
        let next_step = format!("to use {purpose}, install an HAProxy that is built with USE_{name}=1");
        report.warn("features", format!("HAProxy is built without {name}"), next_step);
    }
}

fn check_sandbox(binary: &HaproxyBinary, report: &mut Report) {
    let next_step = "check that TMPDIR is writable and that no security policy keeps haptic from starting HAProxy";
    let jail = match run_check(binary) {
        Ok(verdict) if verdict.passed => verdict.jail,
        Ok(verdict) => {
            let messages: Vec<_> = verdict.messages.iter().map(|message| message.text.as_str()).collect();
            let message = format!("`haproxy -c` rejects a minimal configuration: {}", messages.join("; "));
            return report.fail("sandbox", message, next_step);
        }
        Err(error) => return report.fail("sandbox", format!("{error:#}"), next_step),
    };
    for (name, enforcement, next_step) in [
        (
            "Landlock",
            jail.landlock,
            "use Linux 5.13 or newer with landlock in the `lsm=` boot parameter",
        ),
        (
            "seccomp",
            jail.seccomp,
            "use a kernel and a container runtime that allow seccomp filters",
        ),
        ("resource limits", jail.rlimits, "allow haptic to call setrlimit"),
        (
            "namespaces",
            jail.namespaces,
            "allow unprivileged user namespaces, or rely on Landlock and seccomp",
        ),
    ] {
        match enforcement {
            Enforcement::Enforced => report.ok("sandbox", format!("`haproxy -c` runs with {name}")),
            Enforcement::Unavailable(reason) => {
                report.warn(
                    "sandbox",
                    format!("`haproxy -c` runs without {name}: {reason}"),
                    next_step,
                );
            }
        }
    }
}

fn run_check(binary: &HaproxyBinary) -> anyhow::Result<ConfigCheckVerdict> {
    let file = File::new(FilePath::new(CONFIG_PATH)?, FileKind::Config, MINIMAL_CONFIG.to_owned());
    let files = FileSet::from_iter([(file.path.clone(), file)]);
    Ok(offline::checker(&binary.path)?.check(&files, &Cancellation::default())?)
}

fn check_engine(binary: &HaproxyBinary, report: &mut Report) {
    let failure = offline::checker(&binary.path).and_then(|checker| Ok(engine_probe::check_failure(&checker)?));
    match failure.unwrap_or_else(|error| Some(format!("{error:#}"))) {
        None => report.ok(
            "request engine",
            format!("HAProxy loads the module, with interface {}", engine::INTERFACE),
        ),
        Some(reason) => report.fail(
            "request engine",
            format!("HAProxy cannot load the module, which the bundled routing needs: {reason}"),
            "use an HAProxy that exports Lua 5.4 and runs with a glibc at least as new as haptic's, and mount /proc",
        ),
    }
}

fn check_plugins(report: &mut Report) {
    let modules = builtin::modules();
    let Some(module) = modules.get(TEST_PLUGIN) else {
        return report.fail("plugins", "this binary has no built-in plugins", "install haptic again");
    };
    match plugin_host::create().and_then(|host| Ok(host.load(TEST_PLUGIN, module, None, &PluginSettings::default())?)) {
        Ok(_) => report.ok(
            "plugins",
            format!("{} are built in, and WebAssembly runs", modules.len()),
        ),
        Err(error) => {
            let next_step = "allow executable memory mappings, and remove any limit on virtual memory (`ulimit -v`)";
            report.fail("plugins", format!("{error:#}"), next_step);
        }
    }
}
