//! The default of the series for each server, which differs between a new and an upgraded release.

use anyhow::{Context as _, Result};

use crate::{cases::Case, helm::Helm};

#[test]
#[ignore = "make test-cluster"]
fn only_an_upgraded_release_keeps_the_series_per_server() -> Result<()> {
    let helm = Helm::four()?;
    let values = Case::named("defaults").values();
    // Without a cluster, an upgrade finds no setting, as in a release from before that setting.
    let cases: [(&[&str], bool); 4] = [
        (&[], false),
        (&["--set=metrics.haproxy.perServer=true"], true),
        (&["--is-upgrade"], true),
        (&["--is-upgrade", "--set=metrics.haproxy.perServer=false"], false),
    ];
    for (flags, expected) in cases {
        let objects = helm.render_with(&values, flags)?;
        let config = objects.iter().find(|object| object["kind"] == "HAProxyTemplateConfig");
        let settings = &config.context("the chart renders no configuration")?["spec"]["extraContext"];
        assert_eq!(settings["metrics_per_server"].as_bool().unwrap_or(true), expected, "{flags:?}");
    }
    Ok(())
}
