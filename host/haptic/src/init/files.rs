//! Copies the files that a haproxy.cfg names into templates, and private keys into Secrets.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::Read as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use haptic_haproxy::file_uses::{FileRole, FileUse, file_uses};
use haptic_model::syntax::{self, Word};
use haptic_pipeline::redact::has_private_key;

use super::secrets::Secrets;

/// A manifest may have 8 MiB.
const MAX_FILE_BYTES: u64 = 4 << 20;
/// The distribution's CA bundle, which the images and the check have too.
const SYSTEM_CAS: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/certs"];
/// The files that HAProxy loads together with a certificate.
const COMPANIONS: [&str; 4] = ["key", "issuer", "ocsp", "sctl"];
/// The key types of a bundle, whose files HAProxy loads in place of a missing certificate.
const BUNDLE_TYPES: [&str; 3] = ["rsa", "ecdsa", "dsa"];

/// Where Lua looks for modules by default.
const LUA_PATHS: [&str; 4] = [
    "/usr/local/share/lua/5.4/?.lua",
    "/usr/share/lua/5.4/?.lua",
    "/usr/share/lua/5.3/?.lua",
    "?.lua",
];

/// The start of a script that requires modules without `lua-prepend-path`. It adds no line.
const FIND_COPIES: &str = "package.path = 'general/?.lua;' .. package.path; ";

#[derive(Default)]
pub(super) struct ImportedFiles {
    /// The templates by their path, which starts with the field of the configuration.
    pub(super) templates: BTreeMap<String, String>,
    pub(super) secrets: Secrets,
    /// The names of the general files whose content is in the Secret.
    pub(super) sensitive: Vec<String>,
    /// The paths that were not copied, and that the pods therefore need.
    pub(super) in_pod: BTreeSet<String>,
    pub(super) notes: Vec<String>,
    config_directory: PathBuf,
    /// The values of `default-path`, `crt-base` and the like.
    bases: BTreeMap<String, PathBuf>,
    /// The `crt-store` section that is being read.
    store: Option<CertificateStore>,
    /// The patterns of `lua-prepend-path`, the last one first.
    lua_paths: Vec<String>,
    /// The rendered path of each copied file.
    copies: BTreeMap<PathBuf, String>,
    /// The rendered path of each certificate of a store, by its former name `@STORE/PATH`.
    store_entries: BTreeMap<String, String>,
}

struct CertificateStore {
    name: String,
    /// Its own `crt-base` and `key-base`.
    bases: BTreeMap<String, PathBuf>,
    /// The key that the current `load` line names.
    key: Option<PathBuf>,
}

