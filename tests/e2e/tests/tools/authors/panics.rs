//! Tests that a Rust plugin's panic is reported with its message, file and line.

use std::fs;

use anyhow::{Context, Result, ensure};

use super::Author;

#[test]
#[ignore = "make test-tools"]
fn rust_panic_is_reported_with_its_location_with_and_without_wasi() -> Result<()> {
    let author = Author::new()?;
    author.run_ok(&["new", "panics", "--language", "rust", "."])?;
    let source = fs::read_to_string(author.at("src/lib.rs"))?;
    let mut lines: Vec<&str> = source.lines().collect();
    let start = lines
        .iter()
        .position(|line| line.contains("fn validate("))
        .context("the template has no validate")?;
    // The log limit is used up first. The message has an escape sequence and is larger than the output limit.
    let panic = r#"for _ in 0..200 { haptic_plugin_sdk::log(haptic_plugin_sdk::Level::Info, "chatter"); }
        assert!(request.now == 1, "no \u{1b}[31mluck\n{}", "ä".repeat(1 << 20));"#;
    lines.insert(start + 1, panic);
    fs::write(author.at("src/lib.rs"), lines.join("\n"))?;
    let expected = format!("panicked at src/lib.rs:{}:9: no  [31mluck ää", start + 3);
    let manifest = fs::read_to_string(author.at("plugin.yaml"))?.replace("timeout: 100ms", "timeout: 30s");
    for pure in ["pure: true", "pure: false"] {
        fs::write(author.at("plugin.yaml"), manifest.replace("pure: true", pure))?;
        author.run_ok(&["build"])?;
        let ran = author.run(&["run", ".", "README.md", "--output", "json"])?;
        ensure!(
            ran.code == 1 && ran.out.contains(&expected) && ran.out.len() < 2048,
            "{pure}: {}{}",
            ran.out,
            ran.err
        );
        let tested = author.run(&["test", "--filter", "line-too-long"])?;
        ensure!(
            tested.code == 1 && tested.out.contains(&expected),
            "{pure}: {}{}",
            tested.out,
            tested.err
        );
    }
    Ok(())
}
