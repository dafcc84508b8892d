//! Decodes arbitrary bytes as a manifest file.
//!
//! UTF-16 must decode to the same text, positions must be inside the file, and every document must survive a round trip
//! through JSON.

#![no_main]

#[allow(dead_code, unused_imports, reason = "the target uses only part of the module")]
#[path = "../../../host/shared/api/src"]
mod api {
    pub mod yaml;
}
#[path = "../../../host/controller/store/src/directory/encoding.rs"]
mod encoding;

use api::yaml;
use serde_json::Value;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let text = match encoding::decode(bytes.to_vec()) {
        Ok(text) => text,
        Err(error) => return assert!((1..=bytes.len() + 1).contains(&(error.line as usize))),
    };
    assert!(!text.contains('\r'));
    let utf16 = format!("\u{feff}#{text}")
        .encode_utf16()
        .flat_map(u16::to_be_bytes)
        .collect();
    assert_eq!(
        encoding::decode(utf16).ok(),
        Some(format!("#{text}")),
        "UTF-16 decodes to different text"
    );

    // The parser may report the end of the text as the start of one more line.
    let lines = 1..=text.split('\n').count() + 1;
    let documents = match yaml::read(&text) {
        Ok(documents) => documents,
        Err(error) => return assert!(lines.contains(&(error.position.line as usize)), "{error:?}"),
    };
    for document in documents {
        document.walk(&(), &mut |(): &(), _: &str, position: api::yaml::Position| {
            assert!(lines.contains(&(position.line as usize)));
            Some(())
        });
        let value = document.into_value();
        let json = value.to_string();
        serde_json::from_str::<Value>(&json).expect("the store reads every object back from JSON");
        // JSON is YAML, except for a few characters and for very long names.
        if let Ok(mut again) = yaml::read(&json) {
            assert_eq!(again.pop().map(yaml::Document::into_value), Some(value));
        }
    }
});
