//! Recognizes the exported libraries of earlier releases, so that an older edition replaces them like the bundled ones.
//!
//! A mix of such a copy and that edition would include snippets that do not exist.

use haptic_api::HAProxyTemplateLibrarySpec;
use haptic_model::Digest;

use crate::bundled::{BUNDLED_LIBRARIES, BundledLibrary, Library};

/// A prefix of the SHA-256 digest of each library's snippets in 0.2.0. The input is `NAME\0TEXT\0` for each snippet,
/// sorted by name.
const SNIPPETS_0_2: &[(&str, &str)] = &[
    ("annotation-routes", "9699376b9352352c"),
    ("annotations", "16991fe7bebb37e2"),
    ("base", "5243e24ac3a526ba"),
    ("gateway-listeners", "2ca84f89a76b7a03"),
    ("gateway-routes", "7427079136e3b59c"),
    ("gateway", "cb53714aa9adea52"),
    ("haproxy-ingress", "0b43b7c16c431579"),
    ("ingress-nginx", "34c35826e6988617"),
    ("ingress", "cd04a19bd6b3a636"),
    ("metrics", "874a5d75aa7e7911"),
    ("route-access", "3fb60626eed874f5"),
    ("route-policies", "c0d838628496f90f"),
    ("route-rules", "0dec6e0550682388"),
    ("routing", "7a453fe27a2d320d"),
    ("ssl", "cdce061ed31deba2"),
    ("tcp", "4fbf608388b94867"),
];
/// The digest prefixes of the files and the main template in 0.2.0.
const TEXTS_0_2: &[(&str, &str)] = &[
    ("haproxy.cfg", "ac528cbab3a23a23"),
    ("route-access.lua", "e19d0eb04eccf49f"),
    ("route-passwords.lua", "95c63c9f64415d5f"),
    ("route-rates.lua", "6172c2281f1ec277"),
    ("route-host.lua", "6bf2ec1d0d6547a8"),
    ("route-policy.lua", "17ae3610b8cc0399"),
    ("route-request.lua", "6ec88fd4d5e98e59"),
    ("route-patterns.lua", "6c0b3614c7449622"),
    ("route-rules.lua", "2b984cfceb9f2166"),
    ("route-checks.lua", "298288dccfb8787f"),
    ("route-deadlines.lua", "940867b227d207a8"),
    ("route-filters.lua", "f504120302d9330c"),
    ("route-readings.lua", "b7fa706812232c50"),
    ("route-spellings.lua", "f001f02f6f77ac2d"),
    ("routing.lua", "f6af80d3b8d862b2"),
];

/// The digest prefixes of the v1 and v2 scripts as released in 0.3.0, for those that later got a security fix.
const FIXED_TEXTS: &[(&str, &str)] = &[
    ("v1/route-filters.lua", "13ca09f9fe4c3632"),
    ("v1/route-request.lua", "19a94f44428b6532"),
    ("v2/route-request.lua", "3e159e4a2b9ff001"),
    ("v2/route-filters.lua", "e83991444419dfd9"),
];

/// The digest prefixes for 0.3.0, which has the current edition.
const SNIPPETS_0_3: &[(&str, &str)] = &[
    ("annotation-routes", "044538c3423359c1"),
    ("annotations", "f7622bd421144dca"),
    ("base", "93dd0cd901a0f1d3"),
    ("gateway-listeners", "9f8846106c155d29"),
    ("gateway-routes", "4564a244577b953d"),
    ("gateway", "cd78defb61d8d1c7"),
    ("haproxy-ingress", "05ed1a75e728fa54"),
    ("ingress-nginx", "523d901f2bb2491d"),
    ("ingress", "eb03eba290347f5a"),
    ("metrics", "aaaaf00452e2b4a8"),
    ("route-access", "58b1ede1068591b2"),
    ("route-policies", "37c6a97caf921f56"),
    ("routing", "8509ffd281da01cf"),
    ("ssl", "b612bac84f1af52a"),
    ("tcp", "b5ba460135bfdce0"),
];
const TEXTS_0_3: &[(&str, &str)] = &[
    ("haproxy.cfg", "5f05c6c51f1ec6e7"),
    ("route-body.lua", "37c6b831c5f37340"),
    ("route-pages.lua", "ad154e1797bb7b14"),
    ("request-engine.lua", "261ab763fcb3c6b1"),
    ("route-deadlines.lua", "311e5b644766feaa"),
];

