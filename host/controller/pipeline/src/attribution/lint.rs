//! Finds the user's lines that `haproxy -c` accepts, but that have no effect, disturb the request engine, or fail in an
//! unprivileged pod.

use std::{collections::HashMap, path::Path};

use haptic_haproxy::{
    config_check::PodContents,
    file_uses::{file_uses, loaded_words},
};
use haptic_model::{
    CONFIG_PATH, Finding, FindingCode, Rendered,
    syntax::{self, ListenAddress},
};
use haptic_render::Renderer;

use super::{LineSource, causes::remove_repeats};

/// The actions after which HAProxy runs no further rule of the same kind.
const FINAL_ACTIONS: [&str; 7] = [
    "allow",
    "deny",
    "reject",
    "return",
    "silent-drop",
    "tarpit",
    "use-service",
];

struct Linter<'a> {
    rendered: &'a Rendered,
    renderer: &'a Renderer,
    pod: PodContents,
    findings: Vec<Finding>,
    /// For each kind of rule in the current section, the line after which no such rule applies.
    final_rules: HashMap<&'a str, u32>,
    /// The line of the current section that selects a computed backend.
    routing: Option<u32>,
    default_backend: Option<u32>,
    /// The `http-request allow` rules of the current section.
    allows: Vec<u32>,
}

pub(crate) fn lint(rendered: &Rendered, renderer: &Renderer) -> Vec<Finding> {
    let Some(config) = rendered.files.get(CONFIG_PATH) else {
        return Vec::new();
    };
    let config = String::from_utf8_lossy(&config.content);
    let mut linter = Linter {
        rendered,
        renderer,
        pod: PodContents::from_files(&rendered.files),
        findings: Vec::new(),
        final_rules: HashMap::new(),
        routing: None,
        default_backend: None,
        allows: Vec::new(),
    };
    let mut conditions = 0;
    for (number, (section, line)) in (1..).zip(syntax::lines_in_sections(&config)) {
        if line.contains("opt@") {
            linter.optional_files(number, line);
        }
        if conditions == 0 && section != "peers" && matches!(syntax::keyword(line), "bind" | "dgram-bind") {
            linter.bound_ports(number, line);
        }
        match syntax::keyword(line) {
            ".if" => conditions += 1,
            ".endif" => conditions -= 1,
            keyword if syntax::is_section(keyword) => linter.start_section(),
            _ if conditions > 0 => {}
            "default_backend" => linter.default_backend(number),
            kind @ ("use_backend" | "http-request" | "http-response") => linter.rule(number, kind, line),
            keyword if section == "global" || keyword == "bind" => linter.process_setting(number, line),
            _ => {}
        }
    }
    remove_repeats(&mut linter.findings);
    linter.findings
}

impl<'a> Linter<'a> {
    fn start_section(&mut self) {
        self.final_rules.clear();
        self.allows.clear();
        self.routing = None;
        self.default_backend = None;
    }

    fn default_backend(&mut self, number: u32) {
        if let Some(earlier) = self.default_backend.replace(number) {
            let hint = "remove one of them; with the bundled frontends, use the hook `default-backend`";
            self.warn(
                earlier,
                "this line has no effect, because a later `default_backend` replaces it",
                hint,
            );
        }
    }

    fn rule(&mut self, number: u32, kind: &'a str, line: &str) {
        let argument = line.split_whitespace().nth(1).unwrap_or_default();
        match (kind, argument) {
            ("http-request", "allow") => self.allows.push(number),
            ("http-request", "lua.decide") => self.decision(),
            _ => {}
        }
        if let Some(earlier) = self.final_rules.get(kind) {
            let message =
                format!("this rule never applies, because the one at {CONFIG_PATH}:{earlier} has no condition");
            return self.warn(number, &message, "move it before that rule, or remove it");
        }
        if kind == "use_backend" && argument == "%[var(txn.backend)]" {
            self.routing = Some(number);
        } else if kind == "use_backend" && self.routing.is_some_and(|routing| !self.source(routing).is_users()) {
            let message =
                "this rule never applies to a request that has a route, because routing selects a backend first";
            self.warn(number, message, "move it into a snippet `routed/99-own`");
        }
        let has_condition = || {
            syntax::words(line)
                .iter()
                .any(|word| matches!(&*word.text, "if" | "unless"))
        };
        if (kind == "use_backend" || FINAL_ACTIONS.contains(&argument)) && !has_condition() {
            self.final_rules.insert(kind, number);
        }
    }

