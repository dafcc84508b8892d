//! The charts as dependencies of another chart, and with the versions that Flux gives them.

use std::fs;

use anyhow::Result;

use crate::helm::{Helm, chart, documents};

#[test]
#[ignore = "make test-cluster"]
fn both_charts_render_as_optional_subcharts_with_a_digest_in_their_version() -> Result<()> {
    let version = format!("{}+0c2bb8ac869b", env!("CARGO_PKG_VERSION"));
    for helm in Helm::both()? {
        let parent = tempfile::tempdir()?;
        let directory = parent.path().to_string_lossy();
        let mut manifest = "apiVersion: v2\nname: platform\nversion: 1.0.0\ndependencies:\n".to_owned();
        for name in ["haptic-crds", "haptic"] {
            helm.run(&[
                "package",
                &chart(name),
                "--version",
                &version,
                "--destination",
                &format!("{directory}/charts"),
            ])?;
            manifest += &format!("  - {{name: {name}, version: {version}, condition: {name}.enabled}}\n");
        }
        fs::write(parent.path().join("Chart.yaml"), manifest)?;
        let values = "haptic.enabled=true,haptic-crds.enabled=true,global.team=a";
        let objects = documents(&helm.run(&["template", "edge", &directory, "--set", values])?)?;
        for kind in ["CustomResourceDefinition", "HAProxyTemplateConfig", "Deployment"] {
            assert!(objects.iter().any(|object| object["kind"] == kind), "{kind}");
        }
        for object in objects {
            assert!(!object["metadata"]["labels"].to_string().contains('+'), "{object}");
        }
    }
    Ok(())
}
