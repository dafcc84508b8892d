//! The oldest HAProxy version that a configuration's libraries support.

use std::sync::Arc;

use haptic_api::{FieldError, yaml::Step};
use haptic_model::{Finding, MinorVersion};
use haptic_store::{RawObject, config_error};

use crate::copies::LoadedLibrary;

/// The highest `minHAProxyVersion` of the loaded libraries.
#[derive(Clone, Debug)]
pub(crate) struct MinHaproxy {
    pub(crate) version: MinorVersion,
    library: Arc<str>,
    config: Arc<RawObject>,
}

impl MinHaproxy {
    pub(crate) fn from_libraries(libraries: &[LoadedLibrary], config: &Arc<RawObject>) -> Option<Self> {
        let declared = libraries.iter().filter_map(|library| {
            let version = library.spec.min_haproxy_version.as_ref()?.parse().ok()?;
            Some(Self {
                version,
                library: library.raw.name.clone(),
                config: config.clone(),
            })
        });
        declared.max_by_key(|minimum| minimum.version)
    }

    #[expect(clippy::result_large_err, reason = "it runs once for each configuration")]
    pub(crate) fn check(&self, haproxy: MinorVersion) -> Result<(), Finding> {
        let Self {
            version,
            library,
            config,
        } = self;
        if haproxy >= *version {
            return Ok(());
        }

        let error = FieldError {
            path: ["spec", "libraryRefs"]
                .map(|field| Step::Field(field.to_owned()))
                .into(),
            message: format!("the library {library} needs HAProxy {version} or newer, but this is HAProxy {haproxy}"),
            hint: Some("upgrade HAProxy first; `haptic docs binary#haproxy` shows where to get it".to_owned()),
        };
        Err(config_error(config, error))
    }
}
