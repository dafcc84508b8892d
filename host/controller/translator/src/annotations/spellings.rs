//! Normalizes common alternative spellings of annotation values.

use route_model::regex;

use super::forms::is_in;

/// Returns the canonical spelling of a value for a native key that is validated by a pattern. An unknown text is only
/// trimmed.
pub(crate) fn plain(option: &str, text: &str) -> String {
    let text = text.trim();
    let lower = text.to_ascii_lowercase();
    let rewritten = match option {
        "https-redirect" | "tls-passthrough" | "check" | "backend-skip-tls-verify" => {
            values::switch(text).map(|is_on| is_on.to_string())
        }
        "backend-protocol" | "backend-server-name" => Some(lower),
        "load-balance" => Some(lower.replace(['_', '-'], "").replace("iphash", "source")),
        "hsts" => hsts(text),
        "timeout-server" | "timeout-connect" if !regex!("^[0-9]+(?:us|ms|s|m|h|d)?$").is_match(text) => {
            values::milliseconds(text).map(|time| format!("{time}ms"))
        }
        "shared-rate-limit-key" => {
            let (kind, name) = text
                .split_once(':')
                .map_or((text, None), |(kind, name)| (kind, Some(name.trim())));
            Some(
                [&*kind.trim().to_ascii_lowercase()]
                    .into_iter()
                    .chain(name)
                    .collect::<Vec<_>>()
                    .join(":"),
            )
        }
        _ => None,
    };
    rewritten.unwrap_or_else(|| text.to_owned())
}

/// Adds the unit to a timeout without one. HAProxy counts milliseconds and nginx seconds, so a response timeout below
/// 1000 is meant as seconds.
pub(crate) fn with_unit(option: &str, time: &str) -> String {
    match time.parse::<u64>() {
        Ok(number) if option == "timeout-server" && number < 1000 => format!("{time}s"),
        Ok(_) => format!("{time}ms"),
        Err(_) => time.to_owned(),
    }
}

/// Browsers send the standard methods in upper case.
pub(super) fn method(name: &str) -> String {
    let upper = name.to_ascii_uppercase();
    if is_in("GET HEAD POST PUT PATCH DELETE OPTIONS", &upper) {
        upper
    } else {
        name.to_owned()
    }
}

/// RFC 6797 allows the directives in any order and letter case, and the age in quotes.
fn hsts(text: &str) -> Option<String> {
    if regex!("^max-age=[0-9]+(?:; ?includeSubDomains)?(?:; ?preload)?$").is_match(text) {
        return None;
    } else if values::switch(text) == Some(false) {
        return Some("false".to_owned());
    }
    let mut parts = [None, None, None];
    for directive in text.split(';').map(str::trim).filter(|directive| !directive.is_empty()) {
        let directive = directive.to_ascii_lowercase().replace(['"', ' '], "");
        let (index, plain) = match directive.as_str() {
            "includesubdomains" => (1, "includeSubDomains".to_owned()),
            "preload" => (2, directive),
            _ => (0, directive),
        };
        parts[index].replace(plain).is_none().then_some(())?;
    }
    parts[0]
        .is_some()
        .then(|| parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
}
