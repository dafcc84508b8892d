//! Template filters for semantic versions (SemVer 2.0.0) and version ranges.
#![forbid(unsafe_code)]

mod filters;
mod read;

use haptic_plugin_sdk::{Filter, NoConfig, TemplateFilters};

/// The semantic version filters. They have no configuration.
pub struct Semver;

impl TemplateFilters for Semver {
    type Config = NoConfig;

    const FILTERS: &'static [Filter<Self>] = &[
        Filter::new(
            "semver_compare",
            "Returns -1, 0 or 1 if the version is lower than, equal to or higher than `other`. Build metadata is \
             ignored.",
            filters::compare,
        ),
        Filter::new(
            "semver_satisfies",
            "Returns whether the version satisfies `range`, e.g. `^1.2`, `~1.2.3`, `1.*` or `>=1.2, <2`. Separate \
             alternatives with `||`.",
            filters::satisfies,
        ),
        Filter::new(
            "semver_sort",
            "Sorts a list of versions, oldest first, or newest first with `reverse=true`. Equal versions keep their \
             order.",
            filters::sort,
        ),
        Filter::new(
            "semver_max",
            "Returns the newest version in a list, optionally limited to `range`. Returns none if there is no such \
             version.",
            filters::max,
        ),
        Filter::new(
            "semver_min",
            "Returns the oldest version in a list, optionally limited to `range`. Returns none if there is no such \
             version.",
            filters::min,
        ),
        Filter::new(
            "semver_part",
            "Returns one part of the version: `major`, `minor` or `patch` as a number, `pre` or `build` as a \
             string, or `minor_series` as `major.minor`.",
            filters::part,
        ),
        Filter::new(
            "semver_valid",
            "Returns whether the value is a valid semantic version.",
            filters::valid,
        ),
    ];

    fn new(_: NoConfig) -> Result<Self, String> {
        Ok(Self)
    }
}

haptic_plugin_sdk::export! { template_filters: Semver }
haptic_plugin_sdk::schemas! { config: NoConfig }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases() {
        haptic_plugin_sdk::testing::check_filter_cases::<Semver>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
    }
}
