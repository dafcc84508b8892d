//! Infers how a file is used from `haproxy.cfg`, if that is one of the data files.

use haptic_plugin_sdk::{File, haproxy::Words};
use memchr::memmem::Finder;

use crate::config::{FileFormat, FileUse, Match, Value};

/// The path of the HAProxy configuration among the rendered files.
const CONFIG: &str = "haproxy.cfg";

/// The maximum number of references to inspect. Further ones are unlikely to reveal a new use.
const MAX_REFERENCES: usize = 1000;

/// String sample fetches, whose default match method is `str`.
const TEXT_FETCHES: [&str; 16] = [
    "base",
    "capture.req.hdr",
    "capture.req.uri",
    "cook",
    "fe_name",
    "hdr",
    "method",
    "path",
    "query",
    "req.cook",
    "req.fhdr",
    "req.hdr",
    "req.ssl_sni",
    "ssl_fc_sni",
    "url",
    "url_param",
];

/// Returns the distinct uses of `path`, in order of appearance.
pub(crate) fn uses(path: &str, data_files: &[File]) -> Vec<FileUse> {
    let Some(config) = data_files.iter().find(|data| data.path() == CONFIG) else {
        return Vec::new();
    };
    let content = config.read_all();
    let finder = Finder::new(path);
    let mut uses: Vec<FileUse> = Vec::new();
    let mut words = Words::default();
    let mut done = 0;
    let mut references = 0;
    for at in finder.find_iter(&content) {
        if at < done {
            continue;
        }
        if references >= MAX_REFERENCES {
            break;
        }
        let from = memchr::memrchr(b'\n', &content[..at]).map_or(0, |feed| feed + 1);
        done = memchr::memchr(b'\n', &content[at..]).map_or(content.len(), |length| at + length);
        words.split(1, &content[from..done]);
        // Count the reference even if the path appears only in a comment.
        references += 1;
        for (index, word) in words.iter().enumerate() {
            for place in finder.find_iter(word).take(MAX_REFERENCES.saturating_sub(references)) {
                references += 1;
                if let Some(usage) = usage(&words, index, place, place + path.len())
                    && !uses.contains(&usage)
                {
                    uses.push(usage);
                }
            }
        }
    }
    uses
}

/// Infers a use from the reference at `at..end` in the word at `index`. Returns `None` if it is not recognized.
fn usage(words: &Words, index: usize, at: usize, end: usize) -> Option<FileUse> {
    let word = words.get(index)?;
    let before = word[..at].iter().rev().take_while(|byte| is_path(**byte)).count();
    let start = at - before;
    let prefix = &word[start..at];
    if !(prefix.is_empty() || prefix.ends_with(b"/") || prefix.ends_with(b"@")) {
        return None;
    }
    match (word[..start].last(), word.get(end)) {
        (Some(b'('), None | Some(b')' | b',')) => {
            let name = word[..start - 1]
                .iter()
                .rev()
                .take_while(|byte| is_word(**byte))
                .count();
            map(std::str::from_utf8(&word[start - 1 - name..start - 1]).ok()?)
        }
        (None, None) => list(words, index),
        _ => None,
    }
}

/// Parses a converter name such as `map`, `map_beg` or `map_str_int`.
fn map(name: &str) -> Option<FileUse> {
    let mut parts = name.strip_prefix("map")?.split('_').skip(1);
    let matching = match parts.next() {
        None => Match::Str,
        Some(name) => Match::named(name)?,
    };
    let value = match parts.next() {
        None | Some("str") => Value::Str,
        Some("int") => Value::Int,
        Some("ip") => Value::Ip,
        Some(_) => return None,
    };
    Some(FileUse {
        kind: FileFormat::Map,
        matching: Some(matching),
        value,
        sorted: false,
    })
}

/// Parses `acl NAME FETCH [-m METHOD] -f FILE` or an anonymous ACL in braces. `at` is the index of `FILE`.
fn list(words: &Words, at: usize) -> Option<FileUse> {
    if words.get(at.checked_sub(1)?) != Some(b"-f") {
        return None;
    }
    let brace = (0..at)
        .rev()
        .find(|index| words.get(*index).is_some_and(|word| word.ends_with(b"{")));
    let fetch_at = match brace {
        Some(brace) => brace + 1,
        None if words.get(0) == Some(b"acl") => 2,
        None => return None,
    };
    let explicit = (fetch_at..words.len() - 1).take_while(|index| words.get(*index) != Some(b"}"));
    let explicit = explicit
        .into_iter()
        .find(|index| words.get(*index) == Some(b"-m"))
        .map(|index| words.text(index + 1));
    let matching = match explicit {
        Some(name) => Match::named(&name),
        None => by_fetch(&words.text(fetch_at)),
    };
    // With `-M`, HAProxy loads the file as a map.
    let kind = if (fetch_at..at).any(|index| words.get(index) == Some(b"-M")) {
        FileFormat::Map
    } else {
        FileFormat::List
    };
    Some(FileUse {
        kind,
        matching,
        value: Value::Str,
        sorted: false,
    })
}

