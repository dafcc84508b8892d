//! Compares `environment.yaml` with the variables that the binary reads.

use std::collections::BTreeSet;

use anyhow::Result;
use haptic_generate::{
    names::ensure_listed,
    pages::cli::{SOURCE, variables},
};

use crate::product::{
    between, root,
    sources::{is_command_source, shipped_sources},
};

/// The help does not list every variable, so this test searches the sources of the binary.
#[test]
#[ignore = "make test"]
fn page_lists_exactly_the_variables_that_the_binary_reads() -> Result<()> {
    // The TLS library reads this one.
    let mut names = BTreeSet::from(["SSL_CERT_FILE".to_owned()]);
    for (_, text) in shipped_sources()?
        .into_iter()
        .filter(|(file, _)| is_command_source(file))
    {
        let calls = between(&text, "env::var(\"", "\"").chain(between(&text, "env::var_os(\"", "\""));
        let constants = between(&text, "&str = \"", "\"").filter(|value| value.starts_with("HAPTIC_"));
        let inherited = between(&text, "const INHERITED", "];").flat_map(|list| list.split('"').skip(1).step_by(2));
        // Fault injection is only for tests.
        names.extend(
            calls
                .chain(constants)
                .chain(inherited)
                .filter(|name| !name.starts_with("HAPTIC_FAULT"))
                .map(str::to_owned),
        );
    }
    let variables = variables(&root())?;
    let listed = variables.iter().map(|variable| variable.name.as_str());
    ensure_listed(SOURCE, listed, names.iter().map(String::as_str))
}
