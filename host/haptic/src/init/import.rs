//! Turns a haproxy.cfg into a template. Every line keeps its number.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use haptic_haproxy::file_uses::{file_uses, loaded_words};
use haptic_model::{
    host_names,
    syntax::{self, ListenAddress, Word},
};

use super::files::{ImportedFiles, as_template, read_limited};

/// The longest range of ports that is added to the Service.
const MAX_PORT_RANGE: usize = 100;

#[derive(Default)]
pub(super) struct Import {
    pub(super) template: String,
    pub(super) files: ImportedFiles,
    /// The variables of this process that the configuration reads.
    pub(super) variables: BTreeMap<String, String>,
    /// The ports that other machines can reach, each with its protocol.
    pub(super) ports: BTreeSet<(u16, &'static str)>,
    pub(super) has_privileged_port: bool,
    /// Whether a server has a host name that HAProxy resolves only when it loads.
    pub(super) has_fixed_names: bool,
    /// What was changed, or is left to do, each with its file and line.
    pub(super) notes: Vec<String>,
    /// The variables that the configuration sets itself.
    assigned: BTreeMap<String, String>,
    unset: BTreeSet<String>,
    chroot: Option<PathBuf>,
}

impl Import {
    pub(super) fn read(path: &Path) -> anyhow::Result<Self> {
        let bytes = read_limited(path).with_context(|| format!("reading {}", path.display()))?;
        ensure!(!bytes.contains(&0), "{} is not UTF-8 text; save it as UTF-8", path.display());
        let config =
            String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
        let has_sections = syntax::lines_in_sections(&config).any(|(section, _)| !section.is_empty());
        ensure!(has_sections, "{} has no section such as `frontend` or `listen`; pass a haproxy.cfg", path.display());
        let mut import = Self::default();
        import.files.config_directory = fs::canonicalize(path).unwrap_or_default().with_file_name("");
        for (number, (section, line)) in (1..).zip(syntax::lines_in_sections(&config)) {
            let place = format!("{}:{number}", path.display());
            let is_text = syntax::words(line).iter().all(|word| !word.text.contains(char::REPLACEMENT_CHARACTER));
            ensure!(is_text, "{place}: the line is not UTF-8 text; save the file as UTF-8");
            let mut notes = Vec::new();
            let line = import.convert(section, line.trim_end_matches('\n'), &mut notes);
            import.template.extend([&as_template(&line), "\n"]);
            notes.append(&mut import.files.notes);
            import.notes.extend(notes.iter().map(|note| format!("{place}: {note}")));
        }
        if !import.unset.is_empty() {
            let (path, names) = (path.display(), haptic_util::join(&import.unset, ", "));
            let remedy = "add those that HAProxy gets to spec.haproxyPod.variables";
            import.notes.push(format!("{path}: these variables are not set here: {names}; {remedy}"));
        }
        import.has_fixed_names &= !config.contains("resolvers");
        Ok(import)
    }

    fn convert(&mut self, section: &str, line: &str, notes: &mut Vec<String>) -> String {
        let words = self.expand(line);
        let texts = syntax::texts(&words);
        if let Some(reason) = self.read_setting(section, &texts) {
            notes.push(format!("commented out `{}`: {reason}", texts[0]));
            return line.replacen(texts[0], &format!("# {}", texts[0]), 1);
        }
        let mut replacements = Vec::new();
        match texts[..] {
            ["log", "/dev/log" | "unix@/dev/log", ..] => {
                notes.push("the log now goes to standard output, because a pod has no /dev/log".to_owned());
                replacements.push(words[1].with_text("stdout"));
            }
            ["bind" | "dgram-bind", addresses, ..] if section != "peers" => self.add_ports(texts[0], addresses, notes),
            ["server", _, address, ..] => {
                self.has_fixed_names |= host_names::find(address).is_some() && !address.starts_with("localhost");
                if let (Some(root), Some(path)) = (&self.chroot, address.trim_start_matches("unix@").strip_prefix('/'))
                {
                    replacements.push(words[2].with_text(root.join(path).to_string_lossy()));
                }
            }
            ["lua-prepend-path", pattern] | ["lua-prepend-path", pattern, "path"] => {
                replacements.push(words[1].with_text(self.files.add_lua_path(pattern)));
            }
            ["lua-prepend-path" | "command", ..] | ["external-check", "command", ..] => {
                notes.push("programs and native modules are not copied; add them to the HAProxy image".to_owned());
            }
            ["user", _, .., "insecure-password", _] | ["stats", "auth", ..] if !line.contains("\"$") => {
                notes.push("this password is now in the template; consider reading it from a Secret".to_owned());
            }
            _ => {}
        }
        if matches!(texts[..], ["bind" | "unix-bind", ..] | ["stats", "socket", ..]) {
            for pair in words.windows(2).filter(|pair| matches!(&*pair[0].text, "user" | "group" | "uid" | "gid")) {
                notes.push(format!("removed the socket's `{}`, which needs root", pair[0].text));
                replacements.extend(pair.iter().map(|word| word.with_text("")));
            }
        }
        replacements.extend(file_uses(line, &words).iter().map(|used| self.files.copy(used)));
        replacements.extend(words.iter().filter_map(|word| self.files.store_reference(word)));
        syntax::replace_words(line, replacements)
    }

