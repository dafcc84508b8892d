//! Copies the files that a haproxy.cfg names into templates, and private keys into a Secret.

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

use super::manifests::NAME;

/// A library may have 8 MiB of templates.
const MAX_FILE_BYTES: u64 = 4 << 20;
/// The distribution's CA bundle, which the images and the check have too.
const SYSTEM_CAS: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/certs"];
/// The files that HAProxy loads together with a certificate.
const COMPANIONS: [&str; 4] = ["key", "issuer", "ocsp", "sctl"];

/// Where Lua looks for modules by default.
const LUA_PATHS: [&str; 4] =
    ["/usr/local/share/lua/5.4/?.lua", "/usr/share/lua/5.4/?.lua", "/usr/share/lua/5.3/?.lua", "?.lua"];

/// The start of a script that requires modules without `lua-prepend-path`. It adds no line.
const FIND_COPIES: &str = "package.path = 'general/?.lua;' .. package.path; ";

#[derive(Default)]
pub(super) struct ImportedFiles {
    /// The templates by their path in the library's directory.
    pub(super) templates: BTreeMap<String, String>,
    /// The data of the Secret.
    pub(super) secrets: BTreeMap<String, String>,
    /// The names of the general files whose content is in the Secret.
    pub(super) sensitive: Vec<String>,
    /// The paths that were not copied, and that the pods therefore need.
    pub(super) in_pod: BTreeSet<String>,
    pub(super) notes: Vec<String>,
    pub(super) config_directory: PathBuf,
    /// The values of `default-path`, `crt-base` and the like.
    bases: BTreeMap<String, PathBuf>,
    /// The patterns of `lua-prepend-path`, the last one first.
    lua_paths: Vec<String>,
    /// The rendered path of each copied file.
    copies: BTreeMap<PathBuf, String>,
    /// The same by the path as it was written.
    renamed: BTreeMap<String, String>,
}

/// Returns a template that renders to exactly this text.
pub(super) fn as_template(text: &str) -> String {
    let protect = |part: &str| {
        let has_tag = ["{{", "{%", "{#"].iter().any(|tag| part.contains(tag));
        let joins_tag = part.ends_with('{') && text.contains('\r');
        if !has_tag && !joins_tag {
            return part.to_owned();
        }
        ["{%+ raw +%}", &part.replace("endraw", "end{%+ endraw +%}{%+ raw +%}raw"), "{%+ endraw +%}"].concat()
    };
    // The line ends of a template's file are read as LF.
    let lines = text.split('\n').map(|line| haptic_util::join(line.split('\r').map(protect), r#"{{ "\r" }}"#));
    haptic_util::join(lines, "\n")
}

pub(super) fn read_limited(path: &Path) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= MAX_FILE_BYTES, "it is larger than {} MiB", MAX_FILE_BYTES >> 20);
    Ok(bytes)
}

fn read_text(path: &Path) -> anyhow::Result<String> {
    let text = String::from_utf8(read_limited(path)?).ok();
    text.filter(|text| text.bytes().all(|byte| byte >= b'\t')).context("it is not UTF-8 text")
}

/// Returns the last part of a path, with the characters that a rendered file may have.
fn file_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.trim_start_matches('.').replace(|c: char| !c.is_ascii_alphanumeric() && !".-_".contains(c), "_")
}

/// Returns whether a map keeps its meaning as a list of entries, which can change without a reload.
fn has_distinct_entries(text: &str) -> bool {
    let mut keys = BTreeSet::new();
    let mut entries = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    entries.all(|line| {
        line.split_once([' ', '\t']).is_some_and(|(key, value)| keys.insert(key) && !value.trim().contains('\t'))
    })
}

// === impl ImportedFiles ===

impl ImportedFiles {
    pub(super) fn set_base(&mut self, setting: &str, arguments: &[&str]) {
        let path = match (setting, arguments) {
            ("default-path", ["config"]) => self.config_directory.clone(),
            ("default-path", ["parent"]) => self.config_directory.join(".."),
            ("default-path", ["current"]) | (_, []) => PathBuf::new(),
            (_, [.., path]) => path.into(),
        };
        self.bases.insert(setting.to_owned(), path);
    }

