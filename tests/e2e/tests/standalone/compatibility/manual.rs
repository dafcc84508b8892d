//! Checks that the pages of each release, and the pointers in its messages, still lead to the manual.

use std::process::Command;

use anyhow::Result;
use haptic_e2e::binary;
use haptic_test_support::releases;

#[test]
#[ignore = "make test"]
fn released_pages_and_pointers_resolve() -> Result<()> {
    let mut broken = Vec::new();
    for (_, topic) in releases::names("manual.txt") {
        if !Command::new(binary()).arg("docs").arg(&topic).output()?.status.success() {
            broken.push(topic);
        }
    }
    assert!(broken.is_empty(), "add these to docs/moved.txt: {broken:#?}");
    Ok(())
}
