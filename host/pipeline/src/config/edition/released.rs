//! Recognizes the exported libraries of release 0.2.0, so that the first edition replaces them like the bundled ones.
//!
//! A mix of such a copy and that edition would include snippets that do not exist.

use haptic_model::Digest;

use crate::config::bundled::{BUNDLED_LIBRARIES, BundledLibrary, Library};

/// The start of the SHA-256 digest of each library's snippets, as `NAME\0TEXT\0` in the order of their names.
const SNIPPETS: &str = "\
    9699376b9352352c 16991fe7bebb37e2 5243e24ac3a526ba 2ca84f89a76b7a03 7427079136e3b59c cb53714aa9adea52 \
    0b43b7c16c431579 34c35826e6988617 cd04a19bd6b3a636 874a5d75aa7e7911 3fb60626eed874f5 c0d838628496f90f \
    0dec6e0550682388 7a453fe27a2d320d cdce061ed31deba2 4fbf608388b94867";
/// The same for the text of each file, and of the main template.
const TEXTS: &str = "\
    ac528cbab3a23a23 e19d0eb04eccf49f 95c63c9f64415d5f 6172c2281f1ec277 6bf2ec1d0d6547a8 17ae3610b8cc0399 \
    6ec88fd4d5e98e59 6c0b3614c7449622 2b984cfceb9f2166 298288dccfb8787f 940867b227d207a8 f504120302d9330c \
    b7fa706812232c50 f001f02f6f77ac2d f6af80d3b8d862b2";

/// Returns the bundled library of which this one has the released snippets. The object's name may have a prefix.
pub(super) fn original_of((raw, library): &Library) -> Option<&'static BundledLibrary> {
    let named = BUNDLED_LIBRARIES.iter().filter(|bundled| raw.name.ends_with(bundled.name));
    let named = named.max_by_key(|bundled| bundled.name.len())?;
    let parts =
        library.spec.template_snippets.iter().flat_map(|(name, it)| [name.as_str(), "\0", it.template.as_str(), "\0"]);
    is_listed(SNIPPETS, &parts.collect::<String>()).then_some(named)
}

/// Returns whether a file or a main template has its released text.
pub(super) fn has_text(template: &str) -> bool {
    is_listed(TEXTS, template)
}

fn is_listed(digests: &str, text: &str) -> bool {
    let digest = Digest::of(text.as_bytes()).to_string();
    digests.split(' ').any(|start| digest.starts_with(start))
}
