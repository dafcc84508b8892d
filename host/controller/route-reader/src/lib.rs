//! Reads the routes of a render from the maps of the bundled libraries, for the route list and for `haptic explain`.
//!
//! The crate sees a render only through a [`RenderSource`]. The entries come from tenants' objects, so
//! [`read_bounded`] limits the work on each, and a panic fails only that entry.

mod decoded;
pub mod display;
mod listed;
mod lookups;
mod source;
#[cfg(test)]
mod tests;

pub use self::{
    decoded::{
        CLOSED_PATHS, DeclaredEntry, DecodedRoute, LISTENERS, PATH_MAPS, PATTERNS, ROUTES,
        entries::EntryDecoder,
        route_maps,
        targets::{WeightedTarget, has_rules},
        tcp_services,
    },
    listed::{ObjectReader, RouteListSources, facts::option_origins, owner::OwnerFields, settings::RouteListSettings},
    lookups::{ReadError, RenderLookups, read_bounded},
    source::{EntryMatch, FoundEntry, RenderSource},
};
