//! Runs a request through the request engine, and describes its backend without the name that the library gave it.

use std::{collections::BTreeMap, sync::Arc};

use haptic_convert::{ObjectName, RequestEffects};
use haptic_explain::{Action, EffectCache, Effects, Explainer};
use haptic_store::Snapshot;
use serde_json::Value;

use crate::render::PreviewRender;

pub(super) struct EffectsInspector<'a> {
    rendering: &'a PreviewRender,
    snapshot: Arc<Snapshot>,
    /// The Service for the address of each endpoint.
    services: &'a BTreeMap<String, ObjectName>,
}

/// The aspects that have an effect only if a server gets the request.
const SERVER_ASPECTS: [&str; 3] = ["affinity", "hash key", "the defaults of ingress-nginx, except"];
/// The keywords that only name a server.
const IDENTIFIERS: [&str; 2] = ["guid", "cookie"];

impl<'a> EffectsInspector<'a> {
    pub(super) fn new(rendering: &'a PreviewRender, services: &'a BTreeMap<String, ObjectName>) -> Self {
        Self {
            rendering,
            snapshot: rendering.prepared.store.snapshot(),
            services,
        }
    }

    pub(super) fn effects(
        &self,
        batches: Vec<Vec<Value>>,
        cache: &mut EffectCache,
    ) -> anyhow::Result<Vec<RequestEffects>> {
        let _progress = haptic_command::output::progress("comparing requests");
        let PreviewRender {
            rendered,
            loaded,
            prepared,
            ..
        } = self.rendering;
        let renderer = &prepared.renderer;
        let sources = &loaded.candidate.sources;
        let batches = serde_json::from_value(Value::from(batches))?;
        let results = Explainer {
            rendered,
            snapshot: &self.snapshot,
            renderer,
            sources,
        }
        .effects(batches, cache)?;
        Ok(results.into_iter().map(|effects| self.describe(effects)).collect())
    }

    fn describe(&self, effects: Effects) -> RequestEffects {
        let rendered = &self.rendering.rendered;
        let Effects {
            route,
            action,
            mut details,
        } = effects;
        let (backend, target, mut status, location) = match action {
            Action::Forward { backend, target, .. } => (Some(backend), target, None, None),
            Action::Reply { status, location } => (None, None, Some(status), location),
            Action::Close => (None, None, None, None),
        };

        let server = backend.as_ref().and_then(|name| {
            rendered
                .plan
                .backends
                .get(name.as_str())?
                .servers
                .iter()
                .find(|server| !server.disabled)
        });
        let is_reply = backend.is_none();
        status = status.or((backend.is_some() && server.is_none()).then_some(503));
        let decision = match (server, status, location) {
            (Some(server), ..) => {
                let keywords = server
                    .keywords
                    .iter()
                    .filter(|keyword| !IDENTIFIERS.contains(&&*keyword.name));
                let keywords = keywords.map(|keyword| {
                    [&*keyword.name, keyword.value.as_deref().unwrap_or_default()]
                        .join(" ")
                        .trim()
                        .to_owned()
                });
                details.extend(
                    keywords
                        .reduce(|all, next| format!("{all}, {next}"))
                        .map(|all| ("server".to_owned(), all)),
                );
                let address = server.address.to_string();
                let service = self.services.get(&address).map_or(address, ToString::to_string);
                format!("{} at {service}:{}", target.unwrap_or_default(), server.port)
            }
            (None, Some(status), Some(location)) => format!("{status} to {location}"),
            (None, Some(status), None) => status.to_string(),
            (None, None, _) => "the connection is closed".to_owned(),
        };
        if server.is_none() {
            // The engine forwards a request to a backend that responds itself, such as that for 404.
            details.retain(|aspect, text| {
                let is_for_server = aspect.starts_with("request header") || aspect.ends_with(" timeout");
                !is_for_server && !SERVER_ASPECTS.contains(&aspect.as_str()) && text != "removed"
            });
            details.retain(|aspect, _| aspect != "body" || status != Some(403));
        }
        // The values of haptic's own headers depend on the name of the route.
        details.retain(|aspect, _| !aspect.contains(" x-haptic-"));
        details.insert("decision".to_owned(), decision);
        // nginx has this status for a closed connection.
        RequestEffects {
            route,
            status: status.or(server.is_none().then_some(444)),
            is_reply,
            details,
        }
    }
}
