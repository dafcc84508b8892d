//! Validates and normalizes the target of an unusual request, before any rule reads it.

use bstr::ByteSlice as _;
use route_model::text;

/// Returns whether [`normalize_path`] may change or reject a path.
pub fn needs_normalizing(path: &[u8]) -> bool {
    path.contains(&b'%') || path.windows(2).any(|pair| pair == b"//" || pair == b"/.")
}

/// Returns the path in the normalized form of the map keys, or `None` if it has an invalid escape.
pub fn normalize_path(path: &[u8]) -> Option<Vec<u8>> {
    let is_escape = |rest: &[u8]| {
        rest.get(..2)
            .is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    };
    if !path.split_str("%").skip(1).all(is_escape) {
        return None;
    }
    // Each byte becomes one character, because a path need not be UTF-8.
    let characters: String = path.iter().copied().map(char::from).collect();
    text::normalize_path(&characters)
        .chars()
        .map(|character| u8::try_from(character).ok())
        .collect()
}

/// Returns whether the URL of an HTTP/1 request is a path, or names the same host as the header `Host`.
pub fn agrees_with_host(url: &[u8], host: &[u8]) -> bool {
    if url.starts_with(b"/") || url == b"*" {
        return true;
    }
    let authority = url.split_str("/").nth(2).and_then(|rest| rest.split_str("?").next());
    authority.is_some_and(|authority| without_default_port(authority).eq_ignore_ascii_case(without_default_port(host)))
}

fn without_default_port(authority: &[u8]) -> &[u8] {
    authority
        .strip_suffix(b":80")
        .or_else(|| authority.strip_suffix(b":443"))
        .unwrap_or(authority)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_gets_one_spelling() {
        for (sent, normal) in [
            (&b"/%61%2f%7e"[..], &b"/a%2F~"[..]),
            (b"/a/%2e%2E/b", b"/b"),
            (b"//a//./b/.", b"/a/b/"),
            (b"/../..", b"/"),
            (b"/%2541", b"/%2541"),
            (b"/\xff%c3\xa4/./", b"/\xff%C3\xa4/"),
        ] {
            assert!(needs_normalizing(sent));
            assert_eq!(normalize_path(sent).as_deref(), Some(normal), "{}", sent.as_bstr());
        }
    }

    #[test]
    fn an_invalid_escape_is_rejected() {
        for sent in [&b"/50%"[..], b"/%4", b"/%zz", b"/%+1", b"/%%41", b"/%4\xff"] {
            assert_eq!(normalize_path(sent), None, "{}", sent.as_bstr());
        }
    }

    #[test]
    fn an_absolute_url_must_name_the_host() {
        for url in [
            "/",
            "*",
            "http://A.test/x",
            "http://a.test:80?b/c",
            "https://a.test:443",
        ] {
            assert!(agrees_with_host(url.as_bytes(), b"a.test"), "{url}");
        }
        for url in [
            "http://b.test/",
            "http://a.test:81/",
            "http://u@a.test/",
            "a.test:443",
            "",
        ] {
            assert!(!agrees_with_host(url.as_bytes(), b"a.test"), "{url}");
        }
    }
}
