//! Replaces what only the HAProxy pod has in the text that a check reads: users, host names, `/etc/resolv.conf` and
//! declared files. The machine of the check says nothing about those, and the jail exposes none. Lines keep their numbers.

use std::{collections::BTreeMap, path::Path};

use haptic_model::{
    host_names,
    syntax::{self, Word},
};

use super::PodContents;
use crate::file_uses::{FileRole, FileUse, file_uses, loaded_words};

/// The keywords of servers and checks that an address follows.
const ADDRESS_KEYWORDS: [&str; 4] = ["addr", "agent-addr", "socks4", "source"];
const ERROR_FILE: &str = "HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n";

pub(super) struct StandIns<'a> {
    pod: &'a PodContents,
    /// The directory of the file set as HAProxy sees it.
    directory: &'a Path,
    certificate: &'a str,
    variables: BTreeMap<String, String>,
    /// The values of `crt-base` and `ca-base`.
    bases: BTreeMap<String, String>,
    /// The content of the files that the replaced text names, by name.
    pub(super) files: BTreeMap<String, String>,
}

impl<'a> StandIns<'a> {
    pub(super) fn new(pod: &'a PodContents, directory: &'a Path, certificate: &'a str) -> Self {
        let variables = pod.variables.clone();
        Self {
            pod,
            directory,
            certificate,
            variables,
            bases: BTreeMap::new(),
            files: BTreeMap::new(),
        }
    }

    pub(super) fn replace(&mut self, config: &str) -> String {
        let mut replaced = String::with_capacity(config.len() + 64);
        for (index, (section, line)) in syntax::lines_in_sections(config).enumerate() {
            if self.pod.files.is_empty() && !may_depend_on_pod(section, line) {
                replaced.push_str(line);
            } else {
                replaced.push_str(&self.replace_line(section, line, index));
            }
        }
        replaced
    }

    fn replace_line(&mut self, section: &str, line: &str, index: usize) -> String {
        let words = loaded_words(line, &|name| self.variables.get(name).cloned());
        let mut replacements = Vec::new();
        match (section, syntax::texts(&words).as_slice()) {
            // This uses TCP, because `haproxy -c` opens a socket for each UDP name server.
            (_, ["parse-resolv-conf"]) => {
                replacements.push(words[0].with_text(format!("nameserver parse-resolv-conf-{index} tcp@127.0.0.1:53")));
            }
            ("global" | "program", ["user" | "group" | "chroot" | "pidfile", _]) => {
                replacements.push(words[0].with_text("#"));
            }
            ("global", ["setenv", name, value]) => _ = self.variables.insert((*name).into(), (*value).into()),
            ("global", ["presetenv", name, value]) => {
                self.variables.entry((*name).into()).or_insert((*value).into());
            }
            (_, [name @ ("crt-base" | "ca-base"), path]) => _ = self.bases.insert((*name).into(), (*path).into()),
            (_, ["bind" | "unix-bind", ..] | ["stats", "socket", ..]) => {
                for pair in words
                    .windows(2)
                    .filter(|pair| matches!(&*pair[0].text, "user" | "group"))
                {
                    replacements.extend(pair.iter().map(|word| word.with_text("")));
                }
            }
            _ => {}
        }
        replacements.extend(addresses(section, &words).filter_map(without_host_names));
        for used in file_uses(line, &words) {
            replacements.extend(self.replace_file(&used, &words));
        }
        syntax::replace_words(line, replacements)
    }

    fn replace_file(&mut self, FileUse { path, role, .. }: &FileUse, words: &[Word]) -> Vec<Word> {
        let base = match role {
            FileRole::Certificate => self.bases.get("crt-base"),
            FileRole::Ca | FileRole::Crl => self.bases.get("ca-base"),
            _ => None,
        };
        let full = Path::new(base.map_or("", String::as_str)).join(&path.text);
        let content = match (self.pod.declaration(&full), role) {
            (None, _) => return Vec::new(),
            (Some(Some(content)), _) => content.clone(),
            (_, FileRole::Certificate | FileRole::Ca | FileRole::PrivateKey) => self.certificate.to_owned(),
            (_, FileRole::CrtList) => self.add_file(&full, FileRole::Certificate, self.certificate.to_owned()) + "\n",
            (_, FileRole::ErrorFile) => ERROR_FILE.to_owned(),
            (_, FileRole::Map | FileRole::Patterns | FileRole::Lua) => String::new(),
            (_, FileRole::Other) => "stand-in\n".to_owned(),
            // These have no minimal content, so the check skips the setting.
            (_, FileRole::Spoe | FileRole::DhParameters) => return vec![words[0].with_text("#")],
            (_, FileRole::Crl | FileRole::TicketKeys) => {
                let pair = words.windows(2).find(|pair| pair[1] == *path);
                return pair.into_iter().flatten().map(|word| word.with_text("")).collect();
            }
        };
        vec![path.with_text(self.add_file(&full, *role, content))]
    }

    /// Returns the path of a new stand-in. Its name is not a valid `FilePath`, so no file of a set has it.
    fn add_file(&mut self, original: &Path, role: FileRole, content: String) -> String {
        let digest = haptic_model::Digest::compute(format!("{role:?} {}", original.display()).as_bytes());
        let name = format!(".stand-in-{}", digest.short());
        let path = self.directory.join(&name).display().to_string();
        self.files.insert(name, content);
        path
    }
}

/// Returns whether a line is worth splitting into words. Most lines of a large configuration are not.
fn may_depend_on_pod(section: &str, line: &str) -> bool {
    match (section, syntax::keyword(line)) {
        (_, "log" | "bind" | "source" | "dispatch") => true,
        ("backend" | "frontend" | "defaults" | "listen", _) => line
            .split_ascii_whitespace()
            .any(|word| ADDRESS_KEYWORDS.contains(&word)),
        _ => true,
    }
}

/// Returns the words that HAProxy resolves while it parses a line. The servers of backends are resolved later.
fn addresses<'a>(section: &str, words: &'a [Word]) -> impl Iterator<Item = &'a Word> {
    let texts = syntax::texts(words);
    let main = match texts[..] {
        ["bind" | "dgram-bind" | "source" | "dispatch", ..] => Some(1),
        ["stats", "socket", ..] => Some(2),
        [keyword, ..] => host_names::destination(section, keyword),
        [] => None,
    };
    let options = match texts[..] {
        ["server" | "server-template", _, _, ..] => &words[3..],
        ["default-server", ..] | ["tcp-check" | "http-check", "connect", ..] => words,
        _ => &[],
    };
    let is_address = |index: &usize| {
        ADDRESS_KEYWORDS.contains(&&*options[index - 1].text) && (*index < 2 || options[index - 2].text != "hash-key")
    };
    let in_options: Vec<_> = (1..options.len())
        .filter(is_address)
        .map(|index| &options[index])
        .collect();
    main.and_then(|index| words.get(index)).into_iter().chain(in_options)
}

fn without_host_names(word: &Word) -> Option<Word> {
    let replace = |address: &str| match host_names::find(address) {
        Some(host) => {
            let ip = if address.contains("6@") { "[::1]" } else { "127.0.0.1" };
            [&address[..host.start], ip, &address[host.end..]].concat()
        }
        None => address.to_owned(),
    };
    let text = haptic_util::join(word.text.split(',').map(replace), ",");
    (text != word.text && !text.contains(['\'', '\n'])).then(|| word.with_text(format!("'{text}'")))
}