    /// Splits a line with this process's environment, and records the variables that it reads.
    fn expand(&mut self, line: &str) -> Vec<Word> {
        let names = RefCell::new(BTreeSet::new());
        let words = loaded_words(line, &|name| {
            names.borrow_mut().insert(name.to_owned());
            self.assigned.get(name).cloned().or_else(|| std::env::var(name).ok())
        });
        let tested = ["defined(", "env("]
            .into_iter()
            .flat_map(|call| words.iter().flat_map(move |word| word.text.split(call).skip(1)));
        let tested = tested.filter_map(|rest| Some(rest.split_once(')')?.0.to_owned()));
        for name in names.take().into_iter().chain(tested).filter(|name| !self.assigned.contains_key(name)) {
            if let Ok(value) = std::env::var(&name) {
                self.variables.insert(name, value);
            } else if !name.starts_with('.') && !line.contains(&format!("{{{name}-")) {
                self.unset.insert(name);
            }
        }
        words
    }

    /// Records a setting on which later lines depend. Returns why the line must not stay, if so.
    fn read_setting(&mut self, section: &str, words: &[&str]) -> Option<&'static str> {
        const UNPRIVILEGED: &str = "HAProxy runs as haptic's user, which is unprivileged in a pod";
        match (section, words) {
            ("global", ["chroot", path]) => {
                self.chroot = Some(path.into());
                Some(UNPRIVILEGED)
            }
            ("global", ["user" | "group" | "uid" | "gid" | "setcap", ..]) => Some(UNPRIVILEGED),
            ("global", ["pidfile" | "master-worker", ..]) => Some("the agent manages the process"),
            ("global", ["stats", "socket", path, ..]) if path.contains('/') => {
                Some("`haptic show` replaces this socket")
            }
            (_, [name @ ("crt-base" | "ca-base" | "key-base" | "default-path"), arguments @ ..]) => {
                self.files.set_base(name, arguments);
                Some("the files are now beside the configuration")
            }
            ("global", [keyword @ ("setenv" | "presetenv"), name, value]) => {
                if *keyword == "setenv" || (std::env::var_os(name).is_none() && !self.assigned.contains_key(*name)) {
                    self.assigned.insert((*name).to_owned(), (*value).to_owned());
                }
                None
            }
            _ => None,
        }
    }

    fn add_ports(&mut self, keyword: &str, addresses: &str, notes: &mut Vec<String>) {
        for address in addresses.split(',') {
            let Some(ListenAddress { is_tcp, ip, ports }) = ListenAddress::parse(address) else { continue };
            self.has_privileged_port |= *ports.start() < 1024;
            if ip.is_some_and(|ip| ip.is_loopback()) || address.starts_with("localhost:") {
                continue;
            }
            if !ip.is_some_and(|ip| ip.is_unspecified()) {
                notes.push(format!("a pod cannot bind {address}; for a cluster, write `:{}`", ports.start()));
            }
            if ports.len() > MAX_PORT_RANGE {
                notes.push(format!(
                    "the Service gets no range of more than {MAX_PORT_RANGE} ports; use haproxy.hostNetwork"
                ));
            } else {
                self.ports.extend(ports.map(|port| (port, if is_tcp && keyword == "bind" { "TCP" } else { "UDP" })));
            }
        }
    }
}
