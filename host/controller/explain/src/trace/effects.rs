//! Lists every effect of a decision, so that `haptic migrate convert` can compare two renders.
//!
//! Unlike a trace, the result has the values of headers. The status page must therefore never show it.

use std::collections::BTreeMap;

use haptic_route_reader::RenderLookups;
use request_engine::{Action, Decision, Field, HeaderEdits, Headers, ReplyBody, Subrequest};
use route_model::Target;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    decision::{Protocol, Socket},
    environment::{OfflineEnvironment, Scenario},
    frontend::Frontend,
};
use crate::{RouteQuery, route};

/// The headers of the response that every backend is assumed to send.
const BACKEND_RESPONSE: &[u8] = b"server: backend\nx-powered-by: backend\n";

/// A request, with assumptions about all that it does not determine.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EffectsRequest {
    request: RouteQuery,
    scenario: Scenario,
    /// The port of a Gateway with its own address, as `NAMESPACE/NAME:PORT`.
    socket: Option<String>,
}

/// All that happens to a request.
#[derive(Clone, Debug, Serialize)]
pub struct Effects {
    /// Empty if no route takes the request.
    pub route: String,
    #[serde(flatten)]
    pub action: route::Action,
    /// Everything else that the route does, by aspect.
    pub details: BTreeMap<String, String>,
}

#[derive(Default)]
pub(super) struct EffectDetails(BTreeMap<String, String>);

pub(crate) fn list(render: &mut RenderLookups<'_>, probe: EffectsRequest) -> Effects {
    let frontend = Frontend::new(render, probe.request);
    let (scheme, protocol) = if frontend.sent.is_https {
        ("https", Protocol::Https)
    } else {
        ("http", Protocol::Http)
    };
    let shared = frontend
        .find_shared_gateway(render)
        .unwrap_or_default()
        .map(|gateway| format!("{gateway}:{scheme}"));
    let bind = probe.socket.or(shared).map(|socket| format!("routes:{socket}"));
    let run = frontend.run(
        render,
        Socket {
            name: bind.as_deref(),
            protocol,
        },
        Some(probe.scenario),
    );

    Effects {
        route: run.decision.route.unwrap_or_default(),
        action: run.decision.action,
        details: run.details.0,
    }
}

impl EffectDetails {
    /// Appends a text to the entry for an aspect, such as `HSTS`. An empty text is ignored.
    pub(super) fn add(&mut self, aspect: &str, text: &str) {
        if !text.is_empty() {
            let all = self.0.entry(aspect.to_owned()).or_default();
            all.extend([if all.is_empty() { "" } else { "; " }, text]);
        }
    }

    pub(super) fn add_subrequest(&mut self, aspect: &str, request: &Subrequest) {
        let server = request.remote.as_ref().map_or(request.backend.clone(), |remote| {
            format!("{}:{}", remote.name, remote.port)
        });
        self.add(
            aspect,
            &format!("{} {} at {server}", request.method, lossy(&request.target)),
        );
        self.add_fields(&format!("{aspect} header"), &request.headers);
    }

    /// Adds what the rules of the frontend do for a target, with or without the engine.
    pub(super) fn add_target(&mut self, target: &Target, hsts: Option<&str>, is_forwarded: bool) {
        let Target { filters, policy, .. } = target;
        self.add(
            "HSTS",
            hsts.map(|all| filters.hsts.as_deref().unwrap_or(all))
                .filter(|value| *value != "false")
                .unwrap_or_default(),
        );
        if !is_forwarded {
            return;
        }
        // This exception concerns only requests through a proxy.
        let exceptions = filters
            .nginx
            .as_ref()
            .map(|all| all.iter().filter(|part| *part != "hsts").collect::<Vec<_>>());
        let settings = json!({
            "the defaults of ingress-nginx, except": exceptions,
            "body limit": filters.body,
            "response timeout": filters.timeout,
            "tunnel timeout": filters.tunnel,
            "connect timeout": filters.connect,
            "queue timeout": filters.queue,
            "limits": policy.limits,
            "affinity": policy.affinity.as_ref().map(|affinity| (&affinity.name, &affinity.attributes, affinity.secure, affinity.private)),
            "error pages": policy.errors.as_ref().map(|errors| (&errors.statuses, &errors.destination.backend)),
            "edits of cookies and redirects": policy.replace,
        });
        for (aspect, value) in settings
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(_, value)| !value.is_null())
        {
            self.add(aspect, &value.to_string());
        }
    }

    fn add_edits(&mut self, aspect: &str, edits: &HeaderEdits) {
        let mut removed: Vec<_> = edits
            .removed
            .iter()
            .filter(|name| edits.added.iter().all(|added| added.0 != **name))
            .collect();
        removed.sort_unstable();
        removed.dedup();
        for name in removed {
            self.add(&format!("{aspect} {}", lossy(name)), "removed");
        }
        self.add_fields(aspect, &edits.added);
    }

    fn add_fields(&mut self, aspect: &str, fields: &[Field]) {
        for (name, value) in fields {
            self.add(&format!("{aspect} {}", lossy(name)), &lossy(value));
        }
    }
}

impl OfflineEnvironment<'_, '_> {
    pub(super) fn add_decision(&mut self, decision: &Decision) {
        self.details
            .add("access log", if decision.is_silent { "off" } else { "" });
        let response = match &decision.action {
            Action::Forward(forward) => {
                self.details.add_edits("request header", &forward.headers);
                self.details
                    .add("hash key", forward.hash.as_deref().unwrap_or_default());
                self.details.add(
                    "bandwidth",
                    &forward.bandwidth.map_or_default(|bandwidth| bandwidth.to_string()),
                );
                forward
                    .mirrors
                    .iter()
                    .for_each(|mirror| self.details.add_subrequest("mirror", &mirror.request));
                decision
                    .response
                    .edits_of_response(self, 200, Headers::parse(BACKEND_RESPONSE))
                    .unwrap_or_default()
            }
            Action::Reply(reply) => {
                match &reply.body {
                    ReplyBody::Text(body) => self.details.add("body", &lossy(body)),
                    ReplyBody::Stored(digests) => self.details.add("body", digests),
                    ReplyBody::ErrorPage => {}
                }
                let mut edits = decision.response.edits_of_reply(reply);
                edits.added.retain(|(name, _)| name != b"location");
                HeaderEdits {
                    removed: Vec::new(),
                    ..edits
                }
            }
            Action::Close | Action::Upload { .. } => return,
        };
        self.details.add_edits("response header", &response);
    }
}

fn lossy(text: &[u8]) -> String {
    String::from_utf8_lossy(text).into_owned()
}
