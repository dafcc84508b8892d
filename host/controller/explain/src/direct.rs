//! Tells whether a host is direct, and otherwise what prevents it.

use std::sync::Arc;

use haptic_model::translation::Report;
use haptic_pipeline::lookups::Lookups;
use haptic_route_reader::{EntryMatch, RenderSource as _};
use route_model::direct::{self, DirectFrontend, RouteMaps};

use crate::{Explainer, route::Trace};

struct Maps<'a>(Lookups<'a>);

impl Explainer<'_> {
    /// Describes the host on the ports of the Ingresses, and on each listener that gets its requests.
    pub(crate) fn add_directness(&self, host: &str, trace: &mut Trace) {
        if trace.entry.is_some()
            && let Some(decision) = &mut trace.decision
        {
            decision.direct = self.directness(true, None, host);
        }

        for routes in &mut trace.listeners {
            let is_shared = routes.socket.ends_with(":http") || routes.socket.ends_with(":https");
            if let Some(decision) = routes.decision.as_mut().filter(|decision| !decision.is_connection()) {
                decision.direct = self.directness(is_shared, Some(&routes.listener), host);
            }
        }
    }

    fn directness(&self, has_ingresses: bool, listener: Option<&str>, host: &str) -> Option<String> {
        let frontends = self.rendered.reports.iter().filter_map(Report::get::<DirectFrontend>);
        let frontend = frontends
            .filter(|frontend| frontend.has_ingresses == has_ingresses)
            .max_by_key(|frontend| frontend.obstacle.is_some())?;

        let name = host.split(':').next().unwrap_or_default().to_ascii_lowercase();
        let mut maps = Maps(Lookups::new(self.rendered));
        Some(match frontend.direct_host(listener, &name, &mut maps) {
            Ok(_) => "yes: ordinary requests for this host skip the request engine".to_owned(),
            Err(obstacle) => format!("no: {obstacle}"),
        })
    }
}

// === impl Maps ===

impl Maps<'_> {
    fn find(&self, map: &str, by: EntryMatch, text: &str) -> impl Iterator<Item = (Arc<str>, Arc<str>)> {
        let entries = self.0.entries(&format!("maps/{map}"), by, text).into_iter();
        entries.map(|entry| (entry.key.into(), entry.value.into()))
    }
}

impl RouteMaps for Maps<'_> {
    fn get(&mut self, map: &str, key: &str) -> Option<Arc<str>> {
        self.find(map, EntryMatch::KeyEquals, key)
            .next()
            .map(|(_, value)| value)
    }

    fn starting_with(&mut self, map: &str, prefix: &str) -> Vec<Arc<str>> {
        let found = self.find(map, EntryMatch::KeyStartsWith, prefix);
        found.map(|(_, value)| value).collect()
    }

    fn keys_of_listener(&mut self, listener: &str) -> Vec<Arc<str>> {
        let found = self.find(direct::LISTENERS, EntryMatch::ValueEquals, listener);
        found.map(|(key, _)| key).collect()
    }
}
