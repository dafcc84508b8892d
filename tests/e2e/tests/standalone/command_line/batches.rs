//! One bad file name does not hide the problems of other files, and never yields output that lacks the file.

use anyhow::Result;
use serde_json::Value;

use super::with_manifests;

#[test]
#[ignore = "make test-proxy"]
fn every_bad_input_is_reported_once() -> Result<()> {
    let directory = with_manifests()?;
    directory.ok("ln -s gone link.yaml && echo 'a: [' >$'broken\\xff.yaml'")?;
    let inputs = "missing.yaml m link.yaml $'missing\\xff' missing.yaml broken*";
    for (command, code, has_result) in [
        (
            "validate INPUTS --requests never --test ingress-renders-the-same-twice",
            2,
            true,
        ),
        ("explain INPUTS --line 'backend default_app'", 2, true),
        ("preflight m --resources INPUTS", 2, true),
        ("render INPUTS", 2, false),
        ("diff INPUTS --from missing.yaml --from m", 2, false),
        ("migrate INPUTS --output values", 2, false),
        ("rbac INPUTS", 2, false),
        ("webhook-configuration INPUTS", 2, false),
        ("migrate compare INPUTS --old a.invalid --new b.invalid", 2, false),
    ] {
        let outcome = directory.run(&format!("haptic {}", command.replace("INPUTS", inputs)))?;
        assert_eq!(
            (outcome.code, !outcome.out.is_empty()),
            (code, has_result),
            "{command}: {outcome:?}"
        );
        for message in [
            "`missing.yaml`",
            "`link.yaml`",
            "points to gone",
            "`missing\u{fffd}`",
            "broken\u{fffd}.yaml:",
        ] {
            assert_eq!(
                outcome.err.matches(message).count(),
                1,
                "{command}: {message}: {}",
                outcome.err
            );
        }
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn migrate_reports_the_other_files() -> Result<()> {
    let directory = with_manifests()?;
    let outcome = directory.run("haptic migrate missing.yaml m/example.yaml -o json")?;
    let report: Value = serde_json::from_str(&outcome.out)?;
    assert_eq!(
        (outcome.code, report["ingresses"].as_array().map(Vec::len)),
        (2, Some(1)),
        "{outcome:?}"
    );
    assert!(outcome.out.contains("failed to open `missing.yaml`"), "{}", outcome.out);
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_skipped_file_fails_the_command() -> Result<()> {
    let directory = with_manifests()?;
    let outcome = directory.run("haptic run m policy.yaml other.yaml --once --state \"$PWD/s\"; test ! -e s")?;
    assert!(
        outcome.code == 0 && outcome.err.matches("failed to open").count() == 2,
        "{outcome:?}"
    );

    let expected = directory.ok("haptic render m")?;
    assert_eq!(
        directory.ok("mv m/example.yaml $'m/\\xff.yaml' && haptic render m")?,
        expected
    );

    directory.ok("ln -s gone m/policy.yaml")?;
    let outcome = directory.run("haptic render m")?;
    assert!(
        outcome.code == 1 && outcome.out.is_empty() && outcome.err.contains("m/policy.yaml"),
        "{outcome:?}"
    );
    Ok(())
}
