//! The map of shortcuts, which the translator derives from the finished maps of a render.
//!
//! An entry lets HAProxy skip work that the other maps would require only if they were different. It is therefore valid
//! only together with them: a worker loses it before any of them changes, and gets it after all of them.

use std::sync::Arc;

pub const SHORTCUT_MAP: &str = "maps/haptic-direct.map";

/// Derives the entries of one subject at a time, so that a change costs only the subjects that it concerns. Maps have
/// the names that templates use.
pub trait ShortcutRules: Send + Sync {
    /// Returns a value that is equal for rules that derive the same entries.
    fn identity(&self) -> &str;

    /// Returns the maps that it reads.
    fn inputs(&self) -> &'static [&'static str];

    /// Returns the map for [`ShortcutLookups::keys_with_value`].
    fn reversed_input(&self) -> &'static str;

    /// Returns the subject to which an entry belongs.
    fn subject<'a>(&self, map: &str, key: &'a str) -> Option<&'a str>;

    /// Returns the start of a key that a lookup shares with all keys that it can find.
    fn key_group<'a>(&self, map: &str, key: &'a str) -> &'a str;

    /// Returns keys and values. No two subjects have the same key.
    fn derive(&self, subject: &str, maps: &mut dyn ShortcutLookups) -> Vec<(String, String)>;
}

/// A subject is derived again when the result of one of its lookups may have changed.
pub trait ShortcutLookups {
    fn get(&mut self, map: &str, key: &str) -> Option<Arc<str>>;

    /// Returns the values whose keys start with `prefix`. They must all have its subject or its key group.
    fn starting_with(&mut self, map: &str, prefix: &str) -> Vec<Arc<str>>;

    fn keys_with_value(&mut self, value: &str) -> Vec<Arc<str>>;
}
