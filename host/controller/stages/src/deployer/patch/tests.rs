#![allow(clippy::unwrap_used, reason = "tests")]

use proptest::prelude::*;

use super::*;

fn between(old: &[u8], new: &[u8]) -> Option<Patch> {
    let [old, new] = [old, new].map(|text| Content::from(Bytes::copy_from_slice(text)));
    patch(old.digest(), &old, &new)
}

fn patched(old: &[u8], patch: &Patch) -> Vec<u8> {
    let FilePatch {
        offset,
        replaced,
        length,
        ..
    } = patch.first;
    let mut new = Vec::new();
    let mut position = 0;
    let mut part = &patch.part[..];
    for range in [PatchRange {
        offset,
        replaced,
        length,
    }]
    .iter()
    .chain(&patch.further_ranges)
    {
        let start = usize::try_from(range.offset).unwrap();
        new.extend_from_slice(&old[position..start]);
        new.extend_from_slice(part.split_off(..usize::try_from(range.length).unwrap()).unwrap());
        position = start + usize::try_from(range.replaced).unwrap();
    }
    new.extend_from_slice(&old[position..]);
    new
}

#[test]
fn sends_only_the_changed_bytes() {
    let text = |port: u32| {
        (0..5000)
            .map(|n| format!("  server s{n} 10.0.0.1:{}\n", if n == 2500 { port } else { 80 }))
            .collect::<String>()
    };
    let old = text(8080);
    let new = text(8081);
    let patch = between(old.as_bytes(), new.as_bytes()).unwrap();
    assert_eq!((&*patch.part, patch.first.replaced), (&b"1"[..], 1));
    assert_eq!(patched(old.as_bytes(), &patch), new.as_bytes());
}

#[test]
fn sends_whole_file_when_most_of_it_differs() {
    assert!(between(b"one\n", b"two\n").is_none());
    assert!(between(b"", b"new").is_none());
}

#[test]
fn distant_changes_are_separate_ranges() {
    let text = |port: &'static str| {
        let port = |number| if [9_000, 15_000].contains(&number) { port } else { "" };
        (0..20_000)
            .map(|n| format!("  server s{n} 10.0.0.1:80{}\n", port(n)))
            .collect::<String>()
    };
    let old = text("");
    let new = text("81");
    let many = between(old.as_bytes(), new.as_bytes()).unwrap();
    assert_eq!((&*many.part, many.further_ranges.len()), (&b"8181"[..], 1));
    assert!(patched(old.as_bytes(), &many) == new.as_bytes());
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
        if let Some(patch) = between(&old, &new) {
            prop_assert_eq!(patched(&old, &patch), new);
        }
    }
}
