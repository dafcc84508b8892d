//! The route list for validators, which docs/plugins/routes.md#the-route-list specifies.
//!
//! The crate `route-reader` reads the routes from the maps, so the list has those of any library. The lines outlast a
//! run, so that the cost of a change follows its size.

mod declarations;
mod exclusions;
mod file;
mod host_owners;
mod input;
mod line;
mod listing;
mod metadata;

use std::sync::Arc;

use haptic_model::{
    FilePath, Finding, FindingCode, Rendered,
    traits::{OutputValidators, RouteListOptions},
};
use haptic_render::Renderer;
use haptic_route_reader::{ReadError, RouteListSources};
use haptic_store::Snapshot;
use parking_lot::Mutex;

use self::listing::Listing;
pub(crate) use self::{
    exclusions::{ExcludedRoutes, is_skipped},
    file::{LineChange, compare},
    line::hash_host,
};
pub use self::{file::RouteFile, input::InputEntry, line::RouteLine};
use crate::lookups::Lookups;

/// Builds the route lists of a sequence of renders.
pub struct RouteLister {
    pub(crate) options: RouteListOptions,
    previous: Mutex<Option<Listing>>,
}

#[derive(Debug, thiserror::Error)]
pub enum RouteListError {
    #[error("cannot list the routes in {0}, because that map is sensitive")]
    SensitiveMap(FilePath),
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl RouteLister {
    pub fn new(options: RouteListOptions) -> Self {
        Self {
            options,
            previous: Mutex::default(),
        }
    }

    /// Returns a lister if one of the validators reads the list.
    pub(crate) fn for_validators(validators: &dyn OutputValidators) -> Option<Self> {
        validators.reads_routes().then(|| Self::new(validators.route_options()))
    }

    /// Lists the routes of a render of `snapshot`. This blocks.
    pub fn list(
        &self,
        rendered: &Rendered,
        snapshot: &Arc<Snapshot>,
        renderer: &Renderer,
    ) -> Result<Arc<RouteFile>, RouteListError> {
        let lookups = Lookups::new(rendered).with_settings(renderer).with_objects(snapshot);
        let sources = RouteListSources::read(&lookups)?;
        if let Some(map) = sources
            .maps
            .iter()
            .find(|map| rendered.files.get(*map).is_some_and(|file| file.sensitive))
        {
            return Err(RouteListError::SensitiveMap(map.clone()));
        }

        let mut guard = self.previous.lock();
        let previous = guard.take().filter(|previous| previous.sources == sources);
        let listing = Listing::build(previous, sources, &self.options, rendered, snapshot, &lookups);
        Ok(Arc::clone(&guard.insert(listing).file))
    }
}

/// Returns the warning for a configuration whose routes are in no map that the list is built from.
pub(crate) fn uncovered_configuration() -> Finding {
    let message = "a validator reads the route list, but the list does not cover this configuration, because it has no \
                   routes of `declare_route`";
    Finding::warning(FindingCode::ConfigInvalid, message)
        .hint("check haproxy.cfg itself, for example with the plugin `policy`, or declare the routes with the library `ingress`")
}