    fn decision(&mut self) {
        for number in std::mem::take(&mut self.allows) {
            let message = "this rule skips routing or access control, so the requests that it matches fail on routes with options";
            self.warn(
                number,
                message,
                "remove it, and add its negated condition to the rules that it should skip",
            );
        }
    }

    /// `txn:done(reply)` runs the rules for responses, whose Lua actions crash HAProxy if they share its Lua state.
    fn sends_reply_beside_engine(&self, script: &str) -> bool {
        let files = &self.rendered.files;
        let script = files
            .get(script)
            .filter(|_| files.contains_key("general/request-engine.lua"));
        let text = script.map_or_default(|file| String::from_utf8_lossy(&file.content));
        text.split(":done(")
            .skip(1)
            .any(|arguments| !arguments.starts_with(')'))
    }

    fn process_setting(&mut self, number: u32, line: &str) {
        let is_read_only = |path: &str| {
            let path = path.trim_start_matches("unix@");
            ["/etc/", "/run/", "/usr/", "/var/"]
                .iter()
                .any(|directory| path.starts_with(directory))
                && !path.contains("/run/haptic/")
        };
        match syntax::texts(&syntax::words(line))[..] {
            ["chroot", "/"] => {}
            [keyword @ ("chroot" | "user" | "group" | "uid" | "gid"), ..] => {
                let message =
                    format!("`{keyword}` needs root, so HAProxy does not start with it in an unprivileged pod");
                self.warn(number, &message, "remove the line, unless haptic runs as root");
            }
            ["lua-load-per-thread", script, ..] if self.sends_reply_beside_engine(script) => {
                let message = format!(
                    "{script} sends a reply with `txn:done`, which crashes HAProxy on a route that edits responses"
                );
                self.warn(
                    number,
                    &message,
                    "load it with `lua-load`, which gives it a Lua state of its own",
                );
            }
            ["pidfile" | "bind", path, ..] | ["stats", "socket", path, ..] if is_read_only(path) => {
                let message =
                    format!("HAProxy does not start unless it can create {path}, which is read-only in a pod");
                self.warn(
                    number,
                    &message,
                    "remove the line, use /run/haptic, or mount a volume; `haptic show` needs no socket",
                );
            }
            _ => {}
        }
    }

    /// HAProxy treats a missing `opt@` file as empty, which opens a block list.
    fn optional_files(&mut self, number: u32, line: &str) {
        for used in file_uses(line, &syntax::words(line))
            .into_iter()
            .filter(|used| used.is_optional)
        {
            let path = used.path.text.as_str();
            if !self.rendered.files.contains_key(path) && self.pod.declaration(Path::new(path)).is_none() {
                let message = format!("no template renders the optional file {path}, so it counts as empty");
                let hint = "render it from `files` or `maps`, or list it in `haproxyPod.files` if the pods have it";
                self.warn(number, &message, hint);
            }
        }
    }

    fn bound_ports(&mut self, number: u32, line: &str) {
        let Some(declared) = &self.pod.ports else { return };
        let words = loaded_words(line, &|name| self.pod.variables.get(name).cloned());
        let [keyword, addresses, ..] = syntax::texts(&words)[..] else {
            return;
        };
        let unreachable = addresses.split(',').find_map(|address| {
            let ListenAddress { is_tcp, ip, mut ports } = ListenAddress::parse(address)?;
            let is_local = ip.is_some_and(|ip| ip.is_loopback()) || address.starts_with("localhost:");
            let (protocol, open) = if is_tcp && keyword == "bind" {
                ("TCP", &declared.tcp)
            } else {
                ("UDP", &declared.udp)
            };
            Some((ports.find(|port| !is_local && !open.contains(port))?, protocol))
        });
        if let Some((port, protocol)) = unreachable {
            let message = format!("no port of the pods or of their Service leads to {protocol} port {port}");
            let hint = "add it to the chart's haproxy.extraPorts, with `internal: true` to keep it off the Service";
            self.warn(number, &message, hint);
        }
    }

    fn source(&self, number: u32) -> LineSource<'a> {
        LineSource::locate(CONFIG_PATH, number, self.rendered, self.renderer)
    }

    fn warn(&mut self, number: u32, message: &str, hint: &str) {
        // Locating a line reads every template, so the lines of objects, whose number has no limit, are skipped.
        if self
            .rendered
            .sources
            .origin(CONFIG_PATH, number)
            .is_some_and(|origin| origin.unit.is_some())
        {
            return;
        }
        let source = self.source(number);
        if source.is_users() {
            self.findings.push(
                source
                    .annotate(Finding::warning(FindingCode::TemplateWarning, message), 0)
                    .hint(hint),
            );
        }
    }
}
