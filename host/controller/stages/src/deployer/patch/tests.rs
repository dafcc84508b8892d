#![allow(clippy::unwrap_used, reason = "tests")]

use proptest::prelude::*;

use super::*;

fn between(old: &[u8], new: &[u8], ranges: Ranges) -> Option<Patch> {
    let [old, new] = [old, new].map(|text| Content::from(Bytes::copy_from_slice(text)));
    patch(old.digest(), &old, &new, ranges)
}

fn patched(old: &[u8], patch: &FilePatch, part: &[u8]) -> Vec<u8> {
    let offset = usize::try_from(patch.offset).unwrap();
    let rest = offset + usize::try_from(patch.replaced).unwrap();
    [&old[..offset], part, &old[rest..]].concat()
}

#[test]
fn sends_only_the_changed_bytes() {
    let text = |port: u32| {
        (0..5000).map(|n| format!("  server s{n} 10.0.0.1:{}\n", if n == 2500 { port } else { 80 })).collect::<String>()
    };
    let old = text(8080);
    let new = text(8081);
    let Patch { first: patch, part, .. } = between(old.as_bytes(), new.as_bytes(), Ranges::One).unwrap();
    assert_eq!((&*part, patch.replaced), (&b"1"[..], 1));
    assert_eq!(patched(old.as_bytes(), &patch, &part), new.as_bytes());
}

#[test]
fn sends_whole_file_when_most_of_it_differs() {
    assert!(between(b"one\n", b"two\n", Ranges::Many).is_none());
    assert!(between(b"", b"new", Ranges::Many).is_none());
}

#[test]
fn distant_changes_are_one_range_only_for_an_older_agent() {
    let text = |port: &'static str| {
        let port = |number| if [9_000, 15_000].contains(&number) { port } else { "" };
        (0..20_000).map(|n| format!("  server s{n} 10.0.0.1:80{}\n", port(n))).collect::<String>()
    };
    let old = text("");
    let new = text("81");
    let many = between(old.as_bytes(), new.as_bytes(), Ranges::Many).unwrap();
    assert_eq!((&*many.part, many.further_ranges.len()), (&b"8181"[..], 1));
    let one = between(old.as_bytes(), new.as_bytes(), Ranges::One).unwrap();
    assert!(one.further_ranges.is_empty() && patched(old.as_bytes(), &one.first, &one.part) == new.as_bytes());
}

proptest! {
    #[test]
    fn patch_reproduces_new_content(
        start in prop::collection::vec(0_u8..3, 0..9000),
        old in prop::collection::vec(0_u8..3, 0..40),
        new in prop::collection::vec(0_u8..3, 0..40),
        end in prop::collection::vec(0_u8..3, 0..9000),
    ) {
        let old = [&*start, &old, &end].concat();
        let new = [&*start, &new, &end].concat();
        if let Some(Patch { first: patch, part, .. }) = between(&old, &new, Ranges::One) {
            prop_assert_eq!(patched(&old, &patch, &part), new);
        }
    }
}
