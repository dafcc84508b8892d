//! Loads text from the libraries of the releases. Passwords and address lists must stay enforced.

use anyhow::{Context as _, Result};
use haptic_config::REPLACEABLE_SNIPPETS;
use haptic_generate::libraries::{libraries, libraries_in};
use serde_json::{Value, json};

use super::{FOURTH_RELEASE, RELEASES, fixture, is_since};
use crate::{
    customisation::site::{LIBRARIES, Site},
    product::root,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn unedited_copies_of_every_release_serve() -> Result<()> {
    let mut site = Site::open().await?;
    for release in RELEASES {
        let copies = libraries_in(&fixture(release, "libraries"))?;
        let spec = json!({ "libraryRefs": references(&copies)? });
        site.load_with_libraries(&spec, &copies).await.context(release)?;
        site.check_guards().await.context(release)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn released_text_of_the_public_snippets_still_replaces_them() -> Result<()> {
    let mut site = Site::open().await?;
    for release in RELEASES.into_iter().filter(|release| is_since(release, FOURTH_RELEASE)) {
        let mut spec = json!({});
        for library in libraries_in(&fixture(release, "libraries"))? {
            let snippets = library["spec"]["templateSnippets"].as_object().into_iter().flatten();
            for (name, snippet) in snippets.filter(|(name, _)| REPLACEABLE_SNIPPETS.contains(&name.as_str())) {
                spec["templateSnippets"][name] = snippet.clone();
            }
        }

        site.load(&spec).await.context(release)?;
        site.check_guards().await.context(release)?;
    }
    Ok(())
}

/// Refers to each copy, and to the bundled libraries that the site needs and the release lacks.
fn references(copies: &[Value]) -> Result<Vec<Value>> {
    let mut references = Vec::new();
    for library in libraries(&root())? {
        let name = &library["metadata"]["name"];
        let is_copied = copies.iter().any(|copy| copy["metadata"]["name"] == *name);
        if is_copied || LIBRARIES.iter().any(|needed| name == needed) {
            references.push(json!({ "name": name, "bundled": !is_copied }));
        }
    }
    Ok(references)
}