/// Returns the default match method of a sample expression, if it is known.
fn by_fetch(expression: &str) -> Option<Match> {
    let fetch = expression.split(['(', ',']).next().unwrap_or_default();
    if expression.contains("),") || (expression.contains(',') && !expression.contains('(')) {
        // A converter can change the sample type.
        return None;
    }
    let (name, suffix) = fetch.rsplit_once('_').unwrap_or((fetch, ""));
    match Match::named(suffix) {
        Some(matching) if TEXT_FETCHES.contains(&name) => Some(matching),
        _ if matches!(fetch, "src" | "dst" | "fc_src" | "fc_dst") => Some(Match::Ip),
        _ if matches!(fetch, "src_port" | "dst_port" | "status") => Some(Match::Int),
        _ if TEXT_FETCHES.contains(&fetch) => Some(Match::Str),
        _ => None,
    }
}

fn is_path(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.' | b'/' | b'@')
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte == b'_'
}

#[cfg(test)]
mod tests {
    use haptic_plugin_sdk::testing::file;

    use super::*;

    fn found(config: &str) -> Vec<(FileFormat, Option<Match>, Value)> {
        let uses = uses("maps/a.map", &[file("haproxy.cfg", config)]);
        uses.into_iter()
            .map(|usage| (usage.kind, usage.matching, usage.value))
            .collect()
    }

    #[test]
    fn infers_map_use_from_converter() {
        let map = |matching, value| (FileFormat::Map, Some(matching), value);
        assert_eq!(
            found("use_backend %[path,map_beg(maps/a.map,none)]"),
            [map(Match::Beg, Value::Str)]
        );
        assert_eq!(
            found("x %[src,map_ip_int(/etc/haproxy/maps/a.map)]"),
            [map(Match::Ip, Value::Int)]
        );
        assert_eq!(
            found("x %[src,map(opt@maps/a.map)] %[src,map(maps/a.map)]"),
            [map(Match::Str, Value::Str)]
        );
        assert_eq!(found("x %[src,map_str(\"maps/a.map\")]"), [map(Match::Str, Value::Str)]);
        assert_eq!(found("x %[src,lower(maps/a.map)]"), []);
        assert_eq!(found("x %[src,map(other-maps/a.map)] %[src,map(maps/a.map2)]"), []);
    }

    #[test]
    fn infers_list_use_from_acl() {
        let list = |matching| (FileFormat::List, matching, Value::Str);
        assert_eq!(found("acl x src -f maps/a.map"), [list(Some(Match::Ip))]);
        assert_eq!(found("acl x path_beg -i -f \"maps/a.map\""), [list(Some(Match::Beg))]);
        assert_eq!(found("acl x path,lower -m end -f maps/a.map"), [list(Some(Match::End))]);
        assert_eq!(found("acl x req.hdr(host),lower -f maps/a.map"), [list(None)]);
        assert_eq!(
            found("deny if { hdr(host) -f maps/a.map } { src -m reg x }"),
            [list(Some(Match::Str))]
        );
        assert_eq!(found("# -f maps/a.map"), []);
        let both = [list(Some(Match::Ip)), list(Some(Match::Beg))];
        assert_eq!(found("deny if { src -f maps/a.map } { path_beg -f maps/a.map }"), both);
    }

    #[test]
    fn ignores_references_in_comments() {
        let map = (FileFormat::Map, Some(Match::Beg), Value::Str);
        assert_eq!(found("# use_backend %[src,map_ip(maps/a.map)]"), []);
        assert_eq!(
            found("x %[path,map_beg(maps/a.map)] # %[src,map_ip(maps/a.map)]\n\t#map_ip(maps/a.map)"),
            [map]
        );
        assert_eq!(found(r"x \# %[path,map_beg(maps/a.map)]"), [map]);
        assert_eq!(found("x '# %[path,map_beg(maps/a.map)]'"), [map]);
    }

    #[test]
    fn inspects_at_most_a_thousand_references() {
        let map = (FileFormat::Map, Some(Match::Str), Value::Str);
        let last = " %[src,map(maps/a.map)]";
        assert_eq!(found(&("x maps/a.map".repeat(400) + last)), [map]);
        assert_eq!(found(&("x maps/a.map".repeat(1000) + last)), []);
        assert_eq!(found(&("# maps/a.map\n".repeat(1000) + last)), []);
    }
}
