//! Parses arbitrary text as responses of HAProxy's runtime API.
//!
//! A truncated response must never count as complete, file names must stay inside the file set, and a drift comparison
//! must notice an added entry.

#![no_main]

#[allow(dead_code, reason = "the target uses only part of the module")]
#[path = "../../../host/shared/haproxy/src/runtime"]
mod runtime {
    pub mod response;

    /// The one variant of the runtime client's error that the parser constructs.
    pub enum RuntimeError {
        Rejected { command: String, response: String },
    }
}

#[allow(dead_code, reason = "the target uses only part of the module")]
#[path = "../../../host/shared/haproxy/src/inspect/files.rs"]
mod files;
#[path = "../../../host/shared/haproxy/src/inspect/servers.rs"]
mod servers;

use haptic_model::FilePath;
use runtime::response;

libfuzzer_sys::fuzz_target!(|text: &str| {
    check_framing(text);
    let parsers = [
        response::names,
        response::names_in_parentheses,
        files::pattern_names,
        files::tls_names,
    ];
    parsers
        .iter()
        .flat_map(|parse| parse(text))
        .for_each(|path| check_path(&path));
    let (first, second) = text.split_once('\u{1}').unwrap_or((text, text));
    check_dumps(first, second);
});

fn check_framing(text: &str) {
    let responses = response::frames(text);
    assert_eq!(
        responses.len(),
        text.split_inclusive('\n').filter(|line| *line == "\n").count()
    );
    let truncated = response::frames(&text[..text.floor_char_boundary(text.len() / 2)]);
    assert!(
        responses.starts_with(&truncated),
        "a truncated response was treated as complete"
    );
    for response in &responses {
        assert!(!response.text.contains("\n\n"));
        assert!(!(response.failed() && response.is_empty()));
    }
    let followed = response::frames(&format!("{text}\n\n[3]: rejected\n\n"));
    assert!(
        followed.last().is_some_and(response::RuntimeResponse::failed),
        "a response hid the failure after it"
    );
}

fn check_dumps(first: &str, second: &str) {
    if let Some(backends) = servers::parse(first, second) {
        assert!(
            backends.is_sorted_by(|a, b| a.name < b.name),
            "a backend is listed twice"
        );
        assert!(backends.iter().map(|backend| backend.servers.len()).sum::<usize>() < second.lines().count());
    }
    // A dump can contain NUL bytes, but the sinks write none to a file.
    assert!(files::crt_list_matches(first.replace('\0', "").as_bytes(), first));
    if !first.contains("tampered") {
        let dump = format!("{second}\n0x1 tampered 1\n");
        assert_eq!(files::compare_map(first.as_bytes(), &dump), files::MapMatch::Different);
        assert!(
            !files::patterns_match(first.as_bytes(), &dump),
            "an added entry went unnoticed"
        );
    }
}

/// Checks that a name from a response is safe to open inside the file set and to send back as one word of a command.
fn check_path(path: &FilePath) {
    let path = path.as_str();
    assert!(path.split('/').all(|part| !part.is_empty() && part != ".."), "{path}");
    assert!(
        !path.contains(|c: char| c.is_whitespace() || c.is_control() || c == ';' || c == '\\'),
        "{path}"
    );
}
