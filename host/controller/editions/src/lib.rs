//! The bundled template libraries in every released edition, and the choice among them.
//!
//! Only this crate knows how the editions differ. `libraries/` has the older ones as they were released, with security fixes.
//! `options/` lists the options that each of them enforces.

mod bundled;
mod options;
mod selection;

pub use self::{
    bundled::{BUNDLED_LIBRARIES, BundledLibrary, Library, is_guard},
    options::limit_options,
    selection::{
        EngineUse, INCLUDABLE_SNIPPETS, REPLACEABLE_SNIPPETS, Selection, remove_plain_rules, select,
        snippet_to_override,
    },
};
