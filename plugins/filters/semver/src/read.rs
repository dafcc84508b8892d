//! Parses versions and ranges from template values.

use common::cut;
use haptic_plugin_sdk::FilterError;
use serde_json::Value;
use versions::{Version, VersionReq};

/// Far longer than any realistic version.
const MAX_BYTES: usize = 256;

/// Parses a version. A leading `v` is allowed, as in Git tags.
pub(crate) fn version(value: &Value) -> Result<Version, FilterError> {
    let Some(text) = value.as_str() else {
        return Err(FilterError::refused(format!(
            "`{}` is not a string; use e.g. `1.2.3`",
            cut(&value.to_string())
        )));
    };
    let bare = text.strip_prefix('v').unwrap_or(text);
    if bare.len() > MAX_BYTES {
        let message = format!(
            "the version has {} bytes, which exceeds the limit of {MAX_BYTES}",
            text.len()
        );
        return Err(FilterError::refused(message));
    }
    Version::parse(bare).map_err(|error| {
        let parts = bare.split(['-', '+']).next().unwrap_or_default().split('.').count();
        let hint = if parts < 3 {
            "; all three parts of `major.minor.patch` are required"
        } else {
            ""
        };
        FilterError::refused(format!("`{}` is not a semantic version: {error}{hint}", cut(text)))
    })
}

/// Parses a list of versions, keeping the index of each.
pub(crate) fn versions(value: &Value) -> Result<Vec<(Version, usize)>, FilterError> {
    let Value::Array(values) = value else {
        return Err(FilterError::refused("the value must be a list of versions"));
    };
    values
        .iter()
        .enumerate()
        .map(|(index, value)| Ok((version(value)?, index)))
        .collect()
}

/// A version range: alternatives, at least one of which must match.
#[derive(Debug)]
pub(crate) struct Range(Vec<VersionReq>);

impl Range {
    pub(crate) fn read(value: &Value) -> Result<Self, FilterError> {
        let Some(text) = value.as_str() else {
            return Err(FilterError::refused("`range` must be a string, e.g. `>=1.2, <2`"));
        };
        if text.len() > MAX_BYTES {
            let message = format!(
                "`range` has {} bytes, which exceeds the limit of {MAX_BYTES}",
                text.len()
            );
            return Err(FilterError::refused(message));
        }
        let alternatives = text.split("||").map(|alternative| {
            VersionReq::parse(alternative.trim()).map_err(|error| {
                let spaced = alternative.trim().contains(' ') && !alternative.contains(',');
                let hint = if spaced {
                    "; join conditions with a comma: `>=1.2, <2`"
                } else {
                    ""
                };
                FilterError::refused(format!("`{}` is not a version range: {error}{hint}", cut(text)))
            })
        });
        alternatives.collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn has(&self, version: &Version) -> bool {
        self.0.iter().any(|alternative| alternative.matches(version))
    }
}
