//! Template filters that hash passwords in crypt(3) formats, for HAProxy's `userlist` sections.
//!
//! Each takes its salt as an argument, because filters have no source of randomness.
#![forbid(unsafe_code)]

mod arguments;
mod encoding;
mod formats;

use haptic_plugin_sdk::{Filter, TemplateFilters};
use schemars::JsonSchema;
use serde::Deserialize;

/// The password hashing filters.
pub struct Password {
    config: Config,
}

/// The plugin's configuration.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Config {
    /// Enables `md5_crypt`. Defaults to false.
    allow_weak: bool,
}

impl TemplateFilters for Password {
    type Config = Config;

    const FILTERS: &'static [Filter<Self>] = &[
        Filter::new(
            "sha256_crypt",
            "Hashes the password as `$5$…`. `salt`: 1 to 16 characters from `./0-9A-Za-z`, unique per user. \
             `rounds`: 1000 to 50000, default 5000.",
            formats::sha256_crypt,
        ),
        Filter::new(
            "sha512_crypt",
            "Hashes the password as `$6$…`. `salt`: 1 to 16 characters from `./0-9A-Za-z`, unique per user. \
             `rounds`: 1000 to 50000, default 5000.",
            formats::sha512_crypt,
        ),
        Filter::new(
            "bcrypt",
            "Hashes the password (at most 72 bytes) as `$2b$…`, or as `$2y$…` with `variant=\"2y\"`. `salt`: \
             exactly 16 characters from `./0-9A-Za-z`, unique per user. `cost`: 4 to 10, default 8.",
            formats::bcrypt,
        ),
        Filter::new(
            "yescrypt",
            "Hashes the password as `$y$…`. `salt`: 1 to 16 characters from `./0-9A-Za-z`, unique per user. `cost`: \
             1 to 5, default 5, which uses 16 MiB.",
            formats::yescrypt,
        ),
        Filter::new(
            "md5_crypt",
            "Hashes the password as `$1$…`. This format is weak and requires `allowWeak` in the plugin's config. \
             `salt`: 1 to 8 characters from `./0-9A-Za-z`.",
            formats::md5_crypt,
        ),
    ];

    fn new(config: Config) -> Result<Self, String> {
        Ok(Self { config })
    }
}

haptic_plugin_sdk::export! { template_filters: Password }
haptic_plugin_sdk::schemas! { config: Config }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases() {
        haptic_plugin_sdk::testing::check_filter_cases::<Password>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
    }
}