/// Returns a template that renders to exactly this text.
pub(super) fn as_template(text: &str) -> String {
    let protect = |part: &str| {
        let has_tag = ["{{", "{%", "{#"].iter().any(|tag| part.contains(tag));
        let joins_tag = part.ends_with('{') && text.contains('\r');
        if !has_tag && !joins_tag {
            return part.to_owned();
        }
        [
            "{%+ raw +%}",
            &part.replace("endraw", "end{%+ endraw +%}{%+ raw +%}raw"),
            "{%+ endraw +%}",
        ]
        .concat()
    };
    // The line ends of a template's file are read as LF.
    let lines = text
        .split('\n')
        .map(|line| haptic_util::join(line.split('\r').map(protect), r#"{{ "\r" }}"#));
    haptic_util::join(lines, "\n")
}

pub(super) fn read_limited(path: &Path) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    ensure!(
        bytes.len() as u64 <= MAX_FILE_BYTES,
        "it is larger than {} MiB",
        MAX_FILE_BYTES >> 20
    );
    Ok(bytes)
}

/// Reads a text file. In a list, a comment may have another encoding.
fn read_text(path: &Path, role: FileRole) -> anyhow::Result<String> {
    let bytes = read_limited(path)?;
    ensure!(bytes.iter().all(|byte| *byte >= b'\t'), "it is binary");
    let has_comments = matches!(
        role,
        FileRole::Map | FileRole::Patterns | FileRole::CrtList | FileRole::Spoe
    );
    for (number, line) in (1..).zip(bytes.split(|byte| *byte == b'\n')) {
        let is_usable = str::from_utf8(line).is_ok() || (has_comments && line.starts_with(b"#"));
        ensure!(
            is_usable,
            "line {number} is not UTF-8 text, so save it as UTF-8 and import it again"
        );
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the files that HAProxy loads if a certificate's own file does not exist.
fn bundle_members(source: &Path) -> Vec<(&'static str, PathBuf)> {
    let members = BUNDLE_TYPES
        .into_iter()
        .map(|key_type| (key_type, source.with_added_extension(key_type)));
    members.filter(|(_, path)| path.is_file()).collect()
}

/// Returns the last part of a path, with the characters that a rendered file may have.
fn file_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.trim_start_matches('.')
        .replace(|c: char| !c.is_ascii_alphanumeric() && !".-_".contains(c), "_")
}

/// Returns whether a map keeps its meaning as a list of entries, which can change without a reload.
fn has_distinct_entries(text: &str) -> bool {
    let mut keys = BTreeSet::new();
    let mut entries = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    entries.all(|line| {
        line.split_once([' ', '\t'])
            .is_some_and(|(key, value)| keys.insert(key) && !value.trim().contains('\t'))
    })
}

// === impl ImportedFiles ===

impl ImportedFiles {
    pub(super) fn start_config(&mut self, directory: PathBuf) {
        if self.bases.get("default-path") == Some(&self.config_directory) {
            self.bases.insert("default-path".to_owned(), directory.clone());
        }
        self.config_directory = directory;
    }

    pub(super) fn start_section(&mut self, header: &[&str]) {
        let name = header.get(1).copied().unwrap_or_default().to_owned();
        self.store = (header[0] == "crt-store").then(|| CertificateStore {
            name,
            bases: BTreeMap::new(),
            key: None,
        });
    }

    pub(super) fn set_base(&mut self, setting: &str, arguments: &[&str]) {
        let path = match (setting, arguments) {
            ("default-path", ["config"]) => self.config_directory.clone(),
            ("default-path", ["parent"]) => self.config_directory.join(".."),
            ("default-path", ["current"]) | (_, []) => PathBuf::new(),
            (_, [.., path]) => path.into(),
        };
        let bases = self.store.as_mut().map_or(&mut self.bases, |store| &mut store.bases);
        bases.insert(setting.to_owned(), path);
    }

    /// Records a pattern of `lua-prepend-path`, and returns the one that finds the copied modules.
    pub(super) fn add_lua_path(&mut self, pattern: &str) -> &'static str {
        self.lua_paths.insert(0, pattern.to_owned());
        "general/?.lua"
    }

    /// Copies the files that a line names, and returns the words that change.
    pub(super) fn copy_uses(&mut self, words: &[Word], uses: &[FileUse]) -> Vec<Word> {
        let mut replacements: Vec<_> = words.iter().filter_map(|word| self.store_reference(word)).collect();
        // The key of a store's entry joins its certificate, so that both are renewed together.
        let key = uses
            .iter()
            .find(|used| used.role == FileRole::PrivateKey && words[0].text == "load");
        let key_path = key.map(|key| self.locate(&key.path.text, key.role));
        let key = key.filter(|_| {
            key_path
                .as_ref()
                .is_some_and(|path| read_text(path, FileRole::Other).is_ok())
        });
        if let Some(store) = &mut self.store {
            store.key = key.and(key_path);
        }
        for used in uses {
            if Some(used) == key {
                let pair = words.windows(2).filter(|pair| pair[1].span == used.path.span);
                replacements.extend(pair.flatten().map(|word| word.with_text("")));
            } else {
                replacements.push(self.copy(used));
            }
        }
        replacements
    }

    /// Reports the paths of a line that remain as they are, and that a pod therefore lacks.
    pub(super) fn report_uncopied(&mut self, section: &str, words: &[Word], replaced: &[Word]) {
        for pair in words.windows(2) {
            let [keyword, path] = pair else { continue };
            let takes_path = ["file", "config", "-base", "-dir"]
                .iter()
                .any(|end| keyword.text.ends_with(end));
            let is_file = section == "global" && path.text.starts_with('/') && Path::new(&path.text).is_file();
            let is_known = replaced.iter().any(|word| word.span == path.span) || keyword.text == "errorfile";
            if !is_known && (is_file || (takes_path && path.text.contains(['/', '.']))) {
                let remedy = "in a cluster, mount it with haproxy.extraVolumes";
                self.notes.push(format!("{} is not copied; {remedy}", path.text));
            }
        }
    }

    /// Copies a file, and returns the word that names the copy.
    fn copy(
        &mut self,
        FileUse {
            path,
            role,
            is_optional,
        }: &FileUse,
    ) -> Word {
        let source = self.locate(&path.text, *role);
        let original = source.to_string_lossy().into_owned();
        let rendered = match self.copies.get(&source) {
            Some(rendered) => rendered.clone(),
            None if *role == FileRole::Ca && SYSTEM_CAS.iter().any(|bundle| source == Path::new(bundle)) => original,
            None if *is_optional && !source.exists() => {
                self.notes.push(format!(
                    "the optional file {original} does not exist, so its copy is empty"
                ));
                let name = self.unused_name(&source);
                self.add_text(&name, String::new(), *role)
            }
            None => {
                // A file may name itself.
                self.copies.insert(source.clone(), original.clone());
                self.add(&source, *role).unwrap_or_else(|error| {
                    let remedy =
                        "until then HAProxy reads it in place, so mount it with haproxy.extraVolumes in a cluster";
                    self.notes.push(format!("cannot copy {original}: {error:#}; {remedy}"));
                    self.in_pod.insert(original.clone());
                    let prefix = if *is_optional { "opt@" } else { "" };
                    format!("{prefix}{}", original.replace(' ', "\\ "))
                })
            }
        };
        self.copies.insert(source, rendered.clone());
        if let Some(store) = self.store.as_ref().filter(|_| *role == FileRole::Certificate) {
            self.store_entries
                .insert(format!("@{}/{}", store.name, path.text), rendered.clone());
        }
        path.with_text(rendered)
    }

    /// Returns the new form of `@STORE/FILE`, which names a certificate of a `crt-store` by its path.
    fn store_reference(&self, word: &Word) -> Option<Word> {
        let (store, _) = word.text.strip_prefix('@')?.split_once('/')?;
        Some(word.with_text(format!("@{store}/{}", self.store_entries.get(&word.text)?)))
    }

    /// Returns the absolute path of a file. HAProxy's working directory is unknown, so two are tried.
    fn locate(&self, path: &str, role: FileRole) -> PathBuf {
        let base = match role {
            FileRole::Certificate => "crt-base",
            FileRole::Ca | FileRole::Crl => "ca-base",
            FileRole::PrivateKey => "key-base",
            _ => "",
        };
        let own_base = self.store.as_ref().and_then(|store| store.bases.get(base));
        let directory: PathBuf = self
            .bases
            .get("default-path")
            .into_iter()
            .chain(own_base.or(self.bases.get(base)))
            .collect();
        let path = directory.join(path);
        let exists = |path: &PathBuf| path.exists() || !bundle_members(path).is_empty();
        std::path::absolute(&path)
            .ok()
            .filter(exists)
            .unwrap_or_else(|| self.config_directory.join(path))
    }

    fn add(&mut self, source: &Path, role: FileRole) -> anyhow::Result<String> {
        let name = self.unused_name(source);
        let members = bundle_members(source);
        if role == FileRole::Certificate && !source.exists() && !members.is_empty() {
            for (key_type, member) in members {
                self.add_file(&member, &format!("{name}.{key_type}"), role)?;
            }
            return Ok(format!("ssl/{name}"));
        }
        if !source.is_dir() {
            return self.add_file(source, &name, role);
        }
        let mut directory = None;
        for entry in fs::read_dir(source)? {
            let entry = entry?;
            let path = entry.path();
            let is_companion = path
                .extension()
                .is_some_and(|extension| COMPANIONS.iter().any(|known| extension == *known));
            if path.is_file() && !is_companion && !entry.file_name().to_string_lossy().starts_with('.') {
                let copy = self.add_file(&path, &format!("{name}/{}", file_name(&path)), role)?;
                directory = copy.rsplit_once('/').map(|(directory, _)| directory.to_owned());
            }
        }
        directory.context("the directory is empty")
    }

    fn add_file(&mut self, source: &Path, name: &str, role: FileRole) -> anyhow::Result<String> {
        let original = read_text(source, role)?;
        let text = original.replace("\r\n", "\n");
        let text = match role {
            FileRole::Certificate => self.with_key(source, text)?,
            FileRole::CrtList | FileRole::Spoe => text.lines().map(|line| self.copy_named(line, role) + "\n").collect(),
            // Only a body must keep its bytes.
            FileRole::ErrorFile => match original
                .split_once("\r\n\r\n")
                .filter(|(head, _)| !head.contains("\n\n"))
            {
                Some((head, body)) => format!("{}\n\n{body}", head.replace("\r\n", "\n")),
                None => original,
            },
            FileRole::Other => original,
            FileRole::Lua => {
                // Modules may require each other.
                self.templates.insert(format!("files/{name}"), String::new());
                self.add_modules(source, &text)?
            }
            _ => text,
        };
        Ok(self.add_text(name, text, role))
    }

    /// Adds the template of a file, and returns its rendered path.
    fn add_text(&mut self, name: &str, text: String, role: FileRole) -> String {
        let is_secret = has_private_key(&text) || role == FileRole::TicketKeys;
        let (field, directory, template) = match role {
            FileRole::Certificate if is_secret => ("sslCertificates", "ssl", self.secrets.add_key_pair(name, &text)),
            _ if is_secret => {
                self.sensitive.push(name.to_owned());
                ("files", "general", self.secrets.add_file(name, text))
            }
            FileRole::CrtList => ("crtLists", "ssl", as_template(&text)),
            FileRole::Map if has_distinct_entries(&text) => ("maps", "maps", as_template(&text)),
            _ => ("files", "general", as_template(&text)),
        };
        self.templates.insert(format!("{field}/{name}"), template);
        format!("{directory}/{name}")
    }

    /// Appends the key that HAProxy would load from a file beside a certificate.
    fn with_key(&mut self, source: &Path, certificate: String) -> anyhow::Result<String> {
        let companion = |extension: &str| {
            [source.with_added_extension(extension), source.with_extension(extension)]
                .into_iter()
                .find(|companion| companion.exists())
        };
        for path in ["issuer", "ocsp", "sctl"].into_iter().filter_map(companion) {
            self.notes.push(format!(
                "{} is not copied; for OCSP stapling, use `ocsp-update on`",
                path.display()
            ));
        }
        let named_key = self.store.as_mut().and_then(|store| store.key.take());
        match named_key
            .or_else(|| companion("key"))
            .filter(|_| !has_private_key(&certificate))
        {
            Some(key) => Ok(format!(
                "{}\n{}",
                certificate.trim_end(),
                read_text(&key, FileRole::PrivateKey)?
            )),
            None => Ok(certificate),
        }
    }

    /// Copies the files that a line of a crt-list or of an SPOE configuration names, and returns the new line.
    fn copy_named(&mut self, line: &str, role: FileRole) -> String {
        // An entry of a crt-list has the words of a `bind` line, partly in brackets.
        let prefix = if role == FileRole::CrtList { "bind - crt " } else { "" };
        let line = format!("{prefix}{line}");
        let words = syntax::words(&line.replace(['[', ']'], " "));
        let copies = self.copy_uses(&words, &file_uses(&line, &words));
        syntax::replace_words(&line, copies).split_off(prefix.len())
    }

    /// Copies the modules that a script requires by a constant name, and returns the script that finds the copies.
    fn add_modules(&mut self, source: &Path, script: &str) -> anyhow::Result<String> {
        let code = || script.lines().map(|line| line.split("--").next().unwrap_or_default());
        let calls = code().flat_map(|line| line.split("require").skip(1));
        let names = calls.filter_map(|rest| {
            rest.trim_start_matches([' ', '('])
                .strip_prefix(['"', '\''])?
                .split(['"', '\''])
                .next()
        });
        let mut edited = script.to_owned();
        for module in names.filter(|name| !["coroutine", "io", "math", "os", "string", "table"].contains(name)) {
            let path = module.replace('.', "/").trim_start_matches('/').to_owned();
            let patterns = self.lua_paths.iter().map(String::as_str).chain(LUA_PATHS);
            let found = patterns
                .map(|pattern| self.locate(&pattern.replace('?', &path), FileRole::Lua))
                .find(|candidate| candidate.is_file());
            let Some(found) = found else {
                let remedy = "install it in the HAProxy image, and list the script in config.haproxyPod.files";
                self.notes.push(format!(
                    "{} requires `{module}`, which is no Lua file; {remedy}",
                    source.display()
                ));
                continue;
            };
            if !self.templates.contains_key(&format!("files/{path}.lua")) {
                self.add_file(&found, &format!("{path}.lua"), FileRole::Lua)?;
            }
            if self.lua_paths.is_empty() {
                // A `#!` line is valid only at the very start.
                edited = [FIND_COPIES, if script.starts_with('#') { "--" } else { "" }, script].concat();
            }
        }
        if code().any(|line| {
            ["io.open", "io.lines", "dofile", "loadfile", "Map.new"]
                .iter()
                .any(|call| line.contains(call))
        }) {
            self.notes.push(format!(
                "{} opens files; add them to config.files and open general/NAME, or mount them",
                source.display()
            ));
        }
        Ok(edited)
    }

    fn unused_name(&self, source: &Path) -> String {
        let used_names = || self.templates.keys().filter_map(|path| path.split('/').nth(1));
        // The name of a bundle is that of its members without their key type.
        let bundle_name = |used: &'_ str| {
            used.rsplit_once('.')
                .filter(|(_, end)| BUNDLE_TYPES.contains(end))
                .map(|(start, _)| start.to_owned())
        };
        let is_taken = |name: &str| used_names().any(|used| used == name || bundle_name(used).as_deref() == Some(name));
        let mut name = file_name(source);
        let mut number = 1;
        while name.is_empty() || is_taken(&name) {
            number += 1;
            name = format!("{number}-{}", file_name(source));
        }
        name
    }
}
