//! Turns the files of `haproxy -f` into one template.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use haptic_haproxy::{
    file_uses::{file_uses, loaded_words, tested_variables},
    process::USER_SWITCH_VARIABLE,
};
use haptic_model::{
    host_names,
    syntax::{self, Word},
};

use super::{
    advice::Adviser,
    exposure::{Port, Sections},
    files::{ImportedFiles, as_template, read_limited},
    logs::{LogChange, SectionLogs},
};

/// The variable with the path of `chroot`, while HAProxy runs outside of it.
const CHROOT_VARIABLE: &str = "UNUSED_CHROOT";
/// The variables that HAProxy sets itself, after the prefix `HAPROXY_`, besides the log formats.
const HAPROXY_VARIABLES: [&str; 7] = [
    "BRANCH",
    "CFGFILES",
    "CLI",
    "LOCALPEER",
    "MASTER_CLI",
    "MWORKER",
    "STARTUP_VERSION",
];

#[derive(Default)]
pub(super) struct Import {
    pub(super) template: String,
    pub(super) files: ImportedFiles,
    /// The variables of this process that the configuration reads.
    pub(super) variables: BTreeMap<String, String>,
    pub(super) ports: Vec<Port>,
    pub(super) sections: Sections,
    /// Whether a server has a host name that HAProxy resolves only when it loads.
    pub(super) has_fixed_names: bool,
    /// What was changed, or is left to do, each with its file and line.
    pub(super) notes: Vec<String>,
    /// The variables that the configuration sets itself.
    assigned: BTreeMap<String, String>,
    unset: BTreeSet<String>,
    has_chroot: bool,
    logs: SectionLogs,
    adviser: Adviser,
}

