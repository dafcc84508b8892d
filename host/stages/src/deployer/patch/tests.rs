#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_model::{Digest, FileKind, FilePath};
use proptest::prelude::*;

use super::*;

fn file(content: &[u8]) -> File {
    File {
        path: FilePath::new("haproxy.cfg").unwrap(),
        kind: FileKind::Config,
        content: Bytes::copy_from_slice(content),
        digest: Digest::of(content),
        reload_on_change: false,
        sensitive: false,
    }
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
    let (old, new) = (text(8080), text(8081));
    let (patch, part) = patch(&file(old.as_bytes()), &file(new.as_bytes())).unwrap();
    assert_eq!((&*part, patch.replaced), (&b"1"[..], 1));
    assert_eq!(patched(old.as_bytes(), &patch, &part), new.as_bytes());
}

#[test]
fn sends_whole_file_when_most_of_it_differs() {
    assert!(patch(&file(b"one\n"), &file(b"two\n")).is_none());
    assert!(patch(&file(b""), &file(b"new")).is_none());
}

#[test]
fn pods_share_one_comparison_of_a_large_file() {
    let padding = "#".repeat(MIN_SHARED_BYTES);
    let [old, new] = ["old", "newer"].map(|text| file(format!("{padding}{text}\n").as_bytes()));
    let shared = SharedPatches::default();
    for _ in 0..20 {
        assert_eq!(shared.patch(&old, &new), patch(&old, &new));
    }
    assert_eq!(shared.0.lock().len(), 1);
}

proptest! {
    #[test]
    fn patch_reproduces_new_content(
        start in prop::collection::vec(0_u8..3, 0..9000),
        old in prop::collection::vec(0_u8..3, 0..40),
        new in prop::collection::vec(0_u8..3, 0..40),
        end in prop::collection::vec(0_u8..3, 0..9000),
    ) {
        let (old, new) = ([&*start, &old, &end].concat(), [&*start, &new, &end].concat());
        if let Some((patch, part)) = patch(&file(&old), &file(&new)) {
            prop_assert_eq!(patched(&old, &patch, &part), new);
        }
    }
}
