//! Connects the render's map of shortcuts to the direct hosts of the crate `route-model`.

use std::sync::Arc;

use haptic_model::translation::{Report, ShortcutLookups, ShortcutRules};
use route_model::direct::{self, DirectFrontend, RouteMaps};

use crate::translation::{Result, Translation};

pub(crate) struct DirectHosts {
    frontends: Vec<DirectFrontend>,
    identity: String,
}

struct Maps<'a>(&'a mut dyn ShortcutLookups);

/// Records the facts about a frontend.
#[expect(clippy::unnecessary_wraps, reason = "every function returns a result")]
pub(crate) fn declare_frontend(translation: &mut Translation, frontend: DirectFrontend) -> Result<()> {
    translation.report(frontend);
    Ok(())
}

// === impl DirectHosts ===

impl DirectHosts {
    /// Returns `None` if the render has no bundled frontend.
    pub(crate) fn from_reports(reports: &[Report]) -> Option<Self> {
        let frontends: Vec<DirectFrontend> = reports.iter().filter_map(Report::get).cloned().collect();
        (!frontends.is_empty()).then(|| Self {
            identity: format!("{frontends:?}"),
            frontends,
        })
    }
}

impl ShortcutRules for DirectHosts {
    fn identity(&self) -> &str {
        &self.identity
    }

    fn inputs(&self) -> &'static [&'static str] {
        &direct::INPUTS
    }

    fn reversed_input(&self) -> &'static str {
        direct::LISTENERS
    }

    fn subject<'a>(&self, map: &str, key: &'a str) -> Option<&'a str> {
        direct::subject(map, key)
    }

    fn key_group<'a>(&self, map: &str, key: &'a str) -> &'a str {
        direct::key_group(map, key)
    }

    fn derive(&self, subject: &str, maps: &mut dyn ShortcutLookups) -> Vec<(String, String)> {
        direct::entries(&self.frontends, subject, &mut Maps(maps))
    }
}

// === impl Maps ===

impl RouteMaps for Maps<'_> {
    fn get(&mut self, map: &str, key: &str) -> Option<Arc<str>> {
        self.0.get(map, key)
    }

    fn starting_with(&mut self, map: &str, prefix: &str) -> Vec<Arc<str>> {
        self.0.starting_with(map, prefix)
    }

    fn keys_of_listener(&mut self, listener: &str) -> Vec<Arc<str>> {
        self.0.keys_with_value(listener)
    }
}