/// Returns the files that `haproxy -f` reads for a path: of a directory, those named `*.cfg` in lexical order.
fn config_files(path: &Path) -> anyhow::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(path).with_context(|| format!("reading {}", path.display()))? {
        let entry = entry?;
        let file = entry.path();
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        if file.is_file() && file.extension().is_some_and(|extension| extension == "cfg") && !is_hidden {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}

fn read_config(path: &Path) -> anyhow::Result<String> {
    let bytes = read_limited(path).with_context(|| format!("reading {}", path.display()))?;
    ensure!(
        !bytes.contains(&0),
        "{} is not UTF-8 text; save it as UTF-8",
        path.display()
    );
    Ok(String::from_utf8_lossy(&bytes)
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n")
        .replace('\r', "\n"))
}

/// Returns a block that has `line` where HAProxy starts as root, and `fallback` elsewhere.
fn if_root(line: &str, fallback: Option<&str>) -> String {
    let indentation = &line[..line.len() - line.trim_start().len()];
    let fallback = fallback.map(|text| format!("{indentation}.else\n{indentation}{}\n", text.trim_start()));
    format!(
        "{indentation}.if defined({USER_SWITCH_VARIABLE})\n{line}\n{}{indentation}.endif",
        fallback.unwrap_or_default()
    )
}

fn commented_out(line: &str) -> String {
    let text = line.trim_start();
    format!("{}# {text}", &line[..line.len() - text.len()])
}

fn is_set_by_haproxy(variable: &str) -> bool {
    variable
        .strip_prefix("HAPROXY_")
        .is_some_and(|name| name.ends_with("LOG_FMT") || HAPROXY_VARIABLES.contains(&name))
}

impl Import {
    pub(super) fn read(sources: &[PathBuf]) -> anyhow::Result<Self> {
        let mut configs = Vec::new();
        for source in sources {
            for path in config_files(source)? {
                configs.push((read_config(&path)?, path));
            }
        }
        let sources = haptic_util::join(sources.iter().map(|path| path.display()), ", ");
        let has_keyword = |is_wanted: fn(&str) -> bool| {
            configs
                .iter()
                .flat_map(|(text, _)| text.lines())
                .map(syntax::keyword)
                .any(is_wanted)
        };
        ensure!(
            has_keyword(syntax::is_section),
            "{sources} has no section such as `frontend` or `listen`; pass a haproxy.cfg, or a directory of .cfg files"
        );
        let mut import = Self {
            adviser: Adviser {
                has_consistent_hash: has_keyword(|keyword| keyword == "hash-type"),
                has_peers: has_keyword(|keyword| keyword == "peers"),
            },
            ..Self::default()
        };
        for (text, path) in &configs {
            if configs.len() > 1 {
                import.template += &as_template(&format!("# From {}\n", path.display().to_string().escape_debug()));
            }
            import.add_file(path, text)?;
        }
        if !import.unset.is_empty() {
            let names = haptic_util::join(&import.unset, ", ");
            let remedy = "add those that HAProxy gets to config.haproxyPod.variables and haproxy.extraEnv";
            import.notes.push(format!(
                "{sources}: these variables are not set here: {names}; {remedy}"
            ));
        }
        import.has_fixed_names &= !has_keyword(|keyword| keyword == "resolvers");
        import.ports = import.sections.ports();
        Ok(import)
    }

    fn add_file(&mut self, path: &Path, config: &str) -> anyhow::Result<()> {
        self.files
            .start_config(fs::canonicalize(path).unwrap_or_default().with_file_name(""));
        for (number, (section, line)) in (1..).zip(syntax::lines_in_sections(config)) {
            let location = format!("{}:{number}", path.display());
            let is_text = syntax::words(line)
                .iter()
                .all(|word| !word.text.contains(char::REPLACEMENT_CHARACTER));
            ensure!(
                is_text,
                "{location}: the line is not UTF-8 text; save the file as UTF-8"
            );
            let mut notes = Vec::new();
            let line = self.convert(section, line.trim_end_matches('\n'), &mut notes);
            self.template.extend([&as_template(&line), "\n"]);
            notes.append(&mut self.files.notes);
            self.notes
                .extend(notes.iter().map(|note| format!("{location}: {note}")));
        }
        Ok(())
    }

    fn convert(&mut self, section: &str, line: &str, notes: &mut Vec<String>) -> String {
        let words = self.expand(line);
        let texts = syntax::texts(&words);
        if syntax::is_section(syntax::keyword(line)) {
            self.logs = SectionLogs::default();
            self.files.start_section(&texts);
        }
        self.sections.read_line(&texts, notes);
        notes.extend(self.adviser.note(section, line, &texts).map(str::to_owned));
        if let Some(reason) = self.read_setting(section, &texts) {
            notes.push(format!("commented out `{}`: {reason}", texts[0]));
            return commented_out(line);
        }
        if let ("global", [keyword @ ("chroot" | "user" | "group" | "uid" | "gid" | "setcap"), _]) = (section, &*texts)
        {
            notes.push(format!(
                "`{keyword}` now applies only where haptic runs as root; a pod is unprivileged anyway"
            ));
            self.has_chroot |= *keyword == "chroot";
            let fallback = format!("setenv {CHROOT_VARIABLE} {}", &line[words[1].span.clone()]);
            return if_root(line, (*keyword == "chroot").then_some(&fallback));
        }
        let mut replacements = Vec::new();
        match self.logs.convert(&words) {
            LogChange::Keep => {}
            LogChange::KeepWithNote => {
                notes.push("a pod has no log server at this address; write `log stdout format raw local0`".to_owned());
            }
            LogChange::Redirect(words) => {
                notes.push("the log now goes to standard output, because a pod has no syslog".to_owned());
                replacements.extend(words);
            }
            LogChange::Remove => {
                notes.push("commented out `log`: standard output already gets these events".to_owned());
                return commented_out(line);
            }
        }
        match texts[..] {
            ["server", _, address, ..] => {
                self.has_fixed_names |= host_names::find(address).is_some() && !address.starts_with("localhost");
                let path = address.trim_start_matches("unix@");
                if self.has_chroot && path.starts_with('/') {
                    replacements.push(words[2].with_text(format!("\"${{{CHROOT_VARIABLE}}}{path}\"")));
                }
            }
            ["lua-prepend-path", pattern] | ["lua-prepend-path", pattern, "path"] => {
                replacements.push(words[1].with_text(self.files.add_lua_path(pattern)));
            }
            _ => {}
        }
        replacements.extend(self.files.copy_uses(&words, &file_uses(line, &words)));
        self.files.report_uncopied(section, &words, &replacements);
        let converted = syntax::replace_words(line, replacements.clone());
        if !matches!(texts[..], ["bind" | "unix-bind", ..] | ["stats", "socket", ..]) {
            return converted;
        }
        let is_owner = |pair: &&[Word]| matches!(&*pair[0].text, "user" | "group" | "uid" | "gid");
        let owners: Vec<_> = words
            .windows(2)
            .filter(is_owner)
            .flatten()
            .map(|word| word.with_text(""))
            .collect();
        if owners.is_empty() {
            return converted;
        }
        notes.push("the socket's owner now applies only where haptic runs as root".to_owned());
        replacements.extend(owners);
        if_root(&converted, Some(&syntax::replace_words(line, replacements)))
    }

    /// Splits a line with this process's environment, and records the variables that it reads.
    fn expand(&mut self, line: &str) -> Vec<Word> {
        let names = RefCell::new(BTreeSet::new());
        let words = loaded_words(line, &|name| {
            names.borrow_mut().insert(name.to_owned());
            self.assigned.get(name).cloned().or_else(|| std::env::var(name).ok())
        });
        for name in names.take().into_iter().chain(tested_variables(&words)) {
            if self.assigned.contains_key(&name) || is_set_by_haproxy(&name) {
                continue;
            }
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
        match (section, words) {
            ("global", ["pidfile" | "master-worker", ..]) => Some("the agent manages the process"),
            ("global", ["stats", "socket", path, ..]) if path.contains('/') => Some(
                "`haptic show` runs the `show` commands; other changes are declared, \
                 see `haptic docs own-configuration#changes-by-hand`",
            ),
            (
                _,
                [
                    name @ ("crt-base" | "ca-base" | "key-base" | "default-path"),
                    arguments @ ..,
                ],
            ) => {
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
}
