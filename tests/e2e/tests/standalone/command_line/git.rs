//! `git add -A` takes none of the files in which haptic stores keys, and all of the user's own.

use anyhow::Result;

use super::with_own_address;

#[test]
#[ignore = "make test-proxy"]
fn state_and_rendered_files_stay_out_of_git() -> Result<()> {
    let (directory, _network) = with_own_address()?;
    directory.ok("git init --quiet && printf /scratch >a/.gitignore && touch a/scratch a/notes")?;
    directory.ok("mkdir -p out/maps && touch out/maps/own.map")?;

    let write = "haptic run m --once --state \"$PWD/a\" 2>&1 && haptic render m --out out";
    directory.ok(write)?;
    let added = directory.ok("git add -A && git ls-files a out")?;
    assert_eq!(
        added.lines().collect::<Vec<_>>(),
        ["a/.gitignore", "a/notes", "out/.gitignore", "out/maps/own.map"]
    );

    directory.ok(write)?;
    directory.ok("git diff --exit-code a out")?;
    Ok(())
}