/// The digest prefixes for 0.4.0.
const SNIPPETS_0_4: &[(&str, &str)] = &[
    ("annotation-routes", "eae41c1dd5e0e2d0"),
    ("annotations", "72d8594417df5e0a"),
    ("base", "efa1f8984cc3ef8f"),
    ("gateway-listeners", "df14e4beb5d879c7"),
    ("gateway-routes", "7757fdd89f340931"),
    ("gateway", "d6b18d0b15b3ac2c"),
    ("haproxy-ingress", "b9c2af20aff0268d"),
    ("ingress-nginx", "194d5c74351047a3"),
    ("ingress", "12801aeede91655b"),
    ("metrics", "5b97d2598b5eb879"),
    ("route-access", "df33033a997c1ddc"),
    ("route-policies", "b93ca51932d45d5f"),
    ("routing", "e3b332f244de04e7"),
    ("service-servers", "89e63f73501411f6"),
    ("ssl", "b612bac84f1af52a"),
    ("tcp", "b5ba460135bfdce0"),
];
const TEXTS_0_4: &[(&str, &str)] = &[
    ("haproxy.cfg", "df71a9c6596c8f61"),
    ("route-body.lua", "37c6b831c5f37340"),
    ("route-pages.lua", "ad154e1797bb7b14"),
    ("request-engine.lua", "c46c3b90d4212809"),
    ("route-deadlines.lua", "df5da01aea2a55d8"),
];

/// Returns whether a library is an unedited copy from an earlier release of the current edition. Added files are
/// ignored.
pub(super) fn is_released_v3_copy((_, library): &Library) -> bool {
    has_templates(&library.spec, SNIPPETS_0_3, TEXTS_0_3) || has_templates(&library.spec, SNIPPETS_0_4, TEXTS_0_4)
}

fn has_templates(spec: &HAProxyTemplateLibrarySpec, snippets: &[(&str, &str)], texts: &[(&str, &str)]) -> bool {
    let files = spec.files.iter().filter(|(name, _)| texts.iter().any(|(known, _)| known == name));
    let mut own = files.map(|(_, file)| &file.template).chain(spec.haproxy_config.iter().map(|main| &main.template));
    has_digest(snippets, &joined_snippets(spec)) && own.all(|text| has_digest(texts, text))
}

/// Returns the bundled library that this one was exported from, if its snippets match an earlier release. The object's
/// name may have a prefix.
pub(super) fn find_original((raw, library): &Library) -> Option<&'static BundledLibrary> {
    let named = BUNDLED_LIBRARIES.iter().filter(|bundled| raw.name.ends_with(bundled.name));
    let named = named.max_by_key(|bundled| bundled.name.len())?;
    let snippets = joined_snippets(&library.spec);
    [SNIPPETS_0_2, SNIPPETS_0_3, SNIPPETS_0_4].iter().any(|digests| has_digest(digests, &snippets)).then_some(named)
}

fn joined_snippets(spec: &HAProxyTemplateLibrarySpec) -> String {
    spec.template_snippets
        .iter()
        .flat_map(|(name, snippet)| [name.as_str(), "\0", snippet.template.as_str(), "\0"])
        .collect()
}

/// Returns whether a file or a main template is identical to one from an earlier release.
pub(super) fn has_text(template: &str) -> bool {
    [TEXTS_0_2, FIXED_TEXTS, TEXTS_0_3, TEXTS_0_4].iter().any(|digests| has_digest(digests, template))
}

fn has_digest(digests: &[(&str, &str)], text: &str) -> bool {
    let digest = Digest::compute(text.as_bytes()).to_string();
    digests.iter().any(|(_, start)| digest.starts_with(start))
}