    /// Records a pattern of `lua-prepend-path`, and returns the one that finds the copied modules.
    pub(super) fn add_lua_path(&mut self, pattern: &str) -> &'static str {
        self.lua_paths.insert(0, pattern.to_owned());
        "general/?.lua"
    }

    /// Copies a file, and returns the word that names the copy.
    pub(super) fn copy(&mut self, FileUse { path, role }: &FileUse) -> Word {
        let source = self.locate(&path.text, *role);
        let original = source.to_string_lossy().into_owned();
        let rendered = match self.copies.get(&source) {
            Some(rendered) => rendered.clone(),
            None if *role == FileRole::Ca && SYSTEM_CAS.iter().any(|it| source == Path::new(it)) => original,
            None => {
                // A file may name itself.
                self.copies.insert(source.clone(), original.clone());
                self.add(&source, *role).unwrap_or_else(|error| {
                    let remedy = "HAProxy reads it in place, so mount it with haproxy.extraVolumes in a cluster";
                    self.notes.push(format!("cannot copy {original}: {error:#}; {remedy}"));
                    self.in_pod.insert(original.clone());
                    original.replace(' ', "\\ ")
                })
            }
        };
        self.copies.insert(source, rendered.clone());
        self.renamed.insert(path.text.clone(), rendered.clone());
        path.with_text(rendered)
    }

    /// Returns the new form of `@STORE/FILE`, which names a certificate of a `crt-store` by its path.
    pub(super) fn store_reference(&self, word: &Word) -> Option<Word> {
        let (store, file) = word.text.strip_prefix('@')?.split_once('/')?;
        Some(word.with_text(format!("@{store}/{}", self.renamed.get(file)?)))
    }

    /// Returns the absolute path of a file. HAProxy's working directory is unknown, so two are tried.
    fn locate(&self, path: &str, role: FileRole) -> PathBuf {
        let base = match role {
            FileRole::Certificate => "crt-base",
            FileRole::Ca | FileRole::Crl => "ca-base",
            FileRole::PrivateKey => "key-base",
            _ => "",
        };
        let directory: PathBuf = ["default-path", base].iter().filter_map(|name| self.bases.get(*name)).collect();
        let path = directory.join(path);
        std::path::absolute(&path).ok().filter(|path| path.exists()).unwrap_or_else(|| self.config_directory.join(path))
    }

    fn add(&mut self, source: &Path, role: FileRole) -> anyhow::Result<String> {
        let name = self.unused_name(source);
        if !source.is_dir() {
            return self.add_file(source, &name, role);
        }
        let mut directory = None;
        for entry in fs::read_dir(source)? {
            let entry = entry?;
            let path = entry.path();
            let is_companion = path.extension().is_some_and(|it| COMPANIONS.iter().any(|known| it == *known));
            if path.is_file() && !is_companion && !entry.file_name().to_string_lossy().starts_with('.') {
                let copy = self.add_file(&path, &format!("{name}/{}", file_name(&path)), role)?;
                directory = copy.rsplit_once('/').map(|(directory, _)| directory.to_owned());
            }
        }
        directory.context("the directory is empty")
    }

    fn add_file(&mut self, source: &Path, name: &str, role: FileRole) -> anyhow::Result<String> {
        let original = read_text(source)?;
        let text = original.replace("\r\n", "\n");
        let text = match role {
            FileRole::Certificate => self.with_key(source, text)?,
            FileRole::CrtList | FileRole::Spoe => text.lines().map(|line| self.copy_named(line, role) + "\n").collect(),
            // Only a body must keep its bytes.
            FileRole::ErrorFile => match original.split_once("\r\n\r\n").filter(|(head, _)| !head.contains("\n\n")) {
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
        let is_secret = has_private_key(&text) || role == FileRole::TicketKeys;
        let (directory, rendered) = match role {
            FileRole::Certificate if is_secret => ("certificates", "ssl"),
            FileRole::CrtList => ("crt-lists", "ssl"),
            FileRole::Map if !is_secret && has_distinct_entries(&text) => ("maps", "maps"),
            _ => ("files", "general"),
        };
        let template = if is_secret {
            let key = name.replace('/', "__");
            self.sensitive.extend((directory == "files").then(|| name.to_owned()));
            self.secrets.insert(key.clone(), text);
            format!(
                "{{{{ resources.haproxy_secrets.get_single(installation.namespace, \"{NAME}\").data[\"{key}\"] | b64decode -}}}}\n"
            )
        } else {
            as_template(&text)
        };
        self.templates.insert(format!("{directory}/{name}"), template);
        Ok(format!("{rendered}/{name}"))
    }

    /// Appends the key that HAProxy would load from a file beside a certificate.
    fn with_key(&mut self, source: &Path, certificate: String) -> anyhow::Result<String> {
        let companion = |extension: &str| {
            [source.with_added_extension(extension), source.with_extension(extension)]
                .into_iter()
                .find(|it| it.exists())
        };
        for path in ["issuer", "ocsp", "sctl"].into_iter().filter_map(companion) {
            self.notes.push(format!("{} is not copied; for OCSP stapling, use `ocsp-update on`", path.display()));
        }
        match companion("key").filter(|_| !has_private_key(&certificate)) {
            Some(key) => Ok(format!("{}\n{}", certificate.trim_end(), read_text(&key)?)),
            None => Ok(certificate),
        }
    }

    /// Copies the files that a line of a crt-list or of an SPOE configuration names, and returns the new line.
    fn copy_named(&mut self, line: &str, role: FileRole) -> String {
        // An entry of a crt-list has the words of a `bind` line, partly in brackets.
        let prefix = if role == FileRole::CrtList { "bind - crt " } else { "" };
        let line = format!("{prefix}{line}");
        let words = syntax::words(&line.replace(['[', ']'], " "));
        let mut copies: Vec<_> = file_uses(&line, &words).iter().map(|used| self.copy(used)).collect();
        copies.extend(words.iter().filter_map(|word| self.store_reference(word)));
        syntax::replace_words(&line, copies).split_off(prefix.len())
    }

    /// Copies the modules that a script requires by a constant name, and returns the script that finds the copies.
    fn add_modules(&mut self, source: &Path, script: &str) -> anyhow::Result<String> {
        let code = || script.lines().map(|line| line.split("--").next().unwrap_or_default());
        let calls = code().flat_map(|line| line.split("require").skip(1));
        let names = calls.filter_map(|rest| {
            rest.trim_start_matches([' ', '(']).strip_prefix(['"', '\''])?.split(['"', '\'']).next()
        });
        let mut edited = script.to_owned();
        for module in names.filter(|name| !["coroutine", "io", "math", "os", "string", "table"].contains(name)) {
            let path = module.replace('.', "/").trim_start_matches('/').to_owned();
            let patterns = self.lua_paths.iter().map(String::as_str).chain(LUA_PATHS);
            let found = patterns.map(|it| self.locate(&it.replace('?', &path), FileRole::Lua)).find(|it| it.is_file());
            let Some(found) = found else {
                let remedy = "install it in the HAProxy image, and list the script in spec.haproxyPod.files";
                self.notes.push(format!("{} requires `{module}`, which is no Lua file; {remedy}", source.display()));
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
        if code()
            .any(|line| ["io.open", "io.lines", "dofile", "loadfile", "Map.new"].iter().any(|it| line.contains(it)))
        {
            self.notes.push(format!(
                "{} opens files; put them into files/ and open general/NAME, or mount them",
                source.display()
            ));
        }
        Ok(edited)
    }

    fn unused_name(&self, source: &Path) -> String {
        let is_taken = |name: &str| self.templates.keys().any(|path| path.split('/').nth(1) == Some(name));
        let (mut name, mut number) = (file_name(source), 1);
        while name.is_empty() || is_taken(&name) {
            number += 1;
            name = format!("{number}-{}", file_name(source));
        }
        name
    }
}
